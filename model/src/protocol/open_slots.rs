//! Open slots in Valkey since 8.0. Replicas know them, because a master replicates SETSLOT. Claims
//! on the bus redirect them after a failover, close them, or complete an import.

use std::collections::BTreeMap;

use crate::input::Input;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::own_slots::OwnSlots;

impl NodeState {
    /// Takes an input that has arrived in the replication stream of a master with
    /// `setslot_is_replicated` ([`Input::FromMaster`]). It is a SETSLOT
    /// ([`Input::Command`]), or the open slots of a full synchronisation ([`Input::MasterSlots`]).
    ///
    /// The master executes a SETSLOT only when all its online replicas have acknowledged it. A
    /// replica tests the command against its own view, and acknowledges it even if it refuses it.
    /// If the command takes the last slot of the shard, the replica follows the new owner and sends
    /// no acknowledgement.
    ///
    /// - **Source**: none, it is `clusterCommandSetSlot` of Valkey 8.0
    /// - **Switches**: `setslot_is_replicated`
    /// - **Worlds**: `valkey-target-fails`, `valkey-last-slot`, `valkey-replica-forgets-slot`
    pub(crate) fn note_origin(&mut self, mut input: Input) -> Input {
        while let Input::FromMaster(repeated) = input {
            self.scratch.is_from_master = true;
            input = *repeated;
        }
        input
    }

    /// Opens the slots that are open at my master. My other open slots stay open, and nothing is saved.
    pub(crate) fn open_slots_of_full_sync(&mut self, told: &OwnSlots) {
        for (&slot, &target) in &told.migrating {
            if slot.index() < self.owners.len() && self.index(&target).is_some() {
                self.set_migrating(slot, Some(target));
            }
        }
        for (&slot, &source) in &told.importing {
            if slot.index() < self.owners.len() && self.index(&source).is_some() {
                self.set_importing(slot, Some(source));
            }
        }
    }

    /// Handles that a claim gives an open slot to a new owner. A migration ends, unless the owner is
    /// of my shard. An import goes on from the owner if that is of the shard of the source, and ends
    /// otherwise.
    ///
    /// - **Source**: none, it is a part of `clusterUpdateSlotsConfigWith` of Valkey 8.0
    /// - **Switches**: `open_slots_follow_shards`
    /// - **Worlds**: `valkey-target-fails`, `valkey-import-claims`
    pub(crate) fn open_slot_has_new_owner(&mut self, slot: Slot, owner: NodeId) {
        if self.migrating.contains_key(&slot) && !self.in_same_shard(&owner, &self.me) {
            self.set_migrating(slot, None);
        }
        if let Some(source) = self.importing.get(&slot) {
            let goes_on = self.in_same_shard(source, &owner);
            self.set_importing(slot, goes_on.then_some(owner));
        }
    }

    /// Handles that a master does not claim an open slot. If it has replaced the target of my
    /// migration, it is the new target. If it is the source of my import, I take the slot and a new
    /// config epoch, whichever node owns the slot.
    ///
    /// - **Source**: none, it is a part of `clusterUpdateSlotsConfigWith` of Valkey 8.0
    /// - **Switches**: `open_slots_follow_shards`, `importer_takes_unclaimed_slot`
    /// - **Worlds**: `valkey-target-fails`, `valkey-import-claims`
    pub(crate) fn open_slot_is_not_claimed(
        &mut self,
        slot: Slot,
        by: NodeId,
        epoch: Epoch,
        cx: &StepContext<'_>,
    ) {
        let rules = &cx.config.rules;
        let target = self.migrating.get(&slot).and_then(|id| self.peer(id)).filter(|p| p.id != by);
        let is_replaced = target
            .is_some_and(|p| (p.config_epoch < epoch || p.is_replica()) && self.in_same_shard(&p.id, &by));
        if rules.open_slots_follow_shards && is_replaced {
            self.set_migrating(slot, Some(by));
            self.save_fsync();
            self.todo.update_state = true;
        }
        if rules.importer_takes_unclaimed_slot && self.is_master() && self.importing.get(&slot) == Some(&by) {
            self.set_importing(slot, None);
            let me = self.my_index();
            if self.owner_index(slot) != Some(me) {
                self.del_slot(slot, cx);
                self.bind(slot, me);
                self.bump_epoch(cx.config);
                self.save_fsync();
                self.todo.update_state = true;
            }
        }
    }

    /// Lets the open slots that name a replaced master name its successor.
    pub(crate) fn redirect_open_slots(&mut self, old: &NodeId, new: NodeId) {
        let naming = |open: &BTreeMap<Slot, NodeId>| -> Vec<Slot> {
            open.iter().filter(|(_, node)| *node == old).map(|(&slot, _)| slot).collect()
        };
        naming(&self.importing).into_iter().for_each(|slot| self.set_importing(slot, Some(new)));
        naming(&self.migrating).into_iter().for_each(|slot| self.set_migrating(slot, Some(new)));
    }
}

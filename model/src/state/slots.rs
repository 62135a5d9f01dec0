//! The slot table, the two sets of open slots, and the slots that were taken over lately.

use std::collections::BTreeMap;

use crate::types::address::Flags;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

use super::digest::{SlotFact, slot_digest};
use super::{NO_OWNER, NodeState};

impl NodeState {
    pub(crate) fn owner_index(&self, slot: Slot) -> Option<usize> {
        self.owners.get(slot.index()).filter(|&&o| o != NO_OWNER).map(|&o| usize::from(o))
    }

    /// Copies the slot table of `from`, before its nodes are copied. If both states know the same
    /// nodes, only the slots with different owners are visited.
    pub(super) fn follow_owners(&mut self, from: &Self) {
        let same = self.owners.len() == from.owners.len()
            && self.peers.len() == from.peers.len()
            && self.peers.iter().zip(&from.peers).all(|(a, b)| a.id == b.id);
        if !same {
            return self.owners.clone_from(&from.owners);
        }
        for (old, new) in self.peers.iter().zip(&from.peers) {
            for slot in new.slots.iter_differing(&old.slots) {
                self.owners[slot.index()] = from.owners[slot.index()];
            }
        }
    }

    /// Computes the slot table from the slots of the nodes.
    #[cfg(feature = "check")]
    pub(super) fn rebuild_owners(&mut self) {
        self.owners.fill(NO_OWNER);
        for (i, peer) in (0..).zip(&self.peers) {
            peer.slots.iter().for_each(|slot| self.owners[slot.index()] = i);
        }
    }

    /// Whether a slot has no owner, or its owner has stopped claiming it.
    pub(crate) fn unclaimed(&self, slot: Slot) -> bool {
        self.owner_index(slot).is_none() || self.not_claiming.contains(slot)
    }

    /// Gives a slot without an owner to the node at `i` (cluster.c `clusterAddSlot`,
    /// `clusterNodeSetSlotBit`, 7.0:4326).
    pub(crate) fn bind(&mut self, slot: Slot, i: usize) {
        #[cfg(any(debug_assertions, debug_profile))]
        assert!(self.owner_index(slot).is_none(), "a slot is unbound before it is bound");
        let id = self.peers[i].id;
        self.set_former_owner(slot, None);
        self.owners[slot.index()] = i as u16;
        self.peers[i].slots.insert(slot);
        self.peer_at(i).slot_count += 1;
        if self.peers[i].slot_count == 1 {
            let any_replica = self.peers.iter().any(|p| p.is_replica() && p.master.is_some());
            let peer = self.peer_at(i);
            peer.flags = if any_replica { peer.flags.with(Flags::MIGRATE_TO) } else { peer.flags };
        }
        self.scratch.slots_digest ^= slot_digest(SlotFact::Owner, slot, Some(&id));
        self.routes_changed();
    }

    /// Takes a slot from its owner, and returns whether it had one (cluster.c `clusterDelSlot`). It
    /// does not change whether the slot is in `not_claiming`. The slot leaves `recent_imports`,
    /// which only has slots of mine.
    pub(crate) fn unbind(&mut self, slot: Slot) -> bool {
        let Some(i) = self.owner_index(slot) else { return false };
        let id = self.peers[i].id;
        self.set_recent_import(slot, None);
        self.owners[slot.index()] = NO_OWNER;
        self.peers[i].slots.remove(slot);
        self.peer_at(i).slot_count -= 1;
        self.scratch.slots_digest ^= slot_digest(SlotFact::Owner, slot, Some(&id));
        self.routes_changed();
        true
    }

    pub(crate) fn set_not_claiming(&mut self, slot: Slot, on: bool) {
        let changed = if on { self.not_claiming.insert(slot) } else { self.not_claiming.remove(slot) };
        if changed {
            self.scratch.slots_digest ^= slot_digest(SlotFact::NotClaiming, slot, None);
        }
    }

    pub(crate) fn set_migrating(&mut self, slot: Slot, to: Option<NodeId>) {
        self.scratch.slots_digest ^= set_open(&mut self.migrating, SlotFact::Migrating, slot, to);
        self.routes_changed();
    }

    pub(crate) fn set_importing(&mut self, slot: Slot, from: Option<NodeId>) {
        self.scratch.slots_digest ^= set_open(&mut self.importing, SlotFact::Importing, slot, from);
        self.routes_changed();
    }

    pub(crate) fn set_recent_import(&mut self, slot: Slot, from: Option<NodeId>) {
        self.scratch.slots_digest ^= set_open(&mut self.recent_imports, SlotFact::RecentImport, slot, from);
    }

    pub(crate) fn set_former_owner(&mut self, slot: Slot, owner: Option<NodeId>) {
        self.scratch.slots_digest ^= set_open(&mut self.former_owners, SlotFact::FormerOwner, slot, owner);
    }

    /// Closes every open slot (cluster.c `clusterCloseAllSlots`).
    pub(crate) fn close_all_slots(&mut self) {
        for slot in self.migrating.keys().copied().collect::<Vec<_>>() {
            self.set_migrating(slot, None);
        }
        for slot in self.importing.keys().copied().collect::<Vec<_>>() {
            self.set_importing(slot, None);
        }
    }
}

/// Sets or clears an entry, and returns the change of the digest.
fn set_open(map: &mut BTreeMap<Slot, NodeId>, fact: SlotFact, slot: Slot, to: Option<NodeId>) -> u64 {
    let old = match to {
        Some(id) => map.insert(slot, id),
        None => map.remove(&slot),
    };
    let one = |id: Option<NodeId>| id.map_or(0, |id| slot_digest(fact, slot, Some(&id)));
    one(old) ^ one(to)
}

//! When a command or a heartbeat may change the slots that a linearizable master claims.
//!
//! The shard is the sole owner of a slot that it claims, unless its data has a [pin](Pin) for that slot. So a
//! claim changes only under a pin that all members have. The [split](crate::split) then says who serves the slot.

use crate::config::{Keyspace, Pin};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, SetSlot};

/// The error in a shell without splits, such as that of the checker's worlds.
const KEY_BY_KEY: &str = "A linearizable shard moves no slot key by key, because a crash could bring deleted keys \
    back. Use `slotproof cluster reshard`, or CLUSTER MIGRATESLOTS";

impl NodeState {
    /// Returns the slots that need a firm pin before this master runs a command. A transaction may give
    /// up a slot before it adds it again, so each added slot counts.
    pub fn slots_to_pin(&self, command: &Command) -> Vec<Slot> {
        let mine = &self.myself().slots;
        let changes = |slots: &[Slot], is_changed: &dyn Fn(bool) -> bool| {
            let slots = slots.iter().copied().filter(|slot| slot.index() < self.owners.len());
            slots.filter(|slot| is_changed(mine.contains(*slot))).collect()
        };
        match command {
            _ if self.shard_view().is_none() || !self.is_master() => Vec::new(),
            Command::AddSlots(list) => changes(&list.slots, &|_| true),
            Command::DelSlots(list) => changes(&list.slots, &|is_mine| is_mine),
            Command::FlushSlots => mine.iter().collect(),
            Command::SetSlot { slots, action: SetSlot::Node(Ok(owner)) } => {
                changes(slots, &|is_mine| is_mine != (*owner == self.me))
            }
            _ => Vec::new(),
        }
    }

    /// Whether the claim of a slot may change. A node that knows no other one founds a slot by claiming it.
    pub(crate) fn may_change_claim(&self, pin: Pin) -> bool {
        pin == Pin::Firm || pin == Pin::Absent && self.peers.len() == 1
    }

    /// Whether a peer and I are masters, and only one of us has views.
    pub(super) fn is_unlike_master(&self, peer: NodeId) -> bool {
        let are_masters = self.is_master() && self.peer(&peer).is_some_and(|it| it.is_master());
        are_masters && peer != self.me && self.lacks_view_beside(peer).is_some()
    }

    /// Returns the other master of a command that moves slots, if only one of us has views.
    pub(super) fn unlike_mover(&self, command: &Command) -> Option<NodeId> {
        let Command::SetSlot { slots, action } = command else { return None };
        let peer = |slot: &Slot| match action {
            SetSlot::Importing(Ok(peer)) | SetSlot::Migrating(Ok(peer)) => Some(*peer),
            SetSlot::Node(Ok(heir)) => match self.owner(*slot)?.id {
                owner if owner == self.me => Some(*heir),
                owner => (*heir == self.me).then_some(owner),
            },
            _ => None,
        };
        slots.iter().filter_map(peer).find(|peer| self.is_unlike_master(*peer))
    }

    /// Returns the node without views, if a command moves slots between such a node and a linearizable shard.
    pub(crate) fn unfit_for_move(&self, command: &Command) -> Option<NodeId> {
        let Command::SetSlot { slots, action } = command else { return None };
        let has_consented = *action != SetSlot::Stable
            && self.shard_view().is_none()
            && slots.iter().any(|slot| self.has_consented_for(*slot));
        let unlike = self.unlike_mover(command).and_then(|peer| self.lacks_view_beside(peer));
        unlike.or(has_consented.then_some(self.me))
    }

    /// Whether a node without views is about to get them.
    pub(crate) fn expects_view_of(&self, node: NodeId) -> bool {
        if node == self.me { self.wants_views() } else { self.status_of(&node).is_none_or(|it| it.is_wanted) }
    }

    /// Returns why a command about slots is refused.
    pub(super) fn refusal_of_slots(&self, command: &Command, keys: &dyn Keyspace) -> Option<Box<str>> {
        let (unfit, slots) = (self.unfit_for_move(command), self.slots_to_pin(command));
        if let Command::SetSlot { slots: named, action } = command
            && named.first().is_some_and(|slot| keys.pin(*slot).is_none())
        {
            let moves = !matches!(action, SetSlot::Node(_) | SetSlot::Stable) && self.shard_view().is_some();
            return (moves || unfit.is_some() || !slots.is_empty()).then(|| KEY_BY_KEY.into());
        }
        if let Some(node) = unfit {
            return Some(super::guards::between_unlike_shards(node).into());
        }
        let is_early = |slot: &Slot| keys.pin(*slot).is_some_and(|pin| !self.may_change_claim(pin));
        let text =
            "The members of this shard have not confirmed this change in time, or it is part of a script";
        slots.iter().any(is_early).then(|| text.into())
    }

    /// Whether the claim of another linearizable shard may take a slot from me. Its keys stay.
    pub(crate) fn yields_claim(&self, slot: Slot, claimer: NodeId, keys: &dyn Keyspace) -> bool {
        self.myself().slots.contains(slot)
            && self.led_shard().is_some_and(|mine| {
                self.view_of(claimer).is_some_and(|it| it.master.node == claimer && it.stamp.shard != mine)
            })
            && keys.pin(slot) == Some(Pin::Firm)
    }

    /// Gives my copy the slots of my table, after one has gone to `heir`. I follow that node if none is left.
    pub(crate) fn copy_follows_claim(&mut self, heir: NodeId) {
        if self.shard_view().is_some() && self.is_master() {
            self.copy_takes_own_slots();
            self.views_mut().next_master = (self.myself().slot_count == 0).then_some(heir);
        }
    }

    /// Refuses a job for a pinned slot, because a hand-over changes only the claim.
    pub(crate) fn pins_allow_job(&self, slots: &SlotSet, keys: &dyn Keyspace) -> Result<(), String> {
        match slots.iter().find(|slot| self.is_pinned(*slot, keys)) {
            Some(slot) => Err(format!(
                "Slot {slot} is changing its owner. Try again in a moment, or finish that with `slotproof cluster fix`"
            )),
            None => Ok(()),
        }
    }

    /// Whether the split says who has the keys of a slot, whichever node claims it.
    pub(crate) fn is_pinned(&self, slot: Slot, keys: &dyn Keyspace) -> bool {
        self.shard_view().is_some() && keys.pin(slot).is_some_and(|pin| pin != Pin::Absent)
    }
}

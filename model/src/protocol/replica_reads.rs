//! Keeps a replica from answering nil for a key that exists (H94).
//!
//! The bus tells a replica who owns a slot, and the stream of its master brings the keys. Either can be
//! ahead of the other. If they may disagree about a slot, the replica sends a READONLY client to its master.

use crate::config::Config;
use crate::protocol::step::mutation;
use crate::state::NodeState;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::own_slots::OwnSlots;

impl NodeState {
    /// Returns the slots for which this replica redirects a READONLY client, although it may still have its
    /// master as their owner. That master no longer claims them, or a hand-over shows or deletes their keys.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `replicas_redirect_missing_slots`
    /// - **Worlds**: `hardened-replica-reads`, `handover-replica-reads`
    /// - **Seeded faults**: `ServesLeftSlot` (S22)
    pub(crate) fn slots_without_copy(&self, config: &Config) -> Vec<Slot> {
        if !config.rules.replicas_redirect_missing_slots
            || self.is_master()
            || mutation!(config, ServesLeftSlot)
        {
            return Vec::new();
        }
        self.not_claiming.iter().chain(self.handed_slots()).collect()
    }

    /// Returns the slots for [`Copied`](crate::Copied) from a report that this replica has handled, if it is
    /// that of its master. A slot that migrates to an unknown node is left out, because no ASK can name that.
    pub fn readable_slots(&self, told: &OwnSlots) -> Option<SlotSet> {
        let mut slots = told.slots.clone();
        for slot in told.migrating.keys().filter(|slot| !self.migrating.contains_key(slot)) {
            slots.remove(*slot);
        }
        (self.myself().master == Some(told.node)).then_some(slots)
    }

    /// Lets the shell build its routes again if [`Self::slots_without_copy`] no longer returns `before`.
    pub(crate) fn note_slots_without_copy(&mut self, before: &[Slot], config: &Config) {
        if self.slots_without_copy(config) != before {
            self.routes_changed();
        }
    }
}

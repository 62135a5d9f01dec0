//! The keyspace as the core sees it in a node that writes a trace.

use std::cell::RefCell;

use slotproof_model::{Keyspace, Pin, Slot};

use crate::engine::CoreKeys;
use crate::trace::Answer;

/// Records the questions to the keyspace, and its answers.
pub(super) struct Recorded<'a> {
    pub(super) keyspace: CoreKeys<'a>,
    pub(super) answers: RefCell<Vec<Answer>>,
}

impl Keyspace for Recorded<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        let keys = self.keyspace.keys_in_slot(slot);
        self.answers.borrow_mut().push(Answer::InSlot(slot, keys));
        keys
    }

    fn total_keys(&self) -> u64 {
        let keys = self.keyspace.total_keys();
        self.answers.borrow_mut().push(Answer::Total(keys));
        keys
    }

    fn pin(&self, slot: Slot) -> Option<Pin> {
        self.keyspace.pin(slot).inspect(|pin| self.answers.borrow_mut().push(Answer::Pin(slot, *pin)))
    }
}

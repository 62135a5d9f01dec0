//! The keyspace as the core sees it in a node that writes a trace.

use std::cell::RefCell;

use slotproof_model::{Keyspace as Keys, Slot};

use crate::data::Keyspace;
use crate::trace::Answer;

/// Records the questions to the keyspace, and its answers.
pub(super) struct Recorded<'a> {
    pub(super) keyspace: &'a Keyspace,
    pub(super) answers: RefCell<Vec<Answer>>,
}

impl Keys for Recorded<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        let keys = Keys::keys_in_slot(self.keyspace, slot);
        self.answers.borrow_mut().push(Answer::InSlot(slot, keys));
        keys
    }

    fn total_keys(&self) -> u64 {
        let keys = Keys::total_keys(self.keyspace);
        self.answers.borrow_mut().push(Answer::Total(keys));
        keys
    }
}

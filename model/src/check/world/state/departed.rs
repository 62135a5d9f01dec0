//! What an operator remembers to delete [old copies](OldCopies).

use crate::check::scenario::MAX_KEYS;
use crate::recipe::{Fate, OldCopies};

/// What an operator knows about the keys that it has moved. A set of keys is a set of bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Departed {
    /// The number of each key's batch, or 0 if it has not left.
    pub(crate) batches: [u8; MAX_KEYS],
    pub(crate) source: u8,
    /// The node that got the keys, until it ends.
    pub(crate) target: Option<u8>,
    pub(crate) replica: Option<u8>,
    pub(crate) tracked: u8,
    pub(crate) written: u8,
    /// The keys that the target had when it was asked.
    pub(crate) found: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum CopyStep {
    Tracks { key: u8 },
    Asks,
    Deletes { key: u8 },
    Keeps { key: u8 },
    Ends,
}

pub(crate) fn keys_of(bits: u8) -> impl Iterator<Item = u8> {
    (0..MAX_KEYS as u8).filter(move |key| bits >> key & 1 == 1)
}

impl Departed {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.batches);
        out.extend([self.source, self.tracked, self.written]);
        out.extend([self.target, self.replica, self.found].map(|it| it.map_or(0, |n| n + 1)));
    }

    pub(crate) fn decode(mut byte: impl FnMut() -> u8) -> Self {
        let batches = core::array::from_fn(|_| byte());
        let [source, tracked, written] = core::array::from_fn(|_| byte());
        let [target, replica, found] = core::array::from_fn(|_| byte().checked_sub(1));
        Self { batches, source, target, replica, tracked, written, found }
    }

    pub(crate) fn note_write(&mut self, node: usize, key: usize, deletes: bool) {
        if self.replica == Some(node as u8) {
            self.written |= self.tracked & 1 << key;
            // Without a copy, the state is that of an operator that has not tracked the key.
            self.forget(u8::from(deletes) << key);
        }
    }

    /// Notes that a process has ended. The operator asks the target only once.
    pub(crate) fn note_end(&mut self, node: usize) {
        if self.replica == Some(node as u8) {
            self.forget(u8::MAX);
        }
        self.target = self.target.filter(|it| usize::from(*it) != node || self.found.is_some());
    }

    pub(crate) fn forget(&mut self, keys: u8) {
        (self.tracked, self.written) = (self.tracked & !keys, self.written & !keys);
        self.replica = self.replica.filter(|_| self.tracked != 0);
    }

    /// Asks the rule of the real tool.
    pub(crate) fn deletes(&self, key: u8, target: usize) -> bool {
        let (mut copies, found) = (OldCopies::default(), self.found.unwrap_or(0));
        let mut keys = Vec::from_iter(keys_of(self.tracked | found));
        keys.sort_by_key(|key| self.batches[usize::from(*key)]);
        keys.into_iter().for_each(|key| copies.add([(&[key][..], "string".into())]));
        keys_of(found).for_each(|key| copies.found_at_target(&[key]));
        keys_of(self.written).for_each(|key| copies.written(Some(&[key])));
        copies.deletes(&[key], if self.target == Some(target as u8) { Fate::Received } else { Fate::Unknown })
    }
}

//! Stores many keys at once, as a file or a block has them: slot by slot, so that each index is sized once.

use std::borrow::Cow;

use slotproof_model::SLOTS;

use super::containers::record::Content;
use super::containers::slot_map::SlotMap;
use super::{Expiry, HashedKey, Keyspace, StrRef, UseNote, ValueRef};

/// A key that is about to be stored. Its bytes may still be those of the input.
#[derive(Debug)]
pub(crate) struct NewKey<'a> {
    pub(crate) key: Cow<'a, [u8]>,
    pub(crate) hashed: HashedKey,
    pub(crate) content: Content<'a>,
    /// A Unix time in milliseconds.
    pub(crate) expiry: Option<i64>,
    pub(crate) used: Option<UseNote>,
}

impl NewKey<'_> {
    pub(crate) fn value(&self) -> ValueRef<'_> {
        match &self.content {
            Content::Int(n) => ValueRef::Str(StrRef::Int(*n)),
            Content::Bytes(bytes) => ValueRef::Str(StrRef::Fixed(bytes)),
            Content::Value(value) => value.into(),
        }
    }
}

impl Keyspace {
    /// Makes room for keys that are about to be stored.
    pub(crate) fn reserve(&mut self, keys: &[NewKey<'_>]) {
        /// Fewer keys than this gain nothing.
        const FEW: usize = 8;
        for run in keys.chunk_by(|a, b| a.hashed.slot == b.hashed.slot).filter(|run| run.len() >= FEW) {
            self.slots.resize_with(usize::from(SLOTS), SlotMap::default);
            self.slots[run[0].hashed.slot].reserve(run.len(), &self.hasher);
        }
    }

    /// Stores a key, and replaces one that is there.
    pub(crate) fn store(&mut self, new: NewKey<'_>, now: i64) {
        let NewKey { key, hashed, content, expiry, used } = new;
        let _lent = hashed.lend(&key);
        self.put(&key, content, expiry.map_or(Expiry::Never, Expiry::At), now);
        match used {
            Some(UseNote::IdleSeconds(seconds)) => {
                self.set_used(&key, Some(i64::try_from(seconds).unwrap_or(i64::MAX)), None, now);
            }
            Some(UseNote::Frequency(count)) => self.set_used(&key, None, Some(count), now),
            None => {}
        }
    }

    /// Whether a key is there, even if it has expired.
    pub(crate) fn has(&self, new: &NewKey<'_>) -> bool {
        self.slots.get(new.hashed.slot).is_some_and(|map| map.find(new.hashed.hash, &new.key).is_some())
    }
}

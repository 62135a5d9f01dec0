//! The keyspace. Each slot has its own map, so that counting, listing or deleting the keys of a
//! slot never visits another slot.
//!
//! It uses no globals and no clock: the caller passes the time (Unix, in milliseconds). Several
//! single-threaded workers could each own the maps of their slots.

mod awaited;
mod bulk;
mod census;
pub(crate) mod containers;
mod defrag;
mod events;
mod eviction;
mod expiry;
mod field_expiry;
mod garbage;
mod glob;
mod hashed_key;
mod lookup;
mod moving;
mod producers;
mod random;
mod set_aside;
mod snapshot;
mod stale;
mod types;
mod usage;
mod walks;
mod watch;
mod writes;

use std::sync::Arc;

use ahash::RandomState;
use slotproof_model::{SLOTS, Slot, SlotSet};

use crate::resp::OwnedArgs;
use awaited::Awaited;
use census::Census;
use containers::record::{NEVER, Record};
use containers::slot_map::SlotMap;
use events::Events;
use field_expiry::Schedule;
use moving::Moving;
use snapshot::{DeletedSlots, Snapshot};
use watch::Watched;

pub(crate) use bulk::NewKey;
pub use containers::element::Element;
pub(crate) use defrag::DefragCursor;
pub(crate) use events::{EventKind, Notices};
pub(crate) use eviction::{Candidates, Draw, Pick};
pub(crate) use expiry::{has_expired, key_has_expired};
pub use garbage::Garbage;
pub(crate) use garbage::Lazy;
pub(crate) use glob::glob_match;
pub(crate) use glob::pattern_slot;
pub(crate) use hashed_key::HashedKey;
pub(crate) use hashed_key::{KeysAhead, KnownKey, slot_of};
pub(crate) use lookup::Change;
pub(crate) use random::{next_random, random, random_below};
pub(crate) use set_aside::SetAside;
pub(crate) use snapshot::large::{Outline, ValuePart};
pub(crate) use snapshot::{Progress, SnapshotSink};
pub(crate) use stale::Cause;
pub use types::hash::Hash;
pub use types::list::{End, List};
pub use types::set::Set;
pub use types::stream::{
    Consumer, Entries, Group, Keep, Pending, Producers, Stream, StreamEntry, StreamId, StreamPart,
    StreamParts, unpack,
};
pub(crate) use types::stream::{StreamBuilder, Window};
pub use types::value::{EncodingLimits, Str, StrRef, Typed, Value, ValueRef};
pub(crate) use types::value::{WrongType, typed};
pub use types::zset::Zset;
pub(crate) use usage::Usage;
pub use usage::UseNote;

/// What a write does to the expiry of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// The key never expires.
    Never,
    /// The expiry stays as it is.
    Keep,
    /// The key expires at this Unix time in milliseconds.
    At(i64),
}

/// What happens to an expired key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overdue {
    /// It is deleted when a command accesses it, or by [`Keyspace::expire_cycle`].
    #[default]
    Dropped,
    /// It counts as missing but stays in memory, because the master decides when it is deleted.
    Hidden,
    /// It counts as present. Writes that are repeated, from a file for example, were made while the
    /// key existed.
    Kept,
}

/// All keys of one database.
#[derive(Debug)]
pub struct Keyspace {
    /// Empty until the first key is stored, then one map for each slot.
    slots: Vec<SlotMap>,
    /// The record that was last changed in place, and is not compact yet.
    open: Option<(Slot, u32)>,
    occupied: SlotSet,
    census: Census,
    /// Counts only the keys that have an expiry.
    volatile: Census,
    /// For each slot, a time before which none of its keys expires. The list is empty until a key
    /// has an expiry.
    next_expiry: Vec<i64>,
    /// The number of keys that have expired.
    expired: u64,
    /// The hashes that have fields with an expiry.
    schedule: Schedule,
    with_producers: producers::WithProducers,
    /// The number of fields that have expired.
    expired_fields: u64,
    /// The requests that delete those fields, if deleted keys are recorded.
    dropped_fields: Vec<OwnedArgs>,
    hasher: RandomState,
    /// The slot where the next call of [`Keyspace::expire_cycle`] continues.
    cycle_slot: usize,
    /// How the last use of a key, or the number of its uses, is recorded.
    usage: Usage,
    /// Whether the use of keys is ignored, because a client has called CLIENT NO-TOUCH.
    pub(crate) ignores_use: bool,
    /// What happens to expired keys.
    overdue: Overdue,
    /// Whether expired keys are deleted even if no command accesses them.
    pub(crate) expires_actively: bool,
    /// Keys that clients watch.
    watched: Watched,
    /// Keys that clients wait for.
    awaited: Awaited,
    /// Keys that were deleted without a command that names them, if these are recorded.
    dropped: Option<Vec<Box<[u8]>>>,
    /// The number of changes.
    changes: u64,
    /// The snapshots that are running.
    snapshots: Vec<Snapshot>,
    /// Deleted slots whose keys a snapshot still has to hand over.
    deleted_slots: Vec<DeletedSlots>,
    moving: Moving,
    /// Keyspace events that are not published yet.
    events: Events,
    /// The thread that frees large values, and which values it gets.
    garbage: Arc<Garbage>,
    lazy: Lazy,
}

impl Default for Keyspace {
    fn default() -> Self {
        Self::new()
    }
}

impl Keyspace {
    /// Returns an empty keyspace.
    pub(crate) fn new() -> Self {
        Self {
            slots: Vec::new(),
            open: None,
            occupied: SlotSet::new(SLOTS),
            census: Census::default(),
            volatile: Census::default(),
            next_expiry: Vec::new(),
            expired: 0,
            schedule: Schedule::default(),
            with_producers: producers::WithProducers::default(),
            expired_fields: 0,
            dropped_fields: Vec::new(),
            hasher: hashed_key::hasher(),
            cycle_slot: 0,
            usage: Usage::default(),
            ignores_use: false,
            overdue: Overdue::default(),
            expires_actively: true,
            watched: Watched::default(),
            awaited: Awaited::default(),
            dropped: None,
            changes: 0,
            snapshots: Vec::new(),
            deleted_slots: Vec::new(),
            moving: Moving::default(),
            events: Events::default(),
            garbage: Arc::default(),
            lazy: Lazy::default(),
        }
    }

    /// Returns the number of keys, including expired keys that are not deleted yet, and those of an
    /// import.
    pub fn len(&self) -> usize {
        self.census.total() + self.moving.census.total()
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of keys that have an expiry.
    pub(crate) fn expires(&self) -> usize {
        self.volatile.total()
    }

    /// Returns the number of keys that have expired.
    pub fn expired(&self) -> u64 {
        self.expired
    }

    /// Resets the number of expired keys and fields to 0.
    pub(crate) fn reset_stats(&mut self) {
        (self.expired, self.expired_fields) = (0, 0);
    }

    /// Returns the number of keys in a slot.
    pub(crate) fn slot_len(&self, slot: Slot) -> usize {
        self.slots.get(slot.index()).map_or(0, SlotMap::len)
    }

    /// Returns the slots that hold keys.
    #[cfg(test)]
    pub(crate) fn occupied(&self) -> &SlotSet {
        &self.occupied
    }

    /// Returns the keys of a slot, the newest first (cluster.c `getKeysInSlot`).
    pub(crate) fn keys_in_slot(&self, slot: Slot) -> impl Iterator<Item = &[u8]> {
        self.slots.get(slot.index()).into_iter().flat_map(|map| map.newest_first().map(Record::key))
    }

    /// Sets what happens to expired keys. Returns the former rule.
    pub fn set_overdue(&mut self, overdue: Overdue) -> Overdue {
        std::mem::replace(&mut self.overdue, overdue)
    }

    /// What happens to expired keys.
    pub(crate) fn overdue(&self) -> Overdue {
        self.overdue
    }

    /// Notes that a key has changed. Transactions of clients that watch the key will fail.
    pub(crate) fn changed(&mut self, key: &[u8]) {
        self.changes += 1;
        self.watched.changed(key);
        self.note_stale(key, Cause::Command);
    }

    /// Counts a change that clients which watch the key do not notice.
    pub(crate) fn count_change(&mut self) {
        self.changes += 1;
    }

    /// Sets the thread that frees large values, and which values it gets.
    pub(crate) fn set_disposal(&mut self, garbage: Arc<Garbage>, lazy: Lazy) {
        self.garbage = garbage;
        self.lazy = lazy;
    }

    /// Updates the counts of a slot after a change. `expiry` is the expiry of the key that was
    /// written, or `NEVER`.
    fn count(&mut self, slot: Slot, expiry: i64) {
        let map = &self.slots[slot.index()];
        if expiry != NEVER {
            self.next_expiry.resize(usize::from(SLOTS), NEVER);
            let next = &mut self.next_expiry[slot.index()];
            *next = expiry.min(*next);
        }
        let has_changed = if self.moving.hides(slot) {
            self.moving.census.set(slot, map.len())
        } else {
            self.volatile.set(slot, map.volatile_len());
            self.census.set(slot, map.len())
        };
        if has_changed {
            match map.len() {
                0 => self.occupied.remove(slot),
                _ => self.occupied.insert(slot),
            };
        }
    }
}

#[cfg(test)]
mod tests;

//! The keyspace. Each slot has its own map, so that counting, listing or deleting the keys of a
//! slot never visits another slot.
//!
//! It uses no globals and no clock: the caller passes the time (Unix, in milliseconds). Several
//! single-threaded workers could each own the maps of their slots.
//!
//! The name of a look-up says what else it does:
//!
//! | function | records a use | an expired key |
//! |---|---|---|
//! | [`Keyspace::use_or_expire`] | yes | is deleted |
//! | `Keyspace::get_or_expire` | no | is deleted |
//! | `Keyspace::get_unexpired` | no | counts as missing |
//! | [`Keyspace::get_even_expired`] | no | is returned |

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

use std::sync::Arc;

use ahash::RandomState;
use slotproof_model::{SLOTS, Slot, SlotSet, key_slot};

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

use crate::memory;
use crate::resp::{OwnedArgs, parse_i64};
use awaited::Awaited;
use census::Census;
use containers::record::{Content, NEVER, Record};
use containers::slot_map::SlotMap;
use events::Events;
use field_expiry::Schedule;
use moving::Moving;
use snapshot::{DeletedSlots, Snapshot};
use watch::Watched;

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

/// How a command changes a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Existing,
    /// A missing key gets an empty collection.
    OrNew,
    /// The clients that watch the key are not notified.
    Silently,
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
    pub ignores_use: bool,
    /// What happens to expired keys.
    overdue: Overdue,
    /// Whether expired keys are deleted even if no command accesses them.
    pub expires_actively: bool,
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

    /// Returns the average remaining time of the keys with an expiry, in milliseconds.
    pub(crate) fn mean_ttl(&self, now: i64) -> i64 {
        let times: i128 = self.volatile.occupied().map(|slot| self.slots[slot.index()].times()).sum();
        let count = self.expires() as i128;
        let mean = times.checked_div(count).map_or(0, |mean| mean - i128::from(now));
        i64::try_from(mean.max(0)).unwrap_or(i64::MAX)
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

    /// Returns whether a key exists. Like [`Keyspace::get_unexpired`], it changes nothing.
    pub(crate) fn exists(&self, key: &[u8], now: i64) -> bool {
        self.get_unexpired(key, now).is_some()
    }

    /// Returns the value of a key without recording a use. An expired key counts as missing, but is
    /// not deleted.
    pub(crate) fn get_unexpired(&self, key: &[u8], now: i64) -> Option<ValueRef<'_>> {
        self.record(key).filter(|r| !self.is_expired(r, now)).map(Record::value)
    }

    /// Sets what happens to expired keys. Returns the former rule.
    pub fn set_overdue(&mut self, overdue: Overdue) -> Overdue {
        std::mem::replace(&mut self.overdue, overdue)
    }

    /// What happens to expired keys.
    pub(crate) fn overdue(&self) -> Overdue {
        self.overdue
    }

    /// Returns whether a key that gets this expiry is deleted at once.
    pub(crate) fn expires_at_once(&self, when: i64, now: i64) -> bool {
        when <= now && self.overdue == Overdue::Dropped
    }

    /// Returns the memory that a key takes with its value, in bytes. That includes its share of the
    /// tables of its slot.
    pub(crate) fn size(&self, key: &[u8], now: i64) -> Option<usize> {
        let record = self.record(key).filter(|r| !self.is_expired(r, now))?;
        let slot = key_slot(key);
        Some(
            record.memory()
                + self.slots[slot.index()].memory_for(record)
                + self.schedule.memory_for(slot, key),
        )
    }

    /// Returns the value and the expiry of a key, even if it has expired. Does not record a use.
    pub fn get_even_expired(&self, key: &[u8]) -> Option<(ValueRef<'_>, Option<i64>)> {
        self.record(key).map(|r| (r.value(), r.expires()))
    }

    /// Returns the value of a key and records the use. Deletes the key if it has expired, unless
    /// [`Overdue`] forbids it.
    pub fn use_or_expire(&mut self, key: &[u8], now: i64) -> Option<ValueRef<'_>> {
        let (slot, at) = self.find_and_use(key, now)?;
        self.slots[slot.index()].record(at).map(Record::value)
    }

    /// Like [`Keyspace::use_or_expire`], but does not record a use.
    pub(crate) fn get_or_expire(&mut self, key: &[u8], now: i64) -> Option<ValueRef<'_>> {
        let (slot, _, at) = self.find_or_expire(key, now)?;
        self.slots[slot.index()].record(at).map(Record::value)
    }

    /// Like [`Keyspace::use_or_expire`], but the caller may change the value. Notifies the clients
    /// that watch the key.
    pub(crate) fn get_mut(&mut self, key: &[u8], now: i64) -> Option<&mut Value> {
        let (slot, at) = self.find_and_use(key, now)?;
        self.preserve_value(slot, Some(at));
        self.changed(key);
        self.open(slot, at).map(Record::value_mut)
    }

    /// Like [`Keyspace::get_mut`], but does not notify watchers: call [`Keyspace::changed`] after
    /// changing the value.
    pub(crate) fn get_mut_silently(&mut self, key: &[u8], now: i64) -> Option<&mut Value> {
        let (slot, at) = self.find_and_use(key, now)?;
        self.preserve_value(slot, Some(at));
        self.open(slot, at).map(Record::value_mut)
    }

    /// Returns a record for a change in place. It stays in that form until another one is changed.
    fn open(&mut self, slot: Slot, at: u32) -> Option<&mut Record> {
        if self.open != Some((slot, at)) {
            self.compact();
            self.open = Some((slot, at));
        }
        self.slots[slot.index()].record_mut(at)
    }

    /// Compacts the record that was last changed. This changes no value, so it does no harm if
    /// another record has taken that place.
    pub(crate) fn compact(&mut self) {
        if let Some((slot, at)) = self.open.take()
            && let Some(record) = self.slots.get_mut(slot.index()).and_then(|map| map.record_mut(at))
        {
            record.compact();
        }
    }

    /// Returns the slot of a key, and its place in the map of the slot. Records the use. Deletes an
    /// expired key like [`Keyspace::find_or_expire`].
    fn find_and_use(&mut self, key: &[u8], now: i64) -> Option<(Slot, u32)> {
        let (slot, _, at) = self.find_or_expire(key, now)?;
        if !self.ignores_use {
            let record = self.slots[slot.index()].record_mut(at)?;
            record.set_used(self.usage.used(record.used(), now));
        }
        Some((slot, at))
    }

    /// Returns the slot and the hash of a key, and its place in the map of the slot. Deletes the
    /// key if it has expired, unless [`Overdue`] forbids it.
    fn find_or_expire(&mut self, key: &[u8], now: i64) -> Option<(Slot, u64, u32)> {
        let (slot, hash) = self.locate(key);
        let at = self.slots.get(slot.index())?.find(hash, key)?;
        if self.is_expired(self.slots[slot.index()].record(at)?, now) {
            if self.overdue == Overdue::Dropped && !self.moving.keeps(slot) {
                self.expire(slot, hash, at, now);
            }
            return None;
        }
        Some((slot, hash, at))
    }

    /// Reads the records of keys that are about to be used, so that they are in the processor's
    /// cache. The processor waits for the memory of all of them at once, while commands would wait
    /// for one after the other. Returns the number of keys, at most 64.
    pub(crate) fn prefetch_hashed(&self, keys: impl Iterator<Item = HashedKey>) -> usize {
        const AT_ONCE: usize = KeysAhead::MOST;
        let mut places = [HashedKey::default(); AT_ONCE];
        let mut count = 0;
        for (place, key) in places.iter_mut().zip(keys) {
            *place = key;
            self.slots.get(key.slot).into_iter().for_each(memory::prefetch_all);
            count += 1;
        }
        if count < 2 || self.slots.is_empty() {
            return count;
        }
        // These are separate loops, so that no step needs memory that was requested just before it.
        let mut records = [None; 2 * AT_ONCE];
        let mut free = records.iter_mut();
        for place in &places[..count] {
            self.slots[place.slot].candidates(place.hash, |record| {
                memory::prefetch(record);
                if let Some(next) = free.next() {
                    *next = Some(record);
                }
            });
        }
        records.iter().map_while(|record| *record).for_each(Record::prefetch);
        count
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

    /// Like [`Keyspace::use_or_expire`], for a value that should be of type `T`.
    pub(crate) fn typed<T: Typed>(&mut self, key: &[u8], now: i64) -> Result<Option<&T>, WrongType> {
        typed(self.use_or_expire(key, now))
    }

    /// Like [`Keyspace::get_mut`], for a value that should be of type `T`.
    #[cfg(test)]
    pub(crate) fn typed_mut<T: Typed>(&mut self, key: &[u8], now: i64) -> Result<Option<&mut T>, WrongType> {
        self.get_mut(key, now).map(|value| T::of_mut(value).ok_or(WrongType)).transpose()
    }

    /// Finds a collection that the caller changes. A value of another type is not touched.
    pub(crate) fn change<T: Typed>(
        &mut self,
        key: &[u8],
        how: Change,
        now: i64,
    ) -> Result<Option<&mut T>, WrongType> {
        let mut found = self.find_and_use(key, now);
        if let Some((slot, at)) = found {
            typed::<T>(self.slots[slot.index()].record(at).map(Record::value))?;
            self.preserve_value(slot, Some(at));
            if how != Change::Silently {
                self.changed(key);
            }
        } else if how == Change::OrNew {
            // This counts as the one change, so the caller's addition must not count again.
            self.set(key, T::default().into_value(), Expiry::Never, now);
            found = self.find_and_use(key, now);
        }
        Ok(found.and_then(|(slot, at)| self.open(slot, at)?.typed_mut()))
    }

    /// Returns when a key expires: `None` if it is missing, `Some(None)` if it never expires.
    pub(crate) fn expiry(&mut self, key: &[u8], now: i64) -> Option<Option<i64>> {
        let (slot, _, at) = self.find_or_expire(key, now)?;
        self.slots[slot.index()].record(at).map(Record::expires)
    }

    /// Changes or removes the expiry of an existing key. A time in the past does not delete the
    /// key: the caller does that with [`Keyspace::delete_due`].
    pub(crate) fn set_expiry(&mut self, key: &[u8], expiry: Option<i64>, now: i64) {
        let (slot, hash) = self.locate(key);
        if expiry.is_some() {
            self.expire_for_another(slot, now);
        }
        if let Some(at) = self.slots.get(slot.index()).and_then(|map| map.find(hash, key)) {
            self.preserve_key(slot, Some(at));
            let expiry = expiry.map_or(NEVER, until);
            self.slots[slot.index()].set_expiry(hash, at, expiry);
            self.count(slot, expiry);
            self.changed(key);
        }
    }

    /// Stores a value under a new or an existing key.
    pub fn set(&mut self, key: &[u8], value: Value, expiry: Expiry, now: i64) {
        self.put(key, Content::Value(value), expiry, now);
    }

    /// Stores a string under a new or an existing key. A decimal number is stored as an integer.
    pub(crate) fn set_string(&mut self, key: &[u8], bytes: &[u8], expiry: Expiry, now: i64) {
        self.put(key, parse_i64(bytes).map_or(Content::Bytes(bytes), Content::Int), expiry, now);
    }

    /// Gives its bytes to a string that was just stored empty. This does not count as a further change.
    pub(crate) fn complete_string(&mut self, key: &[u8], bytes: Vec<u8>) {
        if let Some(map) = self.slots.get_mut(key_slot(key).index())
            && let Some(at) = map.find(self.hasher.hash_one(key), key)
            && let Some(Value::Str(Str::Grown(empty))) = map.record_mut(at).map(Record::value_mut)
        {
            *empty = bytes;
        }
    }

    fn put(&mut self, key: &[u8], content: Content<'_>, expiry: Expiry, now: i64) {
        let (slot, hash) = self.locate(key);
        if self.slots.is_empty() {
            self.slots.resize_with(usize::from(SLOTS), SlotMap::default);
        }
        self.settle_left_keys(slot);
        if matches!(expiry, Expiry::At(_)) {
            self.expire_for_another(slot, now);
        }
        let mut found = self.slots[slot.index()].find(hash, key);
        if let Some(at) = found
            && self.slots[slot.index()].record(at).is_some_and(|r| self.is_expired(r, now))
        {
            // This also deletes an expired key that is only hidden, when a replica accepts writes
            // of its own.
            self.expire(slot, hash, at, now);
            found = None;
        }
        self.changed(key);
        self.preserve_value(slot, found);
        let next = match &content {
            Content::Value(Value::Hash(hash)) => hash.next_expiry(),
            Content::Value(Value::Stream(stream)) if stream.producers.is_some() => {
                self.note_producers(key);
                None
            }
            _ => None,
        };
        self.schedule.set(slot, key, next);
        let map = &mut self.slots[slot.index()];
        let before = found.and_then(|at| map.record_mut(at));
        let expiry = match expiry {
            Expiry::Keep => before.as_ref().map_or(NEVER, |r| r.expiry()),
            Expiry::Never => NEVER,
            Expiry::At(when) => until(when),
        };
        let keeps_counts = before.as_ref().is_some_and(|record| record.expiry() == expiry);
        let mut old = None;
        if let (Some(at), Some(record)) = (found, before) {
            record.set_used(self.usage.used(record.used(), now));
            old = map.replace(hash, at, content, expiry);
        } else {
            map.insert(hash, Record::new(key, content, expiry, self.usage.new_key(now)), &self.hasher);
            self.events.note(EventKind::New, "new", key);
            self.awaited.note_ready(key);
        }
        if !keeps_counts {
            self.count(slot, expiry);
        }
        if let Some(old) = old {
            if matches!(old, Value::Stream(_)) {
                self.awaited.note_ready(key);
            }
            self.garbage.throw(old, self.lazy.replaced);
        }
    }

    /// Removes a key and returns its value. Returns `None` if the key was missing or had expired. A
    /// collection that a snapshot is handing over is copied.
    pub(crate) fn remove(&mut self, key: &[u8], now: i64) -> Option<Value> {
        let mut value = self.take(key, now)?.into_value();
        if value.rests().is_some_and(|rests| !rests.is_empty()) {
            let copy = value.clone();
            self.garbage.throw(value, false);
            return Some(copy);
        }
        Some(value)
    }

    /// Gives the value of a key to another key, whose old value is deleted. Returns whether the key
    /// existed.
    pub(crate) fn rename(&mut self, from: &[u8], to: &[u8], expiry: Expiry, now: i64) -> bool {
        let Some(mut value) = self.take(from, now).map(Record::into_value) else { return false };
        if let Some(rests) = value.rests() {
            rests.each(|rest| rest.key = to.into());
        }
        self.delete_replaced(to, now);
        self.set(to, value, expiry, now);
        true
    }

    fn take(&mut self, key: &[u8], now: i64) -> Option<Record> {
        let (slot, hash, at) = self.find_or_expire(key, now)?;
        self.changes += 1;
        self.note_stale(key, Cause::Command);
        Some(self.remove_at(slot, hash, at))
    }

    /// Deletes a key and returns whether it existed. With `lazy` another thread frees a large
    /// value.
    pub fn delete(&mut self, key: &[u8], now: i64, lazy: bool) -> bool {
        let taken = self.take(key, now);
        let found = taken.is_some();
        if let Some(value) = taken.and_then(Record::into_long_value) {
            self.garbage.throw(value, lazy);
        }
        found
    }

    /// Deletes a key that was just given an expiry in the past.
    pub(crate) fn delete_due(&mut self, key: &[u8], now: i64) -> bool {
        self.delete(key, now, self.lazy.expired)
    }

    /// Deletes a key as a side effect of a command, for example the target of RENAME.
    pub(crate) fn delete_replaced(&mut self, key: &[u8], now: i64) -> bool {
        self.delete(key, now, self.lazy.replaced)
    }

    /// Sets the thread that frees large values, and which values it gets.
    pub(crate) fn set_disposal(&mut self, garbage: Arc<Garbage>, lazy: Lazy) {
        self.garbage = garbage;
        self.lazy = lazy;
    }

    /// Turns on or off the record of keys that are deleted without a command that names them:
    /// expired keys, and the keys of a deleted slot.
    pub(crate) fn record_dropped(&mut self, on: bool) {
        self.dropped = on.then(Vec::new);
        self.dropped_fields.clear();
    }

    /// Returns the keys recorded by [`Keyspace::record_dropped`] since the last call, in order.
    pub(crate) fn take_dropped(&mut self) -> Vec<Box<[u8]>> {
        self.dropped.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Whether deleted keys or fields wait to be taken.
    #[inline]
    pub(crate) fn has_dropped(&self) -> bool {
        !self.dropped_fields.is_empty() || self.dropped.as_ref().is_some_and(|keys| !keys.is_empty())
    }

    /// Deletes all keys of a slot and returns their number.
    pub fn drop_slot(&mut self, slot: Slot) -> usize {
        let dropped = self.take_slot(slot);
        if let Some(keys) = &mut self.dropped {
            keys.extend(dropped.newest_first().map(|record| record.key().into()));
        }
        let count = dropped.len();
        if self.lazy.replaced {
            self.garbage.throw_slots(vec![dropped], None);
        }
        count
    }

    /// Removes all keys of a slot, and returns them.
    fn take_slot(&mut self, slot: Slot) -> SlotMap {
        self.note_lost_streams(Some(slot));
        self.note_stale_slot(slot);
        let Some(map) = self.slots.get_mut(slot.index()) else { return SlotMap::default() };
        let mut taken = std::mem::take(map);
        self.preserve_slot(slot, &mut taken);
        self.garbage.throw_schedules(self.schedule.take(Some(slot)));
        self.changes += taken.len() as u64;
        self.count(slot, NEVER);
        taken
    }

    /// Does what [`Self::drop_slot`] does, but [`Self::take_dropped`] does not return these keys.
    pub(crate) fn drop_slot_silently(&mut self, slot: Slot) -> usize {
        let earlier = self.dropped.take();
        let count = self.drop_slot(slot);
        self.dropped = earlier;
        count
    }

    /// Deletes all keys. With `lazy` another thread frees the memory. Keys that a snapshot still
    /// needs stay in memory.
    pub fn clear(&mut self, lazy: bool) {
        self.note_lost_streams(None);
        self.note_all_stale();
        let len = self.len() as u64;
        let (moving, mut slots) = std::mem::take(&mut self.moving).emptied();
        slots.append(&mut self.take_slots());
        if lazy {
            // The next key needs a new table. The old one is no reason to evict that key, or to refuse it.
            let table = self.garbage.unevictable.set_aside(size_of_val(&slots[..]));
            self.garbage.throw_slots(slots, Some(table));
            self.garbage.throw_schedules(self.schedule.take(None));
        } else {
            drop(slots);
        }
        let deleted_slots = std::mem::take(&mut self.deleted_slots);
        let (garbage, lazy) = (Arc::clone(&self.garbage), self.lazy);
        let (expired, hasher, usage) = (self.expired, self.hasher.clone(), self.usage);
        let events = std::mem::take(&mut self.events);
        let (watched, changes) = (std::mem::take(&mut self.watched), self.changes + len);
        let (awaited, dropped) = (std::mem::take(&mut self.awaited), self.dropped.take());
        let (overdue, expires_actively) = (self.overdue, self.expires_actively);
        *self = Self {
            expired_fields: self.expired_fields,
            dropped_fields: std::mem::take(&mut self.dropped_fields),
            deleted_slots,
            moving,
            overdue,
            expires_actively,
            expired,
            hasher,
            usage,
            watched,
            awaited,
            dropped,
            changes,
            events,
            garbage,
            lazy,
            ..Self::new()
        };
    }

    /// Deletes expired keys, at most `limit` of them, and returns their number. The next call
    /// continues where this one stopped. A slot without expired keys costs one comparison.
    pub fn expire_cycle(&mut self, now: i64, limit: usize) -> usize {
        let mut dropped = 0;
        if !self.may_expire_actively() {
            return dropped;
        }
        for _ in 0..self.next_expiry.len() {
            let slot = self.cycle_slot;
            if has_expired(self.next_expiry[slot], now) && !self.moving.keeps(Slot::new(slot as u16)) {
                while let Some((hash, at)) = self.slots[slot].due(now) {
                    if dropped == limit {
                        return dropped;
                    }
                    self.expire(Slot::new(slot as u16), hash, at, now);
                    dropped += 1;
                }
                self.next_expiry[slot] = self.slots[slot].next_time();
            }
            self.cycle_slot = (slot + 1) % self.next_expiry.len();
        }
        dropped
    }

    fn may_expire_actively(&self) -> bool {
        self.expires_actively && self.overdue == Overdue::Dropped
    }

    /// Deletes up to two expired keys of a slot in which another key gets an expiry. So they do not
    /// pile up, even if [`Keyspace::expire_cycle`] gets too little time.
    fn expire_for_another(&mut self, slot: Slot, now: i64) {
        if !self.may_expire_actively()
            || self.next_expiry.get(slot.index()).is_none_or(|next| !has_expired(*next, now))
        {
            return;
        }
        for _ in 0..2 {
            let Some((hash, at)) = self.slots[slot.index()].due(now) else { break };
            self.expire(slot, hash, at, now);
        }
        self.next_expiry[slot.index()] = self.slots[slot.index()].next_time();
    }

    fn record(&self, key: &[u8]) -> Option<&Record> {
        let (slot, hash) = self.locate(key);
        let map = self.slots.get(slot.index())?;
        map.record(map.find(hash, key)?)
    }

    /// Returns the slot and the hash of a key.
    #[inline]
    fn locate(&self, key: &[u8]) -> (Slot, u64) {
        let hashed = HashedKey::with(&self.hasher, key);
        (hashed.slot(), hashed.hash)
    }

    fn remove_at(&mut self, slot: Slot, hash: u64, at: u32) -> Record {
        // A removal changes the places of the other records in its slot.
        match self.open {
            Some(open) if open == (slot, at) => self.open = None,
            Some((other, _)) if other == slot => self.compact(),
            _ => {}
        }
        self.preserve_removed(slot, at);
        let map = &mut self.slots[slot.index()];
        let record = map.remove(hash, at, &self.hasher);
        self.schedule.set(slot, record.key(), None);
        self.count(slot, NEVER);
        if self.awaited.has_keys() && matches!(record.value(), ValueRef::Stream(_)) {
            self.awaited.note_ready(record.key());
        }
        record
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

/// Limits a time to the largest one that does not mean `NEVER`.
fn until(when: i64) -> i64 {
    when.min(NEVER - 1)
}

/// The questions that a step of the protocol may ask the keyspace.
impl slotproof_model::Keyspace for Keyspace {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.slot_len(slot) as u64
    }

    fn total_keys(&self) -> u64 {
        self.len() as u64
    }
}

#[cfg(test)]
mod tests;

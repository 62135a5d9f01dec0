//! Finds the value of a key, to read it or to change it in place.
//!
//! The name of a look-up says what else it does:
//!
//! | function | records a use | an expired key |
//! |---|---|---|
//! | [`Keyspace::use_or_expire`] | yes | is deleted |
//! | `Keyspace::get_or_expire` | no | is deleted |
//! | `Keyspace::get_unexpired` | no | counts as missing |
//! | [`Keyspace::get_even_expired`] | no | is returned |

use slotproof_model::{Slot, key_slot};

use super::containers::record::Record;
use super::{Expiry, HashedKey, KeysAhead, Keyspace, Overdue, Typed, Value, ValueRef, WrongType, typed};
use crate::memory;

/// How a command changes a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Existing,
    /// A missing key gets an empty collection.
    OrNew,
    /// The clients that watch the key are not notified.
    Silently,
}

impl Keyspace {
    /// Returns whether a key exists. Like [`Keyspace::get_unexpired`], it changes nothing.
    pub(crate) fn exists(&self, key: &[u8], now: i64) -> bool {
        self.get_unexpired(key, now).is_some()
    }

    /// Returns the value of a key without recording a use. An expired key counts as missing, but is
    /// not deleted.
    pub(crate) fn get_unexpired(&self, key: &[u8], now: i64) -> Option<ValueRef<'_>> {
        self.record(key).filter(|r| !self.is_expired(r, now)).map(Record::value)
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
    pub(super) fn open(&mut self, slot: Slot, at: u32) -> Option<&mut Record> {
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
    pub(super) fn find_or_expire(&mut self, key: &[u8], now: i64) -> Option<(Slot, u64, u32)> {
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

    pub(super) fn record(&self, key: &[u8]) -> Option<&Record> {
        let (slot, hash) = self.locate(key);
        let map = self.slots.get(slot.index())?;
        map.record(map.find(hash, key)?)
    }

    /// Returns the slot and the hash of a key.
    #[inline]
    pub(super) fn locate(&self, key: &[u8]) -> (Slot, u64) {
        let hashed = HashedKey::with(&self.hasher, key);
        (hashed.slot(), hashed.hash)
    }
}

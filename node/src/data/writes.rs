//! Stores and deletes keys: one at a time, a whole slot, or all of them.

use std::sync::Arc;

use slotproof_model::{SLOTS, Slot, key_slot};

use super::containers::record::{Content, NEVER, Record};
use super::containers::slot_map::SlotMap;
use super::expiry::until;
use super::{Cause, EventKind, Expiry, Keyspace, Str, Value, ValueRef};
use crate::resp::parse_i64;

impl Keyspace {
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

    pub(super) fn put(&mut self, key: &[u8], content: Content<'_>, expiry: Expiry, now: i64) {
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

    pub(super) fn remove_at(&mut self, slot: Slot, hash: u64, at: u32) -> Record {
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
    pub(super) fn take_slot(&mut self, slot: Slot) -> SlotMap {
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
}

//! Deletes the fields of hashes that have expired.
//!
//! A field expires by the rules of a key. Only a master deletes it, and records an HDEL. A replica
//! hides it until that HDEL arrives, and a repeated write sees it. A hash whose fields have all
//! expired is a key that has expired. The keyspace has a schedule of the hashes with such fields, so
//! that other keys cost nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use ahash::RandomState;
use hashbrown::HashMap;
use slotproof_model::{Slot, key_slot};

use super::containers::ordered::Ordered;
use super::{Cause, EventKind, Hash, Keyspace, Overdue, Typed, ValueRef};
use crate::data::has_expired;
use crate::memory::taken;
use crate::resp::OwnedArgs;

/// A recorded HDEL names at most this number of fields.
const FIELDS_AT_ONCE: usize = 64;

/// The hashes that have fields with an expiry. A slot without any has no entry.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    slots: BTreeMap<Slot, SlotSchedule>,
    /// The index of the slot at which the next cycle begins.
    cursor: u16,
    /// No field expires before this time. Until then a command does not look for expired fields.
    not_before: i64,
}

/// The keys of such hashes in one slot, each with the earliest expiry of its fields.
#[derive(Debug, Default)]
pub(super) struct SlotSchedule {
    times: HashMap<Arc<[u8]>, i64, RandomState>,
    order: Ordered<(i64, Arc<[u8]>)>,
}

impl Schedule {
    /// Sets the earliest expiry of the fields of a key, or removes the key.
    #[inline]
    pub(super) fn set(&mut self, slot: Slot, key: &[u8], next: Option<i64>) {
        if next.is_some() || !self.slots.is_empty() {
            self.change(slot, key, next);
        }
    }

    fn change(&mut self, slot: Slot, key: &[u8], next: Option<i64>) {
        if self.slots.get(&slot).and_then(|keys| keys.times.get(key)).copied() == next {
            return;
        }
        let keys = self.slots.entry(slot).or_default();
        if let Some((key, before)) = keys.times.remove_entry(key) {
            keys.order.remove(&(before, key));
        }
        if let Some(next) = next {
            let key: Arc<[u8]> = key.into();
            keys.times.insert(Arc::clone(&key), next);
            keys.order.insert((next, key));
            self.not_before = self.not_before.min(next);
        } else if keys.times.is_empty() {
            self.slots.remove(&slot);
        } else if keys.times.len() < keys.times.capacity() / 4 {
            keys.times.shrink_to_fit();
        }
    }

    /// Returns the share that a key has in the memory of the schedule, in bytes.
    pub(super) fn memory_for(&self, slot: Slot, key: &[u8]) -> usize {
        let Some(keys) = self.slots.get(&slot).filter(|keys| keys.times.contains_key(key)) else { return 0 };
        // The nodes of the tree of slots are about half full.
        let shared = 2 * size_of::<SlotSchedule>() + keys.times.allocation_size() + keys.order.memory();
        taken(2 * size_of::<usize>() + key.len()) + shared / keys.times.len()
    }

    /// Returns whether a field may have expired.
    #[inline]
    fn may_be_due(&self, now: i64) -> bool {
        !self.slots.is_empty() && has_expired(self.not_before, now)
    }

    /// Raises [`Schedule::not_before`] to the earliest expiry.
    fn refresh(&mut self) {
        let firsts = self.slots.values().filter_map(|keys| keys.order.first());
        self.not_before = firsts.map(|(when, _)| *when).min().unwrap_or(i64::MAX);
    }

    /// Removes and returns the keys of one slot, or of all slots.
    pub(super) fn take(&mut self, slot: Option<Slot>) -> Vec<SlotSchedule> {
        match slot {
            Some(slot) => Vec::from_iter(self.slots.remove(&slot)),
            None => std::mem::take(&mut self.slots).into_values().collect(),
        }
    }
}

/// Returns the earliest expiry of the fields of a value.
pub(super) fn next_expiry(value: ValueRef<'_>) -> Option<i64> {
    Hash::of(value)?.next_expiry()
}

impl Keyspace {
    /// Returns the number of hashes that have fields with an expiry, including those of an import.
    pub(crate) fn expiring_hashes(&self) -> usize {
        self.schedule.slots.values().map(|keys| keys.times.len()).sum()
    }

    /// Whether a field of any hash may have expired.
    #[inline]
    pub(crate) fn has_due_fields(&self, now: i64) -> bool {
        self.schedule.may_be_due(now)
    }

    /// Whether a key, or one of its fields, has expired and is still in memory.
    pub(crate) fn has_expired_part(&self, key: &[u8], now: i64) -> bool {
        let has_due_field = |value| next_expiry(value).is_some_and(|when| has_expired(when, now));
        self.record(key).is_some_and(|record| record.is_due(now) || has_due_field(record.value()))
    }

    /// Returns the number of fields that have expired.
    pub(crate) fn expired_fields(&self) -> u64 {
        self.expired_fields
    }

    /// Returns the time that decides which fields count as missing: those with an earlier expiry.
    pub(crate) fn field_clock(&self, now: i64) -> i64 {
        if self.overdue == Overdue::Kept { i64::MIN } else { now }
    }

    /// Updates the schedule. Call this after a change of a hash that had or has fields with an expiry.
    pub(crate) fn reschedule(&mut self, key: &[u8]) {
        let next = self.record(key).and_then(|record| next_expiry(record.value()));
        self.schedule.set(key_slot(key), key, next);
    }

    /// Returns the HDEL requests for the fields that have expired since the last call, if
    /// [`Keyspace::record_dropped`] is on. They come before the deletions of keys.
    pub(crate) fn take_dropped_fields(&mut self) -> Vec<OwnedArgs> {
        std::mem::take(&mut self.dropped_fields)
    }

    /// Deletes those of these fields that have expired, because a command uses them. If the command
    /// `writes`, this also happens on a replica that accepts writes of its own.
    #[inline]
    pub(crate) fn expire_fields<'f>(
        &mut self,
        key: &[u8],
        fields: impl Iterator<Item = &'f [u8]>,
        writes: bool,
        now: i64,
    ) {
        if self.schedule.may_be_due(now)
            && let Some(hash) = self.due_hash(key, writes, now)
        {
            let due: Vec<Box<[u8]>> = fields.filter(|field| hash.is_due(field, now)).map(Box::from).collect();
            self.drop_fields(key, &due, now);
        }
    }

    /// Deletes all expired fields of a hash, because a command reads the whole hash.
    pub(crate) fn expire_all_fields(&mut self, key: &[u8], now: i64) {
        while self.schedule.may_be_due(now) && self.expire_first_fields(key, now) > 0 {}
    }

    /// Deletes about `limit` expired fields, and returns their number. It is less than `limit` if
    /// none are left. The next call continues where this one stopped.
    pub(crate) fn expire_fields_cycle(&mut self, now: i64, limit: usize) -> usize {
        let mut dropped = 0;
        while dropped < limit && self.schedule.may_be_due(now) {
            let (slots, first) = (&self.schedule.slots, Slot::new(self.schedule.cursor));
            let due = slots.range(first..).chain(slots.range(..first)).find_map(|(slot, keys)| {
                let (_, key) = keys.order.first().filter(|(when, _)| has_expired(*when, now))?;
                (!self.moving.keeps(*slot)).then(|| (*slot, Arc::clone(key)))
            });
            let Some((slot, key)) = due.filter(|_| self.may_expire_actively()) else {
                self.schedule.refresh();
                break;
            };
            self.schedule.cursor = slot.index() as u16;
            // The key itself may have expired, or all of its fields.
            self.get_or_expire(&key, now);
            dropped += self.expire_first_fields(&key, now).max(1);
            self.reschedule(&key);
        }
        dropped
    }

    /// Deletes some of the expired fields of a hash, and returns their number.
    fn expire_first_fields(&mut self, key: &[u8], now: i64) -> usize {
        let due = self.due_hash(key, false, now).into_iter().flat_map(|hash| hash.due(now));
        let due: Vec<Box<[u8]>> = due.take(FIELDS_AT_ONCE).map(Box::from).collect();
        self.drop_fields(key, &due, now);
        due.len()
    }

    /// Returns the hash of a key if it has expired fields that this server may delete.
    fn due_hash(&self, key: &[u8], writes: bool, now: i64) -> Option<&Hash> {
        let may_delete = match self.overdue {
            Overdue::Dropped => !self.moving.keeps(key_slot(key)),
            Overdue::Hidden => writes,
            Overdue::Kept => false,
        };
        let hash = Hash::of(self.get_unexpired(key, now)?)?;
        (may_delete && hash.next_expiry().is_some_and(|next| has_expired(next, now))).then_some(hash)
    }

    /// Deletes fields that have expired. The hash has another one.
    fn drop_fields(&mut self, key: &[u8], fields: &[Box<[u8]>], now: i64) {
        if fields.is_empty() {
            return;
        }
        let Some((slot, _, at)) = self.find_or_expire(key, now) else { return };
        self.preserve_value(slot, Some(at));
        let Some(hash) = self.open(slot, at).and_then(|record| record.typed_mut::<Hash>()) else { return };
        let removed = fields.iter().filter(|field| hash.remove(field)).count();
        let next = hash.next_expiry();
        self.expired_fields += removed as u64;
        self.schedule.set(slot, key, next);
        self.watched.changed(key);
        self.note_stale(key, Cause::Expiry);
        self.events.note(EventKind::Hash, "hexpired", key);
        if self.dropped.is_some() {
            self.dropped_fields.extend(fields.chunks(FIELDS_AT_ONCE).map(|fields| {
                OwnedArgs::new([&b"HDEL"[..], key].into_iter().chain(fields.iter().map(|field| &**field)))
            }));
        }
    }
}

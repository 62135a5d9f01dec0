//! Sets the expiry of a key, decides whether a key or a field has expired, and deletes such keys.

use slotproof_model::Slot;

use super::Typed;
use super::containers::record::{NEVER, Record};
use super::{Cause, EventKind, Hash, Keyspace, Overdue, ValueRef};

/// Returns whether something that expires at `when` has expired at `now`. As in Redis, it still
/// exists in the millisecond `when`.
#[inline]
pub(crate) const fn has_expired(when: i64, now: i64) -> bool {
    when < now
}

/// Returns whether a key with this value and this expiry has expired. A hash expires with its last field.
pub(crate) fn key_has_expired(value: ValueRef<'_>, expiry: Option<i64>, now: i64) -> bool {
    expiry.is_some_and(|when| has_expired(when, now)) || Hash::of(value).is_some_and(|it| it.has_expired(now))
}

impl Keyspace {
    /// Returns whether a key counts as missing because it has expired.
    #[inline]
    pub(super) fn is_expired(&self, record: &Record, now: i64) -> bool {
        (record.is_due(now) || self.has_due_fields(now) && key_has_expired(record.value(), None, now))
            && self.overdue != Overdue::Kept
    }

    /// Deletes an expired key.
    pub(super) fn expire(&mut self, slot: Slot, hash: u64, at: u32, now: i64) {
        let record = self.remove_at(slot, hash, at);
        self.note_stale(record.key(), Cause::Expiry);
        match Hash::of(record.value()).filter(|_| !record.is_due(now)) {
            Some(fields) => {
                self.expired_fields += fields.len() as u64;
                self.events.note(EventKind::Hash, "hexpired", record.key());
                self.events.note(EventKind::Generic, "del", record.key());
            }
            None => {
                self.expired += 1;
                self.events.note(EventKind::Expired, "expired", record.key());
            }
        }
        if let Some(keys) = &mut self.dropped {
            keys.push(record.key().into());
        }
        if let Some(value) = record.into_long_value() {
            self.garbage.throw(value, self.lazy.expired);
        }
    }

    /// Returns the average remaining time of the keys with an expiry, in milliseconds.
    pub(crate) fn mean_ttl(&self, now: i64) -> i64 {
        let times: i128 = self.volatile.occupied().map(|slot| self.slots[slot.index()].times()).sum();
        let count = self.expires() as i128;
        let mean = times.checked_div(count).map_or(0, |mean| mean - i128::from(now));
        i64::try_from(mean.max(0)).unwrap_or(i64::MAX)
    }

    /// Returns whether a key that gets this expiry is deleted at once.
    pub(crate) fn expires_at_once(&self, when: i64, now: i64) -> bool {
        when <= now && self.overdue == Overdue::Dropped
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

    pub(super) fn may_expire_actively(&self) -> bool {
        self.expires_actively && self.overdue == Overdue::Dropped
    }

    /// Deletes up to two expired keys of a slot in which another key gets an expiry. So they do not
    /// pile up, even if [`Keyspace::expire_cycle`] gets too little time.
    pub(super) fn expire_for_another(&mut self, slot: Slot, now: i64) {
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
}

/// Limits a time to the largest one that does not mean `NEVER`.
pub(super) fn until(when: i64) -> i64 {
    when.min(NEVER - 1)
}

//! Decides whether a key or a field has expired, and deletes such a key.

use slotproof_model::Slot;

use super::containers::record::Record;
use super::{Cause, EventKind, Hash, Keyspace, Overdue, Typed, ValueRef};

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
}

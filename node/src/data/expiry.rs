//! Decides whether a key or a field has expired, and deletes such a key.

use slotproof_model::Slot;

use super::containers::record::Record;
use super::{Cause, EventKind, Keyspace, Overdue};

/// Returns whether something that expires at `when` has expired at `now`. As in Redis, it still
/// exists in the millisecond `when`.
#[inline]
pub(crate) const fn has_expired(when: i64, now: i64) -> bool {
    when < now
}

impl Keyspace {
    /// Returns whether a key counts as missing because it has expired.
    pub(super) fn is_expired(&self, record: &Record, now: i64) -> bool {
        record.is_due(now) && self.overdue != Overdue::Kept
    }

    /// Deletes an expired key.
    pub(super) fn expire(&mut self, slot: Slot, hash: u64, at: u32) {
        let record = self.remove_at(slot, hash, at);
        self.expired += 1;
        self.note_stale(record.key(), Cause::Expiry);
        self.events.note(EventKind::Expired, "expired", record.key());
        if let Some(keys) = &mut self.dropped {
            keys.push(record.key().into());
        }
        if let Some(value) = record.into_long_value() {
            self.garbage.throw(value, self.lazy.expired);
        }
    }
}

//! Walks through the keys: all at once, step by step, or to a random one.

use slotproof_model::Slot;

use super::containers::record::Record;
use super::{Keyspace, ValueRef};

impl Keyspace {
    /// Returns every key with its value and expiry, slot by slot, including expired keys. The keys
    /// of an import are left out.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], ValueRef<'_>, Option<i64>)> {
        self.iter_in(None)
    }

    /// Like [`Keyspace::iter`]. If a slot is given, it returns only the keys of that one.
    pub(crate) fn iter_in(
        &self,
        only: Option<Slot>,
    ) -> impl Iterator<Item = (&[u8], ValueRef<'_>, Option<i64>)> {
        let slots = self.visible_slots(only).map(|slot| &self.slots[slot.index()]);
        slots.flat_map(|map| map.newest_first().map(|r| (r.key(), r.value(), r.expires())))
    }

    /// Continues a scan at `cursor` (0 starts one). Calls `visit` for `count` keys, or for all that
    /// are left. Returns the next cursor, or 0 at the end.
    ///
    /// A scan visits every key that exists from its start to its end, whatever is added, removed or
    /// replaced meanwhile. It visits the slots in order, and the keys of a slot in the order of
    /// their hashes. A cursor that no scan has returned does no harm.
    ///
    /// If a slot is given, the scan visits only the keys of that one.
    pub(crate) fn scan_in(
        &self,
        only: Option<Slot>,
        cursor: u64,
        count: usize,
        mut visit: impl FnMut(&[u8], ValueRef<'_>, Option<i64>),
    ) -> u64 {
        let mut left = count.max(1);
        let (first, mut from) = ((cursor >> 32) as usize, cursor as u32);
        for slot in self.visible_slots(only).skip_while(|s| s.index() < first) {
            if left == 0 {
                return (slot.index() as u64) << 32;
            }
            let from = if slot.index() == first { std::mem::take(&mut from) } else { 0 };
            let next = self.slots[slot.index()].scan(from, left, |r| {
                visit(r.key(), r.value(), r.expires());
                left = left.saturating_sub(1);
            });
            if let Some(next) = next {
                return (slot.index() as u64) << 32 | u64::from(next);
            }
        }
        0
    }

    fn visible_slots(&self, only: Option<Slot>) -> impl Iterator<Item = Slot> {
        let all = only.is_none().then(|| self.occupied.iter()).into_iter().flatten();
        all.chain(only.filter(|slot| self.occupied.contains(*slot))).filter(|slot| !self.moving.hides(*slot))
    }

    /// Returns the key that the number `random` selects. Each key has an equal chance.
    pub(crate) fn some_key(&self, random: u64) -> Option<&[u8]> {
        let (slot, nth) = self.census.find((random as usize).checked_rem(self.visible_len())?)?;
        self.slots[slot.index()].record(nth as u32).map(Record::key)
    }
}

//! Slots that an atomic migration moves: those that arrive, that wait for a decision, or have left.
//!
//! - The keys of a **hidden** slot are being imported. Files and replicas get them, but clients do
//!   not count, list or draw them, and they neither expire nor are evicted.
//! - The keys of a **held** slot must not change, so they neither expire nor are evicted.
//! - The keys of a slot that has **left** are gone at once. Their memory is freed in small steps.

use std::collections::BTreeMap;

use slotproof_model::{SLOTS, Slot, SlotSet};

use super::Keyspace;
use super::census::Census;
use super::containers::record::{NEVER, Record};
use super::containers::slot_map::SlotMap;
use crate::resp::OwnedArgs;

/// The slots that move. A set is absent if it would be empty.
#[derive(Debug, Default)]
pub(super) struct Moving {
    hidden: Option<SlotSet>,
    held: Option<SlotSet>,
    /// The keys of the hidden slots. The other counts of the keyspace leave them out.
    pub(super) census: Census,
    /// The keys of slots that have left, as far as they are not freed yet.
    left: BTreeMap<Slot, SlotMap>,
}

impl Moving {
    pub(super) fn hides(&self, slot: Slot) -> bool {
        self.hidden.as_ref().is_some_and(|slots| slots.contains(slot))
    }

    /// Whether the keys of a slot neither expire nor are evicted.
    pub(super) fn keeps(&self, slot: Slot) -> bool {
        self.hides(slot) || self.held.as_ref().is_some_and(|slots| slots.contains(slot))
    }

    /// Returns the state for a keyspace that has lost all keys, and the keys that are not freed yet.
    pub(super) fn emptied(self) -> (Self, Vec<SlotMap>) {
        (Self { hidden: self.hidden, held: self.held, ..Self::default() }, self.left.into_values().collect())
    }
}

impl Keyspace {
    /// Returns the number of keys without those of an import.
    pub(crate) fn visible_len(&self) -> usize {
        self.census.total()
    }

    /// Hides the keys of these slots, and shows all others.
    pub(crate) fn set_hidden(&mut self, slots: Option<SlotSet>) {
        if self.moving.hidden == slots {
            return;
        }
        let none = || SlotSet::new(SLOTS);
        let before = std::mem::replace(&mut self.moving.hidden, slots.clone()).unwrap_or_else(none);
        for slot in before.iter_differing(&slots.unwrap_or_else(none)) {
            if self.slot_len(slot) > 0 {
                for census in [&mut self.census, &mut self.volatile, &mut self.moving.census] {
                    census.set(slot, 0);
                }
                self.count(slot, NEVER);
            }
        }
    }

    /// Keeps the keys of these slots from expiry and eviction.
    pub(crate) fn set_held(&mut self, slots: Option<SlotSet>) {
        self.moving.held = slots;
    }

    /// Whether any slot is held.
    pub(crate) fn has_held_slots(&self) -> bool {
        self.moving.held.is_some()
    }

    /// Deletes all keys of a slot and returns their number. The time does not depend on that number,
    /// because [`Keyspace::free_left_keys`] frees and names them later.
    pub(crate) fn let_slot_leave(&mut self, slot: Slot) -> usize {
        let map = self.take_slot(slot);
        let count = map.len();
        if count > 0 {
            self.moving.left.insert(slot, map);
        }
        count
    }

    /// Whether keys of slots that have left still take memory.
    pub(crate) fn has_left_keys(&self) -> bool {
        !self.moving.left.is_empty()
    }

    /// Frees some keys of a slot that has left. Returns the request that deletes them elsewhere, or
    /// `None` if all are freed.
    pub(crate) fn free_left_keys(&mut self) -> Option<OwnedArgs> {
        const MOST_KEYS: usize = 256;
        const MOST_BYTES: usize = 64 * 1024;
        let mut first = self.moving.left.first_entry()?;
        let (mut request, mut bytes) = (OwnedArgs::new(["UNLINK"]), 0);
        while request.args().len() <= MOST_KEYS
            && bytes < MOST_BYTES
            && let Some(record) = first.get_mut().dismantle()
        {
            request.push(|out| out.extend_from_slice(record.key()));
            bytes += record.key().len();
            if let Some(value) = record.into_long_value() {
                self.garbage.throw(value, true);
            }
        }
        if first.get().len() == 0 {
            first.remove();
        }
        Some(request)
    }

    /// Records the deletions that a slot still owes, because it is about to get a new key.
    #[inline]
    pub(super) fn settle_left_keys(&mut self, slot: Slot) {
        if !self.moving.left.is_empty()
            && let Some(mut map) = self.moving.left.remove(&slot)
        {
            let records: Vec<Record> = std::iter::from_fn(|| map.dismantle()).collect();
            if let Some(keys) = &mut self.dropped {
                keys.extend(records.iter().map(|record| record.key().into()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use slotproof_model::key_slot;

    use super::super::{Candidates, Draw, Expiry, Pick};
    use super::*;

    fn only(key: &[u8]) -> Option<SlotSet> {
        let mut slots = SlotSet::new(SLOTS);
        slots.insert(key_slot(key));
        Some(slots)
    }

    fn evicted(keys: Keyspace) -> Option<Box<[u8]>> {
        let draw = Draw { pick: Pick::Unused, volatile: false, samples: 5 };
        Candidates::default().next(&[keys], draw, 0).map(|(_, key)| key)
    }

    #[test]
    fn hidden_keys_are_only_counted_for_files() {
        let mut keys = Keyspace::new();
        keys.set_string(b"a", b"1", Expiry::At(5), 0);
        keys.set_hidden(only(b"a"));
        keys.set_string(b"{a}b", b"1", Expiry::Never, 0);
        assert_eq!((keys.len(), keys.visible_len(), keys.expires()), (2, 0, 0));
        assert_eq!(keys.expire_cycle(9, 9), 0);
        assert_eq!((keys.iter().count(), keys.some_key(0)), (0, None));
        assert_eq!(keys.scan_in(None, 0, 10, |_, _, _| panic!("no key is visible")), 0);
        keys.set_hidden(None);
        assert_eq!((keys.len(), keys.visible_len(), keys.expires()), (2, 2, 1));
        assert_eq!(keys.expire_cycle(9, 9), 1);
        keys.set_hidden(only(b"a"));
        assert_eq!(evicted(keys), None);
    }

    #[test]
    fn held_keys_stay() {
        let mut keys = Keyspace::new();
        keys.set_string(b"a", b"1", Expiry::At(5), 0);
        keys.set_held(only(b"a"));
        assert!(keys.get_or_expire(b"a", 9).is_none());
        assert_eq!((keys.expire_cycle(9, 9), keys.visible_len()), (0, 1));
        assert_eq!(evicted(keys), None);
    }

    #[test]
    fn each_key_that_has_left_is_named_once_and_before_a_new_key() {
        let mut keys = Keyspace::new();
        keys.record_dropped(true);
        (0..300).for_each(|i| keys.set_string(format!("{{a}}{i}").as_bytes(), b"1", Expiry::Never, 0));
        assert_eq!((keys.let_slot_leave(key_slot(b"a")), keys.len()), (300, 0));
        assert_eq!(keys.free_left_keys().map(|request| request.args().len()), Some(1 + 256));
        keys.set_string(b"a", b"1", Expiry::Never, 0);
        assert_eq!((keys.take_dropped().len(), keys.free_left_keys().is_none()), (44, true));
    }
}

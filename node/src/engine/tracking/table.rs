//! Which clients have read which keys. An entry is removed when its clients are told to forget the key.

use std::collections::BTreeMap;

use slotproof_model::{Slot, key_slot};

/// The approximate memory of an entry without its key and its readers, in bytes.
const ENTRY_BYTES: usize = 128;

/// A key, and the ids of the clients that have read it, in ascending order.
pub(super) type Entry = (Box<[u8]>, Vec<u64>);

/// The keys that clients may have cached, whatever their database is.
#[derive(Debug, Default)]
pub(super) struct Table {
    /// No slot has an empty map.
    slots: BTreeMap<Slot, BTreeMap<Box<[u8]>, Vec<u64>>>,
    /// The slot that has last lost a key because the table was full.
    evicted: Option<Slot>,
    pub(super) keys: usize,
    /// The number of readers, summed over all keys.
    pub(super) readers: usize,
    key_bytes: usize,
}

impl Table {
    /// Returns the approximate memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.key_bytes + self.keys * ENTRY_BYTES + self.readers * size_of::<u64>()
    }

    pub(super) fn add(&mut self, key: &[u8], reader: u64) {
        let keys = self.slots.entry(key_slot(key)).or_default();
        if let Some(readers) = keys.get_mut(key) {
            let Err(at) = readers.binary_search(&reader) else { return };
            readers.insert(at, reader);
        } else {
            keys.insert(key.into(), vec![reader]);
            self.keys += 1;
            self.key_bytes += key.len();
        }
        self.readers += 1;
    }

    pub(super) fn take(&mut self, key: &[u8]) -> Option<Entry> {
        let slot = key_slot(key);
        let entry = self.slots.get_mut(&slot)?.remove_entry(key)?;
        Some(self.count_taken(slot, entry))
    }

    /// Removes any key of a slot.
    pub(super) fn take_from(&mut self, slot: Slot) -> Option<Entry> {
        let entry = self.slots.get_mut(&slot)?.pop_first()?;
        Some(self.count_taken(slot, entry))
    }

    /// Removes any key. The slots take turns.
    pub(super) fn evict(&mut self) -> Option<Entry> {
        use std::ops::Bound::{Excluded, Unbounded};
        let later = self.slots.range((self.evicted.map_or(Unbounded, Excluded), Unbounded));
        let slot = *later.chain(&self.slots).next()?.0;
        self.evicted = Some(slot);
        self.take_from(slot)
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.slots.keys().copied()
    }

    fn count_taken(&mut self, slot: Slot, entry: Entry) -> Entry {
        if self.slots.get(&slot).is_some_and(BTreeMap::is_empty) {
            self.slots.remove(&slot);
        }
        self.keys -= 1;
        self.readers -= entry.1.len();
        self.key_bytes -= entry.0.len();
        entry
    }
}

//! Counts and lists the keys that a node holds of some slots.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{Slot, SlotSet, key_slot};

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// The number of requests that are sent before their replies are read.
const BATCH: usize = 512;
/// A node with at most this number of keys is asked for all keys, instead of for the number of keys
/// in each slot.
const FEW_KEYS: usize = 10_000;
/// The number of keys that SCAN looks at in one call.
const SCANNED: &str = "1000";

impl Peer {
    /// Returns the number of keys that the node shows (DBSIZE).
    ///
    /// # Errors
    /// As [`Self::count`].
    pub(crate) fn shown_keys(&mut self) -> Result<usize> {
        if self.shows_no_keys { Ok(0) } else { self.size() }
    }

    /// Returns the number of keys that the node holds of a slot, in all databases.
    ///
    /// # Errors
    /// As [`Self::count`].
    pub(crate) fn keys_in_slot(&mut self, slot: u16) -> Result<usize> {
        Ok(self.keys_in_slots(&[slot])?.remove(&slot).unwrap_or(0))
    }

    /// Returns those of the slots of which the node holds keys, with the number of keys. The
    /// requests are sent in batches, so that other clients are served in between.
    ///
    /// # Errors
    /// As [`Self::count`].
    pub(crate) fn keys_in_slots(&mut self, slots: &[u16]) -> Result<BTreeMap<u16, usize>> {
        if slots.is_empty() {
            return Ok(BTreeMap::new());
        }
        self.count_in_each_database(|peer| peer.keys_in_database(slots))
    }

    /// Like [`Self::keys_in_slots`], for the selected database.
    pub(crate) fn keys_in_database(&mut self, slots: &[u16]) -> Result<BTreeMap<u16, usize>> {
        let few = if slots.len() > BATCH { self.slots_of_few_keys() } else { None };
        let slots: Vec<u16> =
            slots.iter().copied().filter(|slot| few.as_ref().is_none_or(|few| few.contains(slot))).collect();
        self.count_each(&slots)
    }

    /// Like [`Self::keys_in_slots`], and also counts the keys of an import of Valkey, which DBSIZE and
    /// SCAN leave out.
    pub(crate) fn keys_in_each(&mut self, slots: &SlotSet) -> Result<BTreeMap<u16, usize>> {
        let slots = Vec::from_iter(slots.iter().map(u16::from));
        self.count_in_each_database(|peer| peer.count_each(&slots))
    }

    fn count_each(&mut self, slots: &[u16]) -> Result<BTreeMap<u16, usize>> {
        let mut held = BTreeMap::new();
        for batch in if self.shows_no_keys { &[] } else { slots }.chunks(BATCH) {
            let words = |slot: &u16| vec!["CLUSTER".into(), "COUNTKEYSINSLOT".into(), slot.to_string()];
            let requests: Vec<Vec<String>> = batch.iter().map(words).collect();
            let replies = self.call_all(&requests)?;
            for ((&slot, words), reply) in batch.iter().zip(&requests).zip(&replies) {
                match reply {
                    Value::Int(0) => {}
                    Value::Int(n @ 1..) => drop(held.insert(slot, usize::try_from(*n).unwrap_or(usize::MAX))),
                    other => return self.withheld_counts(slots, words, other),
                }
            }
        }
        Ok(held)
    }

    /// Returns the slots of all keys. Returns `None` if the node has many keys, or does not allow SCAN.
    fn slots_of_few_keys(&mut self) -> Option<BTreeSet<u16>> {
        let keys = self.shown_keys().ok().filter(|keys| *keys <= FEW_KEYS)?;
        let (mut slots, mut cursor) = (BTreeSet::new(), "0".to_string());
        if keys == 0 {
            return Some(slots);
        }
        // A node that never comes to an end is not believed.
        for _ in 0..=keys {
            let Ok(Value::Array(reply)) = self.call(&["SCAN", &cursor, "COUNT", SCANNED]) else {
                return None;
            };
            let [next, Value::Array(found)] = &reply[..] else { return None };
            slots.extend(found.iter().filter_map(|key| match key {
                Value::Bulk(key) => Some(u16::from(key_slot(key))),
                _ => None,
            }));
            cursor = next.text()?;
            if cursor == "0" {
                return Some(slots);
            }
        }
        None
    }

    /// Returns at most `most` keys of a slot.
    ///
    /// # Errors
    /// When the reply is no list of keys of that slot.
    pub(crate) fn some_keys(&mut self, slot: u16, most: usize) -> Result<Vec<Vec<u8>>> {
        Ok(self.some_keys_of(&[slot], most)?.pop().unwrap_or_default())
    }

    /// Returns at most `most` keys of each of these slots, in the order of the slots.
    pub(crate) fn some_keys_of(&mut self, slots: &[u16], most: usize) -> Result<Vec<Vec<Vec<u8>>>> {
        let words =
            |slot: &u16| vec!["CLUSTER".into(), "GETKEYSINSLOT".into(), slot.to_string(), most.to_string()];
        let requests: Vec<Vec<String>> = slots.iter().map(words).collect();
        let replies = self.call_all(&requests)?;
        let mut all = Vec::with_capacity(slots.len());
        for ((&slot, words), reply) in slots.iter().zip(&requests).zip(replies) {
            let Value::Array(values) = reply else { return Err(self.unexpected(words, &reply)) };
            let mut keys = Vec::with_capacity(values.len());
            for value in values {
                match value {
                    Value::Bulk(key) if key_slot(&key) == Slot::new(slot) && keys.len() < most => {
                        keys.push(key);
                    }
                    other => return Err(self.unexpected(words, &other)),
                }
            }
            all.push(keys);
        }
        Ok(all)
    }
}

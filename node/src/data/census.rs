//! The number of keys in each slot. It finds the slot of the n-th key without a walk over all
//! slots, so that keys can be drawn with equal chance.

use slotproof_model::{SLOTS, Slot};

/// The number of counts that are summed up in the next level.
const FAN: usize = 32;

/// The number of keys in each slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Census {
    total: usize,
    /// The counts of the slots, the sums of [`FAN`] counts each, and the sums of [`FAN`] of those.
    /// All are empty until the first key is added.
    levels: [Vec<usize>; 3],
}

impl Census {
    /// Returns the number of keys.
    pub(super) fn total(&self) -> usize {
        self.total
    }

    /// Sets the number of keys in a slot. Returns whether it has changed.
    pub(super) fn set(&mut self, slot: Slot, keys: usize) -> bool {
        if self.levels[0].is_empty() {
            if keys == 0 {
                return false;
            }
            let slots = usize::from(SLOTS);
            self.levels = [slots, slots / FAN, slots / FAN / FAN].map(|len| vec![0; len]);
        }
        let before = self.levels[0][slot.index()];
        if before == keys {
            return false;
        }
        let mut place = slot.index();
        for level in &mut self.levels {
            level[place] = level[place] + keys - before;
            place /= FAN;
        }
        self.total = self.total + keys - before;
        true
    }

    /// Returns the slot of the n-th key, and the position of the key in this slot.
    pub(super) fn find(&self, mut nth: usize) -> Option<(Slot, usize)> {
        let mut place = 0;
        for level in self.levels.iter().rev() {
            place *= FAN;
            place += level.get(place..)?.iter().position(|&keys| {
                let here = nth < keys;
                nth -= if here { 0 } else { keys };
                here
            })?;
        }
        Some((Slot::new(place as u16), nth))
    }

    /// Returns the slots that hold keys.
    pub(super) fn occupied(&self) -> impl Iterator<Item = Slot> {
        let all = self.levels[0].iter().enumerate();
        all.filter(|(_, keys)| **keys > 0).map(|(slot, _)| Slot::new(slot as u16))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn each_number_finds_one_key(counts: Vec<(u16, u8)>) -> bool {
            let mut census = Census::default();
            let mut plain = std::collections::BTreeMap::new();
            for (slot, keys) in counts {
                census.set(Slot::new(slot % SLOTS), keys.into());
                plain.insert(Slot::new(slot % SLOTS), usize::from(keys));
            }
            let all: Vec<_> = plain.into_iter().flat_map(|(slot, keys)| (0..keys).map(move |i| (slot, i))).collect();
            census.total() == all.len()
                && (0..all.len() + 1).all(|nth| census.find(nth) == all.get(nth).copied())
        }
    }
}

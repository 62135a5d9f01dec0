//! An index for the keys of an ordinary slot. It takes less than 5 bytes for each, where
//! [`super::index::Index`] takes about 15.
//!
//! An entry is one word: the upper bits of a hash, and a place. The entries are sorted, with gaps.
//! Each stands at the home of its hash, or after it with no gap in between. So a look-up reads a few
//! neighbouring words, and a scan reads them in order.

use crate::memory::of_array;

/// The number of bits of a place.
pub(super) const PLACE_BITS: u32 = 12;
/// All places are below this number, which is also their mask.
pub(super) const PLACES: u32 = (1 << PLACE_BITS) - 1;
/// It is greater than any entry.
const GAP: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(super) struct ShortIndex {
    /// One word for each home, and the entries that were pushed beyond the last one.
    words: Vec<u32>,
    homes: u32,
    len: u32,
}

impl ShortIndex {
    pub(super) fn memory(&self) -> usize {
        of_array::<u32>(self.words.capacity())
    }

    /// Returns the place with this hash for which `is_it` holds.
    #[inline]
    pub(super) fn find(&self, hash: u32, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let rest = self.words[self.seek(hash & !PLACES)..].iter();
        rest.take_while(|word| **word < hash | PLACES).map(|word| word & PLACES).find(|at| is_it(*at))
    }

    /// Adds a place that the index does not contain.
    pub(super) fn insert(&mut self, hash: u32, at: u32) {
        assert!(at < PLACES);
        self.len += 1;
        if self.len * 10 > self.homes * 9 {
            self.resize();
        }
        let entry = hash & !PLACES | at;
        let start = self.seek(entry);
        let end = start + self.words[start..].iter().take_while(|word| **word != GAP).count();
        self.reach(end);
        self.words.copy_within(start..end, start + 1);
        self.words[start] = entry;
    }

    /// Removes a place that the index contains.
    pub(super) fn remove(&mut self, hash: u32, at: u32) {
        let entry = hash & !PLACES | at;
        let mut free = self.seek(entry);
        assert!(self.words[free] == entry);
        while let Some(&next) =
            self.words.get(free + 1).filter(|next| **next != GAP && self.home(**next) <= free)
        {
            self.words[free] = next;
            free += 1;
        }
        self.words[free] = GAP;
        self.len -= 1;
        if self.len * 3 / 2 + 8 < self.homes {
            self.resize();
        }
    }

    /// See [`super::index::Index::scan`].
    pub(super) fn scan(&self, from: u32, count: usize, mut visit: impl FnMut(u32)) -> Option<u32> {
        let mut last = None;
        for (visited, entry) in
            self.words[self.seek(from & !PLACES)..].iter().filter(|it| **it != GAP).enumerate()
        {
            let hash = Some(entry & !PLACES);
            if visited >= count.max(1) && last != hash {
                return hash;
            }
            visit(entry & PLACES);
            last = hash;
        }
        None
    }

    #[inline]
    fn home(&self, entry: u32) -> usize {
        ((u64::from(entry & !PLACES) * u64::from(self.homes)) >> u32::BITS) as usize
    }

    /// Returns the position that an entry has or gets.
    #[inline]
    fn seek(&self, entry: u32) -> usize {
        let home = self.home(entry);
        home + self.words[home..].iter().take_while(|word| **word < entry).count()
    }

    /// Adds a word if this position is the one after the last.
    fn reach(&mut self, position: usize) {
        if position == self.words.len() {
            self.words.reserve_exact(1);
            self.words.push(GAP);
        }
    }

    fn resize(&mut self) {
        self.homes = self.len * 5 / 4 + 1;
        let old = std::mem::replace(&mut self.words, vec![GAP; self.homes as usize]);
        let mut free = 0;
        for entry in old.into_iter().filter(|word| *word != GAP) {
            free = self.home(entry).max(free);
            self.reach(free);
            self.words[free] = entry;
            free += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        /// Many hashes are equal, and the lowest and the highest one occur.
        fn places_are_found_and_scanned_in_order(bytes: Vec<u8>, mask: u8) -> bool {
            let all: Vec<_> = bytes.iter().map(|byte| u32::from_le_bytes([byte | mask; 4])).zip(0..).collect();
            let mut index = ShortIndex::default();
            all.iter().for_each(|&(hash, at)| index.insert(hash, at));
            let (mut met, mut from) = (Vec::new(), Some(0));
            while let Some(hash) = from {
                from = index.scan(hash, 3, |at| met.push(all[at as usize]));
            }
            for &(hash, at) in &all {
                assert_eq!(index.find(hash, |it| it == at), Some(at));
                index.remove(hash, at);
                assert_eq!(index.find(hash, |it| it == at || it == PLACES), None);
            }
            met.len() == all.len() && met.is_sorted_by(|a, b| a < b)
        }
    }
}

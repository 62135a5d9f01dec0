//! An index for the keys of an ordinary slot. It takes less than 5 bytes for each, where
//! [`super::index::Index`] takes about 15.
//!
//! An entry is one word: the upper bits of a hash, and a place. The entries are sorted, with gaps.
//! Each stands at the home of its hash, or after it with no gap in between. So a look-up reads a few
//! neighbouring words, and a scan reads them in order.

use crate::memory::defrag::{self, Defrag};
use crate::memory::of_array;

/// The number of bits of a place.
pub(super) const PLACE_BITS: u32 = 12;
/// All places are below this number, which is also their mask.
pub(super) const PLACES: u32 = (1 << PLACE_BITS) - 1;

/// An entry or a gap.
pub(super) trait Word: Copy + Ord {
    /// It is greater than any entry, and no entry has its place.
    const GAP: Self;

    fn new(hash: u32, at: u32) -> Self;

    /// Returns the bits of the hash that are stored. The others are zero.
    fn hash(self) -> u32;

    fn place(self) -> u32;
}

impl Word for u32 {
    const GAP: Self = Self::MAX;

    fn new(hash: u32, at: u32) -> Self {
        hash & !PLACES | at
    }

    fn hash(self) -> u32 {
        self & !PLACES
    }

    fn place(self) -> u32 {
        self & PLACES
    }
}

impl Word for u64 {
    const GAP: Self = Self::MAX;

    fn new(hash: u32, at: u32) -> Self {
        Self::from(hash) << 32 | Self::from(at)
    }

    fn hash(self) -> u32 {
        (self >> 32) as u32
    }

    fn place(self) -> u32 {
        self as u32
    }
}

#[derive(Debug, Default)]
pub(super) struct ShortIndex<W> {
    /// One word for each home, and the entries that were pushed beyond the last one.
    words: Vec<W>,
    homes: u32,
    len: u32,
    /// The number of upper bits that all hashes have in common.
    common: u32,
}

impl<W: Word> ShortIndex<W> {
    pub(super) fn memory(&self) -> usize {
        of_array::<W>(self.words.capacity())
    }

    /// Returns the place with this hash for which `is_it` holds.
    #[inline]
    pub(super) fn find(&self, hash: u32, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let rest = self.words[self.seek(W::new(hash, 0))..].iter();
        rest.take_while(|word| **word < W::new(hash, W::GAP.place()))
            .map(|word| word.place())
            .find(|at| is_it(*at))
    }

    /// Adds a place that the index does not contain.
    pub(super) fn insert(&mut self, hash: u32, at: u32) {
        assert!(at < W::GAP.place());
        if self.len * 10 >= self.homes * 9 {
            self.resize();
        }
        self.len += 1;
        let entry = W::new(hash, at);
        let start = self.seek(entry);
        let end = start + self.words[start..].iter().take_while(|word| **word != W::GAP).count();
        self.reach(end);
        self.words.copy_within(start..end, start + 1);
        self.words[start] = entry;
    }

    /// Makes room for further places.
    pub(super) fn reserve(&mut self, more: u32) {
        if (self.len + more) * 10 > self.homes * 9 {
            *self = Self::with_room(&self.entries(), more, self.common);
        }
    }

    /// Removes a place that the index contains.
    pub(super) fn remove(&mut self, hash: u32, at: u32) {
        let entry = W::new(hash, at);
        let mut free = self.seek(entry);
        assert!(self.words[free] == entry);
        while let Some(&next) =
            self.words.get(free + 1).filter(|next| **next != W::GAP && self.home(**next) <= free)
        {
            self.words[free] = next;
            free += 1;
        }
        self.words[free] = W::GAP;
        self.len -= 1;
        if self.len * 3 / 2 + 8 < self.homes {
            self.resize();
        }
    }

    /// Notes that an entry moved from one place to another.
    pub(super) fn relocate(&mut self, hash: u32, from: u32, to: u32) {
        let (start, old) = (self.seek(W::new(hash, 0)), self.seek(W::new(hash, from)));
        let end = self.seek(W::new(hash, W::GAP.place()));
        assert!(self.words[old] == W::new(hash, from));
        self.words[old] = W::new(hash, to);
        self.words[start..end].sort_unstable();
    }

    /// Removes and returns the upper half of the range of hashes.
    pub(super) fn split(&mut self) -> Self {
        let (entries, common) = (self.entries(), self.common);
        let (lower, upper) = entries.split_at(entries.partition_point(|it| it.hash() << common < 1 << 31));
        *self = Self::of(lower, common + 1);
        Self::of(upper, common + 1)
    }

    /// Undoes [`Self::split`].
    pub(super) fn merge(&mut self, upper: &Self) {
        *self = Self::of(&[self.entries(), upper.entries()].concat(), self.common - 1);
    }

    /// See [`super::index::Index::scan`].
    pub(super) fn scan(&self, from: u32, count: usize, mut visit: impl FnMut(u32)) -> Option<u32> {
        let mut last = None;
        for (visited, entry) in
            self.words[self.seek(W::new(from, 0))..].iter().filter(|it| **it != W::GAP).enumerate()
        {
            let hash = Some(entry.hash());
            if visited >= count.max(1) && last != hash {
                return hash;
            }
            visit(entry.place());
            last = hash;
        }
        None
    }

    #[inline]
    fn home(&self, entry: W) -> usize {
        ((u64::from(entry.hash() << self.common) * u64::from(self.homes)) >> u32::BITS) as usize
    }

    /// Returns the position that an entry has or gets.
    #[inline]
    fn seek(&self, entry: W) -> usize {
        let home = self.home(entry);
        home + self.words[home..].iter().take_while(|word| **word < entry).count()
    }

    /// Adds a word if this position is the one after the last.
    fn reach(&mut self, position: usize) {
        if position == self.words.len() {
            self.words.reserve_exact(1);
            self.words.push(W::GAP);
        }
    }

    fn resize(&mut self) {
        *self = Self::of(&self.entries(), self.common);
    }

    /// Returns the words without the gaps. A branch for each would often be mispredicted.
    fn entries(&self) -> Vec<W> {
        let (mut entries, mut len) = (self.words.clone(), 0);
        for &word in &self.words {
            entries[len] = word;
            len += usize::from(word != W::GAP);
        }
        entries.truncate(len);
        entries
    }

    /// Builds an index of sorted entries.
    fn of(entries: &[W], common: u32) -> Self {
        Self::with_room(entries, 0, common)
    }

    fn with_room(entries: &[W], more: u32, common: u32) -> Self {
        let len = entries.len() as u32;
        let homes = (len + more) * 5 / 4 + 2;
        let mut index = Self { words: vec![W::GAP; homes as usize], homes, len, common };
        let mut free = 0;
        for &entry in entries {
            free = index.home(entry).max(free);
            index.reach(free);
            index.words[free] = entry;
            free += 1;
        }
        index
    }
}

impl<W> Defrag for ShortIndex<W> {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.words);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        /// Many hashes are equal, and the lowest and the highest one occur.
        fn places_are_found_and_scanned_in_order(bytes: Vec<u8>, mask: u8) -> bool {
            let all: Vec<_> = bytes.iter().map(|byte| u32::from_le_bytes([byte | mask; 4])).zip(0..).collect();
            let mut index = ShortIndex::<u32>::default();
            all.iter().for_each(|&(hash, at)| index.insert(hash, at));
            let (mut met, mut from) = (Vec::new(), Some(0));
            while let Some(hash) = from {
                from = index.scan(hash, 3, |at| met.push(all[at as usize]));
            }
            for &(hash, at) in &all {
                assert_eq!(index.find(hash, |it| it == at), Some(at));
                index.relocate(hash, at, at + 2000);
                index.remove(hash, at + 2000);
                assert_eq!(index.find(hash, |it| it == at || it == PLACES), None);
            }
            met.len() == all.len() && met.is_sorted_by(|a, b| a < b)
        }
    }
}

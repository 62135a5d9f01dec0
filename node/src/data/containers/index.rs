//! An index that finds places by hash. It grows step by step: an insertion moves a few hundred
//! entries at most, however many there are.
//!
//! It is linear hashing over small tables. When there are more than [`MEAN`] entries for each
//! table, the next table in turn is split in two. When entries are removed, the last table is
//! merged with the one that it was split from.
//!
//! An entry keeps its hash, so that it can move without a look at its key. Each table covers a
//! range of hashes. That gives scans an order which no insertion or removal changes.

use hashbrown::HashTable;

use crate::memory::defrag::{self, Defrag};
use crate::memory::taken;

/// The average number of entries of a table above which a table is added.
const MEAN: usize = 96;

#[derive(Clone, Copy, Debug)]
struct Entry {
    hash: u32,
    at: u32,
}

/// An index that finds places by hash.
#[derive(Clone, Debug)]
pub(crate) struct Index {
    /// There is always at least one table.
    tables: Vec<HashTable<Entry>>,
    len: usize,
}

impl Default for Index {
    fn default() -> Self {
        Self { tables: vec![HashTable::new()], len: 0 }
    }
}

/// Returns the table of a hash if there are `tables` of them. The highest bits of the hash decide,
/// in reverse order.
pub(super) fn table_of(hash: u32, tables: usize) -> usize {
    let all = tables.next_power_of_two();
    match hash.reverse_bits() as usize & (all - 1) {
        table if table < tables => table,
        // This table is not split yet.
        table => table - all / 2,
    }
}

/// Returns the first hash after the range of a table, or `None` for the last range.
pub(super) fn end_of(table: usize, tables: usize) -> Option<u32> {
    let all = tables.next_power_of_two();
    let is_split = table >= all / 2 || table + all / 2 < tables;
    let ranges = if is_split { all } else { all / 2 };
    let size = (1u64 << u32::BITS) / ranges as u64;
    u32::try_from(u64::from((table as u32).reverse_bits()) + size).ok()
}

/// Spreads a hash over 64 bits, because the tables use the lowest and the highest bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Index {
    fn table_mut(&mut self, hash: u32) -> &mut HashTable<Entry> {
        let table = table_of(hash, self.tables.len());
        &mut self.tables[table]
    }

    /// Makes room for this number of entries, if the index is empty. No table is then split while
    /// they are added.
    pub(crate) fn reserve(&mut self, entries: usize) {
        if self.len == 0 {
            self.tables =
                (0..entries.div_ceil(MEAN).max(1)).map(|_| HashTable::with_capacity(MEAN)).collect();
        }
    }

    /// Returns the memory that the index has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let tables = self.tables.iter().map(HashTable::allocation_size).filter(|size| *size > 0);
        tables.chain([self.tables.capacity() * size_of::<HashTable<Entry>>()]).map(taken).sum()
    }

    /// Returns the place with this hash for which `is_it` holds.
    pub(crate) fn find(&self, hash: u32, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let table = &self.tables[table_of(hash, self.tables.len())];
        table.find(spread(hash), |entry| entry.hash == hash && is_it(entry.at)).map(|entry| entry.at)
    }

    /// Adds a place that the index does not contain.
    pub(crate) fn insert(&mut self, hash: u32, at: u32) {
        self.len += 1;
        // A single table is split only when its 128 buckets take no more entries.
        if self.len > (self.tables.len() * MEAN).max(112) {
            self.split();
        }
        insert(self.table_mut(hash), Entry { hash, at });
    }

    /// Removes a place.
    pub(crate) fn remove(&mut self, hash: u32, at: u32) {
        let table = self.table_mut(hash);
        let Ok(found) = table.find_entry(spread(hash), |entry| entry.at == at) else { return };
        found.remove();
        fit(table);
        self.len -= 1;
        if self.len < self.tables.len() * MEAN * 2 / 3 {
            self.merge();
        }
    }

    /// Notes that an entry moved from one place to another.
    pub(crate) fn relocate(&mut self, hash: u32, from: u32, to: u32) {
        if let Some(entry) = self.table_mut(hash).find_mut(spread(hash), |entry| entry.at == from) {
            entry.at = to;
        }
    }

    /// Gives each entry the place that `new_place` returns, or removes it. For many entries this is
    /// faster than a look-up of each, because it reads the tables in order and needs no keys.
    pub(crate) fn renumber(&mut self, new_place: impl Fn(u32) -> Option<u32>) {
        for table in &mut self.tables {
            table.retain(|entry| new_place(entry.at).map(|at| entry.at = at).is_some());
            fit(table);
        }
        self.len = self.tables.iter().map(HashTable::len).sum();
        while self.tables.len() > 1 && self.len < self.tables.len() * MEAN * 2 / 3 {
            self.merge();
        }
    }

    /// Visits `count` places in the order of their hashes, from the hash `from` on, and all places
    /// with the last of these hashes. Returns the hash for the next call, or `None` at the end.
    pub(crate) fn scan(&self, mut from: u32, count: usize, mut visit: impl FnMut(u32)) -> Option<u32> {
        let mut left = count.max(1);
        loop {
            let table = table_of(from, self.tables.len());
            let mut found: Vec<(u32, u32)> = self.tables[table].iter().map(|e| (e.hash, e.at)).collect();
            found.retain(|&(hash, _)| hash >= from);
            found.sort_unstable();
            let mut last = None;
            for (hash, at) in found {
                if left == 0 && last != Some(hash) {
                    return Some(hash);
                }
                visit(at);
                left = left.saturating_sub(1);
                last = Some(hash);
            }
            from = end_of(table, self.tables.len())?;
            if left == 0 {
                return Some(from);
            }
        }
    }

    fn split(&mut self) {
        let new = self.tables.len();
        let old = new - (new + 1).next_power_of_two() / 2;
        let entries = std::mem::take(&mut self.tables[old]);
        let half = || HashTable::with_capacity(entries.len() / 2);
        let mut halves = [half(), half()];
        for entry in entries {
            let is_new = table_of(entry.hash, new + 1) == new;
            insert(&mut halves[usize::from(is_new)], entry);
        }
        let [stays, goes] = halves;
        self.tables[old] = stays;
        self.tables.push(goes);
    }

    fn merge(&mut self) {
        if self.tables.len() == 1 {
            return;
        }
        let Some(last) = self.tables.pop() else { return };
        for entry in last {
            insert(self.table_mut(entry.hash), entry);
        }
        if self.tables.capacity() > self.tables.len() * 4 {
            self.tables.shrink_to(self.tables.len() * 2);
        }
    }
}

/// Shrinks a table of which less than a third is in use.
fn fit(table: &mut HashTable<Entry>) {
    if table.len() * 3 < table.num_buckets() {
        table.shrink_to(table.len() + 1, |entry| spread(entry.hash));
    }
}

fn insert(table: &mut HashTable<Entry>, entry: Entry) {
    table.insert_unique(spread(entry.hash), entry, |entry| spread(entry.hash));
}

impl Defrag for Index {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.tables);
        }
        if let Some(table) = self.tables.get_mut(part) {
            defrag::with(table, table.allocation_size(), |old| old.clone());
        }
        part + 1 < self.tables.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::data::containers::dict::hash;

    fn name(at: u32) -> u32 {
        hash(&at.to_le_bytes())
    }

    #[test]
    fn no_table_has_many_entries() {
        const ALL: u32 = 100_000;
        let mut index = Index::default();
        for at in 0..ALL {
            index.insert(name(at), at);
        }
        let most = index.tables.iter().map(HashTable::len).max();
        assert!((100..400).contains(&most.unwrap_or(0)), "{most:?} entries move at once");
        assert!((0..ALL).all(|at| index.find(name(at), |i| i == at) == Some(at)));
        for at in 0..ALL {
            index.remove(name(at), at);
            assert_eq!(index.find(name(at), |i| i == at), None);
        }
        assert_eq!((index.len, index.tables.len()), (0, 1), "the memory is given back");
    }

    crate::seeded::quickcheck! {
        /// A scan meets what stays, whatever else is added and removed meanwhile.
        #[ignore = "slow"]
        fn a_scan_finds_all_entries_that_stay(first: u16, steps: Vec<(bool, u16)>, count: u8) -> bool {
            let first = u32::from(first % 4000);
            let mut index = Index::default();
            (0..first).for_each(|at| index.insert(name(at), at));
            let (mut met, mut steps, mut from) = (Vec::new(), steps.into_iter(), 0);
            let mut there: BTreeSet<u32> = (0..first).collect();
            let mut stays = there.clone();
            while let Some(next) = index.scan(from, count.into(), |at| met.push(at)) {
                assert!(next > from);
                from = next;
                for (add, at) in steps.by_ref().take(20) {
                    for at in (0..50).map(|i| u32::from(at) + i) {
                        if add && there.insert(at) {
                            index.insert(name(at), at);
                        } else if !add && there.remove(&at) {
                            index.remove(name(at), at);
                            stays.remove(&at);
                        }
                    }
                }
            }
            let all: BTreeSet<u32> = met.iter().copied().collect();
            all.is_superset(&stays) && all.len() == met.len()
        }
    }
}

//! An index for a slot with very many keys. It takes less than 10 bytes for each.
//!
//! Its tables are split and merged like those of [`super::index::Index`]. Each is a [`ShortIndex`]
//! whose words have a whole hash and a whole place.

use super::index::{end_of, table_of};
use super::short_index::ShortIndex;
use crate::memory::defrag::{self, Defrag};

/// The average number of entries of a table above which a table is added.
const MEAN: usize = 512;

#[derive(Debug)]
pub(super) struct LongIndex {
    /// There is always at least one table.
    tables: Vec<ShortIndex<u64>>,
    len: usize,
}

impl Default for LongIndex {
    fn default() -> Self {
        Self { tables: vec![ShortIndex::default()], len: 0 }
    }
}

impl LongIndex {
    /// Returns what an index of this length takes on average. To measure it would walk the tables.
    pub(super) fn memory(&self) -> usize {
        self.len * 19 / 2
    }

    /// Returns the place with this hash for which `is_it` holds.
    pub(super) fn find(&self, hash: u32, is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        self.tables[table_of(hash, self.tables.len())].find(hash, is_it)
    }

    /// Adds a place that the index does not contain.
    pub(super) fn insert(&mut self, hash: u32, at: u32) {
        let tables = self.tables.len();
        self.tables[table_of(hash, tables)].insert(hash, at);
        self.len += 1;
        if self.len > tables * MEAN {
            let upper = self.tables[origin(tables)].split();
            self.tables.push(upper);
        }
    }

    /// Removes a place that the index contains.
    pub(super) fn remove(&mut self, hash: u32, at: u32) {
        let tables = self.tables.len();
        self.tables[table_of(hash, tables)].remove(hash, at);
        self.len -= 1;
        if let Some(upper) = self.tables.pop_if(|_| self.len < (tables - 1) * MEAN / 2) {
            self.tables[origin(tables - 1)].merge(&upper);
            if self.tables.capacity() > tables * 4 {
                self.tables.shrink_to(tables * 2);
            }
        }
    }

    /// Notes that an entry moved from one place to another.
    pub(super) fn relocate(&mut self, hash: u32, from: u32, to: u32) {
        let table = table_of(hash, self.tables.len());
        self.tables[table].relocate(hash, from, to);
    }

    /// See [`super::index::Index::scan`].
    pub(super) fn scan(&self, mut from: u32, count: usize, mut visit: impl FnMut(u32)) -> Option<u32> {
        let mut left = count.max(1);
        while left > 0 {
            let table = table_of(from, self.tables.len());
            let next = self.tables[table].scan(from, left, |at| {
                visit(at);
                left = left.saturating_sub(1);
            });
            from = next.or_else(|| end_of(table, self.tables.len()))?;
        }
        Some(from)
    }
}

/// Returns the table that another one is split from.
fn origin(table: usize) -> usize {
    table - (1 << table.ilog2())
}

impl Defrag for LongIndex {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.tables);
        }
        if let Some(table) = self.tables.get_mut(part) {
            table.defrag(0);
        }
        part + 1 < self.tables.len()
    }
}

//! Walks through a keyspace, and moves its allocations (see [`crate::memory::defrag`]).
//!
//! No value, order or place changes, so snapshots, scans and watching clients notice nothing.

use super::Keyspace;
use crate::memory::defrag::Defrag;

/// Where a pass continues. Any cursor is valid for any keyspace.
#[derive(Debug, Default)]
pub(crate) struct DefragCursor {
    slot: usize,
    /// The place of a record, or `None` for the tables of the slot.
    record: Option<u32>,
    part: usize,
}

impl Keyspace {
    /// Moves a few allocations. Returns false at the end of the pass.
    pub(crate) fn defrag_step(&mut self, cursor: &mut DefragCursor) -> bool {
        let DefragCursor { slot, record, part } = *cursor;
        let Some(map) = self.slots.get_mut(slot) else { return false };
        let (has_more, next) = match record {
            None => (map.defrag(part), 0),
            Some(at) => (map.record_mut(at).is_some_and(|record| record.defrag(part)), at + 1),
        };
        *cursor = match map.record(next) {
            _ if has_more => DefragCursor { slot, record, part: part + 1 },
            Some(_) => DefragCursor { slot, record: Some(next), part: 0 },
            None => DefragCursor { slot: slot + 1, record: None, part: 0 },
        };
        true
    }
}

//! The entries of a stream, and what is known about earlier ones.

use super::StreamId;
use super::block::{Block, MOST, StreamEntry};
use super::pages::Pages;
use crate::data::EncodingLimits;
use crate::resp::Args;

/// The entries of a stream.
///
/// Each block has at least one entry that is not deleted. The key of a block is the id of its first
/// entry, which may be deleted. Ids grow from entry to entry, if deleted ones are left out.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Entries {
    pub(super) blocks: Pages<Block>,
    len: usize,
    first_id: StreamId,
    last_id: StreamId,
    max_deleted: StreamId,
    added: i64,
}

/// Which entries of a stream are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// This number of the newest ones.
    Newest(usize),
    /// Those from this id on.
    From(StreamId),
}

/// A clone has memory of its own.
impl Clone for Entries {
    fn clone(&self) -> Self {
        let mut blocks = self.blocks.clone();
        blocks.items_mut().for_each(Block::unshare);
        Self { blocks, ..*self }
    }
}

impl Entries {
    /// Returns a copy that shares the memory of these entries.
    pub(super) fn share(&self) -> Self {
        Self { blocks: self.blocks.share(), ..*self }
    }

    /// Returns the memory in bytes that a copy made by [`Entries::share`] shares with these entries.
    pub(super) fn shared(&self) -> usize {
        let blocks = self.blocks.from(StreamId::MIN).map(|(_, block)| block.memory());
        self.blocks.shared() + blocks.sum::<usize>()
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the number of blocks in which the entries are packed.
    pub(crate) fn blocks(&self) -> usize {
        self.blocks.len()
    }

    /// Returns the id of the first entry, or the lowest id if there is none.
    pub(crate) fn first_id(&self) -> StreamId {
        self.first_id
    }

    /// Returns the highest id that was ever in use. The next one must be higher.
    pub(crate) fn last_id(&self) -> StreamId {
        self.last_id
    }

    /// Returns the highest id that XDEL has deleted, or the lowest id if there is none.
    pub(crate) fn max_deleted(&self) -> StreamId {
        self.max_deleted
    }

    /// Returns how many entries were ever added.
    pub(crate) fn added(&self) -> i64 {
        self.added
    }

    /// Returns whether one entry with this number of bytes can be stored.
    pub(crate) fn can_store(size: usize) -> bool {
        size <= MOST
    }

    /// Sets the highest id, and the other counters if they are given (XSETID).
    pub(crate) fn set_last_id(
        &mut self,
        last_id: StreamId,
        added: Option<i64>,
        max_deleted: Option<StreamId>,
    ) {
        self.last_id = last_id;
        self.added = added.unwrap_or(self.added);
        self.max_deleted = max_deleted.unwrap_or(self.max_deleted);
    }

    /// Returns the entries from `start` to `end`, including both.
    pub(crate) fn range(&self, start: StreamId, end: StreamId) -> impl Iterator<Item = StreamEntry<'_>> {
        let entries = self.blocks.from(self.block_of(start)).flat_map(|(first, block)| block.entries(first));
        entries
            .filter(move |entry| !entry.is_deleted && entry.id >= start)
            .take_while(move |entry| entry.id <= end)
    }

    /// Returns the entries from `start` to `end`, including both, the last one first.
    pub(crate) fn range_back(&self, start: StreamId, end: StreamId) -> impl Iterator<Item = StreamEntry<'_>> {
        let entries = self.blocks.up_to(end).flat_map(|(first, block)| block.entries(first).rev());
        entries
            .filter(move |entry| !entry.is_deleted && entry.id <= end)
            .take_while(move |entry| entry.id >= start)
    }

    /// Returns the last entry.
    pub fn last(&self) -> Option<StreamEntry<'_>> {
        self.range_back(StreamId::MIN, StreamId::MAX).next()
    }

    /// Returns the entry with this id.
    pub(crate) fn get(&self, id: StreamId) -> Option<StreamEntry<'_>> {
        self.range(id, id).next()
    }

    /// Returns the key of the block that has an id, if any block does.
    fn block_of(&self, id: StreamId) -> StreamId {
        self.blocks.up_to(id).next().map_or(id, |(first, _)| first)
    }

    /// Adds an entry. Its id must be higher than all others.
    pub fn append(&mut self, id: StreamId, fields: Args<'_>, limits: &EncodingLimits) {
        let size = fields.iter().map(<[u8]>::len).sum();
        if !self.blocks.last().is_some_and(|(_, block)| block.takes(size, limits)) {
            if let Some((_, full)) = self.blocks.last_mut() {
                full.shrink();
            }
            self.blocks.insert(id, Block::new(fields));
        }
        if let Some((first, block)) = self.blocks.last_mut() {
            block.push(first, id, fields);
        }
        self.len += 1;
        self.added = self.added.saturating_add(1);
        self.last_id = id;
        if self.len == 1 {
            self.first_id = id;
        }
    }

    /// Deletes an entry. Returns whether there was one (t_stream.c `streamDeleteItem`).
    pub(crate) fn delete(&mut self, id: StreamId) -> bool {
        let (at, first_id) = {
            let mut entries = self.range(id, StreamId::MAX);
            let Some(entry) = entries.next().filter(|entry| entry.id == id) else { return false };
            let next =
                if id == self.first_id { entries.next().map(|entry| entry.id) } else { Some(self.first_id) };
            (entry.at, next.unwrap_or_default())
        };
        self.delete_within(self.block_of(id), &[at]);
        self.max_deleted = self.max_deleted.max(id);
        self.first_id = first_id;
        true
    }

    /// Deletes entries of one block. `places` are their offsets.
    fn delete_within(&mut self, first: StreamId, places: &[usize]) {
        if places.is_empty() {
            return;
        }
        self.len -= places.len();
        let Some(block) = self.blocks.get_mut(first) else { return };
        if block.live() > places.len() {
            block.delete(places);
        } else {
            self.blocks.remove(first);
        }
    }

    fn find_first(&mut self) {
        let first = self.range(StreamId::MIN, StreamId::MAX).next().map(|entry| entry.id);
        self.first_id = first.unwrap_or_default();
    }

    /// Removes entries from the start, at most `limit` of them. 0 means no limit. With `only_blocks`
    /// an entry goes only together with its whole block. Returns the number of removed entries
    /// (t_stream.c `streamTrim`).
    pub(crate) fn trim(&mut self, keep: Keep, only_blocks: bool, limit: usize) -> usize {
        let before = self.len;
        while let Some((first, block)) = self.blocks.first() {
            let live = block.live();
            let is_enough = matches!(keep, Keep::Newest(most) if self.len <= most);
            if is_enough || limit > 0 && before - self.len + live > limit {
                break;
            }
            let goes = match keep {
                Keep::Newest(most) => self.len - live >= most,
                Keep::From(least) => block.entries(first).next_back().is_none_or(|last| last.id < least),
            };
            if goes {
                self.blocks.remove(first);
                self.len -= live;
                continue;
            }
            if !only_blocks {
                let (mut entries, mut places) = (block.entries(first).peekable(), Vec::new());
                while let Some(entry) = entries.next_if(|entry| match keep {
                    Keep::Newest(most) => self.len - places.len() > most,
                    // After XSETID, a deleted entry can have a higher id than the entries behind it.
                    Keep::From(least) => entry.is_deleted || entry.id < least,
                }) {
                    if !entry.is_deleted {
                        places.push(entry.at);
                    }
                }
                let next = entries.find(|entry| !entry.is_deleted).map(|entry| entry.id);
                self.delete_within(first, &places);
                if let Some(next) = next {
                    self.first_id = next;
                    return before - self.len;
                }
                continue;
            }
            break;
        }
        if self.len < before {
            self.find_first();
        }
        before - self.len
    }

    /// Returns the entries that a trim removes if only those may go that `may_go` accepts. It goes
    /// through the blocks that [`Entries::trim`] would remove, and through one more.
    pub(crate) fn trimmable(
        &self,
        keep: Keep,
        only_blocks: bool,
        limit: usize,
        may_go: impl Fn(StreamId) -> bool,
    ) -> Vec<StreamId> {
        let mut gone = Vec::new();
        for (first, block) in self.blocks.from(StreamId::MIN) {
            let is_whole = match keep {
                Keep::Newest(most) => self.len - gone.len() - block.live() >= most,
                Keep::From(least) => block.entries(first).next_back().is_none_or(|last| last.id < least),
            };
            if limit > 0 && gone.len() + block.live() > limit || only_blocks && !is_whole {
                break;
            }
            for entry in block.entries(first).filter(|entry| !entry.is_deleted) {
                let is_old = match keep {
                    Keep::Newest(most) => self.len - gone.len() > most,
                    Keep::From(least) => entry.id < least,
                };
                gone.extend((is_old && may_go(entry.id)).then_some(entry.id));
            }
            if !is_whole {
                break;
            }
        }
        gone
    }

    /// Removes entries as a trim does, which leaves the highest deleted id as it is.
    pub(crate) fn trim_these(&mut self, ids: &[StreamId]) {
        let max_deleted = self.max_deleted;
        for id in ids {
            self.delete(*id);
        }
        self.max_deleted = max_deleted;
    }

    /// Returns an id for [`Keep::From`] that keeps exactly the entries that are there.
    pub(crate) fn lowest(&self) -> StreamId {
        self.blocks.first().map_or(StreamId::MAX, |(first, _)| first)
    }

    /// Returns whether XDEL has deleted an entry from `id` on, after the first one that is left
    /// (t_stream.c `streamRangeHasTombstones`).
    pub(super) fn has_gap_from(&self, id: StreamId) -> bool {
        self.len > 0
            && self.max_deleted != StreamId::MIN
            && self.first_id <= self.max_deleted
            && id <= self.max_deleted
    }

    /// Returns how many entries had been added up to `id`, if that is known (t_stream.c
    /// `streamEstimateDistanceFromFirstEverEntry`).
    pub(crate) fn position(&self, id: StreamId) -> Option<i64> {
        let before_first = self.added.saturating_sub(self.len as i64);
        if self.added == 0 {
            return Some(0);
        }
        if id == self.last_id || self.len == 0 && id < self.last_id {
            return Some(self.added);
        }
        let has_gap = self.max_deleted != StreamId::MIN && self.max_deleted >= self.first_id;
        if id > self.last_id || id > self.first_id || has_gap {
            return None;
        }
        Some(if id == self.first_id { before_first.saturating_add(1) } else { before_first })
    }

    /// Adds a block that was read from a file. Returns `None` if it is malformed, or if its ids do
    /// not follow those before it.
    pub(super) fn add_block(&mut self, first: StreamId, bytes: &[u8]) -> Option<()> {
        let block = Block::checked(bytes, first, self.last_id)?;
        if self.blocks.last().is_some_and(|(last, _)| last >= first) {
            return None;
        }
        let live = block.live();
        // Redis can leave a block of deleted entries behind.
        if live > 0 {
            self.last_id = block.entries(first).rev().find(|entry| !entry.is_deleted)?.id;
            self.blocks.insert(first, block);
            self.len += live;
        }
        Some(())
    }

    /// Adds the entries of a block as XADD would add each. Returns `None`, and changes nothing, if it has none or
    /// [`Self::add_block`] refuses it.
    pub(crate) fn append_block(&mut self, first: StreamId, bytes: &[u8]) -> Option<()> {
        let before = self.len;
        self.add_block(first, bytes).filter(|()| self.len > before)?;
        self.added = self.added.saturating_add((self.len - before) as i64);
        if before == 0 {
            self.find_first();
        }
        Some(())
    }

    /// Sets the counters that were read from a file, after all blocks. Returns `None` if they do not
    /// fit the entries.
    pub(super) fn complete(
        &mut self,
        len: usize,
        last_id: StreamId,
        max_deleted: StreamId,
        added: i64,
    ) -> Option<()> {
        if len != self.len || last_id < self.last_id {
            return None;
        }
        self.set_last_id(last_id, Some(added.max(len as i64)), Some(max_deleted));
        self.find_first();
        Some(())
    }
}

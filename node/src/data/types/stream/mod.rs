//! Streams (t_stream.c): entries with ids that grow, and groups of consumers that share them out.
//!
//! Entries are packed in blocks, which have the same bytes as in Redis. The blocks and the pending
//! entries of groups are on pages that copies share. So a large stream is written to a file in
//! parts, while clients change it.

mod block;
mod consumers;
mod entries;
mod group;
mod id;
mod pages;
mod parts;
mod producers;

use crate::memory::defrag::Defrag;
use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};

pub use block::StreamEntry;
pub use entries::{Entries, Keep};
pub use group::{Consumer, Group, Pending};
pub use id::StreamId;
pub(crate) use parts::StreamBuilder;
pub use parts::{StreamPart, StreamParts, unpack};
pub use producers::Producers;
pub(crate) use producers::Window;

/// A stream. It may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// Its entries.
    pub entries: Entries,
    groups: Groups,
    /// Its keyspace has to know of them: see `Keyspace::note_producers`.
    pub(crate) producers: Option<Box<Producers>>,
}

/// The groups, sorted by their names. A B-tree would have room for eleven of them from the start.
type ByName = VecDeque<(Box<[u8]>, Box<Group>)>;

/// A stream without groups pays one word for them.
#[derive(Clone, Debug, Default, Eq)]
#[allow(clippy::box_collection)]
struct Groups(Option<Box<ByName>>);

impl Groups {
    /// Returns the place of a group, or as an error the place where it would be inserted.
    fn find(&self, name: &[u8]) -> Result<usize, usize> {
        self.binary_search_by(|(other, _)| (**other).cmp(name))
    }

    fn values(&self) -> impl Iterator<Item = &Group> {
        self.iter().map(|(_, group)| &**group)
    }
}

impl Deref for Groups {
    type Target = ByName;

    fn deref(&self) -> &ByName {
        static NONE: ByName = VecDeque::new();
        self.0.as_deref().unwrap_or(&NONE)
    }
}

impl DerefMut for Groups {
    fn deref_mut(&mut self) -> &mut ByName {
        self.0.get_or_insert_default()
    }
}

impl PartialEq for Groups {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Stream {
    /// Returns the groups, sorted by their names.
    pub(crate) fn groups(&self) -> impl ExactSizeIterator<Item = (&[u8], &Group)> {
        self.groups.iter().map(|(name, group)| (&**name, &**group))
    }

    /// Returns the groups for changes.
    pub(crate) fn groups_mut(&mut self) -> impl Iterator<Item = (&[u8], &mut Group)> {
        self.groups
            .0
            .iter_mut()
            .flat_map(|groups| groups.iter_mut())
            .map(|(name, group)| (&**name, &mut **group))
    }

    /// Returns the group with this name.
    pub(crate) fn group(&self, name: &[u8]) -> Option<&Group> {
        Some(&self.groups[self.groups.find(name).ok()?].1)
    }

    /// Returns the group with this name for changes, and the entries.
    pub fn group_mut(&mut self, name: &[u8]) -> Option<(&Entries, &mut Group)> {
        let at = self.groups.find(name).ok()?;
        let group: &mut Group = &mut self.groups[at].1;
        Some((&self.entries, group))
    }

    /// Adds a group. Returns false if there is one of this name.
    pub fn add_group(&mut self, name: &[u8], group: Group) -> bool {
        let Err(at) = self.groups.find(name) else { return false };
        let len = self.groups.len();
        if len == self.groups.capacity() {
            self.groups.reserve_exact(len / 8 + 1);
        }
        self.groups.insert(at, (name.into(), Box::new(group)));
        true
    }

    /// Removes a group. Returns whether there was one of this name.
    pub(crate) fn remove_group(&mut self, name: &[u8]) -> bool {
        self.groups.find(name).is_ok_and(|at| self.groups.remove(at).is_some())
    }

    /// Returns the idempotent producers, if the stream has recent messages or a window of its own.
    pub fn producers(&self) -> Option<&Producers> {
        self.producers.as_deref()
    }

    /// Forgets the messages that have expired at this time, or without a time all of them and their window.
    pub fn forget_messages(&mut self, expired_at_ms: Option<i64>) {
        self.producers
            .take_if(|it| expired_at_ms.inspect(|now| it.forget_expired(*now)).is_none() || it.is_blank());
    }

    /// Returns a copy that shares the entries and the pending entries of this stream.
    pub(crate) fn share(&self) -> Self {
        let groups = self.groups.iter().map(|(name, group)| (name.clone(), Box::new(group.share())));
        Self {
            entries: self.entries.share(),
            groups: Groups(self.groups.0.as_ref().map(|_| Box::new(groups.collect()))),
            producers: self.producers.clone(),
        }
    }

    /// Returns the memory in bytes that a copy made by [`Stream::share`] shares with this stream.
    pub(crate) fn shared(&self) -> usize {
        self.entries.shared() + self.groups.values().map(Group::shared).sum::<usize>()
    }

    /// Returns the memory that the stream has allocated, in bytes. Its B-trees cannot count their
    /// own, so a copy without the entries is measured.
    pub(crate) fn memory(&self) -> usize {
        let before = crate::memory::balance();
        let _copy = std::hint::black_box(self.share());
        usize::try_from(crate::memory::balance() - before).unwrap_or(0) + self.shared()
    }

    /// Returns the stream in parts, as it is now.
    pub fn parts(&self) -> StreamParts {
        StreamParts::new(self.share())
    }

    /// Returns about how many allocations the stream has.
    pub(crate) fn pieces(&self) -> usize {
        self.entries.blocks()
            + self.groups.values().map(Group::pieces).sum::<usize>()
            + self.producers().map_or(0, Producers::messages)
    }

    /// Returns whether the stream takes more than about `size` bytes.
    pub(crate) fn is_larger_than(&self, size: usize) -> bool {
        /// What a group, a consumer or a pending entry takes, in bytes.
        const ITEM: usize = 64;
        let items = self.groups.values().map(|group| 1 + group.consumers().len() + group.pending_len());
        let mut sum = items.sum::<usize>() * ITEM;
        sum > size
            || self.entries.blocks.from(StreamId::MIN).any(|(_, block)| {
                sum += block.bytes().len();
                sum > size
            })
    }
}

#[cfg(test)]
mod tests;

impl Defrag for Stream {
    fn defrag(&mut self, part: usize) -> bool {
        self.entries.blocks.defrag(part)
    }
}

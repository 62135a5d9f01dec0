//! Streams (t_stream.c): entries with ids that grow, and groups of consumers that share them out.
//!
//! Entries are packed in blocks, which have the same bytes as in Redis. The blocks and the pending
//! entries of groups are on pages that copies share. So a large stream is written to a file in
//! parts, while clients change it.

mod block;
mod entries;
mod group;
mod id;
mod pages;
mod parts;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Deref, DerefMut};

pub use block::StreamEntry;
pub use entries::{Entries, Keep};
pub use group::{Consumer, Group, Pending};
pub use id::StreamId;
pub use parts::{StreamBuilder, StreamPart, StreamParts, unpack};

/// A stream. It may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// Its entries.
    pub entries: Entries,
    groups: Groups,
}

/// The groups are in boxes, because each node of the map has room for eleven of them.
type ByName = BTreeMap<Box<[u8]>, Box<Group>>;

/// A stream without groups pays one word for them.
#[derive(Clone, Debug, Default, Eq)]
#[allow(clippy::box_collection)]
struct Groups(Option<Box<ByName>>);

impl Deref for Groups {
    type Target = ByName;

    fn deref(&self) -> &ByName {
        static NONE: ByName = BTreeMap::new();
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
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&[u8], &Group)> {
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
    pub fn group(&self, name: &[u8]) -> Option<&Group> {
        self.groups.get(name).map(|group| &**group)
    }

    /// Returns the group with this name for changes, and the entries.
    pub fn group_mut(&mut self, name: &[u8]) -> Option<(&Entries, &mut Group)> {
        let group: &mut Group = self.groups.get_mut(name)?;
        Some((&self.entries, group))
    }

    /// Adds a group. Returns false if there is one of this name.
    pub fn add_group(&mut self, name: &[u8], group: Group) -> bool {
        match self.groups.entry(name.into()) {
            Entry::Vacant(place) => {
                place.insert(Box::new(group));
                true
            }
            Entry::Occupied(_) => false,
        }
    }

    /// Removes a group. Returns whether there was one of this name.
    pub fn remove_group(&mut self, name: &[u8]) -> bool {
        self.groups.remove(name).is_some()
    }

    /// Returns a copy that shares the entries and the pending entries of this stream.
    pub(crate) fn share(&self) -> Self {
        let groups = self.groups.iter().map(|(name, group)| (name.clone(), Box::new(group.share())));
        Self {
            entries: self.entries.share(),
            groups: Groups(self.groups.0.as_ref().map(|_| Box::new(groups.collect()))),
        }
    }

    /// Returns the memory in bytes that a copy made by [`Stream::share`] shares with this stream.
    pub(crate) fn shared(&self) -> usize {
        self.entries.shared() + self.groups.values().map(|group| group.shared()).sum::<usize>()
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
        self.entries.blocks() + self.groups.values().map(|group| group.pieces()).sum::<usize>()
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

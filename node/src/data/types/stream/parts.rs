//! The parts of a stream, in the order in which a file has them (rdb.c `rdbSaveObject`).

use std::sync::Arc;

use super::block::Walk;
use super::group::GroupReader;
use super::{Consumer, Group, Producers, Stream, StreamEntry, StreamId};

/// A part of a stream.
#[derive(Clone, Copy, Debug)]
pub enum StreamPart<'a> {
    /// The next entries: see [`unpack`].
    Block {
        /// The id of the first one.
        first: StreamId,
        /// All of them.
        listpack: &'a [u8],
    },
    /// What follows the last block.
    Head {
        /// The number of entries.
        len: usize,
        /// The id of the first entry.
        first_id: StreamId,
        /// The highest id that was ever in use.
        last_id: StreamId,
        /// The highest id that XDEL has deleted.
        max_deleted: StreamId,
        /// How many entries were ever added.
        added: i64,
        /// The number of groups that follow.
        groups: usize,
    },
    /// A group.
    Group {
        /// Its name.
        name: &'a [u8],
        /// The id of the last entry that was delivered.
        last_id: StreamId,
        /// How many entries were added up to that one, if that is known.
        entries_read: Option<i64>,
        /// The number of pending entries that follow.
        pending: usize,
    },
    /// A pending entry of the last group.
    Pending {
        /// Its id.
        id: StreamId,
        /// When it was last delivered, as Unix time in milliseconds.
        delivered_ms: i64,
        /// How many deliveries there were.
        count: i64,
        /// The name of its consumer. It is not known yet while a file is read.
        consumer: &'a [u8],
    },
    /// The number of consumers of the last group. They follow.
    Consumers(usize),
    /// A consumer.
    Consumer {
        /// Its name.
        name: &'a [u8],
        /// When it last asked for entries, as Unix time in milliseconds.
        seen_ms: i64,
        /// The number of its pending entries, whose ids follow.
        pending: usize,
    },
    /// The id of a pending entry that the last consumer has.
    Owned(StreamId),
    /// The last part: the idempotent producers, if there are any.
    Producers(Option<&'a Producers>),
}

impl StreamPart<'_> {
    /// Returns the number of bytes in the part, approximately.
    pub(in crate::data) fn size(self) -> usize {
        match self {
            Self::Block { listpack, .. } => listpack.len(),
            _ => size_of::<Self>(),
        }
    }
}

/// Returns the entries of a block, which begins with the id `first`.
pub fn unpack(first: StreamId, listpack: &[u8]) -> impl Iterator<Item = StreamEntry<'_>> {
    Walk::new(first, listpack).filter(|entry| !entry.is_deleted)
}

/// A stream that is handed over in parts, as it was when that began. Memory is freed part by part.
#[derive(Debug)]
pub struct StreamParts {
    stream: Stream,
    has_head: bool,
    group: Option<Group>,
    has_consumers: bool,
    consumer: Option<Consumer>,
    has_producers: bool,
}

impl StreamParts {
    pub(super) fn new(stream: Stream) -> Self {
        Self {
            stream,
            has_head: false,
            group: None,
            has_consumers: false,
            consumer: None,
            has_producers: false,
        }
    }

    /// Takes the groups out before the first part. Returns them in a stream without entries, or `None`
    /// if there are none.
    pub(crate) fn take_groups(&mut self) -> Option<Stream> {
        let mut alone = Stream { groups: std::mem::take(&mut self.stream.groups), ..Stream::default() };
        // No group has read more entries than its stream has had.
        alone.entries.set_last_id(StreamId::MIN, Some(self.stream.entries.added()), None);
        (!alone.groups.is_empty()).then_some(alone)
    }

    /// Hands the next parts to `to`, up to 128 small ones at once. Returns false if there are none.
    pub fn hand_over(&mut self, to: &mut dyn FnMut(StreamPart<'_>)) -> bool {
        if let Some((first, block)) = self.stream.entries.blocks.pop_first() {
            to(StreamPart::Block { first, listpack: block.bytes() });
        } else if !std::mem::replace(&mut self.has_head, true) {
            to(self.head());
        } else if self.group.is_some() {
            self.hand_over_group(to);
        } else if let Some((name, group)) = self.stream.groups.pop_front() {
            let (last_id, entries_read, pending) = (group.last_id, group.entries_read, group.pending_len());
            to(StreamPart::Group { name: &name, last_id, entries_read, pending });
            (self.group, self.has_consumers) = (Some(*group), false);
        } else if !std::mem::replace(&mut self.has_producers, true) {
            to(StreamPart::Producers(self.stream.producers()));
        } else {
            return false;
        }
        true
    }

    fn head(&self) -> StreamPart<'static> {
        let entries = &self.stream.entries;
        StreamPart::Head {
            len: entries.len(),
            first_id: entries.first_id(),
            last_id: entries.last_id(),
            max_deleted: entries.max_deleted(),
            added: entries.added(),
            groups: self.stream.groups().len(),
        }
    }

    /// Hands over what follows a group. There may be nothing left of it.
    fn hand_over_group(&mut self, to: &mut dyn FnMut(StreamPart<'_>)) {
        let Some(group) = &mut self.group else { return };
        let has_pending = group.pop_pending(|id, pending| {
            let (delivered_ms, count) = (pending.delivered_ms, pending.count);
            to(StreamPart::Pending { id, delivered_ms, count, consumer: pending.consumer() });
        });
        if has_pending {
            return;
        }
        if !std::mem::replace(&mut self.has_consumers, true) {
            return to(StreamPart::Consumers(group.consumers().len()));
        }
        if let Some(consumer) = &mut self.consumer
            && consumer.pop_pending(|id| to(StreamPart::Owned(id)))
        {
            return;
        }
        self.consumer = group.pop_consumer().map(|(name, consumer)| {
            let (seen_ms, pending) = (consumer.seen_ms, consumer.pending_len());
            to(StreamPart::Consumer { name: &name, seen_ms, pending });
            consumer
        });
        if self.consumer.is_none() {
            self.group = None;
        }
    }
}

/// Puts a stream together from its parts.
#[derive(Debug, Default)]
pub(crate) struct StreamBuilder {
    stream: Stream,
    group: Option<(Arc<[u8]>, GroupReader)>,
}

impl StreamBuilder {
    /// The stream as far as it is there. The last group is missing.
    pub(crate) fn stream(&self) -> &Stream {
        &self.stream
    }

    /// Adds the next part. Returns `None` if it is malformed or does not fit the others.
    pub(crate) fn add(&mut self, part: StreamPart<'_>) -> Option<()> {
        match part {
            StreamPart::Block { first, listpack } => self.stream.entries.add_block(first, listpack),
            StreamPart::Head { len, last_id, max_deleted, added, .. } => {
                self.stream.entries.complete(len, last_id, max_deleted, added)
            }
            StreamPart::Group { name, last_id, entries_read, .. } => {
                self.end_group()?;
                self.group = Some((name.into(), GroupReader::new(last_id, entries_read)));
                Some(())
            }
            StreamPart::Consumers(_) => Some(()),
            StreamPart::Pending { id, delivered_ms, count, .. } => {
                self.group.as_mut()?.1.add_pending(id, delivered_ms, count)
            }
            StreamPart::Consumer { name, seen_ms, .. } => self.group.as_mut()?.1.add_consumer(name, seen_ms),
            StreamPart::Owned(id) => self.group.as_mut()?.1.assign(id),
            StreamPart::Producers(producers) => {
                self.stream.producers = producers.filter(|it| !it.is_blank()).cloned().map(Box::new);
                Some(())
            }
        }
    }

    /// Notes that a pending entry of the last group has no consumer. Returns `None` if it has one.
    pub(crate) fn release(&mut self, id: StreamId) -> Option<()> {
        self.group.as_mut()?.1.release(id)
    }

    fn end_group(&mut self) -> Option<()> {
        let Some((name, group)) = self.group.take() else { return Some(()) };
        self.stream.add_group(&name, group.finish()?).then_some(())
    }

    /// Returns the stream if it is whole. The builder begins another one.
    pub(crate) fn finish(&mut self) -> Option<Stream> {
        self.end_group()?;
        Some(std::mem::take(&mut self.stream))
    }
}

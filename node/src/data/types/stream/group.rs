//! Consumer groups. Each entry that a group has delivered is pending until a consumer acknowledges
//! it.

use std::sync::Arc;

use super::consumers::Consumers;
use super::pages::Pages;
use super::{Entries, StreamId};
use crate::memory;

/// A consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The id of the last entry that was delivered.
    pub last_id: StreamId,
    /// How many entries were added up to that one, if that is known.
    pub entries_read: Option<i64>,
    pending: Pages<Pending>,
    consumers: Consumers,
}

/// The last delivery of an entry that is not acknowledged yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    /// When it was, as Unix time in milliseconds.
    pub delivered_ms: i64,
    /// How many deliveries there were.
    pub count: i64,
    consumer: Arc<[u8]>,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consumer {
    /// When it last asked for entries, as Unix time in milliseconds.
    pub seen_ms: i64,
    pending: Pages<()>,
}

impl Pending {
    /// Returns the name of the consumer that has the entry.
    pub(crate) fn consumer(&self) -> &[u8] {
        &self.consumer
    }

    /// Returns whether no consumer has the entry: see `Group::release`.
    pub(crate) fn is_released(&self) -> bool {
        self.consumer.is_empty() && self.delivered_ms == 0
    }
}

impl Consumer {
    /// Returns the number of its pending entries.
    pub(crate) fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the ids of its pending entries, from `id` on.
    pub(crate) fn pending(&self, id: StreamId) -> impl Iterator<Item = StreamId> {
        self.pending.from(id).map(|(id, ())| id)
    }

    /// Removes the first ids and hands them to `f`. Returns false if there are none.
    pub(super) fn pop_pending(&mut self, f: impl FnMut(StreamId)) -> bool {
        let page = self.pending.pop_page();
        page.iter().flat_map(|page| page.iter()).map(|(id, ())| *id).for_each(f);
        page.is_some()
    }
}

impl Group {
    /// Creates a group that has delivered the entries up to `last_id`.
    pub(crate) fn new(last_id: StreamId, entries_read: Option<i64>) -> Self {
        Self { last_id, entries_read, ..Self::default() }
    }

    /// Returns a copy that shares the memory of this group.
    pub(super) fn share(&self) -> Self {
        Self {
            pending: self.pending.share(),
            consumers: self.consumers.map(|it| Consumer { seen_ms: it.seen_ms, pending: it.pending.share() }),
            ..Self::new(self.last_id, self.entries_read)
        }
    }

    /// Returns the memory in bytes that a copy made by [`Group::share`] shares with this group.
    pub(super) fn shared(&self) -> usize {
        let consumers = self.consumers.iter().map(|(name, consumer)| {
            memory::taken(2 * size_of::<usize>() + name.len()) + consumer.pending.shared()
        });
        self.pending.shared() + consumers.sum::<usize>()
    }

    /// Returns about how many allocations the group has.
    pub(super) fn pieces(&self) -> usize {
        1 + self.pending.pages() + self.consumers.len()
    }

    /// Notes that an entry is delivered. Only new entries count (t_stream.c `streamReplyWithRange`).
    pub(crate) fn note_delivered(&mut self, entries: &Entries, id: StreamId) {
        if id > self.last_id {
            self.entries_read = match self.entries_read {
                Some(read) if !entries.has_gap_from(id) => Some(read.saturating_add(1)),
                _ => entries.position(id),
            };
            self.last_id = id;
        }
    }

    /// Notes that the next entry is delivered, and counts the deleted entries before it too. A server that
    /// repeats the delivery must be sent the count, because it uses only [`Group::note_delivered`], as the
    /// writers of older files did.
    pub(crate) fn deliver_next(&mut self, entries: &Entries, id: StreamId) {
        let may_skip = self.last_id < entries.first_id() || entries.has_gap_from(self.last_id);
        self.note_delivered(entries, id);
        if may_skip {
            self.entries_read = entries.position(id);
        }
    }

    /// Returns how many entries the group has not delivered yet, if that is known (t_stream.c
    /// `streamReplyWithCGLag`).
    pub(crate) fn lag(&self, entries: &Entries) -> Option<i64> {
        let read = match self.entries_read {
            _ if entries.is_empty() => return Some(0),
            // The count lacks the entries that were trimmed before their delivery.
            _ if self.last_id < entries.first_id() => entries.position(self.last_id)?,
            Some(read) if !entries.has_gap_from(self.last_id) => read,
            _ => entries.position(self.last_id)?,
        };
        Some(entries.added().saturating_sub(read))
    }

    /// Returns the number of pending entries.
    pub(crate) fn pending_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the pending entries from `id` on.
    pub(crate) fn pending(&self, id: StreamId) -> impl Iterator<Item = (StreamId, &Pending)> {
        self.pending.from(id)
    }

    /// Returns the first and the last pending entry.
    pub(crate) fn pending_ends(&self) -> Option<(StreamId, StreamId)> {
        Some((self.pending.first()?.0, self.pending.last()?.0))
    }

    /// Returns the last delivery of a pending entry.
    pub(crate) fn get_pending(&self, id: StreamId) -> Option<&Pending> {
        self.pending.get(id)
    }

    /// Notes another delivery of a pending entry to its consumer.
    pub(crate) fn deliver_again(&mut self, id: StreamId, now: i64) {
        if let Some(pending) = self.pending.get_mut(id) {
            (pending.delivered_ms, pending.count) = (now, pending.count.saturating_add(1));
        }
    }

    /// Returns the consumers, sorted by their names.
    pub(crate) fn consumers(&self) -> impl ExactSizeIterator<Item = (&[u8], &Consumer)> {
        self.consumers.iter().map(|(name, consumer)| (&**name, consumer))
    }

    /// Returns the consumers without the one that only holds the released entries.
    pub(crate) fn real_consumers(&self) -> impl Iterator<Item = (&[u8], &Consumer)> {
        self.consumers().filter(|(name, consumer)| !name.is_empty() || consumer.seen_ms != 0)
    }

    /// Returns the consumer with this name.
    pub(crate) fn consumer(&self, name: &[u8]) -> Option<&Consumer> {
        self.consumers.get(name).map(|(_, consumer)| consumer)
    }

    /// Creates a consumer. Returns false if there is one of this name.
    pub(crate) fn add_consumer(&mut self, name: &[u8], now: i64) -> bool {
        let is_new = self.consumers.get(name).is_none();
        if is_new {
            let consumer = Consumer { seen_ms: now, ..Consumer::default() };
            self.consumers.insert(name.into(), consumer);
        }
        is_new
    }

    /// Notes that a consumer asks for entries. Returns whether it is new.
    pub fn see_consumer(&mut self, name: &[u8], now: i64) -> bool {
        match self.consumers.get_mut(name) {
            Some(consumer) => {
                consumer.seen_ms = now;
                false
            }
            None => self.add_consumer(name, now),
        }
    }

    /// Removes a consumer with its pending entries. Returns their number, or `None` if there is no
    /// such consumer.
    pub(crate) fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let consumer = self.consumers.remove(name)?;
        for id in consumer.pending(StreamId::MIN) {
            self.pending.remove(id);
        }
        Some(consumer.pending_len())
    }

    /// Makes an entry pending for a consumer, which must exist. It may have been pending for another
    /// one.
    pub fn assign(&mut self, id: StreamId, to: &[u8], delivered_ms: i64, count: i64) {
        let Some(name) = self.consumers.get(to).map(|(name, _)| Arc::clone(name)) else { return };
        let pending = Pending { delivered_ms, count, consumer: name };
        let before = self.pending.insert(id, pending);
        if before.as_ref().is_some_and(|before| *before.consumer == *to) {
            return;
        }
        if let Some(other) = before.and_then(|before| self.consumers.get_mut(&before.consumer)) {
            other.pending.remove(id);
        }
        if let Some(consumer) = self.consumers.get_mut(to) {
            consumer.pending.insert(id, ());
        }
    }

    /// Makes an entry pending for the consumer with the empty name, and as idle as it can be. This
    /// stands for an entry that no consumer has (XNACK), and every format can store it.
    pub(crate) fn release(&mut self, id: StreamId, count: i64) {
        self.add_consumer(b"", 0);
        self.assign(id, b"", 0, count);
    }

    /// Ends the delivery of an entry. Returns whether it was pending.
    pub(crate) fn acknowledge(&mut self, id: StreamId) -> bool {
        let Some(pending) = self.pending.remove(id) else { return false };
        if let Some(consumer) = self.consumers.get_mut(&pending.consumer) {
            consumer.pending.remove(id);
        }
        true
    }

    /// Removes the first pending entries and hands them to `f`. Returns false if there are none.
    pub(super) fn pop_pending(&mut self, mut f: impl FnMut(StreamId, &Pending)) -> bool {
        let page = self.pending.pop_page();
        page.iter().flat_map(|page| page.iter()).for_each(|(id, pending)| f(*id, pending));
        page.is_some()
    }

    /// Removes and returns the first consumer.
    pub(super) fn pop_consumer(&mut self) -> Option<(Arc<[u8]>, Consumer)> {
        self.consumers.pop_first()
    }
}

/// A group that is being read from a file. Its pending entries come first, then each consumer with
/// the ids of its own.
#[derive(Debug)]
pub(super) struct GroupReader {
    group: Group,
    /// Stands for the consumer of an entry until that is read. No consumer has this allocation.
    nobody: Arc<[u8]>,
    /// How many entries have no consumer yet.
    unassigned: usize,
    consumer: Option<(Arc<[u8]>, Consumer)>,
}

impl GroupReader {
    pub(super) fn new(last_id: StreamId, entries_read: Option<i64>) -> Self {
        let (group, nobody) = (Group::new(last_id, entries_read), Arc::from(&b"nobody"[..]));
        Self { group, nobody, unassigned: 0, consumer: None }
    }

    /// Adds a pending entry. Returns `None` if it is there already.
    pub(super) fn add_pending(&mut self, id: StreamId, delivered_ms: i64, count: i64) -> Option<()> {
        let pending = Pending { delivered_ms, count, consumer: Arc::clone(&self.nobody) };
        self.unassigned += 1;
        self.group.pending.insert(id, pending).is_none().then_some(())
    }

    /// Adds a consumer. Returns `None` if it is there already.
    pub(super) fn add_consumer(&mut self, name: &[u8], seen_ms: i64) -> Option<()> {
        self.end_consumer()?;
        self.consumer = Some((name.into(), Consumer { seen_ms, ..Consumer::default() }));
        Some(())
    }

    /// Gives a pending entry to the last consumer. Returns `None` if that is impossible.
    pub(super) fn assign(&mut self, id: StreamId) -> Option<()> {
        let (name, consumer) = self.consumer.as_mut()?;
        let pending = self.group.pending.get_mut(id).filter(|p| Arc::ptr_eq(&p.consumer, &self.nobody))?;
        pending.consumer = Arc::clone(name);
        consumer.pending.insert(id, ());
        self.unassigned -= 1;
        Some(())
    }

    /// Releases a pending entry. Returns `None` if there is none, or if a consumer has it.
    pub(super) fn release(&mut self, id: StreamId) -> Option<()> {
        self.end_consumer()?;
        let count = self.group.pending.get(id).filter(|p| Arc::ptr_eq(&p.consumer, &self.nobody))?.count;
        self.group.release(id, count);
        self.unassigned -= 1;
        Some(())
    }

    fn end_consumer(&mut self) -> Option<()> {
        let Some((name, consumer)) = self.consumer.take() else { return Some(()) };
        self.group.consumers.insert(name, consumer).then_some(())
    }

    /// Returns the group if it is whole.
    pub(super) fn finish(mut self) -> Option<Group> {
        self.end_consumer()?;
        (self.unassigned == 0).then_some(self.group)
    }
}

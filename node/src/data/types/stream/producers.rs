//! The recent messages of a stream's idempotent producers (t_stream.c `idmpInsertEntry`). A producer
//! gives each message a name. If it repeats the name within the window, it gets the id of the first entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::StreamId;

/// How long a stream remembers a message, and how many messages of each producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) seconds: u64,
    pub(crate) messages: u64,
}

impl Window {
    /// The values that Redis accepts.
    pub(crate) const SECONDS: RangeInclusive<u64> = 1..=86_400;
    pub(crate) const MESSAGES: RangeInclusive<u64> = 1..=10_000;

    /// Whether the message of an entry is recent. Its age counts from the time in the id.
    fn covers(self, id: StreamId, now_ms: i64) -> bool {
        id.ms.saturating_add(self.seconds * 1000) > now_ms.max(0).unsigned_abs()
    }
}

impl Default for Window {
    fn default() -> Self {
        Self { seconds: 100, messages: 100 }
    }
}

/// The idempotent producers of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    window: Window,
    by_name: BTreeMap<Box<[u8]>, Messages>,
}

/// The messages of one producer, in two orders. There is at least one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Messages {
    by_name: BTreeMap<Arc<[u8]>, StreamId>,
    by_id: BTreeSet<(StreamId, Arc<[u8]>)>,
}

impl Messages {
    fn oldest(&self) -> Option<StreamId> {
        self.by_id.first().map(|(id, _)| *id)
    }

    fn forget_oldest(&mut self) {
        if let Some((_, name)) = self.by_id.pop_first() {
            self.by_name.remove(&name);
        }
    }
}

impl Producers {
    pub(crate) fn new(window: Window) -> Self {
        Self { window, by_name: BTreeMap::new() }
    }

    pub(crate) fn window(&self) -> Window {
        self.window
    }

    /// Returns each producer with the ids and names of its messages, the oldest first.
    pub(crate) fn iter(
        &self,
    ) -> impl ExactSizeIterator<Item = (&[u8], impl ExactSizeIterator<Item = (StreamId, &[u8])>)> {
        self.by_name.iter().map(|(name, its)| (&**name, its.by_id.iter().map(|(id, name)| (*id, &**name))))
    }

    /// Returns the number of all messages.
    pub(crate) fn messages(&self) -> usize {
        self.by_name.values().map(|its| its.by_id.len()).sum()
    }

    /// Returns the entry of a recent message.
    pub(crate) fn find(&self, producer: &[u8], message: &[u8], now_ms: i64) -> Option<StreamId> {
        let id = *self.by_name.get(producer)?.by_name.get(message)?;
        self.window.covers(id, now_ms).then_some(id)
    }

    /// Remembers the entry of a message. The result does not depend on which expired messages are
    /// forgotten already, so each member of a shard forgets them by its own clock.
    pub(crate) fn record(&mut self, producer: &[u8], message: &[u8], id: StreamId) {
        let (its, name) = (self.by_name.entry(producer.into()).or_default(), Arc::<[u8]>::from(message));
        if let Some(before) = its.by_name.insert(Arc::clone(&name), id) {
            its.by_id.remove(&(before, Arc::clone(&name)));
        }
        its.by_id.insert((id, name));
        if its.by_id.len() as u64 > self.window.messages {
            its.forget_oldest();
        }
    }

    pub(crate) fn has_expired(&self, now_ms: i64) -> bool {
        self.by_name.values().filter_map(Messages::oldest).any(|id| !self.window.covers(id, now_ms))
    }

    pub(crate) fn forget_expired(&mut self, now_ms: i64) {
        self.by_name.retain(|_, its| {
            while its.oldest().is_some_and(|id| !self.window.covers(id, now_ms)) {
                its.forget_oldest();
            }
            !its.by_id.is_empty()
        });
    }

    /// Whether there is no message, and the window is the default.
    pub(crate) fn is_blank(&self) -> bool {
        *self == Self::default()
    }
}

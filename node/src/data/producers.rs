//! Keeps track of the streams that have idempotent producers, and forgets their expired messages.
//! Only Redis 8.6 and later read such a stream, so it has to become a plain one again.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::{Keyspace, Producers, Stream, Typed, Window};

/// One call of the cycle looks at this number of streams.
const STREAMS_AT_ONCE: usize = 64;

/// The keys of all such streams. The cycle removes those that are gone.
#[derive(Debug, Default)]
pub(super) struct WithProducers {
    keys: BTreeSet<Box<[u8]>>,
    /// The key after which the cycle continues.
    cursor: Option<Box<[u8]>>,
}

impl Keyspace {
    /// Notes that the stream of this key has got producers.
    pub(crate) fn note_producers(&mut self, key: &[u8]) {
        if !self.with_producers.keys.contains(key) {
            self.with_producers.keys.insert(key.into());
        }
    }

    /// Whether any stream has producers.
    pub(crate) fn has_producers(&self) -> bool {
        self.with_producers.keys.iter().any(|key| self.producers(key).is_some())
    }

    fn producers(&self, key: &[u8]) -> Option<&Producers> {
        Stream::of(self.record(key)?.value())?.producers()
    }

    /// Forgets the expired messages of some streams. `usual` is the window that a plain stream gets
    /// with its first producer. Returns whether it has found much to do, so that another call should follow.
    pub(crate) fn expire_messages_cycle(&mut self, now: i64, usual: Window) -> bool {
        let WithProducers { keys, cursor } = &mut self.with_producers;
        let start = cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
        let next = Vec::from_iter(keys.range((start, Bound::Unbounded)).take(STREAMS_AT_ONCE).cloned());
        *cursor = next.get(STREAMS_AT_ONCE - 1).cloned();
        let is_needless = |it: &Producers| it.is_blank() && it.window() == usual;
        let mut idle = STREAMS_AT_ONCE - next.len();
        for key in next {
            match self.producers(&key).map(|it| it.has_expired(now) || is_needless(it)) {
                None => drop(self.with_producers.keys.remove(&key)),
                Some(false) => idle += 1,
                Some(true) => {
                    let Some(stream) = self.unused_stream(&key) else { continue };
                    stream.producers.iter_mut().for_each(|it| it.forget_expired(now));
                    stream.producers.take_if(|it| is_needless(it));
                }
            }
        }
        idle <= STREAMS_AT_ONCE * 3 / 4
    }

    /// Returns a stream for a change that does not count as a use or a write.
    fn unused_stream(&mut self, key: &[u8]) -> Option<&mut Stream> {
        let (slot, hash) = self.locate(key);
        let at = self.slots.get(slot.index())?.find(hash, key)?;
        self.preserve_value(slot, Some(at));
        self.open(slot, at)?.typed_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cycle_goes_on_while_it_finds_deleted_streams() {
        let mut db = Keyspace::new();
        (0..10 * STREAMS_AT_ONCE).for_each(|n| db.note_producers(n.to_string().as_bytes()));
        while db.expire_messages_cycle(0, Window::default()) {}
        assert!(db.with_producers.keys.is_empty());
    }
}

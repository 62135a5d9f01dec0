//! Chooses the size of each batch, and keeps a move within its rate.
//!
//! A larger batch saves round trips. But the source answers no client during a MIGRATE, and it holds
//! the values of the batch in its buffers.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;

use super::waits::pause;
use super::{Observer, Operator};
use crate::admin::Result;
use crate::admin::manager::Move;
use crate::admin::observe::{Reading, Size};

/// The number of keys with which each pair of masters begins, and the greatest number.
pub(super) const FIRST_BATCH: usize = 10;
const MAX_BATCH: usize = 1000;
/// How much longer than the quickest MIGRATE a batch should take. That one shows the round trips and
/// the waits for a disk, which fewer keys would not shorten.
const BLOCKING: Duration = Duration::from_millis(10);
/// The greatest size of a batch of a guarded move, in bytes of memory.
const MAX_BYTES: u64 = 2 << 20;
/// The bytes that the requests for one key take in the queue of a transaction, without its name.
const QUEUED_BYTES: u64 = 512;
/// With a limit on the rate, a batch has at most the keys of this part of a second.
const BATCHES_PER_SECOND: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The source and the target for which the next two fields hold.
    pair: Option<[NodeId; 2]>,
    keys: usize,
    quickest: Option<Duration>,
    /// When the rate allows the next batch.
    due: Option<Instant>,
}

impl Pace {
    /// Starts again with a small batch if other masters are at work.
    pub(super) fn turn_to(&mut self, it: &Move) {
        if self.pair.replace([it.from, it.to]) != Some([it.from, it.to]) {
            (self.keys, self.quickest) = (FIRST_BATCH, None);
        }
    }

    fn keys(&self) -> usize {
        self.keys.max(FIRST_BATCH)
    }

    /// Notes that only this number of keys has fitted into a batch.
    pub(super) fn shrink_to(&mut self, keys: usize) {
        self.keys = keys;
    }

    /// Adapts the batch after a MIGRATE with this number of keys has taken this time.
    pub(super) fn adapt(&mut self, keys: usize, time: Duration) {
        let quickest = *self.quickest.insert(self.quickest.map_or(time, |known| known.min(time)));
        let work = (time - quickest).as_micros().max(1);
        let fitting = (keys as u128 * BLOCKING.as_micros() / work).min(MAX_BATCH as u128) as usize;
        if fitting < keys {
            self.keys = fitting.max(keys / 2);
        } else if keys >= self.keys() {
            // The guard of the target's memory expects that a batch at most doubles.
            self.keys = fitting.min(2 * self.keys());
        }
    }
}

/// Returns how many of these keys stay within a number of bytes. A first batch always fits.
fn count_fitting(keys: &[Vec<u8>], sizes: &[Size], mut bytes: u64) -> usize {
    let fitting = keys.iter().zip(sizes).take_while(|(key, size)| {
        let value = if let Size::Bytes(value) = size { *value } else { 0 };
        let needed = value.saturating_add(QUEUED_BYTES + 4 * key.len() as u64);
        bytes.checked_sub(needed).inspect(|left| bytes = *left).is_some()
    });
    fitting.count().max(FIRST_BATCH)
}

impl Operator {
    /// Returns the number of keys for the next MIGRATE.
    pub(super) fn batch(&self) -> usize {
        let allowed = self.max_rate.map_or(u32::MAX, NonZeroU32::get) / BATCHES_PER_SECOND;
        let adapted = self.pace.keys().max(self.hurried_batch());
        self.batch.unwrap_or(adapted).min(allowed as usize).max(1)
    }

    /// Returns how many of these keys the next batch of a guarded move has room for.
    pub(super) fn fit_batch(&mut self, it: &Move, keys: &[Vec<u8>]) -> Result<usize> {
        if keys.len() <= FIRST_BATCH || self.batch.is_some() || !self.guard.covers(it) {
            return Ok(keys.len());
        }
        let mut bytes = MAX_BYTES;
        for id in self.guard.with_maxmemory(it) {
            // Buffers count for `maxmemory`, so a large batch could evict keys at either master.
            if let Some(memory) = Reading::take_sections(self.master(&id)?, &["memory"])?.memory() {
                bytes = bytes.min((memory.limit.saturating_sub(memory.used) / 4).max(memory.limit / 1000));
            }
        }
        let sizes = match self.guard.with_maxmemory(it).is_empty() {
            true => self.master(&it.from)?.estimate_sizes(keys)?,
            false => self.master(&it.from)?.sizes_by_usage(keys)?,
        };
        let count = count_fitting(keys, &sizes, bytes);
        if count < keys.len() {
            self.pace.shrink_to(count);
        }
        Ok(count)
    }

    /// Waits until the rate allows a batch with this number of keys.
    pub(super) fn await_turn(&mut self, it: &Move, keys: usize, observer: Observer<'_>) -> Result<()> {
        let Some(rate) = self.max_rate else { return Ok(()) };
        while let Some(left) = self.pace.due.and_then(|due| due.checked_duration_since(Instant::now())) {
            self.guard.departed.keep_alive();
            pause(it, observer, left.min(Duration::from_secs(1) / BATCHES_PER_SECOND))?;
        }
        self.pace.due = Some(Instant::now() + Duration::from_secs(keys as u64) / rate.get());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_follows_the_work_of_the_source_and_not_the_network() {
        for network in [0, 1, 80].map(Duration::from_millis) {
            for (micros_per_key, expected) in [(2, 1000..=1000), (50, 200..=220), (5000, 10..=20)] {
                let mut pace = Pace::default();
                for _ in 0..20 {
                    let keys = pace.keys();
                    pace.adapt(keys, network + Duration::from_micros(micros_per_key * keys as u64));
                    assert!(pace.keys() <= 2 * keys);
                }
                assert!(expected.contains(&pace.keys()), "{network:?} {micros_per_key}: {pace:?}");
            }
        }
    }

    #[test]
    fn the_last_keys_of_a_slot_change_a_batch_only_if_they_are_slow() {
        let mut pace = Pace { keys: 800, quickest: Some(Duration::ZERO), ..Pace::default() };
        pace.adapt(4, BLOCKING / 2);
        assert_eq!(pace.keys(), 800);
        pace.adapt(4, BLOCKING * 2);
        assert_eq!(pace.keys(), FIRST_BATCH);
    }

    #[test]
    fn a_batch_ends_before_the_key_that_exceeds_its_bytes() {
        let keys = vec![b"key".to_vec(); 100];
        let count = |size| count_fitting(&keys, &[size; 100], MAX_BYTES);
        assert_eq!([100, 100_000, u64::MAX].map(Size::Bytes).map(count), [100, 20, FIRST_BATCH]);
        assert_eq!(count(Size::Unknown), 100);
    }
}

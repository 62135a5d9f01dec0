//! Lists and measures the keys that are to move, within a limit of work.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use slotproof_model::key_slot;

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::observe::Size;
use crate::admin::resp::Value;

/// The limits for measuring the keys of one change.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    /// The greatest number of keys. Sources and slots share it equally.
    keys: usize,
    /// After this time only the first keys of each further source are measured.
    time: Duration,
}

pub(crate) const THOROUGH: Effort = Effort { keys: 1_000_000, time: Duration::from_secs(10) };
/// The effort for hand-overs. They send no MIGRATE, and a job whose keys do not fit is undone.
pub(crate) const BRIEF: Effort = Effort { keys: 50_000, time: Duration::from_millis(500) };

/// The effort of a first look, which decides whether more keys are measured.
pub(super) const FIRST: Effort = Effort { keys: 5000, time: Duration::from_secs(10) };
/// The effort that leaves out no key.
pub(super) const ALL: Effort = Effort { keys: usize::MAX, time: Duration::from_secs(86_400) };
/// The effort between two batches.
pub(super) const AGAIN: Effort = Effort { keys: 5000, time: Duration::from_millis(100) };
/// The greatest number of keys of one slot that a node lists in one step.
const MAX_OF_SLOT: usize = 100_000;
/// The number of keys that are listed with one pipeline, unless one slot has more.
const KEYS_AT_ONCE: usize = 5000;
const SLOTS_AT_ONCE: usize = 512;
/// A key of at least this many bytes is large: it moves alone, and is never dumped for a check.
const LARGE: u64 = 256 << 10;
/// The greatest number of large keys of a source that are remembered.
const MAX_LARGE: usize = 100_000;
/// The greatest number of small keys of a source that are kept as samples.
const MAX_SAMPLES: usize = 1000;

/// The work that is left for measuring keys.
pub(super) struct Budget {
    keys: usize,
    transfers: usize,
    until: Instant,
    /// Whether SCAN lists the slots that have more than [`MAX_OF_SLOT`] keys.
    scans: bool,
    /// The measured bytes at which further keys make no difference.
    enough: u64,
}

impl Budget {
    pub(super) fn new(transfers: usize, effort: Effort) -> Self {
        let (until, scans) = (Instant::now() + effort.time, effort.keys == ALL.keys);
        Self { keys: effort.keys, transfers, until, scans, enough: u64::MAX }
    }

    /// Returns the budget that decides whether the keys of one source fit into this number of bytes.
    pub(super) fn up_to(enough: u64) -> Self {
        Self { enough, ..Self::new(1, ALL) }
    }

    fn allows(&self, keys: &Keys) -> bool {
        Instant::now() < self.until && keys.measured_bytes <= self.enough
    }
}

/// What is known of the keys that one master gives to another.
#[derive(Debug, Default)]
pub(super) struct Keys {
    /// The number of all keys.
    pub(super) count: usize,
    /// The number of keys whose size was requested, and the number of refused requests.
    pub(super) listed: usize,
    pub(super) refused: usize,
    /// The bytes of all measured keys.
    measured_bytes: u64,
    /// The bytes of the largest key.
    largest: u64,
    /// Large keys with their sizes, the largest first.
    pub(super) large: Vec<(u64, Vec<u8>)>,
    /// Some small keys, spread evenly over those that were measured.
    pub(super) samples: Vec<Vec<u8>>,
    /// Each small key whose number is a multiple of this becomes a sample.
    stride: usize,
    small: usize,
}

impl Keys {
    /// Measures the keys of these slots at their owner.
    pub(super) fn examine(
        source: &mut Peer,
        is_slotproof: bool,
        slots: &[u16],
        budget: &mut Budget,
    ) -> Result<Self> {
        let (mut keys, databases) = (Self { stride: 1, ..Self::default() }, source.databases()?);
        let share = budget.keys / budget.transfers.max(1) / databases.len();
        for database in databases {
            // The checks that use the samples look for them in database 0.
            let samples = (database > 0).then(|| keys.samples.clone());
            let limits = (share, &*budget);
            source.in_database(database, |source| keys.add_database(source, is_slotproof, slots, limits))?;
            keys.samples = samples.unwrap_or(keys.samples);
        }
        keys.keep_largest();
        budget.keys = budget.keys.saturating_sub(keys.listed);
        budget.transfers = budget.transfers.saturating_sub(1);
        Ok(keys)
    }

    /// Adds the keys of the selected database. It measures about `most` of them, within a budget.
    fn add_database(
        &mut self,
        source: &mut Peer,
        is_slotproof: bool,
        slots: &[u16],
        (most, budget): (usize, &Budget),
    ) -> Result<()> {
        let mut counts: Vec<(u16, usize)> = source.keys_in_database(slots)?.into_iter().collect();
        let count = counts.iter().map(|(_, n)| *n).fold(0, usize::saturating_add);
        let (most, before) = (share(counts.iter().map(|(_, n)| *n).collect(), most), self.listed);
        let crowded = BTreeSet::from_iter(counts.iter().filter(|(_, n)| *n > most).map(|(slot, _)| *slot));
        let mut is_whole = crowded.is_empty();
        if !is_whole && budget.scans && matches!(source.call(&["SCAN", "0"])?, Value::Array(_)) {
            counts.retain(|(slot, _)| !crowded.contains(slot));
            let mut cursor = None;
            while budget.allows(self)
                && let Some(mut names) = source.scan(&mut cursor)?
            {
                names.retain(|name| crowded.contains(&key_slot(name).into()));
                self.measure(source, is_slotproof, names)?;
            }
            is_whole = budget.allows(self);
        }
        let mut rest = &counts[..];
        while !rest.is_empty() && (self.listed == before || budget.allows(self)) {
            let mut sum = 0;
            let fit = rest.iter().take(SLOTS_AT_ONCE).take_while(|(_, n)| {
                sum += most.min(*n);
                sum <= KEYS_AT_ONCE
            });
            let (now, later) = rest.split_at(fit.count().max(1));
            let slots: Vec<u16> = now.iter().map(|(slot, _)| *slot).collect();
            let names: Vec<Vec<u8>> = source.some_keys_of(&slots, most)?.into_iter().flatten().collect();
            self.measure(source, is_slotproof, names)?;
            rest = later;
        }
        // Clients may have written or deleted keys since they were counted.
        is_whole &= rest.is_empty();
        let listed = self.listed - before;
        self.count = self.count.saturating_add(if is_whole { listed } else { count.max(listed) });
        Ok(())
    }

    fn measure(&mut self, source: &mut Peer, is_slotproof: bool, names: Vec<Vec<u8>>) -> Result<()> {
        let sizes =
            if is_slotproof { source.sizes_by_length(&names)? } else { source.sizes_by_usage(&names)? };
        names.into_iter().zip(sizes).for_each(|(name, size)| self.add(name, size));
        Ok(())
    }

    /// Whether some keys were not listed.
    pub(super) fn is_sample(&self) -> bool {
        self.listed < self.count
    }

    fn add(&mut self, name: Vec<u8>, size: Size) {
        self.listed += 1;
        let bytes = match size {
            Size::Bytes(bytes) => bytes,
            Size::Gone => return,
            Size::Unknown => return self.refused += 1,
        };
        self.measured_bytes = self.measured_bytes.saturating_add(bytes);
        self.largest = self.largest.max(bytes);
        if bytes >= LARGE {
            self.large.push((bytes, name));
            if self.large.len() >= 2 * MAX_LARGE {
                self.keep_largest();
            }
            return;
        }
        if self.small.is_multiple_of(self.stride) {
            self.samples.push(name);
        }
        self.small += 1;
        if self.samples.len() > MAX_SAMPLES {
            self.samples = std::mem::take(&mut self.samples).into_iter().step_by(2).collect();
            self.stride *= 2;
        }
    }

    fn keep_largest(&mut self) {
        self.large.sort_unstable_by(|a, b| b.cmp(a));
        self.large.truncate(MAX_LARGE);
    }

    /// Returns the average bytes of the listed keys without the largest one, if there are several.
    pub(super) fn average(&self) -> Option<u64> {
        (self.measured_bytes - self.largest).checked_div((self.listed as u64).saturating_sub(1))
    }

    /// Returns the estimated bytes of all keys, or `None` if the source has refused to measure some.
    /// Keys that were not listed count like the average of the others, without the largest one.
    pub(super) fn bytes(&self) -> Option<u64> {
        let average = self.average().unwrap_or(self.measured_bytes);
        let others = average.saturating_mul((self.count - self.listed) as u64);
        (self.refused == 0).then(|| self.measured_bytes.saturating_add(others))
    }
}

/// Returns how many keys of each slot may be listed, so that all slots together stay within `budget`.
/// Small slots leave the rest of their share to the large ones.
fn share(mut counts: Vec<usize>, mut budget: usize) -> usize {
    counts.sort_unstable();
    for (n, count) in counts.iter().enumerate() {
        let share = budget / (counts.len() - n);
        if *count > share {
            return share.clamp(1, MAX_OF_SLOT);
        }
        budget -= count;
    }
    MAX_OF_SLOT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_share_the_budget() {
        assert_eq!(share(vec![10, 500, 20, 900], 330), 150);
        assert_eq!(share(vec![10, 20], 30), MAX_OF_SLOT);
        assert_eq!(share(vec![5_000_000], THOROUGH.keys), MAX_OF_SLOT);
        assert_eq!(share(vec![7; 10], 3), 1);
    }

    #[test]
    fn one_huge_key_does_not_count_for_those_that_were_not_listed() {
        let mut keys = Keys { count: 10_001, stride: 1, ..Keys::default() };
        (0..5000).for_each(|n| keys.add(format!("{n}").into_bytes(), Size::Bytes(100)));
        keys.add(b"huge".to_vec(), Size::Bytes(1_000_000_000));
        assert_eq!(keys.bytes(), Some(1_001_000_000));
        assert_eq!((keys.large.len(), keys.samples.len()), (1, 625));
        keys.add(b"secret".to_vec(), Size::Unknown);
        assert_eq!(keys.bytes(), None);
    }
}

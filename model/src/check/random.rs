//! The random numbers of a run. They use integers only, so a seed gives equal runs on all machines.

use crate::input::Dice;
use crate::types::id::mix64;

/// A SplitMix64 generator.
#[derive(Clone, Debug, Default)]
pub(super) struct Random(u64);

impl Random {
    /// Returns one of the independent streams of a seed. Each node and each client has its own, so a
    /// run changes little when the shrinker removes a part of it.
    pub(super) fn new(seed: u64, stream: u64) -> Self {
        Self(mix64(mix64(seed) ^ stream))
    }

    fn word(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix64(self.0)
    }

    /// Returns a number below `end`, or 0 if `end` is 0.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        ((u128::from(self.word()) * u128::from(end)) >> 64) as u64
    }

    pub(super) fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.index(all.len())).copied()
    }

    /// Returns a number from `least` to `most`. Each order of magnitude is about equally likely.
    pub(super) fn magnitude(&mut self, least: u64, most: u64) -> u64 {
        let doublings = (most / least).max(1).ilog2();
        let low = least << self.below(u64::from(doublings) + 1);
        (low + self.below(low)).min(most)
    }

    pub(super) fn dice(&mut self) -> Dice {
        Dice::Roll((u128::from(self.word()) << 64) | u128::from(self.word()))
    }
}

//! Random numbers that a seed can reproduce (splitmix64). Tests and reports name their seeds, so the
//! numbers must not change with the release of a library.

/// A source of random numbers.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// Creates a source from a seed.
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns 64 random bits.
    pub(crate) fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a random number below `n`, or 0 if `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        // This takes the high half of a product. For the small numbers that are used here, the
        // result is even enough.
        ((u128::from(self.bits()) * u128::from(n)) >> 64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_repeat_and_stay_below() {
        let mut one = Random::new(7);
        let mut other = one.clone();
        let drawn: Vec<u64> = (0..100).map(|_| one.below(10)).collect();
        assert!(drawn.iter().all(|&n| n < 10) && (0..10).all(|n| drawn.contains(&n)));
        assert!(drawn.iter().all(|&n| n == other.below(10)));
        assert_eq!(one.below(0), 0);
    }
}

//! Runs quickcheck so that a failure can be repeated.

use quickcheck::{Gen, QuickCheck, Testable};

/// Tries a property on this number of random inputs, whose collections have at most `size` elements.
/// Each run tries the same inputs, unless `SLOTPROOF_SEED` names another seed.
pub(crate) fn quickcheck(tests: u64, size: usize, property: impl Testable) {
    QuickCheck::new()
        .rng(Gen::from_size_and_seed(size, seed_or(1)))
        .tests(tests)
        .max_tests(tests)
        .quickcheck(property);
}

/// Returns the seed of a random test: `SLOTPROOF_SEED`, or else `usual`.
pub(crate) fn seed_or(usual: u64) -> u64 {
    let seed = std::env::var("SLOTPROOF_SEED").map_or(usual, |text| text.parse().expect("a number"));
    eprintln!("SLOTPROOF_SEED={seed}");
    seed
}

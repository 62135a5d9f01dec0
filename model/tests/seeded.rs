//! Runs quickcheck so that a failure can be repeated.

#[path = "seed.rs"]
mod seed;

use quickcheck::{Gen, QuickCheck, Testable};
pub(crate) use seed::seed_or;

/// Tries a property on this number of random inputs, whose collections have at most `size` elements.
/// Each run tries the same inputs, unless `SLOTPROOF_SEED` names another seed.
pub(crate) fn quickcheck(tests: u64, size: usize, property: impl Testable) {
    QuickCheck::new()
        .rng(Gen::from_size_and_seed(size, seed_or(1)))
        .tests(tests)
        .max_tests(tests)
        .quickcheck(property);
}

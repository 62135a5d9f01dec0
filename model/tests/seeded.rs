//! Runs quickcheck so that a failure can be repeated.

use quickcheck::{Gen, QuickCheck, Testable};

/// Tries a property on this number of random inputs, whose collections have at most `size` elements.
/// Each run tries the same inputs, unless `SLOTPROOF_SEED` names another seed.
pub(crate) fn quickcheck(tests: u64, size: usize, property: impl Testable) {
    let seed = std::env::var("SLOTPROOF_SEED").map_or(1, |text| text.parse().expect("a number"));
    eprintln!("SLOTPROOF_SEED={seed}");
    QuickCheck::new()
        .rng(Gen::from_size_and_seed(size, seed))
        .tests(tests)
        .max_tests(tests)
        .quickcheck(property);
}

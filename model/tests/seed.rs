//! The seed of random tests.

/// Returns the seed of a random test: `SLOTPROOF_SEED`, or else `usual`.
pub(crate) fn seed_or(usual: u64) -> u64 {
    let seed = std::env::var("SLOTPROOF_SEED").map_or(usual, |text| text.parse().expect("a number"));
    eprintln!("SLOTPROOF_SEED={seed}");
    seed
}

//! Random numbers for picking members. They are quick and evenly distributed, and each thread has
//! its own seed.

use std::cell::Cell;

use ahash::RandomState;

thread_local! {
    static STATE: Cell<u64> = Cell::new(RandomState::new().hash_one(0u8));
}

/// Returns 64 random bits.
pub(crate) fn random() -> u64 {
    STATE.with(next_random)
}

/// Returns the next 64 bits of a sequence that only depends on its start (splitmix64).
pub(crate) fn next_random(state: &Cell<u64>) -> u64 {
    let s = state.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    state.set(s);
    let z = (s ^ s >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

/// Returns a random number below `n`, or 0 if `n` is 0.
pub(crate) fn random_below(n: usize) -> usize {
    ((u128::from(random()) * n as u128) >> 64) as usize
}

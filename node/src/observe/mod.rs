//! What the server reports about itself: the log and the counters.

mod log;
mod stats;

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use log::timestamp;
pub use log::{Level, Log};
pub use stats::{CommandStats, Stats, Times};
pub(crate) use stats::{Latency, Rates, Slow, SlowLog};

/// Unix time in microseconds.
pub(crate) fn unix_micros() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

/// 40 random hexadecimal digits.
pub(crate) fn random_hex() -> String {
    let word = || ahash::RandomState::new().hash_one(0u8);
    let digits: String = (0..3).map(|_| format!("{:016x}", word())).collect();
    digits[..40].to_owned()
}

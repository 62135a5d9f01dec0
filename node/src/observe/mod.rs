//! What the server reports about itself: the log and the counters.

mod log;
mod stats;

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use log::timestamp;
pub use log::{Level, Log};
pub use stats::{CommandStats, Latency, Rates, Slow, SlowLog, Stats, Times};

/// Unix time in microseconds.
pub fn unix_micros() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

/// 40 random hexadecimal digits.
pub fn random_hex() -> String {
    let word = || ahash::RandomState::new().hash_one(0u8);
    let digits: String = (0..3).map(|_| format!("{:016x}", word())).collect();
    digits[..40].to_owned()
}

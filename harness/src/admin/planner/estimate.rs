//! Estimates how long slots take to move, from their keys and the round trip to a source.
//!
//! The constants fit `slotproof bench --reshard` and `--atomic`, with small strings on idle servers.

use std::fmt;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::admin::client::Peer;
use crate::admin::manager::{bytes, counted, duration};

/// The size of a change, and the time that it takes without its plan.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Estimate {
    /// The number of keys that move.
    pub keys: usize,
    /// Their size in the memory of their sources, or 0 if these do not measure it.
    pub bytes: u64,
    /// The time in seconds. Slow disks, large collections and busy servers take longer.
    pub seconds: f64,
}

/// What moves, and over which network.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) pairs: usize,
    pub(super) slots: usize,
    pub(super) keys: usize,
    pub(super) bytes: u64,
    pub(super) round_trip: Duration,
    pub(super) max_rate: Option<NonZeroU32>,
}

/// What a method of moving slots costs. Round trips include those between the nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Costs {
    seconds_per_pair: f64,
    trips_per_slot: f64,
    seconds_per_slot: f64,
    trips_per_key: f64,
    seconds_per_key: f64,
    bytes_per_second: f64,
}

impl Costs {
    pub(super) const ATOMIC: Self = Self {
        seconds_per_pair: 0.5,
        trips_per_slot: 0.0,
        seconds_per_slot: 0.0,
        trips_per_key: 0.0,
        seconds_per_key: 2e-6,
        bytes_per_second: 200e6,
    };
    /// Key by key, with several slots open at once.
    pub(super) const IN_GROUPS: Self = Self {
        seconds_per_pair: 0.3,
        trips_per_slot: 3.0,
        seconds_per_slot: 2e-3,
        trips_per_key: 0.004,
        seconds_per_key: 20e-6,
        bytes_per_second: 100e6,
    };
    /// The guarded move beside replicas.
    pub(super) const WITH_JOURNAL: Self = Self {
        trips_per_slot: 20.0,
        seconds_per_slot: 15e-3,
        trips_per_key: 0.015,
        seconds_per_key: 45e-6,
        bytes_per_second: 60e6,
        ..Self::IN_GROUPS
    };
    /// A full copy to a new node, and the comparison of its keys. A master delays a copy by 5 s.
    pub(super) const REPLACEMENT: Self =
        Self { seconds_per_pair: 10.0, bytes_per_second: 30e6, ..Self::IN_GROUPS };
    /// `redis-cli` and `valkey-cli`, with ten keys in a batch.
    pub(super) const OF_CLI: Self = Self {
        trips_per_slot: 12.0,
        seconds_per_slot: 12e-3,
        trips_per_key: 0.3,
        seconds_per_key: 50e-6,
        ..Self::IN_GROUPS
    };
}

impl Load {
    pub(super) fn estimate(&self, costs: Costs) -> Estimate {
        let (trip, slots, keys) = (self.round_trip.as_secs_f64(), self.slots as f64, self.keys as f64);
        let seconds = self.pairs as f64 * costs.seconds_per_pair
            + slots * (costs.trips_per_slot * trip + costs.seconds_per_slot)
            + keys * (costs.trips_per_key * trip + costs.seconds_per_key)
            + self.bytes as f64 / costs.bytes_per_second;
        let least = self.max_rate.map_or(0.0, |rate| keys / f64::from(rate.get()));
        Estimate { keys: self.keys, bytes: self.bytes, seconds: seconds.max(least) }
    }
}

/// Returns the shortest of a few round trips to a node. A refusal is a reply too.
pub(super) fn round_trip(node: &mut Peer) -> Duration {
    let mut measure = || {
        let begun = Instant::now();
        node.call(&["PING"]).ok().map(|_| begun.elapsed())
    };
    (0..3).map_while(|_| measure()).min().unwrap_or_default()
}

impl Estimate {
    pub(super) fn time(&self) -> String {
        duration(Duration::try_from_secs_f64(self.seconds).unwrap_or(Duration::MAX))
    }
}

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The move of {} ({}) takes about {}.",
            counted(self.keys, "key"),
            bytes(self.bytes),
            self.time()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_network_and_a_limit_on_the_rate_take_time() {
        let near = Load { pairs: 1, slots: 100, keys: 1_000_000, bytes: 100_000_000, ..Load::default() };
        let far = Load { round_trip: Duration::from_millis(20), ..near };
        let limited = Load { max_rate: NonZeroU32::new(1000), ..near };
        let [near, far, limited] = [near, far, limited].map(|load| load.estimate(Costs::WITH_JOURNAL));
        assert!(near.seconds * 2.0 < far.seconds);
        assert_eq!(limited.to_string(), "The move of 1000000 keys (100.0 MB) takes about 17 min.");
    }
}

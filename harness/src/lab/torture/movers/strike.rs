//! What a seed chooses: a fault, and the point of the move at which it strikes.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;

use super::keys::MOVED_SLOTS;
use crate::lab::random::Random;

/// The latest point after the end of a mover, in milliseconds.
const AFTER_END_MS: u64 = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Fault {
    /// Nothing fails. These rounds measure the time.
    None,
    /// The source is killed, and stays down.
    SourceKilled,
    /// The target is killed, and stays down.
    TargetKilled,
    /// The source is killed, and starts from its append-only file.
    SourceRestarted,
    /// The target is killed, and starts from its append-only file.
    TargetRestarted,
    /// The source's replica applies no more writes. Later the source is killed.
    SourceReplicaStalled,
    /// The target's replica applies no more writes. Later the target is killed.
    TargetReplicaStalled,
    /// The mover is killed.
    MoverKilled,
}

impl Fault {
    pub(super) fn restarts(self) -> bool {
        matches!(self, Self::SourceRestarted | Self::TargetRestarted)
    }

    pub(super) fn stalls(self) -> bool {
        matches!(self, Self::SourceReplicaStalled | Self::TargetReplicaStalled)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// A point that each way to move slots passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Point {
    /// The mover has not started yet.
    Start,
    /// The target has this percentage of the keys.
    Copied(u64),
    /// The source has deleted this percentage of the keys.
    Deleted(u64),
    /// The target claims this number of the slots.
    Claimed(u64),
    /// The mover has ended this long ago.
    End(Duration),
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start => write!(f, "before the start"),
            Self::Copied(percent) => write!(f, "at {percent} % copied"),
            Self::Deleted(percent) => write!(f, "at {percent} % deleted"),
            Self::Claimed(slots) => write!(f, "at {slots} of {MOVED_SLOTS} slots claimed"),
            Self::End(delay) => write!(f, "{} ms after the end", delay.as_millis()),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Strike {
    pub(super) seed: u64,
    pub(super) fault: Fault,
    pub(super) point: Point,
    /// Whether a master that starts again waits until its replica has replaced it.
    pub(super) restarts_late: bool,
    /// The time between a stall and the crash. Each doubling from 4 ms to 4 s is equally likely, so a crash
    /// meets fast and slow movers both within a move and while they wait.
    pub(super) stall: Duration,
}

impl Strike {
    /// Consecutive seeds take the faults in turn.
    pub(super) fn of_seed(seed: u64) -> Self {
        let (faults, mut random) = (Fault::value_variants(), Random::new(seed));
        let fault = faults[(seed % faults.len() as u64) as usize];
        let point = match random.below(if fault == Fault::MoverKilled { 4 } else { 5 }) {
            _ if fault == Fault::None => Point::End(Duration::ZERO),
            0 | 1 => Point::Copied(1 + random.below(100)),
            2 => Point::Deleted(1 + random.below(100)),
            3 => Point::Claimed(1 + random.below(MOVED_SLOTS.into())),
            // A replica that stalls after the end misses nothing of the move.
            _ if fault.stalls() => Point::Start,
            _ => Point::End(Duration::from_millis(random.below(AFTER_END_MS))),
        };
        let (restarts_late, least) = (random.below(2) == 0, 4 << random.below(10));
        Self { seed, fault, point, restarts_late, stall: Duration::from_millis(least + random.below(least)) }
    }
}

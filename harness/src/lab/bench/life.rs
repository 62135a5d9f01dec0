//! Measures the life cycle of a master with the [data of applications](DataSet), while clients write at a fixed
//! rate: load, snapshot, rewrite, full synchronisation, restart, a move of half the slots, mass expiry and FLUSHALL.

mod clients;
mod meter;
mod stages;

use std::io;

use serde::Serialize;

use super::{Contestant, median};
use crate::lab::dataset::DataSet;
pub use clients::WRITES_PER_SECOND;
use stages::Load;

/// A part of the life cycle. They run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Stage {
    /// One client writes all keys, in pipelines.
    Load,
    /// BGSAVE.
    Snapshot,
    /// BGREWRITEAOF.
    Rewrite,
    /// A new replica gets all keys.
    FullSync,
    /// The master starts, and loads the snapshot of its shutdown.
    Restart,
    /// The atomic migration gives half of the slots to another shard, which has a replica too.
    Move,
    /// The nodes delete the moved keys, save what they have to, and return memory, until they are idle.
    AfterMove,
    /// A fifth as many keys as were loaded expire at once. It ends when four fifths of them are deleted.
    Expiry,
    /// FLUSHALL, until the keys are freed.
    Flush,
}

impl Stage {
    const ALL: [Self; 9] = [
        Self::Load,
        Self::Snapshot,
        Self::Rewrite,
        Self::FullSync,
        Self::Restart,
        Self::Move,
        Self::AfterMove,
        Self::Expiry,
        Self::Flush,
    ];

    /// Returns its name in tables.
    pub fn title(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Snapshot => "snapshot",
            Self::Rewrite => "rewrite",
            Self::FullSync => "full synchronisation",
            Self::Restart => "restart",
            Self::Move => "move of half the slots",
            Self::AfterMove => "after the move",
            Self::Expiry => "mass expiry",
            Self::Flush => "FLUSHALL",
        }
    }
}

/// The figures of one stage, or their medians. A write belongs to the stage in which it was due.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Figures {
    /// How long the stage took.
    pub seconds: f64,
    /// The writes that were answered in a second of the stage, of the [`WRITES_PER_SECOND`] that were due.
    pub served_per_second: f64,
    /// The 99th percentile of the waits. A wait includes the time for which earlier writes have held its client up.
    pub p99_ms: f64,
    /// The longest wait.
    pub longest_wait_ms: f64,
    /// The processor time of all nodes, with their child processes.
    pub processor_seconds: f64,
    /// The greatest resident memory of the master, with the pages that its child processes do not share.
    pub peak_bytes: f64,
    /// Its resident memory at the end.
    pub final_bytes: f64,
}

impl Figures {
    fn median(rounds: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| median(&Vec::from_iter(rounds.iter().map(figure)));
        Self {
            seconds: of(|it| it.seconds),
            served_per_second: of(|it| it.served_per_second),
            p99_ms: of(|it| it.p99_ms),
            longest_wait_ms: of(|it| it.longest_wait_ms),
            processor_seconds: of(|it| it.processor_seconds),
            peak_bytes: of(|it| it.peak_bytes),
            final_bytes: of(|it| it.final_bytes),
        }
    }
}

/// One stage at one size. Each list has an item for each contestant.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Row {
    /// The number of keys that were loaded.
    pub keys: u64,
    /// The stage.
    pub stage: Stage,
    /// The median of each figure.
    pub medians: Vec<Figures>,
    /// The figures, round by round.
    pub rounds: Vec<Vec<Figures>>,
}

/// The result of a comparison.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The servers, in the order in which they were given.
    pub contestants: Vec<Contestant>,
    /// The rate at which writes were due.
    pub writes_per_second: u32,
    /// The stages of each size.
    pub rows: Vec<Row>,
}

/// Measures all contestants in turn, with each of these numbers of keys. `told` receives a line before each stage.
///
/// # Errors
/// When a server does not start, has no atomic migration, refuses a write, or has lost a key of a sample.
pub fn compare(
    contestants: Vec<Contestant>,
    sizes: &[u64],
    rounds: u32,
    mut told: impl FnMut(&str),
) -> io::Result<Report> {
    let mut rows = Vec::new();
    for &keys in sizes {
        told(&format!("{keys} keys: preparing the requests"));
        let load = Load::new(DataSet(keys as usize));
        let mut all = Stage::ALL.map(|_| vec![Vec::new(); contestants.len()]);
        for round in 1..=rounds.max(1) {
            for (at, Contestant { name, program, .. }) in contestants.iter().enumerate() {
                let mut tell = |it: Stage| {
                    told(&format!("{keys} keys, round {round} of {rounds}: {name}, {}", it.title()))
                };
                let figures = stages::run(program, &load, &mut tell)
                    .map_err(|e| io::Error::new(e.kind(), format!("{name}: {e}")))?;
                all.iter_mut().zip(figures).for_each(|(of_stage, figures)| of_stage[at].push(figures));
            }
        }
        rows.extend(Stage::ALL.into_iter().zip(all).map(|(stage, rounds)| Row {
            keys,
            stage,
            medians: rounds.iter().map(|it| Figures::median(it)).collect(),
            rounds,
        }));
    }
    Ok(Report { contestants, writes_per_second: WRITES_PER_SECOND, rows })
}

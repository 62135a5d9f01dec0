//! Compares two *movers* under the same faults: `slotproof cluster reshard`, and the `--cluster
//! reshard` of a server's own program.
//!
//! Each round has a new cluster of that server. Its seed chooses the fault, and the point of the
//! move at which the fault strikes. Then the mover repairs the cluster, and all keys are read.

mod keys;
mod mover;
mod nodes;
mod round;
mod strike;
mod table;

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, value_parser};

use self::mover::{Mover, Programs};
pub use self::round::Outcome;
use self::strike::{Fault, Strike};
pub use self::table::Table;
use super::rounds::in_parallel;
use crate::lab::cluster::Cluster;

/// The file in the directory of a cluster that has the output of the mover and of its repair.
pub const MOVER_LOG: &str = "mover.log";

/// The rounds of a comparison, as the command line gives them.
#[derive(Args, Debug)]
pub struct Options {
    /// The server: valkey-server or redis-server, or the path of one. Its valkey-cli or redis-cli
    /// must be beside it.
    #[arg(long)]
    server: PathBuf,
    /// Number of rounds for each mover.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Seed of the first round. The other rounds have the next seeds.
    #[arg(long, default_value_t = 1)]
    seed: u32,
    /// Skip the seeds that have none of these faults, with commas between them.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Run only this mover.
    #[arg(long)]
    mover: Option<Mover>,
    /// Number of rounds that run at the same time.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..=64))]
    clusters: u8,
    /// Number of keys that move.
    #[arg(long, default_value_t = 2000, value_parser = value_parser!(u32).range(100..=1_000_000))]
    keys: u32,
    /// The node timeout of the clusters, in milliseconds.
    #[arg(long, default_value_t = 1000, value_parser = value_parser!(u64).range(200..=60_000))]
    node_timeout: u64,
    /// Options of `slotproof cluster reshard`, with spaces between them.
    #[arg(long, default_value = "--accept-crashes", allow_hyphen_values = true)]
    tool_args: String,
    /// Options of `--cluster reshard`, with spaces between them.
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true)]
    cli_args: String,
}

/// Runs the rounds. `ended` receives the outcome and the nodes of each one.
///
/// # Errors
/// When a program or a temporary directory is missing, or `ended` fails. The error of a single
/// round is part of its outcome.
pub fn run(
    tool: &Path,
    options: &Options,
    ended: impl Fn(&Outcome, &Cluster) -> io::Result<()> + Sync,
) -> io::Result<Table> {
    let programs = Programs::find(tool, &options.server)?;
    let movers = options.mover.as_ref().map_or(&[Mover::Tool, Mover::Cli][..], std::slice::from_ref);
    let strikes = (u64::from(options.seed)..).map(Strike::of_seed);
    let strikes = strikes.filter(|it| options.faults.is_empty() || options.faults.contains(&it.fault));
    // The movers take turns, so that both meet the same load of the machine.
    let rounds = strikes.take(options.rounds as usize).flat_map(|it| movers.iter().map(move |by| (it, *by)));
    let one = |(strike, mover): (Strike, Mover)| {
        let mut cluster = nodes::configured(options, strike.fault)?;
        let outcome = round::run(&mut cluster, options, &programs, strike, mover);
        ended(&outcome, &cluster).map(|()| outcome)
    };
    in_parallel(options.clusters, rounds, one).map(Table::new)
}

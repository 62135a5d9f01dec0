//! `slotproof torture linearizable`: runs the rounds, and prints what they have shown.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use slotproof::lab::cluster::Cluster;
use slotproof::lab::torture::linearizable::{self, Fault, Plan, Runs, Shape, Summary};
use slotproof_model::views::Mistake;

use super::exit::Exit;
use super::torture::keep;
use super::{out, times};

/// How many violations of a series are printed.
const SHOWN: usize = 5;

#[derive(Args, Debug)]
pub(super) struct Options {
    /// Minutes after which no new round starts.
    #[arg(long, default_value_t = 2)]
    minutes: u64,
    /// Greatest number of rounds.
    #[arg(long, default_value_t = u64::MAX, hide_default_value = true)]
    rounds: u64,
    /// Seed of the faults and their times. It also chooses appendfsync and the number of replicas.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The node timeout of the cluster, for example 2s. A bare number is in milliseconds.
    #[arg(long, value_name = "DURATION", default_value_t = 2000, value_parser = times::millis(500..=30_000))]
    node_timeout: u64,
    /// Only these faults happen, with commas between them.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// The number of clusters that run at the same time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=64))]
    clusters: u8,
    /// These programs reshard a slot all the time, are killed at random requests, and run fix. For example
    /// redis-cli,valkey-cli.
    #[arg(long, value_name = "PROGRAMS", value_delimiter = ',')]
    reshard_with: Vec<PathBuf>,
    /// Leave appendfsync at its default in each cluster, whatever the seed is.
    #[arg(long)]
    default_settings: bool,
    /// Run the same rounds with cluster-linearizable no, to see what the setting prevents.
    #[arg(long)]
    setting_off: bool,
    /// Give all nodes this seeded fault.
    #[arg(long, hide = true, value_parser = super::prove::mistake)]
    mistake: Option<Mistake>,
    /// Keep the traces and logs of the nodes in this directory. After a violation they are kept in any case.
    #[arg(long)]
    keep: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Exit {
    match rounds(options) {
        Ok(summary) => {
            tell(&summary);
            if summary.violations().next().is_none() { Exit::Success } else { Exit::Failure }
        }
        Err(e) => {
            out::mistake(format_args!("{e} (seed {})", options.seed));
            Exit::Failure
        }
    }
}

fn rounds(options: &Options) -> io::Result<Summary> {
    let (is_on, node_timeout_ms) = (!options.setting_off, options.node_timeout);
    let plan = Plan {
        seed: options.seed,
        rounds: options.rounds,
        time: Duration::from_secs(options.minutes.saturating_mul(60)),
        faults: options.faults.clone(),
        clusters: options.clusters,
        tools: options.reshard_with.clone(),
        shape: Shape { is_on, node_timeout_ms, mistake: options.mistake, ..Shape::of_defaults() },
        keeps_appendfsync: options.default_settings,
    };
    let ended = |seed: u64, series: &Summary, cluster: &Cluster| {
        series.violations().take(SHOWN).for_each(|v| out::line(format_args!("VIOLATED: {v}")));
        let directory = match &options.keep {
            Some(directory) => directory.join(format!("seed-{seed}")),
            None if series.violations().next().is_none() => return Ok(()),
            None => tempfile::Builder::new().prefix("slotproof-torture-").tempdir()?.keep(),
        };
        keep(cluster, &directory)?;
        out::line(format_args!("The traces and logs of seed {seed} are in {}.", directory.display()));
        Ok(())
    };
    linearizable::run(&std::env::current_exe()?, &plan, |text| out::line(text), ended)
}

fn tell(summary: &Summary) {
    out::line(format_args!("{:<14} {:>6} {:>15}", "fault", "rounds", "longest outage"));
    for (fault, (rounds, outage)) in &summary.rounds {
        out::line(format_args!("{:<14} {rounds:>6} {:>12} ms", format!("{fault:?}"), outage.as_millis()));
    }
    let (rounds, (begun, moved)) = (summary.rounds.values().map(|it| it.0).sum::<u64>(), summary.handovers);
    let moves = match summary.tools {
        Runs { reshards: 0, killed: 0, fixes: 0 } => {
            format!("{moved} of {begun} hand-overs moved their slot")
        }
        Runs { reshards, killed, fixes } => {
            format!(
                "The tools finished {reshards} reshards and {fixes} runs of fix, and were killed {killed} times"
            )
        }
    };
    out::line(format_args!(
        "{rounds} rounds with {} requests, of which {} writes stayed in doubt. {moves}. {} steps of the nodes were replayed through the model.",
        summary.requests, summary.in_doubt, summary.steps
    ));
    out::line(format_args!(
        "Histories that are not linearizable: {}. Long outages and late replies that no fault excuses: {}. \
         Other failures: {}.",
        summary.illegal.len(),
        summary.late.len(),
        summary.failures.len()
    ));
}

//! `slotproof torture`: injects faults into a cluster of real nodes, round after round.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use slotproof::lab::cluster::Cluster;
use slotproof::lab::conform::{Coverage, conform};
use slotproof::lab::torture::{self, Fault, Plan, Report, commands, movers};

use super::exit::Exit;
use super::{out, times};

/// The help of `torture commands --time-limit`.
const TIME_LIMIT: &str = "A run fails if the program has not ended this long after a fault, or after four times as \
    long in all. A bare number is in seconds";

/// Inject faults into a real cluster while clients write, and check that no data is lost. Nodes are
/// killed, paused, flooded with clients and promoted, the network is partitioned, and disks and
/// caches are filled.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Torture {
    #[command(subcommand)]
    command: Option<Command>,
    /// Minutes after which no new round starts.
    #[arg(long, default_value_t = 2)]
    minutes: u64,
    /// Greatest number of rounds.
    #[arg(long, default_value_t = u64::MAX, hide_default_value = true)]
    rounds: u64,
    /// Seed of the random choice of faults and their times.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The node timeout of the cluster, for example 2s. A bare number is in milliseconds.
    #[arg(long, value_name = "DURATION", default_value_t = 1000, value_parser = times::millis(200..=60_000))]
    node_timeout: u64,
    /// Only these faults happen, with commas between them.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Do not replay the traces of the nodes through the model at the end.
    #[arg(long)]
    no_replay: bool,
    /// Keep the traces and logs of the nodes in this directory. After a violation they are kept in any case.
    #[arg(long)]
    keep: Option<PathBuf>,
    /// Start hand-overs in every round, and let the fault begin at a random step of one of them. The seed
    /// also chooses the data files, the number of replicas, and calls that are lost, late or repeated.
    #[arg(long, conflicts_with = "no_replay")]
    handovers: bool,
    /// With --handovers: the number of clusters that run at the same time.
    #[arg(long, default_value_t = 1, requires = "handovers", value_parser = clap::value_parser!(u8).range(1..=64))]
    clusters: u8,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Repeat a change of a cluster with a fault at each request, and check that success means that
    /// the keys are there. It tests this tool, the server's own program, or a program of yours.
    ///
    /// Each run starts its own servers on the loopback address. No existing cluster is touched.
    #[command(mut_arg("node_timeout", |it| times::node_timeout(it, 500..=60_000)))]
    #[command(mut_arg("time_limit", |it| it.value_parser(times::seconds(1..=86_400)).value_name("DURATION").help(TIME_LIMIT)))]
    Commands(commands::Options),
    /// Strike a cluster of default nodes, and check that each history of its clients is
    /// linearizable, and that its slots are served again in time.
    Linearizable(super::torture_linearizable::Options),
    /// Move slots of Valkey or Redis with this tool and with the server's own program, under the same
    /// faults, and print a table of what each has lost.
    #[command(mut_arg("node_timeout", |it| times::node_timeout(it, 200..=60_000)))]
    Movers {
        #[command(flatten)]
        options: movers::Options,
        /// Keep the logs and the mover's output in this directory, for each round whose seed is listed.
        #[arg(long)]
        keep: Option<PathBuf>,
    },
}

pub(crate) fn run(args: &Torture) -> Exit {
    match &args.command {
        Some(Command::Commands(options)) => return super::torture_commands::run(options),
        Some(Command::Linearizable(options)) => return super::torture_linearizable::run(options),
        Some(Command::Movers { options, keep }) => {
            return super::torture_movers::run(options, keep.as_deref());
        }
        None => {}
    }
    match all(args) {
        Ok(true) => Exit::Success,
        Ok(false) => Exit::Failure,
        Err(e) => {
            out::mistake(format_args!("{e} (seed {})", args.seed));
            Exit::Failure
        }
    }
}

fn all(args: &Torture) -> Result<bool, Box<dyn std::error::Error>> {
    let begun = Instant::now();
    let plan = Plan {
        seed: args.seed,
        time: Duration::from_secs(args.minutes.saturating_mul(60)),
        rounds: args.rounds,
        node_timeout_ms: args.node_timeout,
        faults: args.faults.clone(),
    };
    if args.handovers {
        let good = super::torture_handovers::run(&plan, args.clusters.into(), args.keep.as_deref())?;
        return Ok(conclude(good, begun, args.seed));
    }
    let (report, cluster) = torture::run(&std::env::current_exe()?, &plan, |text| out::line(text))?;
    let mut good = report.violations.is_empty();
    tell(&report);
    if let revived @ 1.. = report.revived {
        out::line(format_args!(
            "{revived} deleted keys came back, because the source of a move crashed while its replica was \
             stalled, or its target crashed. That is expected: no rule prevents it while keys move one by \
             one."
        ));
    }
    if !args.no_replay {
        match conform(&report.traces) {
            Ok(replayed) => {
                good &= replayed.violations.is_empty();
                replayed.violations.iter().take(10).for_each(|v| out::line(format_args!("VIOLATED: {v}")));
                if let [first, ..] = &replayed.unavoidable[..] {
                    out::line(format_args!(
                        "{} times a node counted the failure report of a master that had just been \
                         replaced (slotproof explain H53): {first}",
                        replayed.unavoidable.len()
                    ));
                }
                out::line(format_args!("Replayed {} steps of the nodes through the model.", replayed.steps));
                tell_rules(&replayed.coverage);
            }
            Err(difference) => {
                good = false;
                out::line(format_args!("MISMATCH: {difference}"));
            }
        }
    }
    if let Some(directory) = &args.keep {
        keep(&cluster, directory)?;
    } else if !good {
        // The seed repeats the faults, but not the races in which a violation has happened.
        let directory = tempfile::Builder::new().prefix("slotproof-torture-").tempdir()?.keep();
        keep(&cluster, &directory)?;
        out::line(format_args!("The traces and logs are in {}.", directory.display()));
    }
    drop(cluster);
    Ok(conclude(good, begun, args.seed))
}

/// Prints the last line, and returns `good`.
fn conclude(good: bool, begun: Instant, seed: u64) -> bool {
    let verdict =
        if good { "Nothing was lost that the guarantees cover" } else { "NOT everything is as expected" };
    out::line(format_args!("{verdict}, after {:.0} s (seed {seed}).", begun.elapsed().as_secs_f64()));
    good
}

/// Copies the traces and logs of all nodes into a directory.
pub(super) fn keep(cluster: &Cluster, directory: &Path) -> io::Result<()> {
    for node in &cluster.nodes {
        let of_node = directory.join(node.port.to_string());
        std::fs::create_dir_all(&of_node)?;
        for entry in std::fs::read_dir(&node.dir)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default();
            let is_log = name.to_string_lossy().starts_with("log-");
            if is_log || path.extension().is_some_and(|e| e == "trace") {
                std::fs::copy(&path, of_node.join(name))?;
            }
        }
    }
    Ok(())
}

/// Prints the rules of the protocol that the rounds have exercised, with the number of steps, and
/// those that they have not.
fn tell_rules(coverage: &Coverage) {
    let exercised: Vec<String> = coverage.0.iter().map(|(rule, n)| format!("{rule} ({n})")).collect();
    out::line(format_args!("Rules that the rounds have exercised: {}.", exercised.join("; ")));
    let never: Vec<&str> = coverage.missing().collect();
    let never = if never.is_empty() { "none".into() } else { never.join("; ") };
    out::line(format_args!("Rules that no round has exercised: {never}."));
}

fn tell(report: &Report) {
    let counts = &report.rounds;
    let rounds: Vec<String> = counts.iter().map(|(fault, n)| format!("{n} {fault:?}")).collect();
    out::line(format_args!("{} rounds: {}", counts.values().sum::<u64>(), rounds.join(", ")));
    out::line(format_args!(
        "{} changes and {} reads; a replica had confirmed {} of the changes, and slots moved in {} rounds",
        report.changes, report.reads, report.confirmed, report.moves
    ));
    out::line(format_args!(
        "{} masters were replaced without their consent, which cost {} changes and caused {} reads of old values",
        report.replaced, report.excused.changes, report.excused.reads
    ));
    if report.split > 0 {
        out::line(format_args!(
            "{} shards had two masters after a failover, and were joined again (slotproof explain H05)",
            report.split
        ));
    }
    let mut takeovers = report.takeovers_ms.clone();
    takeovers.sort_unstable();
    if let (Some(median), Some(most)) = (takeovers.get(takeovers.len() / 2), takeovers.last()) {
        out::line(format_args!(
            "A dead master's slots took writes again {median} ms after the node timeout in the median, {most} ms at most."
        ));
    }
    let mut gaps: Vec<u128> = report.gaps_elsewhere.iter().map(Duration::as_millis).collect();
    gaps.sort_unstable();
    if let (Some(median), Some(most)) = (gaps.get(gaps.len() / 2), gaps.last()) {
        out::line(format_args!(
            "The longest gap between writes to another shard meanwhile was {median} ms in the median, {most} ms at most."
        ));
    }
    report.violations.iter().take(10).for_each(|v| out::line(format_args!("VIOLATED: {v}")));
}

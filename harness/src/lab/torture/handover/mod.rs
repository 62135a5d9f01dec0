//! Rounds in which every fault strikes a hand-over.
//!
//! An operator starts hand-overs while clients write. Proxies hold the messages of a job at a random
//! step, and the fault begins there. No operator repairs a job afterwards. Keys that were saved before the
//! move must survive every fault, and `judge` says which later changes a fault may cost.
//!
//! A *series* is a number of rounds on one new cluster, whose [`Setup`] follows from its seed. Its traces
//! are replayed at its end.

mod calls;
mod judge;
mod leftovers;
mod moves;
mod round;
mod saved;
mod steady;
mod trap;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub use self::calls::CallCounts;
pub use self::moves::Shape;
use self::round::Round;
pub use self::trap::Phase;
pub(super) use self::trap::Proxies;
use super::evidence::with_views;
use super::{Fault, Plan, Setup};
use crate::lab::cluster::Cluster;
use crate::lab::conform::{Coverage, conform};
use crate::lab::history::Excused;
use crate::lab::random::Random;

/// The number of rounds of a series. It limits the size of the traces, and gives each setup its turn.
const SERIES_ROUNDS: u64 = 10;

/// What happened in some rounds with hand-overs.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Summary {
    /// The number of finished rounds, by their fault and the phase in which it began.
    pub rounds: BTreeMap<(Fault, Phase), u64>,
    /// For each shape of a round, how many of its moves took place, and how many did not.
    pub moves: BTreeMap<Shape, [u64; 2]>,
    /// The number of finished rounds in each kind of cluster.
    pub setups: BTreeMap<Setup, u64>,
    /// What has happened to the calls on the bus.
    pub calls: CallCounts,
    /// The number of keys that were saved before a round, and compared after it.
    pub saved_keys: usize,
    /// The number of snapshots and rewrites that an operator has begun during a job.
    pub files_written: usize,
    /// The number of rounds after whose jobs all nodes crashed.
    pub crashes_afterwards: u64,
    /// The number of acknowledged appends to large lists that were to move.
    pub appends: usize,
    /// The number of acknowledged writes and deletions.
    pub changes: usize,
    /// The number of changes that all replicas of their master had confirmed.
    pub confirmed: usize,
    /// The number of masters that were replaced without their consent.
    pub replaced: usize,
    /// What these masters have lost, and nodes that crashed with snapshots.
    pub excused: Excused,
    /// The number of steps that were replayed through the model.
    pub steps: u64,
    /// The rules that these steps have exercised.
    pub coverage: Coverage,
    /// All violations, differences from the model, and reasons why a cluster did not recover.
    pub violations: Vec<String>,
}

impl Summary {
    fn add(&mut self, other: Self) {
        other.rounds.into_iter().for_each(|(kind, n)| *self.rounds.entry(kind).or_default() += n);
        for (shape, [moved, stayed]) in other.moves {
            let sum = self.moves.entry(shape).or_default();
            *sum = [sum[0] + moved, sum[1] + stayed];
        }
        other.setups.into_iter().for_each(|(setup, n)| *self.setups.entry(setup).or_default() += n);
        self.calls.add(other.calls);
        self.saved_keys += other.saved_keys;
        self.files_written += other.files_written;
        self.crashes_afterwards += other.crashes_afterwards;
        self.appends += other.appends;
        self.changes += other.changes;
        self.confirmed += other.confirmed;
        self.replaced += other.replaced;
        self.excused.add(other.excused);
        self.steps += other.steps;
        self.coverage.add(&other.coverage);
        self.violations.extend(other.violations);
    }
}

/// Runs the rounds of `plan` on up to `clusters` clusters at a time.
/// The series have the seeds from [`Plan::seed`] on, and each one ends with its
/// first violation. `told` receives a line for each round. `ended` receives the seed of each series, its
/// result and its nodes, which have ended.
///
/// # Errors
/// When a cluster cannot be started, or `ended` fails.
pub fn run(
    tool: &Path,
    plan: &Plan,
    clusters: usize,
    told: impl Fn(&str) + Sync,
    ended: impl Fn(u64, &Summary, &Cluster) -> io::Result<()> + Sync,
) -> io::Result<Summary> {
    let (begun, next, all) = (Instant::now(), AtomicU64::new(0), Mutex::new(Summary::default()));
    let work = || loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let rounds = plan.rounds.saturating_sub(number.saturating_mul(SERIES_ROUNDS)).min(SERIES_ROUNDS);
        let time = plan.time.saturating_sub(begun.elapsed());
        if rounds == 0 || time.is_zero() {
            return Ok(());
        }
        let part = Plan { seed: plan.seed.wrapping_add(number), rounds, time, ..plan.clone() };
        let (summary, cluster) = series(tool, &part, &told)?;
        ended(part.seed, &summary, &cluster)?;
        all.lock().unwrap_or_else(std::sync::PoisonError::into_inner).add(summary);
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..clusters.max(1)).map(|_| scope.spawn(work)).collect();
        let failed = |_| Err(io::Error::other("a series has panicked"));
        threads.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(failed))
    })?;
    Ok(all.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner))
}

fn series(tool: &Path, plan: &Plan, told: &dyn Fn(&str)) -> io::Result<(Summary, Cluster)> {
    let (begun, mut random) = (Instant::now(), Random::new(plan.seed));
    let among = plan.possible_faults();
    let setup = Setup::of_seed(plan.seed, &among);
    // Outages are drawn twice as often, because only they make a whole shard start from its files.
    let outages = among.iter().filter(|fault| fault.is_outage());
    let among: Vec<Fault> = among.iter().chain(outages).copied().filter(|it| setup.admits(*it)).collect();
    let mut cluster = setup.start(tool, plan.node_timeout_ms)?;
    let proxies = Proxies::before(&mut cluster)?;
    let mut summary = Summary::default();
    for number in 1..=plan.rounds {
        if begun.elapsed() >= plan.time || !summary.violations.is_empty() {
            break;
        }
        let fault = among[random.below(among.len() as u64) as usize];
        let (since, mut what) = (Instant::now(), format!("{fault:?}"));
        let round = Round {
            tool,
            cluster: &mut cluster,
            setup,
            proxies: &proxies,
            // What a round draws depends on its races, so each round has numbers of its own.
            random: Random::new(random.bits()),
            node_timeout_ms: plan.node_timeout_ms,
            ends_with_crash: random.below(3) == 0 && among.contains(&Fault::AllNodesKilled),
            summary: &mut summary,
            what: &mut what,
        };
        let result = round.run(fault);
        let name = format!("seed {}, {setup}, round {number} ({what})", plan.seed);
        summary.violations.extend(result.err().map(|e| with_views(&cluster, number, &e).to_string()));
        summary.violations.iter_mut().for_each(|text| *text = format!("{name}: {text}"));
        let (seconds, violations) = (since.elapsed().as_secs_f64(), summary.violations.len());
        told(&format!("{name}: {seconds:.1} s, {violations} violations"));
    }
    summary.calls = proxies.trap.calls().counts;
    for node in &mut cluster.nodes {
        // After an error a node may be paused or dead.
        if node.resume().and_then(|()| node.terminate()).is_err() {
            node.kill();
        }
    }
    let problems = match conform(&cluster.traces()?) {
        Ok(replayed) => {
            (summary.steps, summary.coverage) = (replayed.steps, replayed.coverage);
            replayed.violations
        }
        Err(difference) => vec![format!("a trace differs from the model: {difference}")],
    };
    summary.violations.extend(problems.iter().map(|text| format!("seed {}: {text}", plan.seed)));
    Ok((summary, cluster))
}

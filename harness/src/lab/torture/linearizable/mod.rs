//! Rounds of faults in a cluster with `cluster-linearizable`. No loss is excused.
//!
//! In each round clients use a register, a counter and a queue in each of four slots, while one fault
//! strikes. In every second round a slot is handed over meanwhile, or foreign tools move it all the time. `porcupine-rs` judges the history of each
//! object, and the gaps between the writes of a probe judge availability.

mod clients;
mod faults;
mod habits;
mod history;
mod network;
mod operator;
mod partition;
mod rig;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub use self::clients::{Client, tag_of};
use self::clients::{OBJECTS, Work};
pub use self::faults::Fault;
use self::faults::Strike;
pub use self::network::{Network, Traffic};
use self::operator::Operator;
pub use self::operator::Runs;
pub use self::partition::lost_in_partition;
use self::rig::last_slot;
pub use self::rig::{Rig, SHARDS, Shape, first_slot};
use super::rounds::in_parallel;
use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, wait_for};
use crate::lab::conform::conform;
use crate::lab::random::Random;

/// The number of rounds on one cluster.
const SERIES_ROUNDS: u64 = 21;
/// The slot that moves.
const MOVING_SLOT: u16 = 0;
const READ_LIMIT: Duration = Duration::from_secs(10);

/// The sizes of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of the first series of rounds. The next ones count on from it.
    pub seed: u64,
    /// The greatest number of rounds.
    pub rounds: u64,
    /// No round begins after this time.
    pub time: Duration,
    /// The faults, or none for all of them.
    pub faults: Vec<Fault>,
    /// How many clusters run at the same time.
    pub clusters: u8,
    /// The seed of a series replaces the number of replicas and `appendfsync`.
    pub shape: Shape,
    /// The programs such as `redis-cli` that reshard and run `fix`, if any.
    pub tools: Vec<PathBuf>,
    /// Whether each cluster has the `appendfsync` of the shape. Otherwise its seed chooses one.
    pub keeps_appendfsync: bool,
}

/// What some rounds have shown.
#[derive(Debug, Default)]
pub struct Summary {
    /// For each fault: its rounds, and the longest time for which a slot took no write in them.
    pub rounds: BTreeMap<Fault, (u64, Duration)>,
    /// The requests in the histories.
    pub requests: usize,
    /// The writes among them that got INDOUBT or no reply.
    pub in_doubt: usize,
    /// The hand-overs that were begun, and those that moved their slot.
    pub handovers: (u64, u64),
    /// The runs of those programs.
    pub tools: Runs,
    /// The steps of the nodes that were replayed through the model.
    pub steps: u64,
    /// The histories that are not linearizable, and the keys that have changed by themselves.
    pub illegal: Vec<String>,
    /// The outages that were longer than two node timeouts, and the writes that ran twice after a timeout.
    pub late: Vec<String>,
    /// The clusters that did not recover, and the traces that differ from the model.
    pub failures: Vec<String>,
}

impl Summary {
    /// Returns all that was not as expected.
    pub fn violations(&self) -> impl Iterator<Item = &String> {
        self.illegal.iter().chain(&self.failures).chain(&self.late)
    }

    fn count(&mut self, fault: Fault, (rounds, outage): (u64, Duration)) {
        let sum = self.rounds.entry(fault).or_default();
        *sum = (sum.0 + rounds, sum.1.max(outage));
    }

    fn add(mut self, other: Self) -> Self {
        other.rounds.into_iter().for_each(|(fault, counts)| self.count(fault, counts));
        self.requests += other.requests;
        self.in_doubt += other.in_doubt;
        self.handovers = (self.handovers.0 + other.handovers.0, self.handovers.1 + other.handovers.1);
        self.tools += other.tools;
        self.steps += other.steps;
        self.illegal.extend(other.illegal);
        self.late.extend(other.late);
        self.failures.extend(other.failures);
        self
    }
}

/// Runs the rounds with nodes of `tool`. `told` gets a line for each round. `ended` gets the seed of each
/// series, its result, and its nodes, which have ended.
///
/// # Errors
/// When a cluster cannot be started, or `ended` fails.
pub fn run(
    tool: &Path,
    plan: &Plan,
    told: impl Fn(&str) + Sync,
    ended: impl Fn(u64, &Summary, &Cluster) -> io::Result<()> + Sync,
) -> io::Result<Summary> {
    let begun = Instant::now();
    let goes_on = || begun.elapsed() < plan.time;
    let numbers = (0..plan.rounds.div_ceil(SERIES_ROUNDS)).take_while(|_| goes_on());
    let all = in_parallel(plan.clusters, numbers, |number| {
        let seed = plan.seed.wrapping_add(number);
        let varied = ["everysec", "auto", "always"][(seed % 3) as usize];
        let appendfsync = if plan.keeps_appendfsync { plan.shape.appendfsync } else { varied };
        let shape = Shape { appendfsync, replicas: 1 + usize::from(seed % 5 == 4), ..plan.shape };
        let (rig, random) = (Rig::start(tool, shape)?, Random::new(seed));
        let mut series =
            Series { rig, random, tools: &plan.tools, settled: BTreeMap::new(), summary: Summary::default() };
        let mut due = Vec::new();
        for round in 1..=SERIES_ROUNDS.min(plan.rounds - number * SERIES_ROUNDS) {
            if !goes_on() || !series.summary.illegal.is_empty() || !series.summary.failures.is_empty() {
                break;
            }
            if due.is_empty() {
                due = Vec::from(if plan.faults.is_empty() {
                    clap::ValueEnum::value_variants()
                } else {
                    &plan.faults[..]
                });
            }
            let fault = due.swap_remove(series.random.below(due.len() as u64) as usize);
            let name = format!("seed {seed}, round {round} ({fault:?})");
            match series.round(round, fault, &name) {
                Ok(outage) => told(&format!("{name}: the longest outage took {} ms", outage.as_millis())),
                Err(e) => series.summary.failures.push(format!("{name}: {}", series.rig.explain(e))),
            }
        }
        series.replay(seed)?;
        ended(seed, &series.summary, &series.rig.cluster)?;
        Ok(series.summary)
    })?;
    Ok(all.into_iter().fold(Summary::default(), Summary::add))
}

struct Series<'a> {
    rig: Rig,
    tools: &'a [PathBuf],
    random: Random,
    /// The counters and queues of finished rounds, each with its content.
    settled: BTreeMap<String, Value>,
    summary: Summary,
}

impl Series<'_> {
    /// Runs one round, and returns its longest outage.
    fn round(&mut self, number: u64, fault: Fault, name: &str) -> io::Result<Duration> {
        let slots = (0..SHARDS).map(last_slot).chain([MOVING_SLOT]);
        let excuses_repeats = fault.may_silence_master() || !self.rig.shape.is_on;
        let works: Vec<Work> = slots.map(|slot| Work::new(slot, number, excuses_repeats)).collect();
        let stops = AtomicBool::new(false);
        let struck = std::thread::scope(|scope| {
            works.iter().for_each(|work| work.start(scope, &self.rig, &mut self.random, &stops));
            let struck = self.strike(fault, &|time| works.iter().all(|work| work.is_served_since(time)));
            stops.store(true, Ordering::Relaxed);
            struck
        });
        let mut client = Client::new(&self.rig, 0, READ_LIMIT);
        let read =
            struck.and_then(|span| works.iter().try_for_each(|it| it.read_all(&mut client)).map(|()| span));
        works.iter().for_each(|work| self.judge(work, name));
        let (from, to) = read?;
        for (key, value) in &self.settled {
            if content(&mut client, key)? != *value {
                self.summary.illegal.push(format!("{name}: the key {key} of an earlier round has changed"));
            }
        }
        for key in works.iter().flat_map(|work| work.keys().into_iter().skip(1)) {
            let value = content(&mut client, &key)?;
            self.settled.insert(key, value);
        }
        let outage = works.iter().map(|work| work.longest_gap(from, to)).max().unwrap_or_default();
        self.summary.count(fault, (1, outage));
        if fault.limits_outage() && outage > 2 * Duration::from_millis(self.rig.shape.node_timeout_ms) {
            self.summary.late.push(format!("{name}: a slot took no write for {} ms", outage.as_millis()));
        }
        Ok(outage)
    }

    /// Strikes, and waits until the cluster has recovered. Returns when the fault began, and that time.
    fn strike(
        &mut self,
        fault: Fault,
        is_served: &dyn Fn(Instant) -> bool,
    ) -> io::Result<(Instant, Instant)> {
        let wait_served = || {
            let now = Instant::now();
            wait_for("all slots are served", || Ok(is_served(now)))
        };
        wait_served()?;
        let shards =
            (0..SHARDS).map(|it| self.rig.shard_of(last_slot(it), 0)).collect::<io::Result<Vec<_>>>()?;
        let (mut shard, mut target, begun) =
            (self.random.below(SHARDS as u64) as usize, None, Instant::now());
        if self.random.below(2) == 0 {
            let owner = self.rig.shard_of(MOVING_SLOT, 0)?[0];
            let source = shards.iter().position(|it| it[0] == owner).unwrap_or(0);
            let to = (source + 1 + self.random.below(2) as usize) % SHARDS;
            let name = self.rig.network.name(shards[to][0]);
            let command = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {MOVING_SLOT} {MOVING_SLOT} NODE {name}");
            target = self.rig.node(owner).ask(&command).ok().map(|_| to);
            shard = [source, to][self.random.below(2) as usize];
            // A small hand-over takes some tens of milliseconds.
            std::thread::sleep(Duration::from_micros(self.random.below(40_000)));
        }
        let (operator, stops) =
            (Operator::new(self.tools, &self.rig, self.random.bits()), AtomicBool::new(false));
        let (struck, runs) = std::thread::scope(|scope| {
            let working = scope.spawn(|| operator.work(&stops));
            if !self.tools.is_empty() {
                std::thread::sleep(Duration::from_millis(self.random.below(500)));
            }
            let struck =
                Strike { rig: &mut self.rig, random: &mut self.random, shards, is_served }.run(fault, shard);
            self.rig.network.heal(self.random.below(2) == 0);
            stops.store(true, Ordering::Relaxed);
            (struck, working.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        });
        self.summary.tools += runs?;
        struck?;
        wait_served()?;
        operator::close_slots(self.tools, &self.rig)?;
        self.rig.wait_ready()?;
        self.rig.cluster.wait("each master has its replicas again", |_| {
            let is_whole = |shard| {
                Ok::<_, io::Error>(
                    self.rig.shard_of(last_slot(shard), 0)?.len() == 1 + self.rig.shape.replicas,
                )
            };
            (0..SHARDS).try_fold(true, |all, shard| Ok(all && is_whole(shard)?))
        })?;
        self.rig.wait_ready()?;
        if let Some(to) = target.filter(|_| self.tools.is_empty()) {
            let has_moved = self.rig.shard_of(MOVING_SLOT, 0)?[0] == self.rig.shard_of(last_slot(to), 0)?[0];
            let (all, moved) = self.summary.handovers;
            self.summary.handovers = (all + 1, moved + u64::from(has_moved));
        }
        Ok((begun, Instant::now()))
    }

    fn judge(&mut self, work: &Work, name: &str) {
        for (history, key) in work.histories.iter().zip(work.keys()).take(OBJECTS.len()) {
            let history = history.lock().unwrap_or_else(PoisonError::into_inner);
            self.summary.requests += history.len();
            self.summary.in_doubt += history.iter().filter(|entry| entry.reply.is_none()).count();
            if let Some(why) = history::judge(&history) {
                self.summary.illegal.push(format!("{name}: {key}: {why}"));
            } else if history::has_double_write(&history) {
                self.summary
                    .late
                    .push(format!("{name}: {key}: a write ran twice, because its reply was late"));
            }
        }
    }

    /// Ends the nodes, and replays their traces.
    fn replay(&mut self, seed: u64) -> io::Result<()> {
        self.rig.cluster.nodes.iter_mut().for_each(crate::lab::cluster::Node::kill);
        let traces = self.rig.cluster.traces()?;
        let problems = match conform(&traces) {
            _ if traces.is_empty() => Vec::new(),
            Ok(replayed) => {
                self.summary.steps = replayed.steps;
                replayed.violations
            }
            Err(difference) => vec![format!("a trace differs from the model: {difference}")],
        };
        self.summary.failures.extend(problems.iter().map(|text| format!("seed {seed}: {text}")));
        Ok(())
    }
}

fn content(client: &mut Client, key: &str) -> io::Result<Value> {
    match key.ends_with("queue") {
        true => client.insist(&["LRANGE", key, "0", "-1"]),
        false => client.insist(&["GET", key]),
    }
}

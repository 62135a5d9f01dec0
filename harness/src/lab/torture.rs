//! Injects faults into a cluster of real nodes, round after round, while clients write.
//!
//! In each round clients record what they do and see, while a fault happens and slots may move.
//! Then the cluster is repaired, every key is read, and the history of each key is checked
//! ([`crate::lab::history`]). A write that a replica had confirmed (`WAIT 1`) must not be lost. A write
//! that only the master had acknowledged may be lost if that master was replaced without its
//! consent, because replication is asynchronous. Such losses are counted.

mod changes;
pub mod commands;
mod evidence;
mod fault;
pub mod handover;
pub mod linearizable;
pub mod movers;
mod operator;
mod outage;
mod repair;
mod revived;
mod rounds;
mod setup;
mod strain;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use slotproof_model::key_slot;

use self::evidence::with_views;
pub use self::fault::Fault;
use self::fault::{Striker, Struck};
use self::repair::{healed, repair};
pub use self::setup::{Files, Setup};
use crate::admin::manager::ranges;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node, Process, wait_for};
use crate::lab::gate::{Gate, gates_before};
use crate::lab::history::{Excused, Verdict, check};
use crate::lab::load::{Load, Plan as LoadPlan, Record, key_name};
use crate::lab::random::Random;
use crate::lab::roles::RoleWatch;

/// The number of masters.
const SHARDS: usize = 3;
/// The number of clients that read and write at the same time.
const CLIENTS: u32 = 4;
/// The number of keys. Some of them are in the slots that move.
const KEYS: u32 = 3000;
/// The number of slots that move in a round. They take long enough that a fault can strike meanwhile.
const SLOTS_MOVED: usize = 1000;
/// On average, a client waits for a replica after one of this number of changes.
const CONFIRM_ONE_OF: u64 = 4;

/// The sizes of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of the random choice of faults and their times.
    pub seed: u64,
    /// The time after which no new round starts.
    pub time: Duration,
    /// The greatest number of rounds.
    pub rounds: u64,
    /// `cluster-node-timeout`, in milliseconds.
    pub node_timeout_ms: u64,
    /// The faults that may happen. If it is empty, all may.
    pub faults: Vec<Fault>,
}

/// What happened in a run.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of finished rounds for each fault.
    pub rounds: BTreeMap<Fault, u64>,
    /// The number of acknowledged writes and deletions.
    pub changes: usize,
    /// The number of reads that saw a possible value.
    pub reads: usize,
    /// The number of changes that a replica had confirmed.
    pub confirmed: usize,
    /// Losses after failovers that are excused, because replication is asynchronous.
    pub excused: Excused,
    /// The number of masters that were replaced without their consent.
    pub replaced: usize,
    /// The number of rounds in which slots moved.
    pub moves: u64,
    /// The number of shards that had two masters after a failover, and were joined again. Their
    /// replica had not heard of the last slots of its master (hazards H05 and H37).
    pub split: usize,
    /// For each killed master, the time until another node accepted writes to its slots. In
    /// milliseconds, minus the node timeout.
    pub takeovers_ms: Vec<i64>,
    /// For each killed master, the longest time in which another shard accepted no write.
    pub gaps_elsewhere: Vec<Duration>,
    /// The number of deleted keys that came back after the source of a move had died while its replica
    /// stood still, or after its target had died.
    pub revived: usize,
    /// All violations, one sentence each.
    pub violations: Vec<String>,
    /// The trace files of the nodes.
    pub traces: Vec<PathBuf>,
}

impl Report {
    fn add(&mut self, verdict: Verdict, at: &str) {
        self.changes += verdict.writes + verdict.deletions;
        self.reads += verdict.reads;
        self.confirmed += verdict.confirmed;
        self.excused.add(verdict.excused);
        self.violations.extend(verdict.violations.iter().map(|v| format!("{at}: {v}")));
    }
}

impl Plan {
    /// Returns the faults that may happen. Only Linux can fill the disk of another process.
    fn possible_faults(&self) -> Vec<Fault> {
        let is_possible = |it: &Fault| cfg!(target_os = "linux") || *it != Fault::DiskFull;
        match &self.faults[..] {
            [] => Fault::value_variants().iter().copied().filter(is_possible).collect(),
            chosen => chosen.to_vec(),
        }
    }
}

/// Runs rounds with nodes of `tool` (the program `slotproof`). `told` receives a line for each round.
/// Also returns the nodes, which have ended. Their traces and logs are there until they are dropped.
///
/// # Errors
/// When a node does not start, the cluster does not recover, or the plan has only faults for hand-overs.
pub fn run(tool: &Path, plan: &Plan, mut told: impl FnMut(&str)) -> io::Result<(Report, Cluster)> {
    let among = Vec::from_iter(plan.possible_faults().into_iter().filter(|it| !it.is_outage()));
    if among.is_empty() {
        return Err(io::Error::other("these faults strike only hand-overs: add --handovers"));
    }
    let mut cluster = Setup::PLAIN.start(tool, plan.node_timeout_ms)?;
    let gates = gates_before(&mut cluster)?;
    let mut report = Report::default();
    let (begun, mut random) = (Instant::now(), Random::new(plan.seed));
    for round in 1..=plan.rounds {
        if begun.elapsed() >= plan.time {
            break;
        }
        let fault = among[random.below(among.len() as u64) as usize];
        let moves = random.below(3) == 0 || fault == Fault::ReplicaStalled;
        let name = format!("round {round} ({fault:?}{})", if moves { ", slots move" } else { "" });
        let mut this =
            Round { tool, gates: &gates, random: &mut random, node_timeout_ms: plan.node_timeout_ms };
        let verdict = this.run(&mut cluster, &mut report, fault, moves);
        report.add(verdict.map_err(|e| with_views(&cluster, round, &e))?, &name);
        *report.rounds.entry(fault).or_default() += 1;
        told(&format!(
            "{name}: {} changes, {} confirmed, {} lost as the guarantees allow, {} violations",
            report.changes,
            report.confirmed,
            report.excused.changes,
            report.violations.len()
        ));
    }
    cluster.nodes.iter_mut().try_for_each(|node| node.terminate().map(drop))?;
    report.traces = cluster.traces()?;
    Ok((report, cluster))
}

/// Runs the tool, and fails with its output unless the change is complete. Status 3 says that it is,
/// and that a fault may have cost data. The history of the clients decides that.
fn finished(tool: &Path, words: &[String]) -> io::Result<()> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let out = crate::lab::tools::run(&tool.to_string_lossy(), &words, "", Duration::from_secs(120))?;
    if out.status.code() == Some(3) { Ok(()) } else { out.success().map(drop) }
}

/// Returns whether a node is a master, and whether it is connected to a master.
fn role(node: &Node) -> io::Result<(bool, bool)> {
    let info = node.ask("INFO replication")?.text().unwrap_or_default();
    Ok((info.contains("role:master"), info.contains("master_link_status:up")))
}

/// Returns the positions of all masters or of all replicas.
fn with_role(cluster: &Cluster, masters: bool) -> io::Result<Vec<usize>> {
    let mut found = Vec::new();
    for (at, node) in cluster.nodes.iter().enumerate() {
        if role(node)?.0 == masters {
            found.push(at);
        }
    }
    Ok(found)
}

/// The parameters of a round.
struct Round<'a> {
    tool: &'a Path,
    gates: &'a [Gate],
    random: &'a mut Random,
    node_timeout_ms: u64,
}

impl Round<'_> {
    /// Injects a fault while clients work, repairs the cluster, and checks what the clients have
    /// seen.
    fn run(
        &mut self,
        cluster: &mut Cluster,
        report: &mut Report,
        fault: Fault,
        moves: bool,
    ) -> io::Result<Verdict> {
        healed(cluster)?;
        let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
        let way = if moves { self.way(cluster)? } else { None };
        let hot = way.as_ref().map_or(Vec::new(), |way| way.keys.clone());
        let plan = LoadPlan {
            keys: KEYS,
            clients: CLIENTS,
            value_bytes: 16,
            hot: hot.clone(),
            confirm_one_of: CONFIRM_ONE_OF,
            seed: self.random.bits(),
        };
        let load = Load::new(plan, nodes.clone());
        let mut record = every_key(|| load.fill())?;
        let roles = RoleWatch::start(&nodes, load.epoch());
        let running = load.start()?;
        let moving = way.as_ref().map_or(Vec::new(), |way| way.masters.to_vec());
        let operator = way.map(|way| way.start(self.tool)).transpose()?;
        report.moves += u64::from(operator.is_some());
        let mut striker = Striker {
            tool: self.tool,
            cluster,
            gates: self.gates,
            random: self.random,
            node_timeout_ms: self.node_timeout_ms,
            moving: &moving,
            proxies: None,
        };
        let Struck { takeover, handed_over, emptied, has_stale_source, written, mut violations } =
            striker.strike(fault)?;
        let seen = running.finish()?;
        record.operations.extend(seen.operations);
        drop(operator);
        report.split += repair(self.tool, cluster)?;
        record.operations.extend(every_key(|| load.read_all())?.operations);
        let mut failovers = roles.finish()?;
        if let Some(master) = handed_over {
            failovers.replaced.remove(&(master as u16));
        }
        report.replaced += failovers.replaced.len();
        if let Some((master, when)) = emptied {
            failovers.replaced.insert(master as u16);
            failovers.promotions.push((master as u16, (when - load.epoch()).as_nanos() as u64));
        }
        if let Some((key, value)) = written
            && Client::new(&nodes)?.call(key.as_bytes(), &["GET", &key]).done()?.text() != Some(value)
        {
            violations.push(format!("the write of a script to {key} was answered OK, and is lost"));
        }
        report.violations.extend(violations.iter().map(|text| format!("{fault:?}: {text}")));
        let late = |took: Duration| took.as_millis() as i64 - self.node_timeout_ms as i64;
        report.takeovers_ms.extend(takeover.map(|it| late(it.took)));
        report.gaps_elsewhere.extend(takeover.map(|it| it.gap_elsewhere));
        if has_stale_source {
            report.revived += revived::excuse(&mut record.operations, &hot, &failovers);
        } else if let (&[source, target], Fault::MasterKilled) = (&moving[..], fault)
            && failovers.replaced.contains(&(target as u16))
        {
            let keys = revived::last_deleted_at(source as u16, &record.operations, &hot);
            report.revived += revived::excuse(&mut record.operations, &keys, &failovers);
        }
        Ok(check(record.operations, &failovers))
    }

    /// Chooses two masters at random, between which slots move. Returns `None` if it chose one
    /// master twice, or a source with too few slots.
    fn way(&mut self, cluster: &Cluster) -> io::Result<Option<Way>> {
        let masters = with_role(cluster, true)?;
        let mut draw = || masters[self.random.below(masters.len() as u64) as usize];
        let (from, to) = (draw(), draw());
        if from == to {
            return Ok(None);
        }
        let source = cluster.nodes[from].id()?;
        let view = cluster.nodes[from].view()?;
        let owned = view.iter().find(|n| n.id == source).map_or(String::new(), |n| n.slots.join(","));
        // The operator moves the lowest slots of a master.
        let slots = ranges(&owned).unwrap_or_default();
        // A master that gives away all its slots becomes a replica.
        if slots.len() <= SLOTS_MOVED {
            return Ok(None);
        }
        let slots = &slots[..SLOTS_MOVED];
        let keys =
            (0..KEYS).filter(|key| slots.contains(&key_slot(key_name(*key).as_bytes()).into())).collect();
        let (entry, target) = (cluster.nodes[to].address(), cluster.nodes[to].id()?);
        Ok(Some(Way { entry, source, target, masters: [from, to], keys }))
    }
}

/// Slots that move from one master to another.
struct Way {
    entry: String,
    source: String,
    target: String,
    /// The positions of the source and of the target.
    masters: [usize; 2],
    /// The keys in these slots.
    keys: Vec<u32>,
}

impl Way {
    /// Starts an operator. It is killed when the returned process is dropped.
    fn start(&self, tool: &Path) -> io::Result<Process> {
        let mut command = Command::new(tool);
        command.args(["cluster", "reshard", &self.entry, "--from", &self.source, "--to", &self.target]);
        // A plan would take the time in which the fault is to strike.
        command.args(["--slots", &SLOTS_MOVED.to_string(), "--yes", "--no-plan"]);
        command.args(["--migration", "key-by-key"]);
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Process(child))
    }
}

/// Writes or reads every key. On a busy machine a healthy node may be replaced meanwhile. Then all
/// keys are written or read again.
fn every_key(work: impl Fn() -> io::Result<Record>) -> io::Result<Record> {
    let mut record = None;
    wait_for("every key has its turn", || {
        record = Some(work()?);
        Ok(true)
    })?;
    record.ok_or_else(|| io::Error::other("no key had its turn"))
}

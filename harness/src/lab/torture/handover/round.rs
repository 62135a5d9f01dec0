//! One round with hand-overs.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use slotproof_model::key_slot;

use super::calls::Noise;
use super::judge::Excuses;
use super::moves::Moves;
use super::saved::SavedKeys;
use super::trap::Proxies;
use super::{Phase, Summary, leftovers, steady};
use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, Node, wait_for};
use crate::lab::history::{Failovers, Operation, What};
use crate::lab::load::{Load, Plan as LoadPlan, key_name};
use crate::lab::random::Random;
use crate::lab::roles::RoleWatch;
use crate::lab::torture::fault::{Striker, Struck};
use crate::lab::torture::{CLIENTS, CONFIRM_ONE_OF, Fault, Files, Setup, every_key, role};

const KEYS: u32 = 640;
/// The pause of a client before each request, so that several clusters can share a processor.
const CLIENT_PAUSE: Duration = Duration::from_millis(15);
/// The longest delay of a call, in node timeouts. It is longer than a node waits for a decision.
const CALL_DELAY: u64 = 6;

/// The parameters of a round.
pub(super) struct Round<'a> {
    pub(super) tool: &'a Path,
    pub(super) cluster: &'a mut Cluster,
    pub(super) setup: Setup,
    pub(super) proxies: &'a Proxies,
    pub(super) random: Random,
    pub(super) node_timeout_ms: u64,
    /// Whether all nodes crash when the jobs have ended.
    pub(super) ends_with_crash: bool,
    /// Gets the results.
    pub(super) summary: &'a mut Summary,
    /// Gets a description of the round.
    pub(super) what: &'a mut String,
}

impl Round<'_> {
    /// Saves keys, moves them while the fault strikes, and checks what has become of them.
    pub(super) fn run(mut self, fault: Fault) -> io::Result<()> {
        let shards = leftovers::shards_are_whole(self.cluster, self.setup.replicas)?;
        let nodes = self.addresses();
        let moves = Moves::draw(self.cluster, &mut self.random)?;
        let (load, mut saved) = (self.load(&moves), SavedKeys::draw(&moves, &mut self.random));
        let roles = RoleWatch::start(&nodes, load.epoch());
        let mut operations = every_key(|| load.fill())?.operations;
        saved.write(&nodes)?;
        self.save(&shards.concat())?;

        let (running, appender) = (load.start()?, load.client()?);
        let is_steady = self.random.below(2) == 0;
        let is_over = AtomicBool::new(!is_steady);
        let (struck, appends) = std::thread::scope(|scope| {
            let appends = scope.spawn(|| steady::append(appender, &saved.list, load.epoch(), &is_over));
            let struck = self.strike(&moves, fault);
            is_over.store(true, Ordering::Relaxed);
            (struck, appends.join().map_err(|_| io::Error::other("the client that appends has panicked")))
        });
        let ((phase, sources, struck), mut appends) = (struck?, appends?);
        operations.extend(running.finish()?.operations);
        self.check_nodes(&saved)?;
        operations.extend(every_key(|| load.read_all())?.operations);
        let mut client = load.client()?;
        let appended = steady::read(&mut client, &saved.list)?;
        if let Some((key, value)) = &struck.written
            && client.call(key.as_bytes(), &["GET", key]).done()?.text().as_ref() != Some(value)
        {
            self.summary
                .violations
                .push(format!("the write of a script to {key} was answered OK, and is lost"));
        }

        let moved = moves.results(self.cluster)?;
        let carried = moved.iter().filter(|(_, source, _)| sources.contains(source)).cloned().collect();
        let excuses =
            Excuses { shards, moved, carried, ..self.failures(roles.finish()?, &struck, load.epoch()) };
        self.check_history(operations, &excuses);
        let (summary, slot) = (&mut *self.summary, key_slot(saved.list.as_bytes()));
        summary.appends += appends.len();
        appends.retain(|it| !excuses.may_lose(slot, it.node, it.end_ns));
        summary
            .violations
            .extend(steady::fault(&appended, &appends).map(|text| format!("{text}\n  {excuses:?}")));
        summary.violations.extend(struck.violations);
        let [moved, stayed] = summary.moves.entry(moves.shape).or_default();
        *moved += excuses.moved.len() as u64;
        *stayed += moves.jobs() - excuses.moved.len() as u64;
        *summary.rounds.entry((fault, phase)).or_default() += 1;
        *summary.setups.entry(self.setup).or_default() += 1;
        summary.replaced += excuses.failovers.replaced.len();
        summary.saved_keys += saved.count();

        if self.ends_with_crash && self.summary.violations.is_empty() {
            self.crash_afterwards(&mut saved, &load)?;
        }
        saved.delete_large(&nodes)
    }

    fn addresses(&self) -> Vec<String> {
        self.cluster.nodes.iter().map(Node::address).collect()
    }

    fn load(&mut self, moves: &Moves) -> Load {
        let plan = LoadPlan {
            keys: KEYS,
            clients: CLIENTS,
            value_bytes: 16,
            hot: (0..KEYS).filter(|key| moves.has(key_slot(key_name(*key).as_bytes()))).collect(),
            confirm_one_of: if self.setup.replicas == 0 { 0 } else { CONFIRM_ONE_OF },
            seed: self.random.bits(),
        };
        let load = Load::new(plan, self.addresses()).gentle(CLIENT_PAUSE, self.proxies.addresses());
        load.confirmed_by(self.setup.replicas)
    }

    /// Waits until these nodes have all writes so far in their files.
    fn save(&self, nodes: &[u16]) -> io::Result<()> {
        self.replicas_have_all()?;
        if self.setup.files == Files::Snapshots {
            for node in nodes.iter().map(|at| &self.cluster.nodes[usize::from(*at)]) {
                wait_for("a node saves a snapshot", || node.ask("SAVE").map(|_| true))?;
            }
        }
        Ok(())
    }

    /// Waits until the replicas of each master have confirmed all writes so far.
    fn replicas_have_all(&self) -> io::Result<()> {
        let replicas = self.setup.replicas as i64;
        let is_confirmed = |node: &Node| {
            // WAIT covers the stream up to the last command of its own connection.
            let mut connection = node.connect()?;
            connection.ask(&["PING"])?;
            io::Result::Ok(connection.ask(&["WAIT", &replicas.to_string(), "1000"])? == Value::Int(replicas))
        };
        wait_for("the replicas have all writes", || {
            self.cluster.all(|node| Ok(!role(node)?.0 || is_confirmed(node)?))
        })
    }

    /// Starts the jobs, injects the fault at a random step, and waits until the jobs have ended. Also returns
    /// the sources of the jobs that had begun before the fault.
    fn strike(&mut self, moves: &Moves, fault: Fault) -> io::Result<(Phase, Vec<u16>, Struck)> {
        let trap = &self.proxies.trap;
        let step = trap.set(&mut self.random, moves.jobs(), self.setup.replicas > 0);
        let noise = Noise {
            random: Random::new(self.random.bits()),
            max_delay_ms: CALL_DELAY * self.node_timeout_ms,
        };
        let is_noisy = self.random.below(2) == 0;
        trap.calls().noise = is_noisy.then_some(noise);
        let (is_over, cancel_after) = (AtomicBool::new(false), Duration::from_millis(self.random.below(60)));
        let struck = std::thread::scope(|scope| {
            scope.spawn(|| moves.start(&is_over));
            let phase = trap.wait_until_sprung();
            *self.what += &format!(" in {phase:?} at {step:?}, {moves}");
            *self.what += if is_noisy { ", calls disturbed" } else { "" };
            self.write_files();
            scope.spawn(|| moves.cancel(cancel_after));
            let sources = moves.running();
            let struck = self.striker(&moves.masters()).strike(fault);
            is_over.store(true, Ordering::Relaxed);
            struck.map(|struck| (phase, sources, struck))
        })?;
        leftovers::no_job_is_open(self.cluster)?;
        Ok(struck)
    }

    fn striker<'a>(&'a mut self, moving: &'a [usize]) -> Striker<'a> {
        Striker {
            tool: self.tool,
            cluster: self.cluster,
            gates: &self.proxies.gates,
            random: &mut self.random,
            node_timeout_ms: self.node_timeout_ms,
            moving,
            proxies: Some(self.proxies),
        }
    }

    /// Lets some nodes replace their files in the middle of the jobs. A node that is saving refuses.
    fn write_files(&mut self) {
        let command = if self.setup.files == Files::Snapshots { "SAVE" } else { "BGREWRITEAOF" };
        let chosen = self.cluster.nodes.iter().enumerate().filter(|_| self.random.below(4) == 0);
        let written: Vec<usize> = std::thread::scope(|scope| {
            let threads: Vec<_> =
                chosen.map(|(at, node)| scope.spawn(move || node.ask(command).map(|_| at))).collect();
            threads.into_iter().filter_map(|thread| thread.join().ok()?.ok()).collect()
        });
        self.summary.files_written += written.len();
        if !written.is_empty() {
            *self.what += &format!(", {command} at {written:?}");
        }
    }

    /// Checks that the cluster has come back without an operator, and has the saved keys once.
    fn check_nodes(&mut self, saved: &SavedKeys) -> io::Result<()> {
        leftovers::shards_are_whole(self.cluster, self.setup.replicas)?;
        leftovers::no_job_is_open(self.cluster)?;
        self.replicas_have_all()?;
        self.summary.violations.extend(saved.check(self.cluster, 1 + self.setup.replicas)?);
        if self.summary.violations.is_empty() { leftovers::no_copy_stays(self.cluster) } else { Ok(()) }
    }

    /// Returns the failovers and the restarts since `epoch` that may have cost changes.
    fn failures(&self, mut failovers: Failovers, struck: &Struck, epoch: Instant) -> Excuses {
        failovers.replaced.retain(|node| struck.handed_over != Some(usize::from(*node)));
        let is_behind = |at: usize| match self.setup.files {
            Files::Snapshots => struck.handed_over != Some(at),
            Files::AppendOnly => struck.emptied.is_some_and(|(master, _)| master == at),
        };
        let behind = self.cluster.nodes.iter().enumerate().filter(|(at, _)| is_behind(*at));
        let restart = |(at, node): (usize, &Node)| {
            Some((at as u16, node.started.checked_duration_since(epoch)?.as_nanos() as u64))
        };
        Excuses { failovers, restarts: behind.filter_map(restart).collect(), ..Excuses::default() }
    }

    fn check_history(&mut self, mut operations: Vec<Operation>, excuses: &Excuses) {
        let summary = &mut *self.summary;
        summary.confirmed += operations.iter().filter(|o| matches!(o.what, What::Confirmed(_))).count();
        operations.sort_by_key(|o| (o.key, o.start_ns));
        for history in operations.chunk_by(|a, b| a.key == b.key) {
            let verdict = excuses.check(history);
            // The first value is not counted.
            summary.changes += (verdict.writes + verdict.deletions).saturating_sub(1);
            summary.excused.add(verdict.excused);
            let second = excuses
                .second_writer(history)
                .map(|it| format!("node {} has changed {} after its move", it.node, key_name(it.key)));
            if let Some(violation) = second.or(verdict.violations.first().map(ToString::to_string)) {
                let show =
                    |o: &Operation| format!("{:?} at node {}, {} ms", o.what, o.node, o.start_ns / 1_000_000);
                let history = history.iter().map(show).collect::<Vec<_>>().join("; ");
                summary.violations.push(format!("{violation}\n  {excuses:?}\n  its history: {history}"));
            }
        }
    }

    /// Kills all nodes after they have forgotten their records, so that only their files have the move.
    /// Before that, the owner of the large collections may delete them, and its shard alone saves.
    fn crash_afterwards(&mut self, saved: &mut SavedKeys, load: &Load) -> io::Result<()> {
        if self.random.below(3) == 0 {
            *self.what += ", then a saved deletion";
            saved.delete_large(&self.addresses())?;
            let mut shards = leftovers::shards_are_whole(self.cluster, self.setup.replicas)?;
            let owner = load.client()?.owner(saved.list.as_bytes());
            shards.retain(|nodes| owner.is_none_or(|owner| nodes.contains(&(owner as u16))));
            self.save(&shards.concat())?;
        }
        *self.what += ", then a crash of all nodes";
        self.striker(&[]).outage(Fault::AllNodesKilled)?;
        self.summary.crashes_afterwards += 1;
        self.check_nodes(saved)
    }
}

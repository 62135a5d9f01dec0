//! One round with hand-overs.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use slotproof_model::key_slot;

use super::moves::Moves;
use super::trap::Proxies;
use super::{Summary, leftovers};
use crate::admin::resp::Value;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node, wait_for};
use crate::lab::history::{Failovers, Operation, What, check_with};
use crate::lab::load::{Load, Plan as LoadPlan, key_name};
use crate::lab::random::Random;
use crate::lab::roles::RoleWatch;
use crate::lab::torture::fault::{Striker, Struck};
use crate::lab::torture::repair::{healed, repair};
use crate::lab::torture::{AnyFault, CLIENTS, CONFIRM_ONE_OF, every_key, role};

const KEYS: u32 = 640;
/// The pause of a client before each request, so that several clusters can share a processor.
const CLIENT_PAUSE: Duration = Duration::from_millis(15);

/// The parameters of a round.
pub(super) struct Round<'a> {
    pub(super) tool: &'a Path,
    pub(super) proxies: &'a Proxies,
    pub(super) random: Random,
    pub(super) node_timeout_ms: u64,
}

impl Round<'_> {
    /// Runs the round, and adds its results to `summary`. `what` gets a description of it.
    pub(super) fn run(
        mut self,
        cluster: &mut Cluster,
        fault: AnyFault,
        summary: &mut Summary,
        what: &mut String,
    ) -> io::Result<()> {
        healed(cluster)?;
        let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
        let moves = Moves::draw(cluster, &mut self.random)?;
        let hot = (0..KEYS).filter(|key| moves.has(key_slot(key_name(*key).as_bytes()))).collect();
        let seed = self.random.bits();
        let plan = LoadPlan {
            keys: KEYS,
            clients: CLIENTS,
            value_bytes: 16,
            hot,
            confirm_one_of: CONFIRM_ONE_OF,
            seed,
        };
        let load = Load::new(plan, nodes.clone()).gentle(CLIENT_PAUSE, self.proxies.addresses());
        let roles = RoleWatch::start(&nodes, load.epoch());
        let mut operations = every_key(|| load.fill())?.operations;
        replicas_have_all(cluster)?;
        operations.extend(confirmations(&operations, |_| true));

        let running = load.start()?;
        let trap = &self.proxies.trap;
        let step = trap.set(&mut self.random, moves.jobs());
        let (is_over, cancel_after) = (AtomicBool::new(false), Duration::from_millis(self.random.below(60)));
        let (phase, struck) = std::thread::scope(|scope| {
            scope.spawn(|| moves.start(&is_over));
            let phase = trap.wait_until_sprung();
            *what += &format!(" in {phase:?} at {step:?}, {moves}");
            scope.spawn(|| moves.cancel(cancel_after));
            let mut striker = Striker {
                tool: self.tool,
                cluster,
                gates: &self.proxies.gates,
                random: &mut self.random,
                node_timeout_ms: self.node_timeout_ms,
                moving: &moves.masters(),
                trap: Some(trap),
            };
            let struck = striker.strike(fault);
            is_over.store(true, Ordering::Relaxed);
            (phase, struck)
        });
        let Struck { handed_over, emptied, written, violations, .. } = struck?;
        summary.violations.extend(violations);
        leftovers::no_job_is_open(cluster)?;
        operations.extend(running.finish()?.operations);
        repair(self.tool, cluster)?;
        leftovers::no_copy_stays(cluster)?;
        operations.extend(every_key(|| load.read_all())?.operations);

        let mut failovers = roles.finish()?;
        if let Some(master) = handed_over {
            failovers.replaced.remove(&(master as u16));
        }
        summary.replaced += failovers.replaced.len();
        if let Some((master, when)) = emptied {
            failovers.replaced.insert(master as u16);
            failovers.promotions.push((master as u16, (when - load.epoch()).as_nanos() as u64));
        }
        if let Some((key, value)) = written
            && Client::new(&nodes)?.call(key.as_bytes(), &["GET", &key]).done()?.text() != Some(value)
        {
            summary.violations.push(format!("the write of a script to {key} was answered OK, and is lost"));
        }
        judge(operations, &failovers, summary);
        for has_moved in moves.results(cluster)? {
            summary.moves.entry(moves.shape).or_default()[usize::from(!has_moved)] += 1;
        }
        *summary.rounds.entry((fault, phase)).or_default() += 1;
        Ok(())
    }
}

/// Checks the history. Without a move, a change of a master that was not replaced cannot be lost.
/// So it counts as confirmed, also if the master of its new shard was replaced.
fn judge(mut operations: Vec<Operation>, failovers: &Failovers, summary: &mut Summary) {
    let confirmed = operations.iter().filter(|o| matches!(o.what, What::Confirmed(_))).count();
    operations.extend(confirmations(&operations, |node| !failovers.replaced.contains(&node)));
    let verdict = check_with(operations.clone(), failovers);
    // The first values are not counted.
    summary.confirmed += confirmed.saturating_sub(KEYS as usize);
    summary.changes += (verdict.writes + verdict.deletions).saturating_sub(KEYS as usize);
    summary.excused.add(verdict.excused);
    summary.violations.extend(verdict.violations.iter().map(ToString::to_string));
    if let Some(first) = verdict.violations.first() {
        operations.retain(|o| o.key == first.key);
        operations.sort_by_key(|o| o.start_ns);
        let show = |o: &Operation| format!("{:?} at node {}, {} ms", o.what, o.node, o.start_ns / 1_000_000);
        let history = operations.iter().map(show).collect::<Vec<_>>().join("; ");
        summary.violations[0] += &format!("\n  {failovers:?}\n  the history of key {}: {history}", first.key);
    }
}

/// Returns a confirmation for each change that one of the `chosen` nodes has acknowledged.
fn confirmations(operations: &[Operation], chosen: impl Fn(u16) -> bool) -> Vec<Operation> {
    let acknowledged = operations.iter().filter(|o| o.end_ns.is_some() && chosen(o.node));
    let confirmation = |o: &Operation| match o.what {
        What::Write(number) | What::Delete { number, .. } => {
            Some(Operation { what: What::Confirmed(number), ..*o })
        }
        _ => None,
    };
    acknowledged.filter_map(confirmation).collect()
}

/// Waits until the replica of each master has confirmed all writes so far.
fn replicas_have_all(cluster: &Cluster) -> io::Result<()> {
    cluster.nodes.iter().try_for_each(|node| {
        wait_for("a replica has the first values", || {
            if !role(node)?.0 {
                return Ok(true);
            }
            // WAIT covers the stream up to the last command of its own connection.
            let mut connection = node.connect()?;
            connection.ask(&["PING"])?;
            Ok(matches!(connection.ask(&["WAIT", "1", "1000"])?, Value::Int(1..)))
        })
    })
}

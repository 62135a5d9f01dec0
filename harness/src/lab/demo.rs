//! Runs a real cluster with replicas, and moves slots under load. Meanwhile the operator and a
//! master are killed, and later all nodes at once. At the end every key is read.

mod handover;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use slotproof_model::key_slot;

use crate::admin::manager::ranges;
use crate::admin::planner::Strategy;
use crate::admin::resp::Value;
use crate::lab::client::RedirectCounts;
use crate::lab::cluster::{Cluster, Node, PATIENCE, Process, Program, wait_for};
use crate::lab::history::{Verdict, check};
use crate::lab::load::{Load, Plan as LoadPlan, Running, key_name};
use crate::lab::roles::RoleWatch;
use crate::lab::takeover::kill_master;

/// The length of a value, in bytes.
const VALUE_BYTES: usize = 64;
/// The number of masters that share the slots. One more master is empty. The replicas follow in the
/// order of their masters.
const MASTERS: usize = 3;
/// The position of the master that is killed.
const VICTIM: usize = MASTERS / 2;
/// This is long enough that nodes on a busy machine do not count as failed.
const NODE_TIMEOUT_MS: &str = "3000";
/// On average, a client waits for a replica after one of this number of changes.
const CONFIRM_ONE_OF: u64 = 16;
/// The pause between two looks at a node. A small move takes only milliseconds.
const LOOK_PAUSE: Duration = Duration::from_micros(200);

/// The sizes of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The number of keys that are loaded first.
    pub keys: u32,
    /// The number of slots that move to the empty master.
    pub slots: u16,
    /// The number of clients.
    pub clients: u32,
    /// The seed of the random requests.
    pub seed: u64,
}

/// What happened in a run.
#[derive(Debug)]
pub struct DemoReport {
    /// The cluster. Its nodes have ended, and its traces are still there.
    pub cluster: Cluster,
    /// The seconds in which the slots moved. The time without a master is not included.
    pub reshard_seconds: f64,
    /// The number of keys that the new master has after the move.
    pub keys_moved: usize,
    /// Operations per second while the slots moved.
    pub load_rate: f64,
    /// How often the requests of clients were redirected, or had to wait.
    pub detours: RedirectCounts,
    /// The result of checking everything that the clients did and saw.
    pub verdict: Verdict,
    /// The number of slots that the new master owns at the end.
    pub slots_at_target: usize,
}

impl DemoReport {
    /// Returns the trace files of the nodes.
    ///
    /// # Errors
    /// When the directories can't be read.
    pub fn traces(&self) -> io::Result<Vec<PathBuf>> {
        self.cluster.traces()
    }
}

/// Runs the demo. The slots move by hand-over, unless `way` is [`Strategy::KeyByKey`]. `tool` is the
/// program `slotproof`, which runs the nodes and the operator. `told` receives a line for each event.
///
/// # Errors
/// When a node does not start, the cluster does not heal, or a client is refused.
pub fn run(tool: &Path, plan: Plan, way: Strategy, mut told: impl FnMut(&str)) -> io::Result<DemoReport> {
    let mut cluster = start(tool)?;
    told(
        "Started 8 servers: 3 masters share the slots, a fourth master is empty, and each master has a replica.",
    );
    let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let target = cluster.nodes[MASTERS].id()?;
    let slots = share(plan.slots);
    let load = Load::new(load_plan(plan, &slots), nodes.clone());
    let filled = load.fill()?;
    told(&format!(
        "Wrote {} keys. Now the reshard command moves {} slots from the 3 masters to the empty one.",
        plan.keys, plan.slots
    ));
    let roles = RoleWatch::start(&nodes, load.epoch());
    let running = load.start()?;
    wait_busy(&running)?;

    let (begun, before) = (Instant::now(), running.operations());
    let log = cluster.dir().join("operator.log");
    let operator = Operator { tool, entry: &nodes[0], to: &target, slots: &slots, log: &log };
    let gap = match way {
        Strategy::KeyByKey => key_by_key(&mut cluster, &operator, &running, &mut told),
        _ => handover::reshard(&mut cluster, &operator, &mut told),
    };
    let gap = gap.map_err(|e| io::Error::new(e.kind(), format!("{e}\n{}", operator.output())))?;
    let keys_moved = match cluster.nodes[MASTERS].ask("DBSIZE")? {
        Value::Int(keys) => usize::try_from(keys).unwrap_or(0),
        other => return Err(io::Error::other(format!("DBSIZE is answered with {other:?}"))),
    };
    let reshard_seconds = (begun.elapsed() - gap).as_secs_f64();
    let load_rate = (running.operations() - before) as f64 / begun.elapsed().as_secs_f64();
    wait_busy(&running)?;

    let mut record = running.finish()?;
    if let Some(refusal) = record.refusal {
        return Err(io::Error::other(format!("{} operations were refused: {refusal}", record.refused)));
    }
    restart_all(&mut cluster)?;
    told("Killed all servers at once, and restarted them from their files to read every key.");
    record.operations.extend(filled.operations);
    record.operations.extend(load.read_all()?.operations);
    let failovers = roles.finish()?;
    let verdict = check(record.operations, &failovers);
    let slots_at_target = count_slots(&cluster.nodes[0], &target)?.owned;
    cluster.nodes.iter_mut().try_for_each(|node| node.terminate().map(drop))?;
    Ok(DemoReport {
        cluster,
        reshard_seconds,
        keys_moved,
        load_rate,
        detours: record.detours,
        verdict,
        slots_at_target,
    })
}

/// Moves the slots key by key. Returns the time without a master.
fn key_by_key(
    cluster: &mut Cluster,
    operator: &Operator<'_>,
    running: &Running,
    told: &mut dyn FnMut(&str),
) -> io::Result<Duration> {
    let (mut first, begun) = (operator.start(Strategy::KeyByKey)?, Instant::now());
    let victim = cluster.nodes[VICTIM].id()?;
    // Only timing decides at which step the operator is killed. On a busy machine it can end before.
    while count_slots(&cluster.nodes[VICTIM], &victim)?.open == 0 && first.try_wait()?.is_none() {
        if begun.elapsed() > PATIENCE {
            return Err(io::Error::other("the operator has opened no slot of the second master"));
        }
        std::thread::park_timeout(LOOK_PAUSE);
    }
    drop(first);
    let SlotCounts { owned, open } = count_slots(&cluster.nodes[MASTERS], operator.to)?;
    told(&format!(
        "Killed the reshard command after {owned} slots, and also the master whose slots were moving."
    ));
    let gap = kill_master(cluster, VICTIM)?.took;
    told(&replaced(gap));
    cluster.nodes[VICTIM].restart()?;
    wait_for("the former master has the data of its successor", || is_linked(&cluster.nodes[VICTIM]))?;
    wait_busy(running)?;
    if !operator.start(Strategy::KeyByKey)?.wait()?.success() {
        return Err(io::Error::other("the operator has failed"));
    }
    told(&format!(
        "Started that master again, and repeated the command. It finished {open} half-moved slot(s), and moved the rest."
    ));
    Ok(gap)
}

struct SlotCounts {
    owned: usize,
    /// Only a node's own view shows its open slots.
    open: usize,
}

/// Counts the slots of the node `id`, as `viewer` sees them.
fn count_slots(viewer: &Node, id: &str) -> io::Result<SlotCounts> {
    let entries = viewer.view()?.into_iter().filter(|n| n.id == id).flat_map(|n| n.slots);
    let (open, owned): (Vec<_>, Vec<_>) = entries.partition(|entry| entry.starts_with('['));
    let owned = owned.iter().filter_map(|range| ranges(range)).map(|slots| slots.len()).sum();
    Ok(SlotCounts { owned, open: open.len() })
}

fn is_linked(replica: &Node) -> io::Result<bool> {
    Ok(replica.ask("INFO replication")?.text().unwrap_or_default().contains("master_link_status:up"))
}

/// Describes a failover that took this time.
fn replaced(gap: Duration) -> String {
    format!(
        "Its replica took over. Writes to its slots waited {:.1} s, with a failure timeout of 3 s.",
        gap.as_secs_f64()
    )
}

/// Starts the nodes, and waits until all replicas have the data of their masters.
fn start(tool: &Path) -> io::Result<Cluster> {
    let program = Program::Slotproof(tool.to_path_buf(), vec!["node".into()]);
    let options = ["--cluster-node-timeout", NODE_TIMEOUT_MS, "--appendonly", "yes"];
    let options = [&options[..], &["--repl-diskless-sync-delay", "0"]].concat();
    let cluster = Cluster::start(2 * (MASTERS + 1), &program, &options, true)?;
    cluster.form(MASTERS)?;
    let (masters, replicas) = cluster.nodes.split_at(MASTERS + 1);
    for (master, replica) in masters.iter().zip(replicas) {
        replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    }
    wait_for("each replica has the data of its master", || {
        replicas.iter().try_fold(true, |all, node| Ok(all && is_linked(node)?))
    })?;
    Ok(cluster)
}

/// Returns the plan of the load. About two thirds of the requests are for keys whose slots move.
fn load_plan(plan: Plan, slots: &str) -> LoadPlan {
    let moving = ranges(slots).unwrap_or_default();
    let moves = |key: &u32| moving.contains(&key_slot(key_name(*key).as_bytes()).into());
    LoadPlan {
        keys: plan.keys,
        clients: plan.clients,
        value_bytes: VALUE_BYTES,
        hot: (0..plan.keys).filter(moves).collect(),
        confirm_one_of: CONFIRM_ONE_OF,
        seed: plan.seed,
    }
}

/// Waits until the clients have done some more operations.
fn wait_busy(running: &Running) -> io::Result<()> {
    let enough = running.operations() + 1000;
    wait_for("operations of the load", || Ok(running.operations() >= enough))
}

/// Kills all nodes, and starts them again.
fn restart_all(cluster: &mut Cluster) -> io::Result<()> {
    cluster.wait_settled()?;
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().try_for_each(Node::restart)?;
    cluster.wait_settled()
}

/// Returns `n` slots as ranges, a third from each master.
fn share(n: u16) -> String {
    let third = n / 3;
    let rest = n - 2 * third;
    format!("0-{},5461-{},10923-{}", third - 1, 5461 + third - 1, 10923 + rest - 1)
}

/// An operator: the process that moves the slots, with its arguments.
struct Operator<'a> {
    tool: &'a Path,
    entry: &'a str,
    to: &'a str,
    slots: &'a str,
    /// The file for the output of its last start.
    log: &'a Path,
}

impl Operator<'_> {
    /// Starts `slotproof cluster reshard`.
    fn start(&self, way: Strategy) -> io::Result<Process> {
        let (mut command, log) = (Command::new(self.tool), File::create(self.log)?);
        command.args(["cluster", "reshard", self.entry, "--to", self.to, "--ranges", self.slots]);
        command.args(["--migration", &way.to_string(), "--yes", "--no-plan"]);
        // A master that is killed within MIGRATE leaves copies at the target.
        command.args((way == Strategy::KeyByKey).then_some("--replace"));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Process::spawn(command)
    }

    fn output(&self) -> String {
        std::fs::read_to_string(self.log).unwrap_or_default()
    }
}

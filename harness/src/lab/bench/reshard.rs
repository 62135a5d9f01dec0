//! Measures `slotproof cluster reshard` and `rebalance` beside those of a server's own program, both with
//! their default options.
//!
//! Each node announces a relay. So the requests of the programs, MIGRATE and replication all have the
//! round trip of a network, and only the cluster bus has none.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use slotproof_model::SLOTS;

use super::moves::{fill, tags};
use super::{Contestant, median, relay};
use crate::admin::resp::{Connection, Value};
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node, PATIENCE, Program};
use crate::lab::dataset::DataSet;
use crate::lab::ports::ReservedPort;
use crate::lab::proxy::Proxy;
use crate::lab::tools::{self, cli_name};

const ROUND_TRIP: Duration = Duration::from_millis(1);
/// The numbers of keys in a full slot and in a small one.
const FULL: u64 = 10_000;
const SMALL: u64 = 10;
const MASTERS: usize = 3;
/// The source owns more slots than this.
const MAX_SLOTS: u16 = 5000;
const MOVE_LIMIT: Duration = Duration::from_secs(24 * 3600);
/// The pause between two looks for the first key at the target.
const PAUSE: Duration = Duration::from_millis(5);

/// The result of the comparison.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// One row for each server and size of slots.
    pub rows: Vec<Row>,
}

/// The medians of both programs for one move.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Row {
    /// The server that all nodes run.
    pub server: Contestant,
    /// The number of slots that move.
    pub slots: u16,
    /// The number of keys in each of them. For a rebalance it is the rounded mean.
    pub keys_in_slot: u64,
    /// The measured round trip through a relay, in milliseconds.
    pub round_trip_ms: f64,
    /// The times of `slotproof cluster reshard`.
    pub tool: Times,
    /// The times of the server's own program, key by key.
    pub program: Times,
}

/// The times of one program, in seconds.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Times {
    /// The whole command, with its checks and its plan.
    pub command: f64,
    /// From the first key at the target to the end of the command.
    pub moving: f64,
}

/// Moves `keys` keys in full slots, and `small_slots` small slots, on a new cluster for each move. `tool` is
/// the path of this tool. `told` receives a line before each measurement.
///
/// # Errors
/// When a server or its program does not run, or a move fails.
pub fn compare(
    tool: &Path,
    servers: &[Contestant],
    (rounds, keys, small_slots): (u32, u64, u16),
    told: impl FnMut(&str),
) -> io::Result<Report> {
    let full_slots = u16::try_from(keys / FULL).unwrap_or(MAX_SLOTS);
    let tasks = [(full_slots, FULL), (small_slots, SMALL)]
        .map(|(slots, keys_in_slot)| Task::Reshard { slots: slots.clamp(1, MAX_SLOTS), keys_in_slot });
    measure_all(tool, servers, rounds, &tasks, told)
}

/// Like [`compare`], for a rebalance that fills a fourth shard. The cluster has `keys` keys of mixed types.
pub fn compare_rebalance(
    tool: &Path,
    servers: &[Contestant],
    (rounds, keys): (u32, u64),
    told: impl FnMut(&str),
) -> io::Result<Report> {
    measure_all(tool, servers, rounds, &[Task::Rebalance(DataSet(keys as usize))], told)
}

fn measure_all(
    tool: &Path,
    servers: &[Contestant],
    rounds: u32,
    tasks: &[Task],
    mut told: impl FnMut(&str),
) -> io::Result<Report> {
    let mut rows = Vec::new();
    for server in servers {
        let Program::Compatible(path) = &server.program else { continue };
        let cli = path.with_file_name(cli_name(path));
        for &task in tasks {
            let (slots, mut keys_in_slot) = (task.slots(), 0);
            let (mut trips, mut times) = (Vec::new(), [Vec::new(), Vec::new()]);
            for round in 1..=rounds {
                for (at, mover) in [Mover::Tool(tool.into()), Mover::Cli(cli.clone())].iter().enumerate() {
                    told(&format!("round {round} of {rounds}: {}, {slots} slots", server.name));
                    let stage = Stage::start(&server.program, task)?;
                    trips.push(stage.round_trip_ms()?);
                    times[at].push(stage.measure(mover)?);
                    keys_in_slot = (count_keys(stage.target())? + u64::from(slots / 2)) / u64::from(slots);
                }
            }
            let [tool, program] = times.map(|all| Times {
                command: median(&Vec::from_iter(all.iter().map(|it| it.command))),
                moving: median(&Vec::from_iter(all.iter().map(|it| it.moving))),
            });
            rows.push(Row {
                server: server.clone(),
                slots,
                keys_in_slot,
                round_trip_ms: median(&trips),
                tool,
                program,
            });
        }
    }
    Ok(Report { rows })
}

enum Mover {
    Tool(PathBuf),
    Cli(PathBuf),
}

#[derive(Clone, Copy)]
enum Task {
    /// The first master has these strings, and the second one gets them.
    Reshard { slots: u16, keys_in_slot: u64 },
    /// An empty master gets its share of this data.
    Rebalance(DataSet),
}

impl Task {
    fn slots(self) -> u16 {
        if let Self::Reshard { slots, .. } = self { slots } else { SLOTS / self.shards() as u16 }
    }

    fn shards(self) -> usize {
        MASTERS + usize::from(matches!(self, Self::Rebalance(_)))
    }
}

/// The masters of a task, with a replica each.
struct Stage {
    task: Task,
    cluster: Cluster,
    relays: Vec<(Proxy, ReservedPort)>,
}

fn count_keys(node: &Node) -> io::Result<u64> {
    Ok(if let Value::Int(keys) = node.ask("DBSIZE")? { keys.unsigned_abs() } else { 0 })
}

impl Stage {
    fn start(program: &Program, task: Task) -> io::Result<Self> {
        let mut cluster =
            Cluster::new(&["--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "15000"], false)?;
        let mut relays = Vec::new();
        for at in 0..2 * task.shards() {
            let [front, bus] = ReservedPort::for_node()?;
            cluster.add_stopped(program)?;
            let node = &mut cluster.nodes[at];
            node.set_for_starts("cluster-announce-port", &front.number.to_string());
            node.restart()?;
            relays.push((relay::serve(Proxy::listen_at(front)?, node.port, ROUND_TRIP), bus));
        }
        cluster.form(MASTERS)?;
        let (masters, replicas) = cluster.nodes.split_at(task.shards());
        for (master, replica) in masters.iter().zip(replicas) {
            replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
        }
        match task {
            Task::Reshard { slots, keys_in_slot } => {
                let mut source = masters[0].connect()?;
                tags(slots).values().try_for_each(|tag| fill(&mut source, tag, keys_in_slot))?;
            }
            Task::Rebalance(data) => data.write(&mut Client::new(&[masters[0].address()])?)?,
        }
        let is_linked = |node: &Node| {
            Ok(node.ask("INFO replication")?.text().is_some_and(|it| it.contains("link_status:up")))
        };
        let knows_replicas =
            |node: &Node| Ok(node.view()?.iter().filter(|it| it.master == "-").count() == task.shards());
        cluster.wait("each replica has the keys of its master", |all| {
            let are_linked = replicas.iter().map(is_linked).collect::<io::Result<Vec<_>>>()?;
            Ok(!are_linked.contains(&false)
                && count_keys(&replicas[0])? == count_keys(&masters[0])?
                && all.all(knows_replicas)?)
        })?;
        Ok(Self { task, cluster, relays })
    }

    fn target(&self) -> &Node {
        &self.cluster.nodes[if matches!(self.task, Task::Rebalance(_)) { MASTERS } else { 1 }]
    }

    fn entry(&self) -> String {
        format!("127.0.0.1:{}", self.relays[0].0.port())
    }

    fn round_trip_ms(&self) -> io::Result<f64> {
        let mut connection = Connection::open(&self.entry(), PATIENCE)?;
        let mut measure = |_| {
            let begun = Instant::now();
            connection.ask(&["PING"]).map(|_| begun.elapsed().as_secs_f64() * 1e3)
        };
        Ok(median(&(0..51).map(&mut measure).collect::<io::Result<Vec<_>>>()?))
    }

    fn measure(&self, mover: &Mover) -> io::Result<Times> {
        let (source, target) = (&self.cluster.nodes[0], self.target());
        let (program, family) = match mover {
            Mover::Tool(path) => (path, "cluster"),
            Mover::Cli(path) => (path, "--cluster"),
        };
        let (entry, from, to) = (self.entry(), source.id()?, target.id()?);
        let task = match self.task {
            Task::Reshard { slots, .. } => {
                format!("reshard {entry} --cluster-from {from} --cluster-to {to} --cluster-slots {slots}")
            }
            Task::Rebalance(_) => format!("rebalance {entry} --cluster-use-empty-masters"),
        };
        let line = format!("{family} {task} --cluster-yes");
        let (has_ended, mut watcher) = (AtomicBool::new(false), target.connect()?);
        let begun = Instant::now();
        let (ended, command, first_key) = std::thread::scope(|scope| {
            let first_key = scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed)
                    && watcher.ask(&["DBSIZE"]).is_ok_and(|it| it == Value::Int(0))
                {
                    std::thread::sleep(PAUSE);
                }
                begun.elapsed()
            });
            let ended =
                tools::run(&program.to_string_lossy(), &Vec::from_iter(line.split(' ')), "", MOVE_LIMIT);
            let command = begun.elapsed();
            has_ended.store(true, Ordering::Relaxed);
            (ended, command, first_key.join().unwrap_or_default())
        });
        ended?.success()?;
        self.verify().map_err(|e| io::Error::other(format!("after {}, {e}", program.display())))?;
        Ok(Times {
            command: command.as_secs_f64(),
            moving: command.saturating_sub(first_key).max(PAUSE).as_secs_f64(),
        })
    }

    fn verify(&self) -> io::Result<()> {
        let moved = count_keys(self.target())?;
        let has_moved = match self.task {
            Task::Reshard { slots, keys_in_slot } => {
                count_keys(&self.cluster.nodes[0])? == 0 && moved == u64::from(slots) * keys_in_slot
            }
            Task::Rebalance(data) => {
                self.cluster.wait_settled()?;
                data.verify(&mut Client::new(&[self.entry()])?)?;
                moved > 0
            }
        };
        if has_moved { Ok(()) } else { Err(io::Error::other(format!("the target has {moved} keys"))) }
    }
}

//! Takes one cluster through the stages of the life cycle.
//!
//! The first master has all slots but two, and gets a replica during the run. The second master has a replica from
//! the start. Only the commands of a stage begin a snapshot, and no replica is elected while its master restarts.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use slotproof_model::{SLOTS, key_slot};

use super::clients::{self, CLIENTS, is_spared};
use super::meter::{Meter, Used, processor_seconds};
use super::{Figures, Stage};
use crate::admin::resp::{Connection, Value, encode, info_field};
use crate::lab::bench::job::Job;
use crate::lab::bench::moves::tags;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node, Program};
use crate::lab::dataset::DataSet;

/// The time limit for a stage, and for a reply.
pub(super) const LIMIT: Duration = Duration::from_secs(1800);
/// The pause between two looks at a stage.
const PAUSE: Duration = Duration::from_millis(10);
const OPTIONS: [&str; 10] = [
    "--save",
    "86400 1",
    "--repl-diskless-sync-delay",
    "0",
    "--cluster-replica-no-failover",
    "yes",
    "--cluster-node-timeout",
    "600000",
    "--enable-debug-command",
    "local",
];
/// The positions of the nodes. The third master only votes.
const MASTER: usize = 0;
const TARGET: usize = 1;
const REPLICA: usize = 3;
const REPLICA_OF_TARGET: usize = 4;
/// The number behind the last slot of each master.
const ENDS: [usize; 3] = [SLOTS as usize - 2, SLOTS as usize - 1, SLOTS as usize];
/// The number of slots that move. They are the first ones.
const MOVING: u16 = SLOTS / 2;
/// About this number of requests are in one pipeline.
const PIPELINE: usize = 200;
/// About this number of keys are compared with the data set after the move.
const SAMPLE: usize = 20_000;

/// The requests that create a data set. They are encoded once, so that the client is faster than the servers.
pub(super) struct Load {
    data: DataSet,
    /// The master of each pipeline, its bytes, and its number of requests.
    pipelines: Vec<(usize, Vec<u8>, usize)>,
}

impl Load {
    pub(super) fn new(data: DataSet) -> Self {
        let (mut pipelines, mut open) = (Vec::new(), [0, 1, 2].map(|master| (master, Vec::new(), 0)));
        for entry in (0..data.0).map(|number| data.entry(number)) {
            let master = ENDS.partition_point(|end| *end <= key_slot(entry.key.as_bytes()).index());
            for words in entry.writes() {
                let (_, bytes, count) = &mut open[master];
                encode(bytes, &words);
                *count += 1;
                if *count == PIPELINE || bytes.len() > PIPELINE * 256 {
                    pipelines.push((master, bytes.clone(), std::mem::take(count)));
                    bytes.clear();
                }
            }
        }
        pipelines.extend(open);
        Self { data, pipelines }
    }
}

/// Returns the figures of each stage. `tell` is called before each one.
pub(super) fn run(program: &Program, load: &Load, tell: &mut dyn FnMut(Stage)) -> io::Result<Vec<Figures>> {
    let cluster = Cluster::start(5, program, &OPTIONS, false)?;
    cluster.form_up_to(&ENDS)?;
    let mut life = Life { cluster, load };
    life.replicate(REPLICA_OF_TARGET, TARGET)?;
    let (seeds, is_over) = (life.seeds(), AtomicBool::new(false));
    let (used, writes) = std::thread::scope(|scope| {
        let (seeds, is_over) = (&seeds, &is_over);
        let all = Vec::from_iter(
            (0..CLIENTS).map(|n| scope.spawn(move || clients::run(seeds, load.data, n, is_over))),
        );
        let mut measure = |stage: Stage| {
            tell(stage);
            life.measure(stage).map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", stage.title())))
        };
        let used = Stage::ALL.into_iter().map(&mut measure).collect::<io::Result<Vec<Used>>>();
        is_over.store(true, Ordering::Relaxed);
        if used.is_err() {
            life.cluster.nodes.iter_mut().for_each(Node::kill);
        }
        let failed = |_| Err(io::Error::other("a client has failed"));
        (used, all.into_iter().map(|it| it.join().unwrap_or_else(failed)).collect::<io::Result<Vec<_>>>())
    });
    let (used, writes) = (used?, writes?.concat());
    let figures = |used: &Used| {
        let [served_per_second, p99_ms, longest_wait_ms] = clients::summary(&writes, &used.time);
        Figures {
            seconds: (used.time.end - used.time.start).as_secs_f64(),
            served_per_second,
            p99_ms,
            longest_wait_ms,
            processor_seconds: used.processor_seconds,
            peak_bytes: used.peak_bytes as f64,
            final_bytes: used.final_bytes as f64,
        }
    };
    Ok(used.iter().map(figures).collect())
}

struct Life<'a> {
    cluster: Cluster,
    load: &'a Load,
}

fn connect(node: &Node) -> io::Result<Connection> {
    Connection::open(&node.address(), LIMIT)
}

/// Returns a field of INFO. It is empty if the server has none of that name.
fn field(node: &mut Connection, section: &str, name: &str) -> io::Result<String> {
    let text = node.ask(&["INFO", section])?.text().unwrap_or_default();
    Ok(info_field(&text, name).unwrap_or_default().to_owned())
}

fn number(node: &mut Connection, section: &str, name: &str) -> io::Result<u64> {
    Ok(field(node, section, name)?.parse().unwrap_or(0))
}

impl Life<'_> {
    fn seeds(&self) -> Vec<String> {
        self.cluster.nodes[..ENDS.len()].iter().map(Node::address).collect()
    }

    fn connect(&self, node: usize) -> io::Result<Connection> {
        connect(&self.cluster.nodes[node])
    }

    fn measure(&mut self, stage: Stage) -> io::Result<Used> {
        if !matches!(stage, Stage::AfterMove | Stage::Restart | Stage::Expiry | Stage::Flush) {
            self.warm_memory();
        }
        let used = match stage {
            Stage::Load => self.write_keys(),
            Stage::Snapshot => self.write_file("BGSAVE", "rdb_bgsave_in_progress", "rdb_last_bgsave_status"),
            Stage::Rewrite => {
                self.write_file("BGREWRITEAOF", "aof_rewrite_in_progress", "aof_last_bgrewrite_status")
            }
            Stage::FullSync => self.replicate(REPLICA, MASTER),
            Stage::Restart => self.restart(),
            Stage::Move => return self.move_slots(),
            Stage::AfterMove => return self.settle().and_then(|used| self.verify().map(|()| used)),
            Stage::Expiry => self.expire(),
            Stage::Flush => return self.flush(),
        }?;
        self.settle().map(|_| used)
    }

    /// Writes and frees about as much memory as a stage takes with its files. The host of a virtual machine may take
    /// free memory back, whose next use then costs many times as much, and more for one server than for the next.
    fn warm_memory(&self) {
        const BYTES_FOR_KEY: usize = 600;
        std::hint::black_box(vec![1_u8; self.load.data.0 * BYTES_FOR_KEY]);
    }

    /// Goes on with a measurement until a condition holds.
    fn until(&self, mut meter: Meter, mut holds: impl FnMut() -> io::Result<bool>) -> io::Result<Used> {
        let begun = Instant::now();
        loop {
            meter.look(&self.cluster.nodes[MASTER])?;
            std::thread::sleep(PAUSE);
            if holds()? {
                return meter.stop(&self.cluster);
            }
            if begun.elapsed() > LIMIT {
                return Err(io::Error::other(format!("it has not ended within {LIMIT:?}")));
            }
        }
    }

    fn write_keys(&self) -> io::Result<Used> {
        let mut masters = [self.connect(0)?, self.connect(1)?, self.connect(2)?];
        let meter = Meter::start(&self.cluster)?;
        for (master, bytes, count) in &self.load.pipelines {
            masters[*master].send_encoded(bytes)?;
            (0..*count).try_for_each(|_| masters[*master].read()?.ok().map(drop))?;
        }
        meter.stop(&self.cluster)
    }

    fn write_file(&self, command: &str, running: &str, status: &str) -> io::Result<Used> {
        let (mut master, meter) = (self.connect(MASTER)?, Meter::start(&self.cluster)?);
        master.ask(&[command])?;
        let used = self.until(meter, || Ok(number(&mut master, "persistence", running)? == 0))?;
        match &*field(&mut master, "persistence", status)? {
            "ok" => Ok(used),
            _ => Err(io::Error::other(format!("{command} has failed"))),
        }
    }

    fn replicate(&self, replica: usize, master: usize) -> io::Result<Used> {
        let (mut replica, id) = (self.connect(replica)?, self.cluster.nodes[master].id()?);
        let meter = Meter::start(&self.cluster)?;
        replica.ask(&["CLUSTER", "REPLICATE", &id])?;
        self.until(meter, || Ok(field(&mut replica, "replication", "master_link_status")? == "up"))
    }

    fn restart(&mut self) -> io::Result<Used> {
        // The connection ends without a reply when the snapshot is on disk.
        if let Ok(refusal) = self.connect(MASTER)?.call(&["SHUTDOWN", "SAVE"]) {
            return Err(io::Error::other(format!("SHUTDOWN is answered with {refusal:?}")));
        }
        self.cluster.nodes[MASTER].kill();
        self.warm_memory();
        let meter = Meter::start(&self.cluster)?;
        self.cluster.nodes[MASTER].restart()?;
        let mut master = self.connect(MASTER)?;
        self.until(meter, || Ok(matches!(master.call(&["DBSIZE"])?, Value::Int(_))))
    }

    /// Measures the time until the target serves the slots.
    fn move_slots(&self) -> io::Result<Used> {
        let (mut target, key) = (self.connect(TARGET)?, tags(1).into_values().collect::<String>());
        let mut job = Job::new(&self.cluster.nodes[MASTER], &self.cluster.nodes[TARGET])?;
        let meter = Meter::start(&self.cluster)?;
        job.start(MOVING)?;
        self.until(meter, || {
            job.check().and_then(|()| Ok(matches!(target.call(&["EXISTS", &key])?, Value::Int(_))))
        })
    }

    /// Compares a sample of the keys with the data set.
    fn verify(&self) -> io::Result<()> {
        let data = self.load.data;
        let numbers = (0..data.0).filter(|number| is_spared(*number)).step_by(data.0 / 2 / SAMPLE + 1);
        data.verify_some(&mut Client::new(&self.seeds())?, numbers)
    }

    fn expire(&self) -> io::Result<Used> {
        let (mut master, count) = (self.connect(MASTER)?, self.load.data.0.div_ceil(5));
        let stays = |key: &String| (MOVING.into()..ENDS[MASTER]).contains(&key_slot(key.as_bytes()).index());
        let keys = Vec::from_iter((0..).map(|n| format!("session:{n}")).filter(stays).take(count));
        master.ask(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"])?;
        for some in keys.chunks(PIPELINE) {
            some.iter().for_each(|key| master.push(&["SET", key, &format!("{key:-<64}"), "PX", "1"]));
            master.flush()?;
            some.iter().try_for_each(|_| master.read()?.ok().map(drop))?;
        }
        self.settle()?;
        let wanted = number(&mut master, "stats", "expired_keys")? + count as u64 * 4 / 5;
        let meter = Meter::start(&self.cluster)?;
        master.ask(&["DEBUG", "SET-ACTIVE-EXPIRE", "1"])?;
        self.until(meter, || Ok(number(&mut master, "stats", "expired_keys")? >= wanted))
    }

    fn flush(&self) -> io::Result<Used> {
        let (mut master, mut meter) = (self.connect(MASTER)?, Meter::start(&self.cluster)?);
        meter.look(&self.cluster.nodes[MASTER])?;
        master.ask(&["FLUSHALL"])?;
        self.until(meter, || Ok(number(&mut master, "memory", "lazyfree_pending_objects")? == 0))
    }

    /// Waits until the cluster serves, its replicas follow, and the nodes have done little more than answer the
    /// clients for some seconds. A node needs two of them to notice memory that it can return.
    fn settle(&self) -> io::Result<Used> {
        const QUIET: Duration = Duration::from_millis(2500);
        const WINDOW: Duration = Duration::from_millis(500);
        /// The share of one core that counts as little.
        const LITTLE: f64 = 0.35;
        let mut nodes = self.cluster.nodes.iter().map(connect).collect::<io::Result<Vec<_>>>()?;
        let is_at_work = |node: &mut Connection| {
            let text = node.ask(&["INFO", "persistence", "replication"])?.text().unwrap_or_default();
            let states = [("rdb_bgsave_in_progress", "1"), ("loading", "1"), ("master_link_status", "down")];
            let is_down =
                !node.call(&["CLUSTER", "INFO"])?.text().is_some_and(|it| it.contains("cluster_state:ok"));
            io::Result::Ok(
                is_down || states.iter().any(|(name, value)| info_field(&text, name) == Some(value)),
            )
        };
        let (mut looked, mut spent, mut busy) =
            (Instant::now(), processor_seconds(&self.cluster)?, Instant::now());
        self.until(Meter::start(&self.cluster)?, || {
            if looked.elapsed() >= WINDOW {
                let before = std::mem::replace(&mut spent, processor_seconds(&self.cluster)?);
                let share =
                    (spent - before) / std::mem::replace(&mut looked, Instant::now()).elapsed().as_secs_f64();
                let states = nodes.iter_mut().map(is_at_work).collect::<io::Result<Vec<bool>>>()?;
                if share > LITTLE || states.contains(&true) {
                    busy = looked;
                }
            }
            Ok(looked.saturating_duration_since(busy) >= QUIET)
        })
    }
}

//! Measures a linearizable shard beside shards with and without WAIT, and beside etcd. Fifty clients each send
//! one request after the other. Each shard is a master and a replica with append-only files.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::etcd::{self, Etcd};
use super::{Contestant, median};
use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::{Cluster, Node, Program, wait_for};

const CLIENTS: usize = 50;
const KEYS: u64 = 10_000;
/// A measurement ends after this time, or after its number of requests.
const LONGEST: Duration = Duration::from_secs(5);

/// What a write waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Default,
    Linearizable,
    LinearizableWithFsync,
    Plain,
    Wait,
    WaitAof,
}

impl Mode {
    fn title(self) -> &'static str {
        match self {
            Self::Default => "default settings",
            Self::Linearizable => "linearizable",
            Self::LinearizableWithFsync => "linearizable, appendfsync always",
            Self::Plain => "plain",
            Self::Wait => "WAIT 1",
            Self::WaitAof => "WAITAOF 1 1, appendfsync always",
        }
    }

    /// Returns the command that is sent together with each write.
    fn wait(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Wait => Some(&["WAIT", "1", "0"]),
            Self::WaitAof => Some(&["WAITAOF", "1", "1", "0"]),
            _ => None,
        }
    }
}

/// The medians of one command at one kind of shard.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Row {
    /// The server with its version.
    pub server: String,
    /// What a reply waits for.
    pub mode: &'static str,
    /// `SET` or `GET`.
    pub command: &'static str,
    /// The rate.
    pub requests_per_second: f64,
    /// The median wait of a client.
    pub p50_ms: f64,
    /// The 99th percentile of the waits.
    pub p99_ms: f64,
    /// The processor time of all servers together, for one request.
    pub processor_us: f64,
}

/// The result of a comparison.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The rows of SET, and then those of GET.
    pub rows: Vec<Row>,
}

/// The four figures of a [`Row`], for SET and for GET.
type Figures = [[f64; 4]; 2];

/// Measures all servers in turn. The first contestant is Slotproof. `told` receives a line before each measurement.
///
/// # Errors
/// When a server does not start, or gives an unexpected answer.
pub fn compare(
    contestants: &[Contestant],
    etcd: Option<&Path>,
    (rounds, requests): (u32, u64),
    mut told: impl FnMut(&str),
) -> io::Result<Report> {
    use Mode::{Default, Linearizable, LinearizableWithFsync, Plain, Wait, WaitAof};
    type Measure<'a> = Box<dyn Fn() -> io::Result<Figures> + 'a>;
    let mut shards: Vec<(String, &'static str, Measure<'_>)> = Vec::new();
    for (at, it) in contestants.iter().enumerate() {
        let modes = [Default, Linearizable, LinearizableWithFsync, Plain, Wait, WaitAof];
        // Redis 7.0 has no WAITAOF.
        let end = modes.len() - usize::from(it.version.starts_with("7.0."));
        for mode in modes[if at == 0 { 0 } else { 3 }..end].iter().copied() {
            let server = format!("{} {}", it.name, it.version);
            shards.push((server, mode.title(), Box::new(move || of_shard(&it.program, mode, requests))));
        }
    }
    if let Some(program) = etcd {
        let server = format!("etcd {}", Etcd::version(program)?);
        shards.push((server, "three members", Box::new(move || of_etcd(program, requests))));
    }
    let mut all = vec![Vec::new(); shards.len()];
    for round in 1..=rounds {
        for ((server, mode, measure), figures) in shards.iter().zip(&mut all) {
            told(&format!("round {round} of {rounds}: {server}, {mode}"));
            figures.push(measure().map_err(|e| io::Error::new(e.kind(), format!("{server}, {mode}: {e}")))?);
        }
    }
    let mut rows = Vec::new();
    for (at, command) in ["SET", "GET"].into_iter().enumerate() {
        // A read does not wait, so only the shards whose reads differ have a row.
        for ((server, mode, _), rounds) in
            shards.iter().zip(&all).filter(|it| at == 0 || !it.0.1.starts_with("WAIT"))
        {
            let [requests_per_second, p50_ms, p99_ms, processor_us] =
                [0, 1, 2, 3].map(|figure| median(&Vec::from_iter(rounds.iter().map(|it| it[at][figure]))));
            rows.push(Row {
                server: server.clone(),
                mode,
                command,
                requests_per_second,
                p50_ms,
                p99_ms,
                processor_us,
            });
        }
    }
    Ok(Report { rows })
}

/// The third node only votes.
fn of_shard(program: &Program, mode: Mode, requests: u64) -> io::Result<Figures> {
    let is_linearizable = matches!(mode, Mode::Default | Mode::Linearizable | Mode::LinearizableWithFsync);
    let fsync = match mode {
        Mode::Default => "auto",
        Mode::LinearizableWithFsync | Mode::WaitAof => "always",
        _ => "everysec",
    };
    let mut options = vec!["--appendonly", "yes", "--appendfsync", fsync, "--repl-diskless-sync-delay", "0"];
    options.extend(["--cluster-linearizable", "auto"].iter().filter(|_| is_linearizable));
    let cluster = Cluster::start(3, program, &options, false)?;
    cluster.form(1)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[1]);
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    wait_for("the replica is ready", || match is_linearizable {
        true => Ok(replica.info("cluster_view_ready")? == "1"),
        false => {
            let info = replica.ask("INFO")?.text().unwrap_or_default();
            let signs = ["master_link_status:up", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"];
            Ok(signs.iter().all(|sign| info.contains(sign)))
        }
    })?;
    let call = |connection: &mut Connection, key: &str, is_write: bool| {
        let wait = mode.wait().filter(|_| is_write);
        connection.push(&[if is_write { "SET" } else { "GET" }, key, key][..2 + usize::from(is_write)]);
        wait.into_iter().for_each(|words| connection.push(words));
        connection.flush()?;
        match &connection.read_all(1 + usize::from(wait.is_some()))?[..] {
            [Value::Status(_)] | [Value::Status(_), Value::Int(1) | Value::Array(_)] if is_write => Ok(()),
            [Value::Bulk(value)] if value == key.as_bytes() => Ok(()),
            answer => Err(io::Error::other(format!("the server answered {answer:?}"))),
        }
    };
    let clients = (0..CLIENTS).map(|_| master.connect()).collect::<io::Result<_>>()?;
    load(clients, call, || cluster.nodes.iter().map(Node::processor_time).sum(), requests)
}

fn of_etcd(program: &Path, requests: u64) -> io::Result<Figures> {
    let members = Etcd::start(program)?;
    let clients = (0..CLIENTS).map(|_| etcd::Client::open(members.port)).collect::<io::Result<_>>()?;
    load(clients, etcd::Client::call, || members.processor_time(), requests)
}

/// Writes, and then reads what it has written.
fn load<C: Send>(
    mut clients: Vec<C>,
    call: impl Fn(&mut C, &str, bool) -> io::Result<()> + Sync,
    used: impl Fn() -> io::Result<Duration>,
    requests: u64,
) -> io::Result<Figures> {
    let (mut figures, mut keys) = (Figures::default(), KEYS);
    for (is_write, figures) in [true, false].into_iter().zip(&mut figures) {
        let (next, before, begun) = (AtomicU64::new(0), used()?, Instant::now());
        let run = |client: &mut C| {
            let mut waits = Vec::new();
            while begun.elapsed() < LONGEST
                && let number = next.fetch_add(1, Ordering::Relaxed)
                && number < requests
            {
                let (key, sent) = (format!("key:{:012}", number % keys), Instant::now());
                call(client, &key, is_write)?;
                waits.push(sent.elapsed());
            }
            Ok(waits)
        };
        let waits: io::Result<Vec<Vec<Duration>>> = std::thread::scope(|scope| {
            let threads = Vec::from_iter(clients.iter_mut().map(|client| scope.spawn(|| run(client))));
            threads
                .into_iter()
                .map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        });
        let (seconds, spent, mut waits) = (begun.elapsed().as_secs_f64(), used()? - before, waits?.concat());
        waits.sort_unstable();
        let wait =
            |percent: usize| waits.get(waits.len() * percent / 100).map_or(0.0, |it| it.as_secs_f64() * 1e3);
        let count = waits.len() as f64;
        *figures = [count / seconds, wait(50), wait(99), spent.as_secs_f64() * 1e6 / count];
        keys = keys.min(waits.len() as u64).max(1);
    }
    Ok(figures)
}

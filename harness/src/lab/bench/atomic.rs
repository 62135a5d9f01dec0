//! Measures the atomic migration of each server: its speed, what clients notice, and the memory that
//! it needs. One job moves all slots between two of three masters. It runs once in each [`Setting`].

mod probe;
mod replicas;
mod setting;
mod writer;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use serde::Serialize;
use slotproof_model::recipe::Atomic;

use super::job::Job;
use super::{Contestant, median};
use crate::admin::client::info::Info;
use crate::admin::client::{Access, Peer};
use crate::admin::resp::Value;
use crate::lab::cluster::{Node, Program};
use probe::Probe;
use setting::Data;
pub use setting::Setting;

/// The greatest number of slots that move. The source owns some more.
pub(crate) const MAX_SLOTS: u16 = 5000;
/// How many of the moving keys a client overwrites in a second, in the cluster with replicas.
pub const WRITES_PER_SECOND: u32 = 20_000;
/// The pause between two looks at the owner and at the memory.
const LOOK_PAUSE: Duration = Duration::from_millis(2);
/// How long the clients run before the job, and after the source has deleted its keys.
const IDLE: Duration = Duration::from_millis(300);
/// The time limit for one job, and for one reply.
const LIMIT: Duration = Duration::from_secs(600);

/// What moves, and how often.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Plan {
    /// The number of rounds. In each one, each server moves the keys once in each [`Setting`].
    pub rounds: u32,
    /// The number of keys that move. Each has a value of 64 bytes.
    pub keys: u64,
    /// The number of slots that move, up to `MAX_SLOTS`.
    pub slots: u16,
}

impl Plan {
    /// Creates a plan.
    pub fn new(rounds: u32, keys: u64, slots: u16) -> Self {
        Self { rounds, keys, slots }
    }
}

/// The figures of one job, or their medians.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Figures {
    /// The keys that move in a second, from the command until the target serves them.
    pub keys_per_second: f64,
    /// By how much the longest write to another slot of the source exceeds its usual time.
    pub other_slots_wait_ms: f64,
    /// By how much the longest write to a moving slot exceeds its usual time.
    pub moving_slots_wait_ms: f64,
    /// The greatest growth of the source's resident memory, in percent of the memory of the keys. A child
    /// process that writes the snapshot is not counted.
    pub source_memory_percent: f64,
    /// The greatest growth of the target's resident memory beyond the memory of the keys, in percent of it.
    pub target_memory_percent: f64,
    /// By how much the longest write to another slot of the target exceeds its usual time.
    pub target_wait_ms: f64,
}

impl Figures {
    fn median(rounds: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| median(&rounds.iter().map(figure).collect::<Vec<_>>());
        Self {
            keys_per_second: of(|it| it.keys_per_second),
            other_slots_wait_ms: of(|it| it.other_slots_wait_ms),
            moving_slots_wait_ms: of(|it| it.moving_slots_wait_ms),
            source_memory_percent: of(|it| it.source_memory_percent),
            target_memory_percent: of(|it| it.target_memory_percent),
            target_wait_ms: of(|it| it.target_wait_ms),
        }
    }
}

/// The result of one server.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Measured {
    /// The server.
    #[serde(flatten)]
    pub contestant: Contestant,
    /// Its migration, as its job has named it: `handover`, `valkey` or `redis`.
    pub protocol: &'static str,
    /// The median of each figure, without replicas and files.
    pub median: Figures,
    /// The figures, round by round.
    pub rounds: Vec<Figures>,
    /// The median of each figure with a replica and append-only files on both sides, under
    /// [`WRITES_PER_SECOND`].
    pub replicated_median: Figures,
    /// These figures, round by round.
    pub replicated_rounds: Vec<Figures>,
    /// The figures of all settings. The first two are those above.
    pub settings: Vec<Series>,
}

/// The result of one server in one setting.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Series {
    /// The setting.
    pub setting: Setting,
    /// The median of each figure.
    pub median: Figures,
    /// The figures, round by round.
    pub rounds: Vec<Figures>,
}

/// The result of a comparison.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The number of keys that each job has moved.
    pub keys: u64,
    /// The number of their slots.
    pub slots: u16,
    /// The servers, in the order in which they were given.
    pub contestants: Vec<Measured>,
}

/// The figures of one server, for each setting.
type Rounds = [(Setting, Vec<Figures>); Setting::ALL.len()];

/// Measures all contestants in turn. `told` receives a line before each measurement.
///
/// # Errors
/// When a server does not start, has no atomic migration, or loses a key.
pub fn compare(contestants: Vec<Contestant>, plan: &Plan, mut told: impl FnMut(&str)) -> io::Result<Report> {
    if !(1..=MAX_SLOTS).contains(&plan.slots) || plan.keys == 0 || plan.rounds == 0 {
        return Err(io::Error::other(format!(
            "1 to {MAX_SLOTS} slots can move, with at least one key and one round"
        )));
    }
    let mut results = vec![(Atomic::HandOver, Setting::ALL.map(|it| (it, Vec::new()))); contestants.len()];
    for round in 1..=plan.rounds {
        for (contestant, (atomic, rounds)) in contestants.iter().zip(&mut results) {
            let named = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", contestant.name));
            for (setting, rounds) in rounds {
                told(&format!("round {round} of {}: {}. {}", plan.rounds, contestant.name, setting.title()));
                let (used, figures) = measure(&contestant.program, plan, *setting).map_err(named)?;
                *atomic = used;
                rounds.push(figures);
            }
        }
    }
    let measured = |(contestant, (atomic, all)): (Contestant, (Atomic, Rounds))| {
        let settings =
            all.map(|(setting, rounds)| Series { setting, median: Figures::median(&rounds), rounds });
        let [plain, replicated, ..] = settings.clone();
        Measured {
            contestant,
            protocol: atomic.name(),
            median: plain.median,
            rounds: plain.rounds,
            replicated_median: replicated.median,
            replicated_rounds: replicated.rounds,
            settings: settings.into(),
        }
    };
    let contestants = contestants.into_iter().zip(results).map(measured).collect();
    Ok(Report { keys: plan.keys, slots: plan.slots, contestants })
}

/// Starts a cluster, and measures one job. Also returns the migration that the job has used.
fn measure(program: &Program, plan: &Plan, setting: Setting) -> io::Result<(Atomic, Figures)> {
    let (cluster, data, is_replicated) =
        (setting.start(program)?, Data::new(setting, plan), setting != Setting::Plain);
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    let mut job = Job::new(source, target)?;
    data.write_staying(source, target)?;
    let empty = source.resident_bytes()?;
    data.write_moving(source)?;
    let [stays, moves, at_target] = data.probes();
    let probes = [
        Probe::new(source, target, stays)?,
        Probe::new(source, target, moves.clone())?,
        Probe::new(target, source, at_target)?,
    ];
    if is_replicated {
        replicas::wait_until_idle(&cluster)?;
    }
    let before = [source.resident_bytes()?, target.resident_bytes()?];
    let is_over = AtomicBool::new(false);
    let (run, written, [other, moving, at_target]) = std::thread::scope(|scope| {
        let probes = probes.map(|probe| scope.spawn(|| probe.run(&is_over)));
        let writer = is_replicated
            .then(|| scope.spawn(|| writer::run([source, target], |it| data.write(it), &is_over)));
        let run = run_job(&mut job, [source, target], &data, &moves);
        is_over.store(true, Ordering::Relaxed);
        (run, writer.map_or(Ok(()), joined), probes.map(joined))
    });
    let run = run?;
    written?;
    data.check_arrival(target)?;
    if is_replicated {
        replicas::wait_until_idle(&cluster)?;
    }
    // Few keys may fit into memory that the source had already.
    let moved = before[0].saturating_sub(empty).max(data.moving * 64);
    let percent = |bytes: u64| bytes as f64 * 100.0 / moved as f64;
    let figures = Figures {
        keys_per_second: data.moving as f64 / run.took.as_secs_f64(),
        other_slots_wait_ms: other?.extra_wait_ms(run.begun),
        moving_slots_wait_ms: moving?.extra_wait_ms(run.begun),
        source_memory_percent: percent(run.peaks[0].saturating_sub(before[0])),
        target_memory_percent: percent(run.peaks[1].saturating_sub(before[1] + moved)),
        target_wait_ms: at_target?.extra_wait_ms(run.begun),
    };
    Ok((job.protocol()?, figures))
}

fn joined<T>(client: ScopedJoinHandle<'_, io::Result<T>>) -> io::Result<T> {
    client.join().unwrap_or_else(|_| Err(io::Error::other("a client has failed")))
}

/// What was seen of a job.
struct Run {
    begun: Instant,
    /// The time until the target served the slots.
    took: Duration,
    /// The greatest resident memory of the source and of the target.
    peaks: [u64; 2],
}

/// Moves the slots, of which `key` is in one, and waits until the source has deleted their keys. The source is the
/// first one of `nodes`.
fn run_job(job: &mut Job, nodes: [&Node; 2], data: &Data, key: &str) -> io::Result<Run> {
    let open =
        |node: &Node| Peer::open("127.0.0.1", node.port, &Access { patience: LIMIT, ..Access::default() });
    let (mut source, mut target) = (open(nodes[0])?, open(nodes[1])?);
    // This also counts the keys that the source hides.
    let mut keys_at_source =
        || io::Result::Ok(Info::ask(&mut source, &["INFO", "keyspace"])?.map_err(io::Error::other)?.keys());
    std::thread::sleep(IDLE);
    let begun = Instant::now();
    job.start(data.slots)?;
    let (mut took, mut peaks) = (None, [0; 2]);
    loop {
        for (peak, node) in peaks.iter_mut().zip(nodes) {
            *peak = node.resident_bytes()?.max(*peak);
        }
        match took {
            None if !matches!(target.call(&["EXISTS", key])?, Value::Error(_)) => {
                took = Some(begun.elapsed())
            }
            Some(took) if keys_at_source()? as u64 <= data.staying + 1 => {
                std::thread::sleep(IDLE);
                return Ok(Run { begun, took, peaks });
            }
            _ => job.check()?,
        }
        if begun.elapsed() > LIMIT {
            return Err(io::Error::other(format!("the job has not ended within {LIMIT:?}")));
        }
        std::thread::sleep(LOOK_PAUSE);
    }
}

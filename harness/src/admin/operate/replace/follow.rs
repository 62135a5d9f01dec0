//! Waits until a replica has the data of its master.

use std::time::{Duration, Instant};

use slotproof_model::recipe::membership::Consent;

use crate::admin::client::Peer;
use crate::admin::manager::{Console, Work};
use crate::admin::observe::{Link, Reading};
use crate::admin::{Result, failed};

/// How long a replica may be without a link and without a transfer. A replica tries once a second, so
/// this time means that it is refused.
const NO_LINK_LIMIT: Duration = Duration::from_secs(30);
/// The pauses between two requests while a dump is transferred, and while the stream is applied.
const SYNC_PAUSE: Duration = Duration::from_millis(100);
const STREAM_PAUSE: Duration = Duration::from_millis(1);
/// How often the progress is printed.
const PROGRESS_PERIOD: Duration = Duration::from_secs(5);

/// Notices that a number has stopped growing.
struct Growth {
    greatest: u64,
    since: Instant,
}

impl Growth {
    fn new() -> Self {
        Self { greatest: 0, since: Instant::now() }
    }

    /// Returns for how long the number has not exceeded its greatest value.
    fn stalled_for(&mut self, number: u64) -> Duration {
        if number > self.greatest {
            *self = Self { greatest: number, since: Instant::now() };
        }
        self.since.elapsed()
    }
}

fn ask(node: &mut Peer, section: &str) -> Result<Reading> {
    Reading::take_sections(node, &[section])?.required(node)
}

/// Returns the replication state of a replica, unless it can never catch up.
fn state(replica: &mut Peer) -> Result<Reading> {
    let info = ask(replica, "replication")?;
    if let Some(write) = info.unapplied_write() {
        return Err(failed(format!("{} could not apply a write of its master: {write}", replica.address())));
    }
    if info.is_master() == Some(true) {
        return Err(failed(format!("{} is no longer a replica", replica.address())));
    }
    Ok(info)
}

/// Waits until a replica has loaded the data of its master, and has caught up with its stream.
///
/// # Errors
/// When the replica gets no link, makes no progress for `stall_time`, or cannot apply a write.
pub(crate) fn synchronise(
    console: &mut dyn Console,
    master: &mut Peer,
    replica: &mut Peer,
    stall_time: Duration,
) -> Result<()> {
    let (name, mut growth) = (replica.address(), Growth::new());
    let (begun, mut busy) = (Instant::now(), Instant::now());
    let mut loads_since = None;
    loop {
        let info = state(replica)?;
        if info.is_linked_to(&ask(master, "replication")?) {
            return catch_up(master, replica, stall_time);
        }
        let files = ask(replica, "persistence")?;
        let loaded = files.number("loading_loaded_bytes");
        let read = info.number("master_sync_read_bytes").unwrap_or(0);
        if loaded.is_some() || info.link() == Some(Link::Copying) {
            busy = Instant::now();
        }
        let is_stalled = growth.stalled_for(read.saturating_add(loaded.unwrap_or(0))) >= stall_time;
        if is_stalled || busy.elapsed() >= NO_LINK_LIMIT {
            return Err(failed(format!(
                "{name} does not get the data of {}. Its log says why. Check masterauth, masteruser and tls-replication there",
                master.address()
            )));
        }
        // A dump that the master sends without a file has no size before its end.
        let (verb, since, all_bytes) = match loaded {
            Some(_) => {
                ("loads", *loads_since.get_or_insert_with(Instant::now), files.number("loading_total_bytes"))
            }
            None => ("receives", begun, info.number("master_sync_total_bytes")),
        };
        let (bytes, all_bytes) = (loaded.unwrap_or(read), all_bytes.filter(|all| *all > 0));
        console.advance(&Work {
            doing: &format!("{name} {verb} the data"),
            bytes,
            all_bytes,
            share: all_bytes.map(|all| bytes as f64 / all as f64),
            elapsed: since.elapsed(),
            ..Work::default()
        });
        std::thread::park_timeout(SYNC_PAUSE);
    }
}

/// Waits until a node that has just got its data has it in its append-only file too, if it has one.
///
/// # Errors
/// When that takes longer than `limit`, or the rewrite has failed and is not repeated.
pub(super) fn wait_for_file(console: &mut dyn Console, node: &mut Peer, limit: Duration) -> Result<()> {
    let (name, begun, mut told) = (node.address(), Instant::now(), Instant::now());
    loop {
        let info = ask(node, "persistence")?;
        if !info.awaits_rewrite() {
            return Ok(());
        }
        if !info.is_rewriting() {
            return Err(failed(format!(
                "the last rewrite of the append-only file of {name} has failed. See its log, and send it BGREWRITEAOF"
            )));
        }
        if begun.elapsed() >= limit {
            return Err(failed(format!(
                "{name} has not rewritten its append-only file within {limit:?} (--stall-time), so a restart could \
                 lose its keys. See INFO persistence there"
            )));
        }
        if told.elapsed() >= PROGRESS_PERIOD {
            console.status(format_args!("{name} rewrites its append-only file."));
            told = Instant::now();
        }
        std::thread::park_timeout(SYNC_PAUSE);
    }
}

/// Like [`wait_for_file`], before a step after which the shard relies on that file.
///
/// # Errors
/// When the file stays incomplete, unless the operator has given up the last copy.
pub(crate) fn await_file(console: &mut dyn Console, node: &mut Peer, consent: Consent) -> Result<()> {
    match wait_for_file(console, node, super::ReplaceOptions::default().plan.stall_time) {
        Err(why) if consent == Consent::Last => {
            console.warn(format_args!("A restart may lose the keys: {why}."))
        }
        Err(why) => {
            return Err(why.and_line("To go on anyway, add --discard-last-copy"));
        }
        Ok(()) => {}
    }
    Ok(())
}

/// Waits until a replica has applied all writes that its master has made so far.
///
/// # Errors
/// When the replica makes no progress for `stall_time`, or cannot apply a write.
pub(crate) fn catch_up(master: &mut Peer, replica: &mut Peer, stall_time: Duration) -> Result<()> {
    let (at_master, mut growth) = (ask(master, "replication")?, Growth::new());
    let wanted = at_master.offset().filter(|_| at_master.is_master() == Some(true));
    let wanted = wanted.ok_or_else(|| failed(format!("{} is no longer a master", master.address())))?;
    let mut pause = STREAM_PAUSE;
    loop {
        let info = state(replica)?;
        let applied = info.applied_of(&at_master);
        if applied.is_some_and(|applied| applied >= wanted) {
            return Ok(());
        }
        if growth.stalled_for(applied.unwrap_or(0)) >= stall_time {
            let (replica, master) = (replica.address(), master.address());
            return Err(failed(format!("{replica} has not caught up with {master} for {stall_time:?}")));
        }
        std::thread::park_timeout(pause);
        pause = SYNC_PAUSE.min(pause * 2);
    }
}

//! The append-only file, as the server sees it (aof.c).
//!
//! The engine gathers the writes here before any reply is sent. The first reply that
//! acknowledges a write, and all output after it, is held back until that write is as safe as
//! `appendfsync` asks for. So all clients that are ready share one write to the file, and one
//! fsync:
//!
//! - `everysec` and `no`: the main thread writes to the file after all ready clients have been
//!   served. A reply is sent when the system has the write, so that the end of the process loses
//!   nothing. Another thread calls fsync each second.
//! - `always`: another thread writes and calls fsync. New writes gather until it is done. If that
//!   takes long, a few threads do this at the same time.
//!
//! With `auto`, which is the default, a master uses `always` and a replica `everysec`.
//!
//! While the disk is slow or fails, the main thread leaves all writing to the other thread.

pub(crate) mod groups;
mod requests;
pub(crate) mod rewrite;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use slotproof_model::Progress;
use slotproof_model::shard::durability::{Fsync, Log};
use tokio::sync::Notify;

use super::aof::holes::Guards;
use super::aof::{Directory, Manifest};
use super::{NameLocks, StreamPosition};
use crate::config::{Config, key};
use groups::{Done, Flight, Handoff, Target};
use rewrite::{Limit, Rewrite};

pub(crate) use requests::Requests;

/// No more writes run while this number of bytes waits to be written.
const MOST_GATHERED: usize = 64 * 1024 * 1024;

/// Whether there is an append-only file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum State {
    #[default]
    Off,
    /// It is switched on, but no rewrite has succeeded yet.
    Beginning,
    On,
    /// It is switched off, but the gathered writes still have to be written.
    Ending,
}

/// Why the file cannot be written.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// When the next attempt is made.
    pub(crate) retry: Instant,
}

/// How far the data goes at each stage on its way to the disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reached {
    /// At the last mark that was gathered.
    pub(crate) gathered: Progress,
    pub(crate) written: Progress,
    /// What the running fsync beside the writes makes durable.
    pub(crate) syncing: Progress,
    pub(crate) durable: Progress,
}

/// Writes on their way to the file, and all that is known of the file.
#[derive(Debug)]
pub(crate) struct Aof {
    pub(crate) state: State,
    /// Where the files are; absent until they are needed.
    pub(crate) directory: Option<Directory>,
    /// Keeps other servers out of the directory, from its first use to the end of the process.
    pub(crate) locks: NameLocks,
    pub(crate) manifest: Manifest,
    /// `appendfsync`, unless it is `auto`.
    directive: Option<Fsync>,
    is_master: bool,
    /// What follows from these two.
    pub(crate) fsync: Fsync,
    /// Whether the start has cut an incomplete end off.
    pub(crate) was_cut: bool,
    /// The place in the stream at which the loaded files end, if the stream can continue there.
    pub(crate) stream_end: Option<StreamPosition>,
    pub(crate) naming: Naming,
    /// Whether the files are being loaded. Their writes must not be written to them again.
    pub(crate) is_loading: bool,
    /// The file that writes go to.
    pub(crate) target: Option<Target>,
    /// Writes that no thread has taken yet.
    pub(crate) gathered: Vec<u8>,
    pub(crate) guards: Guards,
    /// An empty buffer for the next writes.
    spare: Vec<u8>,
    /// Present if a new file begins within `gathered`: the position of its first byte, and the
    /// number of the group before it.
    pub(crate) cut: Option<(usize, u64)>,
    /// The time that it takes to write a group: an average that prefers recent ones.
    pub(crate) fsync_time: Duration,
    /// How many clients were waiting when replies were last released, and when that was.
    pub(crate) released: Option<(usize, Instant)>,
    /// The number of the group of writes that gathers now.
    pub(crate) group: u64,
    /// The group to which the last writes belong.
    pub(crate) last_group: u64,
    /// Groups up to this are as safe as `appendfsync` asks for.
    pub(crate) kept: u64,
    /// Present from the dump of a master until a rewrite has made it durable: the last group before the dump.
    pub(crate) before_dump: Option<u64>,
    /// Groups up to the first number are durable. The running fsync beside the writes reaches the second.
    pub(crate) synced_group: u64,
    pub(crate) syncing_group: u64,
    /// Whether it was switched on, and what was durable, when that was last announced.
    pub(crate) announced: (bool, Option<u64>),
    /// For each reply to a write that is held back, the group that it waits for.
    pub(crate) waiting: VecDeque<u64>,
    /// Groups that threads are writing, in order.
    pub(crate) flights: VecDeque<Flight>,
    /// Where a writing thread finds its next group.
    pub(crate) handoff: Arc<Handoff>,
    /// Whether a thread opens or closes a file.
    pub(crate) is_changing: bool,
    /// Whether a thread is calling fsync beside the writes, and since when.
    pub(crate) syncing: Option<Instant>,
    /// When the last fsync beside the writes began.
    pub(crate) synced: Option<Instant>,
    /// The disk is slow, so other threads write to it until this time.
    pub(crate) slow_until: Option<Instant>,
    pub(crate) done: (Sender<Done>, Receiver<Done>),
    /// Notified when there is something to write, or when a thread is done.
    pub(crate) ring: Arc<Notify>,
    /// How long each write to the file is delayed, for tests (DEBUG AOF-FLUSH-SLEEP).
    pub(crate) delay: Duration,
    pub(crate) failure: Option<Failure>,
    /// When a failure was last logged.
    pub(crate) failure_logged: Option<Instant>,
    /// Present if only a rewrite lets writes go on: the reason. An fsync has failed, so the file may
    /// lack writes, or the start could not create an incremental file.
    pub(crate) fsync_failure: Option<String>,
    pub(crate) rewrite: Option<Rewrite>,
    /// How many rewrites have begun, to tell them apart.
    pub(crate) rewrites: u64,
    /// Whether a rewrite has to begin as soon as possible.
    pub(crate) scheduled: bool,
    /// The last time stamp in the file, as Unix time in seconds.
    stamped: i64,
    /// Whether the file needs a new mark of its place in the history ([`slotproof_model::shard::Origin`]).
    pub(crate) needs_mark: bool,
    /// Whether this process has named the version of its marks in the current file.
    pub(crate) has_version: bool,
    pub(crate) reached: Reached,
    /// The size of all files, and what it was after the last rewrite, in bytes.
    pub(crate) size: u64,
    pub(crate) base_size: u64,
    pub(crate) limit: Limit,
    /// Makes rewrites take turns, because they share a temporary file.
    pub(crate) turn: Arc<Mutex<()>>,
    /// Counters for INFO.
    pub(crate) stats: AofStats,
}

/// Counters for INFO.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AofStats {
    pub(crate) rewrites: u64,
    pub(crate) consecutive_failures: u64,
    /// How long the last rewrite took, in seconds.
    pub(crate) last_rewrite_seconds: Option<u64>,
    pub(crate) last_rewrite_failed: bool,
    pub(crate) last_copied: usize,
    pub(crate) delayed_fsyncs: u64,
}

impl Default for Aof {
    fn default() -> Self {
        Self {
            state: State::Off,
            directory: None,
            locks: NameLocks::default(),
            manifest: Manifest::default(),
            directive: None,
            is_master: true,
            fsync: Fsync::default(),
            was_cut: false,
            stream_end: None,
            naming: Naming::default(),
            is_loading: false,
            target: None,
            gathered: Vec::new(),
            guards: Guards::default(),
            spare: Vec::new(),
            cut: None,
            group: 1,
            last_group: 0,
            kept: 0,
            before_dump: None,
            synced_group: 0,
            syncing_group: 0,
            announced: (false, None),
            waiting: VecDeque::new(),
            fsync_time: Duration::ZERO,
            released: None,
            flights: VecDeque::new(),
            handoff: Arc::default(),
            is_changing: false,
            syncing: None,
            synced: None,
            slow_until: None,
            done: channel(),
            ring: Arc::default(),
            delay: Duration::ZERO,
            failure: None,
            failure_logged: None,
            fsync_failure: None,
            rewrite: None,
            rewrites: 0,
            scheduled: false,
            stamped: 0,
            needs_mark: false,
            has_version: false,
            reached: Reached::default(),
            size: 0,
            base_size: 0,
            limit: Limit::default(),
            turn: Arc::default(),
            stats: AofStats::default(),
        }
    }
}

impl Aof {
    /// Reads the directives that are needed often.
    pub(crate) fn configure(&mut self, config: &Config) {
        self.directive = match config.bytes(key::APPENDFSYNC) {
            b"always" => Some(Fsync::Always),
            b"everysec" => Some(Fsync::EverySecond),
            b"no" => Some(Fsync::Never),
            _ => None,
        };
        self.fsync = Fsync::of(self.directive, self.is_master);
    }

    /// Notes a new role. A new master makes the writes of its former master durable at once.
    pub(crate) fn set_role(&mut self, is_master: bool) {
        (self.is_master, self.synced) = (is_master, None);
        self.fsync = Fsync::of(self.directive, is_master);
    }

    /// Whether no write is on its way to the file.
    pub(crate) fn has_written_all(&self) -> bool {
        self.gathered.is_empty() && self.flights.is_empty()
    }

    /// Whether a start would find an append-only file that this process has loaded or written.
    pub(crate) fn has_files(&self) -> bool {
        !self.manifest.is_empty()
    }

    /// Whether it is switched on.
    pub(crate) fn is_on(&self) -> bool {
        matches!(self.state, State::On | State::Beginning)
    }

    /// Whether the file is on, and replies wait for its fsync.
    #[inline]
    pub(crate) fn syncs_always(&self) -> bool {
        self.fsync == Fsync::Always && self.state != State::Off
    }

    /// Whether writes are gathered. Before the first rewrite has begun no file needs them.
    pub(crate) fn gathers(&self) -> bool {
        match self.state {
            _ if self.is_loading => false,
            State::On => true,
            State::Beginning => self.target.is_some() || self.cut.is_some(),
            State::Off | State::Ending => false,
        }
    }

    /// Adds writes to the current group. `now` is Unix time in seconds if time stamps are wanted.
    pub(crate) fn gather<'w>(&mut self, writes: impl Iterator<Item = &'w [u8]>, now: Option<i64>) {
        if !self.gathers() {
            return;
        }
        let before = self.gathered.len();
        let unsynced = self.target.as_ref().map_or(0, Target::unsynced) + self.flying() as u64;
        for piece in writes {
            if let Some(now) = now.filter(|&now| now > self.stamped) {
                self.stamped = now;
                self.guards.annotate(&mut self.gathered, format!("#TS:{now}\r\n").as_bytes());
            }
            self.guards.append(&mut self.gathered, piece, unsynced);
        }
        if self.gathered.len() > before {
            self.last_group = self.group;
            self.renew_mark();
        }
    }

    /// Has the file end with its current place in the history, if this server marks that.
    pub(crate) fn renew_mark(&mut self) {
        self.needs_mark = true;
        self.ring.notify_one();
    }

    /// Lets the task that writes the file look for output that may be sent.
    pub(crate) fn wake(&self) {
        self.ring.notify_one();
    }

    /// Returns the facts from which the model decides what the file confirms.
    #[inline]
    pub(crate) fn facts(&self) -> Log {
        let (mut log, target) = (Log::default(), self.target.as_ref());
        log.is_on = self.is_on();
        log.is_listed = self.state == State::On && target.is_some();
        log.may_lack_writes = self.fsync_failure.is_some() || target.is_some_and(|it| it.file.lacks_writes());
        log.syncs_always = self.fsync == Fsync::Always;
        log.written = self.kept;
        log.synced = if target.is_some_and(|it| it.synced >= it.len) { self.kept } else { self.synced_group };
        log.before_dump = self.before_dump;
        log.is_failing = self.failure.is_some() || self.fsync_failure.is_some();
        log
    }

    /// Returns how far the data goes that is written, and the data that is durable.
    pub(crate) fn progress(&self) -> (Progress, Progress) {
        let reached = if self.facts().is_whole() { self.reached } else { Reached::default() };
        (reached.written, reached.durable)
    }

    /// Whether the files are more than the empty ones that a start without files leaves.
    pub(crate) fn has_had_writes(&self) -> bool {
        self.size > self.base_size || self.manifest.base.as_ref().is_some_and(|base| base.seq > 1)
    }

    /// Notes how far the loaded files go. The process before may have ended without an fsync.
    pub(crate) fn note_loaded(&mut self, loaded: Progress) {
        self.reached = Reached { gathered: loaded, written: loaded, ..Reached::default() };
        self.target.iter_mut().for_each(|target| target.synced = 0);
    }

    /// Whether so many writes wait for the disk that a replica should not repeat more of them.
    pub(crate) fn is_behind(&self) -> bool {
        self.gathered.len() + self.flying() > MOST_GATHERED
    }

    /// Whether clients have to wait before they write more. After a failure they get errors instead.
    pub(crate) fn is_full(&self) -> bool {
        self.is_behind() && self.failure.is_none()
            || self.rewrite.as_ref().is_some_and(|rewrite| rewrite.dump.ready() > MOST_GATHERED)
    }

    /// Returns the last group of writes that may be acknowledged.
    pub(crate) fn kept(&self) -> u64 {
        self.facts().acknowledged()
    }

    /// Returns the group to which the last writes belong.
    pub(crate) fn last_group(&self) -> u64 {
        self.last_group
    }

    /// Like [`Self::last_group`]. Writes that are not gathered yet will join the current group.
    pub(crate) fn group_of_last_write(&self, is_ungathered: bool) -> u64 {
        if is_ungathered { self.group } else { self.last_group }
    }

    /// Notes that the reply to a write waits for a group.
    pub(crate) fn note_waiter(&mut self, group: u64) {
        self.waiting.push_back(group);
    }

    /// Returns how many bytes no thread has taken yet.
    pub(crate) fn unwritten(&self) -> usize {
        self.gathered.len()
    }

    /// The size of all files, and what it was after the last rewrite, in bytes.
    pub(crate) fn sizes(&self) -> (u64, u64) {
        (self.size, self.base_size)
    }

    /// Whether an fsync is under way beside the writes.
    pub(crate) fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// How long the running rewrite has taken, in seconds.
    pub(crate) fn rewrite_seconds(&self) -> Option<u64> {
        self.rewrite.as_ref().map(|rewrite| rewrite.began.elapsed().as_secs())
    }

    /// Whether a rewrite waits until it can begin.
    pub(crate) fn is_rewrite_scheduled(&self) -> bool {
        self.scheduled
    }

    /// Returns why the file cannot be written, if it cannot.
    pub(crate) fn failure(&self) -> Option<&str> {
        let failure = self.failure.as_ref().map(|failure| &failure.why).or(self.fsync_failure.as_ref());
        failure.filter(|_| self.is_on()).map(String::as_str)
    }

    pub(crate) fn directory(&mut self, config: &Config) -> Directory {
        let new = || Directory::new(config.bytes(key::APPENDDIRNAME), config.bytes(key::APPENDFILENAME));
        self.directory.get_or_insert_with(new).clone()
    }

    /// The temporary file of a rewrite.
    pub(crate) fn temporary_base(&self) -> PathBuf {
        let name = format!("temp-rewriteaof-bg-{}.aof", std::process::id());
        self.directory.as_ref().map_or_else(PathBuf::new, |directory| directory.beside(name.as_bytes()))
    }
}

/// What the files know of the copy.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Naming {
    /// The name that the start has loaded, or 0.
    pub(crate) loaded: u64,
    /// How far the loaded files go.
    pub(crate) reach: Option<Progress>,
    /// Whether this start or an interrupted one has cut their end off.
    pub(crate) is_cut: bool,
    /// The name beside the append-only file, or 0.
    pub(crate) filed: u64,
    /// The number of changes that the snapshot of the shutdown has.
    pub(crate) saved_at_end: Option<u64>,
}

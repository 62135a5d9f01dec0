//! Makes the dump with which replicas begin (replication.c `startBgsaveForReplication`).
//!
//! Several replicas share one dump. It is made as fast as the slowest of them takes it, so that
//! little of it waits in memory. Writes since its start wait in the backlog.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::shard::{Origin, Start};
use tokio::sync::Notify;
use tokio::task::{spawn_local, yield_now};
use tokio::time::{Instant, timeout};

use crate::config::key;
use crate::disk;
use crate::engine::{Close, Control, Place, Server, Shared, with_server};
use crate::observe::random_hex;
use crate::persistence::{Dump, DumpStep, FileReader, FileWriter, RawStep, Replacement, Sealing};
use crate::rdb::RdbFile;
use crate::shard::{Backlog, DumpContents, SharedDump, Stage};
use crate::storage::delay;

/// How many bytes of a dump are made before the slowest replica has taken the earlier ones.
const AHEAD: u64 = 128 * 1024;

/// This much of a dump may wait to be written to the disk, in bytes.
const MOST_UNWRITTEN: usize = 16 << 20;

/// Whether the next piece of a dump can be made.
enum Room {
    /// There is room for the next piece.
    Free,
    /// The dump has to wait until the slowest replica has taken more.
    Full,
    /// No replica takes the dump any more.
    NoReplica,
}

/// Where the bytes of a dump come from.
enum Way {
    /// They are all ready.
    Ready,
    /// A thread seals each piece.
    Direct(Sealing),
    /// The dump has to be written to a file first.
    Collected(Collector),
    File(FileReader),
}

/// Makes a dump and hands it to the replicas.
async fn make_dump(shared: Shared, wake: Arc<Notify>, way: Result<Way, String>) {
    let way = match way {
        Ok(Way::Collected(file)) => file.collect(&shared, &wake).await.map(|collected| {
            with_server(&shared, |server| server.announce_dump(collected.len()));
            Way::File(collected)
        }),
        way => way,
    };
    let mut way = way.unwrap_or_else(|why| {
        with_server(&shared, |server| server.lose_dump(&why));
        Way::Ready
    });
    loop {
        match with_server(&shared, |server| server.room_for_dump()) {
            Room::Full => wake.notified().await,
            Room::NoReplica => return,
            Room::Free => {
                let step = match &mut way {
                    Way::Direct(sealing) => next_sealed(&shared, &wake, sealing).await,
                    Way::File(reader) => Some(match reader.next().await {
                        Ok(Some(piece)) => DumpStep::More(piece),
                        Ok(None) => DumpStep::Done(Vec::new()),
                        Err(_) => DumpStep::Lost,
                    }),
                    Way::Ready | Way::Collected(_) => Some(DumpStep::Lost),
                };
                if let Some(step) = step {
                    with_server(&shared, |server| server.add_to_dump(step));
                }
                yield_now().await;
            }
        }
    }
}

/// Returns a piece that is sealed. If there is none, it works on a further one for a turn, or waits.
async fn next_sealed(shared: &Shared, wake: &Notify, sealing: &mut Sealing) -> Option<DumpStep> {
    if let Some(step) = sealing.take() {
        return Some(step);
    }
    if !sealing.has_room() {
        wake.notified().await;
        return None;
    }
    let (step, delay) = with_server(shared, |server| server.next_of_dump(0));
    delay_dump(shared, wake, delay).await;
    match step {
        RawStep::More(piece) => sealing.give(piece?, false),
        RawStep::Done(piece) => sealing.give(piece, true),
        RawStep::Lost => return Some(DumpStep::Lost),
    }
    None
}

/// Makes the break that `rdb-key-save-delay` asks for. The break ends early if no replica takes the
/// dump any more.
async fn delay_dump(shared: &Shared, wake: &Notify, delay: Duration) {
    let until = Instant::now() + delay;
    while Instant::now() < until
        && with_server(shared, |server| !server.replicas_at(Stage::TakesDump).is_empty())
    {
        let _ = timeout(until - Instant::now(), wake.notified()).await;
    }
}

/// Writes a dump to a file, so that its size is known before a replica gets it.
struct Collector {
    writer: FileWriter,
    path: PathBuf,
}

impl Collector {
    fn new(control: &Control) -> io::Result<Self> {
        let path = PathBuf::from(format!("temp-sync-{}.rdb", std::process::id()));
        let replacement = Replacement {
            temporary: path.with_extension("part"),
            path: path.clone(),
            incremental_fsync: false,
            turn: Arc::default(),
        };
        Ok(Self { writer: FileWriter::start(replacement, &control.garbage)?, path })
    }

    /// Writes the whole dump, and returns a reader of the file. The file itself is deleted, and
    /// stays readable until the reader is closed.
    async fn collect(self, shared: &Shared, wake: &Notify) -> Result<FileReader, String> {
        loop {
            if with_server(shared, |server| server.replicas_at(Stage::TakesDump).is_empty()) {
                return Err("no replica waits for it any more".to_owned());
            }
            let (step, delay) = with_server(shared, |s| s.next_of_dump(self.writer.unwritten()));
            delay_dump(shared, wake, delay).await;
            let (piece, is_last) = match step {
                RawStep::More(piece) => (piece, false),
                RawStep::Done(piece) => (Some(piece), true),
                RawStep::Lost => return Err(LOST.to_owned()),
            };
            piece.into_iter().for_each(|piece| self.writer.write_piece(piece));
            while self.writer.unwritten() > MOST_UNWRITTEN && !self.writer.has_ended() {
                self.writer.progress().await;
            }
            if is_last || self.writer.has_ended() {
                break;
            }
            yield_now().await;
        }
        self.writer.finish().await.map_err(|e| e.to_string())?;
        let garbage = Arc::clone(&shared.borrow().control.garbage);
        let opened = FileReader::open(&self.path, &garbage);
        let _ = disk::remove_file(&self.path);
        opened.map_err(|e| e.to_string())
    }
}

/// Why a dump ends early.
const LOST: &str = "too much of the dump waited, or the keys were exchanged as a whole";

impl Server<'_> {
    /// The replicas at a stage whose connections are open.
    fn replicas_at(&self, stage: Stage) -> Vec<Place> {
        let clients = &self.control.clients;
        let is_there = |&place: &Place| {
            let session = &clients[place];
            session.close == Close::Open && session.replica.as_ref().is_some_and(|r| r.stage == stage)
        };
        self.control.replication.replicas.iter().copied().filter(is_there).collect()
    }

    /// Starts a dump, if replicas have waited long enough for others to join them.
    pub(super) fn start_due_dump(&mut self) {
        let replication = &self.control.replication;
        // Data that is only partly loaded is not the data of this server.
        let is_ready = self.control.loading.is_none() && replication.dump.is_none();
        if replication.replicas.is_empty() || !is_ready {
            return;
        }
        let waiting = self.replicas_at(Stage::Waiting);
        let (now, config) = (self.data.now_ms, &self.control.config);
        let since = |&place: &Place| self.control.clients[place].replica.as_ref().map(|r| r.since_ms);
        let Some(first) = waiting.iter().filter_map(since).min() else { return };
        let most = usize::try_from(config.int(key::REPL_DISKLESS_SYNC_MAX_REPLICAS)).unwrap_or(0);
        let delay = self.dump_delay_seconds().saturating_mul(1000);
        if !config.yes(key::REPL_DISKLESS_SYNC) || most > 0 && waiting.len() >= most || now - first >= delay {
            self.start_dump_for_replicas();
        }
    }

    /// Returns how long a dump waits for further replicas. By default a master that has started from its files,
    /// or has replaced another, does not wait: its replicas have old data, with which they could be elected meanwhile.
    pub(super) fn dump_delay_seconds(&self) -> i64 {
        let (config, start) = (&self.control.config, self.control.replication.lineage().start());
        let has_restarted = start.is_some_and(|it| matches!(it.origin, Origin::At { .. }));
        match has_restarted && !config.is_given(key::REPL_DISKLESS_SYNC_DELAY) {
            true => 0,
            false => config.int(key::REPL_DISKLESS_SYNC_DELAY),
        }
    }

    /// Starts a dump for the replicas that wait for one.
    pub(super) fn start_dump_for_replicas(&mut self) {
        let mut waiting = self.replicas_at(Stage::Waiting);
        waiting.retain(|&client| self.control.may_feed(client, true));
        let handshake = |place: Place| &self.control.clients[place].handshake;
        let Some(contents) = waiting.first().map(|&place| handshake(place).wants) else { return };
        // Replicas of Redis and of Valkey cannot share a dump that has hashes with expiring fields.
        let dialect = self.control.clients[waiting[0]].dialect;
        let form = self.dialect_of_dump(dialect);
        let reads = |place: Place| self.dialect_of_dump(self.control.clients[place].dialect) == form;
        let takers: Vec<Place> =
            waiting.into_iter().filter(|&place| handshake(place).wants == contents && reads(place)).collect();
        let Some(shared) = self.control.this.upgrade() else { return };
        let has_eof = takers.iter().all(|&place| handshake(place).eof);
        let has_keys = contents == DumpContents::All;
        let to_sockets = has_eof && (!has_keys || self.control.config.yes(key::REPL_DISKLESS_SYNC));
        let target = if to_sockets { "replicas sockets" } else { "disk" };
        self.control.log.notice(&format!("Starting BGSAVE for SYNC with target: {target}"));
        let file = match (!to_sockets).then(|| Collector::new(self.control)).transpose() {
            Ok(file) => file,
            Err(e) => {
                self.control.log.warning(&format!("BGSAVE for replication failed: {e}"));
                for client in takers {
                    let session = &mut self.control.clients[client];
                    session.outbox.send(b"-ERR BGSAVE failed, replication can't continue\r\n");
                    session.close = Close::AfterReply;
                }
                return;
            }
        };
        // Writes before the dump belong to the stream before its position. The replicas do not know
        // which database is selected there.
        self.hand_over();
        self.control.propagation.select_again();
        let wake = Arc::new(Notify::new());
        let mut dump = SharedDump {
            source: None,
            pieces: Backlog::new(0),
            position: self.control.replication.position(),
            is_whole: !has_keys,
            mark: if to_sockets { random_hex() } else { String::new() },
            contents,
            is_collected: !to_sockets,
            wake: Arc::clone(&wake),
        };
        if !has_keys {
            let mut file = RdbFile::new(false, true, self.data.encoding_limits);
            self.stream_fields().iter().for_each(|(name, value)| file.field(name, value));
            if contents == DumpContents::Functions {
                self.control.scripts.libraries.iter().for_each(|library| file.library(&library.text));
            }
            file.finish();
            dump.pieces.push(&file.take());
            dump.pieces.push(dump.mark.as_bytes());
        } else {
            let start = self.control.replication.lineage().start().map(Start::text);
            let mut fields = vec![("aof-base", &b"0"[..])];
            fields.extend(start.as_deref().map(|text| (Start::FIELD, text)));
            let slots = self.control.cluster.as_ref().and_then(|cluster| cluster.slots_for_replicas());
            fields.extend(slots.as_ref().map(|text| (crate::rdb::SLOTS_FIELD, text.as_bytes())));
            dump.source = Some(self.start_dump_in(dialect, &fields, Arc::clone(&wake)));
        }
        let way = match (dump.source.as_ref().map(Dump::seal_later), file) {
            (sealer, Some(file)) => {
                file.writer.seal_with(sealer.unwrap_or_default());
                Ok(Way::Collected(file))
            }
            (Some(sealer), None) => Sealing::start(sealer, Arc::clone(&wake), &self.control.garbage)
                .map(Way::Direct)
                .map_err(|e| format!("its thread can't be started: {e}")),
            (None, None) => Ok(Way::Ready),
        };
        self.control.replication.dump = Some(dump);
        self.control.replication.joined = true;
        self.control.aof.renew_mark();
        takers.into_iter().for_each(|client| self.begin_dump_of(client));
        spawn_local(make_dump(shared, wake, way));
    }

    /// Lets a replica share the current dump, if no replica has got any of it. Returns whether it
    /// does.
    pub(super) fn join_dump(&mut self, client: Place) -> bool {
        let replication = &self.control.replication;
        let session = &self.control.clients[client];
        let only_dump = session.replica.as_ref().is_some_and(|replica| replica.only_dump);
        let can_join = self.control.may_feed(client, true)
            && replication.dump.as_ref().is_some_and(|dump| {
                let is_kept =
                    replication.backlog.as_ref().is_some_and(|backlog| backlog.start() <= dump.position);
                dump.is_collected && dump.contents == session.handshake.wants && (only_dump || is_kept)
            });
        if can_join {
            self.control.log.notice("Waiting for end of BGSAVE for SYNC");
            self.begin_dump_of(client);
        }
        can_join
    }

    /// Announces the current dump to a replica.
    fn begin_dump_of(&mut self, client: Place) {
        let (now, replication) = (self.data.now_ms, &self.control.replication);
        let session = &mut self.control.clients[client];
        let (Some(dump), Some(replica)) = (&replication.dump, &mut session.replica) else { return };
        (replica.stage, replica.position) = (Stage::TakesDump, dump.position);
        (replica.dump_taken, replica.taken_ms) = (0, now);
        let mut head = String::new();
        if !replica.is_old {
            head = format!("+FULLRESYNC {} {}\r\n", replication.lineage().history().id(), dump.position);
        }
        if !dump.is_collected {
            head += &format!("$EOF:{}\r\n", dump.mark);
        }
        session.outbox.send(head.as_bytes());
    }

    /// Tells the replicas the size of the dump. They get its pieces from now on.
    fn announce_dump(&mut self, size: u64) {
        if let Some(dump) = &mut self.control.replication.dump {
            dump.is_collected = false;
        }
        for client in self.replicas_at(Stage::TakesDump) {
            self.control.clients[client].outbox.send(format!("${size}\r\n").as_bytes());
        }
    }

    /// Says whether the next piece of the dump can be made.
    fn room_for_dump(&mut self) -> Room {
        self.end_taken_dumps();
        let takers = self.replicas_at(Stage::TakesDump);
        let taken = |&place: &Place| self.control.clients[place].replica.as_ref().map(|r| r.dump_taken);
        let slowest = takers.iter().filter_map(taken).min();
        let Some(dump) = &mut self.control.replication.dump else { return Room::NoReplica };
        let Some(slowest) = slowest else {
            let source = dump.source.take();
            self.control.replication.dump = None;
            if let Some(source) = source {
                self.control.log.warning("Diskless rdb transfer, last replica dropped: the dump ends");
                source.end(&mut self.data.dbs);
            }
            self.start_due_dump();
            return Room::NoReplica;
        };
        dump.pieces.trim(0, slowest);
        let is_full = dump.pieces.end() - slowest >= AHEAD && !dump.is_cut();
        if dump.is_whole || is_full { Room::Full } else { Room::Free }
    }

    /// Makes the next piece of the dump, and returns it with the break that has to follow.
    /// `untaken` bytes of the dump wait elsewhere.
    fn next_of_dump(&mut self, untaken: usize) -> (RawStep, Duration) {
        let most = self.control.most_for_replicas();
        let delay = delay(self.control.config.int(key::RDB_KEY_SAVE_DELAY));
        let Some(dump) = &mut self.control.replication.dump else { return (RawStep::Lost, Duration::ZERO) };
        let Some(mut source) = dump.source.take() else { return (RawStep::Lost, Duration::ZERO) };
        source.bound(untaken + dump.pieces.len(), most);
        source.limit_keys(if delay.is_zero() { u64::MAX } else { 1 });
        let before = source.taken_keys();
        let step = source.encode(&mut self.data.dbs);
        let pause = source.pause(delay, source.taken_keys() - before, self.control.stats.commands);
        if let Some(dump) = &mut self.control.replication.dump
            && !matches!(step, RawStep::Done(_))
        {
            dump.source = Some(source);
        }
        (step, pause)
    }

    /// Adds the next piece, and wakes the connections of the replicas.
    fn add_to_dump(&mut self, step: DumpStep) {
        let takers = self.replicas_at(Stage::TakesDump);
        let Some(dump) = &mut self.control.replication.dump else { return };
        match step {
            DumpStep::More(piece) => dump.pieces.push(&piece),
            DumpStep::Done(piece) => {
                dump.pieces.push(&piece);
                dump.pieces.push(dump.mark.as_bytes());
                dump.is_whole = true;
                if !dump.mark.is_empty() {
                    // Tools look for these words of Redis, which gets its dump through a pipe.
                    let line = format!(
                        "Diskless rdb transfer, done reading from pipe, {} replicas still up.",
                        takers.len()
                    );
                    self.control.log.warning(&line);
                }
            }
            DumpStep::Lost => return self.lose_dump(LOST),
        }
        for client in takers {
            self.control.clients[client].outbox.wake.notify_one();
        }
    }

    /// Gives up the dump, because its rest is lost. Its replicas connect again and get another one.
    fn lose_dump(&mut self, why: &str) {
        self.control.log.warning(&format!("SYNC failed: {why}"));
        for client in self.replicas_at(Stage::TakesDump) {
            self.check_output(client);
            self.control.clients[client].kill();
        }
    }

    /// Lets replicas that have taken all of their dump continue with the stream.
    pub(super) fn end_taken_dumps(&mut self) {
        let dump = self.control.replication.dump.as_ref();
        let dump = dump.filter(|dump| dump.is_whole);
        let Some((end, has_mark)) = dump.map(|dump| (dump.pieces.end(), !dump.mark.is_empty())) else {
            return;
        };
        let now = self.data.now_ms;
        for client in self.replicas_at(Stage::TakesDump) {
            let session = &mut self.control.clients[client];
            let name = session.replica_name();
            let Some(replica) = session.replica.as_mut().filter(|replica| replica.dump_taken >= end) else {
                continue;
            };
            replica.stage = Stage::Online;
            replica.heard_ms = now;
            if replica.only_dump {
                session.close = Close::AfterReply;
                self.control.log.notice(&format!(
                    "RDB transfer completed, rdb only replica ({name}) should be disconnected asap"
                ));
            } else {
                replica.awaits_ack = has_mark;
                self.control.log.notice(&format!("Synchronization with replica {name} succeeded"));
            }
            session.outbox.wake.notify_one();
        }
    }
}

//! Receives the data of the master (replication.c `readSyncBulkPayload`).
//!
//! `repl-diskless-load` says what happens to the old data meanwhile:
//!
//! - **`disabled`**: the dump is written to the disk and checked as it arrives. When it is complete
//!   and valid, the old data is dropped and the dump is loaded. So the memory in use does not
//!   double. Only a small dump is loaded beside the old data.
//! - **`swapdb`**: the dump is loaded beside the old data, and takes its place when it is whole.
//! - **`on-empty-db`**: the dump is loaded at once if there is no old data, otherwise as with
//!   `disabled`.
//!
//! The new keys are in databases that no client sees until all of them are there. If the old data may
//! have writes that the master lacks, it is saved in a file of its own first.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::migration::{JobInput, Notice};
use slotproof_model::shard::keeping::Fate;
use slotproof_model::shard::{Event, OwnWrites, Start};
use slotproof_model::views;
use tokio::task::{spawn_local, yield_now};
use tokio::time::{Instant, sleep, timeout};

use super::link::{Ended, Wire, with_master};
use crate::config::key;
use crate::data::{Keyspace, Overdue};
use crate::disk;
use crate::engine::{Control, Libraries, Server, Shared, with_server};
use crate::observe::{Log, unix_micros};
use crate::persistence::{FileReader, FileWriter, Replacement};
use crate::shard::{Link, Loads};
use crate::storage::{LoadRules, LoadStep, RdbLoad, run_save};
use crate::trace::ShardEvent;

/// This much may wait to be written to the disk, in bytes.
const MOST_UNWRITTEN: usize = 16 << 20;

/// A dump up to this size is loaded within milliseconds, in bytes.
const SMALL_DUMP: u64 = 2 << 20;

/// A wait for the server looks this often.
const LOOK: Duration = Duration::from_millis(20);

/// The length of the mark after a dump, in bytes.
const MARK: usize = 40;

/// How a replica finds the end of a dump.
#[derive(Debug)]
enum End {
    /// It has this number of bytes.
    Size(u64),
    /// These bytes follow it.
    Mark(Vec<u8>),
}

/// Why a dump has not replaced the data.
enum Failure {
    /// The connection has failed, so the next dump may well arrive.
    Transfer(String),
    /// This server cannot read or store the dump. That will probably happen again.
    Load(String),
}

/// Databases and functions that are being loaded, and that no client sees. Keys that are left in
/// the databases at the end are freed by another thread.
#[derive(Default)]
struct Hidden {
    dbs: Vec<Keyspace>,
    libraries: Libraries,
}

impl Hidden {
    /// Makes as many databases as the server has.
    fn new(server: &mut Server<'_>) -> Self {
        let dbs = server.data.dbs.iter().map(|_| Keyspace::new()).collect();
        let mut new = Self { dbs, libraries: Libraries::default() };
        new.with(server, |server| server.refresh());
        new
    }

    /// Runs `f` with this data in the place of the data that clients see.
    fn with<T>(&mut self, server: &mut Server<'_>, f: impl FnOnce(&mut Server<'_>) -> T) -> T {
        self.swap(server);
        let result = f(server);
        self.swap(server);
        result
    }

    fn swap(&mut self, server: &mut Server<'_>) {
        std::mem::swap(&mut server.data.dbs, &mut self.dbs);
        std::mem::swap(&mut server.control.scripts.libraries, &mut self.libraries);
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        self.dbs.iter_mut().for_each(|db| db.clear(true));
    }
}

/// Where the bytes of a dump come from: the master, or a file to which they have been written.
struct Source<'w> {
    wire: &'w mut Wire,
    end: End,
    /// How many bytes of the dump the master has sent.
    read: u64,
    file: Option<FileReader>,
    /// When this server last sent the master a sign of life.
    keepalive_sent: Instant,
}

impl Source<'_> {
    /// Returns the next bytes.
    async fn next(&mut self, shared: &Shared) -> Result<Vec<u8>, String> {
        if let Some(file) = &mut self.file {
            let piece = file.next().await.map_err(|e| e.to_string())?;
            return piece.ok_or_else(|| "the file ends too early".to_owned());
        }
        let left = match self.end {
            End::Size(size) => usize::try_from(size - self.read).unwrap_or(usize::MAX),
            End::Mark(_) => usize::MAX,
        };
        if left == 0 {
            return Err("the dump is longer than the master said".to_owned());
        }
        if self.wire.rest().is_empty() {
            read_more(shared, self.wire).await?;
        }
        let len = self.wire.rest().len().min(left);
        let piece = self.wire.rest()[..len].to_vec();
        self.wire.consume(len);
        self.read += len as u64;
        with_master(shared, |master| master.dump_read = self.read);
        Ok(piece)
    }

    /// Tells the master once a second that this server is still there.
    fn send_keepalive(&mut self) {
        if self.keepalive_sent.elapsed() >= Duration::from_secs(1) {
            self.keepalive_sent = Instant::now();
            self.wire.offer(b"\n");
        }
    }

    /// Checks that the dump ends where the master said. `len` is its size in bytes, and `rest` are
    /// the bytes that have been read after it.
    async fn finish(&mut self, shared: &Shared, len: u64, rest: &[u8]) -> Result<(), String> {
        if self.file.is_some() {
            return Ok(());
        }
        self.wire.put_back(rest);
        match &self.end {
            End::Size(size) if len == *size => Ok(()),
            End::Size(size) => Err(format!("the dump ends at byte {len}, and should have {size}")),
            End::Mark(mark) => {
                while self.wire.rest().len() < MARK {
                    read_more(shared, self.wire).await?;
                }
                if self.wire.rest()[..MARK] != mark[..] {
                    return Err("Replication stream EOF marker is broken".to_owned());
                }
                self.wire.consume(MARK);
                Ok(())
            }
        }
    }
}

async fn read_more(shared: &Shared, wire: &mut Wire) -> Result<(), String> {
    let seconds = shared.borrow().control.config.int(key::REPL_TIMEOUT).max(1).unsigned_abs();
    match timeout(Duration::from_secs(seconds), wire.read()).await {
        Ok(read) => read.map(drop),
        Err(_) => Err("Timeout receiving bulk data from MASTER... If the problem persists try to set the \
                       'repl-timeout' parameter in redis.conf to a larger value."
            .to_owned()),
    }
}

/// Receives the data of the master and replaces the old data by it. Returns the database that is
/// selected in the stream after the dump.
pub(super) async fn receive_dump(
    shared: &Shared,
    wire: &mut Wire,
    id: &str,
    position: u64,
) -> Result<usize, Ended> {
    let log = Rc::clone(&shared.borrow().control.log);
    let failed = |failure: Failure| {
        let (why, ended) = match failure {
            Failure::Transfer(why) => (why, Ended::AtOnce),
            Failure::Load(why) => (why, Ended::Unloadable),
        };
        log.warning(&format!("Failed trying to load the MASTER synchronization DB: {why}"));
        ended
    };
    let end = announced(wire, &log).await?;
    let (is_empty, way, is_same_history, is_delayed) = {
        let engine = shared.borrow();
        let way = engine.control.config.bytes(key::REPL_DISKLESS_LOAD).to_vec();
        let is_same = engine.control.replication.lineage().loads_same_history();
        let is_delayed = engine.control.config.int(key::KEY_LOAD_DELAY) != 0;
        (engine.data.dbs.iter().all(Keyspace::is_empty), way, is_same, is_delayed)
    };
    let beside = way == b"swapdb";
    let at_once = beside || way != b"disabled" && is_empty;
    let to = if at_once { "to parser" } else { "to disk" };
    let size = match &end {
        End::Size(size) => {
            log.notice(&format!("MASTER <-> REPLICA sync: receiving {size} bytes from master {to}"));
            *size
        }
        End::Mark(_) => {
            log.notice(&format!("MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF {to}"));
            0
        }
    };
    with_master(shared, |master| master.dump_size = size);

    let mut source = Source { wire, end, read: 0, file: None, keepalive_sent: Instant::now() };
    while shared.borrow().control.is_saving_aside() {
        source.send_keepalive();
        sleep(LOOK).await;
    }
    let mut collected = None;
    if !at_once {
        let (file, reader, checked) = collect(shared, &mut source).await.map_err(failed)?;
        keep_lost_writes(shared, &mut source, &checked).await.map_err(Failure::Load).map_err(failed)?;
        (collected, source.file) = (Some(file), Some(reader));
    }
    // Redis loads a small dump before it serves any client. Here clients are served from the old
    // data for that time, and no command gets the error LOADING.
    let is_quick = !beside && collected.is_some() && source.read <= SMALL_DUMP && !is_delayed;
    if is_being_elected(&shared.borrow().control) && !shared.borrow().control.commit.gate.has_view() {
        log.notice("MASTER <-> REPLICA sync: Keeping the old data until the manual failover has ended");
    }
    outlast(shared, |control| control.is_ending() || is_being_elected(control)).await;
    with_server(shared, |server| server.give_name_up()).map_err(Failure::Load).map_err(failed)?;
    shared.borrow_mut().control.keep_files_before_dump().map_err(Failure::Load).map_err(failed)?;
    shared.borrow_mut().control.replication.loads = match &collected {
        Some(file) => Loads::From(file.0.clone()),
        None if beside => Loads::Beside,
        None => Loads::IntoNothing,
    };
    if !beside {
        log.notice("MASTER <-> REPLICA sync: Flushing old data");
    }
    if !beside && !is_quick {
        shared.borrow_mut().server().drop_old_data();
    }
    log.notice("MASTER <-> REPLICA sync: Loading DB in memory");
    if !is_quick {
        let control = &mut shared.borrow_mut().control;
        control.begin_loading(size);
        if let Some(loading) = &mut control.loading {
            // Clients may use the old data if it belongs to the same history.
            loading.is_async = beside && is_same_history;
        }
    }
    let mut hidden = Hidden::new(&mut shared.borrow_mut().server());
    let load = load(shared, &mut source, &mut hidden, None).await.map_err(failed)?;
    if beside {
        keep_lost_writes(shared, &mut source, &load).await.map_err(Failure::Load).map_err(failed)?;
    }
    outlast_shutdown(shared).await;
    let db = load.position().map_or(0, |position| position.db);
    let mut engine = shared.borrow_mut();
    let mut server = engine.server();
    if beside {
        log.notice("MASTER <-> REPLICA sync: Swapping active DB with loaded DB");
    }
    if beside || is_quick {
        server.lineage_step(Event::DataDropped);
    }
    // If the master dies before its next report, this replica must not replace it with older slots.
    if let Some(slots) = load.slots.filter(|_| server.control.link().is_some()) {
        server.with_cluster(|cluster, server| cluster.handle_master_slots(server, &slots));
    }
    server.control.load_records(load.records.as_ref());
    server.take_over(&mut hidden, id, position, load.imports);
    if let Some(file) = collected {
        server.keep_received_file(file);
    }
    log.notice("MASTER <-> REPLICA sync: Finished with success");
    Ok(db)
}

/// Returns when the server is not about to end. A step that replaces the data or begins a save would
/// cancel the last save.
async fn outlast_shutdown(shared: &Shared) {
    outlast(shared, Control::is_ending).await;
}

fn is_being_elected(control: &Control) -> bool {
    control.cluster.as_ref().is_some_and(|cluster| !cluster.may_load_dump())
}

async fn outlast(shared: &Shared, lasts: fn(&Control) -> bool) {
    while lasts(&shared.borrow().control) {
        sleep(LOOK).await;
    }
}

/// Saves the old data in a file of its own, if it may have writes that the dump lacks.
async fn keep_lost_writes(shared: &Shared, source: &mut Source<'_>, dump: &RdbLoad) -> Result<(), String> {
    let Some(earlier) = with_server(shared, |server| server.before_dump(dump.start.as_ref())) else {
        return Ok(());
    };
    outlast_shutdown(shared).await;
    let name = shared.borrow().control.kept_writes_name();
    let unsaved = || format!("I have writes that my master may lack, and can't save them in {name}");
    let number = with_server(shared, |server| {
        server.forget_save();
        server.begin_save_as(Some((&name, earlier)), Vec::new(), false)
    });
    // The save is a task of its own, so that it is finished even if this connection ends.
    let mut save = spawn_local(run_save(Rc::clone(shared), number.ok_or_else(unsaved)?));
    let is_saved = loop {
        match timeout(Duration::from_secs(1), &mut save).await {
            Ok(is_saved) => break is_saved.unwrap_or(false),
            Err(_) => source.send_keepalive(),
        }
    };
    if is_saved {
        shared.borrow_mut().control.note_kept_writes();
        shared.borrow().control.log.warning(&format!(
            "My master may lack some of my writes. I have saved my data in {name}, and take that of my master now"
        ));
    }
    is_saved.then_some(()).ok_or_else(unsaved)
}

/// Reads the line that announces a dump.
async fn announced(wire: &mut Wire, log: &Log) -> Result<End, Ended> {
    loop {
        let line = match wire.line().await {
            Ok(line) if line.is_empty() => continue,
            Ok(line) => line,
            Err(why) => {
                log.warning(&format!("I/O error reading bulk count from MASTER: {why}"));
                return Err(Ended::AtOnce);
            }
        };
        if let Some(why) = line.strip_prefix('-') {
            log.warning(&format!("MASTER aborted replication with an error: {why}"));
            return Err(Ended::Later);
        }
        let end = match line.strip_prefix("$EOF:") {
            Some(mark) => (mark.len() == MARK).then(|| End::Mark(mark.into())),
            None => line.strip_prefix('$').and_then(|size| size.parse().ok()).map(End::Size),
        };
        return end.ok_or_else(|| {
            log.warning(&format!(
                "Bad protocol from MASTER, the first byte is not '$' (we received '{line}'), are you sure the host and \
                 port are right?"
            ));
            Ended::Later
        });
    }
}

/// A file that is removed unless it gets another name.
struct Temporary(PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        let _ = disk::remove_file(&self.0);
    }
}

/// Checks a dump and writes it to the disk. Returns the file, a reader at its start, and what
/// the check has found.
async fn collect(
    shared: &Shared,
    source: &mut Source<'_>,
) -> Result<(Temporary, FileReader, RdbLoad), Failure> {
    let (garbage, path, replacement) = {
        let control = &shared.borrow().control;
        let path = PathBuf::from(format!("temp-{}.{}.rdb", unix_micros(), std::process::id()));
        let temporary = path.with_extension("part");
        let incremental_fsync = control.config.yes(key::RDB_SAVE_INCREMENTAL_FSYNC);
        let turn = Arc::default();
        let replacement = Replacement { temporary, path: path.clone(), incremental_fsync, turn };
        (Arc::clone(&control.garbage), path, replacement)
    };
    let text = |e: &dyn std::fmt::Display| {
        Failure::Load(format!("Opening the temp file needed for MASTER <-> REPLICA synchronization: {e}"))
    };
    let writer = FileWriter::start(replacement, &garbage).map_err(|e| text(&e))?;
    let mut hidden = Hidden::default();
    let checked = load(shared, source, &mut hidden, Some(&writer)).await?;
    writer.finish().await.map_err(|e| {
        Failure::Load(format!("Write error or short write writing to the DB dump file needed for MASTER <-> REPLICA synchronization {e}"))
    })?;
    let file = Temporary(path);
    let reader = FileReader::open(&file.0, &garbage).map_err(|e| text(&e))?;
    Ok((file, reader, checked))
}

/// Loads a dump into hidden databases. With a `writer`, it is checked and written to a file
/// instead.
async fn load(
    shared: &Shared,
    source: &mut Source<'_>,
    hidden: &mut Hidden,
    writer: Option<&FileWriter>,
) -> Result<RdbLoad, Failure> {
    let rules = LoadRules { keeps_overdue: true, only_checks: writer.is_some(), ..LoadRules::default() };
    let mut load = RdbLoad::new(&shared.borrow_mut().server(), rules);
    load.give_way();
    writer.into_iter().for_each(FileWriter::give_way);
    // Bytes that have been read, but may not belong to the file.
    let (mut unwritten, mut written) = (Vec::new(), 0);
    loop {
        let step = {
            let mut engine = shared.borrow_mut();
            let mut server = engine.server();
            server.tick();
            let step = match writer {
                Some(_) => load.go_on(&mut server),
                None => hidden.with(&mut server, |server| load.go_on(server)),
            };
            step.map_err(|bad| Failure::Load(bad.to_string()))?
        };
        if let Some(writer) = writer
            && load.offset() > written
        {
            let rest = unwritten.split_off((load.offset() - written) as usize);
            writer.write(std::mem::replace(&mut unwritten, rest));
            written = load.offset();
            while writer.unwritten() > MOST_UNWRITTEN && !writer.has_ended() {
                writer.progress().await;
            }
        }
        source.send_keepalive();
        match step {
            LoadStep::More => yield_now().await,
            LoadStep::Delayed(time) => sleep(time).await,
            LoadStep::Done => break,
            LoadStep::NeedsInput => {
                let piece = source.next(shared).await.map_err(Failure::Transfer)?;
                load.feed(&piece);
                if writer.is_some() {
                    unwritten.extend(piece);
                }
            }
        }
    }
    source.finish(shared, load.offset(), load.rest()).await.map_err(Failure::Transfer)?;
    Ok(load)
}

impl Server<'_> {
    /// Makes the dump that is being loaded the RDB file, because the server ends. The old data is gone
    /// from memory, and the old file may lack writes that this replica has confirmed.
    pub(crate) fn keep_loading_dump(&mut self) {
        if self.control.link() == Some(Link::Transfer)
            && let Loads::From(file) = std::mem::take(&mut self.control.replication.loads)
        {
            self.replace_saved_file(&file);
        }
    }

    /// Asks [`OwnWrites::before_dump`] whether the old data is saved.
    fn before_dump(&self, start: Option<&Start>) -> Option<Fate> {
        let replication = &self.control.replication;
        let (offset, has_keys) = (replication.position(), self.has_keys());
        // The master of a view has acknowledged only writes that its successor has.
        let has_view = self.control.commit.gate.has_view();
        let own = if has_view { OwnWrites::default() } else { replication.lineage.own_writes };
        let earlier = own.before_dump(replication.lineage(), offset, has_keys, start);
        if let Some(start) = start.filter(|_| !own.was_master()).cloned() {
            self.control.trace.shard(|| ShardEvent::BeforeDump {
                offset,
                has_keys,
                start,
                saves: earlier.is_some(),
            });
        }
        earlier.filter(|_| !(own.was_master() && self.control.has_saved_own_writes()))
    }

    /// Makes sure that no view names the data that a dump is about to replace.
    fn give_name_up(&mut self) -> Result<(), String> {
        if self.control.commit.gate.has_name() {
            self.tell_jobs(JobInput::View(views::Input::DumpArrives));
        }
        match self.control.commit.gate.must_keep_data() {
            true => Err("The cluster config file still names my old data".into()),
            false => Ok(()),
        }
    }

    fn drop_old_data(&mut self) {
        self.control.replication.has_dropped_data = true;
        self.lineage_step(Event::DataDropped);
        self.forget_save();
        self.data.dbs.iter_mut().for_each(|db| db.clear(true));
        self.flush_libraries();
    }

    /// Replaces the old data by that of the master. The stream continues at `position`.
    fn take_over(&mut self, hidden: &mut Hidden, id: &str, position: u64, imports: Vec<Notice>) {
        let now = self.data.now_ms;
        self.forget_save();
        for (db, new) in self.data.dbs.iter_mut().zip(&mut hidden.dbs) {
            db.replace(new, now);
            db.set_overdue(Overdue::Hidden);
        }
        self.control.scripts.libraries = std::mem::take(&mut hidden.libraries);
        self.control.end_loading();
        self.lineage_step(Event::DumpLoaded { id: id.to_owned(), offset: position });
        self.control.replication.rewrites_aof = true;
        self.control.replication.has_dropped_data = false;
        self.refresh();
        self.tell_jobs(JobInput::Loaded(imports));
        self.restart_aof();
    }

    /// Replaces the saved file of this server by the dump of the master. With `rdb-del-sync-files`,
    /// a server that saves nothing keeps no file.
    fn keep_received_file(&mut self, file: Temporary) {
        let config = &self.control.config;
        let saves = config.yes(key::APPENDONLY) || self.control.has_save_points();
        if config.yes(key::RDB_DEL_SYNC_FILES) && !saves {
            self.control.log.notice(
                "Removing the RDB file obtained from the master. This replica has persistence disabled",
            );
            return;
        }
        self.replace_saved_file(&file.0);
    }
}

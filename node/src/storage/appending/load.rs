//! Loads the append-only file, and opens it for new writes (aof.c `loadAppendOnlyFiles`,
//! `aofOpenIfNeededOnServerStart`).

use std::fs::OpenOptions;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::shard::{Event, FilePlace, Origin};
use tokio::task::spawn_local;

use super::name::forget_name;
use super::rewrite::remove_history;
use crate::config::key;
use crate::data::Overdue;
use crate::disk::{File, is_full};
use crate::engine::{Control, MAX_REPEATED_STRING, Place, Server, Shared, ShutdownRules};
use crate::observe::Log;
use crate::persistence::aof::{AofReader, Damage, Directory, Manifest, Part, holes, reason};
use crate::persistence::appending::State;
use crate::persistence::appending::groups::Target;
use crate::persistence::keeping::names::keep_end;
use crate::persistence::{DumpStep, FileReader, StreamPosition};
use crate::storage::LoadRules;
use crate::storage::loading::load_rdb;

/// How long requests are repeated before other clients are served.
const TURN: Duration = Duration::from_millis(1);

/// Loads the append-only file when the server starts, and opens it for new writes. Clients get the
/// error LOADING meanwhile. An error ends the start.
pub(crate) async fn load_aof(shared: &Shared) -> Result<(), String> {
    load_files(shared).await?;
    let mut engine = shared.borrow_mut();
    let (directory, manifest) = (engine.control.lock_aof()?, engine.control.aof.manifest.clone());
    engine.control.survey_files(Some((&directory, &manifest)))?;
    let opened = engine.server().open_aof();
    let aof = &mut engine.control.aof;
    match opened {
        // A base alone has all data. Only new writes need another file, which a rewrite creates.
        Err(why) if aof.manifest.base.is_some() && aof.manifest.incremental.is_empty() => {
            let line = format!("{why}. Writes are refused until the AOF has been rewritten.");
            (aof.state, aof.scheduled, aof.fsync_failure) = (State::Beginning, true, Some(why));
            engine.control.log.warning(&line);
            Ok(())
        }
        opened => opened,
    }
}

/// Loads all files that the manifest names.
async fn load_files(shared: &Shared) -> Result<(), String> {
    let begun = Instant::now();
    let log = Rc::clone(&shared.borrow().control.log);
    let directory = shared.borrow_mut().control.lock_aof()?;
    let mut manifest = read_manifest(&directory, &log)?;
    if directory.upgrade(&mut manifest)? {
        let (file, dir) = (
            directory.file.escape_ascii(),
            shared.borrow().control.config.text(key::APPENDDIRNAME).into_owned(),
        );
        log.notice(&format!(
            "Successfully migrated an old-style AOF file ({file}) into the AOF directory ({dir})."
        ));
    }
    {
        let aof = &mut shared.borrow_mut().control.aof;
        if !aof.is_rewriting() {
            aof.manifest = manifest.clone();
        }
    }
    let size = |part: &Part| {
        let about = std::fs::metadata(directory.path_of(&part.name));
        about.map(|about| about.len()).map_err(|e| {
            format!("Unable to obtain the AOF file {} length. stat: {}", part.text(), reason(&e))
        })
    };
    let sizes = manifest.parts().map(size).collect::<Result<Vec<u64>, String>>()?;
    let total = sizes.iter().sum();
    if total == 0 {
        return Ok(());
    }
    let before: Vec<Overdue> = {
        let mut engine = shared.borrow_mut();
        engine.control.begin_loading(total);
        engine.control.aof.is_loading = true;
        engine.server().refresh_propagation();
        // With DEBUG LOADAOF, replicas have these writes already.
        engine.server().propagate_to_replicas(false);
        // The file has a DEL for each key that has expired.
        engine.data.dbs.iter_mut().map(|db| db.set_overdue(Overdue::Kept)).collect()
    };
    let last = last_with_writes(&sizes, manifest.base.is_some());
    let loaded = load_parts(shared, &directory, &manifest, last).await;
    let mut engine = shared.borrow_mut();
    for (db, before) in engine.data.dbs.iter_mut().zip(before) {
        db.set_overdue(before);
    }
    engine.server().refresh_overdue();
    engine.control.aof.is_loading = false;
    engine.server().refresh_propagation();
    // The server may have become a master or a replica meanwhile.
    let replication = &engine.control.replication;
    let feeds_replicas = replication.backlog().is_some() && replication.master().is_none();
    engine.server().propagate_to_replicas(feeds_replicas);
    engine.control.end_loading();
    engine.control.aof.size = loaded?;
    engine.server().counts_as_saved();
    engine.control.aof.base_size = if manifest.base.is_some() { sizes[0] } else { 0 };
    let seconds = begun.elapsed().as_secs_f64();
    log.notice(&format!("DB loaded from append only file: {seconds:.3} seconds"));
    Ok(())
}

/// Returns the position of the one file that may end too early.
fn last_with_writes(sizes: &[u64], has_base: bool) -> usize {
    // A rewrite that could not begin may have left an empty file behind the one in use.
    let last = sizes.iter().rposition(|size| *size > 0).unwrap_or(0);
    // A base is never appended to, so it may end early only if it stands alone.
    last.max(usize::from(has_base && sizes.len() > 1))
}

/// Loads these files in their order, for an offline engine.
pub(crate) async fn load_aof_parts(shared: &Shared, paths: &[PathBuf], has_base: bool) -> Result<(), String> {
    let sizes = Vec::from_iter(paths.iter().map(|path| path.metadata().map_or(0, |about| about.len())));
    let last = last_with_writes(&sizes, has_base);
    for (i, path) in paths.iter().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        PartLoad { shared, path, name: &name, is_last: i == last }.run(false).await?;
    }
    Ok(())
}

/// Reads the manifest. The last line of an error is returned, and the others are logged.
fn read_manifest(directory: &Directory, log: &Log) -> Result<Manifest, String> {
    directory.read_manifest().map_err(|mut lines| {
        let last = lines.pop().unwrap_or_default();
        lines.iter().for_each(|line| log.warning(line));
        last
    })
}

/// Loads all files and returns their size. It is less than before if an incomplete end was cut off.
async fn load_parts(
    shared: &Shared,
    directory: &Directory,
    manifest: &Manifest,
    last: usize,
) -> Result<u64, String> {
    let log = Rc::clone(&shared.borrow().control.log);
    let mut size = 0;
    for (i, part) in manifest.parts().enumerate() {
        let (begun, name) = (Instant::now(), part.text());
        let load = PartLoad { shared, path: &directory.path_of(&part.name), name: &name, is_last: i == last };
        size += load.run(part.name == directory.file).await?;
        let kind = if manifest.base.as_ref() == Some(part) { "base" } else { "incr" };
        let seconds = begun.elapsed().as_secs_f64();
        log.notice(&format!("DB loaded from {kind} file {name}: {seconds:.3} seconds"));
    }
    Ok(size)
}

/// One file that is being loaded.
struct PartLoad<'l> {
    shared: &'l Shared,
    path: &'l Path,
    name: &'l str,
    /// Only the last file with writes may end too early.
    is_last: bool,
}

impl PartLoad<'_> {
    /// Loads the file and returns its size. `is_old` says that it comes from an older version of
    /// Redis.
    async fn run(&self, is_old: bool) -> Result<u64, String> {
        let name = self.name;
        let log = Rc::clone(&self.shared.borrow().control.log);
        let unreadable = |e: &std::io::Error| {
            format!("Fatal error: can't open the append log file {name} for reading: {}", reason(e))
        };
        let mut head = Vec::new();
        let opened = File::open(self.path).and_then(|file| file.take(5).read_to_end(&mut head));
        opened.map_err(|e| unreadable(&e))?;
        let garbage = Arc::clone(&self.shared.borrow().control.garbage);
        let mut file = FileReader::open(self.path, &garbage).map_err(|e| unreadable(&e))?;
        let max_bulk =
            self.shared.borrow().control.config.int(key::PROTO_MAX_BULK_LEN).max(MAX_REPEATED_STRING);
        let mut reader = AofReader::new(0, max_bulk);
        if head == b"REDIS" || head == b"VALKE" {
            let (reading, what) = match is_old {
                true => ("Reading RDB preamble from AOF file...", "preamble of the AOF"),
                false => ("Reading RDB base file on AOF loading...", "base"),
            };
            log.notice(reading);
            let rules = LoadRules { keeps_overdue: true, ..LoadRules::default() };
            let load = load_rdb(self.shared, &mut file, rules).await.map_err(|why| {
                format!("Error reading the RDB {what} file {name}, AOF loading aborted: {why}")
            })?;
            reader = AofReader::new(load.offset(), max_bulk);
            reader.feed(load.rest());
            if is_old {
                log.notice("Reading the remaining AOF tail...");
            }
        }
        let client = self.shared.borrow_mut().server().register_repeater(format!("aof:{name}"));
        let result = self.repeat_all(&mut file, &mut reader, client).await;
        let mut engine = self.shared.borrow_mut();
        let is_open = engine.control.clients[client].multi.is_some();
        let mark = reader.annotation().and_then(Origin::parse).unwrap_or_default();
        let naming = &mut engine.control.aof.naming;
        naming.reach = naming.reach.max(mark.progress());
        let place = FilePlace::of_log(mark, reader.tail(is_open));
        let origin = place.origin();
        if reader.offset() > 0 {
            engine.control.aof.stream_end = match place {
                FilePlace::Stream { id, offset } => {
                    offset.try_into().ok().map(|offset| StreamPosition { id, offset, db: 0 })
                }
                _ => None,
            };
            engine.server().lineage_step(Event::Loaded(FilePlace::Mark(origin.clone())));
        }
        engine.server().forget(client);
        engine.control.clients.remove(client);
        drop(engine);
        let whole = result?;
        match reader.damage().map_or_else(|| reader.finish(), Err) {
            Ok(()) if !is_open => Ok(reader.offset()),
            Ok(()) => {
                log.warning(&format!("Revert incomplete MULTI/EXEC transaction in AOF file {name}"));
                self.cut(whole, &origin, false)
            }
            Err(Damage { is_short: true, .. }) => self.cut(whole, &origin, false),
            Err(Damage { offset, .. }) => match reader.later_version() {
                Some(later) => Err(format!("The append only file {name} can't be loaded: {later}")),
                None => self.check_hole(offset, max_bulk).and_then(|()| self.cut(whole, &origin, true)),
            },
        }
    }

    /// Refuses the damaged entry at an offset, unless it has a hole that a power failure explains.
    fn check_hole(&self, offset: u64, max_bulk: i64) -> Result<(), String> {
        let rest = || {
            let mut file = std::fs::File::open(self.path)?;
            file.seek(SeekFrom::Start(offset)).map(|_| BufReader::new(file))
        };
        if !rest().and_then(|it| holes::is_hole(it, offset, max_bulk)).map_err(|e| self.read_error(&e))? {
            return Err(self.damaged(offset));
        }
        let hole = rest().and_then(holes::survey).map_err(|e| self.read_error(&e))?;
        let found =
            format!("The append only file {} has a hole of zeros in the entry at offset {offset}", self.name);
        let control = &self.shared.borrow().control;
        // redis-check-aof finds no hole within a value, so the advice does not name it.
        let why = if !self.is_last || !hole.may_be_cut() {
            "confirmed writes may follow it"
        } else if !control.config.yes(key::AOF_LOAD_TRUNCATED) {
            "aof-load-truncated is off"
        } else {
            control.log.warning(&format!("{found}, as a power failure leaves it before an fsync"));
            return Ok(());
        };
        Err(format!(
            "{found}, and {why}. Use a replica or a backup. To give up all later writes instead, copy the directory, \
             truncate the file to {offset} bytes, and empty each later file of the manifest"
        ))
    }

    fn read_error(&self, error: &std::io::Error) -> String {
        format!("Unrecoverable error reading the append only file {}: {}", self.name, reason(error))
    }

    fn damaged(&self, offset: u64) -> String {
        format!(
            "Bad file format reading the append only file {}: at offset {offset}: make a backup of your AOF file, then use \
             ./redis-check-aof --fix <filename.manifest>",
            self.name
        )
    }

    /// Repeats the requests of the file, up to any damage. Returns the end of the last one that belongs
    /// to no unfinished transaction, in bytes from the start of the file.
    async fn repeat_all(
        &self,
        file: &mut FileReader,
        reader: &mut AofReader,
        client: Place,
    ) -> Result<u64, String> {
        let mut whole = reader.offset();
        loop {
            while self.repeat_some(reader, client, &mut whole)? {
                tokio::task::yield_now().await;
            }
            if reader.damage().is_some() {
                return Ok(whole);
            }
            match file.next().await.map_err(|e| self.read_error(&e))? {
                Some(piece) => reader.feed(&piece),
                None => return Ok(whole),
            }
        }
    }

    /// Repeats requests that have arrived, for about a millisecond. Returns whether there are more.
    fn repeat_some(&self, reader: &mut AofReader, client: Place, whole: &mut u64) -> Result<bool, String> {
        /// The clock is read once for this number of requests.
        const BETWEEN_LOOKS: usize = 64;
        let mut engine = self.shared.borrow_mut();
        let mut server = engine.server();
        server.control.require_offline_room()?;
        let begun = Instant::now();
        server.tick();
        let mut result = Ok(false);
        let first = reader.offset();
        for i in 1.. {
            if reader.read() != Ok(true) {
                break;
            }
            if let Err(why) = server.repeat(client, reader.request()) {
                let command = String::from_utf8_lossy(&reader.request()[0]).into_owned();
                let (name, offset) = (self.name, reader.start());
                result = Err(match server.control.commands.find(&reader.request()[0]) {
                    None => format!(
                        "Unknown command '{command}' reading the append only file {name} at offset {offset}"
                    ),
                    Some(_) => format!(
                        "The command '{command}' fails reading the append only file {name} at offset {offset}: {why}"
                    ),
                });
                break;
            }
            if server.control.clients[client].multi.is_none() {
                *whole = reader.offset();
            }
            if i % BETWEEN_LOOKS == 0 && begun.elapsed() > TURN {
                result = Ok(true);
                break;
            }
        }
        // Loaded keys cause no keyspace events.
        server.data.dbs.iter_mut().for_each(|db| drop(db.take_events()));
        if let Some(loading) = &mut server.control.loading {
            loading.loaded_bytes += reader.offset() - first;
        }
        result
    }

    /// Cuts off an incomplete request or transaction at the end of the file, if that is allowed.
    /// The file ends with the mark of its `origin` then, for the next start. Returns the new size.
    fn cut(&self, len: u64, origin: &Origin, has_hole: bool) -> Result<u64, String> {
        let (name, mut engine) = (self.name, self.shared.borrow_mut());
        let log = Rc::clone(&engine.control.log);
        if !self.is_last {
            log.warning(&format!("The AOF file {name} ends too early at offset {len}"));
            return Err("Fatal error: the truncated file is not the last file".to_owned());
        }
        if !engine.control.config.yes(key::AOF_LOAD_TRUNCATED) {
            return Err(format!(
                "Unexpected end of file reading the append only file {name}. You can: 1) Make a backup of your AOF file, \
                 then use ./redis-check-aof --fix <filename.manifest>. 2) Alternatively you can set the \
                 'aof-load-truncated' configuration option to yes and restart the server."
            ));
        }
        if let Some(offline) = &mut engine.control.offline {
            let rest = self.path.metadata().map_err(|e| self.read_error(&e))?.len().saturating_sub(len);
            offline.omissions.push(format!("the last {rest} bytes of {name}, where a write is incomplete"));
            return Ok(len);
        }
        engine.control.aof.was_cut = true;
        log.warning(&format!("!!! Warning: short read while loading the AOF file {name}!!!"));
        log.warning(&format!("!!! Truncating the AOF {name} at offset {len} !!!"));
        // A damaged length looks like an early end, and whole requests may follow it.
        log.warning(&match keep_end(self.path, len) {
            Ok(kept) => format!("I keep the end of {name} as {}", kept.display()),
            Err(e) if is_full(&e) && !has_hole => format!("I can't keep the end of {name}: {}", reason(&e)),
            Err(e) => {
                return Err(format!(
                    "I can't keep the end of {name}, so I do not truncate it: {}",
                    reason(&e)
                ));
            }
        });
        engine.control.note_cut().map_err(|e| format!("I can't note the cut of {name}: {}", reason(&e)))?;
        let mark =
            if let Origin::At { id, offset } = origin { Origin::mark(id, *offset) } else { Vec::new() };
        let cut = File::open_with(self.path, OpenOptions::new().write(true)).and_then(|file| {
            file.set_len(len)?;
            // On a full disk the mark is left out. The server writes a new one when there is room.
            if file.write_all_at(&mark, len).is_err() {
                file.set_len(len)?;
            }
            file.sync_all()?;
            Ok(file.metadata()?.len())
        });
        let size = cut.map_err(|e| format!("Error truncating the AOF file {name}: {}", reason(&e)))?;
        log.warning(&format!("AOF {name} loaded anyway because aof-load-truncated is enabled"));
        Ok(size)
    }
}

impl Control {
    /// Creates and locks the directory, and returns it. The error says why this server cannot use it.
    pub(crate) fn lock_aof(&mut self) -> Result<Directory, String> {
        let known = self.aof.directory.clone();
        let directory = self.aof.directory(&self.config);
        directory.lock(&mut self.aof.locks).inspect_err(|_| self.aof.directory = known)?;
        Ok(directory)
    }

    /// Locks the directory, and reads the manifest if the server has started without the append-only
    /// file. The files of an earlier process count until a rewrite has succeeded, so new files must
    /// have other names.
    pub(super) fn find_old_files(&mut self) -> Result<Directory, String> {
        let is_known = self.aof.directory.is_some();
        let directory = self.lock_aof()?;
        if is_known {
            return Ok(directory);
        }
        let manifest = read_manifest(&directory, &self.log)
            .and_then(|it| self.keep_unlisted(&directory, &it).map(|()| it));
        if manifest.is_err() {
            self.aof.directory = None;
        }
        self.aof.manifest = manifest?;
        Ok(directory)
    }
}

impl Server<'_> {
    /// Drops all keys and functions, and loads the append-only file (DEBUG LOADAOF). The client of
    /// this id waits for the end. Returns false if there is no runtime for it.
    pub(crate) fn reload_aof(&mut self, client: u64) -> bool {
        let Some(shared) = self.control.this.upgrade() else { return false };
        self.finish_writing();
        self.control.begin_loading(0);
        self.data.dbs.iter_mut().for_each(|db| db.clear(false));
        self.flush_libraries();
        spawn_local(async move {
            let result = load_files(&shared).await;
            let mut engine = shared.borrow_mut();
            let mut server = engine.server();
            server.control.end_loading();
            if let Err(why) = &result {
                // The file has keys that the databases do not have, so no save may replace it.
                server.control.log.warning(why);
                server.control.shut_down(ShutdownRules {
                    nosave: true,
                    force: true,
                    ..ShutdownRules::default()
                });
            } else {
                server.control.log.warning("Append Only File loaded by DEBUG LOADAOF");
            }
            server.answer_waiting(client, result.as_ref().map_err(String::as_str).copied());
        });
        true
    }

    /// Opens the last incremental file for new writes. If there are no files, it makes them.
    fn open_aof(&mut self) -> Result<(), String> {
        let directory = self.control.aof.directory(&self.control.config);
        let mut manifest = self.control.aof.manifest.clone();
        if manifest.is_empty() {
            forget_name(&directory)
                .map_err(|e| format!("Can't remove the name of a lost AOF: {}", reason(&e)))?;
            let as_rdb = self.control.config.yes(key::AOF_USE_RDB_PREAMBLE);
            let base = manifest.replace_base(&directory.file, as_rdb, 0);
            let (name, path) = (base.text(), directory.path_of(&base.name));
            let content = self.whole_dump(as_rdb);
            let written = File::create(&path).and_then(|mut file| {
                std::io::Write::write_all(&mut file, &content)?;
                file.sync_all()
            });
            written.map_err(|e| format!("Write error writing append only file on disk: {}", reason(&e)))?;
            self.control.installer().note(&path);
            self.control.aof.size = content.len() as u64;
            self.control.aof.base_size = content.len() as u64;
            self.control.log.notice(&format!("Creating AOF base file {name} on server start"));
        }
        let (doing, part) = match manifest.incremental.last() {
            Some(part) => ("Opening", part.clone()),
            // A file of this name may exist. The manifest does not name it, so its content does not
            // count.
            None => ("Creating", manifest.add_incremental(&directory.file).clone()),
        };
        let (file, name) = (directory.open(&part.name, doing == "Creating")?, part.text());
        let len =
            file.size().map_err(|e| format!("Can't read the size of the AOF file {name}: {}", reason(&e)))?;
        match doing == "Creating" {
            true => directory.save(&manifest)?,
            false => directory.keep()?,
        }
        self.control.log.notice(&format!("{doing} AOF incr file {name} on server start"));
        for name in remove_history(&directory, &mut manifest) {
            self.control.log.notice(&format!("Removing the history file {name} in the background"));
        }
        let aof = &mut self.control.aof;
        aof.manifest = manifest;
        aof.target = Some(Target { file: Arc::new(file), len, synced: len });
        aof.state = State::On;
        self.refresh_propagation();
        Ok(())
    }

    /// Returns a dump of the data set in one piece. There is no data yet when this is called.
    fn whole_dump(&mut self, as_rdb: bool) -> Vec<u8> {
        let mut dump = match as_rdb {
            true => self.start_dump(&[("aof-base", b"1")], Arc::default()),
            false => self.start_dump_as_requests(),
        };
        let mut content = Vec::new();
        loop {
            match dump.go_on(&mut self.data.dbs) {
                DumpStep::More(piece) => content.extend(piece),
                DumpStep::Done(piece) => {
                    content.extend(piece);
                    return content;
                }
                DumpStep::Lost => return content,
            }
        }
    }
}

//! Saves the data set to `dbfilename` while clients are served: SAVE, BGSAVE and save points (rdb.c
//! `rdbSave`, `rdbSaveBackground`).
//!
//! Each save is a task. It makes one piece of the file ready at a time, and a thread seals and writes the
//! pieces (see [`crate::persistence`]). SAVE differs from BGSAVE only in that its client waits for
//! the end.

mod barrier;
mod locks;

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::Progress;
use slotproof_model::migration::JobName;
use slotproof_model::shard::keeping::Fate;
use tokio::sync::Notify;

use super::delay;
use crate::config::key;
use crate::disk;
use crate::engine::{Control, Pause, Server, Shared};
use crate::observe::unix_micros;
use crate::persistence::saving::{RETRY_SECONDS, Running, save_points};
use crate::persistence::{FileWriter, RawStep, Replacement, WriteError};

/// The thread has at most this number of bytes to write before it gets more.
const AHEAD: usize = 4 * 1024 * 1024;

/// What INFO shows of saves.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SaveReport {
    /// Whether a save is under way.
    pub(crate) is_running: bool,
    /// How many seconds the running save has taken.
    pub(crate) running_seconds: Option<i64>,
    /// How many keys it has written, and how many it has to write.
    pub keys: (u64, u64),
    /// How many bytes it has copied because they were about to change.
    pub(crate) copied: usize,
    /// Changes since the data was last saved.
    pub(crate) changes: u64,
    /// Whether the last background save failed.
    pub(crate) failed: bool,
    /// When the data was last saved, as Unix time in seconds.
    pub(crate) saved_unix: i64,
    /// How many seconds the last background save took.
    pub(crate) took_seconds: Option<i64>,
    /// How many bytes the last background save copied.
    pub(crate) last_copied: usize,
}

/// What a save does next.
enum Next {
    /// The next piece, after a break.
    Piece(Duration),
    /// The save waits for the thread.
    Wait(FileWriter),
    /// The thread gets nothing more: after a break, the save waits for its end.
    Finish(FileWriter, Duration),
    /// The save has been given up.
    Nothing,
}

impl Control {
    /// Whether a save is under way.
    pub(crate) fn is_saving(&self) -> bool {
        self.saves.running.is_some()
    }

    /// Whether there is an RDB file that a start would load, or there will be one. The thread of a save
    /// that was given up may still be renaming its file. Only a snapshot keeps a start from loading an
    /// append-only file that was switched off.
    pub(super) fn has_snapshots(&self) -> bool {
        let is_written = self.is_saving() || self.saves.turn.try_lock().is_err();
        is_written
            || self.aof.has_files()
            || self.has_save_points()
            || self.snapshot_path().exists()
            || self.saves.first_path.exists()
    }

    /// Notes how far the data goes in the file that `dbfilename` names at the start.
    pub(super) fn note_loaded_snapshot(&mut self, progress: Progress) {
        let place = std::env::current_dir().unwrap_or_default();
        self.saves.first_path = place.join(&*self.config.text(key::DBFILENAME));
        self.saves.progress = progress;
    }

    /// Lets BGSAVE begin as soon as it can.
    pub(crate) fn schedule_save(&mut self) {
        self.saves.scheduled = true;
    }

    /// Whether the pause in force is the one that a save has begun.
    fn is_paused_by(&self, running: &Running) -> bool {
        running.pauses_until_ms.is_some_and(|until_ms| self.pause == Some(Pause { until_ms, all: false }))
    }

    /// Waits until no thread writes or removes a file of the data set. It waits for a second at
    /// most, because the disk may have stopped responding.
    pub(crate) fn wait_for_writers(&self) {
        const TRIES: usize = 100;
        const BETWEEN: Duration = Duration::from_millis(10);
        for _ in 0..TRIES {
            if self.saves.turn.try_lock().is_ok() {
                return;
            }
            std::thread::sleep(BETWEEN);
        }
    }

    /// Returns what INFO shows of saves. `changes` is the number of changes in all databases.
    pub(crate) fn save_report(&self, changes: u64) -> SaveReport {
        let saves = &self.saves;
        let running = saves.running.as_ref();
        SaveReport {
            is_running: running.is_some(),
            running_seconds: running.map(|running| unix_micros() / 1_000_000 - running.started_unix),
            keys: running.map_or((0, 0), |running| running.dump.keys()),
            copied: running.map_or(0, |running| running.dump.copied()),
            changes: changes.saturating_sub(saves.saved_changes),
            failed: saves.failed,
            saved_unix: saves.saved_unix,
            took_seconds: saves.took_seconds,
            last_copied: saves.last_copied,
        }
    }
}

/// The file that is written before it takes the place of `dbfilename`.
fn temporary_file() -> String {
    format!("temp-{}.rdb", std::process::id())
}

/// Does the work of a save that has begun. Returns whether the data is on disk.
pub(crate) async fn run_save(shared: Shared, number: u64) -> bool {
    /// How long this task waits for the thread before it checks again whether writes have to wait.
    const PATIENCE: Duration = Duration::from_millis(10);
    loop {
        let next = shared.borrow_mut().server().go_on_with_save(number);
        match next {
            Next::Piece(delay) if delay.is_zero() => tokio::task::yield_now().await,
            Next::Piece(delay) => tokio::time::sleep(delay).await,
            Next::Wait(writer) => {
                let _ = tokio::time::timeout(PATIENCE, writer.progress()).await;
            }
            Next::Finish(writer, delay) => {
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                let result = writer.finish().await;
                return shared.borrow_mut().server().end_save(number, result);
            }
            Next::Nothing => return false,
        }
    }
}

impl Server<'_> {
    /// Begins to save the current data. A save that is under way is given up. The clients with the
    /// ids in `waiting` get their reply at the end. Returns the number for [`run_save`], or `None`
    /// if the thread cannot be started.
    pub(crate) fn begin_save(&mut self, waiting: Vec<u64>, in_background: bool) -> Option<u64> {
        self.begin_save_as(None, waiting, in_background)
    }

    /// Like [`Self::begin_save`]. With `other` it writes the file of that name, and `dbfilename` stays as it is.
    /// The fate is that of an earlier file with the name.
    pub(crate) fn begin_save_as(
        &mut self,
        other: Option<(&str, Fate)>,
        waiting: Vec<u64>,
        in_background: bool,
    ) -> Option<u64> {
        let mut all = self.cancel_save();
        all.extend(waiting);
        let config = &self.control.config;
        // A later CONFIG SET dir applies to the next save.
        let place = std::env::current_dir().unwrap_or_default();
        let replacement = Replacement {
            temporary: place.join(temporary_file()),
            path: place.join(other.map_or(&*config.text(key::DBFILENAME), |(name, _)| name)),
            incremental_fsync: config.yes(key::RDB_SAVE_INCREMENTAL_FSYNC),
            turn: Arc::clone(&self.control.saves.turn),
        };
        let is_first_path = replacement.path == self.control.saves.first_path;
        let (delay, now) = (delay(config.int(key::RDB_KEY_SAVE_DELAY)), unix_micros() / 1_000_000);
        self.control.stats.saves += 1;
        self.control.saves.tried_unix = now;
        self.control.saves.last_number += 1;
        let number = self.control.saves.last_number;
        let locked = self.control.lock_snapshot(&replacement.path).map_err(std::io::Error::other);
        let installer = self.control.snapshot_installer();
        let installer = match other {
            Some((_, earlier)) => installer.for_keeping(earlier),
            None => installer,
        };
        let rename = move |new: &Path, path: &Path| installer.rename(new, path);
        let writer =
            match locked.and_then(|()| FileWriter::start_with(replacement, &self.control.garbage, rename)) {
                Ok(writer) => writer,
                Err(e) => {
                    self.control.saves.failed |= in_background;
                    self.control.saves.results.note_failed(number, e.to_string());
                    self.control.log.warning(&format!("Can't save in background: {e}"));
                    self.answer_saved(all, false);
                    return None;
                }
            };
        let begun = Instant::now();
        let dump = self.start_dump(&[("aof-base", b"0")], Arc::new(Notify::new()));
        self.control.stats.snapshot_micros = begun.elapsed().as_micros();
        self.control.stats.snapshots += 1;
        self.spike("fork", begun);
        dump.expect_breaks(delay);
        writer.seal_with(dump.seal_later());
        let progress = is_first_path.then(|| self.progress());
        let journals = self.replaced_journals();
        let (changes, saves) = (self.data.changes(), &mut self.control.saves);
        saves.running = Some(Running {
            number,
            in_background,
            waiter: None,
            started_unix: now,
            begun,
            advanced: begun,
            changes,
            progress,
            journals,
            is_aside: other.is_some(),
            waiting: all,
            dump,
            writer,
            place,
            delay,
            pauses_until_ms: None,
        });
        if in_background {
            let pid = std::process::id();
            self.control.log.notice(&format!("Background saving started by pid {pid}"));
        }
        Some(number)
    }

    /// Begins a save as a task of its own. Returns whether it has begun.
    pub(crate) fn spawn_save(&mut self, waiting: Vec<u64>, in_background: bool) -> bool {
        let Some(shared) = self.control.this.upgrade() else { return false };
        let Some(number) = self.begin_save(waiting, in_background) else { return false };
        tokio::task::spawn_local(run_save(shared, number));
        true
    }

    /// Gives up the save that is under way; the file stays as it was. Returns the ids of the
    /// clients that wait for it.
    pub(crate) fn cancel_save(&mut self) -> Vec<u64> {
        let Some(mut running) = self.control.saves.running.take() else { return Vec::new() };
        running.writer.cancel();
        running.dump.end(&mut self.data.dbs);
        self.end_save_pause(&mut running);
        running.waiting
    }

    /// Gives up the save and removes its file, because the process ends at once.
    pub(crate) fn abandon_save(&mut self) {
        self.cancel_save();
        self.control.wait_for_writers();
        let _ = disk::remove_file(temporary_file());
    }

    /// Gives up the running save after FLUSHALL, because it saves data that is deleted now (db.c
    /// `flushAllDataAndResetRDB`). With save points, the empty data set is saved and `client` waits
    /// for that. Returns whether it does.
    pub(crate) fn save_after_flush(&mut self, client: Option<u64>) -> bool {
        let saves = self.control.has_save_points() && self.control.loading.is_none();
        let running = self.control.saves.running.as_ref();
        if running.is_some_and(|running| running.waiting.is_empty()) {
            self.control.log.warning("Background saving terminated by FLUSHALL");
        }
        let mut waiting = self.cancel_save();
        if !saves && waiting.is_empty() {
            return false;
        }
        waiting.extend(client.filter(|_| saves));
        self.spawn_save(waiting, false) && saves && client.is_some()
    }

    /// Makes the next piece of a save ready, if the thread is not too far behind.
    fn go_on_with_save(&mut self, number: u64) -> Next {
        self.tick();
        let Some(mut running) = self.control.saves.running.take_if(|running| running.number == number) else {
            return Next::Nothing;
        };
        self.slow_writes_down(&mut running);
        let next = if running.writer.has_ended() {
            // The thread has failed. Its result says why.
            Next::Finish(running.writer.clone(), Duration::ZERO)
        } else if running.writer.unwritten() >= AHEAD {
            Next::Wait(running.writer.clone())
        } else {
            let (begun, before) = (Instant::now(), running.dump.keys().0);
            let step = running.dump.encode(&mut self.data.dbs);
            running.advanced = begun;
            self.spike("rdb-save-piece", begun);
            let keys = running.dump.keys().0 - before;
            let pause = running.dump.pause(running.delay, keys, self.control.stats.commands);
            match step {
                RawStep::More(piece) => {
                    piece.into_iter().for_each(|piece| running.writer.write_piece(piece));
                    Next::Piece(pause)
                }
                RawStep::Done(piece) => {
                    running.writer.write_piece(piece);
                    Next::Finish(running.writer.clone(), pause)
                }
                RawStep::Lost => {
                    running.writer.cancel();
                    Next::Finish(running.writer.clone(), Duration::ZERO)
                }
            }
        };
        self.control.saves.running = Some(running);
        next
    }

    /// Makes writes wait while the disk is too slow. Data that is about to change is copied, and
    /// the copies wait for the disk. If they take a quarter of the memory in use, clients that
    /// write wait until half of the copies are written.
    fn slow_writes_down(&mut self, running: &mut Running) {
        const LEAST: usize = 64 * 1024 * 1024;
        const WHILE_MS: i64 = 1000;
        let waiting = running.dump.ready() + running.writer.unwritten();
        let most = LEAST.max(self.control.used_memory() / 4);
        if waiting <= most / 2 || running.writer.has_ended() {
            self.end_save_pause(running);
        } else if waiting > most && (self.control.pause.is_none() || self.control.is_paused_by(running)) {
            let pause = Pause { until_ms: self.data.now_ms + WHILE_MS, all: false };
            (self.control.pause, running.pauses_until_ms) = (Some(pause), Some(pause.until_ms));
        }
    }

    fn end_save_pause(&mut self, running: &mut Running) {
        if self.control.is_paused_by(running) {
            self.end_pause();
        }
        running.pauses_until_ms = None;
    }

    /// Finishes a save whose thread has ended. Returns whether the data is on disk.
    fn end_save(&mut self, number: u64, result: Result<(), WriteError>) -> bool {
        self.control.log_kept_files();
        let Some(mut running) = self.control.saves.running.take_if(|running| running.number == number) else {
            return false;
        };
        running.dump.end(&mut self.data.dbs);
        self.end_save_pause(&mut running);
        self.control.unlock_former_files();
        let (now, log) = (unix_micros() / 1_000_000, Rc::clone(&self.control.log));
        let saves = &mut self.control.saves;
        let is_saved = result.is_ok();
        match result {
            Ok(()) if running.is_aside => {}
            Ok(()) => {
                log.notice("DB saved on disk");
                saves.results.note_saved(number, running.begun.elapsed());
                saves.journals.retain(|job| !running.journals.contains(job));
                saves.saved_changes = running.changes;
                saves.progress = running.progress.unwrap_or(saves.progress);
                saves.saved_unix = now;
                saves.failed = false;
            }
            Err(e) => {
                let (place, temporary) = (running.place.display(), temporary_file());
                let name = self.control.config.text(key::DBFILENAME);
                let why = &e.error;
                saves.results.note_failed(number, why.to_string());
                log.warning(&match e.step {
                    "open" => format!(
                        "Failed opening the temp RDB file {temporary} (in server root dir {place}) for saving: {why}"
                    ),
                    "rename" => format!(
                        "Error moving temp DB file {temporary} on the final destination {name} (in server root dir \
                         {place}): {why}"
                    ),
                    _ => format!("Write error saving DB on disk{e}"),
                });
            }
        }
        if running.in_background {
            let saves = &mut self.control.saves;
            saves.took_seconds = Some(now - running.started_unix);
            saves.last_copied = running.dump.copied();
            saves.failed = !is_saved;
            match is_saved {
                true => log.notice("Background saving terminated with success"),
                false => log.warning("Background saving error"),
            }
        }
        if is_saved
            && self.control.stopping
            && running.changes == self.data.changes()
            && running.progress.is_some()
        {
            self.control.note_saved_end();
            self.control.aof.naming.saved_at_end = Some(running.changes);
        }
        self.answer_saved(running.waiting, is_saved);
        is_saved
    }

    fn answer_saved(&mut self, waiting: Vec<u64>, is_saved: bool) {
        let result = if is_saved { Ok(()) } else { Err("-ERR") };
        waiting.into_iter().for_each(|id| self.answer_waiting(id, result));
    }

    /// Begins a save that is due: a save point is reached, or BGSAVE was scheduled (server.c
    /// `serverCron`).
    pub(crate) fn check_saves(&mut self) {
        if self.control.is_saving() || self.control.loading.is_some() || self.control.stopping {
            return;
        }
        let (now, saves) = (unix_micros() / 1_000_000, &self.control.saves);
        if saves.failed && now - saves.tried_unix <= RETRY_SECONDS {
            return;
        }
        let changes = self.data.changes().saturating_sub(saves.saved_changes);
        let passed = now - saves.saved_unix;
        let points = save_points(self.control.config.bytes(key::SAVE));
        let due = points.iter().find(|&&(seconds, most)| changes >= most && passed > seconds);
        if let Some((seconds, most)) = due {
            self.control.log.notice(&format!("{most} changes in {seconds} seconds. Saving..."));
            self.spawn_save(Vec::new(), true);
        } else if saves.scheduled && self.spawn_save(Vec::new(), true) {
            self.control.saves.scheduled = false;
        }
    }

    /// Gives up the running save, because the data is about to be replaced.
    pub(crate) fn forget_save(&mut self) {
        if self.control.is_saving() {
            self.control.log.notice("The data set is replaced by that of the master: the running save ends");
        }
        let waiting = self.cancel_save();
        self.answer_saved(waiting, false);
    }

    /// Replaces `dbfilename` by another file that has the current data. Does nothing while a save
    /// that was given up may still be renaming its file.
    pub(crate) fn replace_saved_file(&mut self, file: &Path) {
        let path = self.control.config.text(key::DBFILENAME).into_owned();
        let locked = self.control.lock_snapshot(Path::new(&path)).map_err(std::io::Error::other);
        let renamed = match self.control.saves.turn.try_lock() {
            Ok(_turn) => {
                locked.and_then(|()| self.control.snapshot_installer().rename(file, Path::new(&path)))
            }
            Err(_) => Err(std::io::ErrorKind::ResourceBusy.into()),
        };
        self.control.log_kept_files();
        match renamed.and_then(|()| disk::sync_directory(Path::new(&path))) {
            Ok(()) => {
                let journals = self.replaced_journals();
                self.control.saves.journals.retain(|job| !journals.contains(job));
                self.counts_as_saved();
                self.control.saves.progress = Progress::default();
            }
            Err(e) => {
                self.control.log.warning(&format!("The dump of the master does not become {path}: {e}"))
            }
        }
    }

    /// Returns the journals that a snapshot of the current data replaces. The copy of a replica may lack them.
    fn replaced_journals(&self) -> Vec<JobName> {
        let control = &*self.control;
        match control.cluster.as_ref().is_none_or(|cluster| cluster.has_joined()) {
            true => control.saves.journals.replaced_by(&control.moves.imports, &control.config),
            false => Vec::new(),
        }
    }

    /// Notes that the file on disk has the current data.
    pub(super) fn counts_as_saved(&mut self) {
        self.control.saves.saved_changes = self.data.changes();
    }
}

//! Rewrites the append-only file: a new base holds the data set of one moment, and replaces all
//! older files (aof.c `rewriteAppendOnlyFileBackground`, `backgroundRewriteDoneHandler`).
//!
//! No process is forked. At the moment of the snapshot the next incremental file begins. Then the
//! base is written piece by piece while clients are served. The manifest names it as soon as it is
//! durable. Before that, the old files and the new incremental file together hold all data.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::spawn_local;

use crate::config::key;
use crate::data::Progress;
use crate::disk;
use crate::engine::{Call, Server, Shared};
use crate::persistence::aof::{AppendedFile, Directory, Manifest};
use crate::persistence::appending::State;
use crate::persistence::appending::groups::Target;
use crate::persistence::appending::rewrite::Rewrite;
use crate::persistence::{FileWriter, RawStep, Replacement};
use crate::storage::delay;

/// The dump waits while this number of its bytes is not written yet.
const MOST_UNWRITTEN: usize = 1024 * 1024;

/// The result of a step of a rewrite.
struct Step {
    writer: FileWriter,
    progress: Progress,
    /// The break that has to follow.
    pause: Duration,
}

/// A rewrite whose manifest is in place.
struct Rewritten {
    manifest: Manifest,
    /// The names of the files that were deleted.
    removed: Vec<String>,
    /// The size of the base, in bytes.
    size: u64,
    /// Why the manifest may not be durable. The files of the old one stay then.
    doubt: Option<String>,
}

/// The result of BGREWRITEAOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RewriteOutcome {
    Started,
    Scheduled,
    InProgress,
    Failed,
}

impl Call<'_> {
    /// Rewrites the append-only file now, or as soon as that is possible.
    pub(crate) fn rewrite_aof(&mut self) -> RewriteOutcome {
        let in_exec = self.session().in_exec;
        if self.control.aof.rewrite.is_some() {
            return RewriteOutcome::InProgress;
        }
        if in_exec || self.control.is_saving() {
            self.control.aof.scheduled = true;
            self.control.aof.stats.consecutive_failures = 0;
            return RewriteOutcome::Scheduled;
        }
        match self.server().start_rewrite() {
            true => RewriteOutcome::Started,
            false => RewriteOutcome::Failed,
        }
    }

    /// Switches the append-only file on or off, as `appendonly` says. Returns false if that fails;
    /// the log says why.
    pub(crate) fn switch_aof(&mut self) -> bool {
        let (wanted, is_on) = (self.control.config.yes(key::APPENDONLY), self.control.aof.is_on());
        match (wanted, is_on) {
            (true, false) => {
                let in_exec = self.session().in_exec;
                self.server().begin_aof(in_exec)
            }
            (false, true) => {
                let in_exec = self.session().in_exec;
                self.server().stop_aof(in_exec);
                if !in_exec {
                    // A snapshot counts as newer only if the file gets no write after its beginning.
                    self.server().finish_writing();
                }
                true
            }
            _ => true,
        }
    }
}

impl Server<'_> {
    pub(super) fn begin_aof(&mut self, in_exec: bool) -> bool {
        if !in_exec {
            // Writes that are left from the last time are written first.
            self.finish_writing();
            let aof = &mut self.control.aof;
            if aof.state == State::Ending {
                // The disk may be full. The old files stay, and a new base gets these writes.
                if let Some(target) = &aof.target {
                    let _ = target.file.sync(target.len);
                }
                aof.forget_writes();
            }
        } else if self.control.aof.state == State::Ending {
            self.control
                .log
                .warning("The AOF is still being closed: it can't be enabled in this transaction.");
            return false;
        }
        let is_saving = self.control.is_saving();
        let (aof, log) = (&mut self.control.aof, &self.control.log);
        (aof.fsync_failure, aof.before_dump) = (None, None);
        aof.state = State::Beginning;
        if aof.rewrite.is_some() {
            aof.scheduled = true;
            log.warning(
                "AOF was enabled but there is already an AOF rewriting in background. Another one starts behind it.",
            );
        } else if is_saving {
            aof.scheduled = true;
            log.warning(
                "AOF was enabled but there is already another background operation. An AOF background was scheduled to \
                 start when possible.",
            );
        } else if in_exec {
            aof.scheduled = true;
            log.warning(
                "AOF was enabled during a transaction. An AOF background was scheduled to start when possible.",
            );
        } else if !self.start_rewrite() {
            self.control.aof.state = State::Off;
            self.control.log.warning(
                "The server needs to enable the AOF but can't trigger a background AOF rewrite operation. Check the above \
                 logs for more info about the error.",
            );
            return false;
        }
        true
    }

    pub(super) fn stop_aof(&mut self, in_exec: bool) {
        if !in_exec {
            // A transaction is handed over as a whole, or not at all.
            self.hand_over();
        }
        self.end_rewrite();
        if let Some(Err(e)) = self.control.aof.directory.as_ref().map(super::name::forget_name) {
            self.control
                .log
                .warning(&format!("Can't remove the name of the AOF, so the next start loads it: {e}"));
        }
        let aof = &mut self.control.aof;
        (aof.scheduled, aof.naming.filed) = (false, 0);
        // If there is still a rewrite, it cannot be stopped, and the manifest will name the file.
        if aof.state == State::On || aof.rewrite.is_some() && aof.target.is_some() {
            aof.state = State::Ending;
            aof.cut = None;
            aof.ring.notify_one();
        } else {
            aof.state = State::Off;
            self.forget_beginning();
        }
        self.refresh_propagation();
    }

    /// Begins the append-only file again if it is on, because the whole data set has been replaced
    /// without any write. The old files stay until the first rewrite is done.
    pub(crate) fn restart_aof(&mut self) {
        if self.control.aof.facts().dump_drops_replies() {
            self.control.aof.waiting.clear();
            self.control.drop_held_output();
        }
        if self.control.aof.is_on() {
            self.stop_aof(false);
            self.begin_aof(false);
            self.control.aof.before_dump = Some(self.control.aof.kept);
        }
    }

    /// Ends a rewrite before it is done, if that is still possible.
    pub(super) fn end_rewrite(&mut self) {
        let Some(rewrite) = self.control.aof.rewrite.take_if(|rewrite| !rewrite.is_final) else { return };
        self.control.log.notice(&format!("Killing running AOF rewrite child: {}", std::process::id()));
        rewrite.dump.end(&mut self.data.dbs);
        rewrite.writer.cancel();
        rewrite.opened.notify_one();
        self.control.aof.stats.last_rewrite_seconds = Some(rewrite.began.elapsed().as_secs());
    }

    /// Drops the writes since the first rewrite began, because it has not succeeded.
    fn forget_beginning(&mut self) {
        let aof = &mut self.control.aof;
        if aof.target.is_some()
            && let (Some(directory), Some(part)) = (aof.directory.clone(), aof.manifest.drop_incremental())
        {
            let name = part.text();
            self.control.log.notice(&format!("Removing the temp incr aof file {name} in the background"));
            let _ = disk::remove_file(directory.path_of(&part.name));
        }
        aof.forget_writes();
    }

    /// Begins a rewrite. Returns false if that fails; the log says why.
    fn start_rewrite(&mut self) -> bool {
        // The writes until now belong to the old file.
        self.hand_over();
        let Some(shared) = self.control.this.upgrade() else { return false };
        let control = &mut *self.control;
        if let Err(why) = control.find_old_files().and_then(|directory| control.keep_aof(&directory)) {
            control.log.warning(&why);
            control.aof.stats.last_rewrite_failed = true;
            return false;
        }
        let directory = control.aof.directory(&control.config);
        let as_rdb = control.config.yes(key::AOF_USE_RDB_PREAMBLE);
        let name = control.aof.manifest.clone().replace_base(&directory.file, as_rdb, 0).name.clone();
        let replacement = Replacement {
            temporary: control.aof.temporary_base(),
            path: directory.path_of(&name),
            incremental_fsync: control.config.yes(key::AOF_REWRITE_INCREMENTAL_FSYNC),
            turn: Arc::clone(&control.aof.turn),
        };
        let installer = control.installer();
        let started = FileWriter::start_with(replacement, &control.garbage, move |new, path| {
            installer.rename(new, path)
        })
        .map_err(|e| format!("Can't rewrite append only file in background: {e}"));
        let writer = match started {
            Ok(writer) => writer,
            Err(why) => {
                control.log.warning(&why);
                control.aof.stats.last_rewrite_failed = true;
                return false;
            }
        };
        control.aof.rewrites += 1;
        control.aof.stats.rewrites += 1;
        control.aof.scheduled = false;
        let pid = std::process::id();
        control.log.notice(&format!("Background append only file rewriting started by pid {pid}"));
        let (id, opened, began) = (control.aof.rewrites, Arc::<Notify>::default(), Instant::now());
        let dump = match as_rdb {
            true => self.start_dump(&[("aof-base", b"1")], Arc::default()),
            false => self.start_dump_as_requests(),
        };
        self.control.stats.snapshot_micros = began.elapsed().as_micros();
        self.control.stats.snapshots += 1;
        self.spike("fork", began);
        let delay = delay(self.control.config.int(key::RDB_KEY_SAVE_DELAY));
        dump.expect_breaks(delay);
        writer.seal_with(dump.seal_later());
        let aof = &mut self.control.aof;
        let begins_file = aof.is_on();
        aof.rewrite = Some(Rewrite {
            id,
            dump,
            delay,
            writer,
            began,
            as_rdb,
            opened: Arc::clone(&opened),
            begins_file,
            is_final: false,
        });
        if begins_file {
            aof.cut = Some((aof.gathered.len(), aof.group));
            aof.group += 1;
            aof.has_version = false;
            aof.renew_mark();
        } else {
            opened.notify_one();
        }
        self.refresh_propagation();
        self.control.propagation.select_again();
        spawn_local(run(shared, id));
        true
    }

    /// Switches to the next incremental file. If it could not be opened, the rewrite fails.
    pub(super) fn aof_opened(&mut self, manifest: Manifest, result: Result<AppendedFile, String>) {
        let aof = &mut self.control.aof;
        if aof.cut.take().is_none() {
            // The file is not needed any more.
            return;
        }
        match result {
            Ok(file) => {
                let name = manifest.incremental.last().map(|part| part.text()).unwrap_or_default();
                self.control.log.notice(&format!("Creating AOF incr file {name} on background rewrite"));
                aof.manifest = manifest;
                aof.target = Some(Target { file: Arc::new(file), len: 0, synced: 0 });
                if let Some(rewrite) = &aof.rewrite {
                    rewrite.opened.notify_one();
                }
            }
            Err(why) => {
                self.control.log.warning(&why);
                self.end_rewrite();
                self.rewrite_failed();
            }
        }
    }

    /// Writes the next piece of the base. Returns `None` if the rewrite has been stopped.
    fn go_on_with_rewrite(&mut self, id: u64) -> Option<Step> {
        let mut rewrite = self.control.aof.rewrite.take_if(|rewrite| rewrite.id == id)?;
        let before = rewrite.dump.keys().0;
        let step = rewrite.dump.encode(&mut self.data.dbs);
        let (writer, keys) = (rewrite.writer.clone(), rewrite.dump.keys().0 - before);
        let pause = rewrite.dump.pause(rewrite.delay, keys, self.control.stats.commands);
        self.control.aof.rewrite = Some(rewrite);
        // A client may be waiting because too much of the dump was in memory.
        self.control.aof.ring.notify_one();
        let (piece, progress) = match step {
            RawStep::More(piece) => (piece, Progress::More),
            RawStep::Done(piece) => (Some(piece), Progress::Done),
            RawStep::Lost => (None, Progress::Lost),
        };
        piece.into_iter().for_each(|piece| writer.write_piece(piece));
        Some(Step { writer, progress, pause })
    }

    /// Prepares a manifest that names the new base. Returns what a thread needs to save it, and
    /// whether replaced files are deleted.
    fn finish_rewrite(&mut self, id: u64) -> Option<(Directory, Manifest, bool)> {
        let gc = !self.control.config.yes(key::AOF_DISABLE_AUTO_GC);
        let aof = &mut self.control.aof;
        let rewrite = aof.rewrite.as_mut().filter(|rewrite| rewrite.id == id)?;
        let kept = usize::from(rewrite.begins_file && aof.target.is_some());
        rewrite.is_final = true;
        let (directory, mut manifest) = (aof.directory.clone()?, aof.manifest.clone());
        manifest.replace_base(&directory.file, rewrite.as_rdb, kept);
        Some((directory, manifest, gc))
    }

    fn rewrite_succeeded(&mut self, Rewritten { manifest, removed, size, doubt }: Rewritten) {
        self.control.log_kept_files();
        let (aof, log) = (&mut self.control.aof, &self.control.log);
        removed
            .iter()
            .for_each(|name| log.notice(&format!("Removing the history file {name} in the background")));
        aof.manifest = manifest;
        // The file that this rewrite has begun may lack writes too. Then another rewrite follows.
        let lacks_writes = aof.target.as_ref().is_some_and(|target| target.file.lacks_writes());
        aof.before_dump.take_if(|_| doubt.is_none() && aof.target.is_some());
        if let Some(why) = doubt {
            log.warning(&why);
            (aof.fsync_failure, aof.scheduled) = (Some(why), true);
        } else if !lacks_writes && aof.fsync_failure.take().is_some() {
            log.warning("AOF write error looks solved, the server can write again.");
        }
        aof.size = size + aof.target.as_ref().map_or(0, |target| target.len);
        aof.base_size = aof.size;
        aof.stats.consecutive_failures = 0;
        aof.stats.last_rewrite_failed = false;
        if let Some(rewrite) = aof.rewrite.take() {
            aof.stats.last_rewrite_seconds = Some(rewrite.began.elapsed().as_secs());
            aof.stats.last_copied = rewrite.dump.copied();
        }
        log.notice("Background AOF rewrite finished successfully");
        aof.ring.notify_one();
        if aof.state == State::Beginning && aof.target.is_some() {
            aof.state = State::On;
            self.control.note_logged_snapshot();
        }
    }

    fn rewrite_failed(&mut self) {
        if let Some(rewrite) = self.control.aof.rewrite.take() {
            rewrite.dump.end(&mut self.data.dbs);
            self.control.aof.stats.last_rewrite_seconds = Some(rewrite.began.elapsed().as_secs());
        }
        let aof = &mut self.control.aof;
        aof.stats.last_rewrite_failed = true;
        aof.stats.consecutive_failures += 1;
        self.control.log.warning("Background AOF rewrite terminated with error");
        // Until a rewrite succeeds, writes are refused.
        aof.scheduled |= aof.fsync_failure.is_some();
        if aof.state == State::Beginning {
            aof.scheduled = true;
            self.forget_beginning();
            self.refresh_propagation();
        }
        self.control.aof.ring.notify_one();
    }

    /// Begins rewrites that are scheduled, or that the growth of the file asks for.
    pub(super) fn aof_rewrite_cron(&mut self) {
        if self.control.aof.rewrite.is_some() || self.control.is_saving() || self.control.loading.is_some() {
            return;
        }
        let (percentage, least) = (
            self.control.config.int(key::AUTO_AOF_REWRITE_PERCENTAGE),
            self.control.config.int(key::AUTO_AOF_REWRITE_MIN_SIZE).unsigned_abs(),
        );
        let aof = &mut self.control.aof;
        let growth = (u128::from(aof.size) * 100 / u128::from(aof.base_size.max(1))).saturating_sub(100);
        let has_grown = aof.state == State::On
            && percentage > 0
            && aof.size > least
            && growth >= u128::from(percentage.unsigned_abs());
        if !aof.scheduled && !has_grown {
            return;
        }
        let (waits, minutes) = aof.limit.holds(aof.stats.consecutive_failures, Instant::now());
        if let Some(minutes) = minutes {
            self.control.log.warning(&format!(
                "Background AOF rewrite has repeatedly failed and triggered the limit, will retry in {minutes} minutes"
            ));
        }
        if !waits {
            if has_grown {
                let line = format!("Starting automatic rewriting of AOF on {growth}% growth");
                self.control.log.notice(&line);
            }
            if !self.start_rewrite() {
                self.control.aof.stats.consecutive_failures += 1;
            }
        }
    }

    /// Deletes files that a rewrite has replaced, after `aof-disable-auto-gc` was switched off.
    pub(crate) fn remove_history(&mut self) {
        let aof = &mut self.control.aof;
        let is_busy = aof.rewrite.is_some() || aof.is_changing || aof.fsync_failure.is_some();
        if let Some(directory) = aof.directory.clone().filter(|_| !is_busy) {
            for name in remove_history(&directory, &mut aof.manifest) {
                self.control.log.notice(&format!("Removing the history file {name} in the background"));
            }
        }
    }
}

/// Deletes the files that a rewrite has replaced, and removes them from the manifest. Returns their
/// names.
pub(super) fn remove_history(directory: &Directory, manifest: &mut Manifest) -> Vec<String> {
    let history = std::mem::take(&mut manifest.history);
    for part in &history {
        let _ = disk::remove_file(directory.path_of(&part.name));
    }
    // If this fails, the next start tries it again.
    if !history.is_empty() && directory.save(manifest).is_err() {
        manifest.history = history;
        return Vec::new();
    }
    history.iter().map(|part| part.text()).collect()
}

/// Writes the base, and then the manifest that names it.
async fn run(shared: Shared, id: u64) {
    match write(&shared, id).await {
        None => {}
        Some(Ok(rewritten)) => {
            shared.borrow_mut().server().rewrite_succeeded(rewritten);
        }
        Some(Err(why)) => {
            let mut engine = shared.borrow_mut();
            if engine.control.aof.rewrite.as_ref().is_some_and(|rewrite| rewrite.id == id) {
                engine.control.log.warning(&why);
                engine.server().rewrite_failed();
            }
        }
    }
}

/// Writes the base and the manifest. Returns `None` if the rewrite has been stopped.
async fn write(shared: &Shared, id: u64) -> Option<Result<Rewritten, String>> {
    let Some(writer) = loop_over_dump(shared, id).await? else {
        return Some(Err("Too much was changed at once while the AOF was rewritten".to_owned()));
    };
    if let Err(e) = writer.finish().await {
        return Some(Err(format!("Write error writing append only file on disk: {e}")));
    }
    let size = writer.written();
    let opened = {
        let engine = shared.borrow();
        let rewrite = engine.control.aof.rewrite.as_ref().filter(|rewrite| rewrite.id == id)?;
        engine.control.log.notice("Background AOF rewrite terminated with success");
        Arc::clone(&rewrite.opened)
    };
    opened.notified().await;
    let (directory, mut manifest, gc) = shared.borrow_mut().server().finish_rewrite(id)?;
    let saved = tokio::task::spawn_blocking(move || {
        if let Err(why) = directory.replace(&manifest) {
            if let Some(base) = &manifest.base {
                let _ = disk::remove_file(directory.path_of(&base.name));
            }
            return Err(why);
        }
        let doubt = directory.keep().err();
        let removed =
            if gc && doubt.is_none() { remove_history(&directory, &mut manifest) } else { Vec::new() };
        Ok(Rewritten { manifest, removed, size, doubt })
    });
    Some(
        saved
            .await
            .unwrap_or_else(|e| Err(format!("The thread that saves the AOF manifest has failed: {e}"))),
    )
}

/// Gives the whole dump to the writer, and returns that. It is absent if the dump was lost.
async fn loop_over_dump(shared: &Shared, id: u64) -> Option<Option<FileWriter>> {
    loop {
        let Step { writer, progress, pause } = shared.borrow_mut().server().go_on_with_rewrite(id)?;
        if progress == Progress::Lost {
            return Some(None);
        }
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        if progress == Progress::Done || writer.has_ended() {
            return Some(Some(writer));
        }
        tokio::task::yield_now().await;
        while writer.unwritten() > MOST_UNWRITTEN && !writer.has_ended() {
            writer.progress().await;
        }
    }
}

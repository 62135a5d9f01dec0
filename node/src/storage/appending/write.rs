//! Writes the gathered writes to the file, and releases the replies that wait for them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::shard::durability::Fsync;

use crate::config::key;
use crate::engine::{Server, Shared};
use crate::persistence::Account;
use crate::persistence::aof::reason;
use crate::persistence::appending::groups::{Done, SHORT_FSYNC, Work};
use crate::persistence::appending::{Failure, State};

/// A group that is larger than this is written by another thread, in bytes.
const MOST_AT_ONCE: usize = 1024 * 1024;
/// After a write that took this long, another thread writes for a while.
const SLOW: Duration = Duration::from_millis(3);
/// How long another thread writes after a slow write. A failed write is tried again after this
/// time.
const PATIENCE: Duration = Duration::from_secs(1);
/// An fsync that takes longer than this is logged, as in Redis.
const LONG_FSYNC: Duration = Duration::from_secs(2);
/// The time between two fsyncs of `everysec`. It is less than a second because this is checked only
/// a few times a second.
const BETWEEN_FSYNCS: Duration = Duration::from_millis(900);
/// A failure is logged at most once in this time.
const BETWEEN_FAILURE_LOGS: Duration = Duration::from_secs(30);

/// Writes to the file whenever writes have gathered.
pub(crate) async fn write_gathered(shared: Shared) {
    let ring = Arc::clone(&shared.borrow().control.aof.ring);
    loop {
        let is_held = {
            let aof = &shared.borrow().control.aof;
            aof.flights.len() > 1 && aof.handoff.has_next()
        };
        // This task runs after the clients that are ready, so their writes are in the group.
        match is_held {
            true => drop(tokio::time::timeout(SHORT_FSYNC, ring.notified()).await),
            false => ring.notified().await,
        }
        while shared.borrow_mut().server().go_on_writing() {
            tokio::task::yield_now().await;
        }
    }
}

impl Server<'_> {
    /// Handles the results of threads, writes what can be written now, and releases replies. Returns
    /// whether more writes are about to join the group. Then this is called again soon.
    fn go_on_writing(&mut self) -> bool {
        loop {
            while let Ok(done) = self.control.aof.done.1.try_recv() {
                self.aof_done(done);
            }
            if self.control.aof.is_growing() {
                self.release();
                return true;
            }
            // The next fsync begins before the replies are sent that waited for the last one.
            let Some(work) = self.next_aof_work() else {
                self.release();
                return false;
            };
            let (aof, begun) = (&self.control.aof, Instant::now());
            let is_quick = matches!(&work, Work::Write { bytes, .. } if bytes.len() <= MOST_AT_ONCE)
                && aof.fsync != Fsync::Always
                && aof.delay.is_zero()
                && aof.syncing.is_none()
                && aof.slow_until.is_none_or(|until| until < begun);
            if is_quick {
                let done = work.run();
                if begun.elapsed() > SLOW {
                    self.control.aof.slow_until = Some(begun + PATIENCE);
                }
                self.aof_done(done);
            } else {
                self.start_writer(work);
            }
        }
    }

    /// Begins to write the gathered writes now, because a master waits for them.
    pub(crate) fn write_without_delay(&mut self) {
        if self.control.aof.unwritten() > 0 && self.go_on_writing() {
            self.control.aof.wake();
        }
    }

    fn next_aof_work(&mut self) -> Option<Work> {
        self.gather_mark();
        let no_fsync = self.spares_fsync();
        self.control.aof.next_work(no_fsync)
    }

    /// Whether fsync is not called because a snapshot is being written
    /// (`no-appendfsync-on-rewrite`).
    fn spares_fsync(&self) -> bool {
        (self.control.aof.is_rewriting() || self.control.is_saving())
            && self.control.config.yes(key::NO_APPENDFSYNC_ON_REWRITE)
    }

    /// Starts a thread with a piece of work. Afterwards the thread continues with the next group,
    /// if one is ready.
    fn start_writer(&self, work: Work) {
        let aof = &self.control.aof;
        let (done, ring, delay) = (aof.done.0.clone(), Arc::clone(&aof.ring), aof.delay);
        let (garbage, handoff) = (Arc::clone(&self.control.garbage), Arc::clone(&aof.handoff));
        handoff.add_thread();
        tokio::task::spawn_blocking(move || {
            let mut account = Account::new(&garbage);
            let mut next = Some(work);
            while let Some(work) = next {
                std::thread::sleep(delay);
                // The receiver lives as long as the server.
                let _ = done.send(work.run());
                account.report();
                ring.notify_one();
                next = handoff.next();
            }
        });
    }

    fn start_aof_work(&self, work: impl FnOnce() -> Done + Send + 'static) {
        let aof = &self.control.aof;
        let (done, ring) = (aof.done.0.clone(), Arc::clone(&aof.ring));
        let garbage = Arc::clone(&self.control.garbage);
        tokio::task::spawn_blocking(move || {
            let mut account = Account::new(&garbage);
            // The receiver lives as long as the server.
            let _ = done.send(work());
            account.report();
            ring.notify_one();
        });
    }

    /// Writes all gathered writes before it returns. The replies are sent later.
    pub(super) fn finish_writing(&mut self) {
        self.hand_over();
        if let Some(failure) = &mut self.control.aof.failure {
            failure.retry = Instant::now();
        }
        loop {
            let done = if let Some(work) = self.next_aof_work() {
                work.run()
            } else if self.control.aof.flights.is_empty() && !self.control.aof.is_changing {
                return;
            } else {
                let Ok(done) = self.control.aof.done.1.recv() else { return };
                done
            };
            self.aof_done(done);
            self.control.aof.ring.notify_one();
        }
    }

    /// Writes all gathered writes and makes them durable, because the server is about to end.
    /// Returns false if it must not end: the first rewrite has not succeeded yet, and the data
    /// would be lost.
    pub(crate) fn end_aof(&mut self, force: bool) -> bool {
        let (aof, has_served) = (&self.control.aof, self.control.loading.is_none());
        let is_beginning = aof.state == State::Beginning && aof.is_rewriting() && has_served;
        if is_beginning && !force {
            self.control.log.warning("Writing initial AOF, can't exit.");
            return false;
        }
        if is_beginning {
            self.control.log.warning("Writing initial AOF. Exit anyway.");
        }
        if self.control.aof.is_rewriting() {
            self.control.log.warning("There is a child rewriting the AOF. Killing it!");
            self.end_rewrite();
        }
        if !self.control.aof.is_on() {
            return true;
        }
        self.control.log.notice("Calling fsync() on the AOF file.");
        self.finish_writing();
        let aof = &self.control.aof;
        match aof.target.as_ref().map(|target| target.file.sync(target.len)) {
            Some(Err(e)) => self.control.log.warning(&format!("Fail to fsync the AOF file: {}.", reason(&e))),
            _ if aof.facts().is_whole() && aof.gathered.is_empty() => self.control.note_saved_end(),
            _ => {}
        }
        true
    }

    fn aof_done(&mut self, done: Done) {
        let aof = &mut self.control.aof;
        match done {
            Done::Written { at, bytes, took, result } => {
                aof.fsync_time = (aof.fsync_time * 7 + took) / 8;
                let kept = aof.kept;
                if let Some(why) = aof.written(at, bytes, result) {
                    aof.check_after_fsync(&why);
                    self.aof_failed(why);
                } else if aof.kept > kept && aof.failure.take().is_some() && aof.fsync_failure.is_none() {
                    aof.failure_logged = None;
                    self.control.log.warning("AOF write error looks solved, the server can write again.");
                }
            }
            Done::Opened { manifest, result } => {
                aof.is_changing = false;
                if let Err(why) = &result {
                    aof.check_after_fsync(why);
                }
                self.aof_opened(manifest, result);
            }
            Done::Closed { result } => {
                aof.is_changing = false;
                if aof.state == State::Ending {
                    aof.state = State::Off;
                    aof.forget_writes();
                }
                if let Err(e) = result {
                    self.control.log.warning(&format!("Fail to fsync the AOF file: {}", reason(&e)));
                }
            }
            Done::Synced { file, len, result } => {
                aof.syncing = None;
                let target = aof.target.as_mut().filter(|target| Arc::ptr_eq(&target.file, &file));
                let Some(target) = target else { return };
                match result {
                    Ok(()) if len > target.synced => {
                        (target.synced, aof.reached.durable) = (len, aof.reached.syncing);
                        aof.synced_group = aof.syncing_group;
                    }
                    Ok(()) => {}
                    Err(e) => {
                        let why = reason(&e);
                        aof.check_after_fsync(&why);
                        self.control.log.warning(&format!("Fail to fsync the AOF file: {why}"));
                    }
                }
            }
        }
    }

    fn aof_failed(&mut self, why: String) {
        let (aof, now) = (&mut self.control.aof, Instant::now());
        if aof.failure_logged.is_none_or(|when| now - when > BETWEEN_FAILURE_LOGS) {
            aof.failure_logged = Some(now);
            self.control.log.warning(&format!("Error writing to the AOF file: {why}"));
        }
        aof.failure = Some(Failure { why, retry: now + PATIENCE });
    }

    /// Sends the output that no longer has to wait for a write.
    fn release(&mut self) {
        let before = self.control.aof.waiting.len();
        if before > 0 {
            // The write may have blocked this thread.
            self.control.notice_standstill(Instant::now(), self.data.now_ms);
        }
        self.send_committed();
        let (kept, waiting) = (self.control.aof.kept(), &mut self.control.aof.waiting);
        waiting.drain(..waiting.partition_point(|group| *group <= kept));
        if before > self.control.aof.waiting.len() {
            self.control.aof.released = Some((before, Instant::now()));
        }
        std::mem::take(&mut self.control.throttled).into_iter().for_each(|client| self.send_released(client));
        let state = (self.control.aof.is_on(), self.control.aof.facts().durable());
        if std::mem::replace(&mut self.control.aof.announced, state) != state {
            self.announce_durable();
        } else if self.control.views.is_unconfirmed {
            self.control.wake_master_link();
        }
    }

    /// Checks a few times a second whether it is time for an fsync, or for another attempt to
    /// write.
    pub(super) fn aof_file_cron(&mut self) {
        let no_fsync = self.spares_fsync();
        let (aof, now) = (&mut self.control.aof, Instant::now());
        if !aof.gathered.is_empty() || !aof.waiting.is_empty() || !self.control.throttled.is_empty() {
            aof.ring.notify_one();
        }
        if let Some(since) = aof.syncing {
            if now - since > LONG_FSYNC && aof.slow_until.is_none_or(|until| until < now) {
                // Another thread writes already, so this is only logged, once a second.
                aof.slow_until = Some(now + PATIENCE);
                aof.stats.delayed_fsyncs += 1;
                self.control.log.notice(
                    "Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without waiting \
                     for fsync to complete, this may slow down the server.",
                );
            }
            return;
        }
        let is_early = aof.synced.is_some_and(|when| now - when < BETWEEN_FSYNCS);
        if aof.fsync != Fsync::Never && !is_early && !no_fsync {
            self.start_fsync();
        }
    }

    /// Lets another thread make the written bytes durable, unless they are.
    pub(super) fn start_fsync(&mut self) {
        let (aof, now) = (&mut self.control.aof, Instant::now());
        let Some(target) = aof.target.as_ref().filter(|target| target.synced < target.len) else { return };
        let (file, len) = (Arc::clone(&target.file), target.len);
        (aof.syncing, aof.synced) = (Some(now), Some(now));
        (aof.reached.syncing, aof.syncing_group) = (aof.reached.written, aof.kept);
        self.start_aof_work(move || {
            let result = file.sync(len);
            Done::Synced { file, len, result }
        });
    }
}

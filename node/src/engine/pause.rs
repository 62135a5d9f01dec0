//! Pauses: those of CLIENT PAUSE, and those that a failover, a shutdown or a slow save begins.

use super::Server;
use crate::data::Overdue;

/// A CLIENT PAUSE that is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    /// When it ends, as Unix time in milliseconds.
    pub(crate) until_ms: i64,
    /// Whether all commands wait, and not only those that write.
    pub all: bool,
}

impl Server<'_> {
    /// The pause that is in force.
    pub(crate) fn paused(&mut self) -> Option<Pause> {
        let pause = self.control.pause?;
        if pause.until_ms <= self.data.now_ms {
            self.end_pause();
            return None;
        }
        Some(pause)
    }

    /// Begins, changes or ends a pause. During a pause expired keys stay in memory. Otherwise a
    /// client that reads one would add a DEL to the stream.
    pub(crate) fn set_pause(&mut self, pause: Option<Pause>) {
        self.control.pause = pause;
        self.refresh_overdue();
    }

    /// Ends CLIENT PAUSE and wakes the clients that wait for its end. During a failover, writes
    /// still wait.
    pub(crate) fn end_pause(&mut self) {
        let fails_over = self.control.replication.fails_over();
        self.set_pause(fails_over.then_some(Pause { until_ms: i64::MAX, all: false }));
        self.control.clients.iter().for_each(|session| session.outbox.wake.notify_one());
    }

    /// Lets all writes wait until a replica has taken over.
    pub(crate) fn pause_for_failover(&mut self) {
        let before = self.paused();
        let all = before.is_some_and(|pause| pause.all);
        self.set_pause(Some(Pause { until_ms: i64::MAX, all }));
        self.control.pause_before_failover = before;
    }

    /// Lets writes go on after a failover, unless an earlier CLIENT PAUSE still lasts.
    pub(crate) fn end_pause_for_failover(&mut self) {
        self.end_pause();
        let before = self.control.pause_before_failover.take();
        self.set_pause(before.filter(|pause| pause.until_ms > self.data.now_ms));
    }

    /// Sets what happens to expired keys. A replica leaves them to its master.
    pub(crate) fn refresh_overdue(&mut self) {
        let stay = self.control.replication.master.is_some()
            || self.control.pause.is_some()
            || self.is_paused_for_job();
        // While writes are repeated, no key expires.
        for db in self.data.dbs.iter_mut().filter(|db| db.overdue() != Overdue::Kept) {
            db.set_overdue(if stay { Overdue::Hidden } else { Overdue::Dropped });
        }
    }
}

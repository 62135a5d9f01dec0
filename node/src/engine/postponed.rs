//! Requests that may not run yet. This is the one way in which they wait.
//!
//! [`Server::postpone`] notes the [`Reason`] and a time limit, and the connection keeps the request. Whatever
//! ends a reason wakes the connection, and so does the limit. If the reason [may have
//! ended](Server::may_have_ended), the request is decided again. So a needless wake does no harm.

use slotproof_model::pace::CRON_MS;
use slotproof_model::shard::commit::Delay;
use slotproof_model::shard::confirmation::Subject;

use super::{Blocked, Control, Place, Reason, Server, Session, Waiting};

/// The stream of an import tries again after this time.
const IMPORT_RETRY_MS: i64 = 2;

impl Session {
    /// Returns why its next request is postponed, if it is.
    pub(crate) fn postponed(&self) -> Option<Reason> {
        let Waiting::Postponed(reason) = self.blocked.as_ref()?.why else { return None };
        Some(reason)
    }
}

impl Control {
    /// Lets the next request of a client be decided again.
    pub(crate) fn resume(&mut self, client: Place) {
        self.postponed.remove(&client);
        self.clients[client].blocked = None;
    }

    /// Ends the wait of a client that has sent its last byte, so that its requests get errors. It may have
    /// given up, and sent them again. Returns false if its wait goes on, or there is none.
    pub(crate) fn abandon_postponed(&mut self, client: Place) -> bool {
        let session = &mut self.clients[client];
        let ends = session.postponed().is_some_and(|it| !it.is_transfer()) && session.delay.abandon();
        if ends {
            self.resume(client);
        }
        ends
    }

    /// Whether the requests of a client are not even parsed, because the append-only file is far behind.
    #[inline]
    pub(crate) fn throttles(&self, session: &Session, now_ms: i64) -> bool {
        self.aof.is_full() && !session.delay.is_over(now_ms)
    }
}

impl Server<'_> {
    /// Lets the next request of a client wait.
    pub(super) fn postpone(&mut self, client: Place, reason: Reason) {
        let now = self.data.now_ms;
        // Nothing wakes the client if other nodes fall silent, so it looks again by itself.
        let soon = now.saturating_add_unsigned(CRON_MS);
        let mut within_delay = |end: i64| Some(self.note_delay(client).map_or(end, |limit| limit.min(end)));
        let until_ms = match reason {
            Reason::Pause { until_ms } | Reason::Migrate { until_ms } => within_delay(until_ms),
            Reason::Stream => within_delay(soon),
            // A question may have come too early for its answer.
            Reason::Peer => within_delay(now.saturating_add_unsigned(CRON_MS / 4)),
            Reason::HeldSlot | Reason::StoppedWrites => self.note_delay(client),
            // The answers of other nodes have their own limits.
            Reason::Lease | Reason::Epochs => Some(soon),
            Reason::Replica { until_ms, .. } | Reason::Split { until_ms } => Some(until_ms.min(soon)),
            Reason::Imports => Some(self.end_of_wait(Subject::Import, 0)),
            Reason::Room => Some(now + IMPORT_RETRY_MS),
        };
        self.control.clients[client].blocked = Some(Blocked { why: Waiting::Postponed(reason), until_ms });
        self.control.postponed.insert(client);
    }

    /// Whether it is worth deciding over a postponed request again, before its time limit.
    pub(super) fn may_have_ended(&mut self, reason: Reason, has_limit: bool) -> bool {
        match reason {
            Reason::Imports | Reason::Room => self.control.imports_are_confirmed(),
            Reason::Replica { offset, .. } => self.is_known(offset),
            // In a linearizable shard, other waits than that for a pause have a time limit too.
            _ => !has_limit || self.control.commit.gate.has_view() || self.paused().is_none(),
        }
    }

    /// Wakes the clients of all postponed requests.
    pub(crate) fn wake_postponed(&self) {
        self.wake_postponed_for(|_| true);
    }

    /// Wakes the clients whose requests wait for the splits.
    pub(crate) fn wake_split_waits(&self) {
        self.wake_postponed_for(|reason| matches!(reason, Reason::Peer | Reason::Split { .. }));
    }

    /// Wakes the clients whose requests are postponed for a reason that has ended.
    pub(super) fn wake_postponed_for(&self, has_ended: impl Fn(Reason) -> bool) {
        for session in self.control.postponed.iter().filter_map(|&client| self.control.clients.get(client)) {
            if session.postponed().is_some_and(&has_ended) {
                session.outbox.wake.notify_one();
            }
        }
    }

    /// Has a [throttled](Control::throttles) client woken when there may be room for more writes. Returns
    /// when to look at it again, if its wait has a limit.
    pub(crate) fn throttle(&mut self, client: Place) -> Option<i64> {
        self.control.throttled.push(client);
        let session = &self.control.clients[client];
        let is_next = session.blocked.is_none() || session.postponed().is_some_and(|it| !it.is_transfer());
        is_next.then(|| self.note_delay(client))?
    }

    /// Returns whether a client that has sent its last byte waits for a replica, or briefly for other nodes.
    /// Its program may have ended, so its request must run soon or fail.
    pub(crate) fn waits_after_last_byte(&mut self, client: Place) -> bool {
        let until_ms = self.end_of_wait(Subject::SetSlot, 0);
        if self.shorten_held_request(client, until_ms) {
            return true;
        }
        let session = &self.control.clients[client];
        self.data.now_ms >= self.control.views.operator_pauses_until_ms
            && session.postponed().is_some_and(|it| !it.is_transfer())
            && session.blocked.as_ref().and_then(|it| it.until_ms).is_some_and(|end| end <= until_ms)
    }

    /// Notes that a client's next request cannot run now. Returns when to look at it again, if its wait has a
    /// limit. The time of CLIENT PAUSE does not count, because that is meant to hold requests.
    fn note_delay(&mut self, client: Place) -> Option<i64> {
        let (now, is_limited) = (self.data.now_ms, self.control.commit.gate.has_view());
        let (paused_until, session) =
            (self.control.views.operator_pauses_until_ms, &mut self.control.clients[client]);
        if now < paused_until {
            session.delay = Delay::default();
            return is_limited.then_some(paused_until);
        }
        session.delay.begin(now, is_limited)
    }
}

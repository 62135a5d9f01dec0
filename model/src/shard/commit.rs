//! When a reply may leave. Each part of a client's output has a [`Requirement`], and the server has one
//! [`CommitPoint`], which meets it sooner or later. [`Progress`] is what a master knows of one replica.

use std::collections::VecDeque;
use std::ops::Range;

use super::durability::Log;
use crate::pace::{CRON_MS, Millis};

/// A reply waits this long for the gate, and then gets an error. Clients repeat a request after their
/// timeout, so that a write would run twice. The shortest common timeout is the 2 s of Jedis.
pub const LONGEST_HOLD_MS: Millis = 1100;
/// A request waits this long before it runs. Its reply may be held after that, and both fit into the 2 s.
const LONGEST_DELAY_MS: Millis = 700;

/// What a request has done, besides reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Impact {
    /// Nothing, so its client may repeat it.
    #[default]
    None,
    /// Something outside the data, such as publishing a message.
    Outside,
    /// It has changed the data.
    Change,
}

/// What a part of a client's output waits for. The default waits for nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub struct Requirement {
    /// The group of the append-only file with the writes that it acknowledges.
    pub written: u64,
    /// The group with the last write that it may show ([`Log::holds_reads`]).
    pub seen: u64,
    /// The mark that has to pass the [gate](crate::views::Gate) of a linearizable shard.
    pub mark: u64,
    /// Whether that mark needs as many members as `min-replicas-to-write` asks for.
    pub is_write: bool,
    /// Whether it acknowledges a write of a master that has stood still ([`super::Waking`]).
    pub is_doubted: bool,
    /// The number under which it awaits a [verdict](super::confirmation::decide). The shell removes it.
    pub verdict: Option<u64>,
}

impl Requirement {
    /// Whether output behind this requirement need not wait for the other one too.
    pub fn covers(&self, other: &Self) -> bool {
        self.written >= other.written
            && self.seen >= other.seen
            && self.mark >= other.mark
            && self.is_write >= other.is_write
            && self.is_doubted >= other.is_doubted
            && other.verdict.is_none()
    }

    /// Returns the least requirement that covers both. It keeps the verdict of this one.
    #[must_use]
    pub fn and(&self, other: &Self) -> Self {
        Self {
            written: self.written.max(other.written),
            seen: self.seen.max(other.seen),
            mark: self.mark.max(other.mark),
            is_write: self.is_write || other.is_write,
            is_doubted: self.is_doubted || other.is_doubted,
            verdict: self.verdict,
        }
    }
}

/// Finds the marks that were given out more than [`LONGEST_HOLD_MS`] ago.
#[derive(Clone, Debug, Default)]
pub struct HoldClock {
    looked: Millis,
    /// For how long the node has run. After a standstill of its own, the confirmations are still in its sockets.
    ran: Millis,
    /// The last mark at some recent times, oldest first.
    recent: VecDeque<(u64, Millis)>,
    overdue: u64,
}

impl HoldClock {
    /// Notes the last mark that was given out, and returns the last overdue one. The shell asks at each cron.
    pub fn look(&mut self, now: Millis, last_mark: u64) -> u64 {
        self.ran += now.saturating_sub(core::mem::replace(&mut self.looked, now)).min(2 * CRON_MS);
        if self.recent.back().is_none_or(|(_, at)| self.ran - at >= CRON_MS / 2) {
            self.recent.push_back((last_mark, self.ran));
        }
        while let Some(&(mark, at)) = self.recent.front()
            && self.ran - at >= LONGEST_HOLD_MS
        {
            self.overdue = mark;
            self.recent.pop_front();
        }
        self.overdue
    }
}

/// The wait of a client's next request, which has not run. Times are Unix times in milliseconds.
///
/// When it is over, that request is refused, because its client may have sent it again. So are those that
/// have waited behind it: a client may repeat the whole pipeline.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delay {
    end_ms: Option<i64>,
}

impl Delay {
    /// Notes that the request has to wait. Returns until when it may, if that is limited.
    pub fn begin(&mut self, now_ms: i64, is_linearizable: bool) -> Option<i64> {
        let limit = if is_linearizable { now_ms.saturating_add_unsigned(LONGEST_DELAY_MS) } else { i64::MAX };
        self.end_ms = Some(self.end_ms.map_or(limit, |end| end.min(limit)));
        self.end_ms.filter(|end| *end < i64::MAX)
    }

    /// Ends the wait, because the client has closed its connection. Returns whether a request has waited.
    pub fn abandon(&mut self) -> bool {
        self.end_ms = self.end_ms.and(Some(i64::MIN));
        self.end_ms.is_some()
    }

    /// Whether the requests that have waited must not run any more.
    #[inline]
    pub fn is_over(self, now_ms: i64) -> bool {
        self.end_ms.is_some_and(|end| end <= now_ms)
    }
}

/// What a member of a linearizable shard does with a read, while it is a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// It has each acknowledged write.
    Runs,
    /// It asks its master.
    Waits,
    /// The master has not answered in time.
    Refused,
}

/// The time in which a replica knows that it is still a member, by its own clock in milliseconds.
///
/// A master drops a silent member without telling it. So a replica with readers sends its time to the master,
/// which [grants](crate::views::Gate::may_grant_lease) a lease from that time on. The lease
/// [ends](crate::views::Watch::lease_ms) before the master can go on alone, however late it arrives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReadLease {
    granted: Range<i64>,
    asked_ms: i64,
    is_unsent: bool,
    /// When it first asked after the last grant that came in time.
    unanswered_since_ms: Option<i64>,
}

impl ReadLease {
    /// Returns what happens to a read now.
    #[inline]
    pub fn reading(&self, now_ms: i64) -> Reading {
        match self.unanswered_since_ms {
            _ if self.granted.contains(&now_ms) => Reading::Runs,
            Some(since) if now_ms.abs_diff(since) >= LONGEST_HOLD_MS => Reading::Refused,
            _ => Reading::Waits,
        }
    }

    /// Returns whether the master has to be asked now. A replica without readers costs it nothing.
    #[inline]
    pub fn asks(&mut self, now_ms: i64, has_readers: bool) -> bool {
        let is_wanted = has_readers || self.unanswered_since_ms.is_some();
        let asks = is_wanted && now_ms.abs_diff(self.asked_ms) >= CRON_MS / 2;
        if asks {
            (self.asked_ms, self.is_unsent) = (now_ms, true);
            self.unanswered_since_ms.get_or_insert(now_ms);
        }
        asks
    }

    /// Returns the time that the next acknowledgement has to carry.
    pub fn take_request(&mut self) -> Option<i64> {
        core::mem::take(&mut self.is_unsent).then_some(self.asked_ms)
    }

    /// Takes a lease that the stream has brought. Returns false if it is over already.
    pub fn take_grant(&mut self, now_ms: i64, granted: Range<i64>) -> bool {
        let is_in_time = granted.contains(&now_ms);
        if is_in_time {
            (self.granted, self.unanswered_since_ms) = (granted, None);
        }
        is_in_time
    }
}

/// How far the requests of a server are safe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CommitPoint {
    written: u64,
    seen: u64,
    /// The last mark that has passed, and the last one whose writes may be acknowledged.
    marks: (u64, u64),
    doubts: bool,
}

impl CommitPoint {
    /// `marks` is [`Gate::passed`](crate::views::Gate::passed), and `doubts` is [`super::WakingVerdict::holds_writes`].
    #[inline]
    pub fn new(log: &Log, marks: (u64, u64), doubts: bool) -> Self {
        let seen = if log.holds_reads() { log.written } else { u64::MAX };
        Self { written: log.acknowledged(), seen, marks, doubts }
    }

    /// Whether output with this requirement may leave.
    #[inline]
    pub fn meets(&self, needs: &Requirement) -> bool {
        needs.written <= self.written
            && needs.seen <= self.seen
            && needs.mark <= if needs.is_write { self.marks.1 } else { self.marks.0 }
            && !(needs.is_doubted && self.doubts)
            && needs.verdict.is_none()
    }
}

/// How far one replica is in the stream of its master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Whether it takes the stream. A client that waits for a dump, or wants nothing else, is no copy.
    pub is_online: bool,
    /// The offset that it has acknowledged.
    pub applied: i64,
    /// The offset up to which its append-only file is durable.
    pub durable: Option<i64>,
}

impl Progress {
    /// Returns the offset up to which the replica has the stream in its memory.
    pub fn in_memory(self) -> Option<i64> {
        self.is_online.then_some(self.applied)
    }

    /// Returns the offset up to which the replica has the stream on its disk.
    pub fn on_disk(self) -> Option<i64> {
        self.durable.filter(|_| self.is_online)
    }

    /// Whether the replica has the stream up to an offset.
    pub fn has(self, offset: i64) -> bool {
        self.in_memory() >= Some(offset)
    }
}

/// `min-replicas-to-write` and `min-replicas-max-lag`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LeastReplicas {
    /// How many good replicas a write needs.
    pub count: i64,
    /// For how many seconds a good replica may be silent.
    pub max_lag_s: i64,
}

impl LeastReplicas {
    /// Counts the good replicas, or returns `None` if writes need none. Each has the seconds since it was heard.
    pub fn good(self, replicas: impl Iterator<Item = (Progress, i64)>) -> Option<i64> {
        let good = replicas.filter(|(progress, silent_s)| progress.is_online && *silent_s <= self.max_lag_s);
        self.is_required().then(|| good.count() as i64)
    }

    /// Whether writes need any replica.
    pub(crate) fn is_required(self) -> bool {
        self.count > 0 && self.max_lag_s > 0
    }

    /// Whether a master refuses writes, with this result of [`Self::good`].
    pub fn refuses(self, good: Option<i64>) -> bool {
        good.is_some_and(|good| good < self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mark_has_its_own_time_and_a_standstill_does_not_count() {
        let mut clock = HoldClock::default();
        let overdue = Vec::from_iter((1..=14).map(|cron| clock.look(cron * CRON_MS, cron)));
        assert_eq!(overdue[10..], [0, 1, 2, 3]);
        assert_eq!(clock.look(60_000, 14), 5);
    }

    #[test]
    fn a_lease_counts_from_its_request_and_a_late_one_for_nothing() {
        let mut lease = ReadLease::default();
        assert!(!lease.asks(1000, false) && lease.asks(1000, true) && !lease.asks(1010, true));
        assert_eq!([lease.take_request(), lease.take_request()], [Some(1000), None]);
        assert!(lease.take_grant(1400, 1000..1450));
        let readings = [999, 1449, 1450, 9000].map(|now| lease.reading(now));
        assert_eq!(readings, [Reading::Waits, Reading::Runs, Reading::Waits, Reading::Waits]);
        assert!(lease.asks(9000, true) && !lease.take_grant(9450, 9000..9450) && lease.asks(9500, false));
        assert_eq!([lease.reading(10_099), lease.reading(10_100)], [Reading::Waits, Reading::Refused]);
    }
}

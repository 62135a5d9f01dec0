//! When a reply may leave. Each part of a client's output has a [`Requirement`], and the server has one
//! [`CommitPoint`], which meets it sooner or later. [`Progress`] is what a master knows of one replica.

use super::durability::Log;

/// What a part of a client's output waits for. The default waits for nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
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
    pub fn is_required(self) -> bool {
        self.count > 0 && self.max_lag_s > 0
    }

    /// Whether a master refuses writes, with this result of [`Self::good`].
    pub fn refuses(self, good: Option<i64>) -> bool {
        good.is_some_and(|good| good < self.count)
    }
}

//! The state of FAILOVER, with which a master changes roles with one of its replicas.

use super::Replication;

/// A failover that is under way.
#[derive(Debug)]
pub(crate) struct Failover {
    /// The address of the replica that has to become the master. Without one, the first replica
    /// that has all of the stream is taken.
    pub(crate) target: Option<(String, u16)>,
    /// The end of the time that the replica has, as Unix time in milliseconds.
    pub(crate) until_ms: Option<i64>,
    /// Whether the replica becomes the master at the end of that time even if it does not have all
    /// of the stream.
    pub(crate) force: bool,
    pub(crate) in_progress: bool,
}

impl Failover {
    /// Whether this server has begun to follow the replica.
    pub(crate) fn is_in_progress(&self) -> bool {
        self.in_progress
    }
}

impl Replication {
    /// What INFO calls the state of a failover.
    pub(crate) fn failover_state(&self) -> &'static str {
        match &self.failover {
            None => "no-failover",
            Some(failover) if failover.in_progress => "failover-in-progress",
            Some(_) => "waiting-for-sync",
        }
    }

    /// Whether a failover is under way.
    pub(crate) fn fails_over(&self) -> bool {
        self.failover.is_some() || self.awaits_successor
    }
}

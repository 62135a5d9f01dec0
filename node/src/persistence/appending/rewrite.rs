//! The state of a rewrite of the append-only file.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use crate::persistence::{Aof, Dump, FileWriter};

/// A rewrite that is under way.
#[derive(Debug)]
pub(crate) struct Rewrite {
    pub(crate) id: u64,
    pub(crate) dump: Dump,
    /// The break that `rdb-key-save-delay` asks for after each key.
    pub(crate) delay: Duration,
    pub(crate) writer: FileWriter,
    pub(crate) began: Instant,
    /// Whether the new base is an RDB file.
    pub(crate) as_rdb: bool,
    /// Notified when the next incremental file is in use.
    pub(crate) opened: Arc<Notify>,
    /// Whether the next incremental file begins at the snapshot. Otherwise all files are older than
    /// the new base, also one that is still being closed.
    pub(crate) begins_file: bool,
    /// Whether the manifest is being replaced. The rewrite cannot be stopped any more then.
    pub(crate) is_final: bool,
}

/// Puts off automatic rewrites that fail again and again (aof.c `aofRewriteLimited`).
#[derive(Debug, Default)]
pub(crate) struct Limit {
    minutes: u64,
    until: Option<Instant>,
}

impl Limit {
    /// Returns whether a rewrite has to wait. If the wait begins now, it also returns its length in
    /// minutes.
    pub(crate) fn holds(&mut self, failures: u64, now: Instant) -> (bool, Option<u64>) {
        const FAILURES: u64 = 3;
        const MOST_MINUTES: u64 = 60;
        if failures < FAILURES {
            *self = Self::default();
            return (false, None);
        }
        if let Some(until) = self.until {
            if now < until {
                return (true, None);
            }
            self.until = None;
            return (false, None);
        }
        self.minutes = (self.minutes * 2).clamp(1, MOST_MINUTES);
        self.until = Some(now + Duration::from_secs(60 * self.minutes));
        (true, Some(self.minutes))
    }
}

impl Aof {
    /// Whether a rewrite is under way.
    pub(crate) fn is_rewriting(&self) -> bool {
        self.rewrite.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_put_rewrites_off_for_longer_and_longer() {
        let (mut limit, mut now) = (Limit::default(), Instant::now());
        assert_eq!(limit.holds(2, now), (false, None));
        for minutes in [1, 2, 4, 8, 16, 32, 60, 60] {
            assert_eq!(limit.holds(3, now), (true, Some(minutes)));
            now += Duration::from_secs(60 * minutes - 1);
            assert_eq!(limit.holds(3, now), (true, None));
            now += Duration::from_secs(1);
            assert_eq!(limit.holds(3, now), (false, None), "one may try");
        }
        assert_eq!(limit.holds(0, now), (false, None));
        assert_eq!(limit.holds(3, now), (true, Some(1)), "from the start");
    }
}

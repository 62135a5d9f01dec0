//! Deletes keys in the background: expired ones (expire.c `activeExpireCycle`), and those that have
//! to be evicted because of `maxmemory`. It also frees the keys of slots that have moved.
//!
//! Each of these runs for a short time, and then clients are served. If keys are left, the next
//! round follows soon, so that they do not pile up.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::{Server, Shared};
use crate::config::key;

/// How long clients are served between two rounds while expired keys are left.
const PAUSE: Duration = Duration::from_millis(1);

/// Sweeps as often as `hz` says, and at once while there is more to drop.
pub(crate) async fn sweep(shared: Shared) {
    let overdue = Rc::clone(&shared.borrow().control.overdue);
    let mut since = Instant::now();
    loop {
        let hz = shared.borrow().control.config.int(key::HZ).clamp(1, 500).unsigned_abs();
        let _ = tokio::time::timeout(Duration::from_millis(1000 / hz), overdue.notified()).await;
        loop {
            let (evicts, expires) = {
                let mut engine = shared.borrow_mut();
                let mut server = engine.server();
                server.tick();
                let evicts = server.free_left_keys() | server.is_short_of_room();
                // A look at all slots takes as long as freeing a hundred keys.
                let looks = !evicts || since.elapsed() >= PAUSE;
                let expires = looks && server.expire_some(since.elapsed());
                since = if looks { Instant::now() } else { since };
                (evicts, expires)
            };
            match (evicts, expires) {
                (true, _) => tokio::task::yield_now().await,
                (false, true) => tokio::time::sleep(PAUSE).await,
                (false, false) => break,
            }
        }
    }
}

impl Server<'_> {
    /// Drops expired keys and fields for a share of the time that has passed `since` the last call. Returns
    /// whether some are left.
    fn expire_some(&mut self, since: Duration) -> bool {
        /// The clock is read once for this number of keys.
        const BETWEEN_LOOKS: usize = 64;
        /// The limits for the time that clients wait for one call.
        const LEAST: Duration = Duration::from_millis(1);
        const MOST: Duration = Duration::from_millis(5);
        // A server that is ending saves its position in the replication stream. No write may
        // follow.
        let ends = self.control.shutdown.is_some();
        if self.control.loading.is_some() || self.writes_wait() || ends {
            return false;
        }
        // By default a third of that time, and two thirds with the greatest effort. So the server
        // spends between 25 % and 40 % of all its time on this.
        let share = since * (8 + self.control.limits.expire_effort) / 27;
        let (begun, now, most) = (Instant::now(), self.data.now_ms, share.clamp(LEAST, MOST));
        let mut is_cut = false;
        // If the last round ran out of time, another database comes first, so that none is left
        // out.
        let first = self.control.stats.expire_cut as usize % self.data.dbs.len();
        let (last, ahead) = self.data.dbs.split_at_mut(first);
        let window = self.control.config.idempotence_window();
        for db in ahead.iter_mut().chain(last) {
            while !is_cut && db.expire_cycle(now, BETWEEN_LOOKS) == BETWEEN_LOOKS {
                is_cut = begun.elapsed() > most;
            }
            // Fields get one step even if the keys have used up the time.
            while db.expire_fields_cycle(now, BETWEEN_LOOKS) >= BETWEEN_LOOKS {
                is_cut = begun.elapsed() > most;
                if is_cut {
                    break;
                }
            }
            while db.expire_messages_cycle(now, window) && !is_cut {
                is_cut = begun.elapsed() > most;
            }
        }
        self.control.stats.expiring += begun.elapsed();
        self.control.stats.expire_cut += u64::from(is_cut);
        self.spike("expire-cycle", begun);
        self.publish_events();
        // Clients may wait for entries of a stream that has expired.
        if !self.control.queues.is_empty() {
            self.serve_waiting();
        }
        self.hand_over();
        is_cut
    }
}

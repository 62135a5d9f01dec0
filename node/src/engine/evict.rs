//! Evicts keys when more memory is in use than `maxmemory` allows (evict.c `performEvictions`).

use std::time::{Duration, Instant};

use super::{Control, Server};
use crate::config::key;
use crate::data::{Draw, EventKind, Pick, Usage};

/// The limit may be exceeded by an eighth for a short time.
const SHARE: usize = 8;

/// Which keys may be evicted, and which of them first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Policy {
    pick: Pick,
    volatile: bool,
}

impl Policy {
    /// Parses the value of `maxmemory-policy`. Returns `None` for `noeviction`.
    pub(crate) fn named(name: &[u8]) -> Option<Self> {
        let (pick, volatile) = match name {
            b"volatile-lru" | b"volatile-lfu" => (Pick::Unused, true),
            b"volatile-random" => (Pick::Random, true),
            b"volatile-ttl" => (Pick::SoonestExpiry, true),
            b"allkeys-lru" | b"allkeys-lfu" => (Pick::Unused, false),
            b"allkeys-random" => (Pick::Random, false),
            _ => return None,
        };
        Some(Self { pick, volatile })
    }
}

/// Returns how the use of keys is recorded under a policy.
pub(crate) fn usage(policy: &[u8], log_factor: i64, decay_minutes: i64) -> Usage {
    let number = |n: i64| u32::try_from(n).unwrap_or(u32::MAX);
    match policy.ends_with(b"lfu") {
        true => Usage::Frequent { log_factor: number(log_factor), decay_minutes: number(decay_minutes) },
        false => Usage::Recent,
    }
}

/// Returns the longest time for which keys are evicted before a command runs (evict.c
/// `evictionTimeLimitUs`).
pub(super) fn time_limit(tenacity: i64) -> Duration {
    match u32::try_from(tenacity).unwrap_or(0) {
        // The time grows linearly up to the default of 10, and then by 15 % with each step.
        tenacity @ ..=10 => Duration::from_micros(50 * u64::from(tenacity)),
        tenacity @ ..100 => Duration::from_micros(500).mul_f64(1.15f64.powi(tenacity as i32 - 10)),
        _ => Duration::MAX,
    }
}

/// The result of evicting keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    /// The memory in use is within the limit.
    Enough,
    /// The time for one command is over. More keys will be evicted soon.
    Later,
    /// Memory is short, and no key may be evicted.
    None,
}

impl Server<'_> {
    /// Evicts keys if memory is short and the policy allows it. Returns whether there is room for
    /// more data, or will be soon.
    pub(crate) fn make_room(&mut self) -> bool {
        self.evict_some() != Room::None
    }

    /// Whether a write is refused for lack of memory. It evicts keys first.
    #[inline]
    pub(crate) fn is_out_of_memory(&mut self) -> bool {
        self.control.limits.max_memory != usize::MAX && !self.make_room()
    }

    /// Evicts keys for as long as one command may wait. Returns whether there are more to evict.
    pub(super) fn is_short_of_room(&mut self) -> bool {
        self.control.limits.max_memory != usize::MAX && self.evict_some() == Room::Later
    }

    /// Whether the imports of hand-overs have to fail, because they may not evict keys.
    pub(crate) fn import_lacks_room(&self) -> bool {
        self.control.moves.may_drop_import && !self.has_room()
    }

    /// Whether room is made by giving up the import of a hand-over, and by freeing its keys.
    fn spares_keys(&mut self) -> bool {
        if !self.control.moves.spares_keys {
            return false;
        }
        if self.import_lacks_room() {
            self.control.moves.wake_jobs();
        }
        let is_freeing = self.data.dbs[0].has_left_keys() || self.control.garbage.pending() > 0;
        let moves = &mut self.control.moves;
        moves.spares_keys = moves.may_drop_import || is_freeing;
        moves.spares_keys
    }

    fn evict_some(&mut self) -> Room {
        // Whatever is added while no key may be evicted is removed step by step later.
        let ceiling = std::mem::replace(&mut self.control.limits.ceiling, usize::MAX);
        if self.control.loading.is_some() || self.writes_wait() {
            // As in Redis, no key is evicted while the data set is loaded or writes are paused.
            return Room::Enough;
        }
        if self.control.replication.master().is_some()
            && (self.control.config.yes(key::REPLICA_IGNORE_MAXMEMORY) || self.control.commit.gate.has_view())
        {
            // The master decides which keys are evicted.
            return Room::Enough;
        }
        if self.spares_keys() {
            return Room::Enough;
        }
        let found = self.evict(ceiling);
        self.control.limits.ceiling = match found {
            Room::Enough => 0,
            Room::Later => ceiling.min(self.memory_that_counts()),
            Room::None => usize::MAX,
        };
        let now = self.data.now_ms;
        if found == Room::Enough {
            let since = self.control.stats.exceeded_since.take();
            self.control.stats.exceeded_ms += since.map_or(0, |since| now - since);
        } else {
            self.control.stats.exceeded_since.get_or_insert(now);
        }
        self.publish_events();
        found
    }

    /// Evicts keys until there is room or the time for it is over. Then the task `sweep` continues.
    /// One large value can take more memory than is freed in that time. So the eviction takes
    /// longer if the memory in use has grown beyond `ceiling`.
    fn evict(&mut self, ceiling: usize) -> Room {
        /// At most this number of keys is evicted after the time is over.
        const OVERTIME: u64 = 1 << 16;
        /// The clock is read once for this number of keys.
        const BETWEEN_LOOKS: u64 = 16;
        if self.has_room() {
            return Room::Enough;
        }
        let Some(policy) = self.control.limits.policy else { return Room::None };
        let (now, begun) = (self.data.now_ms, Instant::now());
        let draw =
            Draw { pick: policy.pick, volatile: policy.volatile, samples: self.control.limits.samples };
        let most = self.control.stats.evicted + OVERTIME;
        loop {
            let Some((db, key)) = self.control.candidates.next(&self.data.dbs, draw, now) else {
                return Room::None;
            };
            if self.data.dbs[db].delete(&key, now, self.control.limits.lazy_eviction) {
                self.data.dbs[db].note(EventKind::Evicted, "evicted", &key);
                self.propagate_dropped_key(db, &key);
            }
            self.control.stats.evicted += 1;
            if self.has_room() {
                return Room::Enough;
            }
            if self.control.stats.evicted.is_multiple_of(BETWEEN_LOOKS)
                && begun.elapsed() > self.control.limits.eviction_time
                && (self.control.stats.evicted >= most || !self.has_outgrown(ceiling))
            {
                self.control.overdue.notify_one();
                return Room::Later;
            }
        }
    }

    /// Whether the memory in use is within the limit. Another thread may be freeing values, and it
    /// is not known how much memory they take. Meanwhile the limit is exceeded by up to one
    /// `SHARE`.
    fn has_room(&self) -> bool {
        let limit = self.control.limits.max_memory;
        // The order matters. If the thread finishes after this line, its last value counts as
        // pending but not as memory in use, which does no harm. In the other order the value would
        // count as memory in use but not as pending, and keys would be evicted for nothing.
        let most = match self.control.garbage.pending() {
            0 => limit,
            _ => limit.saturating_add(limit / SHARE),
        };
        self.control.used_memory() <= most || self.memory_that_counts() <= most
    }

    /// Whether the memory in use is certainly far above the limit, and above `ceiling`.
    fn has_outgrown(&self, ceiling: usize) -> bool {
        let limit = self.control.limits.max_memory;
        self.control.garbage.pending() == 0
            && self.memory_that_counts() > ceiling.max(limit.saturating_add(limit / SHARE))
    }

    /// Returns the memory that is compared with the limit.
    fn memory_that_counts(&self) -> usize {
        // Much of the memory of Lua can be garbage, which it collects later.
        let apart = self.control.unevictable_memory() + self.control.scripts.lua_memory();
        self.control.used_memory().saturating_sub(apart)
    }
}

impl Control {
    /// Returns the memory that no eviction can free, in bytes: copies for snapshots, and buffers on
    /// their way to files and replicas. It does not count for `maxmemory`. Evicting a key
    /// copies it for a snapshot and adds a DEL to these buffers, so the eviction would never end.
    pub(crate) fn unevictable_memory(&self) -> usize {
        let for_replicas = self.replication.excess(&self.config) + self.replication.dump_memory();
        self.garbage.unevictable.bytes() + self.aof.memory() + self.propagation.memory() + for_replicas
    }
}

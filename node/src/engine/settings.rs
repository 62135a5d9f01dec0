//! Keeps the directives in parsed form that requests read, and applies them to the data.

use std::sync::Arc;
use std::time::Duration;

use super::evict::{self, Policy};
use super::limits::{self, OutputLimit};
use super::{Control, Server};
use crate::config::{Key, key};
use crate::data::{Candidates, EncodingLimits, Lazy, Notices};
use crate::persistence::saving::save_points;

/// Directives in parsed form, because they are read very often.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CachedLimits {
    pub(crate) max_bulk: i64,
    /// Whether writes are refused after a save has failed.
    pub(super) stops_writes: bool,
    pub(crate) query_buffer: usize,
    /// Whether the user `default` does not accept just any password.
    pub(crate) password: bool,
    /// `maxmemory`, or `usize::MAX` without a limit.
    pub(crate) max_memory: usize,
    /// The least memory in use that eviction has reached since the limit was exceeded or changed.
    pub(super) ceiling: usize,
    /// `maxmemory-clients`, or `usize::MAX` without a limit.
    pub(crate) clients_memory: usize,
    pub(crate) policy: Option<Policy>,
    pub(crate) samples: usize,
    /// The longest time for which keys are evicted before a command runs.
    pub(super) eviction_time: Duration,
    /// How much time is spent on finding expired keys: `active-expire-effort`.
    pub(super) expire_effort: u32,
    /// `min-replicas-to-write`.
    pub(super) min_replicas: i64,
    /// The limits of normal clients, of clients with subscriptions, and of replicas.
    pub(crate) output: [OutputLimit; 3],
    /// A command that takes this number of microseconds is slow. `u64::MAX` means that none is.
    pub(super) slow_micros: u64,
    /// A command that takes this number of milliseconds is a latency spike. 0 means that none is.
    pub(crate) spike_ms: u64,
    /// Whether spikes or the loads of slots are noted. A command tests both at once.
    pub(super) measures: bool,
    pub(super) track_times: bool,
    /// Which keyspace events are published, and in which form.
    pub(crate) notices: Notices,
    /// Whether DEL frees large values in another thread. The next two fields say it for FLUSHALL
    /// and FLUSHDB, and for eviction.
    pub(crate) lazy_del: bool,
    pub(crate) lazy_flush: bool,
    pub(super) lazy_eviction: bool,
}

impl Control {
    /// Returns `tls-port`.
    pub(crate) fn tls_port(&self) -> u16 {
        u16::try_from(self.config.int(key::TLS_PORT)).unwrap_or(0)
    }

    /// Whether the server is a cluster node.
    pub(crate) fn cluster_enabled(&self) -> bool {
        self.config.yes(key::CLUSTER_ENABLED)
    }
}

impl Server<'_> {
    /// Parses all directives again that are kept in parsed form.
    pub fn refresh(&mut self) {
        let size = |key: Key<i64>| usize::try_from(self.control.config.int(key)).unwrap_or(usize::MAX);
        let max_memory = match size(key::MAXMEMORY) {
            0 => usize::MAX,
            limit => limit,
        };
        let counts_slots = self.control.cluster_enabled() && self.control.config.counts_slot_loads();
        self.control.slot_loads.switch(counts_slots);
        self.control.limits = CachedLimits {
            max_bulk: self.control.config.int(key::PROTO_MAX_BULK_LEN),
            stops_writes: self.control.config.yes(key::STOP_WRITES_ON_BGSAVE_ERROR)
                && self.control.has_save_points(),
            query_buffer: size(key::CLIENT_QUERY_BUFFER_LIMIT),
            password: self.control.access.has_password(),
            max_memory,
            ceiling: usize::MAX,
            clients_memory: limits::clients_limit(
                self.control.config.bytes(key::MAXMEMORY_CLIENTS),
                max_memory,
            ),
            policy: Policy::named(self.control.config.bytes(key::MAXMEMORY_POLICY)),
            samples: size(key::MAXMEMORY_SAMPLES),
            eviction_time: evict::time_limit(self.control.config.int(key::MAXMEMORY_EVICTION_TENACITY)),
            expire_effort: u32::try_from(self.control.config.int(key::ACTIVE_EXPIRE_EFFORT)).unwrap_or(1),
            min_replicas: self.control.config.int(key::MIN_REPLICAS_TO_WRITE),
            output: OutputLimit::parse(self.control.config.bytes(key::CLIENT_OUTPUT_BUFFER_LIMIT)),
            slow_micros: u64::try_from(self.control.config.int(key::SLOWLOG_LOG_SLOWER_THAN))
                .unwrap_or(u64::MAX),
            spike_ms: u64::try_from(self.control.config.int(key::LATENCY_MONITOR_THRESHOLD)).unwrap_or(0),
            measures: counts_slots || self.control.config.int(key::LATENCY_MONITOR_THRESHOLD) > 0,
            track_times: self.control.config.yes(key::LATENCY_TRACKING),
            lazy_del: self.control.config.yes(key::LAZYFREE_LAZY_USER_DEL),
            lazy_flush: self.control.config.yes(key::LAZYFREE_LAZY_USER_FLUSH),
            lazy_eviction: self.control.config.yes(key::LAZYFREE_LAZY_EVICTION),
            notices: Notices::parse(self.control.config.bytes(key::NOTIFY_KEYSPACE_EVENTS))
                .unwrap_or_default(),
        };
        self.control.aof.configure(&self.control.config);
        self.data.encoding_limits = EncodingLimits {
            hash_entries: size(key::HASH_MAX_LISTPACK_ENTRIES),
            hash_value: size(key::HASH_MAX_LISTPACK_VALUE),
            set_ints: size(key::SET_MAX_INTSET_ENTRIES),
            zset_entries: size(key::ZSET_MAX_LISTPACK_ENTRIES),
            zset_value: size(key::ZSET_MAX_LISTPACK_VALUE),
            list_size: self.control.config.int(key::LIST_MAX_LISTPACK_SIZE),
            stream_bytes: size(key::STREAM_NODE_MAX_BYTES),
            stream_entries: size(key::STREAM_NODE_MAX_ENTRIES),
            hll_bytes: size(key::HLL_SPARSE_MAX_BYTES),
        };
        let usage = evict::usage(
            self.control.config.bytes(key::MAXMEMORY_POLICY),
            self.control.config.int(key::LFU_LOG_FACTOR),
            self.control.config.int(key::LFU_DECAY_TIME),
        );
        let notices = self.control.limits.notices;
        let lazy = Lazy {
            expired: self.control.config.yes(key::LAZYFREE_LAZY_EXPIRE),
            replaced: self.control.config.yes(key::LAZYFREE_LAZY_SERVER_DEL),
        };
        for db in &mut self.data.dbs {
            db.set_usage(usage);
            db.set_notices(notices);
            db.set_disposal(Arc::clone(&self.control.garbage), lazy);
        }
        // The candidates were chosen under the old policy.
        self.control.candidates = Candidates::default();
        self.control.overdue.notify_one();
        let most = size(key::SLOWLOG_MAX_LEN);
        self.control.slowlog.entries.truncate(most);
    }
}

impl Control {
    /// Whether the directive `save` names any save points.
    pub(crate) fn has_save_points(&self) -> bool {
        !save_points(self.config.bytes(key::SAVE)).is_empty()
    }
}

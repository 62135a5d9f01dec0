//! All directives of redis.conf 7.0 (config.c `static_configs`): the older name, the type and the
//! default of each, and whether it has an effect here. `cluster-databases`, `cluster-linearizable`,
//! `cluster-rules`, `cluster-start-asks-peers`, `io-uring` and `trace` are added, which Redis does not have.

use std::marker::PhantomData;

use slotproof_model::Rules;

/// The type of a directive's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `yes` or `no`.
    YesNo,
    /// An integer from the first number to the second.
    Int(i64, i64),
    /// A number of bytes from the first number to the second, with or without a unit.
    Memory(i64, i64),
    /// One of these words.
    Word(&'static [&'static str]),
    /// Some of these words.
    Words(&'static [&'static str]),
    /// Any text.
    Text,
    /// A host name that fits into a message of the bus, or nothing.
    Hostname,
    /// An address that fits into a message of the bus and into nodes.conf, or nothing.
    Address,
    /// Several words on a line.
    List,
}

/// A directive.
#[derive(Clone, Copy, Debug)]
pub struct Directive {
    /// Its name.
    pub name: &'static str,
    /// An older name of the directive, or nothing.
    pub alias: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// Its value if it is not set.
    pub default: &'static str,
    /// Whether CONFIG SET may change it.
    pub mutable: bool,
    /// Whether it has an effect here.
    pub used: bool,
}

const CHANGES: bool = true;
const FIXED: bool = false;
const USED: bool = true;
const IDLE: bool = false;
const SECRET: bool = true;

/// The name of a directive in the code, with the type of its value: `config.int(key::MAXCLIENTS)`.
/// Code with a wrong name or type does not compile.
#[derive(Debug)]
pub struct Key<T: ?Sized> {
    /// The directive's name.
    pub name: &'static str,
    pub(super) default: &'static str,
    value: PhantomData<T>,
}

impl<T: ?Sized> Key<T> {
    /// Whether a directive has this name.
    pub(super) fn is(&self, name: &str) -> bool {
        self.name == name
    }
}

/// The type in which the code reads a kind of value.
macro_rules! value_of {
    (YesNo) => {
        bool
    };
    (Int) => {
        i64
    };
    (Memory) => {
        i64
    };
    ($other:ident) => {
        [u8]
    };
}

/// Each line has the key, the name, an older name, the kind and the default of a directive. Then it
/// says whether CONFIG SET may change the directive, and whether it has an effect here. `SECRET` at
/// its end keeps the value out of logs and errors.
macro_rules! directives {
    ($($key:ident $name:literal $alias:literal $kind:ident $(($($limits:tt)*))? $default:literal $mutable:ident $used:ident $($secret:ident)?;)*) => {
        /// All directives, by name.
        pub static DIRECTIVES: &[Directive] = &[$(Directive {
            name: $name,
            alias: $alias,
            kind: Kind::$kind $(($($limits)*))?,
            default: $default,
            mutable: $mutable,
            used: $used,
        }),*];

        /// Whether the value of a directive is a secret. `name` is any of its names.
        pub(crate) fn is_secret(name: &[u8]) -> bool {
            const MARKS: &[(&str, bool)] = &[$($(($name, $secret),)?)*];
            find(name).is_some_and(|it| MARKS.contains(&(it.name, SECRET)))
        }

        /// The key of each directive.
        #[expect(missing_docs, reason = "a key is named like its directive")]
        pub mod key {
            use std::marker::PhantomData;

            use super::Key;

            $(pub const $key: Key<value_of!($kind)> = Key { name: $name, default: $default, value: PhantomData };)*
        }
    };
}

#[rustfmt::skip]
directives! {
    ACL_PUBSUB_DEFAULT "acl-pubsub-default" "" Word(&["allchannels", "resetchannels"]) "resetchannels" CHANGES USED;
    ACLFILE "aclfile" "" Text "" FIXED USED;
    ACLLOG_MAX_LEN "acllog-max-len" "" Int(0, i64::MAX) "128" CHANGES USED;
    ACTIVE_DEFRAG_CYCLE_MAX "active-defrag-cycle-max" "" Int(1, 99) "25" CHANGES IDLE;
    ACTIVE_DEFRAG_CYCLE_MIN "active-defrag-cycle-min" "" Int(1, 99) "1" CHANGES IDLE;
    ACTIVE_DEFRAG_IGNORE_BYTES "active-defrag-ignore-bytes" "" Memory(1, i64::MAX) "104857600" CHANGES IDLE;
    ACTIVE_DEFRAG_MAX_SCAN_FIELDS "active-defrag-max-scan-fields" "" Int(1, i64::MAX) "1000" CHANGES IDLE;
    ACTIVE_DEFRAG_THRESHOLD_LOWER "active-defrag-threshold-lower" "" Int(0, 1000) "10" CHANGES IDLE;
    ACTIVE_DEFRAG_THRESHOLD_UPPER "active-defrag-threshold-upper" "" Int(0, 1000) "100" CHANGES IDLE;
    ACTIVE_EXPIRE_EFFORT "active-expire-effort" "" Int(1, 10) "1" CHANGES USED;
    ACTIVEDEFRAG "activedefrag" "" YesNo "yes" CHANGES USED;
    ACTIVEREHASHING "activerehashing" "" YesNo "yes" CHANGES IDLE;
    ALWAYS_SHOW_LOGO "always-show-logo" "" YesNo "no" FIXED IDLE;
    AOF_DISABLE_AUTO_GC "aof-disable-auto-gc" "" YesNo "no" CHANGES USED;
    AOF_LOAD_TRUNCATED "aof-load-truncated" "" YesNo "yes" CHANGES USED;
    AOF_REWRITE_INCREMENTAL_FSYNC "aof-rewrite-incremental-fsync" "" YesNo "yes" CHANGES USED;
    AOF_TIMESTAMP_ENABLED "aof-timestamp-enabled" "" YesNo "no" CHANGES USED;
    AOF_USE_RDB_PREAMBLE "aof-use-rdb-preamble" "" YesNo "yes" CHANGES USED;
    AOF_REWRITE_CPULIST "aof_rewrite_cpulist" "" Text "" FIXED IDLE;
    APPENDDIRNAME "appenddirname" "" Text "appendonlydir" FIXED USED;
    APPENDFILENAME "appendfilename" "" Text "appendonly.aof" FIXED USED;
    APPENDFSYNC "appendfsync" "" Word(&["everysec", "always", "no", "auto"]) "auto" CHANGES USED;
    APPENDONLY "appendonly" "" YesNo "yes" CHANGES USED;
    AUTO_AOF_REWRITE_MIN_SIZE "auto-aof-rewrite-min-size" "" Memory(0, i64::MAX) "67108864" CHANGES USED;
    AUTO_AOF_REWRITE_PERCENTAGE "auto-aof-rewrite-percentage" "" Int(0, i32::MAX as i64) "100" CHANGES USED;
    BGSAVE_CPULIST "bgsave_cpulist" "" Text "" FIXED IDLE;
    BIND "bind" "" List "* -::*" CHANGES USED;
    BIND_SOURCE_ADDR "bind-source-addr" "" Text "" CHANGES USED;
    BIO_CPULIST "bio_cpulist" "" Text "" FIXED IDLE;
    BUSY_REPLY_THRESHOLD "busy-reply-threshold" "lua-time-limit" Int(0, i64::MAX) "5000" CHANGES USED;
    CLIENT_OUTPUT_BUFFER_LIMIT "client-output-buffer-limit" "" List "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60" CHANGES USED;
    CLIENT_QUERY_BUFFER_LIMIT "client-query-buffer-limit" "" Memory(1048576, i64::MAX) "1073741824" CHANGES USED;
    CLUSTER_ALLOW_PUBSUBSHARD_WHEN_DOWN "cluster-allow-pubsubshard-when-down" "" YesNo "yes" CHANGES USED;
    CLUSTER_ALLOW_READS_WHEN_DOWN "cluster-allow-reads-when-down" "" YesNo "no" CHANGES USED;
    CLUSTER_ALLOW_REPLICA_MIGRATION "cluster-allow-replica-migration" "" YesNo "yes" CHANGES USED;
    CLUSTER_ANNOUNCE_BUS_PORT "cluster-announce-bus-port" "" Int(0, 65535) "0" CHANGES USED;
    CLUSTER_ANNOUNCE_HOSTNAME "cluster-announce-hostname" "" Hostname "" CHANGES USED;
    CLUSTER_ANNOUNCE_IP "cluster-announce-ip" "" Address "" CHANGES USED;
    CLUSTER_ANNOUNCE_PORT "cluster-announce-port" "" Int(0, 65535) "0" CHANGES USED;
    CLUSTER_ANNOUNCE_TLS_PORT "cluster-announce-tls-port" "" Int(0, 65535) "0" CHANGES USED;
    CLUSTER_CONFIG_FILE "cluster-config-file" "" Text "nodes.conf" FIXED USED;
    CLUSTER_DATABASES "cluster-databases" "" Int(1, 1) "1" CHANGES USED;
    CLUSTER_ENABLED "cluster-enabled" "" YesNo "no" FIXED USED;
    CLUSTER_LINEARIZABLE "cluster-linearizable" "" Word(&["auto", "yes", "no"]) "auto" CHANGES USED;
    CLUSTER_LINK_SENDBUF_LIMIT "cluster-link-sendbuf-limit" "" Memory(0, i64::MAX) "0" CHANGES USED;
    CLUSTER_MIGRATION_BARRIER "cluster-migration-barrier" "" Int(0, i32::MAX as i64) "1" CHANGES USED;
    CLUSTER_NODE_TIMEOUT "cluster-node-timeout" "" Int(0, i64::MAX) "15000" CHANGES USED;
    CLUSTER_PORT "cluster-port" "" Int(0, 65535) "0" FIXED USED;
    CLUSTER_PREFERRED_ENDPOINT_TYPE "cluster-preferred-endpoint-type" "" Word(&["ip", "hostname", "unknown-endpoint"]) "ip" CHANGES USED;
    CLUSTER_REPLICA_NO_FAILOVER "cluster-replica-no-failover" "cluster-slave-no-failover" YesNo "no" CHANGES USED;
    CLUSTER_REPLICA_VALIDITY_FACTOR "cluster-replica-validity-factor" "cluster-slave-validity-factor" Int(0, i32::MAX as i64) "10" CHANGES USED;
    CLUSTER_REQUIRE_FULL_COVERAGE "cluster-require-full-coverage" "" YesNo "yes" CHANGES USED;
    CLUSTER_RULES "cluster-rules" "" Word(&[Rules::NAMES[0], Rules::NAMES[1], "redis"]) "hardened" FIXED USED;
    CLUSTER_START_ASKS_PEERS "cluster-start-asks-peers" "" YesNo "yes" CHANGES USED;
    CRASH_LOG_ENABLED "crash-log-enabled" "" YesNo "yes" CHANGES IDLE;
    CRASH_MEMCHECK_ENABLED "crash-memcheck-enabled" "" YesNo "yes" CHANGES IDLE;
    DAEMONIZE "daemonize" "" YesNo "no" FIXED USED;
    DATABASES "databases" "" Int(1, i32::MAX as i64) "16" FIXED USED;
    DBFILENAME "dbfilename" "" Text "dump.rdb" CHANGES USED;
    DIR "dir" "" Text "" CHANGES USED;
    DISABLE_THP "disable-thp" "" YesNo "yes" FIXED IDLE;
    DYNAMIC_HZ "dynamic-hz" "" YesNo "yes" CHANGES IDLE;
    ENABLE_DEBUG_COMMAND "enable-debug-command" "" Word(&["no", "yes", "local"]) "no" FIXED USED;
    ENABLE_MODULE_COMMAND "enable-module-command" "" Word(&["no", "yes", "local"]) "no" FIXED IDLE;
    ENABLE_PROTECTED_CONFIGS "enable-protected-configs" "" Word(&["no", "yes", "local"]) "no" FIXED USED;
    HASH_MAX_LISTPACK_ENTRIES "hash-max-listpack-entries" "hash-max-ziplist-entries" Int(0, i64::MAX) "512" CHANGES USED;
    HASH_MAX_LISTPACK_VALUE "hash-max-listpack-value" "hash-max-ziplist-value" Memory(0, i64::MAX) "64" CHANGES USED;
    HLL_SPARSE_MAX_BYTES "hll-sparse-max-bytes" "" Memory(0, i64::MAX) "3000" CHANGES USED;
    HZ "hz" "" Int(0, i32::MAX as i64) "10" CHANGES USED;
    IGNORE_WARNINGS "ignore-warnings" "" Text "" CHANGES IDLE;
    IO_THREADS "io-threads" "" Int(1, 128) "1" FIXED USED;
    IO_THREADS_DO_READS "io-threads-do-reads" "" YesNo "no" FIXED IDLE;
    IO_URING "io-uring" "" YesNo "yes" FIXED USED;
    JEMALLOC_BG_THREAD "jemalloc-bg-thread" "" YesNo "yes" CHANGES IDLE;
    KEY_LOAD_DELAY "key-load-delay" "" Int(i32::MIN as i64, i32::MAX as i64) "0" CHANGES USED;
    LATENCY_MONITOR_THRESHOLD "latency-monitor-threshold" "" Int(0, i64::MAX) "0" CHANGES USED;
    LATENCY_TRACKING "latency-tracking" "" YesNo "yes" CHANGES USED;
    LATENCY_TRACKING_INFO_PERCENTILES "latency-tracking-info-percentiles" "" List "50 99 99.9" CHANGES USED;
    LAZYFREE_LAZY_EVICTION "lazyfree-lazy-eviction" "" YesNo "yes" CHANGES USED;
    LAZYFREE_LAZY_EXPIRE "lazyfree-lazy-expire" "" YesNo "yes" CHANGES USED;
    LAZYFREE_LAZY_SERVER_DEL "lazyfree-lazy-server-del" "" YesNo "yes" CHANGES USED;
    LAZYFREE_LAZY_USER_DEL "lazyfree-lazy-user-del" "" YesNo "yes" CHANGES USED;
    LAZYFREE_LAZY_USER_FLUSH "lazyfree-lazy-user-flush" "" YesNo "yes" CHANGES USED;
    LFU_DECAY_TIME "lfu-decay-time" "" Int(0, i32::MAX as i64) "1" CHANGES USED;
    LFU_LOG_FACTOR "lfu-log-factor" "" Int(0, i32::MAX as i64) "10" CHANGES USED;
    LIST_COMPRESS_DEPTH "list-compress-depth" "" Int(0, i32::MAX as i64) "0" CHANGES IDLE;
    LIST_MAX_LISTPACK_SIZE "list-max-listpack-size" "list-max-ziplist-size" Int(i32::MIN as i64, i32::MAX as i64) "-2" CHANGES USED;
    LOADING_PROCESS_EVENTS_INTERVAL_BYTES "loading-process-events-interval-bytes" "" Int(1024, i32::MAX as i64) "2097152" CHANGES IDLE;
    LOGFILE "logfile" "" Text "" FIXED USED;
    LOGLEVEL "loglevel" "" Word(&["debug", "verbose", "notice", "warning"]) "notice" CHANGES USED;
    MASTERAUTH "masterauth" "" Text "" CHANGES USED SECRET;
    MASTERUSER "masteruser" "" Text "" CHANGES USED SECRET;
    MAXCLIENTS "maxclients" "" Int(1, u32::MAX as i64) "10000" CHANGES USED;
    MAXMEMORY "maxmemory" "" Memory(0, i64::MAX) "0" CHANGES USED;
    MAXMEMORY_CLIENTS "maxmemory-clients" "" Text "0" CHANGES USED;
    MAXMEMORY_EVICTION_TENACITY "maxmemory-eviction-tenacity" "" Int(0, 100) "10" CHANGES USED;
    MAXMEMORY_POLICY "maxmemory-policy" "" Word(&["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"]) "noeviction" CHANGES USED;
    MAXMEMORY_SAMPLES "maxmemory-samples" "" Int(1, i32::MAX as i64) "5" CHANGES USED;
    MIN_REPLICAS_MAX_LAG "min-replicas-max-lag" "min-slaves-max-lag" Int(0, i32::MAX as i64) "10" CHANGES USED;
    MIN_REPLICAS_TO_WRITE "min-replicas-to-write" "min-slaves-to-write" Int(0, i32::MAX as i64) "0" CHANGES USED;
    NO_APPENDFSYNC_ON_REWRITE "no-appendfsync-on-rewrite" "" YesNo "no" CHANGES USED;
    NOTIFY_KEYSPACE_EVENTS "notify-keyspace-events" "" Text "" CHANGES USED;
    OOM_SCORE_ADJ "oom-score-adj" "" Word(&["no", "yes", "relative", "absolute"]) "no" CHANGES IDLE;
    OOM_SCORE_ADJ_VALUES "oom-score-adj-values" "" List "0 200 800" CHANGES IDLE;
    PIDFILE "pidfile" "" Text "" FIXED USED;
    PORT "port" "" Int(0, 65535) "6379" CHANGES USED;
    PROC_TITLE_TEMPLATE "proc-title-template" "" Text "{title} {listen-addr} {server-mode}" CHANGES IDLE;
    PROPAGATION_ERROR_BEHAVIOR "propagation-error-behavior" "" Word(&["ignore", "panic", "panic-on-replicas"]) "ignore" CHANGES IDLE;
    PROTECTED_MODE "protected-mode" "" YesNo "yes" CHANGES USED;
    PROTO_MAX_BULK_LEN "proto-max-bulk-len" "" Memory(1048576, i64::MAX) "536870912" CHANGES USED;
    RDB_DEL_SYNC_FILES "rdb-del-sync-files" "" YesNo "no" CHANGES USED;
    RDB_KEY_SAVE_DELAY "rdb-key-save-delay" "" Int(i32::MIN as i64, i32::MAX as i64) "0" CHANGES USED;
    RDB_SAVE_INCREMENTAL_FSYNC "rdb-save-incremental-fsync" "" YesNo "yes" CHANGES USED;
    RDBCHECKSUM "rdbchecksum" "" YesNo "yes" FIXED USED;
    RDBCOMPRESSION "rdbcompression" "" YesNo "yes" CHANGES USED;
    REPL_BACKLOG_SIZE "repl-backlog-size" "" Memory(1, i64::MAX) "10485760" CHANGES USED;
    REPL_BACKLOG_TTL "repl-backlog-ttl" "" Int(0, i64::MAX) "3600" CHANGES USED;
    REPL_DISABLE_TCP_NODELAY "repl-disable-tcp-nodelay" "" YesNo "no" CHANGES USED;
    REPL_DISKLESS_LOAD "repl-diskless-load" "" Word(&["disabled", "on-empty-db", "swapdb"]) "disabled" CHANGES USED;
    REPL_DISKLESS_SYNC "repl-diskless-sync" "" YesNo "yes" CHANGES USED;
    REPL_DISKLESS_SYNC_DELAY "repl-diskless-sync-delay" "" Int(0, i32::MAX as i64) "5" CHANGES USED;
    REPL_DISKLESS_SYNC_MAX_REPLICAS "repl-diskless-sync-max-replicas" "" Int(0, i32::MAX as i64) "0" CHANGES USED;
    REPL_PING_REPLICA_PERIOD "repl-ping-replica-period" "repl-ping-slave-period" Int(1, i32::MAX as i64) "10" CHANGES USED;
    REPL_TIMEOUT "repl-timeout" "" Int(1, i32::MAX as i64) "60" CHANGES USED;
    REPLICA_ANNOUNCE_IP "replica-announce-ip" "slave-announce-ip" Text "" CHANGES USED;
    REPLICA_ANNOUNCE_PORT "replica-announce-port" "slave-announce-port" Int(0, 65535) "0" CHANGES USED;
    REPLICA_ANNOUNCED "replica-announced" "" YesNo "yes" CHANGES USED;
    REPLICA_IGNORE_DISK_WRITE_ERRORS "replica-ignore-disk-write-errors" "" YesNo "no" CHANGES IDLE;
    REPLICA_IGNORE_MAXMEMORY "replica-ignore-maxmemory" "slave-ignore-maxmemory" YesNo "yes" CHANGES USED;
    REPLICA_LAZY_FLUSH "replica-lazy-flush" "slave-lazy-flush" YesNo "yes" CHANGES IDLE;
    REPLICA_PRIORITY "replica-priority" "slave-priority" Int(0, i32::MAX as i64) "100" CHANGES USED;
    REPLICA_READ_ONLY "replica-read-only" "slave-read-only" YesNo "yes" CHANGES USED;
    REPLICA_SERVE_STALE_DATA "replica-serve-stale-data" "slave-serve-stale-data" YesNo "yes" CHANGES USED;
    REPLICAOF "replicaof" "slaveof" List "" FIXED USED;
    REQUIREPASS "requirepass" "" Text "" CHANGES USED SECRET;
    SANITIZE_DUMP_PAYLOAD "sanitize-dump-payload" "" Word(&["no", "yes", "clients"]) "no" CHANGES IDLE;
    SAVE "save" "" List "3600 1 300 100 60 10000" CHANGES USED;
    SERVER_CPULIST "server_cpulist" "" Text "" FIXED IDLE;
    SET_MAX_INTSET_ENTRIES "set-max-intset-entries" "" Int(0, i64::MAX) "512" CHANGES USED;
    SET_PROC_TITLE "set-proc-title" "" YesNo "yes" FIXED IDLE;
    SHUTDOWN_ON_SIGINT "shutdown-on-sigint" "" Words(&["default", "save", "nosave", "now", "force"]) "default" CHANGES USED;
    SHUTDOWN_ON_SIGTERM "shutdown-on-sigterm" "" Words(&["default", "save", "nosave", "now", "force"]) "default" CHANGES USED;
    SHUTDOWN_TIMEOUT "shutdown-timeout" "" Int(0, i32::MAX as i64) "10" CHANGES USED;
    SLOWLOG_LOG_SLOWER_THAN "slowlog-log-slower-than" "" Int(-1, i64::MAX) "10000" CHANGES USED;
    SLOWLOG_MAX_LEN "slowlog-max-len" "" Int(0, i64::MAX) "128" CHANGES USED;
    SOCKET_MARK_ID "socket-mark-id" "" Int(0, u32::MAX as i64) "0" FIXED IDLE;
    STOP_WRITES_ON_BGSAVE_ERROR "stop-writes-on-bgsave-error" "" YesNo "yes" CHANGES USED;
    STREAM_NODE_MAX_BYTES "stream-node-max-bytes" "" Memory(0, i64::MAX) "4096" CHANGES USED;
    STREAM_NODE_MAX_ENTRIES "stream-node-max-entries" "" Int(0, i64::MAX) "100" CHANGES USED;
    SUPERVISED "supervised" "" Word(&["upstart", "systemd", "auto", "no"]) "no" FIXED USED;
    SYSLOG_ENABLED "syslog-enabled" "" YesNo "no" FIXED IDLE;
    SYSLOG_FACILITY "syslog-facility" "" Word(&["user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"]) "local0" FIXED IDLE;
    SYSLOG_IDENT "syslog-ident" "" Text "redis" FIXED IDLE;
    TCP_BACKLOG "tcp-backlog" "" Int(0, i32::MAX as i64) "511" FIXED USED;
    TCP_KEEPALIVE "tcp-keepalive" "" Int(0, i32::MAX as i64) "300" CHANGES USED;
    TIMEOUT "timeout" "" Int(0, i32::MAX as i64) "0" CHANGES USED;
    TLS_AUTH_CLIENTS "tls-auth-clients" "" Word(&["no", "yes", "optional"]) "yes" CHANGES USED;
    TLS_CA_CERT_DIR "tls-ca-cert-dir" "" Text "" CHANGES USED;
    TLS_CA_CERT_FILE "tls-ca-cert-file" "" Text "" CHANGES USED;
    TLS_CERT_FILE "tls-cert-file" "" Text "" CHANGES USED;
    TLS_CIPHERS "tls-ciphers" "" Text "" CHANGES USED;
    TLS_CIPHERSUITES "tls-ciphersuites" "" Text "" CHANGES USED;
    TLS_CLIENT_CERT_FILE "tls-client-cert-file" "" Text "" CHANGES USED;
    TLS_CLIENT_KEY_FILE "tls-client-key-file" "" Text "" CHANGES USED;
    TLS_CLIENT_KEY_FILE_PASS "tls-client-key-file-pass" "" Text "" CHANGES IDLE SECRET;
    TRACE "trace" "" Text "" FIXED USED;
    TLS_CLUSTER "tls-cluster" "" YesNo "no" CHANGES USED;
    TLS_DH_PARAMS_FILE "tls-dh-params-file" "" Text "" CHANGES IDLE;
    TLS_KEY_FILE "tls-key-file" "" Text "" CHANGES USED;
    TLS_KEY_FILE_PASS "tls-key-file-pass" "" Text "" CHANGES IDLE SECRET;
    TLS_PORT "tls-port" "" Int(0, 65535) "0" CHANGES USED;
    TLS_PREFER_SERVER_CIPHERS "tls-prefer-server-ciphers" "" YesNo "no" CHANGES USED;
    TLS_PROTOCOLS "tls-protocols" "" Text "" CHANGES USED;
    TLS_REPLICATION "tls-replication" "" YesNo "no" CHANGES USED;
    TLS_SESSION_CACHE_SIZE "tls-session-cache-size" "" Int(0, i32::MAX as i64) "20480" CHANGES USED;
    TLS_SESSION_CACHE_TIMEOUT "tls-session-cache-timeout" "" Int(0, i32::MAX as i64) "300" CHANGES USED;
    TLS_SESSION_CACHING "tls-session-caching" "" YesNo "yes" CHANGES USED;
    TRACKING_TABLE_MAX_KEYS "tracking-table-max-keys" "" Int(0, i64::MAX) "1000000" CHANGES USED;
    UNIXSOCKET "unixsocket" "" Text "" FIXED USED;
    UNIXSOCKETPERM "unixsocketperm" "" Text "0" FIXED USED;
    USE_EXIT_ON_PANIC "use-exit-on-panic" "" YesNo "no" CHANGES IDLE;
    WATCHDOG_PERIOD "watchdog-period" "" Int(0, i32::MAX as i64) "0" CHANGES IDLE;
    ZSET_MAX_LISTPACK_ENTRIES "zset-max-listpack-entries" "zset-max-ziplist-entries" Int(0, i64::MAX) "128" CHANGES USED;
    ZSET_MAX_LISTPACK_VALUE "zset-max-listpack-value" "zset-max-ziplist-value" Memory(0, i64::MAX) "64" CHANGES USED;
}

/// Directives that CONFIG GET shows only if their full name is given: those for tests of Redis, and
/// those that Redis does not have.
pub(super) const HIDDEN: &[&str] = &[
    key::CLUSTER_LINEARIZABLE.name,
    key::CLUSTER_RULES.name,
    key::CLUSTER_START_ASKS_PEERS.name,
    key::IO_URING.name,
    key::KEY_LOAD_DELAY.name,
    key::LOADING_PROCESS_EVENTS_INTERVAL_BYTES.name,
    key::RDB_KEY_SAVE_DELAY.name,
    key::TRACE.name,
    key::USE_EXIT_ON_PANIC.name,
    key::WATCHDOG_PERIOD.name,
];

/// Finds a directive by any of its names, in upper or lower case.
pub fn find(name: &[u8]) -> Option<&'static Directive> {
    let is = |known: &str| known.as_bytes().eq_ignore_ascii_case(name);
    let found = DIRECTIVES.iter().find(|d| is(d.name) || !d.alias.is_empty() && is(d.alias));
    found.or_else(|| Some(super::later::find(name)?.1))
}

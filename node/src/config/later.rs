//! What the files of Redis 7.2 to 8.8 and of Valkey 8 and 9 have beyond those of Redis 7.0.
//!
//! These directives stand apart from [`DIRECTIVES`](super::DIRECTIVES), because a node presents itself
//! as Redis 7.0: CONFIG GET shows them only to a client that gives their full name.

use super::Kind::{Address, Int, List, Memory, Text, Word, Words, YesNo};
use super::{Config, Directive, Kind, key};
use crate::data::Window;
use crate::resp::parse_i64;

const INT: i64 = i32::MAX as i64;
const LONG: i64 = i64::MAX;

const fn idle(name: &'static str, kind: Kind, default: &'static str) -> Directive {
    Directive { name, alias: "", kind, default, mutable: true, used: false }
}

const SLOT_STATS: Directive = Directive {
    used: true,
    ..idle("cluster-slot-stats-enabled", Words(&["no", "yes", "cpu", "net", "mem"]), "no")
};

const IDMP_SECONDS: Directive =
    Directive { used: true, ..idle("stream-idmp-duration", Int(1, 86400), "100") };
const IDMP_MESSAGES: Directive =
    Directive { used: true, ..idle("stream-idmp-maxsize", Int(1, 10000), "100") };

impl Config {
    /// Returns the window that a stream gets with its first idempotent producer.
    pub(crate) fn idempotence_window(&self) -> Window {
        let number = |directive| parse_i64(self.value(directive)).unwrap_or(1).unsigned_abs();
        Window { seconds: number(&IDMP_SECONDS), messages: number(&IDMP_MESSAGES) }
    }

    /// Whether the time and the bytes of commands are counted for each slot.
    pub(crate) fn counts_slot_loads(&self) -> bool {
        self.value(&SLOT_STATS)
            .split(|&byte| byte == b' ')
            .any(|word| matches!(word, b"yes" | b"cpu" | b"net"))
    }
}

/// The directives that Redis 7.0 does not have, and those that it only tolerates in a file. Only
/// those with a constant of their own have an effect here.
#[rustfmt::skip]
pub static LATER_DIRECTIVES: &[Directive] = &[
    idle("active-defrag-cycle-us", Int(0, 100_000), "500"),
    idle("aof-load-corrupt-tail-max-size", Memory(0, LONG), "0"),
    idle("array-slice-size", Int(256, 65536), "4096"),
    idle("array-sparse-kmax", Int(0, 256), "10"),
    idle("array-sparse-kmin", Int(0, 256), "5"),
    idle("availability-zone", Text, ""),
    idle("cluster-announce-client-ipv4", Address, ""),
    idle("cluster-announce-client-ipv6", Address, ""),
    idle("cluster-announce-client-port", Int(0, 65535), "0"),
    idle("cluster-announce-client-tls-port", Int(0, 65535), "0"),
    idle("cluster-announce-human-nodename", Text, ""),
    idle("cluster-blacklist-ttl", Int(0, LONG), "60"),
    idle("cluster-compatibility-sample-ratio", Int(0, 100), "0"),
    idle("cluster-config-save-behavior", Word(&["sync", "best-effort"]), "sync"),
    idle("cluster-manual-failover-timeout", Int(1, INT), "5000"),
    idle("cluster-message-gossip-perc", Int(1, 100), "10"),
    idle("cluster-ping-interval", Int(0, LONG), "0"),
    idle("cluster-slot-migration-handoff-max-lag-bytes", Memory(0, LONG), "1048576"),
    idle("cluster-slot-migration-log-max-len", Int(0, LONG), "1000"),
    idle("cluster-slot-migration-max-archived-tasks", Int(1, INT), "32"),
    idle("cluster-slot-migration-sync-buffer-drain-timeout", Int(0, LONG), "60000"),
    idle("cluster-slot-migration-write-pause-timeout", Int(0, LONG), "10000"),
    SLOT_STATS,
    idle("commandlog-large-reply-max-len", Int(0, LONG), "128"),
    idle("commandlog-large-request-max-len", Int(0, LONG), "128"),
    idle("commandlog-reply-larger-than", Int(-1, LONG), "1048576"),
    idle("commandlog-request-larger-than", Int(-1, LONG), "1048576"),
    idle("debug-context", Text, ""),
    idle("dual-channel-replication-enabled", YesNo, "no"),
    idle("enable-debug-assert", YesNo, "no"),
    idle("events-per-io-thread", Int(0, INT), "2"),
    idle("extended-redis-compatibility", YesNo, "no"),
    idle("hash-seed", Text, ""),
    idle("hide-user-data-from-log", YesNo, "no"),
    idle("import-mode", YesNo, "no"),
    idle("io-threads-always-active", YesNo, "no"),
    idle("key-memory-histograms", YesNo, "no"),
    idle("lazyexpire-nested-arbitrary-keys", YesNo, "yes"),
    idle("list-max-ziplist-entries", Text, ""),
    idle("list-max-ziplist-value", Text, ""),
    idle("locale-collate", Text, ""),
    idle("log-format", Word(&["legacy", "logfmt", "json"]), "legacy"),
    idle("log-timestamp-format", Word(&["legacy", "iso8601", "milliseconds"]), "legacy"),
    idle("lookahead", Int(1, INT), "16"),
    idle("lua-enable-deprecated-api", YesNo, "no"),
    idle("lua-enable-insecure-api", YesNo, "no"),
    idle("lua-replicate-commands", YesNo, "yes"),
    idle("max-new-connections-per-cycle", Int(1, 1000), "10"),
    idle("max-new-tls-connections-per-cycle", Int(1, 1000), "1"),
    idle("min-io-threads-avoid-copy-reply", Int(0, INT), "7"),
    idle("min-string-size-avoid-copy-reply", Int(0, INT), "16384"),
    idle("min-string-size-avoid-copy-reply-threaded", Int(0, INT), "65536"),
    idle("mptcp", YesNo, "no"),
    idle("prefetch-batch-max-size", Int(0, 128), "16"),
    idle("rdb-version-check", Word(&["strict", "relaxed"]), "strict"),
    idle("rdma-bind", List, ""),
    idle("rdma-completion-vector", Int(-1, 1024), "-1"),
    idle("rdma-port", Int(0, 65535), "0"),
    idle("rdma-rx-size", Int(65536, 16 << 20), "1048576"),
    idle("repl-mptcp", YesNo, "no"),
    idle("repl-rdb-channel", YesNo, "yes"),
    idle("replica-full-sync-buffer-limit", Memory(0, LONG), "0"),
    idle("set-max-listpack-entries", Int(0, LONG), "128"),
    idle("set-max-listpack-value", Int(0, LONG), "64"),
    // Its value is a number of bytes, or -1.
    idle("slot-migration-max-failover-repl-bytes", Text, "0"),
    idle("slowlog-entry-max-argc", Int(2, INT), "32"),
    idle("slowlog-entry-max-string-len", Memory(1, LONG), "128"),
    IDMP_SECONDS,
    IDMP_MESSAGES,
    idle("tls-auth-clients-user", Word(&["off", "CN", "URI"]), "off"),
    idle("tls-auto-reload-interval", Int(0, INT), "0"),
    idle("unixsocketgroup", Text, ""),
    idle("vset-force-single-threaded-execution", YesNo, "no"),
];

/// The later names of directives, each with the name that it has in Redis 7.0.
pub static LATER_NAMES: &[(&str, &str)] = &[
    ("aof-rewrite-cpulist", key::AOF_REWRITE_CPULIST.name),
    ("bgsave-cpulist", key::BGSAVE_CPULIST.name),
    ("bio-cpulist", key::BIO_CPULIST.name),
    ("commandlog-execution-slower-than", key::SLOWLOG_LOG_SLOWER_THAN.name),
    ("commandlog-slow-execution-max-len", key::SLOWLOG_MAX_LEN.name),
    ("primaryauth", key::MASTERAUTH.name),
    ("primaryuser", key::MASTERUSER.name),
    ("server-cpulist", key::SERVER_CPULIST.name),
];

/// Finds a directive that Redis 7.0 does not know by this name. Also returns the name in lower case.
pub(super) fn find(name: &[u8]) -> Option<(&'static str, &'static Directive)> {
    let is = |known: &str| known.as_bytes().eq_ignore_ascii_case(name);
    match LATER_NAMES.iter().find(|(later, _)| is(later)) {
        Some((later, first)) => Some((later, super::DIRECTIVES.iter().find(|d| d.name == *first)?)),
        None => LATER_DIRECTIVES.iter().find(|d| is(d.name)).map(|d| (d.name, d)),
    }
}

/// Returns the words that a directive accepts beyond those of its [`Kind`].
pub(super) fn words(name: &str) -> &'static [&'static str] {
    match () {
        () if key::LOGLEVEL.is(name) => &["nothing"],
        () if key::REPL_DISKLESS_LOAD.is(name) => &["flushdb", "flush-before-load"],
        () if key::SHUTDOWN_ON_SIGINT.is(name) || key::SHUTDOWN_ON_SIGTERM.is(name) => &["safe", "failover"],
        () => &[],
    }
}

/// Returns why a directive is refused unless it has its default. Without its effect, clients could not
/// reach the node, or keys would be deleted.
pub(super) fn refusal(name: &str) -> Option<&'static str> {
    match name {
        _ if name.starts_with("cluster-announce-client-") => {
            Some("a node announces one address to clients and to other nodes")
        }
        "import-mode" => Some("a master always deletes expired keys"),
        "rdma-port" => Some("there is no RDMA"),
        "tls-auth-clients-user" => Some("a certificate logs no user in: clients have to send AUTH"),
        "tls-auto-reload-interval" => Some("certificates are read again only by CONFIG SET"),
        "unixsocketgroup" => Some("the socket gets the group of the process, or of a setgid directory"),
        _ => None,
    }
}

//! What a server remembers of one connection, and which requests may be sent twice. A
//! [`Peer`](super::Peer) needs both to replace a connection that the server has closed.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Instant;

use crate::admin::resp::{Value, info_field};

/// Commands that change nothing outside their connection. Any other may have had its effect when
/// its reply is lost. That includes EVAL_RO, with which jobs are cancelled.
const REPEATABLE: &str = "ACL|DRYRUN ACL|GETUSER ACL|LIST ACL|USERS ACL|WHOAMI ASKING CLIENT|ID \
    CLIENT|INFO CLIENT|LIST CLIENT|NO-TOUCH CLIENT|SETNAME CLUSTER|COUNTKEYSINSLOT \
    CLUSTER|GETKEYSINSLOT CLUSTER|GETSLOTMIGRATIONS CLUSTER|INFO CLUSTER|LINKS \
    CLUSTER|MIGRATION|STATUS CLUSTER|MYID CLUSTER|NODES CLUSTER|SHARDS CLUSTER|SLOTS COMMAND \
    CONFIG|GET DBSIZE DUMP EXEC EXISTS FUNCTION|DUMP FUNCTION|LIST GET GETRANGE HGETALL HLEN \
    HPEXPIRETIME HRANDFIELD HSCAN INFO LLEN LRANGE MEMORY|USAGE MODULE|LIST MULTI PEXPIRETIME PING \
    PTTL PUBSUB READONLY SCAN SCARD SELECT SMEMBERS SRANDMEMBER SSCAN STRLEN SUBSCRIBE TIME TYPE \
    UNWATCH WAIT WATCH XINFO XLEN XPENDING XRANGE ZCARD ZRANGE";
/// Commands whose effect a new connection gets by sending them again.
const SETTINGS: [&str; 3] = ["SELECT", "READONLY", "CLIENT|NO-TOUCH"];
/// Commands that rely on one unbroken connection. A new one would have missed messages, and other
/// clients would have missed its name.
const BINDING: [&str; 5] = ["SUBSCRIBE", "PSUBSCRIBE", "CLIENT|TRACKING", "CLIENT|SETNAME", "REPLCONF"];

/// The state of a connection at its server.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The last accepted request of each of [`SETTINGS`].
    pub(super) settings: BTreeMap<&'static str, Vec<Vec<u8>>>,
    /// Whether one of [`BINDING`] was accepted.
    pub(super) is_bound: bool,
    /// The `run_id` of the server, if a reply on this connection has shown it.
    pub(super) run_id: Option<String>,
    /// Whether such a reply has shown a server whose clusters have only database 0.
    pub(super) has_one_database: bool,
    pub(super) last_reply: Option<Instant>,
    is_in_multi: bool,
    is_watching: bool,
    is_asking: bool,
}

impl Session {
    /// Takes note of an answered request.
    pub(super) fn record<A: AsRef<[u8]>>(&mut self, words: &[A], reply: &Value) {
        // A transaction has thousands of these, and none has been executed yet.
        if self.is_in_multi && matches!(reply, Value::Status(text) if text == "QUEUED") {
            return;
        }
        let is = |name: &str| is_command(words, name);
        self.last_reply = Some(Instant::now());
        self.is_asking = is("ASKING");
        if is("EXEC") || is("DISCARD") {
            self.is_in_multi = false;
            self.is_watching = false;
        }
        if matches!(reply, Value::Error(_)) {
            return;
        }
        self.is_in_multi |= is("MULTI");
        self.is_watching = is("WATCH") || self.is_watching && !is("UNWATCH");
        self.is_bound |= BINDING.into_iter().any(is);
        if let Some(name) = SETTINGS.into_iter().find(|name| is(name)) {
            self.settings.insert(name, words.iter().map(|word| word.as_ref().to_vec()).collect());
        }
        if self.run_id.is_none() && is("INFO") {
            let text = reply.text().unwrap_or_default();
            self.run_id = info_field(&text, "run_id").map(String::from);
            self.has_one_database = self.run_id.is_some() && info_field(&text, "valkey_version").is_none();
        }
    }

    /// Whether the next request would mean the same on a new connection. A DEL that has lost its
    /// WATCH or MULTI would delete what a client has just written.
    pub(super) fn is_replaceable(&self) -> bool {
        !(self.is_bound || self.is_in_multi || self.is_watching || self.is_asking)
    }

    /// Whether a reply to INFO may come from another process than the last reply of this session.
    pub(super) fn suggests_restart(&self, info: &str) -> bool {
        if let Some((before, now)) = self.run_id.as_deref().zip(info_field(info, "run_id")) {
            return before != now;
        }
        // The uptime is a difference of whole seconds, so it can be too high by one.
        let uptime = info_field(info, "uptime_in_seconds").and_then(|text| text.parse::<u64>().ok());
        uptime.zip(self.last_reply).is_some_and(|(uptime, last)| uptime <= last.elapsed().as_secs() + 1)
    }

    /// Forgets all that ends with the connection, and returns it.
    pub(super) fn end(&mut self) -> Self {
        let next = Self { settings: self.settings.clone(), is_bound: self.is_bound, ..Self::default() };
        std::mem::replace(self, next)
    }
}

/// Whether a request may be sent again after its reply was lost.
pub(super) fn is_repeatable<A: AsRef<[u8]>>(words: &[A]) -> bool {
    static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| REPEATABLE.split(' ').collect());
    NAMES.iter().any(|name| is_command(words, name))
}

/// Whether a request begins with the parts of `name`, which has the form `CONFIG|GET`.
pub(super) fn is_command<A: AsRef<[u8]>>(words: &[A], name: &str) -> bool {
    let mut rest = name.as_bytes();
    for word in words.iter().map(AsRef::as_ref) {
        match rest.split_at_checked(word.len()) {
            Some((part, [])) => return part.eq_ignore_ascii_case(word),
            Some((part, [b'|', next @ ..])) if part.eq_ignore_ascii_case(word) => rest = next,
            _ => break,
        }
    }
    false
}

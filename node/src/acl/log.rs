//! The requests and logins that were denied, for ACL LOG (acl.c `addACLLogEntry`).

use std::collections::VecDeque;

/// Equal events within this time are one entry.
const GROUPING_MS: i64 = 60_000;
/// An equal event is looked for among this many of the newest entries.
const GROUPING_ENTRIES: usize = 10;
/// The largest number of bytes that are kept of each text. Clients choose these texts.
const MAX_TEXT: usize = 4096;

/// What was denied.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Event {
    /// `command`, `key`, `channel`, `database` or `auth`.
    pub(crate) reason: &'static str,
    /// `toplevel`, `multi` or `lua`.
    pub(crate) context: &'static str,
    /// The name of the command, key or channel.
    pub(crate) object: Vec<u8>,
    pub(crate) user: Vec<u8>,
}

impl Event {
    pub(crate) fn new(reason: &'static str, context: &'static str, object: &[u8], user: &[u8]) -> Self {
        Self { reason, context, object: shortened(object), user: shortened(user) }
    }
}

/// An event, and how often it has happened.
#[derive(Debug)]
pub(crate) struct Logged {
    pub(crate) event: Event,
    pub(crate) count: i64,
    /// When it last happened, as Unix time in milliseconds.
    pub(crate) last_ms: i64,
    /// The line of CLIENT LIST for the last client.
    pub(crate) client: Vec<u8>,
}

/// The entries, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Log(pub(crate) VecDeque<Logged>);

impl Log {
    /// Notes an event, and keeps at most `max_len` entries.
    pub(crate) fn add(&mut self, event: Event, client: &[u8], now_ms: i64, max_len: usize) {
        let is_equal = |old: &Logged| old.event == event && (now_ms - old.last_ms).abs() <= GROUPING_MS;
        let earlier =
            self.0.iter().take(GROUPING_ENTRIES).position(is_equal).and_then(|at| self.0.remove(at));
        let count = earlier.map_or(1, |old| old.count + 1);
        self.0.push_front(Logged { event, count, last_ms: now_ms, client: shortened(client) });
        self.0.truncate(max_len);
    }
}

fn shortened(text: &[u8]) -> Vec<u8> {
    text[..text.len().min(MAX_TEXT)].to_vec()
}

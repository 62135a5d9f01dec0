//! A connection from an operator to a node. Every error names the node's address, the request and
//! the reply. A reply is accepted only if it has the form that belongs to the request.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::time::Duration;

use slotproof_model::nodes_conf::{self, Loaded};
use slotproof_model::{Slot, SlotSet, key_slot};

use crate::admin::resp::{Connection, Tls, Value, info_field};

/// The number of requests that are sent before their replies are read.
const BATCH: usize = 512;
/// A node with at most this number of keys is asked for all keys, instead of for the number of keys
/// in each slot.
const FEW_KEYS: usize = 10_000;
/// The number of keys that SCAN looks at in one call.
const SCANNED: &str = "1000";

/// How to log in at nodes, and how long to wait for them.
#[derive(Clone)]
pub struct Access {
    /// The user that the password belongs to. `None` stands for the default user.
    pub user: Option<String>,
    /// The password for all nodes. MIGRATE uses it to log in at its target, too.
    pub password: Option<String>,
    /// The time limit for connecting, and for one reply.
    pub patience: Duration,
}

impl Default for Access {
    fn default() -> Self {
        Self { user: None, password: None, patience: Duration::from_secs(60) }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let password = self.password.as_ref().map(|_| "...");
        let mut shown = f.debug_struct("Access");
        shown.field("user", &self.user).field("password", &password);
        shown.field("patience", &self.patience).finish()
    }
}

impl Access {
    /// Returns the AUTH command, if there is a password.
    fn login(&self) -> Option<Vec<&str>> {
        let password = self.password.as_deref()?;
        Some(["AUTH"].into_iter().chain(self.user.as_deref()).chain([password]).collect())
    }

    /// Returns the arguments with which MIGRATE logs in at its target.
    pub(super) fn for_migrate(&self) -> Vec<&[u8]> {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => vec![b"AUTH2", user.as_bytes(), password.as_bytes()],
            (None, Some(password)) => vec![b"AUTH", password.as_bytes()],
            _ => Vec::new(),
        }
    }
}

/// Where the knowledge about a node comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The node is asked. No other node is ever dialled.
    Live,
    /// A saved text has its view.
    Saved,
    /// A saved text has only the lines of other nodes about it.
    Described,
}

/// A node and the connection to it.
#[derive(Debug)]
pub struct Peer {
    /// Its address or name.
    pub host: String,
    /// Its port for clients.
    pub port: u16,
    /// The address that the node names as its own, at which other nodes reach it. The operator may
    /// use a different one.
    pub known_as: Option<(String, u16)>,
    /// Whether a request about its keys would [hang it](super::circle), by its last view.
    pub(crate) shows_no_keys: bool,
    pub(crate) origin: Origin,
    access: Access,
    /// `None` after a failure, because the next data could belong to an earlier request.
    connection: Option<Connection>,
}

impl Peer {
    /// Connects and logs in.
    ///
    /// # Errors
    /// When the connection or the login fails.
    pub fn open(host: &str, port: u16, access: &Access) -> io::Result<Self> {
        let mut peer = Self { access: access.clone(), ..Self::unconnected(host, port, Origin::Live) };
        peer.connection()?;
        Ok(peer)
    }

    pub(crate) fn unconnected(host: &str, port: u16, origin: Origin) -> Self {
        let access = Access::default();
        Self {
            host: host.into(),
            port,
            known_as: None,
            shows_no_keys: false,
            origin,
            access,
            connection: None,
        }
    }

    /// Returns the time limit for connecting, and for one reply.
    pub(crate) fn patience(&self) -> Duration {
        self.access.patience
    }

    /// Returns its address as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the numeric address of the node.
    ///
    /// # Errors
    /// When there is no connection any more.
    pub fn ip(&mut self) -> io::Result<String> {
        let peer = self.connection()?.peer();
        peer.map(|p| p.ip().to_string()).map_err(|e| self.wrong("its address", &e))
    }

    /// Returns the numeric address and the port at which other nodes reach the node.
    ///
    /// # Errors
    /// When the node does not name its address, and the connection is lost.
    pub fn for_nodes(&mut self) -> io::Result<(String, u16)> {
        match &self.known_as {
            Some(known) => Ok(known.clone()),
            None => Ok((self.ip()?, self.port)),
        }
    }

    /// Whether the connection was lost, for example because the node has ended.
    pub(super) fn is_lost(&mut self) -> bool {
        self.connection.is_none() || self.call(&["PING"]).is_err()
    }

    /// Sends a request, and returns its reply. An error reply is returned as a value.
    ///
    /// # Errors
    /// When the connection fails, or the reply is invalid.
    pub fn call<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<Value> {
        let reply = self.connection()?.call(words);
        reply.map_err(|e| {
            self.connection = None;
            self.wrong(&shown(words), &patience(e))
        })
    }

    /// Sends requests in one pipeline, and returns their replies.
    pub(crate) fn call_all<A: AsRef<[u8]>>(&mut self, requests: &[Vec<A>]) -> io::Result<Vec<Value>> {
        let connection = self.connection()?;
        requests.iter().for_each(|words| connection.push(words));
        let replies = connection.flush().and_then(|()| connection.read_all(requests.len()));
        replies.map_err(|e| {
            self.connection = None;
            let first = requests.first().map_or(String::new(), |words| shown(words));
            self.wrong(&first, &patience(e))
        })
    }

    /// Like [`Self::call`], for a request that may take longer than others by this duration.
    pub(super) fn call_slow<A: AsRef<[u8]>>(&mut self, words: &[A], longer: Duration) -> io::Result<Value> {
        self.slowly(longer, |peer| peer.call(words))
    }

    /// Sends requests that may take longer than others by this duration.
    pub(super) fn slowly<T>(
        &mut self,
        longer: Duration,
        ask: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        self.connection()?;
        self.within(self.access.patience.saturating_add(longer), ask)
    }

    /// Sends requests with this time limit for each reply. It opens no connection, which could take longer.
    pub(super) fn within<T>(
        &mut self,
        limit: Duration,
        ask: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        self.connection.as_ref().ok_or(io::ErrorKind::NotConnected)?.set_patience(limit)?;
        let reply = ask(self);
        self.connection.as_ref().map_or(Ok(()), |it| it.set_patience(self.access.patience)).and(reply)
    }

    /// Reads the next message of a subscription.
    pub(super) fn next_message(&mut self) -> io::Result<Value> {
        self.connection()?.read().map_err(|e| self.wrong("SUBSCRIBE", &patience(e)))
    }

    /// Sends SYNC, and passes the pieces of the dump to `take`.
    pub(crate) fn dump(mut self, take: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let connection = self.connection.take().ok_or(io::ErrorKind::NotConnected)?;
        connection.dump(take).map_err(|e| self.wrong("SYNC", &patience(e)))
    }

    /// Sends a request after ASKING, and returns its reply.
    pub(super) fn call_asking<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<Value> {
        let connection = self.connection()?;
        connection.push(&["ASKING"]);
        connection.push(words);
        let replies = connection.flush().and_then(|()| Ok((connection.read()?, connection.read()?)));
        match replies {
            // The request has been redirected then, which would hide the cause.
            Ok((asked, _)) if asked.is_denied() => Err(self.unexpected(&["ASKING"], &asked)),
            Ok((_, reply)) => Ok(reply),
            Err(e) => {
                self.connection = None;
                Err(self.wrong(&shown(words), &patience(e)))
            }
        }
    }

    /// Sends a request that must be answered with OK.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn command<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<()> {
        let reply = self.call(words)?;
        self.is_ok(words, &reply)
    }

    /// Checks that the reply to a request is OK.
    ///
    /// # Errors
    /// The reply, if it is another one.
    pub(super) fn is_ok<A: AsRef<[u8]>>(&self, words: &[A], reply: &Value) -> io::Result<()> {
        match reply {
            Value::Status(s) if s == "OK" => Ok(()),
            other => Err(self.unexpected(words, other)),
        }
    }

    /// Sends a request that must be answered with a text, and returns the text.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn text<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<String> {
        let reply = self.call(words)?;
        reply.text().ok_or_else(|| self.unexpected(words, &reply))
    }

    /// Sends a request that must be answered with a number that is not negative, and returns the
    /// number.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn count<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<usize> {
        let reply = self.call(words)?;
        match reply {
            Value::Int(n) if n >= 0 => Ok(usize::try_from(n).unwrap_or(usize::MAX)),
            _ => Err(self.unexpected(words, &reply)),
        }
    }

    /// Returns the node's view of the cluster (CLUSTER NODES). Its own address is empty there if it
    /// has not met another node yet.
    ///
    /// # Errors
    /// When the reply is not a valid text of this kind, or is too large.
    pub fn view(&mut self) -> io::Result<Loaded> {
        let words = ["CLUSTER", "NODES"];
        let text = self.text(&words)?;
        super::limits::check_view(&text).map_err(|e| self.wrong("CLUSTER NODES", &e))?;
        match nodes_conf::parse(text.as_bytes()) {
            Ok(Some(view)) => self.note_circle(&view.saved).map(|()| view),
            Ok(None) => Err(self.wrong("CLUSTER NODES", &"an empty answer")),
            Err(e) => Err(self.wrong("CLUSTER NODES", &e)),
        }
    }

    /// Returns the node's config epoch and its current epoch (CLUSTER INFO).
    ///
    /// # Errors
    /// When the reply has no such fields.
    pub(crate) fn epochs(&mut self) -> io::Result<[u64; 2]> {
        let text = self.text(&["CLUSTER", "INFO"])?;
        let field = |name: &str| {
            let value = info_field(&text, name).and_then(|v| v.parse().ok());
            value.ok_or_else(|| self.wrong("CLUSTER INFO", &format!("has no {name}")))
        };
        Ok([field("cluster_my_epoch")?, field("cluster_current_epoch")?])
    }

    /// Returns the number of keys that the node holds of a slot.
    ///
    /// # Errors
    /// As [`Self::count`].
    pub fn keys_in_slot(&mut self, slot: u16) -> io::Result<usize> {
        if self.shows_no_keys {
            Ok(0)
        } else {
            self.count(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()])
        }
    }

    /// Returns those of the slots of which the node holds keys, with the number of keys. The
    /// requests are sent in batches, so that other clients are served in between.
    ///
    /// # Errors
    /// As [`Self::count`].
    pub fn keys_in_slots(&mut self, slots: &[u16]) -> io::Result<BTreeMap<u16, usize>> {
        let few = if slots.len() > BATCH { self.slots_of_few_keys() } else { None };
        let slots: Vec<u16> =
            slots.iter().copied().filter(|slot| few.as_ref().is_none_or(|few| few.contains(slot))).collect();
        self.count_each(&slots)
    }

    /// Like [`Self::keys_in_slots`], and also counts the keys of an import of Valkey, which DBSIZE and
    /// SCAN leave out.
    pub(crate) fn keys_in_each(&mut self, slots: &SlotSet) -> io::Result<BTreeMap<u16, usize>> {
        self.count_each(&slots.iter().map(u16::from).collect::<Vec<_>>())
    }

    fn count_each(&mut self, slots: &[u16]) -> io::Result<BTreeMap<u16, usize>> {
        let mut held = BTreeMap::new();
        for batch in if self.shows_no_keys { &[] } else { slots }.chunks(BATCH) {
            let words = |slot: &u16| vec!["CLUSTER".into(), "COUNTKEYSINSLOT".into(), slot.to_string()];
            let requests: Vec<Vec<String>> = batch.iter().map(words).collect();
            let replies = self.call_all(&requests)?;
            for ((&slot, words), reply) in batch.iter().zip(&requests).zip(&replies) {
                match reply {
                    Value::Int(0) => {}
                    Value::Int(n @ 1..) => drop(held.insert(slot, usize::try_from(*n).unwrap_or(usize::MAX))),
                    other => return Err(self.unexpected(words, other)),
                }
            }
        }
        Ok(held)
    }

    /// Returns the slots of all keys. Returns `None` if the node has many keys, or does not allow SCAN.
    fn slots_of_few_keys(&mut self) -> Option<BTreeSet<u16>> {
        let keys = self.shown_keys().ok().filter(|keys| *keys <= FEW_KEYS)?;
        let (mut slots, mut cursor) = (BTreeSet::new(), "0".to_string());
        if keys == 0 {
            return Some(slots);
        }
        // A node that never comes to an end is not believed.
        for _ in 0..=keys {
            let Ok(Value::Array(reply)) = self.call(&["SCAN", &cursor, "COUNT", SCANNED]) else {
                return None;
            };
            let [next, Value::Array(found)] = &reply[..] else { return None };
            slots.extend(found.iter().filter_map(|key| match key {
                Value::Bulk(key) => Some(u16::from(key_slot(key))),
                _ => None,
            }));
            cursor = next.text()?;
            if cursor == "0" {
                return Some(slots);
            }
        }
        None
    }

    /// Returns at most `most` keys of a slot.
    ///
    /// # Errors
    /// When the reply is no list of keys of that slot.
    pub(crate) fn some_keys(&mut self, slot: u16, most: usize) -> io::Result<Vec<Vec<u8>>> {
        Ok(self.some_keys_of(&[slot], most)?.pop().unwrap_or_default())
    }

    /// Returns at most `most` keys of each of these slots, in the order of the slots.
    pub(super) fn some_keys_of(&mut self, slots: &[u16], most: usize) -> io::Result<Vec<Vec<Vec<u8>>>> {
        let words =
            |slot: &u16| vec!["CLUSTER".into(), "GETKEYSINSLOT".into(), slot.to_string(), most.to_string()];
        let requests: Vec<Vec<String>> = slots.iter().map(words).collect();
        let replies = self.call_all(&requests)?;
        let mut all = Vec::with_capacity(slots.len());
        for ((&slot, words), reply) in slots.iter().zip(&requests).zip(replies) {
            let Value::Array(values) = reply else { return Err(self.unexpected(words, &reply)) };
            let mut keys = Vec::with_capacity(values.len());
            for value in values {
                match value {
                    Value::Bulk(key) if key_slot(&key) == Slot::new(slot) && keys.len() < most => {
                        keys.push(key);
                    }
                    other => return Err(self.unexpected(words, &other)),
                }
            }
            all.push(keys);
        }
        Ok(all)
    }

    /// Returns an error about a reply that is an error or has the wrong form.
    pub fn unexpected<A: AsRef<[u8]>>(&self, words: &[A], reply: &Value) -> io::Error {
        let request = shown(words);
        match reply {
            Value::Error(reply) => {
                let message = self.wrong(&request, reply).to_string();
                io::Error::other(Refused { message, reply: reply.clone() })
            }
            other => {
                let said = format!("an answer that makes no sense: {}", short(&format!("{other:?}")));
                self.wrong(&request, &said)
            }
        }
    }

    /// Returns an error that names the node's address and the request.
    pub(super) fn wrong(&self, what: &str, problem: &dyn fmt::Display) -> io::Error {
        io::Error::other(format!("{}: {what}: {problem}", self.address()))
    }

    /// Whether the connection can still be used, because the last reply was read completely.
    pub(crate) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Whether this tool speaks TLS to the node.
    pub(super) fn has_tls(&mut self) -> io::Result<bool> {
        Ok(self.connection()?.has_tls())
    }

    fn connection(&mut self) -> io::Result<&mut Connection> {
        if self.origin != Origin::Live {
            return Err(self.wrong("not asked", &"it is known only from a saved text"));
        }
        if self.connection.is_none() {
            let (host, address) = (&self.host, self.address());
            let target = if host.contains(':') { format!("[{host}]:{}", self.port) } else { address.clone() };
            let mut connection =
                Connection::open_with(&target, self.access.patience, Tls::for_process().as_ref())
                    .map_err(|e| io::Error::new(e.kind(), format!("{address}: cannot connect: {e}")))?;
            if let Some(words) = self.access.login() {
                match connection.call(&words).map_err(|e| self.wrong("AUTH", &e))? {
                    Value::Status(s) if s == "OK" => {}
                    reply => return Err(self.unexpected(&["AUTH"], &reply)),
                }
            }
            self.connection = Some(connection);
        }
        self.connection.as_mut().ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected))
    }
}

/// An error about the error reply of a node. It keeps the reply for [`error_reply`].
#[derive(Debug)]
struct Refused {
    message: String,
    reply: String,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Refused {}

/// Returns the error reply of a node that caused this error, if there is one. An error that was
/// made from the message of another one has lost it.
pub(super) fn error_reply(error: &io::Error) -> Option<&str> {
    error.get_ref()?.downcast_ref::<Refused>().map(|refused| refused.reply.as_str())
}

/// Gives errors of the connection a clear message. At a timeout, the system only reports that the
/// operation would block.
fn patience(e: io::Error) -> io::Error {
    match e.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            io::Error::new(io::ErrorKind::TimedOut, "no reply in time")
        }
        io::ErrorKind::UnexpectedEof => io::Error::new(e.kind(), "the connection ended before the reply"),
        _ => e,
    }
}

/// Returns a request for an error message, without passwords and without all keys of a MIGRATE.
fn shown<A: AsRef<[u8]>>(words: &[A]) -> String {
    let word = |w: &A| String::from_utf8_lossy(w.as_ref()).into_owned();
    let has_data = matches!(words.first().map(word).as_deref(), Some("MIGRATE" | "RESTORE"));
    let kept = before_passwords(words).min(if has_data { 3 } else { 5 });
    let mut text = words.iter().take(kept).map(word).collect::<Vec<_>>().join(" ");
    if words.len() > kept {
        text.push_str(" ...");
    }
    short(&text)
}

/// Returns how many words of a request stand before the first one that may be a password.
pub(crate) fn before_passwords<A: AsRef<[u8]>>(words: &[A]) -> usize {
    let words: Vec<String> =
        words.iter().map(|w| String::from_utf8_lossy(w.as_ref()).to_lowercase()).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let up_to = |is_mark: fn(&&str) -> bool| words.iter().position(is_mark).map_or(words.len(), |at| at + 1);
    match words[..] {
        ["auth" | "hello" | "migrate", ..] => up_to(|word| matches!(*word, "auth" | "auth2")),
        ["config", "set", ..] => up_to(|word| word.ends_with("pass") || word.ends_with("auth")),
        ["acl", "setuser", _, ..] => 3,
        _ => words.len(),
    }
}

/// Shortens a long text, and replaces control characters, which could affect a terminal.
pub(crate) fn short(text: &str) -> String {
    let mut cut: String = text.chars().take(200).map(|c| if c.is_control() { '?' } else { c }).collect();
    if cut.len() < text.len() {
        cut.push_str("...");
    }
    cut
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_limit_holds_at_a_silent_node() -> io::Result<()> {
        let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
        let endless = Access { patience: Duration::from_secs(86_400), ..Access::default() };
        let mut peer = Peer::open("127.0.0.1", silent.local_addr()?.port(), &endless)?;
        let mut ping =
            || peer.within(Duration::from_millis(1), |it| it.call(&["PING"])).expect_err("no reply");
        assert!(ping().to_string().ends_with("no reply in time"));
        assert_eq!(ping().kind(), io::ErrorKind::NotConnected);
        Ok(())
    }

    #[test]
    fn an_error_keeps_the_reply_of_the_node() {
        let peer = Peer::unconnected("10.0.0.1", 7000, Origin::Live);
        let error = peer.unexpected(&["DUMP", "a: LOADING b"], &Value::Error("ERR unknown".into()));
        assert_eq!(error.to_string(), "10.0.0.1:7000: DUMP a: LOADING b: ERR unknown");
        assert_eq!(error_reply(&error), Some("ERR unknown"));
        assert_eq!(error_reply(&peer.unexpected(&["DUMP"], &Value::Int(1))), None);
        assert_eq!(error_reply(&peer.wrong("DUMP", &"ERR unknown")), None);
    }
}

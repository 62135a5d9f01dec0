//! A connection from an operator to a node. Every error names the node's address, the request and
//! the reply. A reply is accepted only if it has the form that belongs to the request.
//!
//! A healthy server closes connections too, for example idle ones. So a closed connection is opened
//! again, and a read whose reply was lost is repeated once. **A request that changes something is
//! never sent twice.** A request fails if the node has restarted since its last reply, or if a new
//! connection would lack [state](super::session) on which the request relies.

use std::fmt;
use std::io;
use std::time::Duration;

use super::ahead::Ahead;
use super::info::Info;
use super::limits::of_reply;
use super::session::{Session, is_repeatable};
use super::words::{beginning_of, shown};
use super::{Access, short};
use crate::admin::resp::{Connection, IN_DOUBT, SILENCE, Value, parse_address};
use crate::admin::{Error, Result, failed};

/// How long an open connection shows that its server runs. A machine that loses power closes none.
const SIGN_OF_LIFE: Duration = Duration::from_secs(1);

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
    /// Whether a request about its keys would [hang it](super::view), by its last view.
    pub(crate) shows_no_keys: bool,
    pub(crate) origin: Origin,
    access: Access,
    /// `None` after a failure, because the next data could belong to an earlier request.
    connection: Option<Connection>,
    session: Session,
    ahead: Ahead,
    /// Whether an earlier connection may have made writes, which WAIT on this one does not cover.
    pub(crate) has_earlier_writes: bool,
}

impl Clone for Peer {
    /// Returns a peer for the same node, which opens a connection of its own at its first request.
    fn clone(&self) -> Self {
        Self {
            known_as: self.known_as.clone(),
            shows_no_keys: self.shows_no_keys,
            access: self.access.clone(),
            ..Self::unconnected(&self.host, self.port, self.origin)
        }
    }
}

impl Peer {
    /// Like [`Self::open`], for an address `host:port`.
    pub(crate) fn at(address: &str, access: &Access) -> Result<Self> {
        let (host, port) = parse_address(address)?;
        Self::open(host, port, access)
    }

    /// Connects and logs in.
    ///
    /// # Errors
    /// When the connection or the login fails.
    pub fn open(host: &str, port: u16, access: &Access) -> Result<Self> {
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
            session: Session::default(),
            ahead: Ahead::default(),
            has_earlier_writes: false,
        }
    }

    /// Returns how this peer connects and logs in.
    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    /// Returns its address as `host:port`.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the numeric address of the node.
    ///
    /// # Errors
    /// When there is no connection any more.
    pub(crate) fn ip(&mut self) -> Result<String> {
        self.reopen_if_closed().map_err(|e| self.fail("its address", e))?;
        let peer = self.connection()?.peer();
        peer.map(|p| p.ip().to_string()).map_err(|e| self.wrong("its address", &e))
    }

    /// Returns the numeric address and the port at which other nodes reach the node.
    ///
    /// # Errors
    /// When the node does not name its address, and the connection is lost.
    pub(crate) fn for_nodes(&mut self) -> Result<(String, u16)> {
        match &self.known_as {
            Some(known) => Ok(known.clone()),
            None => Ok((self.ip()?, self.port)),
        }
    }

    /// Whether the connection was lost, for example because the node has ended.
    pub(crate) fn is_lost(&mut self) -> bool {
        self.connection.is_none() || self.call(&["PING"]).is_err()
    }

    /// Sends a request, and returns its reply. An error reply is returned as a value.
    ///
    /// # Errors
    /// When the connection fails, or the reply is invalid.
    pub fn call<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Result<Value> {
        Ok(self.exchange(&[words])?.pop().unwrap_or(Value::Nil))
    }

    /// Sends requests in one pipeline, and returns their replies.
    pub(crate) fn call_all<A: AsRef<[u8]>>(&mut self, requests: &[Vec<A>]) -> Result<Vec<Value>> {
        self.exchange(&Vec::from_iter(requests.iter().map(Vec::as_slice)))
    }

    fn exchange<A: AsRef<[u8]>>(&mut self, requests: &[&[A]]) -> Result<Vec<Value>> {
        self.connection()?;
        let replies = self.take_ahead(requests).and_then(|taken| match taken {
            Some(reply) => Ok(vec![reply]),
            None => self.send_now(requests),
        });
        // Callers take an error reply for a refusal, so this one counts as a lost reply.
        let doubt = replies.iter().flatten().find_map(|reply| match reply {
            Value::Error(text) if text.starts_with(IN_DOUBT) => Some(failed(text.clone())),
            _ => None,
        });
        doubt.map_or(replies, Err).map_err(|e| {
            let first = requests.iter().map(|words| shown(words)).find(|request| request != "ASKING");
            self.fail(first.as_deref().unwrap_or("ASKING"), e)
        })
    }

    /// Sends requests now whose replies [later calls](super::ahead) take.
    pub(crate) fn ask_ahead(&mut self, requests: &[Vec<&str>]) {
        // A closed connection is left to the call, which checks for a restart.
        if let Some(connection) = self.connection.as_mut().filter(|_| self.session.is_replaceable())
            && !connection.is_closed()
        {
            self.ahead.send(connection, requests);
        }
    }

    /// Whether the next call with these words takes a reply that was asked ahead.
    pub(crate) fn has_asked_ahead(&self, words: &[&str]) -> bool {
        self.ahead.has(words)
    }

    pub(crate) fn forget_ahead_but(&mut self, kept: &[&str]) {
        self.ahead.forget_but(kept);
    }

    /// Reads the replies that are outstanding, and returns the one to this request if it was sent ahead.
    fn take_ahead<A: AsRef<[u8]>>(&mut self, requests: &[&[A]]) -> Result<Option<Value>> {
        let changes = || !requests.iter().all(|words| is_repeatable(words));
        let only = if let [words] = requests { Some(*words) } else { None };
        if let Some(connection) = self.connection.as_mut().filter(|_| self.ahead.is_waiting()) {
            let was_sent = only.is_some_and(|words| self.ahead.awaits(words));
            match self.ahead.read(connection, &mut self.session).map_err(clarify) {
                Err(Error::Closed(_)) if !(was_sent && changes()) => self.reopen()?,
                read => read?,
            }
        }
        let reply = only.and_then(|words| self.ahead.take(words));
        if reply.is_none() && changes() {
            self.ahead.forget();
        }
        Ok(reply)
    }

    fn send_now<A: AsRef<[u8]>>(&mut self, requests: &[&[A]]) -> Result<Vec<Value>> {
        self.reopen_if_closed()?;
        match self.send_once(requests) {
            Err(Error::Closed(_)) if requests.iter().all(|words| is_repeatable(words)) => {
                self.reopen()?;
                self.send_once(requests)
            }
            replies => replies,
        }
    }

    /// Whether the node is not known to have only database 0.
    pub(crate) fn may_have_databases(&self) -> bool {
        !self.session.has_one_database
    }

    /// Returns the database that requests go to.
    pub(crate) fn database(&self) -> u32 {
        let number = self.session.settings.get("SELECT").and_then(|words| words.get(1));
        number.and_then(|text| std::str::from_utf8(text).ok()?.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn select(&mut self, database: u32) -> Result<()> {
        if database == self.database() {
            return Ok(());
        }
        self.ahead.forget();
        self.command(&["SELECT", &database.to_string()])
    }

    /// Like [`Self::select`], also after an error. A lost connection stays lost, so that the caller notices it.
    pub(crate) fn return_to(&mut self, database: u32) {
        if database != self.database() && (!self.is_connected() || self.select(database).is_err()) {
            self.disconnect();
            self.session.settings.insert("SELECT", vec!["SELECT".into(), database.to_string().into()]);
        }
    }

    fn send_once<A: AsRef<[u8]>>(&mut self, requests: &[&[A]]) -> Result<Vec<Value>> {
        let connection = self.connection()?;
        requests.iter().for_each(|words| connection.push(words));
        let limits = requests.iter().map(|words| of_reply(words));
        let replies = connection.flush().and_then(|()| connection.read_each(limits)).map_err(clarify)?;
        requests.iter().zip(&replies).for_each(|(words, reply)| self.session.record(words, reply));
        Ok(replies)
    }

    fn reopen_if_closed(&mut self) -> Result<()> {
        if self.connection.as_mut().is_some_and(Connection::is_closed) { self.reopen() } else { Ok(()) }
    }

    /// Replaces a closed connection, if that makes no difference to the caller.
    fn reopen(&mut self) -> Result<()> {
        let old = self.end_session();
        if !old.is_replaceable() {
            return Err(ended());
        }
        self.connection().map_err(|e| e.reworded(|why| format!("the connection ended ({why})")))?;
        if old.last_reply.is_none() {
            return Ok(());
        }
        // The caller acts on earlier replies. After a restart, a copy that they showed may be gone.
        let info = self.send_once(&[&Info::request(&["server"])])?;
        match info.iter().filter_map(Value::text).any(|info| old.suggests_restart(&info)) {
            true => Err(Error::Closed("the connection ended, and the node has just started".into())),
            false => Ok(()),
        }
    }

    /// Drops the connection. The next request opens a new one.
    pub(crate) fn disconnect(&mut self) {
        self.end_session();
    }

    /// Drops the connection, and returns its state.
    fn end_session(&mut self) -> Session {
        self.connection = None;
        self.ahead = Ahead::default();
        self.has_earlier_writes = true;
        self.session.end()
    }

    /// Drops a connection that has failed, and returns the error for this request.
    fn fail(&mut self, request: &str, error: Error) -> Error {
        self.disconnect();
        let error = match error {
            // A new connection has got this reply to its login, which callers must not take for theirs.
            Error::Reply(text, _) => Error::Failed(text),
            Error::Io(text, kind) => clarify(io::Error::new(kind, text)),
            other => other,
        };
        self.about(request, error)
    }

    /// Adds the node's address and the request to an error.
    pub(crate) fn about(&self, request: &str, error: Error) -> Error {
        error.reworded(|text| format!("{}: {request}: {text}", self.address()))
    }

    /// Returns the name of the node's present process, if INFO shows it. While the connection is in
    /// use, this needs no request.
    pub(crate) fn run_id(&mut self) -> Result<Option<String>> {
        let is_fresh = self.session.last_reply.is_some_and(|last| last.elapsed() < SIGN_OF_LIFE);
        // Unread replies would hide that the connection has ended.
        if !is_fresh
            || self.session.run_id.is_none()
            || self.ahead.is_waiting()
            || self.connection()?.is_closed()
        {
            self.call(&Info::request(&["server"]))?;
        }
        Ok(self.session.run_id.clone())
    }

    /// Like [`Self::run_id`], as far as the present connection has shown it.
    pub(crate) fn known_run_id(&self) -> Option<String> {
        self.session.run_id.clone()
    }

    /// Like [`Self::call`], for a request that may take longer than others by this duration.
    pub(crate) fn call_slow<A: AsRef<[u8]>>(&mut self, words: &[A], longer: Duration) -> Result<Value> {
        self.slowly(longer, |peer| peer.call(words))
    }

    /// Sends requests that may take longer than others by this duration.
    pub(crate) fn slowly<T>(
        &mut self,
        longer: Duration,
        ask: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.connection()?;
        self.within(self.access.patience.saturating_add(longer), ask)
    }

    /// Sends requests with this time limit for each reply. It fails at once if the last request
    /// has failed.
    pub(crate) fn within<T>(
        &mut self,
        limit: Duration,
        ask: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.connection.as_ref().ok_or_else(not_connected)?.set_patience(limit)?;
        // A connection that is reopened meanwhile gets the limit too.
        let usual = std::mem::replace(&mut self.access.patience, limit);
        let reply = ask(self);
        self.access.patience = usual;
        self.connection.as_ref().map_or(Ok(()), |it| it.set_patience(self.access.patience))?;
        reply
    }

    /// Reads the next message of a subscription.
    pub(crate) fn next_message(&mut self) -> Result<Value> {
        self.connection()?.read().map_err(|e| self.fail("SUBSCRIBE", clarify(e)))
    }

    /// Sends SYNC, and passes the pieces of the dump to `take`.
    pub(crate) fn dump(mut self, take: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> Result<()> {
        let connection = self.connection.take().ok_or_else(not_connected)?;
        connection.dump(take).map_err(|e| self.wrong("SYNC", &clarify(e)))
    }

    /// Sends a request after ASKING, and returns its reply.
    pub(crate) fn call_asking<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Result<Value> {
        let words = Vec::from_iter(words.iter().map(AsRef::as_ref));
        let mut replies = self.exchange(&[&[&b"ASKING"[..]], &words])?;
        match replies.first() {
            // The request has been redirected then, which would hide the cause.
            Some(asked) if asked.is_denied() => Err(self.unexpected(&["ASKING"], asked)),
            _ => Ok(replies.pop().unwrap_or(Value::Nil)),
        }
    }

    /// Sends a request that must be answered with OK.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn command<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Result<()> {
        let reply = self.call(words)?;
        self.is_ok(words, &reply)
    }

    /// Checks that the reply to a request is OK.
    ///
    /// # Errors
    /// The reply, if it is another one.
    pub(crate) fn is_ok<A: AsRef<[u8]>>(&self, words: &[A], reply: &Value) -> Result<()> {
        match reply {
            Value::Status(s) if s == "OK" => Ok(()),
            other => Err(self.unexpected(words, other)),
        }
    }

    /// Sends a request that must be answered with a text, and returns the text.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn text<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Result<String> {
        let reply = self.call(words)?;
        reply.text().ok_or_else(|| self.unexpected(words, &reply))
    }

    /// Sends a request that must be answered with a number that is not negative, and returns the
    /// number.
    ///
    /// # Errors
    /// When the answer is a different one.
    pub fn count<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Result<usize> {
        let reply = self.call(words)?;
        match reply {
            Value::Int(n) if n >= 0 => Ok(usize::try_from(n).unwrap_or(usize::MAX)),
            _ => Err(self.unexpected(words, &reply)),
        }
    }

    /// Returns an error about a reply that is an error or has the wrong form.
    pub(crate) fn unexpected<A: AsRef<[u8]>>(&self, words: &[A], reply: &Value) -> Error {
        let request = shown(words);
        match reply {
            Value::Error(reply) => self.about(&request, Error::Reply(reply.clone(), reply.clone())),
            other => {
                let said = format!("an answer that makes no sense: {}", short(&beginning_of(other)));
                self.wrong(&request, &said)
            }
        }
    }

    /// Returns an error that names the node's address and the request.
    pub(crate) fn wrong(&self, what: &str, problem: &dyn fmt::Display) -> Error {
        self.about(what, failed(problem))
    }

    /// Whether the connection can still be used, because the last reply was read completely.
    pub(crate) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Whether this tool speaks TLS to the node.
    pub(crate) fn has_tls(&mut self) -> Result<bool> {
        Ok(self.connection()?.has_tls())
    }

    fn connection(&mut self) -> Result<&mut Connection> {
        if self.origin != Origin::Live {
            return Err(self.wrong("not asked", &"it is known only from a saved text"));
        }
        if self.connection.is_none() {
            if self.session.is_bound {
                return Err(
                    self.wrong("not asked", &"the connection has ended, and a new one would lack its state")
                );
            }
            self.connection = Some(
                self.dial().or_else(|e| if matches!(e, Error::Closed(_)) { self.dial() } else { Err(e) })?,
            );
        }
        self.connection.as_mut().ok_or_else(not_connected)
    }

    /// Connects, logs in, and repeats the settings of the last connection.
    fn dial(&self) -> Result<Connection> {
        let address = self.address();
        let target =
            if self.host.contains(':') { format!("[{}]:{}", self.host, self.port) } else { address.clone() };
        let mut connection = self
            .access
            .connect(&target)
            .map_err(|e| Error::Io(format!("{address}: cannot connect: {e}"), e.kind()))?;
        if self.access.patience > SILENCE && self.access.lookout.of(&address).is_some() {
            connection.look_out(self.access.lookout.question(address), self.access.patience)?;
        }
        let login = self.access.login().map(|words| Vec::from_iter(words.into_iter().map(Vec::from)));
        for words in login.iter().chain(self.session.settings.values()) {
            let name = &words[..1];
            connection.push(words);
            let reply =
                connection.flush().and_then(|()| connection.read_within(of_reply(words))).map_err(clarify);
            self.is_ok(name, &reply.map_err(|e| self.about(&shown(name), e))?)?;
        }
        Ok(connection)
    }
}

/// Gives errors of the connection a clear message. At a timeout, the system only reports that the
/// operation would block.
fn clarify(e: io::Error) -> Error {
    use io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof, WouldBlock,
    };
    match e.kind() {
        WouldBlock | TimedOut => Error::Io("no reply in time".into(), TimedOut),
        UnexpectedEof | ConnectionReset | BrokenPipe => ended(),
        ConnectionAborted => Error::Closed(e.to_string()),
        _ => e.into(),
    }
}

fn not_connected() -> Error {
    io::Error::from(io::ErrorKind::NotConnected).into()
}

fn ended() -> Error {
    Error::Closed("the connection ended before the reply".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_limit_holds_at_a_silent_node() -> Result<()> {
        let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
        let endless = Access { patience: Duration::from_secs(86_400), ..Access::default() };
        let mut peer = Peer::open("127.0.0.1", silent.local_addr()?.port(), &endless)?;
        let mut ping =
            || peer.within(Duration::from_millis(1), |it| it.call(&["PING"])).expect_err("no reply");
        assert!(ping().to_string().ends_with("no reply in time"));
        assert!(matches!(ping(), Error::Io(_, io::ErrorKind::NotConnected)));
        Ok(())
    }

    #[test]
    fn an_error_keeps_the_reply_of_the_node() {
        let peer = Peer::unconnected("10.0.0.1", 7000, Origin::Live);
        let error = peer.unexpected(&["DUMP", "a: LOADING b"], &Value::Error("ERR unknown".into()));
        assert_eq!(error.to_string(), "10.0.0.1:7000: DUMP a: LOADING b: ERR unknown");
        assert_eq!(error.reply(), Some("ERR unknown"));
        assert_eq!(error.and_line("more").reply(), Some("ERR unknown"));
        assert_eq!(peer.unexpected(&["DUMP"], &Value::Int(1)).reply(), None);
        assert_eq!(peer.wrong("DUMP", &"ERR unknown").reply(), None);
    }
}

//! A small blocking RESP2 client. It has one connection, typed replies, and limits on the size of a
//! reply.

mod dump;
mod paced;
mod probe;

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use slotproof_node::net::BlockingConnection;

pub(crate) use paced::HasVanished;
use paced::Paced;
pub(crate) use paced::SILENCE;

/// The code of the error of a request that may or may not take effect.
pub(crate) const IN_DOUBT: &str = "INDOUBT";

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// `+...`
    Status(String),
    /// `-...`
    Error(String),
    /// `:...`
    Int(i64),
    /// `$...`
    Bulk(Vec<u8>),
    /// `$-1` or `*-1`
    Nil,
    /// `*...`
    Array(Vec<Value>),
}

impl Value {
    /// Returns the text of a status or a bulk string.
    pub fn text(&self) -> Option<String> {
        match self {
            Self::Status(s) => Some(s.clone()),
            Self::Bulk(b) => Some(String::from_utf8_lossy(b).into_owned()),
            _ => None,
        }
    }

    /// Whether the reply says that the user lacks a right.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Error(e) if e.starts_with("NOPERM"))
    }

    /// Whether the reply says that the server has no such command or subcommand.
    pub(crate) fn is_unknown(&self) -> bool {
        let starts = ["ERR unknown command", "ERR unknown subcommand", "ERR Unknown subcommand"];
        matches!(self, Self::Error(e) if starts.iter().any(|start| e.starts_with(start)))
    }

    /// Turns an error reply into an error, and returns any other reply.
    pub fn ok(self) -> io::Result<Self> {
        match self {
            Self::Error(e) => Err(io::Error::other(e)),
            other => Ok(other),
        }
    }
}

/// A connection to a server.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<Paced>,
    out: Vec<u8>,
    /// How many more bytes the current reply may take.
    left: usize,
    /// The limit of the current reply, in bytes.
    limit: usize,
    /// The address of a server that was dialled without TLS, until its first reply.
    unproven: Option<SocketAddr>,
}

/// Limits on the length of a line and of a bulk string, the depth of nested arrays, and the size of
/// a reply. Sizes are in bytes.
const MAX_LINE: usize = 64 << 10;
pub(crate) const MAX_BULK: usize = 512 << 20;
const MAX_DEPTH: usize = 16;
pub(crate) const MAX_REPLY: usize = 1 << 30;
/// Time limit for opening a connection.
pub(crate) const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// The memory that each element of a reply counts for, in addition to its text. On the wire an
/// element may have only four bytes.
const ELEMENT: usize = 64;

impl Connection {
    /// Connects to `address` (`host:port`). The host may be a name, or an IPv6 address in brackets.
    /// `patience` limits each read and each write.
    pub fn open(address: &str, patience: Duration) -> io::Result<Self> {
        let (socket, _) = dial(address, patience)?;
        Ok(Self { unproven: socket.peer_addr().ok(), ..Self::over(socket, patience)? })
    }

    /// Uses an open connection. A server can read requests from it with [`Self::read`]: each
    /// request is an array.
    pub fn over(stream: TcpStream, patience: Duration) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Self::new(BlockingConnection::plain(stream), patience)
    }

    pub(crate) fn new(connection: BlockingConnection, patience: Duration) -> io::Result<Self> {
        let stream = BufReader::with_capacity(64 << 10, Paced::new(connection));
        let it = Self { stream, out: Vec::new(), left: 0, limit: 0, unproven: None };
        it.set_patience(patience)?;
        Ok(it)
    }

    /// Answers a request with a status or an error.
    pub fn answer(&mut self, reply: &Value) -> io::Result<()> {
        match reply {
            Value::Error(text) => write!(self.out, "-{text}\r\n")?,
            other => write!(self.out, "+{}\r\n", other.text().unwrap_or_default())?,
        }
        self.flush()
    }

    /// Sets the time limit for each read and each write.
    pub fn set_patience(&self, patience: Duration) -> io::Result<()> {
        self.stream.get_ref().set_limit(patience)
    }

    /// Lets `has_vanished` end a wait before the time limit.
    pub(crate) fn look_out(&mut self, has_vanished: HasVanished, patience: Duration) -> io::Result<()> {
        self.stream.get_mut().lookout = Some(has_vanished);
        self.set_patience(patience)
    }

    /// Returns the address of the other side.
    pub(crate) fn peer(&self) -> io::Result<SocketAddr> {
        self.stream.get_ref().connection.socket().peer_addr()
    }

    /// Whether the connection has TLS.
    pub(crate) fn has_tls(&self) -> bool {
        self.stream.get_ref().connection.has_tls()
    }

    /// Whether the other side has closed the connection. This does not wait, and consumes no reply.
    pub(crate) fn is_closed(&mut self) -> bool {
        if self.stream.get_ref().connection.socket().set_nonblocking(true).is_err() {
            return true;
        }
        self.stream.get_mut().next_reply();
        let has_ended =
            self.stream.fill_buf().map_or_else(|e| e.kind() != io::ErrorKind::WouldBlock, <[u8]>::is_empty);
        self.stream.get_ref().connection.socket().set_nonblocking(false).is_err() || has_ended
    }

    /// Adds a request to the output, without sending it.
    pub fn push<A: AsRef<[u8]>>(&mut self, words: &[A]) {
        encode(&mut self.out, words);
    }

    /// Sends requests that [`encode`] has written.
    pub(crate) fn send_encoded(&mut self, requests: &[u8]) -> io::Result<()> {
        self.flush()?;
        self.stream.get_mut().write_all(requests)
    }

    /// Sends all requests that were added.
    pub fn flush(&mut self) -> io::Result<()> {
        self.stream.get_mut().write_all(&self.out)?;
        self.out.clear();
        Ok(())
    }

    /// Sends a request, and returns its reply. An error reply is returned as a value.
    pub fn call<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<Value> {
        self.push(words);
        self.flush()?;
        self.read()
    }

    /// Sends a request, and returns its reply. An error reply is returned as an error.
    pub fn ask<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<Value> {
        self.call(words)?.ok()
    }

    /// Reads the next reply.
    pub fn read(&mut self) -> io::Result<Value> {
        self.read_within(MAX_REPLY)
    }

    /// Like [`Self::read`]. A reply of more bytes than `limit` is refused before they are read.
    pub(crate) fn read_within(&mut self, limit: usize) -> io::Result<Value> {
        (self.left, self.limit) = (limit, limit);
        self.value(0)
    }

    /// Reads the next `n` replies. Together they may be as large as one reply of [`Self::read`].
    pub fn read_all(&mut self, n: usize) -> io::Result<Vec<Value>> {
        self.read_each(std::iter::repeat_n(MAX_REPLY, n))
    }

    /// Like [`Self::read_all`], with a reply for each of these limits.
    pub(crate) fn read_each(&mut self, limits: impl Iterator<Item = usize>) -> io::Result<Vec<Value>> {
        let mut shared = MAX_REPLY;
        limits
            .map(|limit| {
                let reply = self.read_within(limit.min(shared))?;
                shared -= self.limit - self.left;
                Ok(reply)
            })
            .collect()
    }

    fn value(&mut self, depth: usize) -> io::Result<Value> {
        if depth == 0 {
            self.stream.get_mut().next_reply();
        }
        let dialled = self.unproven.take();
        let line = self.line().map_err(|e| explain_end(e, dialled))?;
        self.spend(ELEMENT + line.len())?;
        let (kind, rest) = line.split_at_checked(1).ok_or_else(|| bad("an empty line"))?;
        let number = || rest.parse::<i64>().map_err(|_| bad("a bad number"));
        match kind {
            "+" => Ok(Value::Status(rest.to_string())),
            "-" => Ok(Value::Error(rest.to_string())),
            ":" => Ok(Value::Int(number()?)),
            "$" => match usize::try_from(number()?) {
                Err(_) => Ok(Value::Nil),
                Ok(len) if len > MAX_BULK => Err(too_long("a bulk", MAX_BULK)),
                Ok(len) => {
                    self.spend(len)?;
                    let mut bytes = Vec::new();
                    // A buffer that doubles could take twice the limit.
                    bytes.try_reserve_exact(len + 2)?;
                    (&mut self.stream).take(len as u64 + 2).read_to_end(&mut bytes)?;
                    if bytes.len() != len + 2 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                    if !bytes.ends_with(b"\r\n") {
                        return Err(bad("a bulk of another length than it said"));
                    }
                    bytes.truncate(len);
                    Ok(Value::Bulk(bytes))
                }
            },
            "*" if depth >= MAX_DEPTH => Err(bad("a reply nested too deep")),
            "*" => match usize::try_from(number()?) {
                Err(_) => Ok(Value::Nil),
                Ok(len) if len > self.left / ELEMENT => Err(too_long("a reply", self.limit)),
                Ok(len) => {
                    (0..len).map(|_| self.value(depth + 1)).collect::<io::Result<_>>().map(Value::Array)
                }
            },
            _ => Err(bad("a reply of an unknown kind")),
        }
    }

    fn spend(&mut self, bytes: usize) -> io::Result<()> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| too_long("a reply", self.limit))?;
        Ok(())
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        (&mut self.stream).take(MAX_LINE as u64).read_until(b'\n', &mut line)?;
        match line.strip_suffix(b"\r\n") {
            Some(text) => Ok(String::from_utf8_lossy(text).into_owned()),
            None if line.len() >= MAX_LINE => Err(bad("a line too long")),
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

/// Appends a request in RESP.
pub(crate) fn encode<A: AsRef<[u8]>>(out: &mut Vec<u8>, words: &[A]) {
    let _ = write!(out, "*{}\r\n", words.len());
    for word in words {
        let word = word.as_ref();
        let _ = write!(out, "${}\r\n", word.len());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// Returns the `name:value` lines of a reply such as INFO or CLUSTER INFO.
pub(crate) fn info_fields(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| line.trim_end().split_once(':'))
}

/// Returns the value of a field in a reply such as INFO or CLUSTER INFO.
pub fn info_field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    info_fields(text).find(|(field, _)| *field == name).map(|(_, value)| value)
}

/// Splits `host:port` into host and port. Removes the brackets of an IPv6 address.
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok().filter(|&p| p != 0)?;
    (!host.is_empty()).then_some((host, port))
}

/// Like [`split_address`], with an error for a text that is no address.
pub(crate) fn parse_address(address: &str) -> io::Result<(&str, u16)> {
    split_address(address)
        .ok_or_else(|| io::Error::other(format!("{address:?} is not an address: use host:port")))
}

/// Opens a socket to the first IP address of the host that accepts it. Also returns the host.
pub(crate) fn dial(address: &str, patience: Duration) -> io::Result<(TcpStream, &str)> {
    let (host, port) = parse_address(address)?;
    let mut last = io::Error::other(format!("{host:?} has no address"));
    for target in (host, port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&target, patience.min(CONNECT_LIMIT)) {
            Ok(socket) => return socket.set_nodelay(true).map(|()| (socket, host)),
            Err(e) => last = e,
        }
    }
    Err(last)
}

/// A server that expects TLS closes the connection after the first request. `dialled` is its address if
/// that may have happened.
fn explain_end(error: io::Error, dialled: Option<SocketAddr>) -> io::Error {
    let is_closed = matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
    match is_closed && dialled.is_some_and(probe::expects_tls) {
        true => io::Error::other("the server expects TLS: use --tls or rediss://"),
        false => error,
    }
}

fn bad(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the server sent {what}"))
}

fn too_long(what: &str, limit: usize) -> io::Error {
    let text = format!("the server sent {what} too long: the limit is {limit} bytes");
    io::Error::new(io::ErrorKind::FileTooLarge, text)
}

//! The client for other servers: it writes requests, and reads replies within limits.
//!
//! A reader such as [`line`] is a function of the bytes that have arrived. So a task and a blocked
//! thread use the same readers, and differ only in how they wait for more bytes.

use std::borrow::Cow;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use tokio::io::Interest;

use super::{BlockingConnection, Connection};
use crate::config::{Config, key};
use crate::resp::write_request;

/// The free space for each read of a task, in bytes.
const ROOM: usize = 64 * 1024;
/// The size of the pieces in which a blocked thread writes, in bytes.
const PIECE: usize = 64 * 1024;
/// The greatest length of the first line of a reply to [`Client::ask`], in bytes.
const MAX_HEAD: usize = 1024;

/// What a reader finds at the start of some bytes: a value and the number of its bytes, or `None` if
/// more bytes have to arrive first.
pub(crate) type Found<T> = io::Result<Option<(T, usize)>>;

/// Reads a line, and returns it without its end. The error `InvalidData` means that the line has more
/// than `max` bytes with its end.
pub(crate) fn line(bytes: &[u8], max: usize) -> Found<Vec<u8>> {
    match memchr::memchr(b'\n', &bytes[..bytes.len().min(max)]) {
        Some(end) => Ok(Some((bytes[..end].strip_suffix(b"\r").unwrap_or(&bytes[..end]).to_vec(), end + 1))),
        None if bytes.len() >= max => Err(ErrorKind::InvalidData.into()),
        None => Ok(None),
    }
}

/// Reads the content of a bulk string of at most `max` bytes, or the line of any other reply.
fn reply(bytes: &[u8], max: usize) -> Found<Vec<u8>> {
    let Some((head, start)) = line(bytes, MAX_HEAD)? else { return Ok(None) };
    let Some(digits) = head.strip_prefix(b"$") else { return Ok(Some((head, start))) };
    let len = str::from_utf8(digits).ok().and_then(|digits| digits.parse::<usize>().ok());
    let end = start + len.filter(|len| *len <= max).ok_or(ErrorKind::InvalidData)?;
    Ok((bytes.len() >= end + 2).then(|| (bytes[start..end].to_vec(), end + 2)))
}

/// The user and the password with which this node logs in at other nodes.
#[derive(Clone)]
pub(crate) struct Login {
    user: Vec<u8>,
    password: Vec<u8>,
}

impl Login {
    /// Reads `masteruser` and `masterauth`. Returns `None` without a password.
    pub(crate) fn new(config: &Config) -> Option<Self> {
        let [user, password] = [key::MASTERUSER, key::MASTERAUTH].map(|key| config.bytes(key).to_vec());
        (!password.is_empty()).then_some(Self { user, password })
    }

    /// Returns the words of the request AUTH.
    pub(crate) fn request(&self) -> Vec<&[u8]> {
        [&b"AUTH"[..], &self.user, &self.password].into_iter().filter(|word| !word.is_empty()).collect()
    }
}

/// A connection to a server, with the bytes that have been read and not used yet.
pub(crate) struct Client<C = Connection> {
    connection: C,
    /// The bytes that are not used yet begin at `start`.
    input: Vec<u8>,
    start: usize,
    /// The bytes of [`Client::offer`] that could not be sent yet.
    output: Vec<u8>,
}

impl<C> Client<C> {
    pub(crate) fn new(connection: C) -> Self {
        Self { connection, input: Vec::new(), start: 0, output: Vec::new() }
    }

    /// Returns the bytes that have been read and not used yet.
    pub(crate) fn rest(&self) -> &[u8] {
        &self.input[self.start..]
    }

    /// Marks the next `len` bytes as used.
    pub(crate) fn consume(&mut self, len: usize) {
        self.start += len;
    }

    /// Consumes the next `len` bytes, and returns them. If they fill most of the buffer, they keep it.
    pub(crate) fn split_off(&mut self, len: usize) -> Cow<'_, [u8]> {
        if self.start > 0 || len <= self.input.capacity() / 2 {
            self.start += len;
            return self.input[self.start - len..self.start].into();
        }
        let rest = self.input.split_off(len);
        std::mem::replace(&mut self.input, rest).into()
    }

    /// Puts bytes back that were read too far.
    pub(crate) fn put_back(&mut self, bytes: &[u8]) {
        self.input = [bytes, self.rest()].concat();
        self.start = 0;
    }

    /// Returns the value that `reader` finds in the bytes that have arrived, and consumes its bytes.
    pub(crate) fn take<T>(&mut self, reader: impl Fn(&[u8]) -> Found<T>) -> io::Result<Option<T>> {
        let Some((value, len)) = reader(self.rest())? else { return Ok(None) };
        self.consume(len);
        Ok(Some(value))
    }

    /// Frees the bytes that are used.
    fn compact(&mut self) {
        if self.start > 0 && (self.start == self.input.len() || self.start >= ROOM) {
            self.input.drain(..self.start);
            self.start = 0;
        }
        if self.input.is_empty() && self.input.capacity() > 16 * ROOM {
            // A long request has been handled, so its memory is not needed any more.
            self.input = Vec::new();
        }
    }
}

/// A task sets its own time limit around these functions.
impl Client {
    /// Sends a request, and returns the content of a bulk reply of at most `max` bytes. Of a status
    /// or an error it returns the line, which begins with `+` or `-`.
    pub(crate) async fn ask(&mut self, words: &[&[u8]], max: usize) -> io::Result<Vec<u8>> {
        self.send(words).await?;
        self.read(|bytes| reply(bytes, max)).await
    }

    /// Sends a request.
    pub(crate) async fn send(&mut self, words: &[&[u8]]) -> io::Result<()> {
        let mut bytes = Vec::new();
        write_request(&mut bytes, words.iter());
        self.write(&bytes).await
    }

    /// Sends all these bytes.
    pub(crate) async fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let written = poll_fn(|cx| self.connection.poll_write(cx, bytes)).await;
            bytes = &bytes[moved(written, ErrorKind::WriteZero)?..];
        }
        Ok(())
    }

    /// Sends as much as the server takes at once. While earlier bytes still wait, `bytes` are
    /// dropped, so that the buffer has a limit.
    pub(crate) fn offer(&mut self, bytes: &[u8]) {
        if self.output.is_empty() {
            self.output.extend_from_slice(bytes);
        }
        if let Ok(sent) = self.connection.try_write(&self.output) {
            self.output.drain(..sent);
        }
    }

    /// Sends as many of these bytes as the system takes at once, and returns their number.
    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.connection.try_write(bytes)
    }

    /// Reads the bytes that have arrived, and returns their number. That is 0 at the end.
    pub(crate) fn try_fill(&mut self) -> io::Result<usize> {
        self.compact();
        self.input.reserve(ROOM);
        self.connection.try_append(&mut self.input)
    }

    /// Waits until there is something to read, or with `writes` also until there is room to write.
    /// The next attempt to do so reports an error. [`Self::try_fill`] must have found nothing before.
    pub(crate) async fn ready(&self, writes: bool) {
        let interest = if writes { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        let _ = self.connection.socket.ready(interest).await;
    }

    /// Waits until `reader` finds a value.
    pub(crate) async fn read<T>(&mut self, reader: impl Fn(&[u8]) -> Found<T>) -> io::Result<T> {
        loop {
            if let Some(value) = self.take(&reader)? {
                return Ok(value);
            }
            if self.fill().await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Waits for more bytes, and returns their number. That is 0 at the end of the connection. No
    /// byte is lost if the future is dropped.
    pub(crate) async fn fill(&mut self) -> io::Result<usize> {
        self.compact();
        self.input.reserve(ROOM);
        poll_fn(|cx| self.connection.poll_append(cx, &mut self.input)).await
    }

    /// Like [`Self::fill`], but the buffer begins with the unused bytes, and grows only to `len` bytes.
    pub(crate) async fn fill_up_to(&mut self, len: usize) -> io::Result<usize> {
        self.input.drain(..std::mem::take(&mut self.start));
        self.input.reserve_exact(len.saturating_sub(self.input.len()));
        poll_fn(|cx| self.connection.poll_append(cx, &mut self.input)).await
    }
}

/// A time limit ends in the error `WouldBlock`, as that of a socket does.
impl Client<&mut BlockingConnection> {
    /// Like [`Client::ask`]. The request and the reply each have the time `limit`.
    pub(crate) fn ask_within(&mut self, words: &[&[u8]], max: usize, limit: Duration) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        write_request(&mut bytes, words.iter());
        self.write_within(&bytes, limit)?;
        self.read_within(limit, |bytes| reply(bytes, max))
    }

    /// Sends all these bytes. Each piece of 64 KiB has to leave within `limit`.
    pub(crate) fn write_within(&mut self, bytes: &[u8], limit: Duration) -> io::Result<()> {
        for mut piece in bytes.chunks(PIECE) {
            let begun = Instant::now();
            while !piece.is_empty() {
                piece =
                    &piece[moved(self.connection.write_within(piece, begun, limit), ErrorKind::WriteZero)?..];
            }
        }
        Ok(())
    }

    /// Waits until `reader` finds a value, which has to arrive whole within `limit`.
    pub(crate) fn read_within<T>(
        &mut self,
        limit: Duration,
        reader: impl Fn(&[u8]) -> Found<T>,
    ) -> io::Result<T> {
        let mut waits_since = None;
        loop {
            if let Some(value) = self.take(&reader)? {
                return Ok(value);
            }
            let begun = *waits_since.get_or_insert_with(Instant::now);
            self.compact();
            let mut piece = [0; 16 * 1024];
            let len = moved(self.connection.read_within(&mut piece, begun, limit), ErrorKind::UnexpectedEof)?;
            self.input.extend_from_slice(&piece[..len]);
        }
    }
}

/// Turns an interruption into 0 bytes, and the end of the connection into the error `end`.
fn moved(result: io::Result<usize>, end: ErrorKind) -> io::Result<usize> {
    match result {
        Ok(0) => Err(end.into()),
        Err(e) if e.kind() == ErrorKind::Interrupted => Ok(0),
        other => other,
    }
}

//! A client's connection, as the thread that runs commands sees it.

use std::io::{self, Read, Write};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};

use socket2::SockRef;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::handover::{Batch, Reader, Writer};
use super::parsed::ParsedRequests;
use crate::resp::{Limits, Parser, ProtocolError};

/// The bytes of a client's requests and replies.
#[derive(Debug)]
pub(crate) enum Stream {
    /// This thread owns the socket.
    Socket(TcpStream),
    /// Another thread owns the socket.
    Remote(Remote),
}

impl Stream {
    /// Reads into `buf`. At the end of the stream it reads nothing.
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Socket(socket) => Pin::new(socket).poll_read(cx, buf),
            Self::Remote(remote) => remote.poll_read(cx, buf).map(Ok),
        }
    }

    /// Returns what another thread has parsed, if the next request is in it. `unread` is the number
    /// of bytes that were read from the stream and do not belong to earlier requests.
    pub(crate) fn parsed(&mut self, unread: usize) -> Option<&mut ParsedRequests> {
        match self {
            Self::Socket(_) => None,
            Self::Remote(remote) => {
                let next = remote.position - unread as u64;
                remote.batch.parsed.skip_to(next).then_some(&mut remote.batch.parsed)
            }
        }
    }

    /// Does what [`Parser::parse`] does, without parsing what another thread has parsed. `input`
    /// has all unread bytes, see [`Stream::parsed`].
    pub(crate) fn parse(
        &mut self,
        parser: &mut Parser,
        input: &[u8],
        limits: &Limits,
    ) -> Result<Option<usize>, ProtocolError> {
        // The other thread does not know the narrower limits of a client that is not authenticated.
        let parsed = if limits.unauthenticated { None } else { self.parsed(input.len()) };
        match parsed.and_then(|parsed| parsed.take(parser, input.len())) {
            Some(len) => Ok(Some(len)),
            None => parser.parse(input, limits),
        }
    }

    /// Writes some of `bytes` and returns how many. Returns 0 if the client is gone.
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => Pin::new(socket).poll_write(cx, bytes),
            Self::Remote(remote) => remote.poll_write(cx, bytes).map(Ok),
        }
    }

    /// Writes some of `bytes` if that is possible without the task of the client.
    pub(crate) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Socket(socket) => socket.try_write(bytes),
            Self::Remote(_) => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    /// Reads what has arrived, without the task of the client. That task has to be woken later.
    /// Returns 0 at the end of the stream.
    pub(crate) fn read_now(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            // The runtime may not know yet that something has arrived.
            Self::Socket(socket) => (&*SockRef::from(&*socket)).read(buf),
            Self::Remote(remote) => {
                let mut buf = ReadBuf::new(buf);
                match remote.pass_on(&mut Context::from_waker(Waker::noop()), &mut buf) {
                    Poll::Ready(()) => Ok(buf.filled().len()),
                    Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
                }
            }
        }
    }

    /// Writes some of `bytes`, without the task of the client. That task has to be woken later.
    pub(crate) fn write_now(&mut self, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self {
            Self::Socket(socket) => match (&*SockRef::from(&*socket)).write(bytes) {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
                written => Poll::Ready(written),
            },
            Self::Remote(remote) => remote.poll_write(&mut Context::from_waker(Waker::noop()), bytes).map(Ok),
        }
    }

    /// Sets whether small pieces are sent at once (TCP_NODELAY). This has no effect on a socket of
    /// another thread.
    pub(crate) fn set_nodelay(&self, on: bool) {
        if let Self::Socket(socket) = self {
            // If this fails, it only costs a little time.
            let _ = socket.set_nodelay(on);
        }
    }

    /// Waits until the system has taken all bytes that were written.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Socket(_) => Poll::Ready(()),
            Self::Remote(remote) => remote.replies.poll_done(cx),
        }
    }
}

/// A client whose socket belongs to another thread.
#[derive(Debug)]
pub(crate) struct Remote {
    requests: Reader,
    replies: Writer,
    /// Requests that the other thread has read, and how many bytes of them have been passed on.
    batch: Batch,
    passed: usize,
    /// How many bytes have been passed on since the client connected.
    position: u64,
    /// Whether there was no room for the last write.
    is_full: bool,
}

impl Remote {
    pub(super) fn new(requests: Reader, replies: Writer) -> Self {
        Self { requests, replies, batch: Batch::default(), passed: 0, position: 0, is_full: false }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<()> {
        // A client that always has more requests must not occupy this thread.
        ready!(pin!(tokio::task::consume_budget()).poll(cx));
        self.pass_on(cx, buf)
    }

    fn pass_on(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<()> {
        if self.passed == self.batch.bytes.len() {
            self.passed = 0;
            if !ready!(self.requests.poll_take(cx, &mut self.batch)) {
                // The end of the stream is reported only after the other thread has sent the
                // replies, or has given up.
                return if self.is_full { Poll::Pending } else { self.replies.poll_done(cx) };
            }
        }
        let rest = &self.batch.bytes[self.passed..];
        let n = rest.len().min(buf.remaining());
        buf.put_slice(&rest[..n]);
        self.passed += n;
        self.position += n as u64;
        Poll::Ready(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<usize> {
        let room = self.replies.poll_room(cx);
        self.is_full = room.is_pending();
        let n = ready!(room).unwrap_or(0).min(bytes.len());
        if n > 0 {
            self.replies.write(&bytes[..n]);
        }
        Poll::Ready(n)
    }
}

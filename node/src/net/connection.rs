//! A connection that tasks read and write, with or without TLS.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::tls::{HANDSHAKE_LIMIT, Session};

/// A socket, and its TLS if it has any. After a write that could not go on, the next one must begin with
/// the same bytes (see [`Session`]).
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) socket: TcpStream,
    pub(crate) tls: Option<Box<Session>>,
}

impl Connection {
    /// Completes the handshake of TLS. Reads and writes do that too, but then a write may take bytes from
    /// the socket for which a reader waits.
    pub(crate) fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(tls) = &mut self.tls else { return Poll::Ready(Ok(())) };
        polled(tls.handshake(&mut Access::Polled(&mut self.socket, cx)))
    }

    /// Reads into `buf`. At the end of the connection it reads nothing.
    #[inline]
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Some(tls) = &mut self.tls else { return Pin::new(&mut self.socket).poll_read(cx, buf) };
        let read = tls.read(&mut Access::Polled(&mut self.socket, cx), buf.initialize_unfilled());
        polled(read).map_ok(|len| buf.advance(len))
    }

    /// Adds bytes to `input`, and returns their number. That is 0 at the end of the connection.
    pub(crate) fn poll_append(
        &mut self,
        cx: &mut Context<'_>,
        input: &mut Vec<u8>,
    ) -> Poll<io::Result<usize>> {
        let Some(tls) = &mut self.tls else { return pin!(self.socket.read_buf(input)).poll(cx) };
        polled(tls.append(&mut Access::Polled(&mut self.socket, cx), input))
    }

    /// Writes some of `bytes`, and returns their number.
    #[inline]
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(tls) = &mut self.tls else { return Pin::new(&mut self.socket).poll_write(cx, bytes) };
        polled(tls.write(&mut Access::Polled(&mut self.socket, cx), bytes))
    }

    /// Like [`Self::poll_append`], with the error `WouldBlock` in place of a wait.
    pub(crate) fn try_append(&mut self, input: &mut Vec<u8>) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.try_read_buf(input) };
        tls.append(&mut Access::Tried(&self.socket), input)
    }

    /// Like [`Self::poll_write`], with the error `WouldBlock` in place of a wait.
    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.try_write(bytes) };
        tls.write(&mut Access::Tried(&self.socket), bytes)
    }

    /// Reads without waiting, even if the runtime does not know yet that bytes have arrived.
    pub(crate) fn read_now(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let mut socket = Access::Direct(&self.socket);
        let Some(tls) = &mut self.tls else { return socket.read(buf) };
        tls.read(&mut socket, buf)
    }

    /// Writes without waiting, even if the runtime does not know yet that there is room.
    pub(crate) fn write_now(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut socket = Access::Direct(&self.socket);
        let Some(tls) = &mut self.tls else { return socket.write(bytes) };
        tls.write(&mut socket, bytes)
    }

    /// Announces the end of the connection in TLS. Some clients report an error without that.
    pub(crate) fn close(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.close(&mut Access::Direct(&self.socket));
        }
    }
}

/// Polls a handshake until it ends, or until its time is over.
pub(crate) async fn handshake(poll: impl FnMut(&mut Context<'_>) -> Poll<io::Result<()>>) -> io::Result<()> {
    tokio::time::timeout(HANDSHAKE_LIMIT, poll_fn(poll)).await.unwrap_or_else(|_| {
        let text = format!("the TLS handshake took more than {} seconds", HANDSHAKE_LIMIT.as_secs());
        Err(io::Error::new(ErrorKind::TimedOut, text))
    })
}

/// Turns the error `WouldBlock` into `Pending`.
pub(crate) fn polled<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(e) if e.kind() == ErrorKind::WouldBlock => Poll::Pending,
        other => Poll::Ready(other),
    }
}

fn unpolled<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(ErrorKind::WouldBlock.into()),
    }
}

/// The ways to use a socket without waiting.
enum Access<'a, 'b> {
    /// After `WouldBlock`, the task is woken when it can go on.
    Polled(&'a mut TcpStream, &'a mut Context<'b>),
    /// The system is asked only if the runtime knows that the socket is ready.
    Tried(&'a TcpStream),
    /// The system is asked in any case.
    Direct(&'a TcpStream),
}

impl Read for Access<'_, '_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Polled(socket, cx) => {
                let mut buf = ReadBuf::new(buf);
                unpolled(Pin::new(&mut **socket).poll_read(cx, &mut buf)).map(|()| buf.filled().len())
            }
            Self::Tried(socket) => socket.try_read(buf),
            Self::Direct(socket) => (&*SockRef::from(*socket)).read(buf),
        }
    }
}

impl Write for Access<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Polled(socket, cx) => unpolled(Pin::new(&mut **socket).poll_write(cx, bytes)),
            Self::Tried(socket) => socket.try_write(bytes),
            Self::Direct(socket) => (&*SockRef::from(*socket)).write(bytes),
        }
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        if let [one] = pieces {
            // This system call is the cheaper one.
            return self.write(one);
        }
        match self {
            Self::Polled(socket, cx) => unpolled(Pin::new(&mut **socket).poll_write_vectored(cx, pieces)),
            Self::Tried(socket) => socket.try_write_vectored(pieces),
            Self::Direct(socket) => (&*SockRef::from(*socket)).write_vectored(pieces),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

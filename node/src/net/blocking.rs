//! A connection on which a thread waits, with or without TLS.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::tls::{Connector, Session};

/// A blocking socket, and its TLS if it has any. [`Read`] and [`Write`] keep to the time limits of the
/// socket. After an error the connection must not be used any more.
#[derive(Debug)]
pub struct BlockingConnection {
    pub(super) socket: TcpStream,
    pub(super) tls: Option<Box<Session>>,
}

impl BlockingConnection {
    /// Uses a socket without TLS.
    pub fn plain(socket: TcpStream) -> Self {
        Self { socket, tls: None }
    }

    /// Starts TLS on a socket that is connected to `host`. This changes the time limits of the socket.
    ///
    /// # Errors
    /// When the handshake fails, or takes longer than `limit`.
    pub fn with_tls(
        socket: TcpStream,
        connector: &Connector,
        host: &str,
        limit: Duration,
    ) -> io::Result<Self> {
        let mut tls = connector.session(host)?;
        tls.handshake(&mut Within { socket: &socket, begun: Instant::now(), limit })?;
        Ok(Self { socket, tls: Some(tls) })
    }

    /// Returns the socket, for its addresses and options.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Whether the connection has TLS.
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Reads some bytes. The error is `WouldBlock` when `limit` has passed since `begun`.
    pub(super) fn read_within(
        &mut self,
        buf: &mut [u8],
        begun: Instant,
        limit: Duration,
    ) -> io::Result<usize> {
        let mut socket = Within { socket: &self.socket, begun, limit };
        let Some(tls) = &mut self.tls else { return socket.read(buf) };
        tls.read(&mut socket, buf)
    }

    /// Writes some bytes. The error is `WouldBlock` when `limit` has passed since `begun`.
    pub(super) fn write_within(
        &mut self,
        bytes: &[u8],
        begun: Instant,
        limit: Duration,
    ) -> io::Result<usize> {
        let mut socket = Within { socket: &self.socket, begun, limit };
        let Some(tls) = &mut self.tls else { return socket.write(bytes) };
        tls.write(&mut socket, bytes)
    }
}

impl Read for BlockingConnection {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.read(buf) };
        tls.read(&mut self.socket, buf)
    }
}

impl Write for BlockingConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.write(bytes) };
        tls.write(&mut self.socket, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for BlockingConnection {
    fn drop(&mut self) {
        // OpenSSL logs an error if a connection ends without notice.
        if let Some(tls) = &mut self.tls
            && self.socket.set_nonblocking(true).is_ok()
        {
            tls.close(&mut self.socket);
        }
    }
}

/// A socket with one time limit for all its reads and writes. TLS may need many for one of its own.
struct Within<'a> {
    socket: &'a TcpStream,
    begun: Instant,
    limit: Duration,
}

impl Within<'_> {
    /// Returns the rest of the time, or an error if it is over.
    fn left(&self) -> io::Result<Option<Duration>> {
        let left = self.limit.checked_sub(self.begun.elapsed()).filter(|left| !left.is_zero());
        Ok(Some(left.ok_or(ErrorKind::WouldBlock)?))
    }
}

impl Read for Within<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        loop {
            self.socket.set_read_timeout(self.left()?)?;
            match self.socket.read(buf) {
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }
}

impl Write for Within<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(self.left()?)?;
        self.socket.write(bytes)
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        self.socket.set_write_timeout(self.left()?)?;
        self.socket.write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

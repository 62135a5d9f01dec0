//! A client's connection with or without TLS, as the thread that runs commands sees it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncWrite, ReadBuf};

use super::Stream;
use super::parsed::ParsedRequests;
use crate::net::{Connection, NewSocket, polled};
use crate::resp::{Limits, Parser, ProtocolError};

/// The bytes of a client's requests and replies. The methods are those of [`Stream`].
#[derive(Debug)]
pub(crate) enum ClientStream {
    /// This thread has nothing to decrypt: there is no TLS, or another thread does it.
    Clear(Stream),
    /// This thread owns a connection with TLS.
    Tls(Connection),
}

impl ClientStream {
    /// Returns the socket, if this thread owns it and there is no TLS.
    pub(crate) fn plain_socket(&mut self) -> Option<&mut NewSocket> {
        match self {
            Self::Clear(Stream::Socket(socket)) => Some(socket),
            Self::Clear(Stream::Remote(_)) | Self::Tls(_) => None,
        }
    }

    /// Completes the handshake of TLS, if there is one.
    pub(crate) fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Clear(_) => Poll::Ready(Ok(())),
            Self::Tls(connection) => connection.poll_handshake(cx),
        }
    }

    #[inline]
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Clear(stream) => stream.poll_read(cx, buf),
            Self::Tls(connection) => connection.poll_read(cx, buf),
        }
    }

    #[inline]
    pub(crate) fn parsed(&mut self, unread: usize) -> Option<&mut ParsedRequests> {
        match self {
            Self::Clear(stream) => stream.parsed(unread),
            Self::Tls(_) => None,
        }
    }

    #[inline]
    pub(crate) fn parse(
        &mut self,
        parser: &mut Parser,
        input: &[u8],
        limits: &Limits,
    ) -> Result<Option<usize>, ProtocolError> {
        match self {
            Self::Clear(stream) => stream.parse(parser, input, limits),
            Self::Tls(_) => parser.parse(input, limits),
        }
    }

    /// Writes from the first piece, which must exist. Only a plain socket also takes the others.
    #[inline]
    pub(crate) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Clear(Stream::Socket(socket)) if pieces.len() > 1 => {
                Pin::new(socket).poll_write_vectored(cx, pieces)
            }
            Self::Clear(stream) => stream.poll_write(cx, &pieces[0]),
            Self::Tls(connection) => connection.poll_write(cx, &pieces[0]),
        }
    }

    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Clear(stream) => stream.try_write(bytes),
            Self::Tls(connection) => connection.try_write(bytes),
        }
    }

    pub(crate) fn read_now(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Clear(stream) => stream.read_now(buf),
            Self::Tls(connection) => connection.read_now(buf),
        }
    }

    pub(crate) fn write_now(&mut self, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self {
            Self::Clear(stream) => stream.write_now(bytes),
            Self::Tls(connection) => polled(connection.write_now(bytes)),
        }
    }

    pub(crate) fn set_nodelay(&self, on: bool) {
        match self {
            Self::Clear(stream) => stream.set_nodelay(on),
            // If this fails, it only costs a little time.
            Self::Tls(connection) => drop(connection.socket.set_nodelay(on)),
        }
    }

    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Clear(stream) => stream.poll_flush(cx),
            Self::Tls(_) => Poll::Ready(()),
        }
    }

    /// Announces the end of the connection in TLS.
    pub(crate) fn close(&mut self) {
        if let Self::Tls(connection) = self {
            connection.close();
        }
    }
}

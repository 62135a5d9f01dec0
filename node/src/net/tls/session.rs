//! Encrypts and decrypts the bytes of one connection.
//!
//! Each call gets the socket as an argument, and passes its error `WouldBlock` on.
//!
//! **A write counts only when the socket has taken all of it**, as without TLS. So no caller has to
//! flush. After `WouldBlock`, the next write must begin with the same bytes, which are encrypted already.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use super::errors::{TlsError, explain, is_tls_error, tls_error};

/// The most bytes that one call reads from the socket, or encrypts.
const PIECE: usize = 64 * 1024;

thread_local! {
    /// The buffer for encrypted bytes. rustls itself would ask the system for 4 KiB at a time.
    static ARRIVED: RefCell<Vec<u8>> = RefCell::new(vec![0; PIECE]);
}

/// The state of TLS on one connection.
#[derive(Debug)]
pub(crate) struct Session {
    tls: rustls::Connection,
    /// Decrypted bytes for which the last read had no room.
    unread: VecDeque<u8>,
    /// The bytes of a write that the socket has not taken completely.
    unfinished: Vec<u8>,
    /// Whether the peer has sent its last byte.
    has_ended: bool,
    /// Why nothing more can be decrypted.
    failure: Option<TlsError>,
    /// The file of the certificate that this side shows, for errors.
    own_file: Option<Arc<str>>,
}

// A session changes only through `&mut`. What it shares with others is behind locks.
impl UnwindSafe for Session {}
impl RefUnwindSafe for Session {}

impl Session {
    pub(super) fn new(mut tls: rustls::Connection, own_file: Option<Arc<str>>) -> Box<Self> {
        // `write` passes on one piece at a time.
        tls.set_buffer_limit(None);
        Box::new(Self {
            tls,
            unread: VecDeque::new(),
            unfinished: Vec::new(),
            has_ended: false,
            failure: None,
            own_file,
        })
    }

    /// Completes the handshake.
    pub(crate) fn handshake(&mut self, socket: &mut (impl Read + Write)) -> io::Result<()> {
        while self.tls.is_handshaking() {
            if self.has_ended {
                let text = "the connection ended during the TLS handshake";
                return Err(io::Error::new(ErrorKind::UnexpectedEof, text));
            }
            self.flush(socket)?;
            self.receive(socket, &mut [])?;
            if !self.tls.is_handshaking() {
                // The peer's time limit runs until it has the last message. An error shows in the next call.
                let _ = self.send(socket);
            }
        }
        Ok(())
    }

    /// Reads into `buf`, and returns the number of bytes. That is 0 at the end of the connection.
    /// The end need not be announced, because each protocol here shows where its messages end.
    pub(crate) fn read(&mut self, socket: &mut (impl Read + Write), buf: &mut [u8]) -> io::Result<usize> {
        self.handshake(socket)?;
        while self.unread.is_empty() && !self.has_ended {
            if let len @ 1.. = self.receive(socket, buf)? {
                return Ok(len);
            }
        }
        let len = self.unread.read(buf)?;
        if self.unread.is_empty() {
            self.unread = VecDeque::new();
        }
        Ok(len)
    }

    /// Like [`Self::read`], but adds the bytes to `input`.
    pub(crate) fn append(
        &mut self,
        socket: &mut (impl Read + Write),
        input: &mut Vec<u8>,
    ) -> io::Result<usize> {
        self.handshake(socket)?;
        while self.unread.is_empty() && !self.has_ended {
            self.receive(socket, &mut [])?;
        }
        let arrived = Vec::from(std::mem::take(&mut self.unread));
        input.extend_from_slice(&arrived);
        Ok(arrived.len())
    }

    /// Writes some of `bytes`, and returns their number.
    pub(crate) fn write(&mut self, socket: &mut (impl Read + Write), bytes: &[u8]) -> io::Result<usize> {
        self.handshake(socket)?;
        if !self.unfinished.is_empty() {
            return self.finish_write(socket, bytes);
        }
        let piece = &bytes[..bytes.len().min(PIECE)];
        self.tls.writer().write_all(piece)?;
        self.flush(socket).inspect_err(|_| self.unfinished = piece.to_vec())?;
        Ok(piece.len())
    }

    fn finish_write(&mut self, socket: &mut (impl Read + Write), bytes: &[u8]) -> io::Result<usize> {
        let len = bytes.len().min(self.unfinished.len());
        if bytes[..len] != self.unfinished[..len] {
            return Err(tls_error("the output has changed after it was encrypted".into()));
        }
        self.flush(socket)?;
        self.unfinished = self.unfinished.split_off(len);
        Ok(len)
    }

    /// Tells the peer that the connection ends, if the socket takes that.
    pub(crate) fn close(&mut self, socket: &mut impl Write) {
        if !self.tls.is_handshaking() {
            self.tls.send_close_notify();
            let _ = self.send(socket);
        }
    }

    /// Like [`Self::send`]. A peer that has closed the connection may have said why.
    fn flush(&mut self, socket: &mut (impl Read + Write)) -> io::Result<()> {
        self.send(socket).map_err(|e| match e.kind() {
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => {
                self.receive(socket, &mut []).err().filter(is_tls_error).unwrap_or(e)
            }
            _ => e,
        })
    }

    /// Sends all bytes that are encrypted.
    fn send(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.tls.wants_write() {
            match self.tls.write_tls(socket) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(e) if e.kind() != ErrorKind::Interrupted => return Err(e),
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads from the socket once, and decrypts. Returns how many bytes are in `buf` then. The
    /// others are added to `unread`.
    fn receive(&mut self, socket: &mut (impl Read + Write), buf: &mut [u8]) -> io::Result<usize> {
        if let Some(why) = &self.failure {
            return Err(why.clone().into());
        }
        if self.unfinished.is_empty() {
            // The peer may wait for a message of TLS itself. An error shows in the read.
            let _ = self.send(socket);
        }
        ARRIVED.with_borrow_mut(|arrived| {
            let len = socket.read(arrived)?;
            self.has_ended |= len == 0;
            let (mut rest, mut filled) = (&arrived[..len], 0);
            while !rest.is_empty() && !self.has_ended {
                self.tls.read_tls(&mut rest)?;
                let state = match self.tls.process_new_packets() {
                    Ok(state) => state,
                    Err(e) => {
                        // An alert tells the peer what is wrong.
                        let _ = self.send(socket);
                        return self.fail(explain(&e, &arrived[..len], self.own_file.as_deref()), filled);
                    }
                };
                self.has_ended = state.peer_has_closed();
                filled += self.take(state.plaintext_bytes_to_read(), &mut buf[filled..])?;
            }
            // rustls shrinks its buffer after a long record only when it reads again.
            let _ = self.tls.read_tls(&mut NothingYet);
            Ok(filled)
        })
    }

    /// Holds an error back until the bytes before it are read. Redis 8.8 sends an invalid record after a dump.
    fn fail(&mut self, error: io::Error, filled: usize) -> io::Result<usize> {
        let _ = io::copy(&mut self.tls.reader(), &mut self.unread);
        self.failure = error.get_ref().and_then(|inner| inner.downcast_ref()).cloned();
        if filled == 0 && self.unread.is_empty() { Err(error) } else { Ok(filled) }
    }

    /// Takes `len` decrypted bytes from rustls, and returns how many of them are in `buf`.
    fn take(&mut self, len: usize, buf: &mut [u8]) -> io::Result<usize> {
        let (mut reader, fits) = (self.tls.reader(), len.min(buf.len()));
        reader.read_exact(&mut buf[..fits])?;
        if fits < len {
            let mut rest = vec![0; len - fits];
            reader.read_exact(&mut rest)?;
            self.unread.extend(&rest);
        }
        Ok(fits)
    }
}

/// A socket at which nothing has arrived.
struct NothingYet;

impl Read for NothingYet {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

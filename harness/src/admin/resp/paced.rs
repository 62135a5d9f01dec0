//! Ends a reply that arrives too slowly. A time limit on each read alone would let a server hold its
//! client for ever, by sending one byte at a time.
//!
//! It also ends the wait for a server that is known to have vanished, which closes no connection.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use slotproof_node::net::BlockingConnection;

/// The least speed of a reply, in bytes a second.
const MIN_SPEED: u64 = 16 << 10;

/// How long a server may be silent between two calls of a [`HasVanished`].
pub(crate) const SILENCE: Duration = Duration::from_secs(1);

/// Returns whether the server has vanished, after it has been silent for some time.
pub(crate) type HasVanished = Box<dyn Fn(Duration) -> bool + Send + Sync>;

/// A socket that measures the speed of the current reply.
pub(super) struct Paced {
    pub(super) connection: BlockingConnection,
    /// When the first bytes of the reply were read, and how many bytes were read since.
    reply: Option<(Instant, u64)>,
    /// The time limit for each read and each write.
    limit: Mutex<Duration>,
    pub(super) lookout: Option<HasVanished>,
}

impl fmt::Debug for Paced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.connection.fmt(f)
    }
}

impl Paced {
    pub(super) fn new(connection: BlockingConnection) -> Self {
        Self { connection, reply: None, limit: Mutex::default(), lookout: None }
    }

    fn limit(&self) -> Duration {
        *self.limit.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_limit(&self, limit: Duration) -> io::Result<()> {
        *self.limit.lock().unwrap_or_else(PoisonError::into_inner) = limit;
        let step = Some(if self.lookout.is_some() { limit.min(SILENCE) } else { limit });
        self.connection.socket().set_read_timeout(step)?;
        self.connection.socket().set_write_timeout(step)
    }

    /// Repeats a read or a write until the time limit, unless the server has vanished.
    fn patiently(
        &mut self,
        mut step: impl FnMut(&mut BlockingConnection) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let Some(has_vanished) = &self.lookout else { return step(&mut self.connection) };
        let begun = Instant::now();
        loop {
            let (tried, result) = (Instant::now(), step(&mut self.connection));
            let kind = result.as_ref().err().map(io::Error::kind);
            // A socket that does not block gives the same error at once.
            let is_silent = matches!(kind, Some(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut))
                && tried.elapsed() > SILENCE / 2;
            if !is_silent || begun.elapsed() >= self.limit() || has_vanished(begun.elapsed()) {
                return result;
            }
        }
    }

    /// Starts to measure the next reply. The wait for its first bytes does not count.
    pub(super) fn next_reply(&mut self) {
        self.reply = None;
    }
}

impl Read for Paced {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some((begun, bytes)) = self.reply {
            // A reply may be late by twice the time limit of a read.
            let late = begun.elapsed().saturating_sub(Duration::from_secs(bytes / MIN_SPEED));
            if late / 2 > self.limit() {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the server sent a reply too slowly"));
            }
        }
        let read = loop {
            match self.patiently(|it| it.read(buffer)) {
                // The process was stopped and continued.
                Err(e) if e.kind() == io::ErrorKind::Interrupted => self.next_reply(),
                read => break read?,
            }
        };
        self.reply.get_or_insert_with(|| (Instant::now(), 0)).1 += read as u64;
        Ok(read)
    }
}

impl Write for Paced {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.patiently(|it| it.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.connection.flush()
    }
}

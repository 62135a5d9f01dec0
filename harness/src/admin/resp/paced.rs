//! Ends a reply that arrives too slowly. A time limit on each read alone would let a server hold its
//! client for ever, by sending one byte at a time.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use slotproof_node::net::BlockingConnection;

/// The least speed of a reply, in bytes a second.
const MIN_SPEED: u64 = 16 << 10;

/// A socket that measures the speed of the current reply.
#[derive(Debug)]
pub(super) struct Paced {
    pub(super) connection: BlockingConnection,
    /// When the first bytes of the reply were read, and how many bytes were read since.
    reply: Option<(Instant, u64)>,
}

impl Paced {
    pub(super) fn new(connection: BlockingConnection) -> Self {
        Self { connection, reply: None }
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
            if self.connection.socket().read_timeout()?.is_some_and(|limit| late / 2 > limit) {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the server sent a reply too slowly"));
            }
        }
        let read = loop {
            match self.connection.read(buffer) {
                // The process was stopped and continued.
                Err(e) if e.kind() == io::ErrorKind::Interrupted => self.next_reply(),
                read => break read?,
            }
        };
        self.reply.get_or_insert_with(|| (Instant::now(), 0)).1 += read as u64;
        Ok(read)
    }
}

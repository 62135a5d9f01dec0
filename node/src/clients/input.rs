//! The buffer for the requests of one client.

use std::cell::RefCell;
use std::io;
use std::task::{Context, Poll, ready};

use tokio::io::ReadBuf;

use crate::engine::Session;
use crate::io_threads::ClientStream;

/// The size of the buffer for reading, in bytes. It grows only for larger requests.
const READ_CHUNK: usize = 64 * 1024;
/// An input buffer that is larger than this shrinks when it can, in bytes.
const KEPT_INPUT: usize = READ_CHUNK;

thread_local! {
    /// The buffer that idle connections share for reading. Most of them have no buffer of their
    /// own.
    static SPARE: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Bytes that are read and not executed yet: `data[start..end]`.
#[derive(Default)]
pub(super) struct Input {
    data: Vec<u8>,
    start: usize,
    end: usize,
}

impl Input {
    pub(super) fn unread(&self) -> &[u8] {
        &self.data[self.start..self.end]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Forgets the bytes of a request that has run.
    pub(super) fn consume(&mut self, len: usize) {
        self.start += len;
    }

    /// Reads from a stream, and returns the number of bytes. That is 0 at its end.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut ClientStream,
    ) -> Poll<io::Result<usize>> {
        self.make_room();
        let mut buf = ReadBuf::new(&mut self.data[self.end..]);
        ready!(stream.poll_read(cx, &mut buf))?;
        self.end += buf.filled().len();
        Poll::Ready(Ok(buf.filled().len()))
    }

    /// Makes room for reading. A small buffer is replaced by the shared one, which has the size of
    /// a whole chunk. A full buffer grows.
    fn make_room(&mut self) {
        if self.data.len() < READ_CHUNK {
            let mut room = SPARE.take();
            room.resize(READ_CHUNK, 0);
            let kept = self.end - self.start;
            room[..kept].copy_from_slice(&self.data[self.start..self.end]);
            *self = Self { data: room, start: 0, end: kept };
        }
        if self.end == self.data.len() {
            self.move_to_front();
        }
        if self.end == self.data.len() {
            // The buffer grows with the bytes that have arrived, and not with the length that a
            // request announces.
            self.data.resize(self.data.len() * 2, 0);
        }
    }

    /// Adds bytes that have been read elsewhere.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.data.truncate(self.end);
        self.data.extend_from_slice(bytes);
        self.end = self.data.len();
    }

    /// Updates the sizes by which the client's memory is counted and shown.
    pub(super) fn update_sizes(&self, session: &mut Session) {
        session.queued_input = self.end - self.start;
        session.input_room = self.data.len() - session.queued_input;
    }

    fn move_to_front(&mut self) {
        self.data.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
    }

    /// Forgets requests that have run. A buffer that has grown for one of them shrinks when the
    /// rest does not need it.
    pub(super) fn release_spare(&mut self) {
        let kept = self.end - self.start;
        if kept == 0 {
            (self.start, self.end) = (0, 0);
        }
        if self.data.len() > KEPT_INPUT && kept <= KEPT_INPUT / 2 {
            self.move_to_front();
            self.data.truncate(KEPT_INPUT);
            self.data.shrink_to_fit();
        }
    }

    /// Gives the buffer back for other connections, because nothing has arrived. The beginning of a
    /// request moves to a buffer of its own size, since its rest may never arrive.
    pub(super) fn give_back(&mut self) {
        let kept = self.end - self.start;
        // A buffer that has grown is not copied with each piece of its request.
        let is_needed = kept >= READ_CHUNK && kept > self.data.len() / 8;
        let is_own = self.data.len() < READ_CHUNK && (kept > 0 || self.data.is_empty());
        if is_own || is_needed {
            return;
        }
        let own = self.data[self.start..self.end].to_vec();
        let given = std::mem::replace(self, Self { data: own, start: 0, end: kept }).data;
        if given.len() == READ_CHUNK {
            SPARE.set(given);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Input {
        /// Lets bytes arrive as far as there is room. Returns how many did.
        fn arrive(&mut self, bytes: usize) -> usize {
            self.make_room();
            let n = bytes.min(self.data.len() - self.end);
            self.data[self.end..][..n].fill(b'x');
            self.end += n;
            n
        }

        fn run(&mut self, bytes: usize) {
            self.start += bytes;
            self.release_spare();
        }
    }

    #[test]
    fn a_request_that_came_split_leaves_no_small_buffer() {
        let mut input = Input::default();
        for kept in [3, 1000, READ_CHUNK / 8] {
            assert_eq!(input.arrive(kept), kept);
            input.give_back();
            assert_eq!((input.data.len(), input.end - input.start), (kept, kept), "set aside");
            // The rest of the request and the next ones arrive, but the last one is never complete.
            for _ in 0..5 {
                let n = input.arrive(READ_CHUNK - kept);
                assert_eq!(n, READ_CHUNK - kept, "a whole chunk at once");
                input.run(n);
            }
            input.run(kept);
            input.give_back();
            assert_eq!(input.data.capacity(), 0);
        }
    }

    #[test]
    fn a_grown_buffer_shrinks_while_more_comes() {
        let mut input = Input::default();
        let mut arrived = 0;
        while arrived < 1_000_000 {
            arrived += input.arrive(1_000_000 - arrived);
        }
        assert_eq!(input.data.len(), 16 * READ_CHUNK);
        input.release_spare();
        assert_eq!(input.data.len(), 16 * READ_CHUNK, "it is needed");
        input.run(arrived - 10);
        assert_eq!((input.data.len(), input.start, input.end), (READ_CHUNK, 0, 10));
        assert!(input.data.capacity() < 2 * READ_CHUNK);
        // No buffer is left, after a large request or a small one.
        input.run(10);
        input.give_back();
        assert_eq!(input.data.capacity(), 0);
        assert_eq!(input.arrive(READ_CHUNK / 2), READ_CHUNK / 2);
        input.give_back();
        assert_eq!(input.data.len(), READ_CHUNK / 2, "it keeps no more than has arrived");
        input.run(READ_CHUNK / 2);
        input.give_back();
        assert_eq!(input.data.capacity(), 0);
    }
}

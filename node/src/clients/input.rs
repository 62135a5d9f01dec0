//! The buffer for the requests of one client.

use std::cell::RefCell;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncReadExt, ReadBuf};

use super::long_argument::LongArgument;
use crate::engine::Session;
use crate::io_threads::ClientStream;
use crate::resp::{Args, Parser};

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
    /// An argument of the first request that is not in `data`.
    long: Option<Box<LongArgument>>,
}

impl Input {
    pub(super) fn unread(&self) -> &[u8] {
        &self.data[self.start..self.end]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Returns the arguments of the complete request of `len` bytes, and its long argument if it has one.
    #[inline]
    pub(super) fn request<'a>(&'a mut self, parser: &'a Parser, len: usize) -> (Args<'a>, Option<&'a [u8]>) {
        let request = &self.data[self.start..self.start + len];
        match self.long.as_mut().map(|long| long.join(parser, request)) {
            Some((args, long)) => (args, Some(long)),
            None => (parser.args(request), None),
        }
    }

    /// Forgets the bytes of a request that has run. Returns its long argument.
    #[inline]
    pub(super) fn consume(&mut self, len: usize) -> Option<Vec<u8>> {
        self.start += len;
        self.long.take().map(|long| long.into_bytes())
    }

    /// Prepares for the rest of the first request, which the parser has found incomplete.
    pub(super) fn await_rest(&mut self, parser: &mut Parser) {
        if self.long.is_none() {
            self.long = LongArgument::begin(parser, self.unread()).map(Box::new);
            self.feed_long();
        }
    }

    /// Moves the bytes that belong to the long argument there.
    fn feed_long(&mut self) {
        if let Some(long) = self.long.as_mut().filter(|long| long.missing() > 0) {
            let from = self.start + long.offset;
            let taken = long.add(&self.data[from..self.end]);
            self.data.copy_within(from + taken..self.end, from);
            self.end -= taken;
        }
    }

    /// Reads from a stream, and returns the number of bytes. That is 0 at its end.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut ClientStream,
    ) -> Poll<io::Result<usize>> {
        if let Some(long) = self.long.as_mut().filter(|long| long.missing() > 0)
            && let Some(socket) = stream.plain_socket()
        {
            // The last read also gets the end of the request, which saves a system call.
            let len = ready!(pin!(socket.read_buf(long.room(1))).poll(cx))?;
            let surplus = long.take_surplus();
            if !surplus.is_empty() {
                self.give_back();
                self.add(surplus);
            }
            return Poll::Ready(Ok(len));
        }
        self.make_room();
        let mut buf = ReadBuf::new(&mut self.data[self.end..]);
        ready!(stream.poll_read(cx, &mut buf))?;
        let len = buf.filled().len();
        self.end += len;
        self.feed_long();
        Poll::Ready(Ok(len))
    }

    /// Makes room for reading. A small buffer is replaced by the shared one, which has the size of
    /// a whole chunk. A full buffer grows.
    fn make_room(&mut self) {
        if self.data.len() < READ_CHUNK {
            let mut room = SPARE.take();
            room.resize(READ_CHUNK, 0);
            let kept = self.end - self.start;
            room[..kept].copy_from_slice(&self.data[self.start..self.end]);
            (self.data, self.start, self.end) = (room, 0, kept);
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
    pub(super) fn add(&mut self, bytes: Vec<u8>) {
        if self.data.is_empty() {
            self.data = bytes;
        } else {
            self.data.truncate(self.end);
            self.data.extend(bytes);
        }
        self.end = self.data.len();
        self.feed_long();
    }

    /// Updates the sizes by which the client's memory is counted and shown.
    pub(super) fn update_sizes(&self, session: &mut Session) {
        let (long, long_room) = self.long.as_ref().map_or((0, 0), |long| long.sizes());
        session.queued_input = self.unread().len() + long;
        session.input_room = self.data.len() - self.unread().len() + long_room;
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
            // The allocator keeps a freed buffer for the next large request. If the buffer shrank, its pages
            // would go back to the system.
            self.data = self.data[..KEPT_INPUT].to_vec();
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
        let given = std::mem::replace(&mut self.data, own);
        (self.start, self.end) = (0, kept);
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
    fn a_long_argument_arrives_wherever_its_request_is_split() {
        let value: Vec<u8> = (0..200_000).map(|i| (i % 251) as u8).collect();
        let (words, mut request) = ([&b"SET"[..], b"k", &value, b"EX", b"9"], Vec::new());
        crate::resp::write_request(&mut request, words.iter());
        let limits = crate::resp::Limits { max_bulk: i64::MAX, unauthenticated: false };
        for split in request.len() - 25..request.len() {
            let (mut input, mut parser) = (Input::default(), Parser::default());
            for piece in [&request[..40], &request[40..50_000], &request[50_000..split]] {
                input.add(piece.to_vec());
                assert_eq!(parser.parse(input.unread(), &limits), Ok(None));
                input.await_rest(&mut parser);
                input.give_back();
            }
            input.add([&request[split..], b"PING"].concat());
            let len = parser.parse(input.unread(), &limits).ok().flatten().expect("a request");
            // A postponed request is taken twice.
            (0..2).for_each(|_| assert!(input.request(&parser, len).0.iter().eq(words)));
            assert_eq!((input.consume(len).as_ref(), input.unread()), (Some(&value), &b"PING"[..]));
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

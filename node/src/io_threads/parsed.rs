//! Requests that are parsed by the thread that reads them.
//!
//! The thread that runs commands gets all bytes too, and applies all rules for clients. It parses a
//! request itself if the request is not here. Inline requests, malformed ones, and requests that did
//! not arrive at once are never here.

use std::collections::VecDeque;
use std::ops::Range;

use crate::data::HashedKey;
use crate::resp::{Limits, Parser};

/// Whatever these limits refuse is refused for every client.
const WIDEST: Limits = Limits { max_bulk: i64::MAX, unauthenticated: false };

/// The longest beginning of a line that is kept until its end arrives, in bytes.
const LONGEST_REST: usize = 1024;

/// Requests of one client that are parsed and did not run yet.
#[derive(Debug, Default)]
pub(crate) struct ParsedRequests {
    requests: VecDeque<Request>,
    /// Where the arguments of all these requests begin and end, in bytes from the start of the
    /// request.
    args: VecDeque<[u16; 2]>,
}

#[derive(Debug)]
struct Request {
    /// Where it begins in the stream of the client, in bytes.
    position: u64,
    key: HashedKey,
    len: u16,
    args: u16,
}

impl ParsedRequests {
    /// Adds the next request. Leaves out a long one: no limit for authenticated clients is so low
    /// that it refuses one of the others.
    pub(super) fn add(&mut self, position: u64, len: usize, args: &[Range<usize>], key: HashedKey) {
        let Ok(len) = u16::try_from(len) else { return };
        self.args.extend(args.iter().map(|arg| [arg.start as u16, arg.end as u16]));
        self.requests.push_back(Request { position, key, len, args: args.len() as u16 });
    }

    /// Moves the requests of `next` to the end.
    pub(super) fn append(&mut self, next: &mut Self) {
        self.requests.append(&mut next.requests);
        self.args.append(&mut next.args);
    }

    pub(super) fn clear(&mut self) {
        self.requests.clear();
        self.args.clear();
    }

    /// Drops the requests before a position in the stream. Returns whether a request at this
    /// position is left.
    pub(super) fn skip_to(&mut self, position: u64) -> bool {
        while let Some(request) = self.requests.front() {
            if request.position >= position {
                return request.position == position;
            }
            self.args.drain(..usize::from(request.args));
            self.requests.pop_front();
        }
        false
    }

    /// Returns the first argument of each request, which is the key for most commands.
    pub(crate) fn keys(&self) -> impl Iterator<Item = HashedKey> {
        self.requests.iter().map(|request| request.key)
    }

    /// Moves the first request to `parser` and returns its length, if that is at most `available`.
    pub(super) fn take(&mut self, parser: &mut Parser, available: usize) -> Option<usize> {
        let request = self.requests.front()?;
        let (len, args) = (usize::from(request.len), usize::from(request.args));
        if len > available {
            return None;
        }
        self.requests.pop_front();
        parser.adopt(len, self.args.drain(..args).map(|[start, end]| usize::from(start)..usize::from(end)));
        Some(len)
    }
}

/// Finds the requests in the stream of one client.
#[derive(Debug, Default)]
pub(super) struct Finder {
    parser: Parser,
    /// How many bytes have arrived.
    arrived: u64,
    /// The beginning of a line. The parser needs it again when more bytes arrive.
    rest: Vec<u8>,
    /// Whether the next byte belongs to a request that has begun.
    is_within: bool,
    /// Whether the rest of the stream is left to the thread that runs commands.
    has_given_up: bool,
}

impl Finder {
    /// Adds the requests that lie in `bytes` as a whole to `found`. `bytes` are the next ones of
    /// the stream.
    pub(super) fn find(&mut self, bytes: &[u8], found: &mut ParsedRequests) {
        if self.has_given_up {
            return;
        }
        self.arrived += bytes.len() as u64;
        let joined: Vec<u8>;
        let mut input = bytes;
        if !self.rest.is_empty() {
            joined = [self.rest.as_slice(), bytes].concat();
            input = &joined;
        }
        let is_malformed = loop {
            match self.parser.parse(input, &WIDEST) {
                Ok(Some(len)) => {
                    let args = self.parser.ranges();
                    if !self.is_within && !args.is_empty() {
                        let key = args.get(1).map_or(b"".as_slice(), |key| &input[key.clone()]);
                        found.add(self.arrived - input.len() as u64, len, args, HashedKey::new(key));
                    }
                    self.parser.next();
                    self.is_within = false;
                    input = &input[len..];
                }
                Ok(None) => break false,
                Err(_) => break true,
            }
        };
        self.is_within |= !input.is_empty();
        let rest = &input[self.parser.forget(input)..];
        self.parser.release_spare();
        self.has_given_up = is_malformed || rest.len() > LONGEST_REST;
        self.rest = if self.has_given_up { Vec::new() } else { rest.to_vec() };
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};

    use tokio::io::ReadBuf;

    use super::super::ROOM;
    use super::super::handover::{WakeUps, pipe};
    use super::super::stream::{Remote, Stream};
    use super::*;
    use crate::resp::{ProtocolError, write_request};

    #[test]
    fn requests_are_found_if_they_arrive_at_once() {
        let get: &[u8] = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n";
        let mut set = Vec::new();
        write_request(&mut set, [b"SET".as_slice(), b"a", &[b'x'; 3 * ROOM], b"GET"].into_iter());
        let (mut sent, mut starts) = (Vec::new(), Vec::new());
        for part in [get, b"get 'a'\r\n", get, &set, get, b"*0\r\n", get, &set, &set, get, get] {
            if part == get {
                starts.push(sent.len());
            }
            sent.extend_from_slice(part);
        }
        for size in [1, 7, 20, 25, 100, 1000, ROOM] {
            let (mut finder, mut found) = (Finder::default(), ParsedRequests::default());
            sent.chunks(size).for_each(|bytes| finder.find(bytes, &mut found));
            let positions: Vec<usize> = found.requests.iter().map(|r| r.position as usize).collect();
            let arrives_at_once = |start: &usize| start / size == (start + get.len() - 1) / size;
            let expected: Vec<usize> = starts.iter().copied().filter(arrives_at_once).collect();
            assert_eq!(positions, expected, "{size} bytes at once");
            assert!(found.keys().all(|key| key == HashedKey::new(b"a")));
        }
    }

    #[test]
    fn little_is_kept_of_a_request_that_does_not_end() {
        let (mut finder, mut found) = (Finder::default(), ParsedRequests::default());
        finder.find(b"*2\r\n$100000000\r\n", &mut found);
        (0..1000).for_each(|_| finder.find(&[b'x'; 1000], &mut found));
        assert_eq!((finder.rest.len(), finder.has_given_up), (0, false));
        let mut finder = Finder::default();
        (0..1000).for_each(|_| finder.find(&[b'x'; 1000], &mut found));
        assert_eq!((finder.rest.len(), finder.has_given_up), (0, true));
        assert!(found.requests.is_empty());
    }

    /// What the thread that runs commands has read, and the requests that it has run.
    #[derive(Default)]
    struct Runner {
        input: Vec<u8>,
        parser: Parser,
        requests: Vec<Vec<Vec<u8>>>,
        error: Option<ProtocolError>,
    }

    impl Runner {
        /// Runs all requests that are complete. The client authenticates itself with the request
        /// number `login`.
        fn run(
            &mut self,
            login: usize,
            mut parse: impl FnMut(&mut Parser, &[u8], &Limits) -> Result<Option<usize>, ProtocolError>,
        ) {
            while self.error.is_none() {
                let limits = Limits { max_bulk: 1 << 20, unauthenticated: self.requests.len() < login };
                match parse(&mut self.parser, &self.input, &limits) {
                    Ok(None) => return,
                    Ok(Some(len)) => {
                        let args = self.parser.args(&self.input);
                        self.requests.push(args.iter().map(<[u8]>::to_vec).collect());
                        self.parser.next();
                        self.input.drain(..len);
                    }
                    Err(e) => self.error = Some(e),
                }
            }
        }
    }

    /// Runs what a client has sent. Another thread reads and parses it first. `sizes` says how many
    /// bytes the threads read at once.
    fn run_with_two_threads(sent: &[u8], sizes: &[u16], login: usize) -> Runner {
        let wake_ups = Arc::<WakeUps>::default();
        let (requests, request_reader) = pipe(ROOM, &wake_ups, &wake_ups);
        let (reply_writer, _replies) = pipe(ROOM, &wake_ups, &wake_ups);
        let mut stream = Stream::Remote(Remote::new(request_reader, reply_writer));
        let (mut finder, mut parsed) = (Finder::default(), ParsedRequests::default());
        let mut sizes = sizes.iter().cycle().map(|size| usize::from(*size) + 1);
        let mut size = || sizes.next().unwrap_or(ROOM);
        let mut cx = Context::from_waker(Waker::noop());
        let (mut rest, mut runner) = (sent, Runner::default());
        loop {
            // The pipe gets more than once what the other end takes together.
            for _ in 0..2 {
                if let Poll::Ready(Some(room)) = requests.poll_room(&cx)
                    && !rest.is_empty()
                {
                    let (bytes, later) = rest.split_at(size().min(room).min(rest.len()));
                    finder.find(bytes, &mut parsed);
                    requests.write_parsed(bytes, &mut parsed);
                    rest = later;
                }
            }
            let mut buffer = vec![0; size()];
            let mut buffer = ReadBuf::new(&mut buffer);
            let has_read = stream.poll_read(&mut cx, &mut buffer).is_ready();
            runner.input.extend_from_slice(buffer.filled());
            runner.run(login, |parser, input, limits| stream.parse(parser, input, limits));
            if runner.error.is_some() || rest.is_empty() && !has_read {
                return runner;
            }
        }
    }

    /// Returns a stream of arrays, a few inline requests and empty ones, and sometimes other bytes.
    fn stream_of(parts: &[(u8, Vec<Vec<u8>>)]) -> Vec<u8> {
        let mut sent = Vec::new();
        for (kind, args) in parts {
            match kind % 16 {
                1 => sent.extend(b"set k 'v w'\r\n"),
                2 => sent.extend(b"*0\r\n\r\n"),
                3 => write_request(&mut sent, [[b'x'; 3 * ROOM].as_slice(), b"", b"y"].into_iter()),
                4 => args.iter().for_each(|arg| sent.extend(arg)),
                _ => write_request(&mut sent, args.iter()),
            }
        }
        sent
    }

    crate::seeded::quickcheck! {
        #[ignore = "slow"]
        fn requests_do_not_depend_on_the_thread_that_parses(
            parts: Vec<(u8, Vec<Vec<u8>>)>,
            sizes: Vec<u16>,
            login: u8
        ) -> bool {
            // The first requests are so short that every client may send them.
            let sent = [b"*1\r\n$4\r\nAUTH\r\n".repeat(2), stream_of(&parts)].concat();
            let login = usize::from(login % 4);
            let mut alone = Runner { input: sent.clone(), ..Runner::default() };
            alone.run(login, Parser::parse);
            let both = run_with_two_threads(&sent, &sizes, login);
            assert_eq!(both.requests, alone.requests);
            both.error == alone.error
        }
    }
}

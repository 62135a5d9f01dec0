//! An incremental parser for requests: RESP arrays and inline commands (networking.c
//! `processMultibulkBuffer`, `processInlineBuffer`).
//!
//! The parser remembers its position, so that a request which arrives in many parts is read only
//! once. It reserves no memory for an announced length: memory grows with the bytes that have
//! arrived.

use std::fmt;
use std::ops::{Index, Range};

use super::number::parse_i64;
use super::split_quoted;

/// The longest inline request, and the longest line that announces a length, in bytes.
const MAX_LINE: usize = 64 * 1024;
/// The limits for a client that has not authenticated yet: the number of arguments, and the length
/// of each in bytes.
const MAX_ARGS_UNAUTHENTICATED: i64 = 10;
const MAX_BULK_UNAUTHENTICATED: i64 = 16384;

/// The limits of a request.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The largest bulk string in bytes (`proto-max-bulk-len`).
    pub max_bulk: i64,
    /// Whether the client still has to authenticate itself.
    pub unauthenticated: bool,
}

/// The error of a malformed request. The connection is closed after this error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolError(String);

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Protocol error: {}", self.0)
    }
}

impl std::error::Error for ProtocolError {}

fn error<T>(text: &str) -> Result<T, ProtocolError> {
    Err(ProtocolError(text.to_owned()))
}

/// The arguments of a request. The first one is the name of the command. Copies are cheap.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    bytes: &'a [u8],
    ranges: &'a [Range<usize>],
}

impl<'a> Args<'a> {
    /// Returns the arguments that are these ranges of `bytes`.
    pub(crate) fn new(bytes: &'a [u8], ranges: &'a [Range<usize>]) -> Self {
        Self { bytes, ranges }
    }

    /// Returns the number of arguments, including the name of the command.
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Returns whether there are no arguments. Commands always have their name as an argument.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Returns an argument, or `None` after the last one.
    #[inline]
    pub fn get(&self, i: usize) -> Option<&'a [u8]> {
        self.ranges.get(i).map(|r| &self.bytes[r.clone()])
    }

    /// Returns the arguments from `first` on.
    pub fn from(&self, first: usize) -> Args<'a> {
        Args { bytes: self.bytes, ranges: self.ranges.get(first..).unwrap_or(&[]) }
    }

    /// Returns at most `count` arguments from `first` on.
    pub fn slice(&self, first: usize, count: usize) -> Args<'a> {
        let from = self.from(first);
        Args { bytes: self.bytes, ranges: &from.ranges[..count.min(from.ranges.len())] }
    }

    /// Returns all arguments in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone + use<'a> {
        let bytes = self.bytes;
        self.ranges.iter().map(move |r| &bytes[r.clone()])
    }

    /// Returns whether argument `i` is this word, in upper or lower case.
    pub fn is(&self, i: usize, word: &str) -> bool {
        self.get(i).is_some_and(|a| a.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Returns a copy that does not depend on the read buffer.
    pub fn to_owned(&self) -> OwnedArgs {
        OwnedArgs::new(self.iter())
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];

    /// # Panics
    /// If there is no such argument. The number of arguments is checked before a command runs.
    #[inline]
    fn index(&self, i: usize) -> &[u8] {
        &self.bytes[self.ranges[i].clone()]
    }
}

impl fmt::Debug for Args<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(String::from_utf8_lossy)).finish()
    }
}

/// Arguments that own their bytes, for example those of a queued command in a transaction.
#[derive(Clone, Debug, Default)]
pub struct OwnedArgs {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
}

impl OwnedArgs {
    /// Creates a request from these arguments.
    pub fn new<A: AsRef<[u8]>>(args: impl IntoIterator<Item = A>) -> Self {
        let mut owned = Self::default();
        for arg in args {
            owned.push(|bytes| bytes.extend_from_slice(arg.as_ref()));
        }
        owned
    }

    /// Adds an argument, which `write` appends to the bytes.
    pub(crate) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.ranges.push(start..self.bytes.len());
    }

    /// Removes all arguments, but keeps their memory for others.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.ranges.clear();
    }

    /// Returns the arguments.
    pub fn args(&self) -> Args<'_> {
        Args { bytes: &self.bytes, ranges: &self.ranges }
    }

    /// Returns the memory of the arguments in bytes.
    pub(crate) fn size(&self) -> usize {
        self.bytes.capacity() + self.ranges.capacity() * size_of::<Range<usize>>()
    }
}

/// A request as [`write_request`] writes it, whose arguments can still be read.
#[derive(Debug)]
pub(crate) struct EncodedRequest(OwnedArgs);

impl EncodedRequest {
    pub(crate) fn new<A: AsRef<[u8]>>(args: &[A]) -> Self {
        let mut bytes = Vec::with_capacity(request_len(args.iter()));
        write_head(&mut bytes, b'*', args.len());
        let ranges = args.iter().map(|arg| write_bulk(&mut bytes, arg.as_ref())).collect();
        Self(OwnedArgs { bytes, ranges })
    }

    pub(crate) fn args(&self) -> Args<'_> {
        self.0.args()
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0.bytes
    }
}

/// The parser of one connection. Each call gets all bytes from the start of the current request.
#[derive(Debug, Default)]
pub struct Parser {
    /// The offset where parsing continues, from the start of the request.
    pos: usize,
    /// The number of arguments that are still missing. It is 0 between requests.
    missing: usize,
    /// The length of the argument that is being read, if it is known.
    bulk: Option<usize>,
    ranges: Vec<Range<usize>>,
    /// The unquoted arguments of an inline request.
    inline: Option<Vec<u8>>,
}

impl Parser {
    /// Continues with `input`. Returns the length of the request when it is complete.
    /// [`Parser::args`] then returns its arguments, until [`Parser::next`] is called. A request
    /// without arguments is skipped without a reply.
    #[inline]
    pub fn parse(&mut self, input: &[u8], limits: &Limits) -> Result<Option<usize>, ProtocolError> {
        if self.pos == 0 && self.missing == 0 && self.parse_short(input, limits) {
            return Ok(Some(self.pos));
        }
        self.parse_any(input, limits)
    }

    /// Reads the start of a request as far as its lengths are below 100, so that no limit applies. Returns
    /// whether the request is complete. Otherwise [`Self::parse_any`] continues.
    fn parse_short(&mut self, input: &[u8], limits: &Limits) -> bool {
        let (Some(b'*'), Some((mut missing, line))) = (input.first(), small_length(input)) else {
            return false;
        };
        if limits.unauthenticated || limits.max_bulk < 100 {
            return false;
        }
        let mut rest = &input[line..];
        while missing > 0
            && let (Some(b'$'), Some((len, line))) = (rest.first(), small_length(rest))
            && let Some(next) = rest.get(line + usize::from(len) + 2..)
        {
            let start = input.len() - rest.len() + line;
            self.ranges.push(start..start + usize::from(len));
            (rest, missing) = (next, missing - 1);
        }
        (self.pos, self.missing) = (input.len() - rest.len(), missing.into());
        missing == 0
    }

    fn parse_any(&mut self, input: &[u8], limits: &Limits) -> Result<Option<usize>, ProtocolError> {
        if self.missing == 0 {
            match input.first() {
                None => return Ok(None),
                Some(b'*') => match self.array_head(input, limits)? {
                    None => return Ok(None),
                    Some(0) => return Ok(Some(self.pos)),
                    Some(n) => self.missing = n,
                },
                Some(_) => return self.inline(input),
            }
        }
        while self.missing > 0 {
            let len = match self.bulk {
                Some(len) => len,
                None => match self.bulk_head(input, limits)? {
                    None => return Ok(None),
                    Some(len) => *self.bulk.insert(len),
                },
            };
            if input.len() - self.pos < len + 2 {
                return Ok(None);
            }
            self.ranges.push(self.pos..self.pos + len);
            self.pos += len + 2;
            self.bulk = None;
            self.missing -= 1;
        }
        Ok(Some(self.pos))
    }

    /// Returns the arguments of the complete request in `input`.
    pub fn args<'a>(&'a self, input: &'a [u8]) -> Args<'a> {
        Args { bytes: self.inline.as_deref().unwrap_or(input), ranges: &self.ranges }
    }

    /// Returns where the arguments of the complete request are in the input. Returns none for an
    /// inline request, whose arguments may be quoted there.
    pub(crate) fn ranges(&self) -> &[Range<usize>] {
        if self.inline.is_some() { &[] } else { &self.ranges }
    }

    /// Takes over a complete request that another parser has read. `len` is its length, and `args`
    /// is what [`Parser::ranges`] has returned there.
    pub(crate) fn adopt(&mut self, len: usize, args: impl Iterator<Item = Range<usize>>) {
        self.next();
        self.pos = len;
        self.ranges.extend(args);
    }

    /// Forgets the arguments of an incomplete request, so that only its end can be found. Returns
    /// how many bytes of `input` are not needed for that. The next call of [`Parser::parse`] must
    /// get the bytes after them.
    pub(crate) fn forget(&mut self, input: &[u8]) -> usize {
        self.ranges.clear();
        let mut unneeded = std::mem::take(&mut self.pos);
        if let Some(missing) = &mut self.bulk {
            let arrived = (input.len() - unneeded).min(*missing);
            *missing -= arrived;
            unneeded += arrived;
        }
        unneeded
    }

    /// Returns where the incomplete argument will be in the request, and how many arguments follow it.
    pub(crate) fn awaited(&self) -> Option<(Range<usize>, usize)> {
        self.bulk.map(|len| (self.pos..self.pos + len, self.missing - 1))
    }

    /// Takes the incomplete argument for empty. The caller removes its bytes from the input.
    pub(crate) fn omit_awaited(&mut self) {
        self.bulk = Some(0);
    }

    /// Prepares the parser for the next request.
    #[inline]
    pub fn next(&mut self) {
        self.pos = 0;
        self.missing = 0;
        self.bulk = None;
        self.ranges.clear();
        if self.ranges.capacity() > 1024 {
            self.ranges.shrink_to(1024);
        }
        self.inline = None;
    }

    /// Frees the room for many arguments, if no request has begun.
    #[inline]
    pub(crate) fn release_spare(&mut self) {
        if self.ranges.capacity() > 64 && self.ranges.is_empty() {
            self.ranges = Vec::new();
        }
    }

    /// Returns the smallest length in bytes that the current request can have.
    pub(crate) fn wanted(&self) -> usize {
        self.pos + self.bulk.map_or(0, |len| len + 2)
    }

    /// Returns the memory of the current request in bytes, without the request itself.
    pub(crate) fn memory(&self) -> usize {
        self.ranges.capacity() * size_of::<Range<usize>>()
    }

    fn array_head(&mut self, input: &[u8], limits: &Limits) -> Result<Option<usize>, ProtocolError> {
        let Some(n) = self.length(input, "too big mbulk count string", "invalid multibulk length")? else {
            return Ok(None);
        };
        if n > i64::from(i32::MAX) {
            return error("invalid multibulk length");
        }
        if limits.unauthenticated && n > MAX_ARGS_UNAUTHENTICATED {
            return error("unauthenticated multibulk length");
        }
        Ok(Some(usize::try_from(n).unwrap_or(0)))
    }

    fn bulk_head(&mut self, input: &[u8], limits: &Limits) -> Result<Option<usize>, ProtocolError> {
        match input.get(self.pos) {
            None => return Ok(None),
            Some(b'$') => {}
            // Redis looks for the end of the line before it reports this error.
            Some(&b) => match line_end(b'\r', &input[self.pos..], "too big bulk count string")? {
                None => return Ok(None),
                Some(_) => return Err(ProtocolError(format!("expected '$', got '{}'", char::from(b)))),
            },
        }
        let Some(n) = self.length(input, "too big bulk count string", "invalid bulk length")? else {
            return Ok(None);
        };
        if n > limits.max_bulk {
            return error("invalid bulk length");
        }
        if limits.unauthenticated && n > MAX_BULK_UNAUTHENTICATED {
            return error("unauthenticated bulk length");
        }
        match usize::try_from(n) {
            Ok(len) => Ok(Some(len)),
            Err(_) => error("invalid bulk length"),
        }
    }

    /// Reads a line `?digits\r\n` at the current position.
    #[inline(always)]
    fn length(&mut self, input: &[u8], too_long: &str, invalid: &str) -> Result<Option<i64>, ProtocolError> {
        let Some((n, line)) = small_length(&input[self.pos..]) else {
            return self.any_length(input, too_long, invalid);
        };
        self.pos += line;
        Ok(Some(n.into()))
    }

    fn any_length(
        &mut self,
        input: &[u8],
        too_long: &str,
        invalid: &str,
    ) -> Result<Option<i64>, ProtocolError> {
        let line = &input[self.pos..];
        let short = &line[..line.len().min(24)];
        let end = match short.iter().position(|&b| b == b'\r') {
            Some(end) => end,
            None => match line_end(b'\r', line, too_long)? {
                Some(end) => end,
                None => return Ok(None),
            },
        };
        if end + 2 > line.len() {
            return Ok(None);
        }
        let Some(n) = parse_i64(&line[1..end]) else { return error(invalid) };
        self.pos += end + 2;
        Ok(Some(n))
    }

    fn inline(&mut self, input: &[u8]) -> Result<Option<usize>, ProtocolError> {
        let Some(end) = line_end(b'\n', input, "too big inline request")? else { return Ok(None) };
        let line = input[..end].strip_suffix(b"\r").unwrap_or(&input[..end]);
        let mut bytes = Vec::with_capacity(line.len());
        let Some(args) = split_quoted(line) else { return error("unbalanced quotes in request") };
        for arg in args {
            let start = bytes.len();
            bytes.extend_from_slice(&arg);
            self.ranges.push(start..bytes.len());
        }
        self.inline = Some(bytes);
        Ok(Some(end + 1))
    }
}

/// Writes a request as an array of bulk strings.
pub fn write_request<A: AsRef<[u8]>>(out: &mut Vec<u8>, args: impl ExactSizeIterator<Item = A>) {
    write_head(out, b'*', args.len());
    for arg in args {
        write_bulk(out, arg.as_ref());
    }
}

/// Returns the number of bytes that [`write_request`] writes.
pub(crate) fn request_len<A: AsRef<[u8]>>(args: impl ExactSizeIterator<Item = A>) -> usize {
    let head = |n: usize| n.max(1).ilog10() as usize + 4;
    head(args.len()) + args.map(|arg| head(arg.as_ref().len()) + arg.as_ref().len() + 2).sum::<usize>()
}

#[inline]
fn write_head(out: &mut Vec<u8>, mark: u8, n: usize) {
    out.push(mark);
    out.extend_from_slice(itoa::Buffer::new().format(n).as_bytes());
    out.extend_from_slice(b"\r\n");
}

/// Writes a bulk string, and returns where its content is.
#[inline]
fn write_bulk(out: &mut Vec<u8>, content: &[u8]) -> Range<usize> {
    write_head(out, b'$', content.len());
    let start = out.len();
    out.extend_from_slice(content);
    out.extend_from_slice(b"\r\n");
    start..start + content.len()
}

/// Writes one word of a request.
pub(crate) fn write_word(out: &mut Vec<u8>, word: &[u8]) {
    out.push(b'$');
    out.extend_from_slice(itoa::Buffer::new().format(word.len()).as_bytes());
    out.extend_from_slice(b"\r\n");
    out.extend_from_slice(word);
    out.extend_from_slice(b"\r\n");
}

/// Returns the first argument of each command in `input`, which is the key for most commands.
/// `input` begins with a request. The iterator ends at the first request that is incomplete or not
/// an array.
pub(crate) fn keys_ahead(mut input: &[u8]) -> impl Iterator<Item = &[u8]> {
    #[inline(always)]
    fn length(input: &[u8], mark: u8) -> Option<(usize, &[u8])> {
        let line = input.strip_prefix(&[mark])?;
        if let Some((n, line)) = small_length(input) {
            return Some((n.into(), &input[line..]));
        }
        let digits = line.iter().take(9).take_while(|b| b.is_ascii_digit()).count();
        let n = line[..digits].iter().fold(0, |n, digit| n * 10 + usize::from(digit - b'0'));
        Some((n, line[digits..].strip_prefix(b"\r\n")?))
    }
    std::iter::from_fn(move || {
        let (args, mut rest) = length(input, b'*')?;
        let mut key: &[u8] = b"";
        for i in 0..args {
            let (len, arg) = length(rest, b'$')?;
            if i == 1 {
                key = arg.get(..len)?;
            }
            rest = arg.get(len + 2..)?;
        }
        input = rest;
        Some(key)
    })
}

/// Reads a line `?digits\r\n` with a number below 100, as most are. Returns the number, and the length
/// of the line.
#[inline(always)]
fn small_length(line: &[u8]) -> Option<(u8, usize)> {
    match *line {
        [_, ones @ b'0'..=b'9', b'\r', b'\n', ..] => Some((ones - b'0', 4)),
        [_, tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', b'\n', ..] => {
            Some(((tens - b'0') * 10 + (ones - b'0'), 5))
        }
        _ => None,
    }
}

/// Returns where a line ends, if its end has arrived. The limit does not depend on how many bytes
/// arrive at once.
fn line_end(mark: u8, line: &[u8], too_long: &str) -> Result<Option<usize>, ProtocolError> {
    let end = memchr::memchr(mark, &line[..line.len().min(MAX_LINE + 1)]);
    if end.is_none() && line.len() > MAX_LINE { error(too_long) } else { Ok(end) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { max_bulk: 512 * 1024 * 1024, unauthenticated: false };

    /// Returns all requests of `stream`, which the parser gets in pieces of `step` bytes.
    fn requests(stream: &[u8], step: usize, limits: &Limits) -> (Vec<Vec<String>>, Option<String>) {
        let mut parser = Parser::default();
        let (mut start, mut end, mut all) = (0, 0, Vec::new());
        loop {
            match parser.parse(&stream[start..end], limits) {
                Err(e) => return (all, Some(e.to_string())),
                Ok(Some(n)) => {
                    let args = parser.args(&stream[start..end]);
                    all.push(args.iter().map(|a| String::from_utf8_lossy(a).into_owned()).collect());
                    parser.next();
                    start += n;
                }
                Ok(None) if end == stream.len() => return (all, None),
                Ok(None) => end = (end + step).min(stream.len()),
            }
        }
    }

    #[test]
    fn small_lengths_are_read_like_all_others() {
        let bytes = *b"019-/:\r\n";
        for n in 0..1 << 12 {
            let line = [&b"$"[..], &[0, 3, 6, 9].map(|shift| bytes[n >> shift & 7])].concat();
            let (mut short, mut any) = (Parser::default(), Parser::default());
            assert_eq!(short.length(&line, "long", "bad"), any.any_length(&line, "long", "bad"));
            assert_eq!(short.pos, any.pos);
        }
    }

    #[test]
    fn short_requests_are_read_like_all_others() {
        let request = b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$12\r\nhello, world\r\n*";
        for (max_bulk, unauthenticated) in [(100, false), (11, false), (100, true)] {
            let limits = Limits { max_bulk, unauthenticated };
            for (at, byte) in (0..request.len()).flat_map(|at| b"*$-09\r".map(|byte| (at, byte))) {
                let mut changed = *request;
                changed[at] = byte;
                for input in (at..=changed.len()).map(|len| &changed[..len]) {
                    let (mut short, mut any) = (Parser::default(), Parser::default());
                    assert_eq!(short.parse(input, &limits), any.parse_any(input, &limits));
                    assert_eq!(format!("{short:?}"), format!("{any:?}"));
                }
            }
        }
    }

    #[test]
    fn pieces_of_any_size_give_the_same_requests() {
        let stream = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\nPING\r\n\r\n*0\r\n*-1\r\nset k \"a\\x41\\n\" 'b c'\n*1\r\n$0\r\n\r\n";
        let (want, error) = requests(stream, stream.len(), &LIMITS);
        assert_eq!(error, None);
        assert_eq!(want[0], ["GET", "a"]);
        assert_eq!(want[1], ["PING"]);
        assert!(want[2].is_empty() && want[3].is_empty() && want[4].is_empty());
        assert_eq!(want[5], ["set", "k", "aA\n", "b c"]);
        assert_eq!(want[6], [""]);
        for step in 1..stream.len() {
            assert_eq!(requests(stream, step, &LIMITS).0, want, "pieces of {step}");
        }
    }

    #[test]
    fn keys_are_seen_ahead_as_far_as_requests_are_whole() {
        let input =
            b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET\r\n$2\r\nbc\r\n$0\r\n\r\n";
        let keys = |input| keys_ahead(input).collect::<Vec<_>>();
        assert_eq!(keys(input), [&b"a"[..], b"", b"bc"]);
        for len in 0..input.len() {
            assert_eq!(keys(&input[..len]), [&b"a"[..], b""][..keys(&input[..len]).len()], "{len} bytes");
        }
        assert_eq!(keys(b"GET a\r\n"), [b""; 0]);
        assert_eq!(keys(b"*2\r\n$3\r\nGET\r\n$999999999999999999999\r\na\r\n"), [b""; 0]);
    }

    #[test]
    fn errors_have_the_words_of_redis() {
        for (stream, text) in [
            (&b"*a\r\n"[..], "invalid multibulk length"),
            (b"*3000000000\r\n", "invalid multibulk length"),
            (b"*1\r\n:1\r\n", "expected '$', got ':'"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$536870913\r\n", "invalid bulk length"),
            (b"*1\r\n$99999999999999999999\r\n", "invalid bulk length"),
            (b"get \"a\r\n", "unbalanced quotes in request"),
            (b"get \"a\"b\r\n", "unbalanced quotes in request"),
        ] {
            let (_, error) = requests(stream, stream.len(), &LIMITS);
            assert_eq!(error.as_deref(), Some(format!("Protocol error: {text}").as_str()));
        }
        let long = vec![b'a'; MAX_LINE + 1];
        assert!(requests(&long, 4096, &LIMITS).1.is_some_and(|e| e.contains("too big inline request")));
        let long = [b"*".as_slice(), &long].concat();
        assert!(requests(&long, 4096, &LIMITS).1.is_some_and(|e| e.contains("too big mbulk count string")));
        let header = [b"*1\r\n$".as_slice(), &long].concat();
        assert!(requests(&header, 4096, &LIMITS).1.is_some_and(|e| e.contains("too big bulk count string")));
    }

    #[test]
    fn a_line_that_is_too_long_is_so_also_when_it_comes_at_once() {
        for (head, longest) in [(&b""[..], MAX_LINE), (b"*", MAX_LINE - 1), (b"*1\r\nx", MAX_LINE - 1)] {
            for more in [0, 1] {
                let end: &[u8] = if head.is_empty() { b"\n" } else { b"\r\n" };
                let line = [head, &vec![b'1'; longest + more], end].concat();
                let whole = requests(&line, line.len(), &LIMITS);
                assert_eq!(requests(&line, 4096, &LIMITS), whole, "{head:?}");
                let too_big = whole.1.is_some_and(|e| e.contains("too big"));
                assert_eq!(too_big, more == 1, "{head:?} and {} bytes", longest + more);
            }
        }
    }

    #[test]
    fn a_stranger_may_announce_little() {
        let limits = Limits { unauthenticated: true, ..LIMITS };
        let error = |s: &[u8]| requests(s, s.len(), &limits).1.unwrap_or_default();
        assert!(error(b"*11\r\n").ends_with("unauthenticated multibulk length"));
        assert!(error(b"*1\r\n$16385\r\n").ends_with("unauthenticated bulk length"));
        assert_eq!(error(b"*10\r\n$16384\r\n"), "");
    }

    #[test]
    fn a_length_reserves_nothing() {
        let mut parser = Parser::default();
        assert_eq!(parser.parse(b"*1000000000\r\n$500000000\r\nabc", &LIMITS), Ok(None));
        assert!(parser.ranges.capacity() <= 1024);
        assert!(parser.wanted() > 500_000_000);
    }

    crate::seeded::quickcheck! {
        fn any_bytes_are_read_or_refused(stream: Vec<u8>, step: u8) -> bool {
            requests(&stream, usize::from(step) + 1, &LIMITS);
            let arrays: Vec<u8> = [b"*2\r\n$3\r\n".as_slice(), &stream].concat();
            requests(&arrays, usize::from(step) + 1, &LIMITS);
            true
        }

        fn arrays_come_back_as_written(args: Vec<Vec<u8>>) -> bool {
            let mut stream = Vec::new();
            write_request(&mut stream, args.iter());
            let mut parser = Parser::default();
            parser.parse(&stream, &LIMITS) == Ok(Some(stream.len()))
                && parser.args(&stream).iter().eq(args.iter().map(Vec::as_slice))
        }
    }
}

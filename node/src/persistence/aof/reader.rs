//! Reads the requests of an append-only file that arrives piece by piece.
//!
//! A file may end within a request, because the process or the machine has ended while it was
//! written. After a power failure zeros may follow, because the size of the file was on disk and its
//! content was not. Such an incomplete end may be cut off. Anything else that is not a request is
//! damage, and so is a request with a hole (`holes.rs`).

use std::fmt;

use slotproof_model::shard::Tail;

use super::holes::Guard;
use crate::persistence::version::{self, LaterVersion};
use crate::resp::{Args, Limits, Parser};

/// The place at which a file cannot be read any further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The offset of the entry that cannot be read, in bytes from the start of the file.
    pub offset: u64,
    /// Whether the only problem is that the file ends too early.
    pub is_short: bool,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.is_short { "Unexpected end of file" } else { "Bad file format" };
        write!(f, "{what} at offset {}", self.offset)
    }
}

impl std::error::Error for Damage {}

/// A file that is being read.
#[derive(Debug)]
pub struct AofReader {
    parser: Parser,
    limits: Limits,
    /// The bytes that have arrived and are not read yet are `input[start..]`.
    input: Vec<u8>,
    start: usize,
    /// How many zeros have arrived after that. They count only if something else follows.
    zeros: usize,
    /// The length of the request that was read last.
    current: usize,
    /// Where `input[start..]` begins, in bytes from the start of the file.
    offset: u64,
    /// The start of the last annotation that is no time stamp or version, and the offset after it.
    annotation: Option<(Vec<u8>, u64)>,
    /// Whether a SELECT has followed that annotation.
    has_selected: bool,
    /// The guard of the next request.
    guard: Option<Guard>,
    damage: Option<Damage>,
}

/// How many bytes of an annotation are kept.
const ANNOTATION_LEN: usize = 64;

/// When this number of bytes has been read, they are removed from the buffer.
const MOVED: usize = 256 * 1024;

impl AofReader {
    /// Reads a file from this offset on. `max_bulk` is the longest argument that a request may
    /// have, in bytes.
    pub fn new(offset: u64, max_bulk: i64) -> Self {
        let limits = Limits { max_bulk, unauthenticated: false };
        let (parser, input, annotation) = (Parser::default(), Vec::new(), None);
        Self {
            parser,
            limits,
            input,
            start: 0,
            zeros: 0,
            current: 0,
            offset,
            annotation,
            has_selected: false,
            guard: None,
            damage: None,
        }
    }

    /// Takes more of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.start > 0 && (self.start == self.input.len() || self.start >= MOVED) {
            self.input.drain(..self.start);
            self.start = 0;
        }
        let end = bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
        if end > 0 {
            // No argument has more zeros than this, so they are damage without the others too.
            let most = usize::try_from(self.limits.max_bulk).unwrap_or(0).saturating_add(1);
            self.input.resize(self.input.len() + self.zeros.min(most), 0);
            self.input.extend_from_slice(&bytes[..end]);
            self.zeros = 0;
        }
        self.zeros += bytes.len() - end;
    }

    /// Reads the next request, which is then in [`AofReader::request`]. Returns false if more of
    /// the file has to arrive first.
    pub fn read(&mut self) -> Result<bool, Damage> {
        self.read_request().inspect_err(|damage| self.damage = Some(damage.clone()))
    }

    /// Returns the error of [`AofReader::read`], if it has had one.
    pub(crate) fn damage(&self) -> Option<Damage> {
        self.damage.clone()
    }

    fn read_request(&mut self) -> Result<bool, Damage> {
        if self.current > 0 {
            self.skip(self.current);
            (self.current, self.guard) = (0, None);
            self.parser.next();
        }
        loop {
            let rest = &self.input[self.start..];
            match rest.first() {
                None => return Ok(false),
                // An annotation, such as the time.
                Some(b'#') => match memchr::memchr(b'\n', rest) {
                    Some(end) => {
                        // A hole may have taken the end of the line, and requests after it.
                        if version::check_line(rest).is_err() || rest[..end].contains(&0) {
                            return Err(Damage { offset: self.offset, is_short: false });
                        }
                        if !rest.starts_with(b"#TS:") && !rest.starts_with(version::LINE_START.as_bytes()) {
                            let text = rest[..end.min(ANNOTATION_LEN)].to_vec();
                            self.annotation = Some((text, self.offset + end as u64 + 1));
                            self.has_selected = false;
                        }
                        self.guard = Guard::parse(&rest[..=end]);
                        if self.guard.is_some()
                            && let Some((_, after)) = &mut self.annotation
                            && *after == self.offset
                        {
                            // A mark still counts if the file ends with a guard after it.
                            *after += end as u64 + 1;
                        }
                        self.skip(end + 1);
                    }
                    None => return Ok(false),
                },
                Some(b'*') => break,
                Some(_) => return Err(Damage { offset: self.offset, is_short: false }),
            }
        }
        let rest = &self.input[self.start..];
        let has_hole = |length: usize| self.guard.is_some_and(|guard| guard.finds_hole(&rest[..length]));
        match self.parser.parse(rest, &self.limits) {
            Ok(None) => Ok(false),
            Ok(Some(length)) if is_request(self.parser.args(rest), rest) && !has_hole(length) => {
                self.current = length;
                self.has_selected |= self.parser.args(rest)[0].eq_ignore_ascii_case(b"SELECT");
                Ok(true)
            }
            _ => Err(Damage { offset: self.offset, is_short: false }),
        }
    }

    /// Returns the version that the file names, if that is why it cannot be read any further.
    pub(crate) fn later_version(&self) -> Option<LaterVersion> {
        version::check_line(&self.input[self.start..]).err()
    }

    fn skip(&mut self, bytes: usize) {
        self.start += bytes;
        self.offset += bytes as u64;
    }

    /// The request that was read last.
    pub fn request(&self) -> Args<'_> {
        self.parser.args(&self.input[self.start..])
    }

    /// Returns the last annotation that is no time stamp or version.
    pub fn annotation(&self) -> Option<&[u8]> {
        self.annotation.as_ref().map(|(text, _)| &text[..])
    }

    /// Returns what follows that annotation. `is_open` says that the file ends within a transaction.
    ///
    /// Each process begins its writes with SELECT, so whole requests without one are from the process that
    /// wrote the annotation.
    pub fn tail(&self, is_open: bool) -> Tail {
        match &self.annotation {
            _ if is_open || self.finish().is_err() => Tail::Torn,
            Some((_, end)) if *end == self.offset() => Tail::Empty,
            _ if self.has_selected => Tail::Foreign,
            _ => Tail::Torn,
        }
    }

    /// Returns where the last request begins, in bytes from the start of the file.
    pub(crate) fn start(&self) -> u64 {
        self.offset
    }

    /// Returns where the entry after the last request begins, in bytes from the start of the file.
    pub fn offset(&self) -> u64 {
        self.offset + self.current as u64
    }

    /// Checks whether the file may end here. All requests that have arrived must have been read.
    pub fn finish(&self) -> Result<(), Damage> {
        match &self.input[self.start + self.current..] {
            [] if self.zeros == 0 => Ok(()),
            // If whole requests follow, the end of the file is not missing. A length is damaged
            // then.
            rest => Err(Damage { offset: self.offset(), is_short: !has_request(rest, &self.limits) }),
        }
    }
}

/// Whether a line end follows each argument.
fn is_request(args: Args<'_>, bytes: &[u8]) -> bool {
    let start = bytes.as_ptr().addr();
    let ends = |arg: &[u8]| bytes[arg.as_ptr().addr() - start + arg.len()..].starts_with(b"\r\n");
    !args.is_empty() && args.iter().all(ends)
}

/// Whether there is a whole request anywhere after the first byte.
fn has_request(bytes: &[u8], limits: &Limits) -> bool {
    /// How many places are checked at most.
    const MOST: usize = 10_000;
    let mut places = memchr::memchr_iter(b'*', bytes).filter(|&i| i > 0 && bytes[..i].ends_with(b"\r\n"));
    places.by_ref().take(MOST).any(|i| {
        let (mut parser, rest) = (Parser::default(), &bytes[i..]);
        matches!(parser.parse(rest, limits), Ok(Some(_))) && is_request(parser.args(rest), rest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &[u8] =
        b"#TS:1628217470\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n*1\r\n\
        #TS:1628217471\r\n*1\r\n$7\r\nFLUSHDB\r\n";

    /// Reads a file in pieces of this number of bytes. Returns the requests with the offsets after
    /// them.
    fn read(file: &[u8], piece: usize) -> (Vec<(String, u64)>, Result<(), Damage>) {
        let (mut reader, mut found) = (AofReader::new(0, 1 << 29), Vec::new());
        for piece in file.chunks(piece) {
            reader.feed(piece);
            loop {
                match reader.read() {
                    Ok(true) => found.push((format!("{:?}", reader.request()), reader.offset())),
                    Ok(false) => break,
                    Err(damage) => return (found, Err(damage)),
                }
            }
        }
        (found, reader.finish())
    }

    #[test]
    fn requests_are_read_in_pieces_of_any_size() {
        let whole = read(FILE, FILE.len());
        assert_eq!(whole.1, Ok(()));
        let offsets: Vec<u64> = whole.0.iter().map(|(_, offset)| *offset).collect();
        assert_eq!(offsets, [39, 69, FILE.len() as u64]);
        assert_eq!(whole.0[1].0, r#"["SET", "k", "\r\n*1"]"#);
        for piece in [1, 2, 7, 50] {
            assert_eq!(read(FILE, piece), whole, "pieces of {piece} bytes");
        }
    }

    #[test]
    fn a_cut_file_ends_behind_its_last_whole_request() {
        let ends = [0, 16, 39, 69, 85, FILE.len()];
        for length in 0..=FILE.len() {
            let (_, end) = read(&FILE[..length], 1000);
            let last = ends.into_iter().rfind(|&end| end <= length).unwrap_or(0) as u64;
            match ends.contains(&length) {
                true => assert_eq!(end, Ok(()), "{length} bytes"),
                false => assert_eq!(end, Err(Damage { offset: last, is_short: true }), "{length} bytes"),
            }
        }
    }

    #[test]
    fn zeros_at_the_end_are_a_missing_end() {
        let short = |offset| Err(Damage { offset, is_short: true });
        for (length, offset) in [(0, 0), (20, 16), (68, 39), (69, 69), (FILE.len(), FILE.len() as u64)] {
            let file = [&FILE[..length], &[0; 5000][..]].concat();
            for piece in [7, 1000, 10_000] {
                assert_eq!(read(&file, piece).1, short(offset), "{length} bytes, pieces of {piece}");
            }
            let more = [&file[..], &FILE[16..]].concat();
            assert_eq!(read(&more, 1000).1, Err(Damage { offset, is_short: false }), "{length} bytes");
        }
        // A value may have zeros.
        let file = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\n\0\0\0\0\0\r\n";
        for piece in 1..file.len() {
            let (requests, end) = read(file, piece);
            assert_eq!((requests.len(), end), (1, Ok(())), "pieces of {piece} bytes");
        }
    }

    #[test]
    fn damage_in_the_middle_is_no_early_end() {
        let damaged = |from: &str, to: &str| {
            let file = String::from_utf8_lossy(FILE).replacen(from, to, 1);
            read(file.as_bytes(), 1000).1
        };
        let at = |offset| Err(Damage { offset, is_short: false });
        assert_eq!(damaged("$1\r\nk", "$9\r\nk"), at(39), "the length of an argument is damaged");
        assert_eq!(damaged("$1\r\nk", "$9999\r\nk"), at(39), "it is longer than the file");
        assert_eq!(damaged("*3", "*300"), at(39));
        assert_eq!(damaged("*3", "*0"), at(39));
        assert_eq!(damaged("*2", "!2"), at(16));
        assert_eq!(damaged("*2", "*1"), at(32));
    }
}

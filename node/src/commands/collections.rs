//! Functions that the commands of all collections share. They find values, read arguments and write
//! errors.

use std::borrow::Cow;
use std::collections::HashSet;

use ahash::RandomState;

use super::text;
use crate::data::{Typed, WrongType, glob_match, random_below};
use crate::engine::{Call, Propagation};
use crate::resp::{Args, Protocol, Reply, parse_f64, parse_i64};

/// The error reply of a command that was refused, in the form that [`Reply::error`] takes.
#[derive(Debug)]
pub(super) struct Refusal(Cow<'static, [u8]>);

impl Refusal {
    /// Returns the text of the reply.
    pub(super) fn text(&self) -> &[u8] {
        &self.0
    }
}

impl From<&'static str> for Refusal {
    fn from(text: &'static str) -> Self {
        Self(text.as_bytes().into())
    }
}

impl From<String> for Refusal {
    fn from(text: String) -> Self {
        Self(text.into_bytes().into())
    }
}

impl From<Vec<u8>> for Refusal {
    fn from(text: Vec<u8>) -> Self {
        Self(text.into())
    }
}

impl From<WrongType> for Refusal {
    fn from(_: WrongType) -> Self {
        text::WRONG_TYPE.into()
    }
}

/// The result of a command: it has written its reply, or it was refused.
pub(super) type Outcome = Result<(), Refusal>;

/// Creates a handler that runs a command, and writes the error if it is refused.
macro_rules! checked {
    ($command:path) => {
        |call| {
            if let Err(refusal) = $command(call) {
                call.reply.error(refusal.text());
            }
        }
    };
}

/// Parses an integer.
pub(super) fn int(arg: &[u8]) -> Result<i64, Refusal> {
    parse_i64(arg).ok_or_else(|| text::NOT_INT.into())
}

/// Parses a count of at least `least`. `text` is the error for anything else.
pub(super) fn number(arg: &[u8], least: i64, text: &'static str) -> Result<usize, Refusal> {
    parse_i64(arg).filter(|&n| n >= least).and_then(|n| usize::try_from(n).ok()).ok_or_else(|| text.into())
}

/// Parses the number of elements to pop.
pub(super) fn pop_count(arg: &[u8]) -> Result<usize, Refusal> {
    number(arg, 0, "value is out of range, must be positive")
}

/// Parses a floating point number.
pub(super) fn float(arg: &[u8]) -> Result<f64, Refusal> {
    parse_f64(arg).ok_or_else(|| "value is not a valid float".into())
}

/// Converts the indexes `start` and `end` of a collection with `len` elements to a range that
/// excludes its end. Negative indexes count from the end.
pub(super) fn span(start: i64, end: i64, len: usize) -> (usize, usize) {
    let len = len as i64;
    let from_end = |i: i64| if i < 0 { i.saturating_add(len) } else { i };
    let (start, end) = (from_end(start).max(0), from_end(end).min(len - 1));
    if start > end || start >= len { (0, 0) } else { (start as usize, end as usize + 1) }
}

/// The number of random members that a client wants, all different or with repetitions.
#[derive(Clone, Copy)]
pub(super) enum Picks {
    Different(usize),
    Repeated(usize),
}

/// The largest number of repeated members. A reply with more would fill the memory.
const MAX_REPEATED: usize = 1 << 24;

impl Picks {
    /// Parses the count of SRANDMEMBER and similar commands. A negative count allows repetitions.
    /// With `pairs` the largest count is half as large.
    pub(super) fn parse(arg: &[u8], pairs: bool) -> Result<Self, Refusal> {
        let n = int(arg)?;
        if n == i64::MIN {
            let max = i64::MAX;
            return Err(format!("value is out of range, value must between -{max} and {max}").into());
        }
        if pairs && n.unsigned_abs() > i64::MAX as u64 / 2 {
            return Err("value is out of range".into());
        }
        Ok(if n < 0 {
            Self::Repeated(n.unsigned_abs() as usize)
        } else {
            Self::Different(usize::try_from(n).unwrap_or(usize::MAX))
        })
    }

    /// Returns random places below `len`.
    pub(super) fn places(self, len: usize) -> Result<Vec<usize>, Refusal> {
        Ok(match self {
            _ if len == 0 => Vec::new(),
            Self::Repeated(n) if n > MAX_REPEATED => return Err("value is out of range".into()),
            Self::Repeated(n) => (0..n).map(|_| random_below(len)).collect(),
            Self::Different(n) if n >= len => (0..len).collect(),
            Self::Different(n) => {
                // This is Floyd's algorithm, which takes one step for each place.
                let mut picked = HashSet::with_capacity_and_hasher(n, RandomState::new());
                let mut places = Vec::with_capacity(n);
                for last in len - n..len {
                    let place = random_below(last + 1);
                    let place = if picked.insert(place) { place } else { last };
                    picked.insert(place);
                    places.push(place);
                }
                places
            }
        })
    }
}

/// Propagates a value that replaces a key: a DEL, and requests of `command` that add these words. The
/// two words of a pair stay in one request.
pub(super) fn propagate_stored<W: AsRef<[u8]>>(
    propagation: &mut Propagation,
    command: &[u8],
    key: &[u8],
    words: impl Iterator<Item = W>,
) {
    const WORDS_IN_REQUEST: usize = 1024;
    if !propagation.is_read() {
        return;
    }
    propagation.instead([b"DEL", key]);
    for part in Vec::from_iter(words).chunks(WORDS_IN_REQUEST) {
        propagation.instead([command, key].into_iter().chain(part.iter().map(W::as_ref)));
    }
}

/// Writes the head of a list of pairs. RESP3 has an array of pairs, RESP2 one flat array.
pub(super) fn pairs_head(reply: &mut Reply, n: usize) {
    reply.array(if reply.protocol == Protocol::Resp3 { n } else { 2 * n });
}

/// Writes the head of one pair.
pub(super) fn pair_head(reply: &mut Reply) {
    if reply.protocol == Protocol::Resp3 {
        reply.array(2);
    }
}

/// The options of SCAN and similar commands.
pub(super) struct ScanOptions<'a> {
    pub(super) pattern: Option<&'a [u8]>,
    pub(super) count: usize,
    /// The type that a value must have.
    pub(super) kind: Option<&'a [u8]>,
    /// Whether HSCAN answers only the fields.
    pub(super) no_values: bool,
}

/// Parses a cursor like C parses an unsigned number. A number after `-` counts back from 2^64, an
/// empty text is zero, and blanks are an error.
pub(super) fn scan_cursor(args: Args<'_>, at: usize) -> Result<u64, Refusal> {
    let text = args.get(at).unwrap_or_default();
    let digits = text.strip_prefix(b"-").or(text.strip_prefix(b"+")).unwrap_or(text);
    let number =
        std::str::from_utf8(digits).ok().filter(|s| !s.starts_with('+')).and_then(|s| s.parse::<u64>().ok());
    let cursor = match number {
        Some(number) if text.starts_with(b"-") => Some(number.wrapping_neg()),
        None if text.is_empty() => Some(0),
        number => number,
    };
    cursor.ok_or_else(|| "invalid cursor".into())
}

impl<'a> ScanOptions<'a> {
    pub(super) fn parse(args: Args<'a>, first: usize, command: &str) -> Result<Self, Refusal> {
        let mut options = Self { pattern: None, count: 10, kind: None, no_values: false };
        let mut i = first;
        while i < args.len() {
            if command == "hscan" && args.is(i, "novalues") {
                options.no_values = true;
                i += 1;
                continue;
            }
            let value = args.get(i + 1).ok_or(text::SYNTAX)?;
            if args.is(i, "match") {
                options.pattern = (value != b"*").then_some(value);
            } else if args.is(i, "count") {
                options.count = match int(value)? {
                    ..1 => return Err(text::SYNTAX.into()),
                    n => n as usize,
                };
            } else if command == "scan" && args.is(i, "type") {
                options.kind = Some(value);
            } else {
                return Err(text::SYNTAX.into());
            }
            i += 2;
        }
        Ok(options)
    }

    /// Returns whether a key or member matches the pattern.
    pub(super) fn matches(&self, name: &[u8]) -> bool {
        self.pattern.is_none_or(|p| glob_match(p, name))
    }
}

/// Runs HSCAN, SSCAN or ZSCAN. `scan` continues in a value and collects the words of the reply.
pub(super) fn scan_members<T: Typed>(
    call: &mut Call<'_>,
    scan: impl FnOnce(&T, u64, &ScanOptions<'_>, &mut Vec<Vec<u8>>) -> u64,
) -> Outcome {
    let args = call.args;
    let cursor = scan_cursor(args, 2)?;
    let mut words = Vec::new();
    let next = match call.data.find::<T>(&args[1])? {
        Some(value) => scan(value, cursor, &ScanOptions::parse(args, 3, call.command.full_name)?, &mut words),
        None => 0,
    };
    let reply = &mut *call.reply;
    reply.array(2);
    reply.bulk(next.to_string());
    reply.array(words.len());
    words.iter().for_each(|word| reply.bulk(word));
    Ok(())
}

/// Reads the number of keys at `at`, and the keys after it, as in LMPOP. Returns the keys and the
/// position of the next argument.
pub(super) fn counted_keys(args: Args<'_>, at: usize) -> Result<(Args<'_>, usize), Refusal> {
    let count = number(&args[at], 1, "numkeys should be greater than 0")?;
    let rest = at.saturating_add(1).saturating_add(count);
    Ok((args.slice(at + 1, count), rest))
}

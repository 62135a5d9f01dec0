//! The ids in requests (t_stream.c `streamGenericParseIDOrReply`).

use crate::commands::collections::Refusal;
use crate::data::StreamId;
use crate::resp::{Args, c_number, parse_i64};

/// The id of a new entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewId {
    /// `*`: the server chooses it.
    Any,
    /// `5-*`: the server chooses the number within this millisecond.
    Within(u64),
    /// The client has chosen it.
    Exactly(StreamId),
}

impl NewId {
    /// Returns the id of an entry that is added behind the id `last` (t_stream.c `streamAppendItem`).
    pub(super) fn after(self, last: StreamId, now_ms: i64) -> Result<StreamId, Refusal> {
        if last == StreamId::MAX {
            return Err("The stream has exhausted the last possible ID, unable to add more items".into());
        }
        let now = u64::try_from(now_ms).unwrap_or(0);
        let id = match self {
            Self::Any if now > last.ms => Some(StreamId { ms: now, seq: 0 }),
            Self::Any => last.successor(),
            Self::Within(ms) if ms == last.ms => last.successor().filter(|id| id.ms == ms),
            Self::Within(ms) => Some(StreamId { ms, seq: 0 }),
            Self::Exactly(id) => Some(id),
        };
        id.filter(|id| *id > last).ok_or_else(|| {
            "The ID specified in XADD is equal or smaller than the target stream top item".into()
        })
    }
}

/// Parses `5-1`, or `5`, which gets the number `seq`.
fn parse(arg: &[u8], seq: u64) -> Option<StreamId> {
    const LONGEST: usize = 127;
    let text = std::str::from_utf8(c_number(arg)).ok().filter(|_| arg.len() <= LONGEST)?;
    Some(match text.split_once('-') {
        Some((ms, seq)) => StreamId { ms: ms.parse().ok()?, seq: sequence(seq)? },
        None => StreamId { ms: text.parse().ok()?, seq },
    })
}

/// Parses the second part of an id (util.c `string2ull`). A negative number is an error only in its
/// usual spelling. Otherwise it counts back from 2^64.
fn sequence(text: &str) -> Option<u64> {
    let number = std::str::from_utf8(c_number(text.as_bytes())).ok()?;
    match number.strip_prefix('-') {
        Some(digits) if digits.starts_with('+') || parse_i64(text.as_bytes()).is_some() => None,
        Some(digits) => digits.parse().ok().map(u64::wrapping_neg),
        None => number.parse().ok(),
    }
}

fn invalid() -> Refusal {
    "Invalid stream ID specified as stream command argument".into()
}

/// Parses an id. An id without a number gets the number 0.
pub(super) fn id(arg: &[u8]) -> Result<StreamId, Refusal> {
    parse(arg, 0).ok_or_else(invalid)
}

/// Parses several ids.
pub(super) fn ids(args: Args<'_>) -> Result<Vec<StreamId>, Refusal> {
    args.iter().map(id).collect()
}

/// Parses an id, or one of `-` and `+`, which are the lowest and the highest id. An id without a
/// number gets the number `seq`.
pub(super) fn id_or_end(arg: &[u8], seq: u64) -> Result<StreamId, Refusal> {
    match arg {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        _ => parse(arg, seq).ok_or_else(invalid),
    }
}

/// Parses the id of a new entry.
pub(super) fn new_id(arg: &[u8]) -> Result<NewId, Refusal> {
    if arg == b"*" {
        return Ok(NewId::Any);
    }
    Ok(match arg.strip_suffix(b"-*") {
        Some(ms) if !ms.contains(&b'-') => NewId::Within(id(ms)?.ms),
        _ => NewId::Exactly(id(arg)?),
    })
}

/// Parses the first id of a range. After `(`, the range begins with the next one.
pub(super) fn range_start(arg: &[u8]) -> Result<StreamId, Refusal> {
    let Some(before) = arg.strip_prefix(b"(") else { return id_or_end(arg, 0) };
    id(before)?.successor().ok_or_else(|| "invalid start ID for the interval".into())
}

/// Parses the last id of a range. After `(`, the range ends with the one before.
pub(super) fn range_end(arg: &[u8]) -> Result<StreamId, Refusal> {
    let Some(behind) = arg.strip_prefix(b"(") else { return id_or_end(arg, u64::MAX) };
    let behind = parse(behind, u64::MAX).ok_or_else(invalid)?;
    behind.predecessor().ok_or_else(|| "invalid end ID for the interval".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_like_redis_reads_them() {
        let of = |ms, seq| Some(StreamId { ms, seq });
        for (text, found) in [
            ("5", of(5, 9)),
            ("+5-07", of(5, 7)),
            ("0-0", of(0, 0)),
            ("18446744073709551615-18446744073709551615", Some(StreamId::MAX)),
            ("18446744073709551616", None),
            ("", None),
            ("-5", None),
            ("5-", None),
            ("5--1", None),
            ("5-1-", None),
            ("(5", None),
            ("-", None),
            ("+", None),
        ] {
            assert_eq!(parse(text.as_bytes(), 9), found, "{text}");
        }
        assert_eq!(parse(&[b'0'; 127], 9), of(0, 9));
        assert_eq!(parse(&[b'0'; 128], 9), None);
    }

    #[test]
    fn new_ids_may_be_incomplete() {
        let five = StreamId { ms: 5, seq: 0 };
        for (text, found) in [
            ("*", Some(NewId::Any)),
            ("5-*", Some(NewId::Within(5))),
            ("5", Some(NewId::Exactly(five))),
            ("5--*", None),
            ("-*", None),
            ("**", None),
        ] {
            assert_eq!(new_id(text.as_bytes()).ok(), found, "{text}");
        }
    }

    #[test]
    fn new_ids_grow() {
        let id = |ms, seq| StreamId { ms, seq };
        for (new, last, found) in [
            (NewId::Any, id(4, 7), Some(id(5, 0))),
            (NewId::Any, id(5, 7), Some(id(5, 8))),
            (NewId::Any, id(9, u64::MAX), Some(id(10, 0))),
            (NewId::Any, StreamId::MAX, None),
            (NewId::Within(0), id(0, 0), Some(id(0, 1))),
            (NewId::Within(6), id(4, 7), Some(id(6, 0))),
            (NewId::Within(6), id(6, u64::MAX), None),
            (NewId::Within(3), id(4, 7), None),
            (NewId::Exactly(id(4, 8)), id(4, 7), Some(id(4, 8))),
            (NewId::Exactly(id(4, 7)), id(4, 7), None),
        ] {
            assert_eq!(new.after(last, 5).ok(), found, "{new:?} after {last:?}");
        }
    }

    #[test]
    fn ranges_may_exclude_their_ends() {
        let id = |ms, seq| Some(StreamId { ms, seq });
        for (text, start, end) in [
            ("5", id(5, 0), id(5, u64::MAX)),
            ("(5", id(5, 1), id(5, u64::MAX - 1)),
            ("(5-0", id(5, 1), id(4, u64::MAX)),
            ("(0-0", id(0, 1), None),
            ("-", id(0, 0), id(0, 0)),
            ("+", Some(StreamId::MAX), Some(StreamId::MAX)),
            ("(-", None, None),
            ("(", None, None),
            ("(18446744073709551615-18446744073709551615", None, id(u64::MAX, u64::MAX - 1)),
        ] {
            assert_eq!(range_start(text.as_bytes()).ok(), start, "{text}");
            assert_eq!(range_end(text.as_bytes()).ok(), end, "{text}");
        }
    }
}

//! Finds where the next slice of a value ends in an RDB file of which only a part has arrived.

use super::kind;

/// The size in bytes from which a value is read in several slices. The caller can look at the clock
/// between two of them.
pub(super) const SLICE: usize = 32 * 1024;

/// A part of an entry.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    /// A number of variable length.
    Length,
    /// A string.
    Text,
    /// This number of bytes.
    Bytes(usize),
    /// A score as text, with its length in one byte.
    OldScore,
}

/// The known extent of the next slice of a value.
#[derive(Debug)]
pub(super) struct Extent {
    /// The number of bytes that are known to belong to the slice.
    pub(super) known: usize,
    /// The number of entries that are complete in these bytes.
    pub(super) entries: u64,
    /// The number of entries of the value that follow them.
    pub(super) left: u64,
    /// The parts of an entry.
    parts: &'static [Part],
    /// The index of the next part in `parts`.
    next: usize,
}

impl Extent {
    /// The extent of `left` entries that have not arrived yet.
    pub(super) fn new(left: u64, parts: &'static [Part]) -> Self {
        Self { known: 0, entries: 0, left, parts, next: 0 }
    }

    /// Returns whether the whole slice has arrived. `bytes` begins with it. The slice ends with the
    /// entry that reaches [`SLICE`], or with the last one.
    pub(super) fn reached(&mut self, bytes: &[u8]) -> Result<bool, Malformed> {
        while self.left > 0 && (self.next > 0 || self.known < SLICE) {
            let Some(len) = part(&bytes[self.known..], self.parts[self.next])? else { return Ok(false) };
            self.known += len;
            self.next += 1;
            if self.next == self.parts.len() {
                self.next = 0;
                self.entries += 1;
                self.left -= 1;
            }
        }
        Ok(true)
    }
}

/// The error of bytes that cannot be part of an entry.
pub(super) struct Malformed;

/// Returns the length in bytes of the number at the start of `bytes`, and the number itself.
/// Returns `None` if the number is incomplete.
pub(super) fn length(bytes: &[u8]) -> Result<Option<(usize, u64)>, Malformed> {
    let Some(&first) = bytes.first() else { return Ok(None) };
    let number = |bytes: &[u8]| bytes.iter().fold(0, |n, &b| n << 8 | u64::from(b));
    Ok(match (first >> 6, first) {
        (0, _) => Some((1, u64::from(first & 0x3f))),
        (1, _) => bytes.get(1).map(|&low| (2, u64::from(first & 0x3f) << 8 | u64::from(low))),
        (_, 0x80) => bytes.get(1..5).map(|four| (5, number(four))),
        (_, 0x81) => bytes.get(1..9).map(|eight| (9, number(eight))),
        _ => return Err(Malformed),
    })
}

/// The start of a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct TextHead {
    /// The size of the head in bytes.
    pub(super) size: usize,
    /// The number of bytes that follow the head.
    pub(super) stored: u64,
    /// The length of the string after decompression, if it is compressed.
    pub(super) unpacked: Option<u64>,
}

/// Reads the head of the string at the start of `bytes`. Returns `None` if the head is incomplete.
pub(super) fn text_head(bytes: &[u8]) -> Result<Option<TextHead>, Malformed> {
    let Some(&first) = bytes.first() else { return Ok(None) };
    let plain = |size, stored| TextHead { size, stored, unpacked: None };
    Ok(Some(match first {
        kind::ENCODED_INT8 => plain(1, 1),
        kind::ENCODED_INT16 => plain(1, 2),
        kind::ENCODED_INT32 => plain(1, 4),
        kind::ENCODED_LZF => {
            let Some((packed, stored)) = length(&bytes[1..])? else { return Ok(None) };
            let Some((unpacked, len)) = length(&bytes[1 + packed..])? else { return Ok(None) };
            TextHead { size: 1 + packed + unpacked, stored, unpacked: Some(len) }
        }
        _ => match length(bytes)? {
            Some((size, stored)) => plain(size, stored),
            None => return Ok(None),
        },
    }))
}

/// Returns the length in bytes of the part at the start of `bytes`. Returns `None` if the part is
/// incomplete.
pub(super) fn part(bytes: &[u8], part: Part) -> Result<Option<usize>, Malformed> {
    let Some(&first) = bytes.first() else { return Ok(None) };
    let len = match part {
        Part::Bytes(len) => Some(len),
        Part::OldScore if first >= 253 => Some(1),
        Part::OldScore => Some(1 + usize::from(first)),
        Part::Length => return Ok(length(bytes)?.map(|(len, _)| len)),
        Part::Text => {
            let Some(head) = text_head(bytes)? else { return Ok(None) };
            usize::try_from(head.stored).ok().and_then(|len| len.checked_add(head.size))
        }
    };
    len.map(|len| (bytes.len() >= len).then_some(len)).ok_or(Malformed)
}

/// Returns the parts of a value of this type. If the boolean is true, the value begins with a
/// number that says how often the parts repeat. Otherwise they occur once.
pub(super) fn parts_of(form: u8) -> (bool, &'static [Part]) {
    match form {
        kind::LIST | kind::SET | kind::LIST_QUICKLIST => (true, &[Part::Text]),
        kind::HASH => (true, &[Part::Text, Part::Text]),
        kind::ZSET => (true, &[Part::Text, Part::OldScore]),
        kind::ZSET_2 => (true, &[Part::Text, Part::Bytes(8)]),
        kind::LIST_QUICKLIST_2 => (true, &[Part::Length, Part::Text]),
        kind::HASH_OF_VALKEY => (true, &[Part::Text, Part::Text, Part::Bytes(8)]),
        kind::HASH_METADATA => (true, &[Part::Length, Part::Text, Part::Text]),
        kind::HASH_LISTPACK_EX => (false, &[Part::Bytes(8), Part::Text]),
        _ if kind::is_stream(form) => (true, &[Part::Text, Part::Text]),
        _ => (false, &[Part::Text]),
    }
}

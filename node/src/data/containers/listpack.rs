//! Listpacks (listpack.c): elements in a row. Each is a string or a number, followed by its size.
//!
//! Format: the total size (4 bytes), the number of elements (2 bytes, 65535 if there are at least
//! that many), the elements, 0xff. Numbers are little-endian, except for the size after an element.
//!
//! Streams are stored in this form. Small collections have it only in files and payloads.

use super::element::{Stored, signed};
use crate::data::StrRef;

/// The number of bytes before the first element.
pub(crate) const HEADER: usize = 6;
const END: u8 = 0xff;
/// The stored number of elements if there are this many or more.
const UNKNOWN: u16 = u16::MAX;
/// The largest number of elements in a small collection. No server packs more, so a larger payload
/// is refused.
pub(crate) const MAX_ELEMENTS: usize = 1 << 20;

/// Writes a listpack.
pub(crate) struct Writer {
    bytes: Vec<u8>,
    count: usize,
}

impl Writer {
    pub(crate) fn new() -> Self {
        Self { bytes: vec![0; HEADER], count: 0 }
    }

    /// Like [`Self::new`], with room for a small collection. It is for a listpack that is not kept.
    pub(crate) fn roomy() -> Self {
        let mut bytes = Vec::with_capacity(512);
        bytes.extend_from_slice(&[0; HEADER]);
        Self { bytes, count: 0 }
    }

    /// Goes on with a listpack that is finished already.
    pub(crate) fn reopen(mut bytes: Vec<u8>) -> Self {
        bytes.pop();
        let count = usize::from(stored_count(&bytes));
        Self { bytes, count }
    }

    /// Returns the size of the listpack in bytes, if it ended now.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len() + 1
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Adds an element. A decimal number is stored as a number.
    pub(crate) fn push(&mut self, element: &[u8]) {
        self.push_stored(Stored::new(element));
    }

    #[inline]
    pub(crate) fn push_stored(&mut self, element: Stored<'_>) {
        match element {
            Stored::Number(n) => self.push_int(n),
            Stored::Text(text) => self.add(|out| string(out, text)),
        }
    }

    pub(crate) fn push_int(&mut self, n: i64) {
        self.add(|out| number(out, n));
    }

    fn add(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        encode(&mut self.bytes);
        push_back_len(&mut self.bytes, start);
        self.count += 1;
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.bytes.push(END);
        let count = u16::try_from(self.count).unwrap_or(UNKNOWN);
        self.bytes[4..HEADER].copy_from_slice(&count.to_le_bytes());
        note_size(&mut self.bytes);
        self.bytes
    }
}

fn note_size(bytes: &mut [u8]) {
    let size = bytes.len() as u32;
    bytes[..4].copy_from_slice(&size.to_le_bytes());
}

/// Returns the number of elements that the header names.
fn stored_count(bytes: &[u8]) -> u16 {
    bytes.get(4..HEADER).and_then(<[u8]>::first_chunk::<2>).map_or(0, |count| u16::from_le_bytes(*count))
}

fn number(out: &mut Vec<u8>, n: i64) {
    let le = n.to_le_bytes();
    match n {
        0..=127 => out.push(n as u8),
        -4096..=4095 => out.extend_from_slice(&[0xc0 | (n >> 8 & 0x1f) as u8, n as u8]),
        -0x8000..=0x7fff => {
            out.push(0xf1);
            out.extend_from_slice(&le[..2]);
        }
        -0x80_0000..=0x7f_ffff => {
            out.push(0xf2);
            out.extend_from_slice(&le[..3]);
        }
        -0x8000_0000..=0x7fff_ffff => {
            out.push(0xf3);
            out.extend_from_slice(&le[..4]);
        }
        _ => {
            out.push(0xf4);
            out.extend_from_slice(&le);
        }
    }
}

fn string(out: &mut Vec<u8>, s: &[u8]) {
    match s.len() {
        len @ ..64 => out.push(0x80 | len as u8),
        len @ ..4096 => out.extend_from_slice(&[0xe0 | (len >> 8) as u8, len as u8]),
        len => {
            out.push(0xf0);
            out.extend_from_slice(&(len as u32).to_le_bytes());
        }
    }
    out.extend_from_slice(s);
}

/// Returns the size that follows an element of this length, and how many bytes it takes. It has
/// seven bits in each byte, the highest first. All bytes except the first have their upper bit set,
/// so that the size can be read backwards.
fn back_len(len: usize) -> ([u8; 5], usize) {
    let groups = match len {
        0..=127 => 1,
        128..16383 => 2,
        16383..2_097_151 => 3,
        2_097_151..268_435_455 => 4,
        _ => 5,
    };
    let mut bytes = [0; 5];
    for (i, byte) in bytes[..groups].iter_mut().enumerate() {
        let bits = (len >> (7 * (groups - 1 - i))) as u8 & 127;
        *byte = if i == 0 { bits } else { bits | 128 };
    }
    (bytes, groups)
}

/// Appends the size of everything from `start` on.
fn push_back_len(out: &mut Vec<u8>, start: usize) {
    if let Ok(size @ ..128) = u8::try_from(out.len() - start) {
        return out.push(size);
    }
    let (size, width) = back_len(out.len() - start);
    out.extend_from_slice(&size[..width]);
}

/// Returns the element at the start of `bytes`, and its length without the size that follows it.
fn decode(bytes: &[u8]) -> Option<(StrRef<'_>, usize)> {
    let (&head, rest) = bytes.split_first()?;
    let (start, len) = match head {
        0x00..=0x7f => return Some((StrRef::Int(i64::from(head)), 1)),
        0x80..=0xbf => (1, usize::from(head & 0x3f)),
        0xc0..=0xdf => {
            let bits = i64::from(head & 0x1f) << 8 | i64::from(*rest.first()?);
            return Some((StrRef::Int(if bits > 0xfff { bits - 0x2000 } else { bits }), 2));
        }
        0xe0..=0xef => (2, usize::from(head & 0x0f) << 8 | usize::from(*rest.first()?)),
        0xf0 => (5, u32::from_le_bytes(*rest.first_chunk()?) as usize),
        0xf1..=0xf4 => {
            let len = [2, 3, 4, 8][usize::from(head - 0xf1)];
            return Some((StrRef::Int(signed(rest.get(..len)?)), 1 + len));
        }
        _ => return None,
    };
    Some((StrRef::Fixed(bytes.get(start..)?.get(..len)?), start + len))
}

/// Returns the elements of a listpack in their encoded form. Returns `None` if its size or its end
/// is wrong.
pub(crate) fn elements(bytes: &[u8]) -> Option<&[u8]> {
    let size = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    let (end, rest) = bytes.split_last()?;
    if size == bytes.len() && *end == END { rest.get(HEADER..) } else { None }
}

/// Returns whether a listpack may have this number of elements, according to its header.
pub(crate) fn may_have(bytes: &[u8], elements: usize) -> bool {
    let count = stored_count(bytes);
    count == UNKNOWN || usize::from(count) == elements
}

/// Returns the first element of `elements`, and those behind it. Returns `None` if there is none,
/// or if it is malformed.
#[inline]
pub(crate) fn split_first(elements: &[u8]) -> Option<(StrRef<'_>, &[u8])> {
    let (element, len) = decode(elements)?;
    if len < 128 {
        // The size takes one byte.
        let (&size, others) = elements[len..].split_first()?;
        return (usize::from(size) == len).then_some((element, others));
    }
    let (size, width) = back_len(len);
    let others = elements[len..].strip_prefix(&size[..width])?;
    Some((element, others))
}

/// Returns what follows the first `count` elements. Returns `None` if there are fewer, or if one is
/// malformed.
pub(crate) fn skip(mut elements: &[u8], count: usize) -> Option<&[u8]> {
    for _ in 0..count {
        // Most elements are short. Then one byte with their length follows.
        let len = match *elements.first()? {
            0x00..=0x7f => 1,
            head @ 0x80..=0xbf => 1 + usize::from(head & 0x3f),
            0xc0..=0xdf => 2,
            _ => {
                elements = split_first(elements)?.1;
                continue;
            }
        };
        if usize::from(*elements.get(len)?) != len {
            return None;
        }
        elements = &elements[len + 1..];
    }
    Some(elements)
}

/// Returns the last element of `elements`, and those before it. Returns `None` if there is none, or
/// if it is malformed.
pub(crate) fn split_last(elements: &[u8]) -> Option<(StrRef<'_>, &[u8])> {
    let (mut len, mut width) = (0, 0);
    for &byte in elements.iter().rev().take(5) {
        len |= usize::from(byte & 127) << (7 * width);
        width += 1;
        if byte & 128 == 0 {
            break;
        }
    }
    let (others, last) = elements.split_at(elements.len().checked_sub(len + width)?);
    let (element, taken) = decode(last)?;
    (taken == len).then_some((element, others))
}

/// Replaces the number at an offset of a listpack. Returns the offset of the next element.
pub(crate) fn set_int(bytes: &mut Vec<u8>, at: usize, n: i64) -> usize {
    let end = split_first(&bytes[at..]).map_or(at, |(_, others)| bytes.len() - others.len());
    if end == at + 2 && (0..=127).contains(&n) {
        // Both numbers take one byte, and another one for their size.
        bytes[at] = n as u8;
        return end;
    }
    let mut new = Vec::new();
    number(&mut new, n);
    push_back_len(&mut new, 0);
    let end_now = at + new.len();
    bytes.splice(at..end, new);
    note_size(bytes);
    end_now
}

/// Reads all elements. Returns `None` if anything is malformed.
pub(crate) fn read(bytes: &[u8]) -> Option<Vec<Stored<'_>>> {
    let mut rest = elements(bytes)?;
    let mut all = Vec::with_capacity(usize::from(stored_count(bytes)).min(rest.len() / 2));
    while !rest.is_empty() {
        if all.len() == MAX_ELEMENTS {
            return None;
        }
        let (element, others) = split_first(rest)?;
        all.push(match element {
            StrRef::Int(n) => Stored::Number(n),
            StrRef::Fixed(text) | StrRef::Grown(text) => Stored::new(text),
        });
        rest = others;
    }
    may_have(bytes, all.len()).then_some(all)
}

/// Returns a number as text.
pub(crate) fn text(n: i64) -> Box<[u8]> {
    itoa::Buffer::new().format(n).as_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn there_and_back(words: &[Vec<u8>]) -> bool {
        let mut writer = Writer::new();
        words.iter().for_each(|word| writer.push(word));
        let size = writer.size();
        let bytes = writer.finish();
        assert_eq!(size, bytes.len());
        let (mut rest, mut back) = (elements(&bytes).expect("a listpack"), Vec::new());
        while let Some((last, others)) = split_last(rest) {
            back.push(last.bytes().into_owned());
            rest = others;
        }
        assert!(rest.is_empty() && back.iter().rev().eq(words), "the way back");
        read(&bytes)
            .is_some_and(|all| all.iter().map(|e| e.with_text(<[u8]>::to_vec)).eq(words.iter().cloned()))
    }

    #[test]
    fn elements_of_all_sizes_are_read_back() {
        let edges = [0, 127, 128, 4095, 4096, 0x7fff, 0x8000, 0x7f_ffff, 0x80_0000, 0x7fff_ffff, 0x8000_0000];
        let mut all: Vec<Vec<u8>> = Vec::new();
        for n in edges.into_iter().chain([i64::MAX - 1]) {
            all.extend([n, -n, -n - 1].map(|n| n.to_string().into_bytes()));
        }
        for len in [0, 1, 63, 64, 125, 126, 127, 128, 4095, 4096, 16379, 16380, 20000, 2_097_150, 2_097_151] {
            all.push(vec![b'x'; len]);
        }
        assert!(there_and_back(&all));
    }

    crate::seeded::quickcheck! {
        fn any_elements_are_read_back(elements: Vec<Vec<u8>>, numbers: Vec<i64>) -> bool {
            there_and_back(&[elements, numbers.iter().map(|n| n.to_string().into_bytes()).collect()].concat())
        }

        /// `skip` accepts what `split_first` accepts.
        fn elements_are_skipped(texts: Vec<Vec<u8>>, ints: Vec<i64>, behind: Vec<u8>, count: u8) -> bool {
            let mut writer = Writer::new();
            texts.iter().for_each(|text| writer.push(text));
            ints.into_iter().for_each(|n| writer.push_int(n));
            let bytes = [&writer.finish()[HEADER..], &behind].concat();
            let mut rest = Some(&bytes[..]);
            for _ in 0..count {
                rest = rest.and_then(split_first).map(|(_, others)| others);
            }
            skip(&bytes, usize::from(count)) == rest
        }

        /// A listpack that is reopened and changed equals one that is written at once.
        fn numbers_are_replaced(first: Vec<u8>, numbers: Vec<i64>, last: Vec<u8>) -> bool {
            let written = |n: i64, more: bool| {
                let mut writer = Writer::new();
                writer.push(&first);
                writer.push_int(n);
                if more {
                    writer.push(&last);
                }
                writer.finish()
            };
            let mut bytes = written(0, false);
            let at = bytes.len() - split_first(&bytes[HEADER..]).expect("an element").1.len();
            let mut writer = Writer::reopen(bytes);
            writer.push(&last);
            bytes = writer.finish();
            numbers.into_iter().all(|n| {
                let next = set_int(&mut bytes, at, n);
                let there = split_first(&bytes[next..]).expect("an element").0;
                bytes == written(n, true) && *there.bytes() == last
            })
        }

        fn any_bytes_are_read_or_refused(body: Vec<u8>, count: u16) -> bool {
            let mut bytes = ((body.len() + 7) as u32).to_le_bytes().to_vec();
            bytes.extend_from_slice(&count.to_le_bytes());
            bytes.extend_from_slice(&body);
            bytes.push(END);
            read(&bytes).is_none_or(|all| all.len() <= body.len())
        }
    }
}

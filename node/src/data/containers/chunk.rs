//! A chunk: elements of a list side by side in one buffer. The length of each element stands before
//! it and, mirrored, behind it. So a chunk can be read from both ends.
//!
//! A length below [`LONG`] takes one byte. Any other is [`LONG`] and groups of 7 bits, the lowest
//! first. All groups but the last have their top bit set. A number has a byte `1wwwdddd` at each end:
//! `d` is half of its highest byte, and its `w` other bytes stand in between.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::bytes::Buffer;
use super::element::{Element, Stored, number_width};
use crate::memory::defrag::Defrag;
use crate::memory::taken;

/// The largest size of a chunk in bytes, unless it holds a single longer element. With the word
/// that the allocator adds, it is a power of two.
const MOST: usize = 4096 - 8;
/// The free room that any chunk may get when it grows, in bytes.
pub(crate) const SPARE: usize = 96;
const LONG: u8 = 0x7f;
const NUMBER: u8 = 0x80;

/// A chunk of one or more elements.
#[derive(Clone)]
pub(crate) struct Chunk {
    /// The buffer. Its elements are in `room[start..end]`.
    room: Room,
    start: usize,
    end: usize,
    count: usize,
}

/// The buffer of a chunk.
enum Room {
    Own(Buffer),
    /// Another list refers to this buffer too. It is copied before it changes.
    Shared(Arc<Buffer>),
}

impl Deref for Room {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

impl DerefMut for Room {
    fn deref_mut(&mut self) -> &mut [u8] {
        if let Self::Shared(bytes) = self {
            *self = Self::Own(Arc::unwrap_or_clone(std::mem::take(bytes)));
        }
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(_) => unreachable!("copied above"),
        }
    }
}

/// A clone has a buffer of its own.
impl Clone for Room {
    fn clone(&self) -> Self {
        Self::Own(self.to_vec().into())
    }
}

/// Returns the number of bytes that a length takes.
const fn width(len: usize) -> usize {
    if len < LONG as usize { 1 } else { 1 + ((usize::BITS - len.leading_zeros()) as usize).div_ceil(7) }
}

/// Returns the number of bytes that an element takes.
pub(crate) fn size(element: Stored<'_>) -> usize {
    match element {
        Stored::Text(text) => text.len() + 2 * width(text.len()),
        Stored::Number(n) => number_width(n) + 1,
    }
}

/// Returns the number of bytes that an element takes. `bytes` begin at one of its ends.
#[inline]
pub(crate) fn extent<'a>(mut bytes: impl Iterator<Item = &'a u8>) -> usize {
    match bytes.next().copied().unwrap_or(0) {
        len @ ..LONG => usize::from(len) + 2,
        head @ NUMBER.. => usize::from(head >> 4 & 7) + 2,
        LONG => {
            let mut len = 0;
            for (i, byte) in bytes.enumerate() {
                len |= usize::from(byte & 0x7f) << (7 * i);
                if byte & 0x80 == 0 {
                    break;
                }
            }
            len + 2 * width(len)
        }
    }
}

/// Reads the element that takes all of `bytes`.
#[inline]
fn read(bytes: &[u8]) -> Element<'_> {
    match bytes {
        [head, text @ .., _] if *head < LONG => Element::text(text),
        [first @ NUMBER..=u8::MAX, lower @ .., last] => {
            let highest = i64::from((first << 4 | last & 0x0f).cast_signed());
            Element::number(lower.iter().rev().fold(highest, |n, &byte| n << 8 | i64::from(byte)))
        }
        _ => {
            let width = 2 + bytes[1..].iter().take_while(|byte| **byte & 0x80 != 0).count();
            Element::text(&bytes[width..bytes.len() - width])
        }
    }
}

/// Returns the first element of `bytes`, and the remaining elements.
#[inline]
pub(crate) fn split_first(bytes: &[u8]) -> (Element<'_>, &[u8]) {
    let (first, others) = bytes.split_at(extent(bytes.iter()));
    (read(first), others)
}

/// Returns the last element of `bytes`, and the remaining elements.
#[inline]
pub(crate) fn split_last(bytes: &[u8]) -> (Element<'_>, &[u8]) {
    let (others, last) = bytes.split_at(bytes.len() - extent(bytes.iter().rev()));
    (read(last), others)
}

/// Returns the offset of one of the `count` elements of `bytes`.
pub(crate) fn offset(bytes: &[u8], count: usize, nth: usize) -> usize {
    if nth <= count / 2 {
        (0..nth).fold(0, |at, _| at + extent(bytes[at..].iter()))
    } else {
        (nth..count).fold(bytes.len(), |at, _| at - extent(bytes[..at].iter().rev()))
    }
}

/// Writes an element to `room`, which it fills exactly.
pub(crate) fn write(room: &mut [u8], element: Stored<'_>) {
    let last = room.len() - 1;
    match element {
        Stored::Number(n) => {
            let (bytes, lower) = (n.to_le_bytes(), last - 1);
            let head = NUMBER | (lower as u8) << 4;
            (room[0], room[last]) = (head | bytes[lower] >> 4, head | bytes[lower] & 0x0f);
            room[1..last].copy_from_slice(&bytes[..lower]);
        }
        Stored::Text(text) => {
            let (mut len, width) = (text.len(), width(text.len()));
            let head = len.min(LONG.into()) as u8;
            (room[0], room[last]) = (head, head);
            for i in 1..width {
                let byte = (len & 0x7f) as u8 | if i + 1 < width { 0x80 } else { 0 };
                (room[i], room[last - i]) = (byte, byte);
                len >>= 7;
            }
            room[width..][..text.len()].copy_from_slice(text);
        }
    }
}

impl Chunk {
    /// Creates a chunk with one element.
    pub(crate) fn new(element: Stored<'_>) -> Self {
        let mut bytes = vec![0; size(element)];
        write(&mut bytes, element);
        Self::of(bytes, 1)
    }

    /// Creates a chunk of `count` encoded elements.
    pub(crate) fn of(bytes: Vec<u8>, count: usize) -> Self {
        Self { start: 0, end: bytes.len(), count, room: Room::Own(bytes.into()) }
    }

    pub(crate) fn memory(&self) -> usize {
        taken(self.room.len())
    }

    /// Returns a copy that shares the buffer with this chunk, until one of them changes.
    pub(crate) fn share(&mut self) -> Self {
        let bytes = match &mut self.room {
            Room::Own(bytes) => Arc::new(std::mem::take(bytes)),
            Room::Shared(bytes) => Arc::clone(bytes),
        };
        self.room = Room::Shared(Arc::clone(&bytes));
        Self { room: Room::Shared(bytes), ..*self }
    }

    /// Returns the number of elements.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns all elements in their encoded form.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.room[self.start..self.end]
    }

    /// Returns the number of bytes that the elements take.
    pub(crate) fn used(&self) -> usize {
        self.end - self.start
    }

    /// Returns whether the chunk may hold this number of additional bytes.
    pub(crate) fn takes(&self, size: usize) -> bool {
        self.used() + size <= MOST
    }

    /// Returns whether this chunk and another one should be joined, because both are small.
    pub(crate) fn joins(&self, other: &Self) -> bool {
        self.used() + other.used() <= MOST * 3 / 4
    }

    /// Returns the offset of an element in [`Chunk::bytes`].
    pub(crate) fn offset(&self, nth: usize) -> usize {
        offset(self.bytes(), self.count, nth)
    }

    /// Inserts an element at an offset where another one begins, or at the end. The chunk must have
    /// room for it. A new buffer gets up to `spare` free bytes.
    pub(crate) fn insert(&mut self, at: usize, element: Stored<'_>, spare: usize) {
        write(self.open(at, size(element), spare), element);
        self.count += 1;
    }

    /// Appends all elements of another chunk. This chunk must have room for them.
    pub(crate) fn append(&mut self, other: &Self) {
        self.open(self.used(), other.used(), 0).copy_from_slice(other.bytes());
        self.count += other.count;
    }

    /// Overwrites an element with one of equal size.
    pub(crate) fn overwrite(&mut self, at: usize, element: Stored<'_>) {
        write(&mut self.room[self.start + at..][..size(element)], element);
    }

    /// Keeps the first `count` elements, which end at offset `at`.
    pub(crate) fn truncate(&mut self, at: usize, count: usize) {
        (self.end, self.count) = (self.start + at, count);
    }

    /// Removes the elements before offset `at`. `count` elements remain.
    pub(crate) fn skip(&mut self, at: usize, count: usize) {
        (self.start, self.count) = (self.start + at, count);
    }

    /// Moves the elements from offset `at` on, which are `count`, to a new chunk.
    pub(crate) fn split_off(&mut self, at: usize, count: usize) -> Self {
        let other = Self::of(self.bytes()[at..].to_vec(), count);
        self.truncate(at, self.count - count);
        self.fit(SPARE);
        other
    }

    /// Removes the elements for which `keeps` returns false. This may leave the chunk empty.
    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&[u8]) -> bool) {
        let (mut at, mut to) = (self.start, self.start);
        while at < self.end {
            let (element, others) = split_first(&self.room[at..self.end]);
            let size = self.end - at - others.len();
            if keeps(&element) {
                if at > to {
                    self.room.copy_within(at..at + size, to);
                }
                to += size;
            } else {
                self.count -= 1;
            }
            at += size;
        }
        self.end = to;
        self.fit(SPARE);
    }

    /// Makes a gap of `size` bytes at offset `at`, and returns it.
    fn open(&mut self, at: usize, size: usize, spare: usize) -> &mut [u8] {
        let (place, to_right) = (self.start + at, at * 2 >= self.used());
        if to_right && self.room.len() - self.end >= size {
            self.room.copy_within(place..self.end, place + size);
            self.end += size;
        } else if !to_right && self.start >= size {
            self.room.copy_within(self.start..place, self.start - size);
            self.start -= size;
        } else {
            self.reopen(at, size, to_right, spare);
        }
        &mut self.room[self.start + at..][..size]
    }

    /// Like [`Chunk::open`], but moves the elements to another buffer. Its free room is on the side
    /// that needs it now, and fits further elements of this size.
    fn reopen(&mut self, at: usize, size: usize, to_right: bool, spare: usize) {
        let used = self.used() + size;
        let free = spare.min(MOST - used) / size * size;
        let start = if to_right { 0 } else { free };
        let mut room = vec![0; used + free];
        let (before, behind) = self.bytes().split_at(at);
        room[start..start + at].copy_from_slice(before);
        room[start + at + size..start + used].copy_from_slice(behind);
        (self.room, self.start, self.end) = (Room::Own(room.into()), start, start + used);
    }

    /// Takes a smaller buffer if more than twice `spare` bytes of this one are free.
    pub(crate) fn fit(&mut self, spare: usize) {
        if self.room.len() - self.used() > 2 * spare {
            *self = Self::of(self.bytes().to_vec(), self.count);
        }
    }
}

#[cfg(test)]
impl Chunk {
    /// Checks what must hold for every chunk of a list.
    pub(crate) fn check(&self, spare: usize) {
        let (mut bytes, mut count) = (self.bytes(), 0);
        while !bytes.is_empty() {
            bytes = split_first(bytes).1;
            count += 1;
        }
        assert_eq!(count, self.count);
        assert!(count == 1 || count > 1 && self.used() <= MOST, "{count} elements of {} bytes", self.used());
        let len = self.room.len();
        assert!(len <= MOST.max(self.used()));
        assert!(len - self.used() <= 2 * spare, "{} of {len} bytes are in use", self.used());
    }
}

impl Defrag for Chunk {
    fn defrag(&mut self, part: usize) -> bool {
        match &mut self.room {
            Room::Own(buffer) => buffer.defrag(part),
            Room::Shared(buffer) => Arc::get_mut(buffer).is_some_and(|buffer| buffer.defrag(part)),
        }
    }
}

//! A chunk: elements of a list side by side in one buffer. The length of each element stands before
//! it and, mirrored, behind it. So a chunk can be read from both ends.
//!
//! A length is stored in groups of 7 bits, the lowest first. All groups but the last have their top
//! bit set.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use crate::data::types::list::End;

/// The largest size of a chunk in bytes, unless it holds a single longer element. With the word
/// that the allocator adds, it is a power of two.
const MOST: usize = 4096 - OWN;
const OWN: usize = 8;
/// The size of the smallest buffer.
const LEAST: usize = 32 - OWN;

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
    Own(Box<[u8]>),
    /// Another list refers to this buffer too. It is copied before it changes.
    Shared(Arc<Box<[u8]>>),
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
        Self::Own((**self).into())
    }
}

/// Returns the number of bytes that a length takes.
const fn width(len: usize) -> usize {
    ((usize::BITS - (len | 1).leading_zeros()) as usize).div_ceil(7)
}

/// Returns the number of bytes that an element of this length takes.
pub(crate) const fn size(len: usize) -> usize {
    len + 2 * width(len)
}

/// Returns the size of a buffer for this number of bytes.
fn room_for(bytes: usize) -> usize {
    if bytes > MOST { bytes } else { (bytes + OWN).next_power_of_two().max(LEAST + OWN) - OWN }
}

/// Reads a length, and returns it with the number of bytes it takes. `bytes` must come in the order
/// in which they were written.
#[cold]
fn length<'a>(bytes: impl Iterator<Item = &'a u8>) -> (usize, usize) {
    let (mut len, mut width) = (0, 0);
    for byte in bytes {
        len |= usize::from(byte & 0x7f) << (7 * width);
        width += 1;
        if byte & 0x80 == 0 {
            break;
        }
    }
    (len, width)
}

/// Returns the first element of `bytes`, and the remaining elements.
#[inline]
pub(crate) fn split_first(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (len, width) = match bytes.first() {
        // Most elements are short.
        Some(&byte) if byte < 0x80 => (usize::from(byte), 1),
        _ => length(bytes.iter()),
    };
    let (first, others) = bytes.split_at(len + 2 * width);
    (&first[width..][..len], others)
}

/// Returns the last element of `bytes`, and the remaining elements.
#[inline]
pub(crate) fn split_last(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (len, width) = match bytes.last() {
        Some(&byte) if byte < 0x80 => (usize::from(byte), 1),
        _ => length(bytes.iter().rev()),
    };
    let (others, last) = bytes.split_at(bytes.len() - (len + 2 * width));
    (&last[width..][..len], others)
}

/// Writes an element to `room`, which it fills exactly.
fn write(room: &mut [u8], element: &[u8]) {
    let (mut len, width) = (element.len(), width(element.len()));
    let behind = room.len() - width;
    for i in 0..width {
        let byte = (len & 0x7f) as u8 | if i + 1 < width { 0x80 } else { 0 };
        (room[i], room[behind + width - 1 - i]) = (byte, byte);
        len >>= 7;
    }
    room[width..behind].copy_from_slice(element);
}

impl Chunk {
    /// Creates a chunk with one element.
    pub(crate) fn new(element: &[u8]) -> Self {
        let end = size(element.len());
        let mut room = vec![0; room_for(end)].into_boxed_slice();
        write(&mut room[..end], element);
        Self { room: Room::Own(room), start: 0, end, count: 1 }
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
        self.used() + other.used() <= MOST / 2
    }

    /// Returns whether elements of this size can be added at an end again and again, without moving
    /// the other elements each time.
    pub(crate) fn takes_at(&self, end: End, size: usize) -> bool {
        let free = match end {
            End::Left => self.start,
            End::Right => self.room.len() - self.end,
        };
        self.takes(size) && (free >= size || self.used() <= MOST / 2)
    }

    /// Returns the offset of an element in [`Chunk::bytes`].
    pub(crate) fn offset(&self, nth: usize) -> usize {
        let mut bytes = self.bytes();
        if nth <= self.count / 2 {
            (0..nth).for_each(|_| bytes = split_first(bytes).1);
            self.used() - bytes.len()
        } else {
            (nth..self.count).for_each(|_| bytes = split_last(bytes).1);
            bytes.len()
        }
    }

    /// Inserts an element at an offset where another one begins, or at the end. The chunk must have
    /// room for it.
    pub(crate) fn insert(&mut self, at: usize, element: &[u8]) {
        write(self.open(at, size(element.len())), element);
        self.count += 1;
    }

    /// Appends all elements of another chunk. This chunk must have room for them.
    pub(crate) fn append(&mut self, other: &Self) {
        self.open(self.used(), other.used()).copy_from_slice(other.bytes());
        self.count += other.count;
    }

    /// Overwrites an element with one of equal length.
    pub(crate) fn overwrite(&mut self, at: usize, element: &[u8]) {
        write(&mut self.room[self.start + at..][..size(element.len())], element);
    }

    /// Keeps the first `count` elements, which end at offset `at`.
    pub(crate) fn truncate(&mut self, at: usize, count: usize) {
        (self.end, self.count) = (self.start + at, count);
        self.fit();
    }

    /// Removes the elements before offset `at`. `count` elements remain.
    pub(crate) fn skip(&mut self, at: usize, count: usize) {
        (self.start, self.count) = (self.start + at, count);
        self.fit();
    }

    /// Moves the elements from offset `at` on, which are `count`, to a new chunk.
    pub(crate) fn split_off(&mut self, at: usize, count: usize) -> Self {
        let bytes = &self.bytes()[at..];
        let mut room = vec![0; room_for(bytes.len())].into_boxed_slice();
        room[..bytes.len()].copy_from_slice(bytes);
        let other = Self { room: Room::Own(room), start: 0, end: bytes.len(), count };
        self.truncate(at, self.count - count);
        other
    }

    /// Removes the elements for which `keeps` returns false. This may leave the chunk empty.
    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&[u8]) -> bool) {
        let (mut at, mut to) = (self.start, self.start);
        while at < self.end {
            let (element, _) = split_first(&self.room[at..self.end]);
            let size = size(element.len());
            if keeps(element) {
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
        self.fit();
    }

    /// Makes a gap of `size` bytes at offset `at`, and returns it.
    fn open(&mut self, at: usize, size: usize) -> &mut [u8] {
        let (place, to_right) = (self.start + at, at * 2 >= self.used());
        if to_right && self.room.len() - self.end >= size {
            self.room.copy_within(place..self.end, place + size);
            self.end += size;
        } else if !to_right && self.start >= size {
            self.room.copy_within(self.start..place, self.start - size);
            self.start -= size;
        } else {
            self.reopen(at, size, to_right);
        }
        &mut self.room[self.start + at..][..size]
    }

    /// Like [`Chunk::open`], but moves the elements to another buffer. If the old one is more than
    /// half full, the new one is larger. All of its free room is then on the side that needs it
    /// now. Otherwise it has an equal size, with free room at both ends. In both cases the free
    /// room lasts for about as many bytes as are moved here.
    fn reopen(&mut self, at: usize, size: usize, to_right: bool) {
        let (used, len) = (self.used() + size, self.room.len());
        let grows = self.used() > len / 2;
        let len = room_for(used.max(if grows { MOST.min(len + 1) } else { len }));
        let start = match (grows, to_right) {
            (false, _) => (len - used) / 2,
            (true, true) => 0,
            (true, false) => len - used,
        };
        let mut room = vec![0; len].into_boxed_slice();
        let (before, behind) = self.bytes().split_at(at);
        room[start..start + at].copy_from_slice(before);
        room[start + at + size..start + used].copy_from_slice(behind);
        (self.room, self.start, self.end) = (Room::Own(room), start, start + used);
    }

    /// Takes a smaller buffer when three quarters of this one are free.
    fn fit(&mut self) {
        let mut len = self.room.len();
        while len > LEAST && len <= MOST && self.used() <= len / 4 {
            len = (len + OWN) / 2 - OWN;
        }
        if len < self.room.len() {
            let mut room = vec![0; len].into_boxed_slice();
            room[..self.used()].copy_from_slice(self.bytes());
            (self.start, self.end, self.room) = (0, self.used(), Room::Own(room));
        }
    }
}

#[cfg(test)]
impl Chunk {
    /// Checks what must hold for every chunk of a list.
    pub(crate) fn check(&self) {
        let (mut bytes, mut count) = (self.bytes(), 0);
        while !bytes.is_empty() {
            bytes = split_first(bytes).1;
            count += 1;
        }
        assert_eq!(count, self.count);
        assert!(count == 1 || count > 1 && self.used() <= MOST, "{count} elements of {} bytes", self.used());
        let len = self.room.len();
        assert_eq!(len, room_for(if len > MOST { self.used() } else { len }));
        assert!(len == LEAST || self.used() * 4 > len, "{} of {len} bytes are in use", self.used());
    }
}

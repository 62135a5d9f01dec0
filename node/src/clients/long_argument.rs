//! A long argument is read into an allocation of its own, which SET then keeps as the value. So the
//! system's copy from the socket is nearly the only one.
//!
//! The input buffer holds the request as if this argument were empty. When the request is complete, it is
//! appended to the argument, because all arguments must be ranges of one buffer.

use std::ops::Range;

use crate::resp::{Args, Parser};

/// An argument of this length is long, in bytes.
const LONG: usize = 48 * 1024;
/// It gets its allocation when this much of it has arrived, in bytes.
const LEAST_ARRIVED: usize = 24 * 1024;
/// The room for the rest of the request, in bytes. The part before the argument may take half of it.
/// A stored string keeps this room.
const REST: usize = 896;
/// Up to this size the allocator may copy a buffer that grows, in bytes. It remaps a larger one.
const COPIED: usize = 32 << 20;

pub(super) struct LongArgument {
    bytes: Vec<u8>,
    /// The length that the request has announced.
    len: usize,
    /// Its offset in the request, and its index among the arguments.
    pub(super) offset: usize,
    index: usize,
    /// All arguments, once the request is complete.
    ranges: Vec<Range<usize>>,
}

impl LongArgument {
    /// Takes over the argument for which the parser waits, if that pays. `request` is what has arrived.
    pub(super) fn begin(parser: &mut Parser, request: &[u8]) -> Option<Self> {
        let (awaited, following) = parser.awaited()?;
        let (len, offset, before) = (awaited.len(), awaited.start, parser.args(request));
        // The following arguments are copied, and only those of SET are known to be short.
        let ends_soon = following == 0 || before.len() == 2 && before.is(0, "set");
        if len < LONG || request.len() - offset < LEAST_ARRIVED || offset > REST / 2 || !ends_soon {
            return None;
        }
        let index = before.len();
        parser.omit_awaited();
        Some(Self { bytes: Vec::new(), len, offset, index, ranges: Vec::new() })
    }

    /// Returns how many bytes it holds, and for how many more it has room.
    pub(super) fn sizes(&self) -> (usize, usize) {
        (self.bytes.len(), self.bytes.capacity() - self.bytes.len())
    }

    pub(super) fn missing(&self) -> usize {
        self.len.saturating_sub(self.bytes.len())
    }

    /// Adds as many of these bytes as belong to the argument, and returns their number.
    pub(super) fn add(&mut self, bytes: &[u8]) -> usize {
        let bytes = &bytes[..bytes.len().min(self.missing())];
        self.room(bytes.len()).extend_from_slice(bytes);
        bytes.len()
    }

    /// Removes the bytes that were read beyond the argument, and returns them.
    pub(super) fn take_surplus(&mut self) -> Vec<u8> {
        self.bytes.drain(self.len.min(self.bytes.len())..).collect()
    }

    /// Returns the buffer, with room for `more` bytes. It grows with the bytes that have arrived, to 8 times
    /// their number at most. The steps are counted back from the whole length, so that the last and
    /// largest copy is an eighth of the argument.
    pub(super) fn room(&mut self, more: usize) -> &mut Vec<u8> {
        let needed = self.bytes.len() + more;
        if needed > self.bytes.capacity() {
            let smaller = |size: &usize| Some(size / if *size > COPIED { 2 } else { 8 });
            let steps = std::iter::successors(Some(self.len.saturating_add(REST)), smaller);
            let size = steps.take_while(|size| *size >= needed).last().unwrap_or(needed);
            self.bytes.reserve_exact(size - self.bytes.len());
        }
        &mut self.bytes
    }

    /// Returns all arguments of the complete request, and this one.
    pub(super) fn join(&mut self, parser: &Parser, request: &[u8]) -> (Args<'_>, &[u8]) {
        if self.ranges.is_empty() {
            self.bytes.reserve_exact(request.len());
            self.bytes.extend_from_slice(request);
            self.ranges
                .extend(parser.ranges().iter().map(|range| range.start + self.len..range.end + self.len));
            self.ranges[self.index] = 0..self.len;
        }
        (Args::new(&self.bytes, &self.ranges), &self.bytes[..self.len])
    }

    /// Returns the argument. It keeps the room for a request, so that its memory fits the next argument
    /// of this length when it is freed.
    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        self.bytes.truncate(self.len);
        self.bytes.shrink_to(self.len + REST);
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_grows_with_the_bytes_that_have_arrived() {
        for len in [LONG, 3_000_000, 512 << 20, usize::MAX / 2] {
            let mut long = LongArgument { bytes: Vec::new(), len, offset: 0, index: 0, ranges: Vec::new() };
            for _ in 0..100 {
                long.add(&[0; LEAST_ARRIVED]);
                let (arrived, room) = long.sizes();
                assert!(room <= 7 * arrived && arrived + room <= len + REST, "{arrived} and {room} of {len}");
            }
        }
    }
}

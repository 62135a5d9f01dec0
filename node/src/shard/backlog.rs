//! The last part of a stream, stored once for all its readers.
//!
//! Each reader has its own position, and reads the bytes without a copy. A position is the number
//! of bytes of the stream before it.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// The size of the chunks into which bytes are copied, and of the steps in which they are dropped.
const CHUNK: usize = 16 * 1024;
/// A buffer of such a length can become a chunk itself. A longer one would stay too long for its last bytes.
pub(crate) const ADOPTED: RangeInclusive<usize> = 8 * 1024..=4 << 20;

/// One call drops at most this number of bytes more than were added since the last one, so that no client
/// waits until all memory is freed.
const DROPPED_AT_ONCE: usize = 16 << 20;

/// The end of a stream, from some position on.
#[derive(Debug)]
pub struct Backlog {
    /// The position of the first byte that is kept. It is in the first chunk.
    start: u64,
    end: u64,
    /// The end at the last call of [`Backlog::trim`].
    trimmed_at: u64,
    /// Each chunk with its position. All are full except the last.
    chunks: VecDeque<(u64, Vec<u8>)>,
}

impl Backlog {
    /// Makes an empty backlog for a stream that has reached this position.
    pub(crate) fn new(start: u64) -> Self {
        Self { start, end: start, trimmed_at: start, chunks: VecDeque::new() }
    }

    /// The position of the first byte that is kept.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// The position after the last byte.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// The number of bytes that are kept.
    pub fn len(&self) -> usize {
        (self.end - self.start) as usize
    }

    /// Whether no byte is kept.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The memory that it takes, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let Some((first, last)) = self.chunks.front().zip(self.chunks.back()) else { return 0 };
        (last.0 - first.0) as usize + last.1.capacity() + self.chunks.len() * size_of_val(last)
    }

    /// Adds bytes to the end of the stream.
    pub(crate) fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let chunk = match self.chunks.back_mut() {
                Some((_, last)) if last.len() < last.capacity() => last,
                _ => {
                    self.chunks.push_back((self.end, Vec::with_capacity(CHUNK)));
                    continue;
                }
            };
            let (now, later) = bytes.split_at(bytes.len().min(chunk.capacity() - chunk.len()));
            chunk.extend_from_slice(now);
            self.end += now.len() as u64;
            bytes = later;
        }
    }

    /// Like [`Backlog::push`], but keeps a long buffer instead of copying it.
    pub(crate) fn append(&mut self, bytes: Cow<'_, [u8]>) {
        match bytes {
            Cow::Owned(mut bytes) if ADOPTED.contains(&bytes.len()) => {
                crate::memory::expect_long_buffers();
                self.chunks.back_mut().into_iter().for_each(|(_, last)| last.shrink_to_fit());
                bytes.shrink_to_fit();
                let position = self.end;
                self.end += bytes.len() as u64;
                self.chunks.push_back((position, bytes));
            }
            _ => self.push(&bytes),
        }
    }

    /// Returns bytes that follow a position; there may be more after them. Returns nothing at the
    /// end of the stream, and for a position that is not kept.
    pub fn read(&self, position: u64) -> &[u8] {
        self.pieces(position).next().unwrap_or_default()
    }

    /// Like [`Backlog::read`], for all bytes up to the end.
    pub(crate) fn pieces(&self, position: u64) -> impl Iterator<Item = &[u8]> {
        let first = match self.chunks.back() {
            _ if !(self.start..self.end).contains(&position) => self.chunks.len(),
            Some((last, _)) if *last <= position => self.chunks.len() - 1,
            _ => self.chunks.partition_point(|(at, _)| *at <= position) - 1,
        };
        self.chunks.range(first..).map(move |(at, bytes)| &bytes[position.saturating_sub(*at) as usize..])
    }

    /// Drops the oldest bytes. At least `keep` bytes stay, and all from position `needed` on.
    pub(crate) fn trim(&mut self, keep: usize, needed: u64) {
        let added = self.end - std::mem::replace(&mut self.trimmed_at, self.end);
        let surplus = self.len().saturating_sub(keep.saturating_add(1)) as u64;
        let dropped = surplus.min(needed.saturating_sub(self.start)).min(added + DROPPED_AT_ONCE as u64);
        self.start += dropped - dropped % CHUNK as u64;
        while self.chunks.get(1).is_some_and(|(second, _)| *second <= self.start) {
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn every_reader_reads_the_stream(pieces: Vec<u16>, keep: u16) -> bool {
            let byte = |position: u64| (position % 251) as u8;
            // Any part of the stream begins in the first 251 bytes of this.
            let stream: Vec<u8> = (0..1 << 17).map(byte).collect();
            let part = |position: u64, len: usize| &stream[(position % 251) as usize..][..len];
            let (begin, keep) = (1 << 40, usize::from(keep));
            let mut backlog = Backlog::new(begin);
            let (mut slow, mut end) = (begin, begin);
            for len in pieces {
                let piece = part(end, usize::from(len));
                backlog.append(if len % 2 == 0 { piece.into() } else { piece.to_vec().into() });
                end += u64::from(len);
                // The slow reader reads one piece, a fast one all that there is.
                let mut fast = slow;
                for piece in backlog.pieces(slow) {
                    assert!(piece == part(fast, piece.len()) && piece == backlog.read(fast));
                    fast += piece.len() as u64;
                }
                assert_eq!((fast, backlog.end()), (end, end));
                slow += backlog.read(slow).len() as u64;
                backlog.trim(keep, slow);
                assert!(backlog.start() <= slow && backlog.len() >= keep.min((end - begin) as usize));
            }
            // Without a reader, little more than `keep` bytes stays.
            (0..1000).for_each(|_| backlog.trim(keep, u64::MAX));
            backlog.len() <= keep + CHUNK && backlog.end() == end
        }
    }

    #[test]
    fn a_long_write_is_not_copied_and_pushes_as_much_out() {
        let mut backlog = Backlog::new(0);
        for _ in 0..5 {
            let (write, position) = (vec![0; 3 << 20], backlog.end());
            let address = write.as_ptr();
            backlog.append(write.into());
            assert_eq!(backlog.read(position).as_ptr(), address);
            backlog.trim(CHUNK, u64::MAX);
            assert!(backlog.len() <= 2 * CHUNK && backlog.memory() < 4 << 20);
        }
    }

    #[test]
    fn a_position_that_is_not_kept_gives_nothing() {
        let mut backlog = Backlog::new(100);
        backlog.push(b"abc");
        assert_eq!(backlog.read(101), b"bc");
        assert_eq!(
            [backlog.read(99), backlog.read(103), backlog.read(104), backlog.read(u64::MAX)],
            [b""; 4]
        );
        assert_eq!((backlog.start(), backlog.end(), backlog.len()), (100, 103, 3));
    }
}

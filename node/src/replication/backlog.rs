//! The last part of a stream, stored once for all its readers.
//!
//! Each reader has its own position, and reads the bytes without a copy. A position is the number
//! of bytes of the stream before it.

use std::collections::VecDeque;

/// The size of a chunk, in bytes. Only whole chunks are dropped.
const CHUNK: usize = 16 * 1024;

/// At most this number of chunks is dropped at once, so that no client waits until all memory is
/// freed.
const DROPPED_AT_ONCE: usize = 64;

/// The end of a stream, from some position on.
#[derive(Debug)]
pub struct Backlog {
    /// The position of the first byte that is kept.
    start: u64,
    /// All chunks are full except the last.
    chunks: VecDeque<Vec<u8>>,
}

impl Backlog {
    /// Makes an empty backlog for a stream that has reached this position.
    pub fn new(start: u64) -> Self {
        Self { start, chunks: VecDeque::new() }
    }

    /// The position of the first byte that is kept.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// The position after the last byte.
    pub fn end(&self) -> u64 {
        self.start + self.len() as u64
    }

    /// The number of bytes that are kept.
    pub fn len(&self) -> usize {
        self.chunks.back().map_or(0, |last| (self.chunks.len() - 1) * CHUNK + last.len())
    }

    /// Whether no byte is kept.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The memory that it takes, in bytes.
    pub fn memory(&self) -> usize {
        self.chunks.len() * (CHUNK + size_of::<Vec<u8>>())
    }

    /// Adds bytes to the end of the stream.
    pub fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let chunk = match self.chunks.back_mut() {
                Some(last) if last.len() < CHUNK => last,
                _ => {
                    self.chunks.push_back(Vec::with_capacity(CHUNK));
                    continue;
                }
            };
            let (now, later) = bytes.split_at(bytes.len().min(CHUNK - chunk.len()));
            chunk.extend_from_slice(now);
            bytes = later;
        }
    }

    /// Returns bytes that follow a position; there may be more after them. Returns nothing at the
    /// end of the stream, and for a position that is not kept.
    pub fn read(&self, position: u64) -> &[u8] {
        let Some(skipped) = position.checked_sub(self.start) else { return &[] };
        let skipped = usize::try_from(skipped).unwrap_or(usize::MAX);
        self.chunks.get(skipped / CHUNK).and_then(|chunk| chunk.get(skipped % CHUNK..)).unwrap_or_default()
    }

    /// Drops the oldest bytes. At least `keep` bytes stay, and all from position `needed` on.
    pub fn trim(&mut self, keep: usize, needed: u64) {
        for _ in 0..DROPPED_AT_ONCE {
            let next = self.start + CHUNK as u64;
            if self.len() <= CHUNK.saturating_add(keep) || next > needed {
                return;
            }
            self.chunks.pop_front();
            self.start = next;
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
                backlog.push(part(end, usize::from(len)));
                end += u64::from(len);
                // The slow reader reads one piece, a fast one all that there is.
                let mut fast = slow;
                while !backlog.read(fast).is_empty() {
                    let piece = backlog.read(fast);
                    assert!(piece == part(fast, piece.len()));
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

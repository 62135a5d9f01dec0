//! A pair of numbers for each state, in as few bytes as the greatest numbers need.

use std::cell::RefCell;
use std::io;
use std::path::Path;

use super::parts::Pair;
use super::scratch::Scratch;

/// The number of values in a piece.
const PIECE: usize = 1 << 15;
/// The number of values that are read from the disk together, and the number of such blocks that are kept.
const BLOCK: usize = 256;
const BLOCKS: usize = 64;
/// A value is read as one word, so this number of bytes follows the last one.
const WORD: usize = 8;

/// The values are in pieces that never move, because a growing vector would need its memory twice for
/// a moment. The first pieces may be on the disk.
#[derive(Default)]
pub(super) struct Column {
    pieces: Vec<Piece>,
    len: usize,
    file: Option<Scratch>,
    /// For each piece on the disk, where it begins in the file.
    starts: Vec<u64>,
    /// Blocks that were read, each with its number.
    blocks: RefCell<Vec<(usize, Vec<u8>)>>,
}

struct Piece {
    /// It is empty if the piece is on the disk.
    bytes: Box<[u8]>,
    layout: Layout,
}

/// The bits that the two numbers of a value have.
#[derive(Clone, Copy, Default)]
struct Layout {
    /// The greatest value.
    most: u64,
    /// The number of bits of the first number.
    shift: u32,
    /// The number of bytes of a value.
    width: u32,
}

impl Layout {
    /// Returns a layout that has room for this value too.
    fn with(self, value: Pair) -> Self {
        let [first, second] = Pair(self.most | value.0).halves().map(|number| 32 - number.leading_zeros());
        let most = ((1 << second) - 1) << 32 | ((1 << first) - 1);
        Self { most, shift: first, width: (first + second).div_ceil(8) }
    }

    #[inline]
    fn read(self, bytes: &[u8], at: usize) -> Option<Pair> {
        let word = u64::from_le_bytes(*bytes.get(at * self.width as usize..)?.first_chunk()?);
        Some(Pair((word >> self.shift << 32 | u64::from(word as u32)) & self.most))
    }
}

impl Piece {
    fn new(layout: Layout) -> Self {
        Self { bytes: vec![0; PIECE * layout.width as usize + WORD].into(), layout }
    }

    /// Writes the value behind the last one.
    #[inline]
    fn write(&mut self, at: usize, value: Pair) {
        let [first, second] = value.halves().map(u64::from);
        let start = at * self.layout.width as usize;
        self.bytes[start..start + WORD].copy_from_slice(&(second << self.layout.shift | first).to_le_bytes());
    }

    /// Makes room for a greater value behind the first `len` ones.
    #[cold]
    fn widen(&mut self, len: usize, value: Pair) {
        let old = std::mem::replace(self, Self::new(self.layout.with(value)));
        let values = (0..len).filter_map(|at| old.layout.read(&old.bytes, at));
        values.enumerate().for_each(|(at, value)| self.write(at, value));
    }
}

impl Column {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> Pair {
        let piece = &self.pieces[number as usize / PIECE];
        piece.layout.read(&piece.bytes, number as usize % PIECE).unwrap_or_else(|| self.read(number as usize))
    }

    #[cold]
    #[inline(never)]
    fn read(&self, number: usize) -> Pair {
        let layout = self.pieces[number / PIECE].layout;
        let mut blocks = self.blocks.borrow_mut();
        blocks.resize_with(BLOCKS, || (usize::MAX, Vec::new()));
        let (block, bytes) = &mut blocks[number / BLOCK % BLOCKS];
        if *block != number / BLOCK {
            let len = BLOCK * layout.width as usize;
            bytes.resize(len + WORD, 0);
            let start = self.starts[number / PIECE] + (number % PIECE / BLOCK * len) as u64;
            self.file.as_ref().expect("a piece is in memory or in the file").read(start, bytes);
            *block = number / BLOCK;
        }
        layout.read(bytes, number % BLOCK).expect("a block has all its values")
    }

    #[inline]
    pub(super) fn push(&mut self, value: Pair) {
        let at = self.len % PIECE;
        if at == 0 {
            let layout = self.pieces.last().map_or(Layout::default(), |piece| piece.layout);
            self.pieces.push(Piece::new(layout));
        }
        if let Some(piece) = self.pieces.last_mut() {
            if value.0 & !piece.layout.most != 0 {
                piece.widen(at, value);
            }
            piece.write(at, value);
        }
        self.len += 1;
    }

    /// Moves the full pieces ahead of the value `end` to the disk. No value is lost by an error.
    pub(super) fn spill(&mut self, end: usize, folder: &Path) -> io::Result<()> {
        for piece in self.pieces.iter_mut().take(end.min(self.len) / PIECE).skip(self.starts.len()) {
            let file = match &mut self.file {
                Some(file) => file,
                none => none.insert(Scratch::new(folder)?),
            };
            self.starts.push(file.append(&piece.bytes)?);
            piece.bytes = Box::default();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_all_sizes_are_found_in_memory_and_on_the_disk() {
        let cut = |n: u32, bits: u32| (u64::from(n.wrapping_mul(0x9e37_79b9)) >> (32 - bits.min(32))) as u32;
        let value = |n: u32| Pair::new(cut(n, n / 4_000), cut(!n, (n / 3_000).saturating_sub(15)));
        let mut column = Column::default();
        for n in 0..200_000 {
            column.push(value(n));
            if n % 90_000 == 89_999 {
                column.spill(n as usize, &std::env::temp_dir()).expect("room");
            }
        }
        assert_eq!((column.len(), column.starts.len()), (200_000, 5));
        assert_eq!((column.pieces[0].layout.width, column.pieces[5].layout.width), (1, 8));
        assert!((0..200_000).rev().all(|n| column.get(n) == value(n)));
    }
}

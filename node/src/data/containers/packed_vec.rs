//! A vector of byte strings, for the members of large collections.
//!
//! The short strings of [`BLOCK`] neighbouring places share one allocation. So a string costs about 5
//! bytes beyond its length, where a box would cost about 32. A change moves the bytes of one block at
//! most, and leaves no garbage to collect.

use std::ops::Range;

use crate::memory::defrag::{self, Defrag};
use crate::memory::{of_array, prefetch_all, taken};

/// The number of places in a block.
const BLOCK: usize = 16;
/// A longer string has an allocation of its own, in bytes.
const SHORT: usize = 255;
/// A block keeps at most this much unused room after a change, in bytes, or an eighth of its size.
const SLACK: usize = 32;
/// From this number of strings on, the last block has room for those that it still lacks.
const MANY: usize = 16 * BLOCK;

/// Byte strings at places without gaps.
#[derive(Clone, Debug, Default)]
pub(crate) struct PackedVec {
    blocks: Vec<Block>,
    len: usize,
}

/// Places that are not in use hold the empty string.
#[derive(Clone, Debug, Default)]
struct Block {
    /// The short strings, one after the other.
    bytes: Vec<u8>,
    /// Where each string ends in `bytes`. A long string is empty there.
    ends: [u16; BLOCK],
    /// The long strings, if there are any.
    long: Option<Box<[Box<[u8]>; BLOCK]>>,
}

const _: () = assert!(BLOCK * SHORT <= u16::MAX as usize);

impl PackedVec {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn reserve(&mut self, strings: usize) {
        self.blocks.reserve_exact(strings.div_ceil(BLOCK));
    }

    /// Returns the string at a place below [`Self::len`].
    #[inline]
    pub(crate) fn at(&self, place: usize) -> &[u8] {
        debug_assert!(place < self.len);
        self.blocks[place / BLOCK].get(place % BLOCK)
    }

    pub(crate) fn get(&self, place: usize) -> Option<&[u8]> {
        (place < self.len).then(|| self.at(place))
    }

    /// Lets the processor load the bytes around the place `next`, and the address of those around `later`.
    pub(crate) fn prefetch(&self, next: usize, later: usize) {
        prefetch_all(&self.blocks[later / BLOCK]);
        prefetch_all(&self.blocks[next / BLOCK].bytes[..]);
    }

    /// Adds the string that consists of these parts.
    pub(crate) fn push(&mut self, parts: &[&[u8]]) {
        let (place, len) = (self.len, total_len(parts));
        if place.is_multiple_of(BLOCK) {
            if self.blocks.len() == self.blocks.capacity() {
                self.blocks.reserve_exact(self.blocks.len() / 4 + 1);
            }
            self.blocks.push(Block::default());
        }
        self.len += 1;
        let (block, i) = (&mut self.blocks[place / BLOCK], place % BLOCK);
        if place >= MANY && len <= SHORT && block.spare() < len {
            // The next strings probably have a similar length.
            block.bytes.reserve_exact(len * (BLOCK - i));
        }
        block.set(i, parts);
        if i == BLOCK - 1 {
            block.trim();
        }
    }

    /// Replaces the string at a place below [`Self::len`].
    pub(crate) fn set(&mut self, place: usize, parts: &[&[u8]]) {
        assert!(place < self.len);
        let block = &mut self.blocks[place / BLOCK];
        block.set(place % BLOCK, parts);
        block.trim();
    }

    /// Removes the string at a place below [`Self::len`]. The last string takes that place.
    pub(crate) fn swap_remove(&mut self, place: usize) {
        assert!(place < self.len);
        self.len -= 1;
        let (block, i) = (&mut self.blocks[self.len / BLOCK], self.len % BLOCK);
        let (mut short, range) = ([0; SHORT], block.range(i));
        let short = &mut short[..range.len()];
        short.copy_from_slice(&block.bytes[range]);
        let long = block.take_long(i);
        block.set(i, &[]);
        if self.len < MANY {
            block.trim();
        }
        if place < self.len {
            self.set(place, &[short]);
            if let Some(long) = long {
                self.blocks[place / BLOCK].put_long(place % BLOCK, long);
            }
        }
        self.blocks.truncate(self.len.div_ceil(BLOCK));
        if self.blocks.capacity() > self.blocks.len() * 3 / 2 + 1 {
            self.blocks.shrink_to_fit();
        }
    }

    /// Returns the memory that the vector has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let allocated = of_array::<u8>;
        let mut memory = allocated(self.blocks.capacity() * size_of::<Block>());
        for block in &self.blocks {
            memory += allocated(block.bytes.capacity());
            if let Some(long) = block.long.as_deref() {
                memory += taken(size_of_val(long)) + long.iter().map(|it| allocated(it.len())).sum::<usize>();
            }
        }
        memory
    }
}

impl Block {
    #[inline]
    fn range(&self, i: usize) -> Range<usize> {
        let start = if i == 0 { 0 } else { self.ends[i - 1] };
        start.into()..self.ends[i].into()
    }

    #[inline]
    fn get(&self, i: usize) -> &[u8] {
        match (self.range(i), &self.long) {
            (range, Some(long)) if range.is_empty() => &long[i],
            (range, _) => &self.bytes[range],
        }
    }

    fn set(&mut self, i: usize, parts: &[&[u8]]) {
        let len = total_len(parts);
        let mut room = match &mut self.long {
            Some(long) if len > SHORT && long[i].len() == len => &mut long[i][..],
            _ if len > SHORT => {
                self.resize(i, 0);
                return self.put_long(i, parts.concat().into());
            }
            _ => {
                self.take_long(i);
                self.resize(i, len)
            }
        };
        for part in parts {
            let (filled, rest) = room.split_at_mut(part.len());
            filled.copy_from_slice(part);
            room = rest;
        }
    }

    /// Gives a short string another length, and returns its bytes.
    fn resize(&mut self, i: usize, len: usize) -> &mut [u8] {
        let (old, before) = (self.range(i), self.bytes.len());
        if len != old.len() {
            let after = before + len - old.len();
            self.bytes.reserve_exact(after.saturating_sub(before));
            self.bytes.resize(after.max(before), 0);
            self.bytes.copy_within(old.end..before, old.start + len);
            self.bytes.truncate(after);
            self.ends[i..].iter_mut().for_each(|end| *end = *end + len as u16 - old.len() as u16);
        }
        &mut self.bytes[old.start..old.start + len]
    }

    fn put_long(&mut self, i: usize, string: Box<[u8]>) {
        self.long.get_or_insert_default()[i] = string;
    }

    fn take_long(&mut self, i: usize) -> Option<Box<[u8]>> {
        let long = self.long.as_mut().filter(|long| !long[i].is_empty())?;
        let taken = std::mem::take(&mut long[i]);
        if long.iter().all(|it| it.is_empty()) {
            self.long = None;
        }
        Some(taken)
    }

    fn spare(&self) -> usize {
        self.bytes.capacity() - self.bytes.len()
    }

    fn trim(&mut self) {
        if self.spare() > SLACK.max(self.bytes.len() / 8) {
            // A block that shrank in place would leave a gap which is too small for other blocks.
            self.bytes = self.bytes.clone();
        }
    }
}

fn total_len(parts: &[&[u8]]) -> usize {
    parts.iter().map(|part| part.len()).sum()
}

impl Defrag for PackedVec {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.blocks);
        }
        let Some(block) = self.blocks.get_mut(part) else { return false };
        defrag::vec(&mut block.bytes);
        if let Some(long) = &mut block.long {
            defrag::boxed(long);
            long.iter_mut().for_each(defrag::bytes);
        }
        part + 1 < self.blocks.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::balance;

    crate::seeded::quickcheck! {
        fn it_behaves_like_a_vector_and_knows_its_memory(steps: Vec<(u8, u8, u8)>) -> bool {
            let (mut packed, mut model) = (PackedVec::default(), Vec::new());
            for (n, (action, place, len)) in steps.repeat(3).into_iter().enumerate() {
                let len = [0, 1, 7, 40, SHORT, SHORT + 1, 1000][usize::from(len) % 7];
                let string: Vec<u8> = (n..n + len).map(|byte| byte as u8).collect();
                let parts = [&string[..len / 2], &string[len / 2..]];
                match (action % 4, usize::from(place).checked_rem(model.len())) {
                    (0, Some(place)) => {
                        packed.swap_remove(place);
                        model.swap_remove(place);
                    }
                    (1, Some(place)) => {
                        packed.set(place, &parts);
                        model[place] = string;
                    }
                    _ => {
                        packed.push(&parts);
                        model.push(string);
                    }
                }
                assert!((0..).map_while(|place| packed.get(place)).eq(&model));
            }
            let (memory, before) = (packed.memory(), balance());
            drop(packed);
            before - balance() == memory as isize
        }
    }

    #[test]
    fn memory_follows_the_length_of_the_strings() {
        const ALL: usize = 4096;
        let mut packed = PackedVec::default();
        (0..ALL).for_each(|_| packed.push(&[&[0; 50]]));
        assert!(packed.memory() <= ALL * 56);
        (0..ALL).for_each(|place| packed.set(place, &[&[0; 1000]]));
        (0..ALL).for_each(|place| packed.set(place, &[&[0; 10]]));
        assert!(packed.memory() <= ALL * 18);
        (0..ALL).for_each(|_| packed.swap_remove(0));
        assert!(packed.memory() < 5000);
    }
}

//! States as bytes, for another process or for a checkpoint.
//!
//! A writer numbers the parts in the order in which it first writes them. A state is these two
//! numbers, and the content of a part follows the first use of its number. So each part goes to a
//! reader once, and the reader must read all bytes in their order.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::io;

use super::Travels;
use crate::check::explore::{Mix, Pair, Parts};

/// Writes states for one reader.
pub(super) struct Writer<M: Travels> {
    /// For each of the two parts: the reader's number by this process's number.
    numbers: [HashMap<u32, u32, BuildHasherDefault<Mix>>; 2],
    contents: M::Written,
}

/// Reads the states of one writer.
pub(super) struct Reader<M: Travels> {
    /// For each of the two parts: this process's number by the writer's number.
    numbers: [Vec<u32>; 2],
    contents: M::Read,
}

impl<M: Travels> Writer<M> {
    pub(super) fn new() -> Self {
        Self { numbers: Default::default(), contents: M::Written::default() }
    }

    /// Appends a state, and one bit that goes with it.
    pub(super) fn write(&mut self, model: &M, parts: &Parts, (state, bit): (Pair, bool), out: &mut Vec<u8>) {
        for (part, own) in state.halves().into_iter().enumerate() {
            let next = self.numbers[part].len() as u32;
            let number = *self.numbers[part].entry(own).or_insert(next);
            // Recent parts are the most frequent ones, and have short distances.
            let distance = u64::from(next - number);
            write_number(if part == 0 { distance << 1 | u64::from(bit) } else { distance }, out);
            if number == next {
                model.write_part(&mut self.contents, part, parts.get(part, own), out);
            }
        }
    }
}

impl<M: Travels> Reader<M> {
    pub(super) fn new() -> Self {
        Self { numbers: Default::default(), contents: M::Read::default() }
    }

    /// Reads what [`Writer::write`] has written, and returns the representative of the state.
    pub(super) fn read(
        &mut self,
        model: &M,
        parts: &Parts,
        cache: &mut M::Cache,
        input: &mut &[u8],
    ) -> io::Result<(Pair, bool)> {
        let word = read_number(input)?;
        let first = self.part(model, parts, 0, word >> 1, input)?;
        let second = self.part(model, parts, 1, read_number(input)?, input)?;
        Ok((model.representative(cache, parts, Pair::new(first, second)), word & 1 == 1))
    }

    fn part(
        &mut self,
        model: &M,
        parts: &Parts,
        part: usize,
        distance: u64,
        input: &mut &[u8],
    ) -> io::Result<u32> {
        let numbers = &mut self.numbers[part];
        if distance == 0 {
            numbers.push(parts.number(part, &model.read_part(&mut self.contents, part, input)?));
        }
        let at = (numbers.len() as u64).checked_sub(distance.max(1));
        at.map(|at| numbers[at as usize]).ok_or_else(|| io::Error::other("a state has an unknown part"))
    }
}

/// Appends a number, with seven bits in each byte. The high bit is set in all bytes but the last.
pub(in crate::check) fn write_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 128 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Reads what [`write_number`] has written.
pub(in crate::check) fn read_number(input: &mut &[u8]) -> io::Result<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let Some(&byte) = input.split_off_first() else { break };
        number |= u64::from(byte & 127) << shift;
        if byte < 128 {
            return Ok(number);
        }
    }
    Err(io::Error::other("a number has no end"))
}

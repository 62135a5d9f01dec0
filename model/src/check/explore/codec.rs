//! States as bytes, for another process or for a checkpoint.
//!
//! A writer numbers the parts in the order in which it first writes them. A state is these two
//! numbers, and the content of a part follows the first use of its number. So each part goes to a
//! reader once, and the reader must read all bytes in their order.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::io;

use super::{Explorable, Mix, Pair, Parts};

/// A model whose states can go to another process or into a checkpoint, although their parts contain
/// numbers that only this process knows. [`super::Explorer::run_together`] needs it.
pub trait Travels: Explorable {
    /// What was written for one reader so far.
    type Written: Default;
    /// What was read from one writer so far.
    type Read: Default;
    /// Answers that [`Travels::digest`] and [`Travels::representative`] remember.
    type Cache: Default;

    /// Whether each state of a checkpoint is still its own representative after [`Travels::read_tables`].
    const KEEPS_REPRESENTATIVES: bool = false;

    /// Returns a digest of everything that decides which states and steps the model has.
    fn world_digest(&self) -> io::Result<u64>;

    /// Returns a digest of a first part. It is the same in every process, and for all states that
    /// have one representative.
    fn digest(&self, cache: &mut Self::Cache, first: &[u8]) -> u64;

    /// Returns the digest that chooses the owner of the states with this part. The second part is asked
    /// first, and leaves the choice to the first one with `None`. The promises of [`Travels::digest`] apply.
    /// The fewer steps change the digest, the fewer states travel.
    fn route(&self, cache: &mut Self::Cache, part: usize, bytes: &[u8], processes: usize) -> Option<u64> {
        let _ = processes;
        (part == 0).then(|| self.digest(cache, bytes))
    }

    /// Removes all numbers of parts from a cache, like [`Explorable::forget`].
    fn forget_parts(cache: &mut Self::Cache) {
        *cache = Self::Cache::default();
    }

    /// Appends what the reader lacks of the model's growing tables. This is called ahead of the states of
    /// each checkpoint, and for each other process at the end of a search.
    fn write_tables(&self, written: &mut Self::Written, is_checkpoint: bool, out: &mut Vec<u8>) {
        let _ = (written, is_checkpoint, out);
    }

    /// Reads what [`Travels::write_tables`] has written.
    fn read_tables(&self, read: &mut Self::Read, is_checkpoint: bool, input: &mut &[u8]) -> io::Result<()> {
        let _ = (read, is_checkpoint, input);
        Ok(())
    }

    /// Appends the encoding of a part, with all contents that the reader lacks.
    fn write_part(&self, written: &mut Self::Written, part: usize, bytes: &[u8], out: &mut Vec<u8>);

    /// Reads what [`Travels::write_part`] has written, and returns this process's encoding of the part.
    fn read_part(&self, read: &mut Self::Read, part: usize, input: &mut &[u8]) -> io::Result<Vec<u8>>;

    /// Returns the state that this process explores in the place of one that another process has found.
    fn representative(&self, cache: &mut Self::Cache, parts: &Parts, state: Pair) -> Pair;

    /// Returns what the model has noted during the search, apart from states.
    fn write_notes(&self) -> Vec<u8>;

    /// Adds the notes of another process, or of an earlier run.
    fn read_notes(&self, notes: &[u8]) -> io::Result<()>;
}

/// Writes states for one reader.
pub(super) struct Writer<M: Travels> {
    /// For each of the two parts: the reader's number by this process's number.
    numbers: [HashMap<u32, u32, BuildHasherDefault<Mix>>; 2],
    pub(super) contents: M::Written,
}

/// Reads the states of one writer.
pub(super) struct Reader<M: Travels> {
    /// For each of the two parts: this process's number by the writer's number.
    numbers: [Vec<u32>; 2],
    pub(super) contents: M::Read,
}

impl<M: Travels> Writer<M> {
    pub(super) fn new() -> Self {
        Self { numbers: Default::default(), contents: M::Written::default() }
    }

    /// Appends a state.
    pub(super) fn write(&mut self, model: &M, parts: &Parts, state: Pair, out: &mut Vec<u8>) {
        for (part, own) in state.halves().into_iter().enumerate() {
            let next = self.numbers[part].len() as u32;
            let number = *self.numbers[part].entry(own).or_insert(next);
            // Recent parts are the most frequent ones, and have short distances.
            write_number(u64::from(next - number), out);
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

    /// Reads what [`Writer::write`] has written.
    pub(super) fn read(&mut self, model: &M, parts: &Parts, input: &mut &[u8]) -> io::Result<Pair> {
        Ok(Pair::new(self.part(model, parts, 0, input)?, self.part(model, parts, 1, input)?))
    }

    fn part(&mut self, model: &M, parts: &Parts, part: usize, input: &mut &[u8]) -> io::Result<u32> {
        let (numbers, distance) = (&mut self.numbers[part], read_number(input)?);
        if distance == 0 {
            numbers.push(parts.number(part, &model.read_part(&mut self.contents, part, input)?));
        }
        let at = (numbers.len() as u64).checked_sub(distance.max(1));
        at.map(|at| numbers[at as usize]).ok_or_else(|| io::Error::other("a state has an unknown part"))
    }
}

/// A writer and a reader for each process. Behind this trait, the search needs no model that travels.
pub(super) trait Codec {
    fn route(&mut self, part: usize, bytes: &[u8]) -> Option<u64>;

    fn write(&mut self, to: usize, parts: &Parts, state: Pair, out: &mut Vec<u8>);

    /// Returns the representative of the next state.
    fn read(&mut self, from: usize, parts: &Parts, input: &mut &[u8]) -> io::Result<Pair>;

    /// Returns the tables and the notes of the model.
    fn write_notes(&mut self, to: usize) -> Vec<u8>;

    fn read_notes(&mut self, from: usize, input: &[u8]) -> io::Result<()>;

    /// Returns the memory that [`Self::forget_parts`] frees.
    fn bytes(&self) -> usize;

    /// Forgets all numbers of parts. All processes must do this between the same two rounds.
    fn forget_parts(&mut self);
}

pub(super) struct Streams<'a, M: Travels> {
    model: &'a M,
    cache: M::Cache,
    ends: Vec<(Writer<M>, Reader<M>)>,
}

impl<'a, M: Travels> Streams<'a, M> {
    pub(super) fn new(model: &'a M, processes: usize) -> Self {
        let ends = (0..processes).map(|_| (Writer::new(), Reader::new())).collect();
        Self { model, cache: M::Cache::default(), ends }
    }
}

impl<M: Travels> Codec for Streams<'_, M> {
    fn route(&mut self, part: usize, bytes: &[u8]) -> Option<u64> {
        self.model.route(&mut self.cache, part, bytes, self.ends.len())
    }

    fn write(&mut self, to: usize, parts: &Parts, state: Pair, out: &mut Vec<u8>) {
        self.ends[to].0.write(self.model, parts, state, out);
    }

    fn read(&mut self, from: usize, parts: &Parts, input: &mut &[u8]) -> io::Result<Pair> {
        let state = self.ends[from].1.read(self.model, parts, input)?;
        Ok(self.model.representative(&mut self.cache, parts, state))
    }

    fn write_notes(&mut self, to: usize) -> Vec<u8> {
        let mut out = Vec::new();
        self.model.write_tables(&mut self.ends[to].0.contents, false, &mut out);
        [out, self.model.write_notes()].concat()
    }

    fn read_notes(&mut self, from: usize, mut input: &[u8]) -> io::Result<()> {
        self.model.read_tables(&mut self.ends[from].1.contents, false, &mut input)?;
        self.model.read_notes(input)
    }

    fn bytes(&self) -> usize {
        let tables = self.ends.iter().flat_map(|(writer, reader)| writer.numbers.iter().zip(&reader.numbers));
        tables.map(|(written, read)| (2 * written.capacity() + read.len()) * size_of::<u32>()).sum()
    }

    fn forget_parts(&mut self) {
        M::forget_parts(&mut self.cache);
        for (writer, reader) in &mut self.ends {
            (writer.numbers, reader.numbers) = Default::default();
        }
    }
}

/// Appends a number, with seven bits in each byte. The high bit is set in all bytes but the last.
#[inline]
pub(in crate::check) fn write_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 128 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Reads what [`write_number`] has written.
#[inline]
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

//! The numbers of the states that are on the disk. They are in a few sorted files, called *runs*.
//!
//! For each run, a filter in memory rules out nearly all states that it does not have. The filter
//! only saves reads: a state counts as known only if it is found in the file.

use std::io;
use std::path::Path;

use super::parts::Pair;
use super::scratch::Scratch;

/// The two parts of a state, and its number.
pub(super) type Entry = [u32; 3];

/// The number of bytes of an entry in a file.
const ENTRY: usize = size_of::<Entry>();
/// The number of entries that one look-up reads.
const BLOCK: usize = 64;
/// The number of entries that are written, or read for a merge, at once.
const BUFFER: usize = 1 << 13;
/// The number of states for each word of a filter.
const STATES_OF_WORD: usize = 6;

/// The runs, from the largest and oldest to the smallest.
#[derive(Default)]
pub(super) struct Runs(Vec<Run>);

struct Run {
    file: Scratch,
    len: usize,
    /// The first state of each block, as [`Pair::by_first`].
    firsts: Vec<u64>,
    /// A Bloom filter that has all bits of a state in one word.
    filter: Vec<u64>,
}

impl Runs {
    /// Returns the number of a state, if it is on the disk.
    #[inline]
    pub(super) fn find(&self, pair: Pair, hash: u64) -> Option<u32> {
        self.0.iter().rev().find_map(|run| run.may_have(hash).then(|| run.find(pair))?)
    }

    /// Adds states. After an error none of them is added.
    pub(super) fn add(&mut self, mut entries: Vec<Entry>, folder: &Path) -> io::Result<()> {
        entries.sort_unstable_by_key(key);
        self.0.push(Run::write(entries.len(), entries.into_iter(), folder)?);
        Ok(())
    }

    /// Merges runs until each has more than twice the length of the next. No state is lost by an error.
    pub(super) fn merge(&mut self, folder: &Path) -> io::Result<()> {
        while let [.., older, newer] = self.0.as_slice()
            && older.len <= 2 * newer.len
        {
            let merged =
                Run::write(older.len + newer.len, in_order(older.entries(), newer.entries()), folder)?;
            self.0.truncate(self.0.len() - 2);
            self.0.push(merged);
        }
        Ok(())
    }
}

impl Run {
    /// Writes `len` entries, which are in order.
    fn write(len: usize, entries: impl Iterator<Item = Entry>, folder: &Path) -> io::Result<Self> {
        let (firsts, filter) = (Vec::with_capacity(len.div_ceil(BLOCK)), vec![0; len / STATES_OF_WORD + 1]);
        let mut run = Self { file: Scratch::new(folder)?, len, firsts, filter };
        let (mut bytes, mut hashes) = (Vec::with_capacity(BUFFER * ENTRY), Vec::with_capacity(BUFFER));
        for (at, entry) in entries.enumerate() {
            if at % BLOCK == 0 {
                run.firsts.push(key(&entry));
            }
            bytes.extend_from_slice(entry.map(u32::to_le_bytes).as_flattened());
            hashes.push(Pair::new(entry[0], entry[1]).hash());
            if hashes.len() == BUFFER || at + 1 == len {
                run.file.append(&bytes)?;
                bytes.clear();
                // In a loop of its own, the processor waits for many words together.
                for hash in hashes.drain(..) {
                    let (word, bits) = run.bits(hash);
                    run.filter[word] |= bits;
                }
            }
        }
        Ok(run)
    }

    /// Returns the position of a state's word in the filter, and its bits.
    #[inline]
    fn bits(&self, hash: u64) -> (usize, u64) {
        let word = ((hash >> 32) * self.filter.len() as u64) >> 32;
        (word as usize, (0..5).fold(0, |bits, n| bits | 1 << (hash >> (6 * n) & 63)))
    }

    #[inline]
    fn may_have(&self, hash: u64) -> bool {
        let (word, bits) = self.bits(hash);
        self.filter[word] & bits == bits
    }

    #[inline(never)]
    fn find(&self, pair: Pair) -> Option<u32> {
        let start = self.firsts.partition_point(|first| *first <= pair.by_first()).checked_sub(1)? * BLOCK;
        let mut block = [[0; ENTRY]; BLOCK];
        let block = &mut block[..BLOCK.min(self.len - start)];
        self.file.read((start * ENTRY) as u64, block.as_flattened_mut());
        let at = block.binary_search_by_key(&pair.by_first(), |bytes| key(&entry(bytes))).ok()?;
        Some(entry(&block[at])[2])
    }

    fn entries(&self) -> impl Iterator<Item = Entry> {
        (0..self.len).step_by(BUFFER).flat_map(|start| {
            let mut all = vec![[0; ENTRY]; BUFFER.min(self.len - start)];
            self.file.read((start * ENTRY) as u64, all.as_flattened_mut());
            all.into_iter().map(|bytes| entry(&bytes))
        })
    }
}

fn key(entry: &Entry) -> u64 {
    Pair::new(entry[0], entry[1]).by_first()
}

fn entry(bytes: &[u8; ENTRY]) -> Entry {
    [0, 4, 8].map(|at| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]))
}

/// Returns the entries of two sorted lists as one.
fn in_order(a: impl Iterator<Item = Entry>, b: impl Iterator<Item = Entry>) -> impl Iterator<Item = Entry> {
    let (mut a, mut b) = (a.peekable(), b.peekable());
    std::iter::from_fn(move || {
        let other = b.peek().map(key);
        a.next_if(|entry| other.is_none_or(|other| key(entry) < other)).or_else(|| b.next())
    })
}

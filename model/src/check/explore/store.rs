//! The states of a run, numbered in the order in which they are found. Each is a pair of numbers of
//! its parts. So it is hashed and compared as one word. The oldest states may be on the disk.

use std::hint::black_box;
use std::io;
use std::path::Path;

use super::column::Column;
use super::parts::Pair;
use super::runs::Runs;

/// The greatest number of states. Numbers have 32 bits, and one value stands for "none".
pub(super) const MAX_STATES: usize = u32::MAX as usize;

/// The table is divided into parts that grow separately. This number of bits of a hash decides
/// which part a state belongs to.
const PART_BITS: u32 = 6;
/// The number of places in a [`Bucket`].
const PLACES: usize = 12;
/// A part with this number of buckets belongs to a table of a gigabyte.
const LARGE_PART: usize = 1 << 18;

impl Pair {
    pub(super) fn hash(self) -> u64 {
        fold(fold(self.0 ^ 0x9e37_79b9_7f4a_7c15) ^ 0xd6e8_feb8_6659_fd93)
    }
}

/// Finds states by their numbers, and numbers by their states.
pub(super) struct Store {
    pairs: Column,
    /// The numbers of the states from `on_disk` on.
    table: Vec<Part>,
    /// The numbers of the states before it.
    runs: Runs,
    on_disk: u32,
}

impl Store {
    pub(super) fn new() -> Self {
        Store { pairs: Column::default(), table: empty_table(0), runs: Runs::default(), on_disk: 0 }
    }

    /// Returns the number of states that are not on the disk.
    pub(super) fn in_memory(&self) -> usize {
        self.len() - self.on_disk as usize
    }

    /// Moves all states but the newest `keep` to the disk, and leaves room for `room` states. At least
    /// one stays. No state is lost by an error.
    pub(super) fn spill(&mut self, keep: usize, room: usize, folder: &Path) -> io::Result<()> {
        let end = self.len().saturating_sub(keep.max(1)) as u32;
        if end <= self.on_disk {
            return Ok(());
        }
        let before = self.in_memory();
        // The memory of the table is needed to sort the states.
        self.table.clear();
        let entry = |number| {
            let [first, second] = self.pairs.get(number).halves();
            [first, second, number]
        };
        let mut result = Ok(());
        // Each part has at most half of the states, which is what fits into that memory.
        while self.on_disk < end && result.is_ok() {
            let next = end.min(self.on_disk.saturating_add((before / 2 + 1) as u32));
            result = self.runs.add((self.on_disk..next).map(entry).collect(), folder);
            self.on_disk = if result.is_ok() { next } else { self.on_disk };
        }
        let result = result.and_then(|()| self.pairs.spill(end as usize, folder));
        let result = result.and_then(|()| self.runs.merge(folder));
        self.table = empty_table(room.min(before).max(self.in_memory()));
        (self.on_disk..self.len() as u32).for_each(|number| self.index(number));
        result
    }

    /// Stores a state that is known to be new.
    pub(super) fn add_new(&mut self, pair: Pair) {
        self.pairs.push(pair);
        self.index(self.len() as u32 - 1);
    }

    fn index(&mut self, number: u32) {
        let hash = self.pairs.get(number).hash();
        let part = &mut self.table[part_of(hash)];
        part.add(hash, number, home(hash, part.buckets.len()), |number| self.pairs.get(number).hash());
    }

    pub(super) fn len(&self) -> usize {
        self.pairs.len()
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> Pair {
        self.pairs.get(number)
    }

    /// Returns the number of a state, if it is stored.
    pub(super) fn find(&self, pair: Pair) -> Option<u32> {
        self.search(pair, pair.hash()).ok()
    }

    /// Returns the number of a state, or the place at which it can be stored.
    pub(super) fn entry(&mut self, pair: Pair) -> Result<u32, Vacancy<'_>> {
        let hash = pair.hash();
        match self.search(pair, hash) {
            Ok(number) => Ok(number),
            Err(bucket) => Err(Vacancy { store: self, pair, hash, bucket }),
        }
    }

    /// Returns the number of a state, or the first bucket with a free place for it.
    fn search(&self, pair: Pair, hash: u64) -> Result<u32, usize> {
        let part = &self.table[part_of(hash)];
        let mut at = home(hash, part.buckets.len());
        loop {
            let bucket = &part.buckets[at];
            let mut equal = bucket.tagged(hash);
            while let Some(number) = bucket.first(equal) {
                if self.pairs.get(number) == pair {
                    return Ok(number);
                }
                // This clears the lowest bit.
                equal &= equal - 1;
            }
            if !bucket.is_full() {
                return self.runs.find(pair, hash).ok_or(at);
            }
            at = if at + 1 == part.buckets.len() { 0 } else { at + 1 };
        }
    }

    /// Looks up several states, each at the first place where it may be. Nearly all stored states
    /// are found there. The first pass reads the buckets, and the last one the states. So the
    /// processor waits for many memory accesses together, not for one after the other.
    pub(super) fn find_most(&self, pairs: &[Pair], numbers: &mut Vec<Option<u32>>) {
        const TOGETHER: usize = 64;
        numbers.clear();
        if self.len() == 0 {
            return numbers.resize(pairs.len(), None);
        }
        let mut buckets = [(0, self.bucket_of(0)); TOGETHER];
        let mut guesses = [0; TOGETHER];
        for pairs in pairs.chunks(TOGETHER) {
            let buckets = &mut buckets[..pairs.len()];
            for (bucket, pair) in buckets.iter_mut().zip(pairs) {
                *bucket = (pair.hash(), self.bucket_of(pair.hash()));
            }
            black_box(buckets.iter().fold(0, |read, (_, bucket)| read ^ bucket.tags[0]));
            for (guess, (hash, bucket)) in guesses.iter_mut().zip(buckets) {
                *guess = bucket.guess(*hash).max(self.on_disk);
            }
            let is_right = |(pair, &guess): (&Pair, &u32)| (self.get(guess) == *pair).then_some(guess);
            numbers.extend(pairs.iter().zip(&guesses).map(is_right));
        }
    }

    #[inline]
    fn bucket_of(&self, hash: u64) -> &Bucket {
        let part = &self.table[part_of(hash)];
        &part.buckets[home(hash, part.buckets.len())]
    }
}

/// The place of a state that is not stored yet.
pub(super) struct Vacancy<'a> {
    store: &'a mut Store,
    pair: Pair,
    hash: u64,
    /// The first bucket with a free place for the state.
    bucket: usize,
}

impl Vacancy<'_> {
    /// Stores the state, and returns its number. The caller has checked that fewer than
    /// [`MAX_STATES`] are stored.
    pub(super) fn fill(self) -> u32 {
        let Self { store: Store { pairs, table, .. }, pair, hash, bucket } = self;
        assert!(pairs.len() < MAX_STATES, "no state number is left");
        let number = pairs.len() as u32;
        pairs.push(pair);
        table[part_of(hash)].add(hash, number, bucket, |number| pairs.get(number).hash());
        number
    }
}

/// Returns a table that takes about this number of states before it grows.
fn empty_table(states: usize) -> Vec<Part> {
    (0..1 << PART_BITS).map(|_| Part::new((states >> PART_BITS) / 9)).collect()
}

fn part_of(hash: u64) -> usize {
    (hash as u32 >> (32 - PART_BITS)) as usize
}

/// Returns the first of `len` buckets to look at. It is computed from the bits below those of
/// [`part_of`], by scaling. So buckets have the order of the hashes, and a part that grows is
/// written from its beginning to its end.
fn home(hash: u64, len: usize) -> usize {
    ((u64::from((hash as u32) << PART_BITS) * len as u64) >> 32) as usize
}

/// Places that fill one line of the processor's cache, so that they are read together. Each has the
/// number of a state, and a tag: eight bits of its hash. So few other states are read.
#[derive(Clone, Copy, Default)]
#[repr(align(64))]
struct Bucket {
    /// The tags of the places. Free places are last, and have the tag 0. The last four bytes are
    /// always 0, and only make the tags one word.
    tags: [u8; 16],
    numbers: [u32; PLACES],
}

impl Bucket {
    /// Returns the tag for a hash. Neither [`part_of`] nor [`home`] uses these bits.
    fn tag(hash: u64) -> u8 {
        ((hash >> 56) as u8).max(1)
    }

    /// Returns the places with the tag of this hash, each as the highest bit of one byte. All bytes
    /// are compared at once.
    #[inline]
    fn tagged(&self, hash: u64) -> u128 {
        /// All bits of each byte but the highest.
        const LOW: u128 = u128::from_le_bytes([0x7f; 16]);
        let different = u128::from_le_bytes(self.tags) ^ u128::from_le_bytes([Self::tag(hash); 16]);
        // The sum sets the highest bit of each byte in which a low bit is set. No byte overflows.
        !(((different & LOW) + LOW) | different | LOW)
    }

    /// Returns the number at the first of the places that [`Self::tagged`] has returned.
    #[inline]
    fn first(&self, tagged: u128) -> Option<u32> {
        (tagged != 0).then(|| self.numbers[tagged.trailing_zeros() as usize / 8])
    }

    /// Returns the number at the first place with the tag of this hash, or any other number of a
    /// state. This needs no branch, which the processor would often predict wrongly.
    #[inline]
    fn guess(&self, hash: u64) -> u32 {
        self.numbers[(self.tagged(hash).trailing_zeros() as usize / 8).min(PLACES - 1)]
    }

    fn is_full(&self) -> bool {
        self.tags[PLACES - 1] != 0
    }

    /// Returns the numbers at all places that are taken.
    fn taken(&self) -> impl Iterator<Item = u32> {
        self.tags.iter().zip(&self.numbers).take_while(|(tag, _)| **tag != 0).map(|(_, number)| *number)
    }
}

/// A part of the table, with open addressing.
struct Part {
    buckets: Vec<Bucket>,
    taken: usize,
}

impl Part {
    fn new(buckets: usize) -> Self {
        Part { buckets: vec![Bucket::default(); buckets.max(4)], taken: 0 }
    }

    /// Adds a state. Between the first bucket of its hash and this one, all places are taken.
    /// `hash_of` returns the hash of a state in this part, which a part that grows needs again.
    fn add(&mut self, hash: u64, number: u32, mut bucket: usize, hash_of: impl Fn(u32) -> u64) {
        // At most ten of twelve places are used. A part that grows has to read all its states, so
        // it grows by half, unless it is large enough for its free places to matter.
        if self.taken + 1 > self.buckets.len() * 10 {
            let len = self.buckets.len();
            let len = len + len / if len < LARGE_PART { 2 } else { 5 };
            let old = std::mem::replace(&mut self.buckets, vec![Bucket::default(); len]);
            let numbers: Vec<u32> = old.iter().flat_map(Bucket::taken).collect();
            // In a loop of its own, the processor waits for many states together.
            let hashes: Vec<u64> = numbers.iter().map(|&number| hash_of(number)).collect();
            for (number, hash) in numbers.into_iter().zip(hashes) {
                self.put(hash, number, home(hash, len));
            }
            bucket = home(hash, len);
        }
        self.put(hash, number, bucket);
        self.taken += 1;
    }

    /// Writes to the first free place, beginning at this bucket.
    fn put(&mut self, hash: u64, number: u32, mut at: usize) {
        while self.buckets[at].is_full() {
            at = if at + 1 == self.buckets.len() { 0 } else { at + 1 };
        }
        let Bucket { tags, numbers } = &mut self.buckets[at];
        let free = tags.len() - u128::from_le_bytes(*tags).leading_zeros() as usize / 8;
        (tags[free], numbers[free]) = (Bucket::tag(hash), number);
    }
}

/// Mixes all bits of a word. The quality of the mix affects only speed.
pub(super) fn fold(word: u64) -> u64 {
    let wide = u128::from(word) * 0xa076_1d64_78bd_642f_u128;
    (wide as u64) ^ ((wide >> 64) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_numbered_in_order_and_found_again() {
        let mut store = Store::new();
        let pairs: Vec<Pair> = (0..200_000_u32).map(|n| Pair::new(n % 499, n / 499)).collect();
        for (number, &pair) in pairs.iter().enumerate() {
            assert_eq!(store.find(pair), None);
            let added = store.entry(pair).map_err(|vacancy| vacancy.fill());
            assert_eq!(added, Err(number as u32));
        }
        let unknown = Pair::new(500, 0);
        let (asked, mut found) = ([pairs.as_slice(), &[unknown]].concat(), Vec::new());
        store.find_most(&asked, &mut found);
        assert!(found.iter().flatten().count() > pairs.len() * 9 / 10, "most are found at once");
        let found = found.iter().zip(asked).map(|(number, pair)| number.or_else(|| store.find(pair)));
        assert!(found.eq((0..pairs.len() as u32).map(Some).chain([None])));
        assert_eq!(store.get(77), pairs[77]);
    }

    #[test]
    #[ignore = "slow"]
    fn states_keep_their_numbers_on_the_disk_and_when_it_fails() {
        let (mut store, folder) = (Store::new(), tempfile::tempdir().expect("a folder"));
        let pair = |n: u32| Pair::new(n % 499, n / 499);
        for number in 0..100_000 {
            assert_eq!(store.entry(pair(number)).map_err(|vacancy| vacancy.fill()), Err(number));
            if number % 9_000 == 8_999 {
                assert!(store.spill(10, 100, &folder.path().join("missing")).is_err());
                store.spill(number as usize % 7_000, 100, folder.path()).expect("room");
            }
        }
        assert_eq!(store.in_memory(), 1_999);
        assert!((0..100_000).all(|n| store.find(pair(n)) == Some(n) && store.get(n) == pair(n)));
        assert!((100_000..200_000).all(|n| store.find(pair(n)).is_none()));
    }

    #[test]
    fn places_of_equal_hash_are_told_apart() {
        let mut part = Part::new(0);
        for number in 0..3_000 {
            let hash = |number: u32| u64::from(number % 7) << 29;
            part.add(hash(number), number, home(hash(number), part.buckets.len()), hash);
        }
        let mut numbers: Vec<u32> = part.buckets.iter().flat_map(Bucket::taken).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..3_000));
    }
}

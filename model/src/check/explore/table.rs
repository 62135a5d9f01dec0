//! Tables that store each content once, and remember computed steps. With them the unchanged
//! protocol core is explored at the speed of table look-ups.
//!
//! A shared table only grows, and nothing in it moves. So readers need no lock and count no references.
//! Threads that only look up entries do not write to shared memory.

use std::borrow::Borrow;
use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};

use super::store::fold;

/// The capacity of the first segment, as a power of two. Each further segment is twice as long.
const FIRST: u32 = 6;
/// The greatest number of segments, and of sizes of the index.
const SIZES: usize = 32 - FIRST as usize;
/// The value of a free place in the index.
const FREE: u64 = u64::MAX;
/// The bits of a hash that the index stores above the number of an entry.
const TAG: u64 = 0xffff_ffff_0000_0000;

/// Values by number. They are in segments that never move.
struct Segments<T>([OnceLock<Box<[OnceLock<T>]>>; SIZES]);

impl<T> Segments<T> {
    fn new() -> Self {
        Self([const { OnceLock::new() }; SIZES])
    }

    #[inline]
    fn place(number: u32) -> (usize, usize) {
        let n = u64::from(number) + (1 << FIRST);
        let segment = n.ilog2() - FIRST;
        (segment as usize, (n - (1 << (segment + FIRST))) as usize)
    }

    #[inline(always)]
    fn get(&self, number: u32) -> Option<&T> {
        let (segment, at) = Self::place(number);
        self.0[segment].get()?[at].get()
    }

    fn remove(&mut self, number: u32) {
        let (segment, at) = Self::place(number);
        if let Some(values) = self.0[segment].get_mut() {
            values[at].take();
        }
    }

    fn put(&self, number: u32, value: T) {
        let (segment, at) = Self::place(number);
        let values = self.0[segment].get_or_init(|| {
            let capacity = 1usize << (segment as u32 + FIRST);
            (0..capacity).map(|_| OnceLock::new()).collect()
        });
        assert!(values[at].set(value).is_ok(), "a number is given once");
    }
}

/// A value with lines of the processor's cache that nothing else is on. A thread that writes to it
/// does not slow down others who read what is next to it.
#[repr(align(128))]
struct Apart<T>(T);

/// Values by key. Entries are numbered in the order in which they were added.
pub(crate) struct Table<K, V, H = std::hash::DefaultHasher> {
    entries: Segments<(K, V)>,
    /// The indexes, with open addressing. A place contains 32 bits of the hash, and below them the
    /// number of the entry. These bits decide where the search for an entry begins. There is one
    /// index of each size. A search in a smaller one may miss entries that were added later.
    indexes: [OnceLock<Box<[AtomicU64]>>; SIZES],
    size: AtomicUsize,
    /// The number of entries, and the numbers that removed entries have left. Only the thread that holds
    /// the lock may add an entry.
    len: Apart<Mutex<(u32, Vec<u32>)>>,
    hasher: BuildHasherDefault<H>,
}

impl<K: Eq + Hash, V, H: Hasher + Default> Table<K, V, H> {
    pub(in crate::check) fn new() -> Self {
        let table = Self {
            entries: Segments::new(),
            indexes: [const { OnceLock::new() }; SIZES],
            size: AtomicUsize::new(0),
            len: Apart(Mutex::default()),
            hasher: BuildHasherDefault::new(),
        };
        table.indexes[0].get_or_init(|| free(1 << FIRST));
        table
    }

    /// Returns the number of entries.
    pub(in crate::check) fn len(&self) -> usize {
        self.len.0.lock().expect("no panic while held").0 as usize
    }

    /// Returns the entry with this number.
    #[inline(always)]
    pub(in crate::check) fn entry(&self, number: u32) -> &(K, V) {
        self.entries.get(number).expect("a number that was given")
    }

    /// Returns all entries so far, in the order of their numbers.
    pub(in crate::check) fn entries(&self) -> impl Iterator<Item = &(K, V)> {
        (0..self.len() as u32).map(|number| self.entry(number))
    }

    /// Returns the number of a key's entry. If the key is new, `make` computes its value, and may
    /// use this table for that.
    #[inline]
    pub(in crate::check) fn number(&self, key: K, make: impl FnOnce(&K) -> V) -> u32 {
        let hash = self.hasher.hash_one(&key);
        self.search::<K>(&key, hash).map_or_else(|| self.add(key, hash, make), |(number, _)| number)
    }

    /// Adds an entry, unless another thread has done so. Returns its number.
    #[inline(never)]
    fn add(&self, key: K, hash: u64, make: impl FnOnce(&K) -> V) -> u32 {
        let value = make(&key);
        let mut len = self.len.0.lock().expect("no panic while held");
        if let Some((number, _)) = self.search::<K>(&key, hash) {
            return number;
        }
        let number = len.1.pop().unwrap_or(len.0);
        self.entries.put(number, (key, value));
        self.index(number, hash);
        len.0 += 1;
        number
    }

    /// Returns the number of a key's entry, if there is one.
    pub(in crate::check) fn find(&self, key: &K) -> Option<u32> {
        self.search(key, self.hasher.hash_one(key)).map(|(number, _)| number)
    }

    /// Removes the entries whose numbers `keep` refuses. Later entries get these numbers, and until then
    /// [`Self::entries`] must not be called.
    pub(super) fn retain(&mut self, keep: impl Fn(u32) -> bool) {
        let (len, unused) = self.len.0.get_mut().expect("no panic while held");
        let index = self.indexes[*self.size.get_mut()].get_mut().expect("made with the table");
        // Behind a free place, each entry can only move back to a place that is done already.
        let start = vacancy(index, 0);
        for at in (start..index.len()).chain(0..start) {
            match std::mem::replace(index[at].get_mut(), FREE) {
                FREE => {}
                place if keep(place as u32) => index[vacancy(index, place)].store(place, Ordering::Relaxed),
                place => {
                    self.entries.remove(place as u32);
                    unused.push(place as u32);
                    *len -= 1;
                }
            }
        }
        unused.sort_unstable_by(|a, b| b.cmp(a));
    }

    #[inline(always)]
    fn search<Q: Eq + ?Sized>(&self, key: &Q, hash: u64) -> Option<(u32, &V)>
    where
        K: Borrow<Q>,
    {
        let index = self.indexes[self.size.load(Ordering::Acquire)].get()?;
        let mut at = home(hash, index.len());
        loop {
            let place = index[at].load(Ordering::Acquire);
            if place == FREE {
                return None;
            }
            if place & TAG == hash & TAG
                && let (found, value) = self.entry(place as u32)
                && found.borrow() == key
            {
                return Some((place as u32, value));
            }
            at = (at + 1) & (index.len() - 1);
        }
    }

    /// Adds an entry to the index. The caller holds the lock of `len`.
    fn index(&self, number: u32, hash: u64) {
        let mut size = self.size.load(Ordering::Relaxed);
        let mut index = self.indexes[size].get().expect("made with the table");
        if (number as usize + 1) * 2 > index.len() {
            let larger = free(index.len() * 2);
            for place in index.iter().map(|p| p.load(Ordering::Relaxed)).filter(|p| *p != FREE) {
                larger[vacancy(&larger, place)].store(place, Ordering::Relaxed);
            }
            size += 1;
            index = self.indexes[size].get_or_init(|| larger);
            self.size.store(size, Ordering::Release);
        }
        index[vacancy(index, hash)].store((hash & TAG) | u64::from(number), Ordering::Release);
    }

    /// Returns the value of a key, which is computed only once.
    #[inline]
    pub(in crate::check) fn answer(&self, key: K, compute: impl FnOnce(&K) -> V) -> &V {
        let hash = self.hasher.hash_one(&key);
        match self.search::<K>(&key, hash) {
            Some((_, value)) => value,
            None => &self.entry(self.add(key, hash, compute)).1,
        }
    }
}

/// A table that gives each different content a number.
pub(in crate::check) type Interner<T, H = std::hash::DefaultHasher> = Table<T, (), H>;

impl<T: Eq + Hash, H: Hasher + Default> Interner<T, H> {
    /// Returns the number of a content, and adds the content if it is new.
    pub(in crate::check) fn id(&self, content: T) -> u32 {
        self.number(content, |_| ())
    }

    /// Returns the number of a content that is given as a reference.
    pub(in crate::check) fn id_of<Q: Eq + Hash + ?Sized>(&self, content: &Q) -> u32
    where
        T: Borrow<Q> + for<'a> From<&'a Q>,
    {
        self.known(content).unwrap_or_else(|| self.id(content.into()))
    }

    /// Returns the number of a content, if it was added already.
    pub(in crate::check) fn known<Q: Eq + Hash + ?Sized>(&self, content: &Q) -> Option<u32>
    where
        T: Borrow<Q>,
    {
        self.search(content, self.hasher.hash_one(content)).map(|(number, _)| number)
    }

    /// Returns the content with this number.
    pub(in crate::check) fn get(&self, id: u32) -> &T {
        &self.entry(id).0
    }
}

fn free(len: usize) -> Box<[AtomicU64]> {
    (0..len).map(|_| AtomicU64::new(FREE)).collect()
}

/// Returns the first place to look at in an index of `len` places, where `len` is a power of two.
fn home(hash: u64, len: usize) -> usize {
    ((hash & TAG) >> (64 - len.trailing_zeros())) as usize
}

fn vacancy(index: &[AtomicU64], hash: u64) -> usize {
    let mut at = home(hash, index.len());
    while index[at].load(Ordering::Relaxed) != FREE {
        at = (at + 1) & (index.len() - 1);
    }
    at
}

/// A fast hasher for small keys.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mix(u64);

impl Hasher for Mix {
    #[inline]
    fn finish(&self) -> u64 {
        fold(self.0)
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let mut rest = bytes;
        while let Some((word, after)) = rest.split_first_chunk::<8>() {
            self.write_u64(u64::from_le_bytes(*word));
            rest = after;
        }
        if !rest.is_empty() {
            self.write_u64(rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    #[inline]
    fn write_u32(&mut self, n: u32) {
        self.write_u64(n.into());
    }

    #[inline]
    fn write_u64(&mut self, n: u64) {
        self.0 = (self.0.rotate_left(5) ^ n).wrapping_mul(0x517c_c1b7_2722_0a95);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hasher that gives all keys the same hash.
    #[derive(Default)]
    struct Same;

    impl Hasher for Same {
        fn finish(&self) -> u64 {
            7
        }

        fn write(&mut self, _: &[u8]) {}
    }

    fn find(table: &Table<u64, u64, Mix>, key: u64) -> Option<u32> {
        table.find(&key)
    }

    #[test]
    fn numbers_are_given_in_order_and_found_again() {
        let table: Table<u64, u64, Mix> = Table::new();
        for n in 0..5_000 {
            assert_eq!(u64::from(table.number(n * 3, |k| k + 1)), n);
        }
        for n in 0..5_000 {
            assert_eq!(find(&table, n * 3).map(u64::from), Some(n));
            assert_eq!(table.entry(n as u32), &(n * 3, n * 3 + 1));
            assert_eq!(find(&table, n * 3 + 1), None);
        }
        assert_eq!(table.len(), 5_000);
    }

    #[test]
    fn removed_entries_leave_their_numbers_to_later_ones() {
        let (mut table, mut kept) = (Table::<u64, u64, Mix>::new(), Vec::new());
        for round in 0..40 {
            let new =
                Vec::from_iter((round * 90..round * 90 + 90).map(|key| (key, table.number(key, |k| !k))));
            assert!(new.iter().all(|(_, number)| (*number as usize) < table.len()));
            kept.extend(new.iter().copied().step_by(3));
            table.retain(|number| kept.iter().any(|it| it.1 == number));
            assert_eq!(table.len(), kept.len());
            assert!(kept.iter().all(|&(key, number)| find(&table, key) == Some(number)));
            assert!(new.iter().all(|&(key, _)| find(&table, key).is_some() == (key % 3 == 0)));
        }
    }

    #[test]
    fn keys_of_equal_hash_are_told_apart() {
        let table: Table<u64, (), Same> = Table::new();
        for n in 0..300 {
            assert_eq!(u64::from(table.number(n, |_| ())), n);
            assert_eq!(u64::from(table.number(n, |_| ())), n);
        }
    }

    #[test]
    fn threads_agree_on_numbers() {
        let table: Table<u64, u64, Mix> = Table::new();
        let numbers = |salt: u64| -> Vec<(u64, u32)> {
            (0..20_000).map(|n| (n * 7 + salt) % 9_001).map(|k| (k, table.number(k, |k| !k))).collect()
        };
        let all = std::thread::scope(|scope| {
            let other = scope.spawn(|| numbers(3));
            let mut all = numbers(11);
            all.extend(other.join().expect("no panic"));
            all
        });
        assert_eq!(table.len(), 9_001);
        for (key, number) in all {
            assert_eq!(table.entry(number), &(key, !key));
            assert_eq!(find(&table, key), Some(number));
        }
    }
}

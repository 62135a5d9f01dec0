//! A table of members with an index by hash, for large hashes and sets.
//!
//! Members have places without gaps, so that any member can be picked with equal chance. When a
//! member is removed, the last one takes its place. Scans go by the hashes of the members, which are
//! equal in all collections. So a scan misses nothing, even if its collection is stored again.

use std::marker::PhantomData;
use std::sync::LazyLock;

use super::index::Index;
use super::packed_vec::PackedVec;
use crate::data::snapshot::rest::Rests;
use crate::memory::defrag::Defrag;
use ahash::RandomState;

/// A hash or a set stays in a row up to this size in bytes, even if its members are long.
pub(crate) const ROW_BYTES: usize = 4096;

/// The hash function of all collections. It has random keys, so that no client can choose members
/// with equal hashes.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

pub(crate) fn hash(member: &[u8]) -> u32 {
    (HASHER.hash_one(member) >> 32) as u32
}

/// A member of a [`Dict`], and the data that belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a> {
    pub(crate) member: &'a [u8],
    pub(crate) value: &'a [u8],
    /// When the member expires, as Unix time in milliseconds.
    pub(crate) expiry: Option<i64>,
}

impl<'a> Entry<'a> {
    /// Returns an entry that never expires.
    pub(crate) fn new(member: &'a [u8], value: &'a [u8]) -> Self {
        Self { member, value, expiry: None }
    }
}

/// How a [`Dict`] stores an entry as bytes.
pub(crate) trait Encoding {
    /// Passes the bytes of an entry to `store`, in parts.
    fn encode(entry: Entry<'_>, store: impl FnOnce(&[&[u8]]));

    /// Reads the bytes that [`Self::encode`] has made.
    fn decode(bytes: &[u8]) -> Entry<'_>;
}

/// The encoding of members without further data.
#[derive(Clone, Debug)]
pub(crate) struct Bare;

impl Encoding for Bare {
    fn encode(entry: Entry<'_>, store: impl FnOnce(&[&[u8]])) {
        store(&[entry.member]);
    }

    fn decode(bytes: &[u8]) -> Entry<'_> {
        Entry::new(bytes, &[])
    }
}

/// A table of entries whose members are all different.
#[derive(Clone, Debug)]
pub(crate) struct Dict<E> {
    entries: PackedVec,
    index: Index,
    pub(crate) rests: Rests,
    encoding: PhantomData<E>,
}

impl<E> Default for Dict<E> {
    fn default() -> Self {
        Self {
            entries: PackedVec::default(),
            index: Index::default(),
            rests: Rests::default(),
            encoding: PhantomData,
        }
    }
}

impl Dict<Bare> {
    /// Adds a member. Returns whether it is new.
    pub(crate) fn add(&mut self, member: &[u8]) -> bool {
        self.insert(Entry::new(member, &[])).is_none()
    }
}

impl<E: Encoding> Dict<E> {
    /// Returns the number of members.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Makes room for this number of members, if the table is empty.
    pub(crate) fn reserve(&mut self, members: usize) {
        self.entries.reserve(members);
        self.index.reserve(members);
    }

    /// Returns the memory that the table has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.entries.memory() + self.index.memory()
    }

    /// Returns whether the table has shrunk so far that a row should replace it.
    pub(crate) fn is_tiny(&self) -> bool {
        let bytes = (0..self.len()).map(|at| self.entries.at(at).len());
        self.len() <= 12 && self.rests.is_empty() && bytes.sum::<usize>() <= ROW_BYTES * 3 / 4
    }

    /// Returns the place of a member.
    pub(crate) fn place(&self, member: &[u8]) -> Option<usize> {
        self.find(hash(member), member)
    }

    /// Returns the entry at a place below [`Self::len`].
    pub(crate) fn entry(&self, at: usize) -> Entry<'_> {
        E::decode(self.entries.at(at))
    }

    fn find(&self, hash: u32, member: &[u8]) -> Option<usize> {
        self.index.find(hash, |at| self.entry(at as usize).member == member).map(|at| at as usize)
    }

    /// Returns the entry of a member.
    pub(crate) fn get(&self, member: &[u8]) -> Option<Entry<'_>> {
        self.place(member).map(|at| self.entry(at))
    }

    /// Returns the entry at a place.
    pub(crate) fn at(&self, place: usize) -> Option<Entry<'_>> {
        self.entries.get(place).map(E::decode)
    }

    /// Returns all entries.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        (0..self.len()).map(|at| self.entry(at))
    }

    /// Adds an entry, or replaces that of its member. Returns the expiry of the old entry, if there
    /// was one.
    pub(crate) fn insert(&mut self, new: Entry<'_>) -> Option<Option<i64>> {
        let hash = hash(new.member);
        if let Some(at) = self.find(hash, new.member) {
            let Entry { member, value, expiry } = E::decode(self.entries.at(at));
            self.rests.each(|rest| {
                rest.keep_expiry(at, member, expiry);
                rest.leave(at, member, value);
                rest.enter(at, member);
            });
            E::encode(new, |parts| self.entries.set(at, parts));
            return Some(expiry);
        }
        let at = self.entries.len();
        assert!(at < u32::MAX as usize, "a collection holds less than 2^32 members");
        E::encode(new, |parts| self.entries.push(parts));
        self.index.insert(hash, at as u32);
        None
    }

    /// Removes a member. Returns its expiry, if the table had the member.
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<Option<i64>> {
        let at = self.place(member)?;
        Some(self.remove_at(at, |entry| entry.expiry))
    }

    /// Removes the entry at a place, and returns what `keep` takes from it.
    ///
    /// # Panics
    /// If there is no entry at this place.
    pub(crate) fn remove_at<T>(&mut self, at: usize, keep: impl FnOnce(Entry<'_>) -> T) -> T {
        let last = self.entries.len() - 1;
        let (entry, taker) = (E::decode(self.entries.at(at)), E::decode(self.entries.at(last)));
        self.rests.each(|rest| {
            rest.keep_expiry(at, entry.member, entry.expiry);
            rest.swap(at, entry.member, entry.value, last, taker.member);
        });
        self.index.remove(hash(entry.member), at as u32);
        if at != last {
            self.index.relocate(hash(taker.member), last as u32, at as u32);
        }
        let kept = keep(entry);
        self.entries.swap_remove(at);
        kept
    }

    /// Continues a scan at `cursor` (0 starts one). Visits `count` members, and more if hashes are
    /// equal. Returns the next cursor, or 0 at the end.
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(Entry<'_>)) -> u64 {
        self.index.scan(cursor as u32, count, |at| visit(self.entry(at as usize))).map_or(0, u64::from)
    }
}

impl<E> Defrag for Dict<E> {
    fn defrag(&mut self, part: usize) -> bool {
        self.entries.defrag(part) | self.index.defrag(part)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    crate::seeded::quickcheck! {
        fn a_dict_behaves_like_a_set(steps: Vec<(bool, u8)>) -> bool {
            let (mut dict, mut set) = (Dict::<Bare>::default(), BTreeSet::new());
            for (add, member) in steps {
                let member = [b'm', member % 32];
                let same = match add {
                    true => dict.add(&member) == set.insert(member),
                    false => dict.remove(&member).is_some() == set.remove(&member),
                };
                assert!(same && dict.len() == set.len());
            }
            set.iter().all(|m| dict.get(m).is_some()) && dict.iter().all(|m| set.contains(m.member))
        }

        /// A scan meets all members that exist all the time, whatever else is added and removed.
        fn a_scan_misses_nothing(steps: Vec<(bool, u8)>, count: usize) -> bool {
            let mut dict = Dict::<Bare>::default();
            for i in 0..100u8 {
                dict.add(&[i]);
            }
            let (mut met, mut cursor, mut steps) = (BTreeSet::new(), 0, steps.into_iter());
            loop {
                cursor = dict.scan(cursor, count % 7, |m| {
                    met.insert(m.member[0]);
                });
                if cursor == 0 {
                    break;
                }
                // Only members from 50 on come and go.
                for (add, member) in steps.by_ref().take(5) {
                    let member = [member | 128];
                    match add {
                        true => drop(dict.add(&member)),
                        false => drop(dict.remove(&member)),
                    }
                    dict.remove(&[50 + member[0] % 50]);
                }
            }
            (0..50).all(|i| met.contains(&i))
        }
    }
}

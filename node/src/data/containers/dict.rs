//! A table of members with an index by hash, for large hashes and sets.
//!
//! Members have places without gaps, so that any member can be picked with equal chance. Scans go
//! from the last place down to the first. When a member is removed, the last one takes its place.
//! So a member never moves to a place that a running scan has left behind before visiting it.

use std::sync::LazyLock;

use super::index::Index;
use crate::data::snapshot::rest::Rests;
use ahash::RandomState;

/// The hash function of all collections. It has random keys, so that no client can choose members
/// with equal hashes.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

pub(crate) fn hash(member: &[u8]) -> u32 {
    (HASHER.hash_one(member) >> 32) as u32
}

/// An entry of a [`Dict`]: a member, and the data that belongs to it.
pub(crate) trait Entry {
    /// Returns the member, which identifies the entry.
    fn member(&self) -> &[u8];

    /// Returns the value that belongs to the member. It is empty if there is none.
    fn value(&self) -> &[u8] {
        &[]
    }

    /// Returns when the member expires, as Unix time in milliseconds.
    fn expiry(&self) -> Option<i64> {
        None
    }
}

/// A member without further data.
impl Entry for Box<[u8]> {
    fn member(&self) -> &[u8] {
        self
    }
}

/// A table of entries whose members are all different.
#[derive(Clone, Debug)]
pub(crate) struct Dict<E> {
    entries: Vec<E>,
    index: Index,
    pub(crate) rests: Rests,
}

impl<E> Default for Dict<E> {
    fn default() -> Self {
        Self { entries: Vec::new(), index: Index::default(), rests: Rests::default() }
    }
}

impl<E: Entry> Dict<E> {
    /// Returns the number of members.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Makes room for this number of members, if the table is empty.
    pub(crate) fn reserve(&mut self, members: usize) {
        self.entries.reserve(members);
        self.index.reserve(members);
    }

    fn find(&self, hash: u32, member: &[u8]) -> Option<usize> {
        self.index.find(hash, |at| self.entries[at as usize].member() == member).map(|at| at as usize)
    }

    /// Returns the entry of a member.
    pub(crate) fn get(&self, member: &[u8]) -> Option<&E> {
        self.find(hash(member), member).map(|at| &self.entries[at])
    }

    /// Returns the entry at a place.
    pub(crate) fn at(&self, place: usize) -> Option<&E> {
        self.entries.get(place)
    }

    /// Returns all entries.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, E> {
        self.entries.iter()
    }

    /// Returns the entry of a member. The caller may change the entry, but not its member. If there
    /// is none, adds the result of `new` and returns `None`.
    pub(crate) fn entry(&mut self, member: &[u8], new: impl FnOnce() -> E) -> Option<&mut E> {
        let hash = hash(member);
        if let Some(at) = self.find(hash, member) {
            let entry = &self.entries[at];
            self.rests.each(|rest| {
                rest.keep_expiry(at, entry.member(), entry.expiry());
                rest.leave(at, entry.member(), entry.value());
                rest.enter(at, entry.member());
            });
            return Some(&mut self.entries[at]);
        }
        let at = self.entries.len();
        assert!(at < u32::MAX as usize, "a collection holds less than 2^32 members");
        self.entries.push(new());
        self.index.insert(hash, at as u32);
        None
    }

    /// Removes a member and returns its entry.
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<E> {
        let at = self.find(hash(member), member)?;
        Some(self.remove_at(at))
    }

    /// Removes the entry at a place.
    ///
    /// # Panics
    /// If there is no entry at this place.
    pub(crate) fn remove_at(&mut self, at: usize) -> E {
        let last = self.entries.len() - 1;
        let (entry, taker) = (&self.entries[at], &self.entries[last]);
        self.rests.each(|rest| {
            rest.keep_expiry(at, entry.member(), entry.expiry());
            rest.swap(at, entry.member(), entry.value(), last, taker.member());
        });
        self.index.remove(hash(self.entries[at].member()), at as u32);
        if at != last {
            self.index.relocate(hash(self.entries[last].member()), last as u32, at as u32);
        }
        let removed = self.entries.swap_remove(at);
        let entries = &mut self.entries;
        if entries.capacity() > 1024 && entries.len() < entries.capacity() / 8 {
            entries.shrink_to(entries.len() * 2);
        }
        removed
    }

    /// Continues a scan at `cursor` (0 starts one). Visits at most `count` members and returns the
    /// next cursor, or 0 at the end.
    pub(crate) fn scan(&self, cursor: u64, count: usize, visit: impl FnMut(&E)) -> u64 {
        let (from, to) = scan_places(self.len(), cursor, count);
        self.entries[to..from].iter().rev().for_each(visit);
        to as u64
    }
}

/// Returns the places that one step of a scan visits: from below the first number down to the
/// second.
pub(crate) fn scan_places(len: usize, cursor: u64, count: usize) -> (usize, usize) {
    let from = match usize::try_from(cursor) {
        Ok(at @ 1..) => at.min(len),
        _ => len,
    };
    (from, from.saturating_sub(count.max(1)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    crate::seeded::quickcheck! {
        fn a_dict_behaves_like_a_set(steps: Vec<(bool, u8)>) -> bool {
            let (mut dict, mut set) = (Dict::<Box<[u8]>>::default(), BTreeSet::new());
            for (add, member) in steps {
                let member = [b'm', member % 32];
                let same = match add {
                    true => dict.entry(&member, || member.into()).is_none() == set.insert(member),
                    false => dict.remove(&member).is_some() == set.remove(&member),
                };
                assert!(same && dict.len() == set.len());
            }
            set.iter().all(|m| dict.get(m).is_some()) && dict.iter().all(|m| set.contains(&**m))
        }

        /// A scan meets all members that exist all the time, whatever else is added and removed.
        fn a_scan_misses_nothing(steps: Vec<(bool, u8)>, count: usize) -> bool {
            let mut dict = Dict::<Box<[u8]>>::default();
            for i in 0..100u8 {
                dict.entry(&[i], || [i].into());
            }
            let (mut met, mut cursor, mut steps) = (BTreeSet::new(), 0, steps.into_iter());
            loop {
                cursor = dict.scan(cursor, count % 7, |m| {
                    met.insert(m[0]);
                });
                if cursor == 0 {
                    break;
                }
                // Only members from 50 on come and go.
                for (add, member) in steps.by_ref().take(5) {
                    let member = [member | 128];
                    match add {
                        true => drop(dict.entry(&member, || member.into())),
                        false => drop(dict.remove(&member)),
                    }
                    dict.remove(&[50 + member[0] % 50]);
                }
            }
            (0..50).all(|i| met.contains(&i))
        }
    }
}

//! A large sorted set: its members, an index by member, and their order with ranks. Members are ordered
//! by score and then by their bytes. All operations take O(log n), except walks over many members.
//!
//! A removed member leaves a gap for the next new one. Moving another member there takes a second
//! search, so that happens only while there are more gaps than members.

use super::dict::hash;
use super::index::Index;
use super::packed_vec::PackedVec;
use super::rank_tree::{Item, RankTree};
use crate::data::snapshot::rest::Rests;
use crate::memory::defrag::{self, Defrag};

const NONE: u32 = u32::MAX;

/// Members with scores.
#[derive(Clone, Debug, Default)]
pub(crate) struct RankList {
    /// At each place the 8 bytes of a score, and then the member.
    members: PackedVec,
    index: Index,
    tree: RankTree<f64>,
    len: usize,
    /// The places that hold the empty string, and former gaps beyond the last place.
    gaps: Vec<u32>,
    /// What snapshots have not handed over yet. Places are ranks there.
    pub(crate) rests: Rests,
}

#[inline]
fn decode(bytes: &[u8]) -> (&[u8], f64) {
    bytes.split_first_chunk().map_or((bytes, 0.0), |(score, member)| (member, f64::from_le_bytes(*score)))
}

impl RankList {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the memory that the list has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let gaps = crate::memory::of_array::<u32>(self.gaps.capacity());
        self.members.memory() + self.index.memory() + self.tree.memory() + gaps
    }

    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        self.find(member).map(|place| self.entry(place).1)
    }

    #[inline]
    fn entry(&self, place: u32) -> (&[u8], f64) {
        decode(self.members.at(place as usize))
    }

    fn find(&self, member: &[u8]) -> Option<u32> {
        self.index.find(hash(member), |place| self.entry(place).0 == member)
    }

    /// Returns the number of members, from the first on, for which `ahead` holds.
    pub(crate) fn partition_point(&self, mut ahead: impl FnMut(&[u8], f64) -> bool) -> usize {
        self.tree.partition_point(|item| ahead(self.entry(item.place).0, item.score))
    }

    /// Returns the rank of a member, from 0.
    pub(crate) fn rank(&self, member: &[u8]) -> Option<usize> {
        self.find(member).map(|place| self.rank_of(place))
    }

    /// Returns the rank of the member at a place, or the rank that it gets if it is not in the tree.
    fn rank_of(&self, place: u32) -> usize {
        let (member, score) = self.entry(place);
        self.tree.partition_point(|item| match item.score == score {
            true => self.entry(item.place).0 < member,
            false => item.score < score,
        })
    }

    /// Returns the members from a rank on, upwards or downwards.
    pub(crate) fn walk(&self, rank: usize, down: bool) -> impl Iterator<Item = (&[u8], f64)> {
        self.tree.walk(rank, down).map(|item| (self.entry(item.place).0, item.score))
    }

    /// Adds a member, or changes its score and returns the old one.
    pub(crate) fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        let parts = [&score.to_le_bytes(), member];
        let (place, old) = match self.find(member) {
            Some(place) => {
                let (rank, old) = (self.rank_of(place), self.entry(place).1);
                self.note_leaving(place, rank);
                self.members.set(place as usize, &parts);
                if self.tree.rescore_or_remove(rank, score) {
                    self.rests.each(|rest| rest.enter(rank, member));
                    return Some(old);
                }
                (place, Some(old))
            }
            None => {
                assert!(self.len() < NONE as usize, "a sorted set holds less than 2^32 members");
                let gap = self.take_gap();
                let place = gap.unwrap_or(self.members.len() as u32);
                match gap {
                    Some(gap) => self.members.set(gap as usize, &parts),
                    None => self.members.push(&parts),
                }
                self.len += 1;
                self.index.insert(hash(member), place);
                (place, None)
            }
        };
        let rank = self.rank_of(place);
        self.tree.insert(rank, Item { score, place });
        self.rests.each(|rest| rest.enter(rank, member));
        old
    }

    /// Removes a member and returns its score.
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let place = self.find(member)?;
        let score = self.unlink(place);
        self.delete(&[place]);
        Some(score)
    }

    /// Removes the members with ranks `from..to`. All of these ranks must exist.
    pub(crate) fn remove_range(&mut self, from: usize, to: usize) {
        /// Visiting all members takes about as long as deleting one in this number individually.
        const ALONE: usize = 16;
        if to - from == 1 {
            return self.remove_at(from);
        }
        let gone: Vec<u32> = self.tree.walk(from, false).take(to - from).map(|item| item.place).collect();
        if !self.rests.is_empty() {
            // Each member has this rank once those before it have gone.
            gone.iter().for_each(|&place| self.note_leaving(place, from));
        }
        self.tree.remove(from, to - from);
        if gone.len() <= self.len() / ALONE + 1 {
            self.delete(&gone);
        } else {
            self.delete_many(gone);
        }
    }

    /// Removes the member with a rank. A queue loses its neighbours next, so this prefetches them.
    fn remove_at(&mut self, rank: usize) {
        let mut places = self.tree.walk(rank, rank > 0).map(|item| item.place);
        let Some(place) = places.next() else { return };
        if let (Some(next), Some(later)) = (places.next(), places.next()) {
            self.members.prefetch(next as usize, later as usize);
        }
        drop(places);
        self.note_leaving(place, rank);
        self.tree.remove(rank, 1);
        self.delete(&[place]);
    }

    /// Removes a member from the tree, and returns its score. It stays in its place.
    fn unlink(&mut self, place: u32) -> f64 {
        let rank = self.rank_of(place);
        self.note_leaving(place, rank);
        self.tree.remove(rank, 1);
        self.entry(place).1
    }

    /// Tells snapshots that a member is about to lose its rank.
    fn note_leaving(&mut self, place: u32, rank: usize) {
        let (member, score) = decode(self.members.at(place as usize));
        self.rests.each(|rest| rest.leave(rank, member, &score.to_le_bytes()));
    }

    fn take_gap(&mut self) -> Option<u32> {
        std::iter::from_fn(|| self.gaps.pop()).find(|gap| (*gap as usize) < self.members.len())
    }

    /// Deletes members that are not in the tree.
    fn delete(&mut self, gone: &[u32]) {
        for &place in gone {
            self.index.remove(hash(self.entry(place).0), place);
            self.members.set(place as usize, &[]);
        }
        self.gaps.extend(gone);
        self.len -= gone.len();
        while self.members.len() > 2 * self.len {
            let last = self.members.len() as u32 - 1;
            let gap = if self.members.at(last as usize).is_empty() { None } else { self.take_gap() };
            if let Some(gap) = gap {
                self.tree.relocate(self.rank_of(last), gap);
                self.index.relocate(hash(self.entry(last).0), last, gap);
            }
            self.members.swap_remove(gap.unwrap_or(last) as usize);
        }
        if self.gaps.capacity() > 3 * self.len + 8 {
            self.gaps.retain(|gap| (*gap as usize) < self.members.len());
            self.gaps.shrink_to_fit();
        }
    }

    /// Does [`Self::delete`] with one pass over the index and the tree, and closes all gaps.
    fn delete_many(&mut self, mut gone: Vec<u32>) {
        let places = self.members.len();
        self.len -= gone.len();
        gone.extend(std::mem::take(&mut self.gaps).into_iter().filter(|gap| (*gap as usize) < places));
        // In this order, a member that fills a gap is always one that stays.
        gone.sort_unstable_by(|a, b| b.cmp(a));
        let mut new_places = vec![NONE; places];
        let mut old_places: Vec<u32> = (0..places as u32).collect();
        for place in gone {
            self.members.swap_remove(place as usize);
            old_places.swap_remove(place as usize);
        }
        old_places.into_iter().zip(0..).for_each(|(old, new)| new_places[old as usize] = new);
        self.index.renumber(|old| Some(new_places[old as usize]).filter(|new| *new != NONE));
        self.tree.renumber(&|old| new_places[old as usize]);
    }

    /// See [`super::dict::Dict::scan`].
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], f64)) -> u64 {
        let next = self.index.scan(cursor as u32, count, |place| {
            let (member, score) = self.entry(place);
            visit(member, score);
        });
        next.map_or(0, u64::from)
    }
}

impl Defrag for RankList {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.gaps);
        }
        self.members.defrag(part) | self.index.defrag(part) | self.tree.defrag(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(a: (f64, &[u8]), b: (f64, &[u8])) -> std::cmp::Ordering {
        a.partial_cmp(&b).expect("no NaN")
    }

    /// Checks what must hold between the tree, the ranks, the index and the places.
    fn check(list: &RankList) {
        let up: Vec<_> = list.walk(0, false).collect();
        assert_eq!(up.len(), list.len());
        assert!(up.windows(2).all(|w| order((w[0].1, w[0].0), (w[1].1, w[1].0)).is_lt()));
        let mut down: Vec<_> = list.walk(list.len().wrapping_sub(1), true).collect();
        down.reverse();
        assert_eq!(up, down);
        for (rank, (member, score)) in up.iter().enumerate() {
            assert_eq!(list.rank(member), Some(rank));
            assert_eq!(list.score(member), Some(*score));
            assert_eq!(list.walk(rank, false).next(), Some((*member, *score)));
        }
        let gaps = list.gaps.iter().filter_map(|gap| list.members.get(*gap as usize));
        assert!(gaps.eq(vec![b""; list.members.len() - list.len()]) && list.members.len() <= 2 * list.len());
        list.tree.check();
    }

    #[test]
    fn a_deep_tree_shrinks_by_short_ranges() {
        let mut list = RankList::new();
        for i in 0..1000u32 {
            list.insert(&i.to_le_bytes(), f64::from(i * 7919 % 300));
        }
        assert!(list.tree.check() >= 3);
        let mut sorted: Vec<_> = list.walk(0, false).map(|(member, _)| member.to_vec()).collect();
        while !sorted.is_empty() {
            let from = 7919 % (sorted.len() - 3);
            list.remove_range(from, from + 4);
            sorted.drain(from..from + 4);
            check(&list);
            assert!(list.walk(0, false).map(|(member, _)| member).eq(&sorted));
        }
    }

    crate::seeded::quickcheck! {
        #[ignore = "slow"]
        fn a_range_is_removed(members: Vec<(u8, i8)>, many: bool, from: u16, to: u16) -> bool {
            let mut list = RankList::new();
            for (member, score) in members {
                for i in 0..if many { 50 } else { 1 } {
                    list.insert(&[member, i], f64::from(score));
                }
            }
            let mut sorted: Vec<_> = list.walk(0, false).map(|(m, s)| (m.to_vec(), s)).collect();
            let (from, to) = (usize::from(from) % (sorted.len() + 1), usize::from(to) % (sorted.len() + 1));
            let (from, to) = (from.min(to), from.max(to));
            if from < to {
                list.remove_range(from, to);
                sorted.drain(from..to);
            }
            check(&list);
            list.insert(b"another", 0.5);
            check(&list);
            list.remove(b"another");
            list.walk(0, false).map(|(m, s)| (m.to_vec(), s)).eq(sorted)
        }

        fn a_rank_list_behaves_like_a_sorted_vector(steps: Vec<(bool, u8, i8)>) -> bool {
            let (mut list, mut model) = (RankList::new(), std::collections::BTreeMap::new());
            for (add, member, score) in steps {
                let (member, score) = (vec![member % 64], f64::from(score % 8));
                if add {
                    assert_eq!(list.insert(&member, score), model.insert(member, score));
                } else {
                    assert_eq!(list.remove(&member), model.remove(&member));
                }
                check(&list);
            }
            let mut sorted: Vec<_> = model.iter().map(|(m, s)| (*s, m.as_slice())).collect();
            sorted.sort_by(|a, b| order(*a, *b));
            let below = |limit: f64| sorted.iter().filter(|(s, _)| *s < limit).count();
            (-9..9).map(f64::from).all(|l| list.partition_point(|_, s| s < l) == below(l))
                && list.walk(0, false).map(|(m, s)| (s, m)).eq(sorted)
        }

        /// A scan meets all members that exist all the time, whatever else is added, removed and
        /// moved.
        #[ignore = "slow"]
        fn a_scan_misses_nothing(steps: Vec<(bool, u8, i8)>, count: usize) -> bool {
            let mut list = RankList::new();
            for i in 0..100u8 {
                list.insert(&[i], f64::from(i % 7));
            }
            let (mut met, mut cursor, mut steps) = (std::collections::BTreeSet::new(), 0, steps.into_iter());
            loop {
                cursor = list.scan(cursor, count % 7, |m, _| {
                    met.insert(m[0]);
                });
                if cursor == 0 {
                    break;
                }
                // Members from 50 on come and go; the others get other scores.
                for (add, member, score) in steps.by_ref().take(5) {
                    let member = [member % 150];
                    if add || member[0] < 50 {
                        list.insert(&member, f64::from(score));
                    } else {
                        list.remove(&member);
                    }
                    check(&list);
                }
            }
            (0..50).all(|i| met.contains(&i))
        }
    }
}

//! A skip list with ranks (t_zset.c `zskiplist`) and an index by member. Members are ordered by
//! score and then by their bytes. All operations take O(log n), except walks over many members.
//!
//! Nodes have places without gaps, so that any member can be picked with equal chance. Scans go
//! down from the last place (see `dict.rs`).

use std::cmp::Ordering;

use super::dict::{hash, scan_places};
use super::index::Index;
use crate::data::random::random;
use crate::data::snapshot::rest::Rests;

const NONE: u32 = u32::MAX;
const MAX_LEVELS: usize = 32;

#[derive(Clone, Copy, Debug)]
struct Link {
    next: u32,
    /// The distance in ranks to the next node. If there is no next node, the number of nodes that
    /// follow.
    span: u32,
}

const NO_LINK: Link = Link { next: NONE, span: 0 };

#[derive(Clone, Debug)]
struct Node {
    member: Box<[u8]>,
    score: f64,
    back: u32,
    first: Link,
    /// The links of the levels above the first. Most nodes have none.
    upper: Box<[Link]>,
}

impl Node {
    fn levels(&self) -> usize {
        1 + self.upper.len()
    }

    fn link(&self, level: usize) -> Link {
        if level == 0 { self.first } else { self.upper[level - 1] }
    }

    fn cmp(&self, score: f64, member: &[u8]) -> Ordering {
        order((self.score, &self.member), (score, member))
    }
}

/// Compares two members in the order of a sorted set.
pub(crate) fn order(a: (f64, &[u8]), b: (f64, &[u8])) -> Ordering {
    a.0.partial_cmp(&b.0).unwrap_or(Ordering::Equal).then_with(|| a.1.cmp(b.1))
}

/// A skip list of members with scores.
#[derive(Clone, Debug)]
pub(crate) struct RankList {
    nodes: Vec<Node>,
    index: Index,
    head: [Link; MAX_LEVELS],
    levels: usize,
    tail: u32,
    /// What snapshots have not handed over yet. Places are ranks there.
    pub(crate) rests: Rests,
}

/// For each level, the last node before some position (`NONE` for the head), and its rank, counted
/// from 1.
struct Path {
    node: [u32; MAX_LEVELS],
    rank: [u32; MAX_LEVELS],
}

impl RankList {
    pub(crate) fn new() -> Self {
        Self {
            nodes: Vec::new(),
            index: Index::default(),
            head: [NO_LINK; MAX_LEVELS],
            levels: 1,
            tail: NONE,
            rests: Rests::default(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        self.find(member).map(|at| self.nodes[at as usize].score)
    }

    /// Returns the member at a place, with its score. Places have no order.
    pub(crate) fn at(&self, place: usize) -> Option<(&[u8], f64)> {
        self.nodes.get(place).map(|n| (&*n.member, n.score))
    }

    fn find(&self, member: &[u8]) -> Option<u32> {
        self.index.find(hash(member), |i| *self.nodes[i as usize].member == *member)
    }

    fn link(&self, node: u32, level: usize) -> Link {
        if node == NONE { self.head[level] } else { self.nodes[node as usize].link(level) }
    }

    fn link_mut(&mut self, node: u32, level: usize) -> &mut Link {
        match (node, level) {
            (NONE, _) => &mut self.head[level],
            (_, 0) => &mut self.nodes[node as usize].first,
            _ => &mut self.nodes[node as usize].upper[level - 1],
        }
    }

    /// Returns the path to the last node for which `ahead` holds. `ahead` must hold up to some rank
    /// and for no node after it.
    fn path(&self, mut ahead: impl FnMut(&Node) -> bool) -> Path {
        let mut path = Path { node: [NONE; MAX_LEVELS], rank: [0; MAX_LEVELS] };
        let (mut at, mut rank) = (NONE, 0);
        for level in (0..self.levels).rev() {
            loop {
                let link = self.link(at, level);
                if link.next == NONE || !ahead(&self.nodes[link.next as usize]) {
                    break;
                }
                rank += link.span;
                at = link.next;
            }
            path.node[level] = at;
            path.rank[level] = rank;
        }
        path
    }

    /// Returns the number of members, from the first on, for which `ahead` holds.
    pub(crate) fn partition_point(&self, mut ahead: impl FnMut(&[u8], f64) -> bool) -> usize {
        self.path(|n| ahead(&n.member, n.score)).rank[0] as usize
    }

    /// Returns the rank of a member, from 0.
    pub(crate) fn rank(&self, member: &[u8]) -> Option<usize> {
        let score = self.score(member)?;
        Some(self.path(|n| n.cmp(score, member).is_lt()).rank[0] as usize)
    }

    /// Returns the node with a rank, or `NONE`.
    fn by_rank(&self, rank: usize) -> u32 {
        if rank < self.len() { self.path_to_rank(rank + 1).node[0] } else { NONE }
    }

    /// Returns the path to the n-th node, counted from 1: for each level, the last node up to it.
    fn path_to_rank(&self, nth: usize) -> Path {
        let mut path = Path { node: [NONE; MAX_LEVELS], rank: [0; MAX_LEVELS] };
        let (mut at, mut rank) = (NONE, 0);
        for level in (0..self.levels).rev() {
            loop {
                let link = self.link(at, level);
                if link.next == NONE || (rank + link.span) as usize > nth {
                    break;
                }
                rank += link.span;
                at = link.next;
            }
            path.node[level] = at;
            path.rank[level] = rank;
        }
        path
    }

    /// Returns the members from a rank on, upwards or downwards.
    pub(crate) fn walk(&self, rank: usize, down: bool) -> impl Iterator<Item = (&[u8], f64)> {
        let first = self.nodes.get(self.by_rank(rank) as usize);
        std::iter::successors(first, move |n| {
            self.nodes.get(if down { n.back } else { n.first.next } as usize)
        })
        .map(|n| (&*n.member, n.score))
    }

    /// Adds a member, or changes its score and returns the old one.
    pub(crate) fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        let Some(at) = self.find(member) else {
            self.add(member.into(), score);
            self.note_entered(self.nodes.len() as u32 - 1);
            return None;
        };
        self.note_leaving(at);
        let node = &mut self.nodes[at as usize];
        let old = node.score;
        // If the order does not change, no node has to move.
        let (back, next) = (node.back, node.first.next);
        let fits = |other: u32, side: Ordering| {
            other == NONE || self.nodes[other as usize].cmp(score, member) == side
        };
        if fits(back, Ordering::Less) && fits(next, Ordering::Greater) {
            self.nodes[at as usize].score = score;
        } else {
            // The node keeps its place. A running scan, which goes down, would miss a node that
            // moved up.
            self.unlink(at);
            self.nodes[at as usize].score = score;
            self.link_in(at);
        }
        self.note_entered(at);
        Some(old)
    }

    /// Tells snapshots that a node has got a rank.
    fn note_entered(&mut self, at: u32) {
        if !self.rests.is_empty() {
            let (rank, member) = (self.path_to(at).rank[0] as usize, &self.nodes[at as usize].member);
            self.rests.each(|rest| rest.enter(rank, member));
        }
    }

    /// Tells snapshots that a node is about to lose its rank.
    fn note_leaving(&mut self, at: u32) {
        if !self.rests.is_empty() {
            self.note_leaving_rank(at, self.path_to(at).rank[0] as usize);
        }
    }

    fn note_leaving_rank(&mut self, at: u32, rank: usize) {
        let node = &self.nodes[at as usize];
        self.rests.each(|rest| rest.leave(rank, &node.member, &node.score.to_le_bytes()));
    }

    fn add(&mut self, member: Box<[u8]>, score: f64) {
        let len = self.nodes.len();
        assert!(len < NONE as usize, "a sorted set holds less than 2^32 members");
        let id = len as u32;
        let levels = (1 + random().trailing_zeros() as usize / 2).min(MAX_LEVELS);
        let hashed = hash(&member);
        let upper = vec![NO_LINK; levels - 1].into();
        self.nodes.push(Node { member, score, back: NONE, first: NO_LINK, upper });
        self.index.insert(hashed, id);
        self.link_in(id);
    }

    /// Links a node into the order by its score and member. All other nodes must be linked already.
    fn link_in(&mut self, at: u32) {
        let mut path = self.path_to(at);
        let (levels, others) = (self.nodes[at as usize].levels(), self.len() as u32 - 1);
        for level in self.levels..levels {
            path.node[level] = NONE;
            path.rank[level] = 0;
            self.head[level] = Link { next: NONE, span: others };
        }
        self.levels = self.levels.max(levels);
        for level in 0..self.levels {
            let before = path.rank[0] - path.rank[level];
            let link = self.link_mut(path.node[level], level);
            if level < levels {
                let new = Link { next: link.next, span: link.span - before };
                *link = Link { next: at, span: before + 1 };
                *self.link_mut(at, level) = new;
            } else {
                link.span += 1;
            }
        }
        match self.nodes[at as usize].first.next {
            NONE => self.tail = at,
            next => self.nodes[next as usize].back = at,
        }
        self.nodes[at as usize].back = path.node[0];
    }

    /// Removes a member and returns its score.
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let at = self.find(member)?;
        let score = self.nodes[at as usize].score;
        self.note_leaving(at);
        self.take(at);
        Some(score)
    }

    /// Removes the members with ranks `from..to`. All of these ranks must exist.
    pub(crate) fn remove_range(&mut self, from: usize, to: usize) {
        /// Visiting all nodes takes about as long as removing one node in this number individually.
        const ALONE: usize = 100;
        let first = self.by_rank(from);
        let next = |&at: &u32| Some(self.nodes[at as usize].first.next);
        let gone: Vec<u32> = std::iter::successors(Some(first), next).take(to - from).collect();
        if gone.len() < self.len() / ALONE {
            let members: Vec<_> = gone.iter().map(|&at| self.nodes[at as usize].member.clone()).collect();
            for member in &members {
                self.remove(member);
            }
            return;
        }
        if !self.rests.is_empty() {
            // Each node has this rank once those before it have gone.
            gone.iter().for_each(|&at| self.note_leaving_rank(at, from));
        }
        self.unlink_range(from, to);
        self.compact(&gone);
    }

    /// Unlinks the nodes with ranks `from..to`. They stay in their places.
    fn unlink_range(&mut self, from: usize, to: usize) {
        let (before, last) = (self.path_to_rank(from), self.path_to_rank(to));
        for level in 0..self.levels {
            let behind = self.link(last.node[level], level);
            let end = last.rank[level] + behind.span;
            let span = end - before.rank[level] - (to - from) as u32;
            *self.link_mut(before.node[level], level) = Link { next: behind.next, span };
        }
        match self.link(before.node[0], 0).next {
            NONE => self.tail = before.node[0],
            next => self.nodes[next as usize].back = before.node[0],
        }
        while self.levels > 1 && self.head[self.levels - 1].next == NONE {
            self.levels -= 1;
        }
    }

    /// Deletes nodes that are unlinked, and fills the gaps with nodes from the end.
    fn compact(&mut self, gone: &[u32]) {
        let left = self.nodes.len() - gone.len();
        // The new place of each node, or `NONE` if it is deleted.
        let mut places: Vec<u32> = (0..self.nodes.len() as u32).collect();
        gone.iter().for_each(|&at| places[at as usize] = NONE);
        let (first, last) = places.split_at_mut(left);
        let gaps = (0..left).filter(|&at| first[at] == NONE);
        for (gap, place) in gaps.zip(last.iter_mut().filter(|place| **place != NONE)) {
            self.nodes.swap(*place as usize, gap);
            *place = gap as u32;
        }
        self.nodes.truncate(left);
        self.index.renumber(|at| Some(places[at as usize]).filter(|at| *at != NONE));
        let moved = |at: &mut u32| {
            if *at != NONE && *at as usize >= left {
                *at = places[*at as usize];
            }
        };
        self.head.iter_mut().for_each(|link| moved(&mut link.next));
        moved(&mut self.tail);
        for node in &mut self.nodes {
            moved(&mut node.back);
            moved(&mut node.first.next);
            node.upper.iter_mut().for_each(|link| moved(&mut link.next));
        }
        self.give_back();
    }

    /// Frees the memory of unused places.
    fn give_back(&mut self) {
        if self.nodes.capacity() > 1024 && self.nodes.len() < self.nodes.capacity() / 8 {
            self.nodes.shrink_to(self.nodes.len() * 2);
        }
    }

    fn path_to(&self, at: u32) -> Path {
        let node = &self.nodes[at as usize];
        self.path(|n| n.cmp(node.score, &node.member).is_lt())
    }

    /// Unlinks a node. It stays in its place.
    fn unlink(&mut self, at: u32) {
        let path = self.path_to(at);
        for level in 0..self.levels {
            let mine = (level < self.nodes[at as usize].levels()).then(|| self.link(at, level));
            let link = self.link_mut(path.node[level], level);
            match mine {
                Some(mine) => *link = Link { next: mine.next, span: link.span + mine.span - 1 },
                None => link.span -= 1,
            }
        }
        let (next, back) = (self.nodes[at as usize].first.next, self.nodes[at as usize].back);
        match next {
            NONE => self.tail = back,
            next => self.nodes[next as usize].back = back,
        }
        while self.levels > 1 && self.head[self.levels - 1].next == NONE {
            self.levels -= 1;
        }
    }

    fn take(&mut self, at: u32) {
        self.unlink(at);
        let hashed = hash(&self.nodes[at as usize].member);
        self.index.remove(hashed, at);
        self.fill(at);
        self.nodes.swap_remove(at as usize);
        self.give_back();
    }

    /// Changes all references to the last node, so that they refer to place `at`.
    fn fill(&mut self, at: u32) {
        let last = self.nodes.len() as u32 - 1;
        if at == last {
            return;
        }
        // Most nodes have only one level, and need no search.
        let levels = self.nodes[last as usize].levels();
        if levels > 1 {
            let path = self.path_to(last);
            for level in 1..levels {
                self.link_mut(path.node[level], level).next = at;
            }
        }
        self.link_mut(self.nodes[last as usize].back, 0).next = at;
        match self.nodes[last as usize].first.next {
            NONE => self.tail = at,
            next => self.nodes[next as usize].back = at,
        }
        let hashed = hash(&self.nodes[last as usize].member);
        self.index.relocate(hashed, last, at);
    }

    /// See [`super::dict::Dict::scan`].
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], f64)) -> u64 {
        let (from, to) = scan_places(self.len(), cursor, count);
        self.nodes[to..from].iter().rev().for_each(|n| visit(&n.member, n.score));
        to as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks what must hold between the links, the ranks, the index and the places.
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
        for level in 0..list.levels {
            let (mut at, mut sum) = (NONE, 0);
            loop {
                let link = list.link(at, level);
                sum += link.span as usize;
                at = link.next;
                if at == NONE {
                    break;
                }
            }
            assert_eq!(sum, list.len(), "level {level}");
        }
        assert_eq!(list.tail == NONE, list.len() == 0);
    }

    crate::seeded::quickcheck! {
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

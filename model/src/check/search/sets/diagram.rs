//! Decision diagrams: sets of vectors of one length. A diagram is a sorted list of first values, each with the
//! diagram of what can follow it. Equal diagrams are stored once, so a number stands for a set.

use std::hash::Hasher;
use std::ops::Range;

use crate::check::explore::Mix;

/// The number of a diagram.
pub(super) type Set = u32;
pub(super) const EMPTY: Set = 0;
/// The set that has only the vector of length 0.
pub(super) const END: Set = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    pub(super) value: u32,
    pub(super) rest: Set,
}

/// The operations whose results are remembered.
#[derive(Clone, Copy)]
pub(super) enum Operation {
    Union = 1,
    Minus,
    Values,
    Restrict,
    Image,
    Saturate,
    Enabled,
    Sources,
    Ancestors,
    Heard,
}

/// An operation with its arguments.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Call([[u32; 2]; 2]);

impl Call {
    pub(super) fn new(operation: Operation, small: u8, [a, b, c]: [u32; 3]) -> Self {
        Self([[(operation as u32) << 8 | u32::from(small), a], [b, c]])
    }
}

/// The greatest number of remembered results. A new one takes the place of an old one.
const MAX_RESULTS: usize = 1 << 24;

pub(super) struct Diagrams {
    edges: Vec<Edge>,
    /// Where the edges of each diagram begin, and where the last ones end.
    starts: Vec<u32>,
    /// The diagrams by their hashes, with open addressing.
    index: Vec<Set>,
    results: Vec<(Call, Set)>,
    /// The number of results since their table has grown.
    added: usize,
    /// The number of results that were computed.
    pub(super) operations: u64,
    /// The number of vectors of each diagram, or 0 if it is not known yet.
    counts: Vec<u64>,
}

/// Returns the place of a key in a table whose length is a power of two.
#[inline]
fn place(words: impl IntoIterator<Item = [u32; 2]>, len: usize) -> usize {
    let mut hasher = Mix::default();
    words.into_iter().for_each(|[high, low]| hasher.write_u64(u64::from(high) << 32 | u64::from(low)));
    hasher.finish() as usize & (len - 1)
}

impl Diagrams {
    pub(super) fn new() -> Self {
        let (index, results) = (vec![EMPTY; 1 << 8], vec![Default::default(); 1 << 10]);
        Self {
            edges: Vec::new(),
            starts: vec![0; 3],
            index,
            results,
            added: 0,
            operations: 0,
            counts: vec![0, 1],
        }
    }

    /// Returns the number of edges of all diagrams.
    pub(super) fn size(&self) -> usize {
        self.edges.len()
    }

    pub(super) fn bytes(&self) -> usize {
        let numbers = size_of_val(&*self.starts) + size_of_val(&*self.index) + size_of_val(&*self.counts);
        // A collection copies the diagrams, and a table that grows is there twice.
        (size_of_val(&*self.edges) + numbers) * 2 + size_of_val(&*self.results) * 3 / 2
    }

    /// Returns the places of a diagram's edges, for a loop that makes new diagrams.
    #[inline]
    pub(super) fn places(&self, set: Set) -> Range<usize> {
        self.starts[set as usize] as usize..self.starts[set as usize + 1] as usize
    }

    #[inline]
    pub(super) fn edge(&self, place: usize) -> Edge {
        self.edges[place]
    }

    #[inline]
    pub(super) fn edges(&self, set: Set) -> &[Edge] {
        &self.edges[self.places(set)]
    }

    /// Returns what can follow a first value.
    #[inline]
    pub(super) fn after(&self, set: Set, value: u32) -> Set {
        let edges = self.edges(set);
        edges.binary_search_by_key(&value, |edge| edge.value).map_or(EMPTY, |at| edges[at].rest)
    }

    #[inline]
    pub(super) fn known(&self, call: Call) -> Option<Set> {
        let (known, result) = self.results[place(call.0, self.results.len())];
        (known == call).then_some(result)
    }

    /// Remembers a result, and returns it.
    pub(super) fn remember(&mut self, call: Call, result: Set) -> Set {
        self.added += 1;
        self.operations += 1;
        if self.added > self.results.len() / 2 && self.results.len() < MAX_RESULTS {
            let mut larger = vec![Default::default(); 2 * self.results.len()];
            self.results.iter().for_each(|&it| larger[place(it.0.0, 2 * self.results.len())] = it);
            (self.results, self.added) = (larger, 0);
        }
        let at = place(call.0, self.results.len());
        self.results[at] = (call, result);
        result
    }

    /// Returns the diagram with these edges, which may be in any order, repeat a value, or lead to nothing.
    pub(super) fn make(&mut self, mut edges: Vec<Edge>) -> Set {
        self.merged(&mut edges);
        self.number(&edges)
    }

    /// Brings edges to the form that they have in a diagram.
    pub(super) fn merged<'a>(&mut self, edges: &'a mut Vec<Edge>) -> &'a mut Vec<Edge> {
        edges.retain(|edge| edge.rest != EMPTY);
        if !edges.is_sorted_by(|a, b| a.value < b.value) {
            edges.sort_unstable();
            edges.dedup();
            edges.dedup_by(|edge, kept| {
                let is_same = edge.value == kept.value;
                if is_same {
                    kept.rest = self.union(kept.rest, edge.rest);
                }
                is_same
            });
        }
        edges
    }

    fn number(&mut self, edges: &[Edge]) -> Set {
        if edges.is_empty() {
            return EMPTY;
        }
        let at = self.place_of(edges);
        if self.index[at] != EMPTY {
            return self.index[at];
        }
        let set = (self.starts.len() - 1) as Set;
        self.edges.extend_from_slice(edges);
        self.starts.push(u32::try_from(self.edges.len()).expect("a search ends at its limit of memory"));
        self.index[at] = set;
        if 2 * self.starts.len() > self.index.len() {
            self.index = vec![EMPTY; 2 * self.index.len()];
            for old in END + 1..=set {
                let at = self.place_of(self.edges(old));
                self.index[at] = old;
            }
        }
        set
    }

    /// Returns the place of a diagram in the index, or the free place for it.
    fn place_of(&self, edges: &[Edge]) -> usize {
        let mut at = place(edges.iter().map(|edge| [edge.value, edge.rest]), self.index.len());
        while self.index[at] != EMPTY && self.edges(self.index[at]) != edges {
            at = (at + 1) & (self.index.len() - 1);
        }
        at
    }

    /// Returns the set of some vectors, which are sorted. Only their values at these levels count.
    pub(super) fn of_sorted<V: AsRef<[u32]>>(&mut self, vectors: &[V], levels: Range<usize>) -> Set {
        if levels.is_empty() {
            return if vectors.is_empty() { EMPTY } else { END };
        }
        let value = |vector: &V| vector.as_ref()[levels.start];
        let edges = vectors.chunk_by(|a, b| value(a) == value(b)).map(|same| Edge {
            value: value(&same[0]),
            rest: self.of_sorted(same, levels.start + 1..levels.end),
        });
        let edges = edges.collect::<Vec<_>>();
        self.number(&edges)
    }

    pub(super) fn of_vector(&mut self, vector: &[u32]) -> Set {
        self.of_sorted(&[vector], 0..vector.len())
    }

    pub(super) fn union(&mut self, a: Set, b: Set) -> Set {
        let (a, b) = (a.min(b), a.max(b));
        if a == EMPTY || a == b {
            return b;
        }
        let call = Call::new(Operation::Union, 0, [a, b, 0]);
        if let Some(known) = self.known(call) {
            return known;
        }
        let (mut left, mut right) = (self.places(a), self.places(b));
        let mut edges = Vec::with_capacity(left.len() + right.len());
        while !left.is_empty() && !right.is_empty() {
            let (one, other) = (self.edges[left.start], self.edges[right.start]);
            left.start += usize::from(one.value <= other.value);
            right.start += usize::from(other.value <= one.value);
            let is_shared = one.value == other.value;
            edges.push(if is_shared {
                Edge { rest: self.union(one.rest, other.rest), ..one }
            } else {
                one.min(other)
            });
        }
        edges.extend_from_slice(&self.edges[left]);
        edges.extend_from_slice(&self.edges[right]);
        let set = self.number(&edges);
        self.remember(call, set)
    }

    pub(super) fn minus(&mut self, a: Set, b: Set) -> Set {
        if a == EMPTY || a == b {
            return EMPTY;
        }
        if b == EMPTY {
            return a;
        }
        let call = Call::new(Operation::Minus, 0, [a, b, 0]);
        if let Some(known) = self.known(call) {
            return known;
        }
        let set = self.map(a, |all, edge| all.minus(edge.rest, all.after(b, edge.value)));
        self.remember(call, set)
    }

    /// Replaces what follows each first value.
    pub(super) fn map(&mut self, set: Set, mut rest: impl FnMut(&mut Self, Edge) -> Set) -> Set {
        let edges = self.places(set).map(|at| {
            let edge = self.edges[at];
            Edge { rest: rest(self, edge), ..edge }
        });
        let edges = edges.collect();
        self.make(edges)
    }

    /// Returns the number of vectors, or `u64::MAX` if they are more.
    pub(super) fn count(&mut self, set: Set) -> u64 {
        self.counts.resize(self.counts.len().max(set as usize + 1), 0);
        if set != EMPTY && self.counts[set as usize] == 0 {
            let sum =
                self.places(set).fold(0u64, |sum, at| sum.saturating_add(self.count(self.edges[at].rest)));
            self.counts[set as usize] = sum;
        }
        self.counts[set as usize]
    }

    pub(super) fn contains(&self, set: Set, vector: &[u32]) -> bool {
        vector.iter().fold(set, |set, &value| self.after(set, value)) == END
    }

    /// Returns the first vectors of a set.
    pub(super) fn vectors(&self, set: Set, most: usize) -> Vec<Vec<u32>> {
        let mut all = Vec::new();
        self.collect(set, &mut Vec::new(), &mut all, most);
        all
    }

    fn collect(&self, set: Set, start: &mut Vec<u32>, all: &mut Vec<Vec<u32>>, most: usize) {
        if set == END {
            all.push(start.clone());
        }
        for edge in self.edges(set) {
            if all.len() < most {
                start.push(edge.value);
                self.collect(edge.rest, start, all, most);
                start.pop();
            }
        }
    }

    /// Appends the first vector of a set, or with `is_last` the last one.
    pub(super) fn complete(&self, mut set: Set, is_last: bool, vector: &mut Vec<u32>) {
        while let Some(edge) = if is_last { self.edges(set).last() } else { self.edges(set).first() } {
            vector.push(edge.value);
            set = edge.rest;
        }
    }

    /// Returns the number of a set of `other` here. `copies` has those of the sets that were copied before.
    pub(super) fn copy(&mut self, other: &Self, set: Set, copies: &mut Vec<Set>) -> Set {
        copies.resize(other.starts.len(), EMPTY);
        if set > END && copies[set as usize] == EMPTY {
            let edges =
                other.edges(set).iter().map(|it| Edge { rest: self.copy(other, it.rest, copies), ..*it });
            let edges = edges.collect::<Vec<_>>();
            copies[set as usize] = self.number(&edges);
        }
        if set > END { copies[set as usize] } else { set }
    }
}

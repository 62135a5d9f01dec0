//! The states that one process owns, and what it knows of them.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Travels;
use super::codec::{Reader, Writer};
use super::post::Post;
use crate::check::explore::store::{MAX_STATES, Store};
use crate::check::explore::{Explorer, Pair, Parts, Property, StepKind};

/// The number of states whose successors have one [`Origin`].
pub(super) const CHUNK: usize = 512;
/// Stands for the owner of a first part whose digest is not computed yet.
const UNKNOWN: u16 = u16::MAX;

/// Where a state is stored. The smallest place is one of the nearest to the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Place {
    /// Initial states are level 1.
    pub(super) level: usize,
    pub(super) process: usize,
    pub(super) number: u32,
}

/// Where the parents of some consecutive states are. No parent is stored: a path finds it again
/// among the [`CHUNK`] states that begin at `chunk`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The first of the states with this origin.
    pub(super) first: u32,
    pub(super) process: u16,
    pub(super) chunk: u32,
}

/// What the expansion of some states has found.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Found {
    pub(super) generated: u64,
    pub(super) bounds: BTreeSet<String>,
    /// For each property, the nearest state that violates it, or from which a step does.
    pub(super) failures: Vec<Option<Place>>,
    pub(super) quiescent_not_bottom: Option<Place>,
    /// The bottom components that are one state.
    pub(super) quiescent: usize,
    pub(super) stuck: usize,
    pub(super) nearest_stuck: Option<Place>,
    pub(super) unjudged: usize,
}

impl Found {
    /// Adds what another process has found.
    pub(super) fn add(&mut self, other: Self) {
        self.generated += other.generated;
        self.bounds.extend(other.bounds);
        self.failures.resize(other.failures.len(), None);
        self.failures.iter_mut().zip(other.failures).for_each(|(own, other)| keep_nearest(own, other));
        keep_nearest(&mut self.quiescent_not_bottom, other.quiescent_not_bottom);
        self.quiescent += other.quiescent;
        self.stuck += other.stuck;
        keep_nearest(&mut self.nearest_stuck, other.nearest_stuck);
        self.unjudged += other.unjudged;
    }
}

pub(super) fn keep_nearest<T: Ord>(own: &mut Option<T>, other: Option<T>) {
    *own = own.take().into_iter().chain(other).min();
}

/// A set of states, with one bit for each.
#[derive(Default)]
pub(super) struct Bits(Vec<u64>);

impl Bits {
    /// Adds a state, and returns whether it is new.
    pub(super) fn insert(&mut self, number: u32) -> bool {
        let (word, bit) = (number as usize / 64, 1 << (number % 64));
        if word >= self.0.len() {
            self.0.resize(word + 1, 0);
        }
        let is_new = self.0[word] & bit == 0;
        self.0[word] |= bit;
        is_new
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = u32> {
        let words = (0..).zip(&self.0).filter(|(_, word)| **word != 0);
        words.flat_map(|(at, word)| {
            (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| at * 64 + bit)
        })
    }
}

/// One process of a shared search.
pub(super) struct Share<'a, M: Travels> {
    pub(super) model: &'a M,
    pub(super) explorer: Explorer<'a, M>,
    pub(super) properties: Vec<Property<M>>,
    pub(super) post: Post<'a>,
    pub(super) parts: Parts,
    pub(super) cache: M::Cache,
    pub(super) memories: Vec<M::Memory>,
    writers: Vec<Writer<M>>,
    readers: Vec<Reader<M>>,
    /// The owner of each first part, by its number.
    owners: Vec<u16>,
    pub(super) store: Store,
    /// For each level, the number of the first state behind it.
    pub(super) level_ends: Vec<u32>,
    pub(super) origins: Vec<Origin>,
    /// The states at which the walks of `bottoms` begin.
    pub(super) walkers: Bits,
    /// The walkers that no checkpoint has yet.
    pub(super) new_walkers: Vec<u32>,
    pub(super) found: Found,
}

impl<'a, M: Travels> Share<'a, M> {
    pub(super) fn new(mut explorer: Explorer<'a, M>, post: Post<'a>, threads: usize) -> Self {
        let properties = std::mem::take(&mut explorer.properties);
        Self {
            model: explorer.model,
            explorer,
            found: Found { failures: vec![None; properties.len()], ..Found::default() },
            properties,
            parts: Parts::new(),
            cache: M::Cache::default(),
            memories: (0..threads.max(1)).map(|_| M::Memory::default()).collect(),
            writers: (0..post.processes).map(|_| Writer::new()).collect(),
            readers: (0..post.processes).map(|_| Reader::new()).collect(),
            post,
            owners: Vec::new(),
            store: Store::new(),
            level_ends: Vec::new(),
            origins: Vec::new(),
            walkers: Bits::default(),
            new_walkers: Vec::new(),
        }
    }

    /// Returns the process that owns a state.
    #[inline]
    pub(super) fn owner(&mut self, state: Pair) -> usize {
        let [first, _] = state.halves();
        match self.owners.get(first as usize) {
            Some(&owner) if owner != UNKNOWN => owner.into(),
            _ => self.find_owner(first),
        }
    }

    #[cold]
    fn find_owner(&mut self, first: u32) -> usize {
        let digest = self.model.digest(&mut self.cache, self.parts.get(0, first));
        let owner = (digest % self.post.processes as u64) as u16;
        self.owners.resize(self.owners.len().max(first as usize + 1), UNKNOWN);
        self.owners[first as usize] = owner;
        owner.into()
    }

    /// Stores a state that is new, and returns its number.
    pub(super) fn find_or_add(&mut self, state: Pair) -> io::Result<u32> {
        // A state with two owners would be counted twice.
        if self.owner(state) != self.post.process {
            return Err(io::Error::other("two processes disagree on the owner of a state"));
        }
        let is_full = self.store.len() >= MAX_STATES;
        match self.store.entry(state) {
            Ok(number) => Ok(number),
            Err(_) if is_full => {
                Err(io::Error::other("a process has no number left for a state: use more processes"))
            }
            Err(vacancy) => Ok(vacancy.fill()),
        }
    }

    /// Returns the number of a state that the search must have stored.
    pub(super) fn number_of(&self, state: Pair) -> io::Result<u32> {
        self.store.find(state).ok_or_else(|| io::Error::other("a state is missing at its owner"))
    }

    /// Returns the numbers of the states of a level.
    pub(super) fn level(&self, level: usize) -> Range<u32> {
        level.checked_sub(2).map_or(0, |before| self.level_ends[before])..self.level_ends[level - 1]
    }

    pub(super) fn place(&self, number: u32) -> Place {
        let level = self.level_ends.partition_point(|&end| end <= number) + 1;
        Place { level, process: self.post.process, number }
    }

    /// Appends a state and a bit to the parcel for a process.
    pub(super) fn write(&mut self, to: usize, state: (Pair, bool), parcel: &mut Vec<u8>) {
        self.writers[to].write(self.model, &self.parts, state, parcel);
    }

    /// Reads the next state in the parcel of a process.
    pub(super) fn read(&mut self, from: usize, parcel: &mut &[u8]) -> io::Result<(Pair, bool)> {
        self.readers[from].read(self.model, &self.parts, &mut self.cache, parcel)
    }

    /// Sends each state to a process in one round. Returns the states that have arrived, by their
    /// senders and in their order.
    pub(super) fn trade(
        &mut self,
        states: impl IntoIterator<Item = (usize, Pair)>,
    ) -> io::Result<Vec<Vec<Pair>>> {
        let (mut parcels, mut arrived) = (self.post.parcels(), vec![Vec::new(); self.post.processes]);
        for (to, state) in states {
            if to == self.post.process {
                arrived[to].push(state);
            } else {
                self.write(to, (state, false), &mut parcels[to]);
            }
        }
        for (from, parcel) in self.post.exchange(parcels)?.iter().enumerate() {
            let mut input = parcel.as_slice();
            while !input.is_empty() {
                arrived[from].push(self.read(from, &mut input)?.0);
            }
        }
        Ok(arrived)
    }

    /// Sets `targets` to the other states to which fair steps lead from this one. Returns whether a
    /// fair step has reached a capacity.
    pub(super) fn fair_targets(&mut self, from: Pair, targets: &mut Vec<Pair>) -> bool {
        let mut is_open = false;
        targets.clear();
        self.model.successors(&self.parts, &mut self.memories[0], from, &mut |step| {
            if step.taken.kind == StepKind::Fair {
                is_open |= step.taken.cut_off.is_some();
                targets.extend(step.taken.to.filter(|&to| to != from));
            }
        });
        is_open
    }
}

//! What a process knows of the others: which states they own, and what it has sent them.
//!
//! A process keeps a part only while one of its own states has it. The *foreign* parts, which it has made
//! for the states of others, are a cache.

use std::io;

use super::Mesh;
use super::post::Post;
use crate::check::explore::batch::Batch;
use crate::check::explore::bits::Bits;
use crate::check::explore::codec::{Codec, write_number};
use crate::check::explore::expand::Expanded;
use crate::check::explore::store::{Store, fold};
use crate::check::explore::{Pair, Parts};

/// The number of states whose successors have one [`super::Origin`].
pub(in crate::check::explore) const CHUNK: usize = 128;
/// The number of places in [`Peers::recent`].
const RECENT: usize = 1 << 16;
/// About this number of bytes is what a part takes, with its place in the index.
const PART_BYTES: usize = 96;
/// Stand for the owner of a part whose digest is not computed yet, and of one that chooses no owner.
const UNKNOWN: u32 = u32::MAX;
const ANY: u32 = u32::MAX - 1;

pub(in crate::check::explore) struct Peers<'a> {
    pub(in crate::check::explore) post: Post<'a>,
    pub(super) codec: Box<dyn Codec + 'a>,
    /// The owner that each first and each second part chooses, by its number.
    owners: [Vec<u32>; 2],
    /// States that were sent lately, each at a place that its hash decides. They are not sent again.
    /// The bits are inverted, so that 0 is a free place.
    recent: Vec<u64>,
    /// The parts of the first `marked` states of this process.
    own_parts: [Bits; 2],
    marked: u32,
    /// See [`super::Division::remainder`].
    pub(super) remainder: usize,
}

/// The result of sending the successors of a batch.
pub(in crate::check::explore) struct Sent {
    /// The parcel of each process.
    pub(super) arrived: Vec<Vec<u8>>,
    /// The states that have a fair step to another process, each with the target of one.
    pub(super) exits: Vec<(u32, Pair)>,
}

impl<'a> Peers<'a> {
    pub(in crate::check::explore) fn new(mesh: &'a mut dyn Mesh, codec: Box<dyn Codec + 'a>) -> Self {
        let (owners, own_parts) = Default::default();
        Self {
            post: Post::new(mesh),
            codec,
            owners,
            recent: vec![0; RECENT],
            own_parts,
            marked: 0,
            remainder: 0,
        }
    }

    /// Returns the process that owns a state.
    #[inline]
    pub(super) fn owner(&mut self, parts: &Parts, state: Pair) -> usize {
        for part in [1, 0] {
            let number = state.halves()[part];
            let known = self.owners[part].get(number as usize).copied().filter(|&owner| owner != UNKNOWN);
            match known.unwrap_or_else(|| self.find_owner(parts, part, number)) {
                ANY => {}
                owner => return owner as usize,
            }
        }
        0
    }

    #[cold]
    fn find_owner(&mut self, parts: &Parts, part: usize, number: u32) -> u32 {
        let (digest, owners) = (self.codec.route(part, parts.get(part, number)), &mut self.owners[part]);
        owners.resize(owners.len().max(number as usize + 1), UNKNOWN);
        owners[number as usize] = digest.map_or(ANY, |digest| (digest % self.post.processes as u64) as u32);
        owners[number as usize]
    }

    /// Sends the successors that others own, and leaves the rest in `results`. The batch begins with the
    /// state `first`.
    pub(in crate::check::explore) fn send(
        &mut self,
        parts: &Parts,
        first: u32,
        batch: &Batch,
        results: &mut [Expanded],
    ) -> io::Result<Sent> {
        let (mut parcels, mut exits) = (self.post.parcels(), Vec::new());
        let mut lists = vec![Vec::new(); self.post.processes];
        for (places, chunk) in batch.places.chunks(CHUNK).zip((first..).step_by(CHUNK)) {
            for (&(task, at), number) in places.iter().zip(chunk..) {
                exits.extend(self.sort_out(parts, &mut results[task], at, &mut lists).map(|to| (number, to)));
            }
            for (to, list) in lists.iter_mut().enumerate().filter(|(_, list)| !list.is_empty()) {
                write_number(chunk.into(), &mut parcels[to]);
                write_number(list.len() as u64, &mut parcels[to]);
                list.drain(..).for_each(|state| self.codec.write(to, parts, state, &mut parcels[to]));
            }
        }
        Ok(Sent { arrived: self.post.exchange(parcels)?, exits })
    }

    /// Moves the successors of a state that others own to their lists. Returns the first of them to which a
    /// fair step leads.
    fn sort_out(
        &mut self,
        parts: &Parts,
        of: &mut Expanded,
        at: usize,
        lists: &mut [Vec<Pair>],
    ) -> Option<Pair> {
        let (mut end, mut exit) = (of.places[at].start, None);
        for step in of.places[at].clone() {
            let (to, is_fair) = (of.targets[step], of.fair[step]);
            let owner = self.owner(parts, to);
            if owner == self.post.process {
                (of.targets[end], of.fair[end]) = (to, is_fair);
                end += 1;
                continue;
            }
            exit = exit.or(is_fair.then_some(to));
            if std::mem::replace(&mut self.recent[fold(to.0) as usize % RECENT], !to.0) != !to.0 {
                lists[owner].push(to);
            }
        }
        of.places[at].end = end;
        exit
    }

    /// Sends a list of states to each process, and returns the list from each.
    pub(super) fn trade(&mut self, parts: &Parts, mut lists: Vec<Vec<Pair>>) -> io::Result<Vec<Vec<Pair>>> {
        let mut parcels = self.post.parcels();
        for (to, list) in lists.iter_mut().enumerate().filter(|(to, _)| *to != self.post.process) {
            list.drain(..).for_each(|state| self.codec.write(to, parts, state, &mut parcels[to]));
        }
        for (from, parcel) in self.post.exchange(parcels)?.iter().enumerate() {
            let mut input = parcel.as_slice();
            while !input.is_empty() {
                lists[from].push(self.codec.read(from, parts, &mut input)?);
            }
        }
        Ok(lists)
    }

    pub(super) fn exchange_notes(&mut self) -> io::Result<()> {
        let parcels = (0..self.post.processes).map(|to| self.codec.write_notes(to)).collect();
        let arrived = self.post.exchange(parcels)?;
        arrived.iter().enumerate().try_for_each(|(from, notes)| self.codec.read_notes(from, notes))
    }

    fn mark_own_parts(&mut self, store: &Store) {
        for number in std::mem::replace(&mut self.marked, store.len() as u32)..self.marked {
            self.own_parts
                .iter_mut()
                .zip(store.get(number).halves())
                .for_each(|(own, part)| own.insert(part));
        }
    }

    /// Returns the memory that [`Self::drop_foreign`] frees.
    pub(in crate::check::explore) fn foreign_bytes(&mut self, parts: &Parts, store: &Store) -> usize {
        self.mark_own_parts(store);
        (parts.count() - self.own_parts.iter().map(Bits::len).sum::<usize>()) * PART_BYTES
            + self.codec.bytes()
    }

    /// Drops the foreign parts, and all that has their numbers. All processes must do this between the same
    /// two rounds.
    pub(in crate::check::explore) fn drop_foreign(&mut self, parts: &mut Parts, store: &Store) {
        self.mark_own_parts(store);
        for (part, own) in self.own_parts.iter().enumerate() {
            parts.retain(part, |number| own.contains(number));
            let foreign = self.owners[part].iter_mut().zip(0..).filter(|(_, number)| !own.contains(*number));
            foreign.for_each(|(owner, _)| *owner = UNKNOWN);
        }
        self.recent.fill(0);
        self.codec.forget_parts();
    }
}

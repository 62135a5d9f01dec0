//! Finds the bottom components that have several states, although no process knows the graph.
//!
//! A *walker* is a mark on a state. In each step all walkers follow one fair step. Those that meet
//! become one, and one that finds no fair step is dropped: it has reached a bottom that the search
//! has judged. No fair step leaves a bottom component, so a walker in a larger one stays there.
//!
//! Each larger bottom has a walker from the start. The search puts one on the target of a state's
//! first fair step, unless that target is deeper than the state. For the deepest state of a bottom
//! it cannot be deeper.
//!
//! When the walkers no longer become fewer, process 0 explores all states that fair steps reach
//! from them. This *remainder* contains every larger bottom. The choice of the steps decides only
//! how small it is, and never the result.

use std::io;

use serde::{Deserialize, Serialize};

use super::Travels;
use super::levels::BATCH;
use super::post::{from_bytes, to_bytes};
use super::share::{Bits, Place, Share, keep_nearest};
use crate::check::explore::bottom::for_each_bottom;
use crate::check::explore::store::{Store, fold};
use crate::check::explore::{Pair, Test};

/// The walks end after this number of steps that have not dropped a sixteenth of the walkers.
const IDLE_STEPS: u32 = 32;

/// The bottom components that have several states.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Larger {
    /// The nearest state and the size of each component, the nearest first.
    pub(super) all: Vec<(Place, usize)>,
    /// For each property, the nearest of their states that violates it.
    pub(super) bad: Vec<Option<Place>>,
    /// The number of further ones, in which a fair step reaches a capacity.
    pub(super) unjudged: usize,
    pub(super) remainder: usize,
}

impl<M: Travels> Share<'_, M> {
    /// Finds and judges the larger bottoms of a search that has expanded all states.
    pub(super) fn larger_bottoms(&mut self) -> io::Result<Larger> {
        let walkers: Vec<(usize, Pair)> =
            self.walk()?.iter().map(|number| (0, self.store.get(number))).collect();
        let walkers = self.trade(walkers)?.concat();
        // From here on, only process 0 has states to judge.
        let mut larger = Larger { bad: vec![None; self.properties.len()], ..Larger::default() };
        let bottoms = self.bottoms_behind(&walkers, &mut larger);
        let mut places = self.places_of(&bottoms.concat())?.into_iter();
        for members in bottoms {
            let mut nearest = None;
            for (&member, place) in members.iter().zip(&mut places) {
                keep_nearest(&mut nearest, Some(place));
                let state = self.model.load(&self.parts, member);
                for (property, bad) in self.properties.iter().zip(&mut larger.bad) {
                    if matches!(&property.test, Test::EventuallyAlways(test) if !test(self.model, &state)) {
                        keep_nearest(bad, Some(place));
                    }
                }
            }
            larger.all.extend(nearest.map(|place| (place, members.len())));
        }
        larger.all.sort_unstable();
        Ok(self.post.gather(&larger)?.swap_remove(0))
    }

    /// Moves the walkers until they no longer become fewer, and returns those of this process.
    fn walk(&mut self) -> io::Result<Bits> {
        let mut walkers = std::mem::take(&mut self.walkers);
        let (mut fewest, mut idle) = (usize::MAX, 0);
        loop {
            let counts = self.post.gather(&walkers.len())?;
            let count: usize = counts.iter().sum();
            (fewest, idle) = if count < fewest - fewest / 16 { (count, 0) } else { (fewest, idle + 1) };
            if count == 0 || idle == IDLE_STEPS {
                return Ok(walkers);
            }
            let rounds = counts.iter().max().map_or(0, |most| most.div_ceil(BATCH.1));
            // Walkers that take the first step meet soonest. Varying steps lead out of a cycle.
            walkers = self.step(&walkers, rounds, (idle > 0).then_some(self.post.rounds))?;
        }
    }

    /// Moves each walker by one fair step: the first one, or one that the seed chooses.
    fn step(&mut self, walkers: &Bits, rounds: usize, seed: Option<u64>) -> io::Result<Bits> {
        let (mut numbers, mut moved, mut targets) = (walkers.iter(), Bits::default(), Vec::new());
        for _ in 0..rounds {
            let mut states: Vec<Pair> = numbers.by_ref().take(BATCH.1).map(|n| self.store.get(n)).collect();
            states.sort_unstable_by_key(|state| state.by_first());
            let mut reached = Vec::with_capacity(states.len());
            for state in states {
                self.fair_targets(state, &mut targets);
                let choice =
                    seed.map_or(0, |seed| fold(fold(seed) ^ state.0) as usize % targets.len().max(1));
                reached.extend(targets.get(choice).map(|&target| (self.owner(target), target)));
            }
            for state in self.trade(reached)?.into_iter().flatten() {
                moved.insert(self.number_of(state)?);
            }
        }
        Ok(moved)
    }

    /// Explores the fair steps from these states, and returns the larger bottoms that can be judged.
    fn bottoms_behind(&mut self, walkers: &[Pair], larger: &mut Larger) -> Vec<Vec<Pair>> {
        let mut states = Store::new();
        let add = |states: &mut Store, state| states.entry(state).unwrap_or_else(|vacancy| vacancy.fill());
        for &walker in walkers {
            add(&mut states, walker);
        }
        let (mut steps, mut is_open, mut targets) = (Vec::<Vec<u32>>::new(), Vec::new(), Vec::new());
        while steps.len() < states.len() {
            is_open.push(self.fair_targets(states.get(steps.len() as u32), &mut targets));
            steps.push(targets.iter().map(|&target| add(&mut states, target)).collect());
        }
        larger.remainder = states.len();
        let mut bottoms = Vec::new();
        let onward = |state: u32| steps[state as usize].first().copied();
        for_each_bottom(
            steps.len(),
            onward,
            |state| steps[state as usize].clone(),
            |members| match members {
                [_] => {}
                _ if members.iter().any(|&member| is_open[member as usize]) => larger.unjudged += 1,
                _ => bottoms.push(members.iter().map(|&member| states.get(member)).collect()),
            },
        );
        bottoms
    }

    /// Asks the owners of some states where these are stored, and answers the other processes.
    fn places_of(&mut self, states: &[Pair]) -> io::Result<Vec<Place>> {
        let asked: Vec<(usize, Pair)> = states.iter().map(|&state| (self.owner(state), state)).collect();
        let mut answers = Vec::new();
        for states in self.trade(asked.iter().copied())? {
            let places = states.into_iter().map(|state| Ok(self.place(self.number_of(state)?)));
            answers.push(to_bytes(&places.collect::<io::Result<Vec<Place>>>()?)?);
        }
        let mut by_owner = Vec::new();
        for parcel in self.post.exchange(answers)? {
            by_owner.push(from_bytes::<Vec<Place>>(&parcel)?.into_iter());
        }
        let missing = || io::Error::other("an owner has not said where a state is");
        asked.iter().map(|&(owner, _)| by_owner[owner].next().ok_or_else(missing)).collect()
    }
}

//! Finds the bottom components that have several states, although no process knows the graph.
//!
//! A *walker* is a mark on a state. In each step all walkers follow one fair step. Those that meet
//! become one, and one that finds no fair step is dropped: it has reached a bottom that the search
//! has judged. No fair step leaves a bottom component, so a walker in a larger one stays there.
//!
//! At the start each state has a walker, unless its stored fair step leads to a later state of the same
//! process. In a bottom, the last state of each process has no such step. So each larger bottom has a walker.
//!
//! When the walkers no longer become fewer, process 0 explores all states that fair steps reach
//! from them. This *remainder* contains every larger bottom. The choice of the steps decides only
//! how small it is, and never the result.

use std::io;

use crate::check::explore::bits::Bits;
use crate::check::explore::bottom::for_each_bottom;
use crate::check::explore::judge::Ends;
use crate::check::explore::search::{BATCH, Search};
use crate::check::explore::store::{Store, fold};
use crate::check::explore::{Explorable, Pair};

/// A walk ends after this number of steps that have not dropped a sixteenth of the walkers.
const IDLE_STEPS: u32 = 32;

impl<M: Explorable> Search<'_, M> {
    /// Finds and judges the larger bottoms of a search that has expanded all states.
    pub(in crate::check::explore) fn judge_shared_bottoms(&mut self, ends: &mut Ends) -> io::Result<()> {
        let mut walkers = Bits::default();
        let may_be_last = |&number: &u32| {
            self.onward(number).is_some_and(|(process, to)| process != self.process || to < number)
        };
        (0..self.expanded).filter(may_be_last).for_each(|number| walkers.insert(number));
        // The stored steps cost least. Only the walkers on their cycles need others.
        for is_stored in [true, false] {
            walkers = self.walk(walkers, is_stored)?;
        }
        let mut lists = vec![Vec::new(); self.processes];
        lists[0].extend(walkers.iter().map(|number| self.store.get(number)));
        // From here on, only process 0 has states to judge.
        let walkers = self.trade(lists)?.concat();
        let bottoms = self.bottoms_behind(&walkers, ends);
        let mut places = self.places_of(&bottoms.concat())?.into_iter();
        bottoms.into_iter().for_each(|members| self.judge_larger(members.into_iter().zip(&mut places), ends));
        Ok(())
    }

    /// Moves the walkers until they no longer become fewer, and returns those of this process.
    fn walk(&mut self, mut walkers: Bits, is_stored: bool) -> io::Result<Bits> {
        let (mut fewest, mut idle, mut steps) = (usize::MAX, 0, 0);
        loop {
            let counts = self.gather(walkers.len())?;
            let count: usize = counts.iter().sum();
            (fewest, idle) = if count < fewest - fewest / 16 { (count, 0) } else { (fewest, idle + 1) };
            if count == 0 || idle == if is_stored { IDLE_STEPS / 4 } else { IDLE_STEPS } {
                return Ok(walkers);
            }
            steps += 1;
            let before = std::mem::take(&mut walkers);
            let (mut numbers, size) = (before.iter(), BATCH.1 as usize * if is_stored { 8 } else { 1 });
            for _ in 0..counts.iter().max().map_or(0, |most| most.div_ceil(size)) {
                let batch: Vec<u32> = numbers.by_ref().take(size).collect();
                // Walkers that take the first step meet soonest. Varying steps lead out of a cycle.
                let moved = if is_stored {
                    self.stored_step(&batch)
                } else {
                    self.step(&batch, (idle > 0).then_some(steps))
                };
                moved?.into_iter().flatten().for_each(|number| walkers.insert(number));
            }
        }
    }

    /// Moves walkers by their stored steps, and returns those that arrive here.
    fn stored_step(&mut self, walkers: &[u32]) -> io::Result<Vec<Vec<u32>>> {
        let mut lists = vec![Vec::new(); self.processes];
        walkers
            .iter()
            .filter_map(|&number| self.onward(number))
            .for_each(|(process, to)| lists[process].push(to));
        self.scatter(lists)
    }

    /// Moves walkers by the first fair step, or by one that the seed chooses. Returns those that arrive here.
    fn step(&mut self, walkers: &[u32], seed: Option<u64>) -> io::Result<Vec<Vec<u32>>> {
        self.limit_caches()?;
        let mut states: Vec<Pair> = walkers.iter().map(|&number| self.store.get(number)).collect();
        states.sort_unstable_by_key(|state| state.by_first());
        let (mut memory, mut reached, mut targets) =
            (std::mem::take(&mut self.memories[0]), Vec::new(), Vec::new());
        for state in states {
            self.fair_targets(state, &mut memory, &mut targets);
            let choice = seed.map_or(0, |seed| fold(fold(seed) ^ state.0) as usize % targets.len().max(1));
            reached.extend(targets.get(choice));
        }
        self.memories[0] = memory;
        self.send_to_owners(&reached)
    }

    /// Explores the fair steps from these states, and returns the larger bottoms that can be judged.
    fn bottoms_behind(&mut self, walkers: &[Pair], ends: &mut Ends) -> Vec<Vec<Pair>> {
        let (mut states, mut memory) = (Store::new(), std::mem::take(&mut self.memories[0]));
        let add = |states: &mut Store, state| states.entry(state).unwrap_or_else(|vacancy| vacancy.fill());
        for &walker in walkers {
            add(&mut states, walker);
        }
        let (mut steps, mut is_open, mut targets) = (Vec::<Vec<u32>>::new(), Vec::new(), Vec::new());
        while steps.len() < states.len() {
            is_open.push(self.fair_targets(states.get(steps.len() as u32), &mut memory, &mut targets));
            steps.push(targets.iter().map(|&target| add(&mut states, target)).collect());
        }
        if let Some(peers) = &mut self.peers {
            peers.remainder = states.len();
        }
        let mut bottoms = Vec::new();
        let onward = |state: u32| steps[state as usize].first().copied();
        for_each_bottom(
            steps.len(),
            onward,
            |state| steps[state as usize].clone(),
            |members| match members {
                [_] => {}
                _ if members.iter().any(|&member| is_open[member as usize]) => ends.unjudged += 1,
                _ => bottoms.push(members.iter().map(|&member| states.get(member)).collect()),
            },
        );
        bottoms
    }
}

//! The breadth-first search of one process. In a round it expands a batch of its states, sends each
//! successor to its owner, and stores those that arrive. Then all processes add up their numbers.

use std::io;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::codec::{read_number, write_number};
use super::journal::{Identity, Journal};
use super::share::{CHUNK, Found, Origin, Share, keep_nearest};
use super::{Spread, Travels};
use crate::check::explore::batch::{Batch, expand_in_threads};
use crate::check::explore::expand::{Context, Expanded, store_exactly};
use crate::check::explore::search::{STATES, STOPPED};
use crate::check::explore::store::fold;
use crate::check::explore::{Pair, Progress, Test};

/// The least and the greatest number of states that a process expands in a round.
pub(super) const BATCH: (usize, usize) = (CHUNK, 64 * CHUNK);
/// The number of places in [`Recent`].
const RECENT: usize = 1 << 18;

/// How the search has ended.
#[derive(Default)]
pub(super) struct Ending {
    pub(super) total: Tally,
    pub(super) depth: usize,
    pub(super) complete_depth: usize,
    /// The bound that has ended the search before all states were expanded.
    pub(super) bound: Option<&'static str>,
    pub(super) stopped_by: Option<usize>,
    pub(super) resumed_at: Option<usize>,
}

/// The numbers of one process after a round, or their sum.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) states: usize,
    /// The states that are not expanded, and those of them that belong to the current level.
    pub(super) frontier: usize,
    left_in_level: usize,
    pub(super) found: Found,
}

/// Why a process wants to end the search.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Stop {
    States,
    Violation,
    Callback,
}

/// States that were sent lately, each at a place that its hash decides. They are not sent again.
/// The bits are inverted, so that 0 is a free place.
struct Recent(Vec<u64>);

impl Recent {
    /// Adds a state, and returns whether it was not there.
    fn insert(&mut self, state: Pair) -> bool {
        std::mem::replace(&mut self.0[fold(state.0) as usize % RECENT], !state.0) != !state.0
    }
}

/// A successor, and whether the first fair step of some state leads to it.
type Target = (Pair, bool);

impl<M: Travels> Share<'_, M> {
    /// Explores the model until its end, or until some process wants to stop.
    pub(super) fn explore(&mut self, settings: &Spread) -> io::Result<Ending> {
        let identity = self.agree(settings)?;
        let journal =
            settings.checkpoint.as_deref().map(|dir| Journal::open(dir, identity, settings.resume, self));
        let mut journal = journal.transpose()?;
        let mut ending =
            Ending { resumed_at: settings.resume.then_some(self.level_ends.len()), ..Ending::default() };
        if self.level_ends.is_empty() {
            self.add_initial_states()?;
            self.end_level(journal.as_mut())?;
        }
        ending.complete_depth = self.level_ends.len() - 1;
        ending.depth = ending.complete_depth;
        let mut left = self.level(self.level_ends.len());
        self.add_up(&left, &mut ending.total)?;
        let mut recent = Recent(vec![0; RECENT]);
        while ending.total.frontier > 0 {
            ending.depth = self.level_ends.len();
            // Large batches are faster. Small ones let a short run stop soon after its first violation.
            let size = (ending.total.states / self.post.processes / 8).clamp(BATCH.0, BATCH.1);
            let batch = left.start..left.start + size.min(left.len()) as u32;
            left.start = batch.end;
            self.round(batch, &ending.total.found, &mut recent)?;
            self.add_up(&left, &mut ending.total)?;
            if ending.total.left_in_level == 0 {
                ending.complete_depth = ending.depth;
                self.end_level(journal.as_mut())?;
                left = self.level(self.level_ends.len());
            }
            let wish = self.wish(&ending);
            let wishes = self.post.gather(&wish)?;
            if ending.total.frontier > 0 && wishes.iter().any(Option::is_some) {
                ending.bound = Some(if wishes.contains(&Some(Stop::States)) { STATES } else { STOPPED });
                ending.stopped_by = wishes.iter().position(|wish| *wish == Some(Stop::Callback));
                // The states that were found last are a level too, of which a part is missing.
                self.level_ends.push(self.store.len() as u32);
                break;
            }
        }
        Ok(ending)
    }

    /// Checks that all processes explore the same world in the same way.
    fn agree(&mut self, settings: &Spread) -> io::Result<Identity> {
        let own = Identity {
            build: Spread::build()?,
            world: self.model.world_digest()?,
            properties: self.properties.iter().map(|property| property.name().into()).collect(),
            processes: self.post.processes,
        };
        let saves = (settings.checkpoint.is_some(), settings.resume);
        for (process, (other, other_saves)) in
            self.post.gather(&(own.clone(), saves))?.into_iter().enumerate()
        {
            let options = (other_saves != saves).then_some("other options --checkpoint and --resume");
            if let Some(what) = own.difference(&other).or(options) {
                return Err(io::Error::other(format!("process {process} has {what}")));
            }
        }
        if saves == (false, true) {
            return Err(io::Error::other("a search can be resumed only from a checkpoint"));
        }
        Ok(own)
    }

    fn add_initial_states(&mut self) -> io::Result<()> {
        for state in self.model.init_states() {
            if self.model.within_boundary(&state) {
                let pair = store_exactly(self.model, &self.parts, &state);
                if self.owner(pair) == self.post.process {
                    self.found.generated += 1;
                    self.find_or_add(pair)?;
                }
            }
        }
        Ok(())
    }

    /// Makes the states that were found since the last call the next level.
    fn end_level(&mut self, journal: Option<&mut Journal<M>>) -> io::Result<()> {
        self.level_ends.push(self.store.len() as u32);
        journal.map_or(Ok(()), |journal| journal.save(self))?;
        self.new_walkers.clear();
        Ok(())
    }

    /// Sets `total` to the sum of all processes, and reports the violations that are new in it.
    fn add_up(&mut self, left: &Range<u32>, total: &mut Tally) -> io::Result<()> {
        let states = self.store.len();
        let frontier = states - left.start as usize;
        let own = Tally { states, frontier, left_in_level: left.len(), found: self.found.clone() };
        let before = std::mem::take(total).found.failures;
        for other in self.post.gather(&own)? {
            total.states += other.states;
            total.frontier += other.frontier;
            total.left_in_level += other.left_in_level;
            total.found.add(other.found);
        }
        for (index, (property, failure)) in self.properties.iter().zip(&total.found.failures).enumerate() {
            if let Some(place) = failure.filter(|_| before.get(index).is_none_or(Option::is_none)) {
                let steps = place.level - 1 + usize::from(matches!(property.test, Test::EachStep(_)));
                (self.explorer.on_violation)(property.name(), steps);
            }
        }
        Ok(())
    }

    /// Reports the progress, and returns whether this process wants to end the search.
    fn wish(&mut self, ending: &Ending) -> Option<Stop> {
        let Tally { states, frontier, ref found, .. } = ending.total;
        let progress = Progress { states, frontier, generated: found.generated, depth: ending.depth };
        let mut failures = self.properties.iter().zip(&found.failures);
        let is_violated = found.quiescent_not_bottom.is_some()
            || failures.any(|(property, failure)| failure.is_some() && !property.is_harmless);
        if (self.explorer.on_progress)(&progress).is_break() {
            Some(Stop::Callback)
        } else if self.explorer.stop_at_violation && is_violated {
            Some(Stop::Violation)
        } else {
            (states > self.explorer.max_states).then_some(Stop::States)
        }
    }

    /// Expands these states, and stores the successors that this process owns.
    fn round(&mut self, numbers: Range<u32>, so_far: &Found, recent: &mut Recent) -> io::Result<()> {
        let batch = Batch::new(&self.store, numbers.clone());
        let pending: Vec<bool> = so_far.failures.iter().map(Option::is_none).collect();
        let context = Context {
            model: self.model,
            properties: &self.properties,
            pending: &pending,
            parts: &self.parts,
        };
        let results = expand_in_threads(context, &batch.tasks, &mut self.memories, &mut || ());
        results.iter().for_each(|result| self.note(result));
        let (mut parcels, mut targets) = (self.post.parcels(), vec![Vec::new(); self.post.processes]);
        for (chunk, places) in numbers.step_by(CHUNK).zip(batch.places.chunks(CHUNK)) {
            for (number, &(task, at)) in (chunk..).zip(places) {
                self.sort_successors(number, &results[task], at, recent, &mut targets);
            }
            for (to, targets) in targets.iter_mut().enumerate().filter(|(_, targets)| !targets.is_empty()) {
                if to == self.post.process {
                    self.add_targets(to, chunk, targets)?;
                } else {
                    write_number(chunk.into(), &mut parcels[to]);
                    write_number(targets.len() as u64, &mut parcels[to]);
                    targets.iter().for_each(|&target| self.write(to, target, &mut parcels[to]));
                }
                targets.clear();
            }
        }
        drop(results);
        for (from, parcel) in self.post.exchange(parcels)?.iter().enumerate() {
            let mut input = parcel.as_slice();
            while !input.is_empty() {
                let (chunk, count) = (read_number(&mut input)? as u32, read_number(&mut input)?);
                let targets =
                    (0..count).map(|_| self.read(from, &mut input)).collect::<io::Result<Vec<_>>>()?;
                self.add_targets(from, chunk, &targets)?;
            }
        }
        Ok(())
    }

    fn note(&mut self, result: &Expanded) {
        self.found.generated += result.generated;
        self.found.bounds.extend(result.bounds.iter().map(ToString::to_string));
        for failure in &result.failures {
            let place = self.place(failure.state);
            keep_nearest(&mut self.found.failures[failure.property], Some(place));
        }
        let place = result.quiescent_not_bottom.map(|(number, _)| self.place(number));
        keep_nearest(&mut self.found.quiescent_not_bottom, place);
    }

    /// Adds the successors of a state to the lists of their owners.
    fn sort_successors(
        &mut self,
        number: u32,
        of: &Expanded,
        at: usize,
        recent: &mut Recent,
        lists: &mut [Vec<Target>],
    ) {
        let steps = of.places[at].clone();
        let first_fair = of.fair[steps.clone()].iter().position(|&fair| fair);
        for (index, &target) in of.targets[steps].iter().enumerate() {
            let is_first = first_fair == Some(index);
            if recent.insert(target) || is_first {
                lists[self.owner(target)].push((target, is_first));
            }
        }
        if first_fair.is_some() {
            return;
        }
        // The state is a bottom component by itself.
        if of.open.contains(&number) {
            self.found.unjudged += 1;
        } else if self.model.is_quiescent(&self.model.load(&self.parts, self.store.get(number)), false) {
            self.found.quiescent += 1;
        } else {
            let place = self.place(number);
            self.found.stuck += 1;
            keep_nearest(&mut self.found.nearest_stuck, Some(place));
        }
    }

    /// Stores the successors of a chunk of some process's states.
    fn add_targets(&mut self, process: usize, chunk: u32, targets: &[Target]) -> io::Result<()> {
        let (first, mut numbers) = (self.store.len() as u32, Vec::new());
        let level_end = self.level_ends.last().copied().unwrap_or(0);
        self.store.find_most(&targets.iter().map(|target| target.0).collect::<Vec<_>>(), &mut numbers);
        for (&(state, is_first), number) in targets.iter().zip(numbers) {
            let number = number.map_or_else(|| self.find_or_add(state), Ok)?;
            // The step does not lead to a deeper level, so it may close a cycle.
            if is_first && number < level_end && self.walkers.insert(number) {
                self.new_walkers.push(number);
            }
        }
        if self.store.len() > first as usize {
            self.origins.push(Origin { first, process: process as u16, chunk });
        }
        Ok(())
    }
}

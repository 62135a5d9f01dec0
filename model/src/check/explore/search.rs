//! The breadth-first search. It goes level by level, in an order that does not depend on the number
//! of threads.
//!
//! States are expanded in [batches](super::batch), by one thread or by several. One thread merges
//! the results in the order of the states, while the others expand the next batch. So numbers,
//! counts and paths are the same for every number of threads.
//!
//! [Several processes](super::spread) run this same search, each on its own states. They decide only by
//! sums and by what they have gathered, so they all take the same turns.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::batch::{Batch, expand};
use super::column::Column;
use super::expand::{Context, Expanded, store_exactly};
use super::found::{Found, Place, Tally, keep_nearest};
use super::parents::Parents;
use super::spread::{Origin, Peers};
use super::store::{MAX_STATES, Store};
use super::{Explorable, Explorer, Pair, Parts, Progress, Property};
use crate::compact::Gather;

/// The name of the bound that is reported when no further state may be stored.
pub(super) const STATES: &str = "states";
/// The name of the bound that is reported when the caller or a violation ended the run.
pub(super) const STOPPED: &str = "stopped";

/// Returns whether a run with these bounds came to its end.
pub(super) fn is_finished(bounds: &BTreeSet<&'static str>) -> bool {
    !bounds.contains(STATES) && !bounds.contains(STOPPED)
}

/// The least and the greatest number of states in a batch, unless its level ends first.
pub(super) const BATCH: (u32, u32) = (256, 8192);

type Between<'b, 'a, M> = dyn FnMut(&mut Search<'a, M>) -> io::Result<()> + 'b;

/// Why a process wants to end the search.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stop {
    States,
    Violation,
    Callback,
    Memory,
    /// The folder that takes no more states, and the code and the text of the error.
    Disk(String, Option<i32>, String),
}

/// The states of one process, and what is known of each.
pub(super) struct Search<'a, M: Explorable> {
    pub(super) explorer: Explorer<'a, M>,
    /// The other processes, if there are any.
    pub(super) peers: Option<Peers<'a>>,
    pub(super) process: usize,
    pub(super) processes: usize,
    pub(super) store: Store,
    /// The properties and the parts are shared with the expansion of the next batch.
    pub(super) properties: Rc<[Property<M>]>,
    pub(super) parts: Rc<Parts>,
    /// What each thread remembers, and the budget for all caches if it is not the default.
    pub(super) memories: Vec<M::Memory>,
    pub(super) cache_bytes: Option<usize>,
    /// The state from which each state was reached first, unless `origins` says that it has come from
    /// another process.
    pub(super) parents: Parents,
    pub(super) origins: Vec<Origin>,
    /// For each expanded state, another state to which a fair step leads: its number plus one, and its
    /// process. The number is 0 if there is none.
    pub(super) onward: Column,
    /// States with a fair step to a state that is not stored, in ascending order. Besides, all
    /// states that are not expanded have unknown steps.
    pub(super) open: Vec<u32>,
    pub(super) expanded: u32,
    /// For each level whose expansion has begun, the number of the first state behind it.
    pub(super) level_ends: Vec<u32>,
    /// Whether no state of the last level is missing because the limit of states was reached.
    level_is_whole: bool,
    is_full: bool,
    pub(super) complete_depth: usize,
    pub(super) found: Found,
    /// The sum of all processes after the last batch.
    pub(super) total: Tally,
    pub(super) wish: Option<Stop>,
    /// The process whose wish has ended the search.
    pub(super) stopped: Option<(usize, Stop)>,
}

impl<'a, M: Explorable> Search<'a, M> {
    pub(super) fn new(mut explorer: Explorer<'a, M>, peers: Option<Peers<'a>>) -> Self {
        let (process, processes) = peers.as_ref().map_or((0, 1), |it| (it.post.process, it.post.processes));
        Search {
            found: Found { failures: vec![None; explorer.properties.len()], ..Found::default() },
            properties: std::mem::take(&mut explorer.properties).into(),
            memories: (0..explorer.threads.max(1)).map(|_| M::Memory::default()).collect(),
            explorer,
            peers,
            process,
            processes,
            store: Store::new(),
            parts: Rc::default(),
            cache_bytes: None,
            parents: Parents::default(),
            origins: Vec::new(),
            onward: Column::default(),
            open: Vec::new(),
            expanded: 0,
            level_ends: Vec::new(),
            level_is_whole: true,
            is_full: false,
            complete_depth: 0,
            total: Tally::default(),
            wish: None,
            stopped: None,
        }
    }

    /// Expands all states, or stops when some process wishes it. `between` is called ahead of each batch,
    /// while no other thread runs.
    pub(super) fn explore(&mut self, between: &mut Between<'_, 'a, M>) -> io::Result<()> {
        let is_resumed = self.parents.bits() > 0;
        if !is_resumed {
            self.add_initial_states();
        }
        self.add_up()?;
        if is_resumed {
            self.report_progress();
        }
        let mut unmerged = None;
        while self.total.frontier > 0 {
            between(self)?;
            let wishes = self.gather(self.wish.clone())?;
            self.stopped = wishes.into_iter().enumerate().find_map(|(process, wish)| Some((process, wish?)));
            if self.stopped.is_some() {
                break;
            }
            self.limit_caches()?;
            if self.total.left_in_level == 0 {
                self.level_ends.push(self.store.len() as u32);
                (self.total.left_in_level, self.level_is_whole) = (self.total.frontier, !self.total.is_full);
            }
            let (batch, results) = self.expand_next(unmerged.take())?;
            // A process cannot work ahead: it may have to wait at the end of a level, or to drop parts.
            if self.peers.is_some() {
                self.merge(&batch, results)?;
            } else if !results.is_empty() {
                unmerged = Some((batch, results));
            }
        }
        Ok(())
    }

    /// Expands the next batch, and meanwhile merges the one before it.
    fn expand_next(
        &mut self,
        mut unmerged: Option<(Batch, Vec<Expanded>)>,
    ) -> io::Result<(Batch, Vec<Expanded>)> {
        let ahead = unmerged.as_ref().map_or(0, |(batch, _)| batch.places.len() as u32);
        let batch = Batch::new(&self.store, self.batch_from(self.expanded + ahead));
        let pending: Vec<bool> = self.total.found.failures.iter().map(Option::is_none).collect();
        let (model, properties, parts) =
            (self.explorer.model, Rc::clone(&self.properties), Rc::clone(&self.parts));
        let context = Context { model, properties: &properties, pending: &pending, parts: &parts };
        let (mut memories, mut merged) = (std::mem::take(&mut self.memories), Ok(()));
        let results = expand(context, &batch.tasks, &mut memories, &mut || {
            if let Some((batch, results)) = unmerged.take() {
                merged = self.merge(&batch, results);
            }
        });
        self.memories = memories;
        merged.map(|()| (batch, results))
    }

    /// Returns the numbers of the batch that begins at `start`. A batch stays within one level, so
    /// it is empty as long as it is not known whether the next level fills it.
    fn batch_from(&self, start: u32) -> Range<u32> {
        // Large batches are faster. Small ones let a short run stop soon after its first violation.
        let end = start.saturating_add((start / 16).clamp(BATCH.0, BATCH.1));
        if start < self.level_end() || self.peers.is_some() {
            start..end.min(self.level_end())
        } else if end as usize <= self.store.len() {
            start..end
        } else {
            start..start
        }
    }

    fn level_end(&self) -> u32 {
        self.level_ends.last().copied().unwrap_or(0)
    }

    pub(super) fn place(&self, number: u32) -> Place {
        let level = self.level_ends.partition_point(|&end| end <= number) + 1;
        Place { level, process: self.process, number }
    }

    /// Sends a value to all processes, and returns the value of each.
    pub(super) fn gather<T: Serialize + DeserializeOwned>(&mut self, own: T) -> io::Result<Vec<T>> {
        match &mut self.peers {
            Some(peers) => peers.post.gather(&own),
            None => Ok(vec![own]),
        }
    }

    fn add_initial_states(&mut self) {
        for state in self.explorer.model.init_states() {
            if self.explorer.model.within_boundary(&state) {
                let pair = store_exactly(self.explorer.model, &self.parts, &state);
                if self.owner(pair) == self.process {
                    self.found.generated += 1;
                    self.find_or_add(pair);
                }
            }
        }
        self.parents.end_parent();
    }

    /// Returns the number of a state, and stores it if it is new. `None` if no further state may be
    /// stored. Several processes compare only their sum with the limit, after a batch.
    pub(super) fn find_or_add(&mut self, pair: Pair) -> Option<u32> {
        let is_full = self.store.len()
            >= if self.peers.is_some() { MAX_STATES } else { self.explorer.max_states.min(MAX_STATES) };
        match self.store.entry(pair) {
            Ok(known) => Some(known),
            Err(_) if is_full => {
                self.is_full = true;
                None
            }
            Err(vacancy) => {
                self.parents.add_state();
                Some(vacancy.fill())
            }
        }
    }

    /// Merges the results for the next states.
    fn merge(&mut self, batch: &Batch, mut results: Vec<Expanded>) -> io::Result<()> {
        let first = self.expanded;
        let sent = self.peers.as_mut().map(|peers| peers.send(&self.parts, first, batch, &mut results));
        let (mut onward, mut open) = self.add_successors(batch, &results);
        for result in results {
            open.extend(result.open);
            self.found.generated += result.generated;
            self.found.bounds.extend(result.bounds.into_iter().map(Into::into));
            for failure in result.failures {
                let found = (self.place(failure.state), failure.action);
                keep_nearest(&mut self.found.failures[failure.property], Some(found));
            }
            let place = result.quiescent_not_bottom.map(|(number, _)| self.place(number));
            keep_nearest(&mut self.found.quiescent_not_bottom, place);
        }
        if let Some(sent) = sent {
            self.receive(sent?, first, &mut onward)?;
        }
        onward.into_iter().for_each(|to| self.onward.push(to));
        open.sort_unstable();
        open.dedup();
        self.open.extend(open);
        self.add_up()?;
        if self.level_is_whole && self.total.left_in_level == 0 {
            self.complete_depth = self.level_ends.len();
        }
        self.report_progress();
        Ok(())
    }

    /// Stores the new successors of the next states. Returns their values for `onward`, and the states
    /// with a fair step to a state that could not be stored.
    fn add_successors(&mut self, batch: &Batch, results: &[Expanded]) -> (Vec<Pair>, Vec<u32>) {
        /// The number of states whose successors are looked up together.
        const TOGETHER: usize = 8;
        let steps = |&(task, at): &(usize, usize)| {
            let Expanded { places, targets, fair, .. } = &results[task];
            (&targets[places[at].clone()], &fair[places[at].clone()])
        };
        let (mut open, mut all_targets, mut numbers) = (Vec::new(), Vec::new(), Vec::new());
        let mut all_onward = Vec::with_capacity(batch.places.len());
        for states in batch.places.chunks(TOGETHER) {
            all_targets.clear();
            states.iter().for_each(|state| all_targets.extend_from_slice(steps(state).0));
            self.store.find_most(&all_targets, &mut numbers);
            let mut numbers = numbers.iter();
            for (targets, fair) in states.iter().map(steps) {
                let mut onward = None;
                for ((&to, &fair), number) in targets.iter().zip(fair).zip(&mut numbers) {
                    match number.or_else(|| self.find_or_add(to)) {
                        None if fair => open.push(self.expanded),
                        to => onward = onward.max(to.filter(|_| fair)),
                    }
                }
                self.parents.end_parent();
                all_onward.push(Pair::new(onward.map_or(0, |to| to + 1), self.process as u32));
                self.expanded += 1;
            }
        }
        (all_onward, open)
    }

    /// Sets `total` to the sum of all processes, and reports the violations that are new in it.
    fn add_up(&mut self) -> io::Result<()> {
        let own = Tally {
            states: self.store.len(),
            frontier: self.store.len() - self.expanded as usize,
            left_in_level: (self.level_end() - self.expanded) as usize,
            is_full: self.is_full,
            found: self.found.clone(),
        };
        let total = self.gather(own)?.into_iter().reduce(Tally::add).unwrap_or_default();
        let before = std::mem::replace(&mut self.total, total).found.failures;
        let failures = self.total.found.failures.iter().enumerate();
        let new = failures.filter(|(index, _)| before.get(*index).is_none_or(Option::is_none));
        let new =
            new.filter_map(|(index, found)| Some((self.properties[index].test.turn(), (*found)?, index)));
        for (_, (place, action), index) in new.into_set() {
            let steps = place.level - 1 + usize::from(action.is_some());
            (self.explorer.on_violation)(self.properties[index].name(), steps);
        }
        Ok(())
    }

    /// Reports the progress, and notes whether this process wants to end the search.
    fn report_progress(&mut self) {
        let Tally { states, frontier, ref found, .. } = self.total;
        let progress =
            Progress { states, frontier, generated: found.generated, depth: self.level_ends.len() };
        let mut failures = self.properties.iter().zip(&found.failures);
        let is_violated = found.quiescent_not_bottom.is_some()
            || failures.any(|(property, failure)| failure.is_some() && !property.is_harmless);
        self.wish = if (self.explorer.on_progress)(&progress).is_break() {
            Some(Stop::Callback)
        } else if self.explorer.stop_at_violation && is_violated {
            Some(Stop::Violation)
        } else {
            (states > self.explorer.max_states).then_some(Stop::States)
        };
    }
}

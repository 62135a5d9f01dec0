//! The breadth-first search. It goes level by level, in an order that does not depend on the number
//! of threads.
//!
//! States are expanded in [batches](super::batch), by one thread or by several. One thread merges
//! the results in the order of the states, while the others expand the next batch. So numbers,
//! counts and paths are the same for every number of threads.

use std::collections::{BTreeSet, HashSet};
use std::hash::Hash;
use std::ops::{ControlFlow, Range};
use std::rc::Rc;

use super::Explorable;
use super::batch::{Batch, Expand, expand_here, expand_in_threads};
use super::checkpoint::{Checkpoint, Tables};
use super::column::Column;
use super::expand::{Context, Expanded, Failure, store_exactly};
use super::parents::Parents;
use super::parts::{Pair, Parts};
use super::property::Property;
use super::report::Report;
use super::scratch::reading;
use super::storage::{Budget, Shortage, Storage, StorageError};
use super::store::{MAX_STATES, Store};

/// The name of the bound that is reported when no further state may be stored.
pub(super) const STATES: &str = "states";
/// The name of the bound that is reported when the caller or a violation ended the run.
pub(super) const STOPPED: &str = "stopped";

/// Returns whether a run with these bounds came to its end.
pub(super) fn is_finished(bounds: &BTreeSet<&'static str>) -> bool {
    !bounds.contains(STATES) && !bounds.contains(STOPPED)
}

/// The least and the greatest number of states in a batch, unless its level ends first.
const BATCH: (u32, u32) = (256, 8192);

type OnProgress<'a> = Box<dyn FnMut(&Progress) -> ControlFlow<()> + 'a>;
type Between<'b, 'a, M> =
    dyn FnMut(&mut Search<'a, M>, &mut [<M as Explorable>::Memory]) -> ControlFlow<()> + 'b;
type OnViolation<'a> = Box<dyn FnMut(&str, usize) + 'a>;

/// The settings of a run.
pub struct Explorer<'a, M: Explorable> {
    pub(super) model: &'a M,
    pub(super) properties: Vec<Property<M>>,
    pub(super) max_states: usize,
    pub(super) larger_bottoms: usize,
    pub(super) stop_at_violation: bool,
    pub(super) on_progress: OnProgress<'a>,
    pub(super) on_violation: OnViolation<'a>,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of unique states so far.
    pub states: usize,
    /// The number of states that are not expanded yet.
    pub frontier: usize,
    /// The number of initial states and of steps so far.
    pub generated: u64,
    /// The level that is being expanded. Initial states are level 1.
    pub depth: usize,
}

impl<'a, M: Explorable> Explorer<'a, M> {
    /// Prepares a run without properties that explores everything.
    pub fn new(model: &'a M) -> Self {
        Explorer {
            model,
            properties: Vec::new(),
            max_states: MAX_STATES,
            larger_bottoms: 16,
            stop_at_violation: false,
            on_progress: Box::new(|_| ControlFlow::Continue(())),
            on_violation: Box::new(|_, _| ()),
        }
    }

    /// Adds a property that the run judges.
    pub fn property(mut self, property: Property<M>) -> Self {
        self.properties.push(property);
        self
    }

    /// Adds several properties.
    pub fn properties(mut self, properties: impl IntoIterator<Item = Property<M>>) -> Self {
        self.properties.extend(properties);
        self
    }

    /// Limits the number of stored states. A run that finds more is cut off by the bound `states`.
    pub fn max_states(mut self, states: usize) -> Self {
        self.max_states = states.min(MAX_STATES);
        self
    }

    /// Sets how many bottom components with several states are reported with a path. The default is
    /// 16.
    pub fn larger_bottoms(mut self, examples: usize) -> Self {
        self.larger_bottoms = examples;
        self
    }

    /// Ends the run soon after the first violation. The bound `stopped` is then reported.
    pub fn stop_at_violation(mut self) -> Self {
        self.stop_at_violation = true;
        self
    }

    /// Sets a callback that is called after each batch of states. Batches grow with the run, from
    /// 256 to 8,192 states. If the callback returns a break, the run ends, and reports the bound
    /// `stopped`.
    pub fn on_progress(mut self, callback: impl FnMut(&Progress) -> ControlFlow<()> + 'a) -> Self {
        self.on_progress = Box::new(callback);
        self
    }

    /// Sets a callback that is called when a violation is met. It gets the name of the property and
    /// the number of steps to the violation. Only a bottom component of several states is judged at
    /// the end, without this callback.
    pub fn on_violation(mut self, callback: impl FnMut(&str, usize) + 'a) -> Self {
        self.on_violation = Box::new(callback);
        self
    }

    /// Explores the model in this thread.
    ///
    /// # Panics
    /// If the model breaks the contract of [`Explorable`].
    pub fn run(self) -> Report<M> {
        self.search(1, expand_here).report()
    }

    /// Explores the model with this number of threads (at least one). The report is the same as
    /// that of [`Explorer::run`].
    pub fn run_threads(self, threads: usize) -> Report<M>
    where
        M: Sync,
    {
        if threads <= 1 {
            return self.run();
        }
        self.search(threads, expand_in_threads).report()
    }

    /// Explores the model in this thread, and collects the results of a projection of all states.
    /// With it, the states that two abstractions reach can be compared.
    pub fn project<P: Eq + Hash>(
        self,
        mut projection: impl FnMut(&M::State) -> P,
    ) -> (Report<M>, HashSet<P>) {
        let search = self.search(1, expand_here);
        let projected =
            (0..search.store.len() as u32).map(|number| projection(&search.state(number))).collect();
        (search.report(), projected)
    }

    fn search(self, threads: usize, expand: Expand<M>) -> Search<'a, M> {
        let mut search = Search::new(self);
        let mut memories: Vec<M::Memory> = (0..threads).map(|_| M::Memory::default()).collect();
        search.add_initial_states();
        search.explore(&mut memories, expand, &mut |_, _| ControlFlow::Continue(()));
        search
    }

    pub(in crate::check) fn model(&self) -> &'a M {
        self.model
    }

    /// Is like [`Explorer::run_threads`], for a search that uses the disk.
    pub(in crate::check) fn run_stored(
        self,
        threads: usize,
        storage: &Storage,
    ) -> Result<(Report<M>, Option<Shortage>), StorageError>
    where
        M: Sync + Tables,
    {
        let (mut search, mut budget) = (Search::new(self), Budget::new(storage));
        let expand: Expand<M> = if threads <= 1 { expand_here } else { expand_in_threads };
        let result = reading(|| {
            let mut checkpoint = search.start(storage, &mut budget)?;
            let mut memories: Vec<M::Memory> = (0..threads.max(1)).map(|_| M::Memory::default()).collect();
            let (mut saved, mut room) = (Ok(()), Ok(()));
            search.explore(&mut memories, expand, &mut |search, memories| {
                if let Some(checkpoint) = checkpoint.as_mut().filter(|it| search.is_due(it)) {
                    saved = search.save(checkpoint);
                }
                room = search.make_room(&mut budget, memories);
                if saved.is_ok() && room.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            drop(memories);
            saved?;
            checkpoint.as_mut().map_or(Ok(()), |checkpoint| search.save(checkpoint))?;
            Ok((search.report(), room.err()))
        });
        let folder = budget.folder.display();
        result.map_err(|e| StorageError(format!("the states in {folder} cannot be read: {e}")))?
    }
}

/// The states of a run, and what is known of each.
pub(super) struct Search<'a, M: Explorable> {
    pub(super) explorer: Explorer<'a, M>,
    pub(super) store: Store,
    /// The properties and the parts are shared with the expansion of the next batch.
    pub(super) properties: Rc<[Property<M>]>,
    pub(super) parts: Rc<Parts>,
    /// The state from which each state was reached first.
    pub(super) parents: Parents,
    /// For each expanded state, the greatest number of another state to which a fair step leads, plus
    /// one. It is 0 if there is none. The second numbers of the column are all 0, and take no room.
    pub(super) onward: Column,
    /// States with a fair step to a state that is not stored, in ascending order. Besides, all
    /// states that are not expanded have unknown steps.
    pub(super) open: Vec<u32>,
    pub(super) expanded: u32,
    pub(super) depth: usize,
    /// The number of the first state behind the level `depth`.
    pub(super) level_end: u32,
    /// Whether no state of this level is missing because the limit of states was reached.
    pub(super) level_is_whole: bool,
    pub(super) complete_depth: usize,
    pub(super) generated: u64,
    pub(super) bounds: BTreeSet<&'static str>,
    pub(super) failures: Vec<Option<Failure>>,
    pub(super) quiescent_not_bottom: Option<(u32, usize)>,
}

impl<'a, M: Explorable> Search<'a, M> {
    fn new(mut explorer: Explorer<'a, M>) -> Self {
        let failures = vec![None; explorer.properties.len()];
        Search {
            properties: std::mem::take(&mut explorer.properties).into(),
            explorer,
            store: Store::new(),
            parts: Rc::default(),
            parents: Parents::default(),
            onward: Column::default(),
            open: Vec::new(),
            expanded: 0,
            depth: 0,
            level_end: 0,
            level_is_whole: true,
            complete_depth: 0,
            generated: 0,
            bounds: BTreeSet::new(),
            failures,
            quiescent_not_bottom: None,
        }
    }

    /// Adds the initial states, or those of a checkpoint.
    fn start(
        &mut self,
        storage: &Storage,
        budget: &mut Budget,
    ) -> Result<Option<Checkpoint<'a>>, StorageError>
    where
        M: Tables,
    {
        let model = self.explorer.model;
        match storage.checkpoint.as_deref() {
            Some(folder) if storage.resume => {
                let checkpoint = self.resume(folder, model, budget)?;
                if self.report_progress().is_break() {
                    self.bounds.insert(STOPPED);
                }
                Ok(Some(checkpoint))
            }
            None if storage.resume => {
                Err(StorageError("no checkpoint is named that could be resumed".into()))
            }
            folder => {
                self.add_initial_states();
                folder.map(|folder| self.begin_checkpoint(folder, model)).transpose()
            }
        }
    }

    /// Expands all states. `between` is called ahead of each batch, while no other thread runs, and
    /// may stop the search.
    fn explore(&mut self, memories: &mut [M::Memory], expand: Expand<M>, between: &mut Between<'_, 'a, M>) {
        let (model, properties, parts) =
            (self.explorer.model, Rc::clone(&self.properties), Rc::clone(&self.parts));
        let mut unmerged: Option<(Batch, Vec<Expanded>)> = None;
        while (self.expanded as usize) < self.store.len() && !self.bounds.contains(STOPPED) {
            if between(self, memories).is_break() {
                self.bounds.insert(STOPPED);
                break;
            }
            if self.expanded == self.level_end {
                self.depth += 1;
                self.level_end = self.store.len() as u32;
                self.level_is_whole = !self.bounds.contains(STATES);
            }
            let ahead = unmerged.as_ref().map_or(0, |(batch, _)| batch.places.len() as u32);
            let batch = Batch::new(&self.store, self.batch_from(self.expanded + ahead));
            let pending: Vec<bool> = self.failures.iter().map(Option::is_none).collect();
            let context = Context { model, properties: &properties, pending: &pending, parts: &parts };
            let results = expand(context, &batch.tasks, memories, &mut || {
                if let Some((batch, results)) = unmerged.take() {
                    self.merge(&batch, results);
                }
            });
            unmerged = (!results.is_empty()).then_some((batch, results));
        }
    }

    /// Returns the numbers of the batch that begins at `start`. A batch stays within one level, so
    /// it is empty as long as it is not known whether the next level fills it.
    fn batch_from(&self, start: u32) -> Range<u32> {
        // Large batches are faster. Small ones let a short run stop soon after its first violation.
        let end = start.saturating_add((start / 16).clamp(BATCH.0, BATCH.1));
        if start < self.level_end {
            start..end.min(self.level_end)
        } else if end as usize <= self.store.len() {
            start..end
        } else {
            start..start
        }
    }

    fn add_initial_states(&mut self) {
        for state in self.explorer.model.init_states() {
            if self.explorer.model.within_boundary(&state) {
                self.generated += 1;
                let pair = store_exactly(self.explorer.model, &self.parts, &state);
                self.find_or_add(pair);
            }
        }
        self.parents.end_parent();
    }

    /// Returns the number of a state, and stores it if it is new. `None` if no further state may be
    /// stored.
    fn find_or_add(&mut self, pair: Pair) -> Option<u32> {
        let is_full = self.store.len() >= self.explorer.max_states;
        match self.store.entry(pair) {
            Ok(known) => Some(known),
            Err(_) if is_full => {
                self.bounds.insert(STATES);
                None
            }
            Err(vacancy) => {
                self.parents.add_state();
                Some(vacancy.fill())
            }
        }
    }

    /// Merges the results for the next states.
    fn merge(&mut self, batch: &Batch, results: Vec<Expanded>) {
        let mut open = self.add_successors(batch, &results);
        let (mut failures, mut not_bottom) = (Vec::new(), Vec::new());
        for result in results {
            open.extend(result.open);
            failures.extend(result.failures);
            not_bottom.extend(result.quiescent_not_bottom);
            self.generated += result.generated;
            self.bounds.extend(result.bounds);
        }
        open.sort_unstable();
        open.dedup();
        self.open.extend(open);
        self.quiescent_not_bottom = self.quiescent_not_bottom.or(not_bottom.into_iter().min());
        failures.sort_unstable_by_key(|failure: &Failure| {
            let turn = self.properties[failure.property].test.turn();
            (turn, failure.state, failure.action, failure.property)
        });
        for failure in failures {
            if self.failures[failure.property].is_none() {
                self.failures[failure.property] = Some(failure);
                let steps = self.depth - 1 + usize::from(failure.action.is_some());
                (self.explorer.on_violation)(self.properties[failure.property].name(), steps);
            }
        }
        if self.level_is_whole && self.expanded == self.level_end {
            self.complete_depth = self.depth;
        }
        if self.report_progress().is_break() {
            self.bounds.insert(STOPPED);
        }
    }

    /// Stores the new successors of the next states. Returns the states with a fair step to a state
    /// that could not be stored.
    fn add_successors(&mut self, batch: &Batch, results: &[Expanded]) -> Vec<u32> {
        /// The number of states whose successors are looked up together.
        const TOGETHER: usize = 8;
        let steps = |&(task, at): &(usize, usize)| {
            let Expanded { places, targets, fair, .. } = &results[task];
            (&targets[places[at].clone()], &fair[places[at].clone()])
        };
        let (mut open, mut all_targets, mut numbers) = (Vec::new(), Vec::new(), Vec::new());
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
                self.onward.push(Pair::new(onward.map_or(0, |to| to + 1), 0));
                self.expanded += 1;
            }
        }
        open
    }

    fn is_violated(&self) -> bool {
        self.failures.iter().flatten().any(|failure| !self.properties[failure.property].is_harmless)
            || self.quiescent_not_bottom.is_some()
    }

    fn report_progress(&mut self) -> ControlFlow<()> {
        let progress = Progress {
            states: self.store.len(),
            frontier: self.store.len() - self.expanded as usize,
            generated: self.generated,
            depth: self.depth,
        };
        let wanted = (self.explorer.on_progress)(&progress);
        if progress.frontier == 0 {
            ControlFlow::Continue(())
        } else if self.explorer.stop_at_violation && self.is_violated() {
            ControlFlow::Break(())
        } else {
            wanted
        }
    }
}

//! The searches of one world. If it turns out to be large, the search begins again with reductions, or with sets.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use serde::Serialize;
use slotproof_model::check::explore::{Progress, Report, Storage};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::search::{Search, SearchError, Strategy, Unfinished};
use slotproof_model::check::world::{Findings, World};

use super::hunter::Hunter;
use super::limits::{Limit, Limits};
use super::run::Method;
use super::watch::Watch;
use super::{News, memory};

/// The number of states from which a world counts as large.
const LARGE: usize = 100_000;
/// With fewer nodes, sets gain little.
const NODES_FOR_SETS: usize = 5;
/// The memory that sets may use if no limit is given.
const BYTES_FOR_SETS: u64 = 3 << 30;
/// The explorer finds about this number of states in the time that sets take for one unit of their work.
const STATES_PER_WORK: u64 = 3;
/// Sets are given up when they are this much work behind the explorer. Their first states are the dearest.
const MAX_LAG: u64 = 150_000;

const STOPPED: &str = "it was stopped before its end. The results are those of the first states and of the hunt, \
    so give it more time, or try --as-written";

/// What was done to a large world, so that its search ends sooner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Adapted {
    /// The lines that were added to `[options]`. They keep the verdicts, and the states are counted with them.
    pub reductions: Vec<String>,
    /// Whether the states were explored as sets. Such a search has no depth.
    pub as_sets: bool,
    /// Why sets were tried in vain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sets_failed: Option<String>,
}

impl Adapted {
    /// Returns what was done, as lines with labels.
    pub(super) fn notes(&self, has_runs: bool) -> impl Iterator<Item = (&'static str, String)> {
        let shorter = if has_runs { "; shorter runs may exist" } else { "" };
        let reduced = (!self.reductions.is_empty()).then(|| {
            let (lines, shorter) = (self.reductions.join(", "), if self.as_sets { "" } else { shorter });
            format!("the states are counted with options that keep the verdicts: {lines}{shorter}")
        });
        let sets = self
            .as_sets
            .then(|| format!("the states were explored as sets, and not level by level{shorter}"));
        let failed =
            self.sets_failed.as_ref().map(|why| format!("the search of sets has no result, because {why}"));
        reduced.map(|it| ("REDUCED", it)).into_iter().chain(sets.or(failed).map(|it| ("SETS", it)))
    }
}

/// A few worlds on the stack would fill that of a thread.
fn boxed(scenario: Scenario) -> Result<Box<World>, ScenarioError> {
    World::new(scenario).map(Box::new)
}

/// A search that has ended.
pub(super) struct Stage {
    pub(super) world: Box<World>,
    pub(super) report: Report<World>,
    pub(super) findings: Findings,
}

impl Stage {
    fn new(world: Box<World>, report: Report<World>) -> Self {
        Self { findings: world.findings(&report), world, report }
    }

    /// Returns an earlier search of the same world if a limit has ended this one before it came as far.
    fn or_earlier(self, earlier: Self) -> Self {
        if self.report.states < earlier.report.states { earlier } else { self }
    }

    fn lacks_run_of(&self, other: &Self) -> bool {
        let mut found = other.findings.results.iter().filter(|it| it.story.is_some());
        found.any(|it| self.findings.result(&it.name).is_none_or(|own| own.story.is_none()))
    }
}

/// What the searches of one world share.
pub(super) struct Stages<'a, 'l, 'm, F> {
    pub(super) method: Method<'m>,
    pub(super) storage: Storage,
    pub(super) limits: &'a Limits,
    pub(super) watch: &'a Watch<'l, F>,
    pub(super) hunter: Option<&'a RefCell<Hunter<'l>>>,
}

impl<'a, F: FnMut(News<'_>)> Stages<'a, '_, '_, F> {
    /// Searches a world, and returns the stage whose results count. Its runs are those of this world.
    pub(super) fn run(&mut self, world: Box<World>) -> Result<(Stage, Adapted), ScenarioError> {
        let Some(hunter) = self.hunter.filter(|_| self.method.adapts && self.storage.checkpoint.is_none())
        else {
            return Ok((self.explore(world, usize::MAX)?.0, Adapted::default()));
        };
        let written = world.scenario().clone();
        let (reduced, reductions) = written.reduced();
        let tries_sets =
            written.nodes.len() >= NODES_FOR_SETS && self.limits.states.is_none() && world.fits_sets();
        let most = if tries_sets || !reductions.is_empty() { LARGE } else { usize::MAX };
        let (first, is_large) = self.explore(world, most)?;
        if !is_large {
            return Ok((first, Adapted::default()));
        }
        let mut adapted = Adapted { reductions, ..Adapted::default() };
        let mut last = match tries_sets.then(|| self.explore_sets(&reduced)).transpose()? {
            Some(Ok(stage)) => {
                adapted.as_sets = true;
                stage
            }
            Some(Err(_)) if self.watch.reached().is_some() => {
                let is_answered =
                    matches!(self.watch.reached(), Some(Limit::Answered | Limit::FirstViolation));
                let sets_failed = (!is_answered).then(|| STOPPED.into());
                return Ok((first, Adapted { sets_failed, ..Adapted::default() }));
            }
            failed => {
                adapted.sets_failed = failed.and_then(Result::err);
                self.explore(boxed(reduced)?, usize::MAX)?.0
            }
        };
        let has_own_runs = adapted.reductions.is_empty() && !adapted.as_sets;
        if has_own_runs {
            return Ok((last.or_earlier(first), adapted));
        }
        if hunter.borrow().adopt((&last.world, &last.report), &mut last.findings, &first.findings) {
            return Ok((last, adapted));
        }
        let again = self.explore(boxed(written)?, usize::MAX)?.0.or_earlier(first);
        // A run that needs the reductions is better than none.
        Ok(if again.lacks_run_of(&last) && !last.lacks_run_of(&again) {
            (last, adapted)
        } else {
            (again, Adapted::default())
        })
    }

    /// Returns a search that judges what the method asks for, and reports its violations.
    fn search<'w>(&self, world: &'w World) -> Search<'w>
    where
        'a: 'w,
    {
        let (properties, watch, hunter) = (world.all_properties(), self.watch, self.hunter);
        let asked: BTreeSet<String> = properties.iter().map(|property| property.name().into()).collect();
        world
            .search()
            .properties(if self.method.is_compared { world.unlisted_properties() } else { Vec::new() })
            .properties(if self.method.judges_reads { world.read_properties() } else { Vec::new() })
            .on_violation(move |property, steps| {
                if asked.contains(property) {
                    watch.violation(property, steps);
                    hunter.iter().for_each(|it| it.borrow_mut().note_run(property));
                }
            })
    }

    /// Explores the states one by one. Returns also whether it has stopped because it had `most` of them.
    fn explore(&mut self, world: Box<World>, most: usize) -> Result<(Stage, bool), ScenarioError> {
        let (watch, hunter, is_large) = (self.watch, self.hunter, Cell::new(false));
        let mut search = self.search(&world).on_progress(|at| {
            watch.progress(at)?;
            hunter.map_or(ControlFlow::Continue(()), |it| it.borrow_mut().take_turn(at, watch))?;
            is_large.set(at.states >= most && at.frontier > 0);
            if is_large.get() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if let Some(states) = self.limits.states {
            search = search.max_states(states);
        }
        if self.limits.first_violation {
            search = search.stop_at_violation();
        }
        if self.method.is_reduced {
            search = search.strategy(Strategy::PartialOrder);
        }
        if let Some(mesh) = self.method.mesh.take() {
            search = search.mesh(mesh);
        }
        let report = search.threads(self.method.threads).storage(self.storage.clone()).run();
        let report = report.map_err(|e| ScenarioError(e.to_string()))?;
        Ok((Stage::new(world, report), is_large.get()))
    }

    /// Explores the states as sets, or says why that has not come to its end.
    fn explore_sets(&self, scenario: &Scenario) -> Result<Result<Stage, String>, ScenarioError> {
        let (world, watch, hunter) = (boxed(scenario.clone())?, self.watch, self.hunter);
        let free =
            self.limits.memory.map_or(BYTES_FOR_SETS, |most| most.saturating_sub(memory("VmRSS:")) / 4 * 3);
        // The search only estimates its memory.
        let (most, is_full) = (memory("VmRSS:").saturating_add(free), Cell::new(false));
        let is_in_vain = |at: &Progress| at.generated > MAX_LAG + at.states as u64 / STATES_PER_WORK;
        // The runs are still to be shortened, so their lengths would mislead.
        let search = self.search(&world).on_violation(|_, _| ()).on_progress(|at| {
            watch.progress(at)?;
            // The explorer finds the counterexamples again, and that is no progress of the sets.
            if at.depth > 0 {
                return ControlFlow::Continue(());
            }
            hunter
                .map_or(ControlFlow::Continue(()), |it| it.borrow_mut().take_turn_beside_sets(at, watch))?;
            is_full.set(memory("VmRSS:") > most);
            if is_full.get() || is_in_vain(at) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let max_bytes = free.try_into().unwrap_or(usize::MAX);
        Ok(match search.strategy(Strategy::Sets { max_bytes }).run() {
            Ok(report) => Ok(Stage::new(world, report)),
            Err(SearchError::Sets(Unfinished::Stopped)) if !is_full.get() => {
                Err("its states have too little in common".into())
            }
            Err(SearchError::Sets(Unfinished::Stopped | Unfinished::TooLarge)) => {
                Err(format!("it needs more than {} MB; see --max-memory", free >> 20))
            }
            Err(why) => Err(why.to_string()),
        })
    }
}

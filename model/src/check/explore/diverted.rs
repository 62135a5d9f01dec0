//! Searches one model several times, each time with other targets for its steps.

use std::cell::Cell;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use stateright::Model;

use super::explorer::OnProgress;
use super::journal::{Identity, Start};
use super::report::{Bottoms, Counterexample, Finding, Outcome, Path, PathStep, Report};
use super::search::{STATES, STOPPED};
use super::{BOUNDARY, Explorable, Explorer, Pair, Parts, Property, Resources, Successor, Taken, Travels};

/// After a limit has ended a search, its counterexamples are looked for among this number of states.
const STATES_AFTER_LIMIT: usize = 1 << 20;

/// Says where a step leads in place of its own target. `None` cuts the step off.
pub(in crate::check) trait Diversion<M: Travels>: Sync {
    /// What a thread keeps from one step to the next.
    type Memory: Default + Send;

    fn state(&self, to: M::State) -> Option<M::State>;

    /// Does what [`Self::state`] does, for stored states. A search calls it for each of its steps.
    fn pair(&self, parts: &Parts, memory: &mut Self::Memory, from: Pair, to: Pair) -> Option<Pair>;

    /// Describes it, for the [`Identity`] of a search.
    fn name(&self) -> String;

    /// Returns the size of a thread's memory.
    fn memory_bytes(memory: &Self::Memory) -> usize;

    /// Appends what it has noted for a later search. The numbers say how much of each list the reader has.
    fn write_lists(&self, _: &mut M::Written, _: &mut Vec<usize>, _: &mut Vec<u8>) {}

    fn read_lists(&self, _: &mut M::Read, _: &mut &[u8]) -> io::Result<()> {
        Ok(())
    }
}

struct Diverted<'a, M, D> {
    model: &'a M,
    diversion: &'a D,
}

fn divert<S>(Taken { to, kind, cut_off }: Taken<S>, target: impl FnOnce(S) -> Option<S>) -> Taken<S> {
    match to.map(target) {
        Some(None) => Taken::cut_off(kind, BOUNDARY),
        to => Taken { to: to.flatten(), kind, cut_off },
    }
}

impl<M: Travels, D: Diversion<M>> Model for Diverted<'_, M, D> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        self.take(state, &action).to
    }
}

impl<M: Travels, D: Diversion<M>> Explorable for Diverted<'_, M, D> {
    type Memory = (M::Memory, D::Memory);

    const RESTS_WITHOUT_STEPS: bool = M::RESTS_WITHOUT_STEPS;

    fn memory_bytes((of_model, own): &Self::Memory) -> usize {
        M::memory_bytes(of_model) + D::memory_bytes(own)
    }

    fn forget((of_model, own): &mut Self::Memory) {
        M::forget(of_model);
        *own = D::Memory::default();
    }

    fn take(&self, from: &M::State, action: &M::Action) -> Taken<M::State> {
        divert(self.model.take(from, action), |to| self.diversion.state(to))
    }

    fn successors(
        &self,
        parts: &Parts,
        (of_model, own): &mut Self::Memory,
        from: Pair,
        visit: &mut impl FnMut(Successor<M::Action>),
    ) {
        self.model.successors(parts, of_model, from, &mut |step| {
            let taken = divert(step.taken, |to| self.diversion.pair(parts, own, from, to));
            visit(Successor { taken, ..step });
        });
    }

    fn is_quiescent(&self, state: &M::State, moves: bool) -> bool {
        self.model.is_quiescent(state, moves)
    }

    fn store(&self, parts: &Parts, state: &M::State) -> Pair {
        self.model.store(parts, state)
    }

    fn load(&self, parts: &Parts, pair: Pair) -> M::State {
        self.model.load(parts, pair)
    }
}

impl<M: Travels, D: Diversion<M>> Travels for Diverted<'_, M, D> {
    type Written = (M::Written, Vec<usize>);
    type Read = M::Read;
    type Cache = M::Cache;

    fn world_digest(&self) -> io::Result<u64> {
        self.model.world_digest()
    }

    fn digest(&self, cache: &mut M::Cache, first: &[u8]) -> u64 {
        self.model.digest(cache, first)
    }

    fn route(&self, cache: &mut M::Cache, part: usize, bytes: &[u8], processes: usize) -> Option<u64> {
        self.model.route(cache, part, bytes, processes)
    }

    fn forget_parts(cache: &mut M::Cache) {
        M::forget_parts(cache);
    }

    fn write_tables(&self, (written, lens): &mut Self::Written, is_checkpoint: bool, out: &mut Vec<u8>) {
        self.model.write_tables(written, is_checkpoint, out);
        self.diversion.write_lists(written, lens, out);
    }

    fn read_tables(&self, read: &mut M::Read, is_checkpoint: bool, input: &mut &[u8]) -> io::Result<()> {
        self.model.read_tables(read, is_checkpoint, input)?;
        self.diversion.read_lists(read, input)
    }

    fn write_part(&self, (written, _): &mut Self::Written, part: usize, bytes: &[u8], out: &mut Vec<u8>) {
        self.model.write_part(written, part, bytes, out);
    }

    fn read_part(&self, read: &mut M::Read, part: usize, input: &mut &[u8]) -> io::Result<Vec<u8>> {
        self.model.read_part(read, part, input)
    }

    fn representative(&self, cache: &mut M::Cache, parts: &Parts, state: Pair) -> Pair {
        self.model.representative(cache, parts, state)
    }

    fn write_notes(&self) -> Vec<u8> {
        self.model.write_notes()
    }

    fn read_notes(&self, notes: &[u8]) -> io::Result<()> {
        self.model.read_notes(notes)
    }
}

impl<M, D> std::borrow::Borrow<M> for Diverted<'_, M, D> {
    fn borrow(&self) -> &M {
        self.model
    }
}

/// The resources of several runs. The first one has its checkpoint in their folder, and each later one in a
/// folder below it.
struct Runs<'r> {
    resources: Resources<'r>,
    identity: Identity,
    saved: usize,
}

impl Runs<'_> {
    fn run<N: Travels>(
        &mut self,
        search: Explorer<'_, N>,
        name: Option<String>,
        saves: bool,
    ) -> io::Result<Report<N>> {
        let (mut identity, before) = (self.identity.clone(), self.resources.storage.clone());
        identity.options.splice(..0, name);
        self.saved += usize::from(saves);
        let storage = &mut self.resources.storage;
        let is_first = saves && self.saved == 1;
        if !is_first {
            let folder = storage.checkpoint.take();
            storage.checkpoint =
                folder.as_ref().filter(|_| saves).map(|it| it.join(format!("pass-{}", self.saved)));
            storage.folder = storage.folder.take().or(folder);
        }
        let resume = if is_first { Start::Resume } else { Start::Either };
        let start = if storage.resume { resume } else { Start::Begin };
        let report = search.run_from(start, &mut self.resources, Ok(identity));
        self.resources.storage = before;
        report
    }
}

/// The settings of a run, for several runs.
pub(in crate::check) struct Repeated<'a, 'r, M: Explorable> {
    explorer: Explorer<'a, M>,
    properties: Vec<Arc<Property<M>>>,
    runs: Runs<'r>,
}

impl<'a, 'r, M: Travels + 'static> Repeated<'a, 'r, M> {
    pub(in crate::check) fn new(
        mut explorer: Explorer<'a, M>,
        resources: Resources<'r>,
        identity: Identity,
    ) -> Self {
        let runs = Runs { resources, identity, saved: 0 };
        Self { properties: explorer.properties.drain(..).map(Arc::new).collect(), explorer, runs }
    }

    /// Returns the properties and the callback for progress, for a search of another kind.
    pub(in crate::check) fn settings(&mut self) -> (&[Arc<Property<M>>], &mut OnProgress<'a>) {
        (&self.properties, &mut self.explorer.on_progress)
    }

    /// Explores the model as it is.
    pub(in crate::check) fn undiverted(mut self) -> io::Result<Report<M>> {
        self.runs.run(self.explorer.properties(self.properties.iter().map(Property::shared)), None, true)
    }

    /// Explores the model under a diversion. The counterexamples may be no runs of the model, so they are not
    /// announced. No depth of an unfinished search is complete.
    pub(in crate::check) fn diverted(&mut self, diversion: &impl Diversion<M>) -> io::Result<Report<M>> {
        let model = Diverted { model: self.explorer.model, diversion };
        let mut search = Explorer::new(&model)
            .threads(self.explorer.threads)
            .properties(self.properties.iter().map(Property::shared))
            .max_states(self.explorer.max_states)
            .on_progress(&mut self.explorer.on_progress);
        search.stop_at_violation = self.explorer.stop_at_violation;
        self.runs.run(search.larger_bottoms(0), Some(diversion.name()), true).map(of_model)
    }

    /// Replaces the counterexamples of a report by the shortest ones in a part of the model, and announces
    /// these. The diversion may only cut steps off. Returns `None` if that part lacks one of them.
    pub(in crate::check) fn confirmed(
        &mut self,
        mut report: Report<M>,
        part: &impl Diversion<M>,
    ) -> io::Result<Option<Report<M>>> {
        let is_violated = |finding: &Finding<M>| matches!(finding.outcome, Outcome::Violated(_));
        let wanted: Vec<usize> =
            (0..report.findings.len()).filter(|&n| is_violated(&report.findings[n])).collect();
        if wanted.is_empty() {
            return Ok(Some(report));
        }
        let (model, missing) =
            (Diverted { model: self.explorer.model, diversion: part }, Cell::new(wanted.len()));
        let has_limits_left = report.finished();
        let search = Explorer::new(&model)
            .threads(self.explorer.threads)
            .properties(wanted.iter().map(|&n| Property::shared(&self.properties[n])))
            .max_states(if has_limits_left { self.explorer.max_states } else { 0 }.max(STATES_AFTER_LIMIT))
            .on_violation(|_, _| missing.set(missing.get() - 1))
            .on_progress(|at| match missing.get() {
                0 => ControlFlow::Break(()),
                _ if has_limits_left => (self.explorer.on_progress)(at),
                _ => ControlFlow::Continue(()),
            });
        // A limit of memory that has ended the search would end this one at once.
        self.runs.resources.storage.memory.take_if(|_| report.shortage.is_some());
        let found = of_model(self.runs.run(search.larger_bottoms(0), Some(part.name()), false)?);
        if !found.findings.iter().all(is_violated) {
            if found.finished()
                && (has_limits_left || self.explorer.stop_at_violation && report.shortage.is_none())
            {
                return Ok(None);
            }
            report.shortage = report.shortage.or(found.shortage);
            report.division.stopped_by = report.division.stopped_by.or(found.division.stopped_by);
            report.bounds.extend([STATES, STOPPED].into_iter().filter(|limit| found.bounds.contains(limit)));
            report.complete_depth = 0;
        }
        for (n, Finding { name, outcome }) in wanted.into_iter().zip(found.findings) {
            report.findings[n].outcome = match &outcome {
                Outcome::Violated(found) => {
                    (self.explorer.on_violation)(&name, found.path.steps.len());
                    outcome
                }
                Outcome::Holds | Outcome::NotJudged => Outcome::NotJudged,
            };
        }
        Ok(Some(report))
    }
}

fn of_model<M: Travels, D: Diversion<M>>(report: Report<Diverted<'_, M, D>>) -> Report<M> {
    let path = |Path { start, steps }: Path<Diverted<'_, M, D>>| {
        let steps =
            steps.into_iter().map(|it| PathStep { action: it.action, kind: it.kind, state: it.state });
        Path::<M> { start, steps: steps.collect() }
    };
    let complete_depth = if report.finished() { report.complete_depth } else { 0 };
    let findings = report.findings.into_iter().map(|Finding { name, outcome }| {
        let outcome = match outcome {
            Outcome::Holds => Outcome::Holds,
            Outcome::NotJudged => Outcome::NotJudged,
            Outcome::Violated(it) => {
                Outcome::Violated(Counterexample { path: path(it.path), lasso: it.lasso.map(path) })
            }
        };
        Finding { name, outcome }
    });
    let Bottoms { quiescent, stuck, larger_left_out, unjudged, .. } = report.bottoms;
    Report {
        states: report.states,
        generated: report.generated,
        depth: report.depth,
        complete_depth,
        bounds: report.bounds,
        findings: findings.collect(),
        quiescent_not_bottom: report.quiescent_not_bottom.map(path),
        bottoms: Bottoms {
            quiescent,
            stuck,
            nearest_stuck: None,
            larger: Vec::new(),
            larger_left_out,
            unjudged,
        },
        shortage: report.shortage,
        division: report.division,
        reduction: report.reduction,
    }
}

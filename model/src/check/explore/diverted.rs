//! Searches one model several times, each time with other targets for its steps.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::Arc;

use stateright::Model;

use super::report::{Bottoms, Counterexample, Finding, Outcome, Path, PathStep, Report};
use super::search::{STATES, STOPPED};
use super::{BOUNDARY, Explorable, Explorer, Pair, Parts, Property, Successor, Taken};

/// After a limit has ended a search, its counterexamples are looked for among this number of states.
const STATES_AFTER_LIMIT: usize = 1 << 20;

/// Says where a step leads in place of its own target. `None` cuts the step off.
pub(in crate::check) trait Diversion<M: Model>: Sync {
    /// What a thread keeps from one step to the next.
    type Memory: Default + Send;

    fn state(&self, to: M::State) -> Option<M::State>;

    /// Does what [`Self::state`] does, for stored states. A search calls it for each of its steps.
    fn pair(&self, parts: &Parts, memory: &mut Self::Memory, from: Pair, to: Pair) -> Option<Pair>;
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

impl<M: Explorable, D: Diversion<M>> Model for Diverted<'_, M, D> {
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

impl<M: Explorable, D: Diversion<M>> Explorable for Diverted<'_, M, D> {
    type Memory = (M::Memory, D::Memory);

    const RESTS_WITHOUT_STEPS: bool = M::RESTS_WITHOUT_STEPS;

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

impl<M, D> std::borrow::Borrow<M> for Diverted<'_, M, D> {
    fn borrow(&self) -> &M {
        self.model
    }
}

/// The settings of a run, for several runs.
pub(in crate::check) struct Repeated<'a, M: Explorable> {
    explorer: Explorer<'a, M>,
    properties: Vec<Arc<Property<M>>>,
    threads: usize,
}

impl<'a, M: Explorable + Sync + 'static> Repeated<'a, M> {
    pub(in crate::check) fn new(mut explorer: Explorer<'a, M>, threads: usize) -> Self {
        Self { properties: explorer.properties.drain(..).map(Arc::new).collect(), explorer, threads }
    }

    /// Explores the model as it is.
    pub(in crate::check) fn undiverted(self) -> Report<M> {
        self.explorer.properties(self.properties.iter().map(Property::shared)).run_threads(self.threads)
    }

    /// Explores the model under a diversion. The counterexamples may be no runs of the model, so they are not
    /// announced. No depth of an unfinished search is complete.
    pub(in crate::check) fn diverted(&mut self, diversion: &impl Diversion<M>) -> Report<M> {
        let model = Diverted { model: self.explorer.model, diversion };
        let mut search = Explorer::new(&model)
            .properties(self.properties.iter().map(Property::shared))
            .max_states(self.explorer.max_states)
            .on_progress(&mut self.explorer.on_progress);
        search.stop_at_violation = self.explorer.stop_at_violation;
        of_model(search.larger_bottoms(0).run_threads(self.threads))
    }

    /// Replaces the counterexamples of a report by the shortest ones in a part of the model, and announces
    /// these. The diversion may only cut steps off. Returns `None` if that part lacks one of them.
    pub(in crate::check) fn confirmed(
        &mut self,
        mut report: Report<M>,
        part: &impl Diversion<M>,
    ) -> Option<Report<M>> {
        let is_violated = |finding: &Finding<M>| matches!(finding.outcome, Outcome::Violated(_));
        let wanted: Vec<usize> =
            (0..report.findings.len()).filter(|&n| is_violated(&report.findings[n])).collect();
        if wanted.is_empty() {
            return Some(report);
        }
        let (model, missing) =
            (Diverted { model: self.explorer.model, diversion: part }, Cell::new(wanted.len()));
        let has_limits_left = report.finished();
        let search = Explorer::new(&model)
            .properties(wanted.iter().map(|&n| Property::shared(&self.properties[n])))
            .max_states(if has_limits_left { self.explorer.max_states } else { 0 }.max(STATES_AFTER_LIMIT))
            .on_violation(|_, _| missing.set(missing.get() - 1))
            .on_progress(|at| match missing.get() {
                0 => ControlFlow::Break(()),
                _ if has_limits_left => (self.explorer.on_progress)(at),
                _ => ControlFlow::Continue(()),
            });
        let found = of_model(search.larger_bottoms(0).run_threads(self.threads));
        if !found.findings.iter().all(is_violated) {
            if found.finished() && (has_limits_left || self.explorer.stop_at_violation) {
                return None;
            }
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
        Some(report)
    }
}

fn of_model<M: Explorable, D: Diversion<M>>(report: Report<Diverted<'_, M, D>>) -> Report<M> {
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
    }
}

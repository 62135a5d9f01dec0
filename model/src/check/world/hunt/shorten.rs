//! Shortens a run by leaving steps out. Each attempt is a new walk that imitates the remaining steps, so
//! the result is a run of the world too.

use super::order::Order;
use super::walk::{IDLE_STEPS, Walker};
use crate::check::explore::{Counterexample, Path, PathStep, Property, StepKind};
use crate::check::world::{Move, World, WorldState};

/// The number of states after which no further attempt begins.
const MAX_VISITED: usize = 20_000;

impl Walker {
    /// Returns a run that violates the property too, with as few faults and steps as were found.
    pub(super) fn shorten(
        &self,
        mut run: Counterexample<World>,
        property: &Property<World>,
        may_go_on: &mut dyn FnMut() -> bool,
    ) -> Counterexample<World> {
        let limit = self.visited.get() + MAX_VISITED;
        let mut width = run.path.steps.len().div_ceil(2);
        while width > 0 {
            let before = cost(&run);
            let mut first = 0;
            while first < run.path.steps.len() {
                if self.visited.get() > limit || !may_go_on() {
                    return run;
                }
                match self.without_steps(&run, first, width, property).filter(|it| cost(it) < cost(&run)) {
                    Some(shorter) => run = shorter,
                    None => first += width,
                }
            }
            if width > 1 || cost(&run) == before {
                width /= 2;
            }
        }
        run
    }

    /// Repeats a run without `count` steps from the `first` on, and lets it come to rest. Later steps
    /// that have become impossible are left out too.
    fn without_steps(
        &self,
        run: &Counterexample<World>,
        first: usize,
        count: usize,
        property: &Property<World>,
    ) -> Option<Counterexample<World>> {
        let mut path = prefix(&run.path, first);
        for pair in run.path.steps.windows(2).skip(first + count - 1) {
            if self.is_violated_at_end(property, &path) {
                break;
            }
            path.steps.extend(self.similar_step(path.end(), &pair[0].state, &pair[1]));
        }
        // It takes some rounds of a loop to notice it.
        let max_steps = run.path.steps.len() + if run.lasso.is_some() { 3 * IDLE_STEPS } else { IDLE_STEPS };
        let mut other = Counterexample { path, lasso: None };
        self.extend_run(&mut other, Order::default(), max_steps, &[property]).map(|_| other)
    }

    /// Returns the step from a state that is most like the one that another run has taken from `before`.
    fn similar_step(
        &self,
        from: &WorldState,
        before: &WorldState,
        model: &PathStep<World>,
    ) -> Option<PathStep<World>> {
        let timer_at = |s: &WorldState, node: u8, timer: u8| {
            (node, self.world.contents.facts(s.nodes[usize::from(node)].state).timers[usize::from(timer)])
        };
        let is_same = |what: Move| match (what, model.action.what) {
            // The position of a timer depends on the other timers.
            (Move::Timer { node, timer }, Move::Timer { node: other, timer: its }) => {
                timer_at(from, node, timer) == timer_at(before, other, its)
            }
            (Move::Heartbeat { from, to, .. }, Move::Heartbeat { from: sender, to: receiver, .. }) => {
                (from, to) == (sender, receiver)
            }
            (Move::Parked { link, .. }, Move::Parked { link: other, .. }) => link == other,
            (what, wanted) => what == wanted,
        };
        let busy_links = |s: &WorldState| s.messages.iter().fold(0u128, |links, item| links | 1 << item.link);
        let distance = |to: &WorldState| {
            let links = busy_links(to) ^ busy_links(&model.state);
            (links.count_ones(), to.messages.len().abs_diff(model.state.messages.len()))
        };
        let rank_of = |(what, kind)| is_same(what).then_some(kind != model.kind);
        self.least_step(from, rank_of, |what, to| (what != model.action.what, distance(to))).step
    }
}

/// Returns the numbers of faults and of steps. A needless fault misleads a reader more than a step does.
fn cost(run: &Counterexample<World>) -> (usize, usize) {
    let steps = &run.path.steps;
    (steps.iter().filter(|step| step.kind == StepKind::Fault).count(), steps.len())
}

/// Returns a copy of the first steps of a path.
pub(super) fn prefix(path: &Path<World>, steps: usize) -> Path<World> {
    let copy =
        |step: &PathStep<World>| PathStep { action: step.action, kind: step.kind, state: step.state.clone() };
    Path { start: path.start.clone(), steps: path.steps[..steps].iter().map(copy).collect() }
}

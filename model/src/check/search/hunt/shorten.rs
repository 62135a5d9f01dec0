//! Cuts a run down to the causes of its violation, by leaving steps and gossip out. Each attempt is a new
//! walk that imitates the remaining steps, so the result is a run of the world too.

use super::order::Order;
use super::walk::{IDLE_STEPS, Walker};
use crate::check::explore::{Counterexample, Path, PathStep, Property, StepKind};
use crate::check::world::shell::Pick;
use crate::check::world::{Move, World, WorldState};

/// The number of states after which no further attempt begins.
const MAX_VISITED: usize = 20_000;
/// The number of steps by which a run may grow, so that a replica does not lag.
const MAX_ADDED: usize = 4;

impl Walker {
    /// Returns a run that violates the property too, with as few faults, steps and gossip as were found.
    pub(super) fn shorten(
        &self,
        run: Counterexample<World>,
        property: &Property<World>,
        may_go_on: &mut dyn FnMut() -> bool,
    ) -> Counterexample<World> {
        let mut run = self.with_fewer_steps(run, property, may_go_on);
        // Real nodes choose their gossip at random, so a replay has to wait for each entry that a run needs.
        let mut at = 0;
        while at < run.path.steps.len() {
            if let Some(quieter) = self.without_gossip(&run, at, property) {
                run = quieter;
            }
            at += 1;
        }
        // A real replica hears of its master's slots at once, unless a replay cuts its stream.
        let mut at = 0;
        while at < run.path.steps.len() {
            if let Some(prompter) = self.without_lag(&run, at, property) {
                run = prompter;
            }
            at += 1;
        }
        run
    }

    /// Repeats a run in which a replica hears of the slots that its master has changed in the step before this one.
    fn without_lag(
        &self,
        run: &Counterexample<World>,
        at: usize,
        property: &Property<World>,
    ) -> Option<Counterexample<World>> {
        let (world, [last, next]) = (&self.world, [&run.path.steps[at.checked_sub(1)?], &run.path.steps[at]]);
        let Move::Command { .. } = last.action.what else { return None };
        let before = at.checked_sub(2).map_or(&run.path.start, |at| &run.path.steps[at].state);
        let has_news = |master: usize| {
            world.contents.configs[master].rules.replicas_know_open_slots
                && before.nodes[master].state != last.state.nodes[master].state
        };
        let reads_slots = |what| match what {
            Move::Resync { node } => {
                world.source_of_data(before, node.into()).is_some_and(|it| has_news(it.into()))
            }
            _ => false,
        };
        if reads_slots(next.action.what) {
            return None;
        }
        let mut path = prefix(&run.path, at);
        let step = self.least_step(path.end(), |(what, _)| reads_slots(what).then_some(()), |_, _| ()).step?;
        path.steps.push(step);
        self.go_on_like(run, path, at, property)
            .filter(|it| length(it).0 <= length(run).0 && length(it).1 <= length(run).1 + MAX_ADDED)
    }

    /// Repeats a run without the gossip of one heartbeat. Returns `None` unless that costs less.
    fn without_gossip(
        &self,
        run: &Counterexample<World>,
        at: usize,
        property: &Property<World>,
    ) -> Option<Counterexample<World>> {
        let (model, mut path) = (&run.path.steps[at], prefix(&run.path, at));
        let wanted = quietly(model.action.what)?;
        let rank_of = |(what, _)| is_same_arrival(what, wanted).then_some(());
        let step = self.least_step(path.end(), rank_of, |what, to| (what != wanted, *to != model.state)).step;
        let is_idle = step.as_ref().is_some_and(|step| step.state == model.state);
        path.steps.extend(step);
        let other = if is_idle {
            path.steps.extend(run.path.steps[at + 1..].iter().map(copy));
            let lasso = run.lasso.as_ref().map(|cycle| prefix(cycle, cycle.steps.len()));
            // A property of steps reads the last heartbeat itself.
            let was_at_end = self.is_violated_at_end(property, &run.path);
            (was_at_end == self.is_violated_at_end(property, &path)).then_some(Counterexample { path, lasso })
        } else {
            self.go_on_like(run, path, at + 1, property)
        };
        other.filter(|it| cost(it) < cost(run))
    }

    fn with_fewer_steps(
        &self,
        mut run: Counterexample<World>,
        property: &Property<World>,
        may_go_on: &mut dyn FnMut() -> bool,
    ) -> Counterexample<World> {
        let limit = self.visited.get() + MAX_VISITED;
        let mut width = run.path.steps.len().div_ceil(2);
        while width > 0 {
            let before = length(&run);
            let mut first = 0;
            while first < run.path.steps.len() {
                if self.visited.get() > limit || !may_go_on() {
                    return run;
                }
                let other = self.go_on_like(&run, prefix(&run.path, first), first + width, property);
                match other.filter(|it| length(it) < length(&run)) {
                    Some(shorter) => run = shorter,
                    None => first += width,
                }
            }
            if width > 1 || length(&run) == before {
                width /= 2;
            }
        }
        run
    }

    /// Extends a path by the steps of a run from the `next` on, and lets it come to rest. Steps that have
    /// become impossible are left out.
    fn go_on_like(
        &self,
        run: &Counterexample<World>,
        mut path: Path<World>,
        next: usize,
        property: &Property<World>,
    ) -> Option<Counterexample<World>> {
        for pair in run.path.steps.windows(2).skip(next - 1) {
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
            (what, wanted) => what == wanted || is_same_arrival(what, wanted),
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

/// Whether two steps are heartbeats between the same nodes, or arrivals of the same header.
fn is_same_arrival(one: Move, other: Move) -> bool {
    match (one, other) {
        (Move::Heartbeat { from, to, .. }, Move::Heartbeat { from: sender, to: receiver, .. }) => {
            (from, to) == (sender, receiver)
        }
        (Move::Parked { link, .. }, Move::Parked { link: other, .. }) => link == other,
        _ => false,
    }
}

/// Returns a heartbeat without its gossip about healthy nodes, or `None` if the step has no such gossip.
fn quietly(mut what: Move) -> Option<Move> {
    let (Move::Heartbeat { pick, .. } | Move::Parked { pick, .. }) = &mut what else { return None };
    (std::mem::replace(pick, Pick::NONE) != Pick::NONE).then_some(what)
}

/// Returns the length of a run, and the number of its heartbeats with gossip about healthy nodes.
fn cost(run: &Counterexample<World>) -> ((usize, usize), usize) {
    (length(run), run.path.steps.iter().filter_map(|step| quietly(step.action.what)).count())
}

/// Returns the numbers of faults and of steps. A needless fault misleads a reader more than a step does.
fn length(run: &Counterexample<World>) -> (usize, usize) {
    let steps = &run.path.steps;
    (steps.iter().filter(|step| step.kind == StepKind::Fault).count(), steps.len())
}

/// Returns a copy of the first steps of a path.
pub(super) fn prefix(path: &Path<World>, steps: usize) -> Path<World> {
    Path { start: path.start.clone(), steps: path.steps[..steps].iter().map(copy).collect() }
}

fn copy(step: &PathStep<World>) -> PathStep<World> {
    PathStep { action: step.action, kind: step.kind, state: step.state.clone() }
}

//! Takes the steps of one walk, and judges them as a search does.

use std::cell::Cell;
use std::collections::{HashMap, HashSet, VecDeque};

use super::order::{Order, digest};
use crate::check::explore::{Counterexample, Path, PathStep, Property, StepKind, Test};
use crate::check::world::{Doing, Hop, Move, Step, World, WorldState};

/// A walk is taken to be in a loop after this number of steps that bring the nodes nothing new.
pub(super) const IDLE_STEPS: usize = 40;
/// The greatest number of states in a loop that is judged.
const MAX_LOOP_STATES: usize = 1_000;

/// A world, and the work that walks have done in it.
pub(super) struct Walker {
    pub(super) world: World,
    /// The number of states whose steps were computed.
    pub(super) visited: Cell<usize>,
}

/// A step that was chosen among those of a state.
pub(super) struct Choice {
    pub(super) step: Option<PathStep<World>>,
    /// Whether the state is known to have no fair step, not even one that a capacity forbids.
    is_at_rest: bool,
}

impl Walker {
    pub(super) fn new(world: World) -> Self {
        Self { world, visited: Cell::new(0) }
    }

    /// Adds steps to a run until it violates one of the properties, and returns that one.
    pub(super) fn extend_run<'a>(
        &self,
        run: &mut Counterexample<World>,
        mut order: Order,
        max_steps: usize,
        properties: &[&'a Property<World>],
    ) -> Option<&'a Property<World>> {
        let world = &self.world;
        let mut seen = HashSet::new();
        let mut bytes = Vec::new();
        let mut idle_steps = 0;
        loop {
            if let Some(violated) = properties.iter().find(|it| self.is_violated_at_end(it, &run.path)) {
                return Some(violated);
            }
            let from = run.path.end();
            let at_rest = || properties.iter().copied().find(|it| self.is_violated_at_rest(it, from));
            if idle_steps == IDLE_STEPS {
                let violated = at_rest()?;
                return self.close_loop(run, violated).map(|()| violated);
            }
            order.roll();
            let choice = self.least_step(
                from,
                |doing| order.priority_of(world, from, doing),
                |what, to| order.lot_of(what, to),
            );
            if let Some(violated) = choice.is_at_rest.then(at_rest).flatten() {
                return Some(violated);
            }
            let step = choice.step.filter(|_| run.path.steps.len() < max_steps)?;
            order.pay_for(step.action.what, step.kind);
            bytes.clear();
            step.state.rest.encode(world.shape, &mut bytes);
            if seen.insert(digest(&bytes)) {
                idle_steps = 0;
            } else if step.kind == StepKind::Fair && step.state.messages.len() >= from.messages.len() {
                idle_steps += 1;
                order.demote(world.lane_in_walk(from, step.action.what));
            }
            run.path.steps.push(step);
        }
    }

    /// Chooses the step with the least rank, and among those by `tie_break`. A step without a rank is not
    /// taken. All heartbeats on a link must have one rank.
    ///
    /// Most other steps are not even computed, so the step has no valid `index`.
    pub(super) fn least_step<R: Ord + Copy, T: Ord>(
        &self,
        from: &WorldState,
        rank_of: impl Fn(Doing) -> Option<R>,
        tie_break: impl Fn(Move, &WorldState) -> T,
    ) -> Choice {
        self.visited.set(self.visited.get() + 1);
        let least_rank = Cell::new(None);
        let is_at_rest = Cell::new(true);
        let mut least = None;
        let mut step = None;
        // Heartbeats cost most, so they come last, when the fewest of them can still win.
        for of_heartbeats in [false, true] {
            let is_wanted = |(what, kind): Doing| {
                if matches!(what, Move::Heartbeat { .. }) != of_heartbeats {
                    return false;
                }
                let can_win =
                    rank_of((what, kind)).is_some_and(|it| least_rank.get().is_none_or(|least| it <= least));
                // A fair step that is not computed may exist.
                is_at_rest.set(is_at_rest.get() && (can_win || kind != StepKind::Fair));
                can_win
            };
            self.world.wanted_hops(from, &is_wanted, &mut |Hop { what, wrong, taken, .. }| {
                is_at_rest.set(is_at_rest.get() && taken.kind != StepKind::Fair);
                let Some((to, rank)) = taken.to.zip(rank_of((what, taken.kind))) else { return };
                let key = (rank, tie_break(what, to));
                if least.as_ref().is_none_or(|least| key < *least) {
                    least = Some(key);
                    least_rank.set(Some(rank));
                    step = Some(PathStep {
                        action: Step { index: 0, what, wrong },
                        kind: taken.kind,
                        state: to.clone(),
                    });
                }
            });
        }
        Choice { step, is_at_rest: is_at_rest.get() }
    }

    /// Whether the last state or the last step of a path violates a property.
    pub(super) fn is_violated_at_end(&self, property: &Property<World>, path: &Path<World>) -> bool {
        match (&property.test, path.steps.split_last()) {
            (Test::Always(holds), _) => !holds(&self.world, path.end()),
            (Test::EachStep(holds), Some((last, earlier))) => {
                let from = earlier.last().map_or(&path.start, |step| &step.state);
                !holds(&self.world, from, &last.action, &last.state)
            }
            _ => false,
        }
    }

    /// Whether a property is violated if a run stays in this state. A replica that has used up the
    /// budget of elections would go on in reality, so such a state is left to the search.
    pub(super) fn is_violated_at_rest(&self, property: &Property<World>, state: &WorldState) -> bool {
        matches!(&property.test, Test::EventuallyAlways(holds) if !holds(&self.world, state))
            && !self.world.lacks_election(state)
    }

    /// Ends a run with a cycle, at its first violation in a set of states that no fair step leaves.
    /// Returns `None` if its last state is in no such set.
    fn close_loop(&self, run: &mut Counterexample<World>, violated: &Property<World>) -> Option<()> {
        let graph = self.fair_graph(run.path.end())?;
        let ways_back = graph.ways_to(0);
        // A state without a way back would lead out of the loop, where the property may hold.
        if ways_back.iter().any(Option::is_none) {
            return None;
        }
        let is_bad = |state| graph.numbers.contains_key(state) && self.is_violated_at_rest(violated, state);
        let last = run.path.steps.iter().position(|step| is_bad(&step.state))?;
        run.path.steps.truncate(last + 1);
        let first = graph.numbers[run.path.end()];
        let ways = graph.ways_to(first);
        let mut cycle = Path { start: run.path.end().clone(), steps: Vec::new() };
        let mut at = first;
        while cycle.steps.is_empty() || at != first {
            let (action, to) = ways[at]?;
            cycle.steps.push(PathStep { action, kind: StepKind::Fair, state: graph.states[to].clone() });
            at = to;
        }
        run.lasso = Some(cycle);
        Some(())
    }

    /// Returns all that fair steps reach from a state, unless that is too much or a capacity cuts it off.
    fn fair_graph(&self, first: &WorldState) -> Option<FairGraph> {
        let mut graph = FairGraph::default();
        graph.number_of(first);
        let mut from = 0;
        while let Some(state) = graph.states.get(from) {
            self.visited.set(self.visited.get() + 1);
            for (action, taken) in self.world.expand(state).iter().filter(|(_, it)| it.kind == StepKind::Fair)
            {
                let to = graph.number_of(taken.to.as_ref()?);
                graph.steps_into[to].push((from, *action));
            }
            if graph.states.len() > MAX_LOOP_STATES {
                return None;
            }
            from += 1;
        }
        Some(graph)
    }
}

/// Numbered states, and the fair steps between them.
#[derive(Default)]
struct FairGraph {
    states: Vec<WorldState>,
    numbers: HashMap<WorldState, usize>,
    steps_into: Vec<Vec<(usize, Step)>>,
}

impl FairGraph {
    fn number_of(&mut self, state: &WorldState) -> usize {
        *self.numbers.entry(state.clone()).or_insert_with(|| {
            self.states.push(state.clone());
            self.steps_into.push(Vec::new());
            self.states.len() - 1
        })
    }

    /// Returns for each state the first step of a shortest way to the goal, and where that step leads.
    /// The way of the goal itself is a cycle.
    fn ways_to(&self, goal: usize) -> Vec<Option<(Step, usize)>> {
        let mut ways = vec![None; self.states.len()];
        let mut queue = VecDeque::from([goal]);
        while let Some(to) = queue.pop_front() {
            for &(from, action) in &self.steps_into[to] {
                if ways[from].is_none() {
                    ways[from] = Some((action, to));
                    queue.push_back(from);
                }
            }
        }
        ways
    }
}

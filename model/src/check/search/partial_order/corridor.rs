//! The part of a world in which the counterexamples of a reduced search are found again.
//!
//! It has the states that differ from those of the counterexamples only in their messages. Its steps are
//! those of the world, so a counterexample from it has each delivery as a step, and can be replayed.

use std::collections::HashSet;

use super::pass::Pass;
use crate::check::explore::{Counterexample, Diversion, Explorable, Pair, Parts, StepKind};
use crate::check::world::store::memo::Column;
use crate::check::world::{World, WorldState};

pub(super) struct Corridor<'w> {
    world: &'w World,
    /// Its states, without their messages.
    rests: HashSet<WorldState>,
}

impl<'w> Corridor<'w> {
    pub(super) fn new(world: &'w World) -> Self {
        Self { world, rests: HashSet::new() }
    }

    /// Adds the states of a counterexample. A cycle is judged only with all states that fair steps reach from it.
    pub(super) fn add(&mut self, Counterexample { path, lasso }: &Counterexample<World>, pass: &Pass<'_>) {
        let mut open = Vec::from_iter(lasso.iter().map(|cycle| cycle.start.clone()));
        let mut bottom = HashSet::new();
        while let Some(from) = open.pop() {
            self.world.for_each_step(&from, &mut |_, taken| {
                let to =
                    taken.to.filter(|_| taken.kind == StepKind::Fair).and_then(|to| pass.state(to.clone()));
                open.extend(to.filter(|to| bottom.insert(to.clone())));
            });
        }
        let states = path.steps.iter().map(|step| &step.state).chain([&path.start]).chain(&bottom);
        self.rests.extend(states.map(WorldState::without_messages));
    }
}

impl Diversion<World> for Corridor<'_> {
    /// Whether each rest is in the corridor.
    type Memory = Column<bool>;

    fn name(&self) -> String {
        format!("a corridor of {} states", self.rests.len())
    }

    fn memory_bytes(memory: &Column<bool>) -> usize {
        memory.bytes()
    }

    fn state(&self, to: WorldState) -> Option<WorldState> {
        self.rests.contains(&to.without_messages()).then_some(to)
    }

    fn pair(&self, parts: &Parts, memory: &mut Column<bool>, _: Pair, to: Pair) -> Option<Pair> {
        let [rest, _] = to.halves();
        let is_inside =
            memory.get(rest).unwrap_or_else(|| self.state(self.world.state_of(parts, to)).is_some());
        memory.set(rest, is_inside);
        is_inside.then_some(to)
    }
}

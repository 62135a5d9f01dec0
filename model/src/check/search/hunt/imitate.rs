//! Takes the steps of a run of a reduced world in the world as it was written.

use super::order::Order;
use super::walk::{IDLE_STEPS, Walker};
use crate::check::explore::{Counterexample, Explorable, Path, PathStep, Property, StepKind, Test};
use crate::check::world::store::messages::{Item, What};
use crate::check::world::{Move, World, WorldState};

impl Walker {
    /// Returns a run that violates a property like this run of another world, which differs only in reductions.
    pub(super) fn imitate(
        &self,
        other: &World,
        model: &Counterexample<World>,
        property: &Property<World>,
    ) -> Option<Counterexample<World>> {
        let start = other.initial.iter().position(|it| *it == model.path.start)?;
        let mut path = Path { start: self.world.initial.get(start)?.clone(), steps: Vec::new() };
        let mut before = &model.path.start;
        for step in &model.path.steps {
            self.deliver_surplus(&mut path, before);
            let text = other.tell(before, step.action.what);
            let is_like = |it: &PathStep<World>| {
                it.kind == step.kind && self.world.tell(path.end(), it.action.what) == text
            };
            let like = self.steps_of(path.end()).into_iter().filter(is_like);
            let nearest = like.min_by_key(|it| distance(&it.state, &step.state));
            path.steps.extend(nearest);
            before = &step.state;
        }
        if let Test::EventuallyAlways(holds) = &property.test {
            self.deliver_surplus(&mut path, before);
            // A walk does not end where a further election would follow, and a search does.
            let mut may_go_on = false;
            self.world.for_each_step(path.end(), &mut |_, taken| may_go_on |= taken.kind == StepKind::Fair);
            if !may_go_on && !holds(&self.world, path.end()) {
                return Some(Counterexample { path, lasso: None });
            }
        }
        let max_steps = path.steps.len() + 3 * IDLE_STEPS;
        let mut run = Counterexample { path, lasso: None };
        self.extend_run(&mut run, Order::default(), max_steps, &[property]).map(|_| run)
    }

    fn steps_of(&self, from: &WorldState) -> Vec<PathStep<World>> {
        let mut all = Vec::new();
        self.world.for_each_step(from, &mut |action, taken| {
            all.extend(taken.to.map(|to| PathStep { action, kind: taken.kind, state: to.clone() }));
        });
        all
    }

    /// Delivers the messages that a state of the other world has left out.
    fn deliver_surplus(&self, path: &mut Path<World>, model: &WorldState) {
        loop {
            let from = path.end();
            let is_surplus = |step: &PathStep<World>| {
                let (Move::Message { link, stays: false } | Move::Parked { link, stays: false, .. }) =
                    step.action.what
                else {
                    return false;
                };
                from.messages.on_link(link).count() > model.messages.on_link(link).count()
                    && step.state.messages.len() < from.messages.len()
                    && step.state.rest == from.rest
            };
            let Some(step) = self.steps_of(from).into_iter().find(is_surplus) else { return };
            path.steps.push(step);
        }
    }
}

/// Compares the states of two worlds by what has the same numbers in both. The first may have more messages.
fn distance(own: &WorldState, model: &WorldState) -> (bool, usize, usize) {
    let count = |s: &WorldState, like: &Item| {
        let is_parked = |item: &Item| matches!(item.what, What::Parked(_));
        s.messages.on_link(like.link).filter(|item| is_parked(item) == is_parked(like)).count()
    };
    let missing = model.messages.iter().filter(|item| count(own, item) < count(model, item)).count();
    ((own.keys, own.budgets) != (model.keys, model.budgets), missing, own.messages.len())
}

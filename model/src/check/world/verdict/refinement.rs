//! Property S20, RefinesSpecification. Every world with jobs is judged by it.

use crate::check::explore::Property;
use crate::check::properties::Violation;
use crate::check::scenario::Expect;
use crate::check::world::shell::S10_APPLIES;
use crate::check::world::{Step, World, WorldState};

pub(crate) const S20: &str = "S20";

impl World {
    /// Returns what the world expects of S20. A seeded fault may violate it. A question or a property of
    /// another crate that has this name takes its place.
    pub(super) fn expected_refinement(&self) -> Option<Expect> {
        let is_taken = self.questions.iter().any(|it| it.name == S20)
            || self.own_properties().into_iter().any(|it| it.name() == S20);
        let expect = if self.scenario.mutation.is_some() { Expect::Violated } else { Expect::Holds };
        (self.shape.jobs && !is_taken).then_some(expect)
    }

    pub(super) fn refines_specification(&self) -> Option<Property<Self>> {
        let holds = |w: &Self, from: &WorldState, step: &Step, to: &WorldState| {
            step.wrong & S10_APPLIES == 0
                || w.acted_in(from, to, step.what).into_iter().all(|it| !w.outcome(it).is_unrefined)
        };
        let is_expected = self.expected_refinement()? == Expect::Violated;
        Some(Property::each_step(S20, holds).judges(S10_APPLIES).harmless(is_expected))
    }

    pub(super) fn unrefined(&self, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        self.acted_in(from, to, step.what).into_iter().find_map(|acted| {
            let (name, why) = (self.name(acted.actor.at as u8), self.retake(acted).unrefined?);
            Some(format!(
                "{name} leaves the specification of the hand-over. In its terms: {}",
                why.lines().next()?
            ))
        })
    }
}

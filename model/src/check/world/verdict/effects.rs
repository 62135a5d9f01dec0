//! Property S16, EffectsMatchState. Every world is judged by it, because no other verdict is worth
//! anything for a real node whose shell does not do what its state says.

use super::refinement::S20;
use crate::check::explore::{Property, Report};
use crate::check::properties::Violation;
use crate::check::scenario::Expect;
use crate::check::world::shell::S16_APPLIES;
use crate::check::world::state::Rest;
use crate::check::world::{Step, World, WorldState};

pub(crate) const S16: &str = "S16";

impl World {
    /// Returns the properties that a verdict names, each with its expected result. These are those of
    /// `[expect]`, and S16 and S20 if the search has found them violated.
    pub fn expectations(&self, report: &Report<Self>) -> Vec<(&str, Expect)> {
        let named = self.scenario.expect.iter().map(|(name, expect)| (name.as_str(), *expect));
        let is_news = !self.scenario.expect.contains_key(S16) && report.counterexample(S16).is_some();
        let unrefined = self.expected_refinement().filter(|_| report.counterexample(S20).is_some());
        is_news
            .then_some((S16, Expect::Holds))
            .into_iter()
            .chain(named)
            .chain(unrefined.map(|it| (S20, it)))
            .collect()
    }

    pub(crate) fn effects_match_state() -> Property<Self> {
        let holds = |w: &Self, _: &WorldState, step: &Step, to: &WorldState| {
            step.wrong & S16_APPLIES == 0 || w.effects_differ(to).is_none()
        };
        Property::each_step(S16, holds).judges(S16_APPLIES)
    }

    /// Says in which way the effects of some node differ from its state.
    pub(crate) fn effects_differ(&self, s: &Rest) -> Violation {
        self.scenario.nodes.iter().zip(&s.nodes).find_map(|(spec, cell)| {
            let facts = self.contents.facts(cell.state);
            let shell = facts.shell.differing.as_ref()?;
            let difference = shell.difference(&facts.state, |id| self.named(id), |it| self.tell_timer(it));
            Some(format!("{} {difference}", spec.name))
        })
    }
}

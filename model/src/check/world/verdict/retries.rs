//! Tells the violations that only a spent budget `more_elections` causes from the others.

use std::collections::HashSet;

use crate::check::environment::methods::*;
use crate::check::explore::{Counterexample, Property, Report};
use crate::check::scenario::FaultKind;
use crate::check::world::story::MAX_SEARCHED;
use crate::check::world::{World, WorldState};

/// Returns the name under which a property is judged without the runs that lack an election.
fn with_elections_left(name: &str) -> String {
    format!("{name}\nwith elections left")
}

impl World {
    /// Returns whether a state violates a property, or meets a question, that is judged at rest.
    fn is_found_at_rest(&self, name: &str, s: &WorldState) -> bool {
        match self.questions.iter().find(|question| question.name == name) {
            Some(question) => question.at_rest && self.is_so(s, &question.state),
            None => self.violates(s, name),
        }
    }

    /// Returns the properties and questions at rest once more, for the runs in which no replica lacks
    /// an election. A search that has them too lets [`World::telling_counterexample`] find a
    /// violation behind one that the budget `more_elections` causes.
    pub(in crate::check) fn properties_with_elections_left(&self) -> Vec<Property<Self>> {
        let properties = self.scenario.expect.keys().filter(|name| Self::is_asked_at_rest(name));
        let questions = self.questions.iter().filter(|question| question.at_rest);
        let names = properties.chain(questions.map(|question| &question.name));
        names.filter_map(|name| self.property_with_elections_left(name)).collect()
    }

    /// Returns one property or question at rest once more, if the world limits its elections.
    pub(super) fn property_with_elections_left(&self, name: &str) -> Option<Property<Self>> {
        let own = name.to_owned();
        let holds = move |w: &Self, s: &WorldState| w.lacks_election(s) || !w.is_found_at_rest(&own, s);
        self.limits_elections()
            .then(|| Property::eventually_always(with_elections_left(name), holds).harmless(true))
    }

    /// Returns the shortest counterexample of a property or question. If only the spent budget
    /// `more_elections` causes it, the shortest one in which no replica lacks an election is preferred.
    pub fn telling_counterexample<'a>(
        &self,
        report: &'a Report<Self>,
        name: &str,
    ) -> Option<&'a Counterexample<Self>> {
        let shortest = report.counterexample(name)?;
        let other = report.counterexample(&with_elections_left(name));
        Some(other.filter(|_| self.is_due_to_spent_elections(name, shortest)).unwrap_or(shortest))
    }

    /// Returns whether a counterexample ends with a replica that lacks an election, and can end well
    /// with one more. This takes steps beyond the budget, so ask for [`World::untried`] first.
    pub fn is_due_to_spent_elections(&self, name: &str, found: &Counterexample<Self>) -> bool {
        let mut end = found.path.end().clone();
        if !self.lacks_election(&end) || !self.is_found_at_rest(name, &end) {
            return false;
        }
        for (account, left) in self.accounts.iter().zip(&mut end.rest.budgets) {
            *left = left.saturating_add(u8::from(account.kind == FaultKind::MoreElections));
        }
        let is_well = |s: &WorldState| !self.is_found_at_rest(name, s);
        // The answer is part of the verdict, so the lower limit of a hunt does not apply.
        self.can_rest_where(is_well, &end, MAX_SEARCHED, &mut HashSet::new()) == Some(true)
    }
}

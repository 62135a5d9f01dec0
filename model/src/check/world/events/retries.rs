//! Elections that a replica begins after one without a majority.
//!
//! Real replicas try again without end, and a world cannot. With the budget `more_elections`, a run
//! may come to rest although a real replica would go on. Without the budget, the search is cut off.
//! This file finds both cases, so that a verdict can name them.

use std::collections::HashSet;

use crate::check::explore::{Counterexample, Property, Report};
use crate::check::scenario::FaultKind;
use crate::check::world::shell::In;
use crate::check::world::state::Rest;
use crate::check::world::{World, WorldState};
use crate::input::Timer;
use crate::protocol::election::Stage;

/// The number of epochs that elections without a winner may take, if no budget limits them.
const MAX_LOST_EPOCHS: u64 = 8;

/// Returns the name under which a property is judged without the runs that lack an election.
fn with_elections_left(name: &str) -> String {
    format!("{name}\nwith elections left")
}

impl World {
    /// Returns whether the world has a budget `more_elections`.
    pub(crate) fn limits_elections(&self) -> bool {
        self.accounts.iter().any(|account| account.kind == FaultKind::MoreElections)
    }

    /// Returns whether a node has lost an election, and begins another one as soon as it may.
    pub(crate) fn wants_election(&self, s: &Rest, node: usize) -> bool {
        let facts = self.contents.facts(s.nodes[node].state);
        let retry = facts.timers.iter().position(|timer| *timer == Timer::ElectionRetry);
        retry.filter(|_| s.runs(node)).is_some_and(|timer| {
            let after = self.contents.step(s.actor(node), In::Timer(timer as u8)).to;
            self.contents.facts(after).state.election().stage != Stage::None
        })
    }

    /// Returns whether only the budget `more_elections` keeps some replica from its next election.
    pub(crate) fn lacks_election(&self, s: &Rest) -> bool {
        let is_spent = |node| self.spend_on_node(s, FaultKind::MoreElections, node).next().is_none();
        self.limits_elections()
            && (0..self.shape.nodes).any(|node| self.wants_election(s, node) && is_spent(node))
    }

    /// Returns whether the search ends before a replica's next election, because so many have had no
    /// winner. Each takes an epoch that does not become a config epoch.
    pub(crate) fn has_lost_too_often(&self, s: &Rest, node: usize) -> bool {
        let facts = |s: &Rest, n: usize| self.contents.facts(s.nodes[n].state);
        let nodes = || 0..self.shape.nodes;
        let at_start = self.initial.iter().flat_map(|s| nodes().map(move |n| facts(s, n).state.max_epoch()));
        let used = at_start.chain(nodes().map(|n| facts(s, n).epoch)).max().unwrap_or_default();
        !self.limits_elections()
            && facts(s, node).state.current_epoch().0 >= used.0.saturating_add(MAX_LOST_EPOCHS)
    }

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
    pub fn properties_with_elections_left(&self) -> Vec<Property<Self>> {
        let properties = self.scenario.expect.keys().filter(|name| Self::is_asked_at_rest(name));
        let questions = self.questions.iter().filter(|question| question.at_rest);
        let names = properties.chain(questions.map(|question| &question.name));
        let property = |name: &String| {
            let own = name.clone();
            let holds = move |w: &Self, s: &WorldState| w.lacks_election(s) || !w.is_found_at_rest(&own, s);
            Property::eventually_always(with_elections_left(name), holds).harmless(true)
        };
        names.filter(|_| self.limits_elections()).map(property).collect()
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
        self.can_rest_where(is_well, &end, &mut HashSet::new()) == Some(true)
    }
}

//! Elections that a replica begins after one without a majority.
//!
//! Real replicas try again without end, and a world cannot. With the budget `more_elections`, a run
//! may come to rest although a real replica would go on. Without the budget, the search is cut off.
//! This file finds both cases, so that a verdict can name them.

use crate::check::scenario::FaultKind;
use crate::check::world::World;
use crate::check::world::shell::In;
use crate::check::world::state::Rest;
use crate::input::Timer;
use crate::protocol::election::Stage;

/// The number of epochs that elections without a winner may take, if no budget limits them.
const MAX_LOST_EPOCHS: u64 = 8;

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
}

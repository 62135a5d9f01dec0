//! Says when the end of a node is noticed, and when the node starts again, in worlds with the option
//! `known_failures`. After a crash a node may start at any moment, also in the middle of the election
//! that replaces it. Such worlds are large. A short crash (the option `pauses_below_timeout`) and an
//! absence (the fault `absences`) are the two ends of this range, and have small worlds. The options
//! `keep_majority` and `one_at_a_time` make worlds with several crashes smaller.

use crate::check::properties::voters_among;
use crate::check::scenario::FaultKind;
use crate::check::world::World;
use crate::check::world::events::sink::Events;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Next, Only};
use crate::protocol::election::Stage;
use crate::protocol::manual_failover::ManualFailover;

/// The stages of an election that is under way.
const UNDER_WAY: [Stage; 3] = [Stage::Delayed, Stage::Due, Stage::Asking];

impl World {
    /// Returns whether a node can be marked FAIL, because it does not run.
    pub(crate) fn may_be_noticed(&self, s: &Rest, node: usize) -> bool {
        match s.nodes[node].life {
            Life::Dead | Life::Absent => true,
            Life::Down | Life::Stopped => !self.scenario.options.pauses_below_timeout,
            Life::Up | Life::Paused => false,
        }
    }

    /// Returns whether a node may die or become absent: see the option `keep_majority`.
    pub(crate) fn may_stay_away(&self, s: &Rest, node: usize) -> bool {
        if !self.scenario.options.keep_majority {
            return true;
        }
        let state = |n: usize| &*self.contents.facts(s.nodes[n].state).state;
        let voters = voters_among((0..self.shape.nodes).map(state));
        let stays = |&n: &usize| n != node && !matches!(s.nodes[n].life, Life::Dead | Life::Absent);
        let left = (0..self.shape.nodes).filter(stays).filter(|&n| voters.contains(&state(n).me()));
        left.count() > voters.len() / 2
    }

    /// Returns the world in which a node may start again now. It is `None` if the node is absent, and
    /// the cluster has not come to rest without it.
    pub(crate) fn time_to_restart(&self, s: &Rest, node: usize) -> Option<Next> {
        let mut next = s.next();
        if s.nodes[node].life != Life::Absent {
            return Some(next);
        }
        let has_work = (0..self.shape.operators).any(|who| self.has_work(s, who));
        // A replica that has lost an election asks again, unless a budget forbids it.
        let may_retry = !self.accounts.iter().any(|account| account.kind == FaultKind::MoreElections);
        let retries = may_retry && self.some_election_is(s, &[Stage::Over]);
        let awaits_timer = |n: usize| {
            let facts = self.contents.facts(s.nodes[n].state);
            s.runs(n) && (facts.has_voted || facts.manual != ManualFailover::None)
        };
        if has_work
            || self.jobs_are_busy(s)
            || retries
            || (0..self.shape.nodes).any(awaits_timer)
            || self.some_election_is(s, &UNDER_WAY)
            || !self.news_has_spread(s)
        {
            return None;
        }
        next.only(Only::Silence);
        Some(next)
    }

    /// Finds the steps that `moves` finds. With the option `one_at_a_time` they wait for the nodes.
    pub(crate) fn in_turn(&self, s: &Rest, steps: &mut Events<'_>, moves: fn(&Self, &Rest, &mut Events<'_>)) {
        steps.needs_silence = self.scenario.options.one_at_a_time;
        if !steps.needs_silence || self.is_calm(s) {
            moves(self, s, steps);
        }
        steps.needs_silence = false;
    }

    /// Returns whether the nodes have nothing left to do, apart from messages that are under way. The
    /// end of a node is known to all of them, or to none.
    fn is_calm(&self, s: &Rest) -> bool {
        let is_known = |node: usize| {
            !self.may_be_noticed(s, node) || !self.is_marked(s, node) || self.is_marked_by_all(s, node)
        };
        let mut ended = (0..self.shape.nodes).filter(|&node| s.nodes[node].life.has_ended());
        !self.some_election_is(s, &UNDER_WAY) && ended.all(is_known) && !self.heartbeats_have_news(s)
    }

    /// Returns whether the election of a running node is in one of these stages.
    fn some_election_is(&self, s: &Rest, stages: &[Stage]) -> bool {
        let stage = |n: usize| self.contents.facts(s.nodes[n].state).state.election().stage;
        (0..self.shape.nodes).any(|n| s.runs(n) && stages.contains(&stage(n)))
    }
}

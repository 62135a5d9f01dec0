//! The time limits of a node that are no timers of the core. The node's shell compares clocks, and
//! gives the result to the core with an input. A world lets each of them end if it has its budget.

use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, Incident, node_id};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{In, position_of};
use crate::check::world::state::Rest;
use crate::check::world::store::edit::Next;
use crate::check::world::{Move, World};
use crate::protocol::manual_failover::ManualFailover;

/// The step of `second_nodes` in which the owner of the name has not answered in time.
const NO_ANSWER: u8 = 1;

impl World {
    /// Finds the steps in which a time limit of a running node ends.
    pub(crate) fn time_limits(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            self.imports_get_old(s, node, steps);
            self.hears_second_node(s, node, steps);
            self.data_gets_old(s, node, steps);
            self.repeats_request(s, node, steps);
        }
    }

    /// Returns the node that handles an input in one of these steps, with that input.
    pub(crate) fn input_at_time_limit(&self, s: &Rest, incident: Incident) -> Option<(usize, In)> {
        let Incident { kind, event, node, peer } = incident;
        let (at, input) = match kind {
            FaultKind::SecondNode => {
                let header = self.contents.header(s.nodes[usize::from(node)].state);
                (peer, In::SecondNode { header, name_is_in_use: event != NO_ANSWER })
            }
            FaultKind::OutdatedReplica => (node, In::Outdated),
            FaultKind::RepeatedRequest => (node, In::HeartbeatDue(peer)),
            _ => return None,
        };
        Some((at.into(), input))
    }

    fn strikes(&self, paid: Next, incident: Incident, steps: &mut Events<'_>) {
        if let Some((node, input)) = self.input_at_time_limit(steps.from, incident) {
            self.take_step(paid, node, input, (Move::Fault(incident), StepKind::Fault), steps);
        }
    }

    /// Lets the node timeout after an import end. Only the shell notices that.
    fn imports_get_old(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        for paid in self.spend_on_node(s, FaultKind::OldImport, node) {
            let state = s.nodes[node].state;
            let fresh = self.contents.facts(state).fresh_imports();
            for source in (0..self.shape.nodes).filter(|source| fresh >> source & 1 == 1) {
                let mut next = paid.clone();
                next.nodes[node].state = self.contents.with_old_import(state, source);
                steps.add(Move::Fault(FaultKind::OldImport.on(node, source)), StepKind::Fault, &mut next);
            }
        }
    }

    /// Lets a node hear a second node with the name of a peer. The name is in use while the peer has
    /// both connections, and answers in time. A peer that cannot answer may have done so just before.
    fn hears_second_node(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let facts = |n: usize| self.contents.facts(s.nodes[n].state);
        let is_linked = |a: usize, b: usize| facts(a).knows >> b & 1 == 1;
        for owner in (0..self.shape.nodes).filter(|&owner| owner != node) {
            for paid in self.spend_on_link(s, FaultKind::SecondNode, owner, node) {
                if facts(node).state.peer(&node_id(owner)).is_none() {
                    continue;
                }
                let incident = FaultKind::SecondNode.on(owner, node);
                let is_connected = is_linked(node, owner) && is_linked(owner, node);
                if is_connected {
                    self.strikes(paid.clone(), incident, steps);
                }
                let answers = s.runs(owner) && self.open_both(s, node, owner) && !s.ping_lost(node, owner);
                if !is_connected || !answers {
                    self.strikes(paid, incident.then(NO_ANSWER), steps);
                }
            }
        }
    }

    /// Lets the data of a replica that cannot reach its master become too old for an election.
    fn data_gets_old(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        for paid in self.spend_on_node(s, FaultKind::OutdatedReplica, node) {
            let facts = self.contents.facts(s.nodes[node].state);
            let Some(master) = facts.replica_of else { return };
            let is_linked =
                self.source_of_data(s, node) == Some(master) && self.open_both(s, node, master.into());
            if !is_linked && !facts.state.is_outdated() && self.contents.starts_outdated[node] {
                self.strikes(paid, FaultKind::OutdatedReplica.at(node), steps);
            }
        }
    }

    /// Lets the cron of a replica come before its master has answered the request to stop all writes.
    fn repeats_request(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        for paid in self.spend_on_node(s, FaultKind::RepeatedRequest, node) {
            let facts = self.contents.facts(s.nodes[node].state);
            let partner = facts.state.failover_partner(&self.contents.configs[node].rules);
            if let (ManualFailover::Asked, Some(master)) =
                (facts.manual, partner.as_ref().and_then(position_of))
            {
                self.strikes(paid, FaultKind::RepeatedRequest.on(node, master.into()), steps);
            }
        }
    }
}

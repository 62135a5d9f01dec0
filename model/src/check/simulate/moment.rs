//! Gives the conditions of a world the facts of a run at one moment.

use super::node::Life;
use super::operators::Phase;
use super::run::Run;
use crate::check::properties::Found;
use crate::check::questions::{Condition, Fact, Moment, States, found_number, number};
use crate::route::{RequestKind, Route};
use crate::state::NodeState;
use crate::types::slot::Slot;

impl Run<'_> {
    /// Returns whether a condition holds. [`Self::build_routes`] has to come first.
    pub(super) fn is_so(&self, condition: &Condition) -> bool {
        condition.holds(self)
    }

    fn of_node(&self, fact: Fact, at: usize, with: usize) -> i64 {
        let (node, copy) = (&self.nodes[at], self.nodes[at].data.keys.get(&with));
        match fact {
            Fact::Up => node.runs().into(),
            Fact::Paused => (node.life == Life::Paused).into(),
            Fact::Down => node.life.has_ended().into(),
            Fact::Epoch => number(node.core.myself().config_epoch.0),
            Fact::Claims => node.core.myself().slots.contains(Slot::new(with as u16)).into(),
            Fact::PausesWrites => node.writes_paused.into(),
            Fact::Has => copy.is_some().into(),
            Fact::Copy => {
                found_number(copy.map_or(Found::Nil, |value| Found::Value(self.truths[with].label(value))))
            }
            Fact::Serves => {
                let (write, slot) =
                    (RequestKind { write: true, ..RequestKind::default() }, self.plan.keys[with].slot);
                let route = node
                    .routes
                    .as_ref()
                    .map(|routes| routes.route(write, [()], |()| slot, |()| copy.is_some()));
                (node.runs() && !node.holds_writes() && route == Some(Route::Serve)).into()
            }
            Fact::Get => {
                let cluster = self.cluster();
                found_number(cluster.get(at, &cluster.keys[with]))
            }
            _ => 0,
        }
    }
}

impl States for Run<'_> {
    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn state(&self, node: usize) -> &NodeState {
        &self.nodes[node].core
    }
}

impl Moment for Run<'_> {
    fn value(&self, fact: Fact, of: i64, with: i64) -> i64 {
        let is_in = |phase: Phase| (self.operators[of as usize].phase == phase).into();
        match fact {
            Fact::Written => self.truths[of as usize].0.is_some().into(),
            Fact::SlotOf => u16::from(self.plan.keys[of as usize].slot).into(),
            Fact::Done => is_in(Phase::Done),
            Fact::Stopped => is_in(Phase::Stopped),
            Fact::Gone => is_in(Phase::Gone),
            _ => self.about_nodes(fact, of, with, |node| self.of_node(fact, node, with as usize)),
        }
    }
}

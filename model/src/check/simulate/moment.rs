//! Gives conditions, clients and scripts the facts of a run at one moment.

use super::node::Life;
use super::run::Run;
use crate::check::environment::clients::Servers;
use crate::check::environment::scripts::OperatorPhase as Phase;
use crate::check::properties::Found;
use crate::check::questions::{Fact, Moment, States, found_number};
use crate::route::RouteTable;
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

impl Run<'_> {
    fn of_node(&self, fact: Fact, at: usize, with: usize) -> i64 {
        let (node, copy) = (&self.nodes[at], self.nodes[at].data.keys.get(&with));
        match fact {
            Fact::Up => node.runs().into(),
            Fact::Paused => (node.life == Life::Paused).into(),
            Fact::Down => node.life.has_ended().into(),
            Fact::PausesWrites => node.writes_paused.into(),
            Fact::Has => copy.is_some().into(),
            Fact::Copy => {
                found_number(copy.map_or(Found::Nil, |value| Found::Value(self.truths[with].label(value))))
            }
            Fact::Serves => (node.runs() && self.serves(at, with)).into(),
            Fact::Get => {
                let cluster = self.cluster();
                found_number(cluster.get(at, &cluster.keys[with]))
            }
            _ => 0,
        }
    }
}

impl Servers for Run<'_> {
    fn answers(&self, node: usize) -> bool {
        let sends = self.operators.iter().any(|it| it.transfer.is_some_and(|(it, _)| it.from == node));
        self.nodes[node].runs() && !sends
    }

    fn holds_writes(&self, node: usize) -> bool {
        self.nodes[node].holds_writes()
    }

    fn holds_ask(&self, node: usize, _: usize) -> bool {
        !self.is_confirmed(node, self.nodes[node].data.last_move)
    }

    fn routes(&self, node: usize) -> &RouteTable {
        self.nodes[node].routes()
    }

    fn slot(&self, key: usize) -> Slot {
        self.plan.keys[key].slot
    }

    fn has(&self, node: usize, key: usize) -> bool {
        self.nodes[node].data.keys.contains_key(&key)
    }

    fn redirects_to(&self, id: &NodeId) -> Option<usize> {
        self.position(id)
    }

    fn claim(&self, node: usize, slot: Slot) -> Option<Epoch> {
        let (life, core) = (self.nodes[node].life, &self.nodes[node].core);
        core.owner(slot).filter(|it| !life.has_ended() && it.id == core.me()).map(|it| it.config_epoch)
    }

    fn has_jobs_between(&self, node: usize, other: usize) -> bool {
        let has_jobs = self.plan.operators.iter().any(|it| !it.scripts.jobs.is_empty());
        has_jobs && self.nodes[node].shard != self.nodes[other].shard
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

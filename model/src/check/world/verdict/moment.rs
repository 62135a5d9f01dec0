//! Gives conditions, clients and scripts the facts of a world at one moment.

use crate::check::environment::clients::Servers;
use crate::check::questions::{Condition, Fact, Moment, Question, States, found_number};
use crate::check::world::events::held_replies::Reply;
use crate::check::world::state::{Disk, Label, Life, OperatorPhase, Rest, WorldState};
use crate::check::world::store::contents::Facts;
use crate::check::world::{World, node_id};
use crate::route::RouteTable;
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

impl World {
    /// Returns the questions of the scenario.
    pub fn questions(&self) -> &[Question] {
        &self.questions
    }

    /// Returns whether a condition holds in a state.
    pub fn meets(&self, state: &WorldState, condition: &Condition) -> bool {
        self.is_so(state, condition)
    }

    /// Returns whether a condition holds. Conditions do not read the messages under way.
    pub(crate) fn is_so(&self, s: &Rest, condition: &Condition) -> bool {
        condition.holds(&self.servers(s))
    }

    pub(crate) fn servers<'a>(&'a self, s: &'a Rest) -> impl Servers {
        At { world: self, s }
    }
}

struct At<'a> {
    world: &'a World,
    s: &'a Rest,
}

impl Moment for At<'_> {
    fn value(&self, fact: Fact, of: i64, with: i64) -> i64 {
        match fact {
            Fact::Written => self.s.keys[of as usize].written.into(),
            Fact::SlotOf => self.world.scenario.keys[of as usize].slot.into(),
            Fact::Done => (self.s.operators[of as usize].phase == OperatorPhase::Done).into(),
            Fact::Stopped => (self.s.operators[of as usize].phase == OperatorPhase::Stopped).into(),
            Fact::Gone => (self.s.operators[of as usize].phase == OperatorPhase::Gone).into(),
            _ => self.about_nodes(fact, of, with, |node| self.of_node(fact, node, with as usize)),
        }
    }
}

impl States for At<'_> {
    fn count(&self) -> usize {
        self.world.shape.nodes
    }

    fn state(&self, node: usize) -> &NodeState {
        &self.facts(node).state
    }
}

impl Servers for At<'_> {
    fn answers(&self, node: usize) -> bool {
        self.s.runs(node)
    }

    fn holds_writes(&self, node: usize) -> bool {
        self.world.holds_writes(self.s, node)
    }

    fn holds_ask(&self, node: usize, key: usize) -> bool {
        !self.world.may_reply(self.s, node, Reply::Ask(key))
    }

    fn routes(&self, node: usize) -> &RouteTable {
        &self.facts(node).routes
    }

    fn slot(&self, key: usize) -> Slot {
        Slot::new(self.world.scenario.keys[key].slot)
    }

    fn has(&self, node: usize, key: usize) -> bool {
        self.s.keys[key].memory[node] != Label::None
    }

    fn redirects_to(&self, id: &NodeId) -> Option<usize> {
        (0..self.count()).find(|&node| node_id(node) == *id)
    }

    fn claim(&self, node: usize, slot: Slot) -> Option<Epoch> {
        let facts = self.facts(node);
        (!self.s.nodes[node].life.has_ended() && facts.own >> slot.index() & 1 == 1).then_some(facts.epoch)
    }

    fn has_jobs_between(&self, node: usize, other: usize) -> bool {
        self.world.shape.jobs && self.world.scenario.shard_of(node) != self.world.scenario.shard_of(other)
    }
}

impl At<'_> {
    fn facts(&self, node: usize) -> &Facts {
        self.world.contents.facts(self.s.nodes[node].state)
    }

    fn of_node(&self, fact: Fact, node: usize, with: usize) -> i64 {
        let facts = self.facts(node);
        let life = self.s.nodes[node].life;
        match fact {
            Fact::Up => (life == Life::Up).into(),
            Fact::Paused => (life == Life::Paused).into(),
            Fact::Down => life.has_ended().into(),
            Fact::DiskFull => (self.s.nodes[node].disk != Disk::Free).into(),
            Fact::PausesWrites => facts.writes_paused.into(),
            Fact::Has => self.has(node, with).into(),
            Fact::Copy => self.s.keys[with].memory[node] as i64,
            Fact::Serves => (life == Life::Up && self.serves(node, with)).into(),
            Fact::Get => self.get(node, with),
            _ => 0,
        }
    }

    fn get(&self, node: usize, key: usize) -> i64 {
        self.world.with_cluster(self.s, |cluster| found_number(cluster.get(node, &cluster.keys[key])))
    }
}

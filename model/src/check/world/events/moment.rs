//! Gives conditions, clients and scripts the facts of a world at one moment.

use crate::check::environment::clients::Serving;
use crate::check::questions::{Condition, Fact, Moment, Question, States, found_number};
use crate::check::world::World;
use crate::check::world::events::held_replies::Reply;
use crate::check::world::state::{Disk, Label, Life, OperatorPhase, Rest, WorldState};
use crate::check::world::store::contents::Facts;
use crate::check::world::store::data::Labels;
use crate::route::RouteTable;
use crate::state::NodeState;
use crate::types::id::Epoch;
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

impl Serving<Labels> for World {
    fn holds_writes(&self, s: &Rest, node: usize) -> bool {
        let facts = self.contents.facts(s.nodes[node].state);
        facts.writes_stopped || facts.writes_paused
    }

    fn has_key(&self, s: &Rest, node: usize, key: usize) -> bool {
        s.keys[key].memory[node] != Label::None
    }

    fn is_waking(&self, s: &Rest, node: usize) -> bool {
        s.wakings[node].heard != 0
    }

    fn excuses_lag(&self, _: &Rest) -> bool {
        self.excuses
    }

    fn holds_ask(&self, s: &Rest, node: usize, key: usize) -> bool {
        !self.may_reply(s, node, Reply::Ask(key))
    }

    fn routes(&self, s: &Rest, node: usize) -> &RouteTable {
        &self.contents.facts(s.nodes[node].state).routes
    }

    fn claim(&self, s: &Rest, node: usize, slot: Slot) -> Option<Epoch> {
        let outline = self.contents.outline(s.nodes[node].state);
        (outline.own >> slot.index() & 1 == 1).then_some(outline.epoch)
    }

    fn has_jobs_between(&self, _: &Rest, node: usize, other: usize) -> bool {
        self.shape.jobs && self.scenario.shard_of(node) != self.scenario.shard_of(other)
    }

    fn answers(&self, s: &Rest, node: usize) -> bool {
        s.runs(node)
    }

    fn is_so(&self, s: &Rest, condition: &Condition) -> bool {
        condition.holds(&At { world: self, s })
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
            Fact::Has => self.world.has_key(self.s, node, with).into(),
            Fact::Copy => self.s.keys[with].memory[node] as i64,
            Fact::Serves => (life == Life::Up && self.world.serves(self.s, node, with)).into(),
            Fact::Get => self.get(node, with),
            _ => 0,
        }
    }

    fn get(&self, node: usize, key: usize) -> i64 {
        self.world.with_cluster(self.s, |cluster| found_number(cluster.get(node, &cluster.keys[key])))
    }
}

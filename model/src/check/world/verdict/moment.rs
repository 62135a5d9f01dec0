//! Gives conditions the facts of a world at one moment.

use crate::check::questions::{Condition, Fact, Moment, Question, States, found_number, number};
use crate::check::world::World;
use crate::check::world::state::{Disk, Label, Life, OperatorPhase, Rest, WorldState};
use crate::check::world::store::contents::Facts;
use crate::route::{RequestKind, Route};
use crate::state::NodeState;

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
        condition.holds(&At { world: self, s })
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
            Fact::Epoch => number(facts.epoch.0),
            Fact::Claims => (facts.own >> with & 1) as i64,
            Fact::PausesWrites => facts.writes_paused.into(),
            Fact::Has => (self.s.keys[with].memory[node] != Label::None).into(),
            Fact::Copy => self.s.keys[with].memory[node] as i64,
            Fact::Serves => (life == Life::Up && self.serves(node, with)).into(),
            Fact::Get => self.get(node, with),
            _ => 0,
        }
    }

    fn serves(&self, node: usize, key: usize) -> bool {
        let write = RequestKind { write: true, ..RequestKind::default() };
        !self.world.holds_writes(self.s, node) && self.world.route(self.s, node, key, write) == Route::Serve
    }

    fn get(&self, node: usize, key: usize) -> i64 {
        self.world.with_cluster(self.s, |cluster| found_number(cluster.get(node, &cluster.keys[key])))
    }
}

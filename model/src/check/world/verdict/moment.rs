//! Gives conditions the facts of a world at one moment.

use crate::check::properties::{Copy, Found};
use crate::check::questions::{Condition, Fact, Moment, NULL, Question, STRANGER};
use crate::check::world::World;
use crate::check::world::state::{Disk, Label, Life, OperatorPhase, Rest, WorldState};
use crate::check::world::store::contents::Facts;
use crate::route::{RequestKind, Route};
use crate::types::id::NodeId;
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
            Fact::Sees => match (position(of), position(with)) {
                (Some(of), Some(with)) => (of << 8 | with) as i64,
                _ => NULL,
            },
            Fact::SeenKnown
            | Fact::SeenEpoch
            | Fact::SeenMaster
            | Fact::SeenReplica
            | Fact::SeenReplicaOf
            | Fact::SeenAddress
            | Fact::SeenPfail
            | Fact::SeenFail => self.opinion(fact, of),
            Fact::Written => self.s.keys[of as usize].written.into(),
            Fact::SlotOf => self.world.scenario.keys[of as usize].slot.into(),
            Fact::Done => (self.s.operators[of as usize].phase == OperatorPhase::Done).into(),
            Fact::Stopped => (self.s.operators[of as usize].phase == OperatorPhase::Stopped).into(),
            Fact::Gone => (self.s.operators[of as usize].phase == OperatorPhase::Gone).into(),
            _ => match position(of) {
                Some(node) => self.of_node(fact, node, with as usize),
                None => of_nothing(fact),
            },
        }
    }
}

/// Returns the position of a node, or `None` for `null` and for a node that has left.
fn position(node: i64) -> Option<usize> {
    usize::try_from(node).ok()
}

/// Returns the value of a fact if there is no node.
fn of_nothing(fact: Fact) -> i64 {
    match fact {
        Fact::ReplicaOf | Fact::SeenReplicaOf | Fact::Owner | Fact::Importing | Fact::Migrating => NULL,
        _ => 0,
    }
}

impl At<'_> {
    fn facts(&self, node: usize) -> &Facts {
        self.world.contents.facts(self.s.nodes[node].state)
    }

    /// Returns the node that has this name now. RESET HARD changes the name of a node.
    fn named(&self, id: Option<&NodeId>) -> i64 {
        let Some(id) = id else { return NULL };
        let is_it = |n: &usize| self.facts(*n).state.me() == *id;
        (0..self.world.shape.nodes).find(is_it).map_or(STRANGER, |n| n as i64)
    }

    fn of_node(&self, fact: Fact, node: usize, with: usize) -> i64 {
        let facts = self.facts(node);
        let (state, life) = (&facts.state, self.s.nodes[node].life);
        let slot = || Slot::new(with as u16);
        match fact {
            Fact::Up => (life == Life::Up).into(),
            Fact::Paused => (life == Life::Paused).into(),
            Fact::Down => life.has_ended().into(),
            Fact::DiskFull => (self.s.nodes[node].disk != Disk::Free).into(),
            Fact::Epoch => number(facts.epoch.0),
            Fact::CurrentEpoch => number(state.current_epoch().0),
            Fact::LastVoteEpoch => number(state.last_vote_epoch().0),
            Fact::IsMaster => state.myself().is_master().into(),
            Fact::IsReplica => state.myself().is_replica().into(),
            Fact::ReplicaOf => {
                self.named(state.myself().master.filter(|_| state.myself().is_replica()).as_ref())
            }
            Fact::ClusterOk => state.state_ok().into(),
            Fact::Claims => (facts.own >> with & 1) as i64,
            Fact::Owner => self.named(state.owner(slot()).map(|p| &p.id)),
            Fact::Importing => self.named(state.importing().get(&slot())),
            Fact::Migrating => self.named(state.migrating().get(&slot())),
            Fact::HasJob => state.jobs().iter().any(|job| job.slots.contains(slot())).into(),
            Fact::PausesWrites => facts.writes_paused.into(),
            Fact::Has => (self.s.keys[with].memory[node] != Label::None).into(),
            Fact::Copy => self.s.keys[with].memory[node] as i64,
            Fact::Serves => (life == Life::Up && self.serves(node, with)).into(),
            Fact::Get => self.get(node, with),
            _ => 0,
        }
    }

    fn opinion(&self, fact: Fact, of: i64) -> i64 {
        let Some(both) = position(of) else { return of_nothing(fact) };
        let name = self.facts(both & 0xff).state.me();
        let Some(peer) = self.facts(both >> 8).state.peer(&name) else { return of_nothing(fact) };
        match fact {
            Fact::SeenKnown => 1,
            Fact::SeenEpoch => number(peer.config_epoch.0),
            Fact::SeenMaster => peer.is_master().into(),
            Fact::SeenReplica => peer.is_replica().into(),
            Fact::SeenReplicaOf => self.named(peer.master.filter(|_| peer.is_replica()).as_ref()),
            Fact::SeenAddress => (peer.address == self.facts(both & 0xff).state.myself().address).into(),
            Fact::SeenPfail => peer.is_pfail().into(),
            Fact::SeenFail => peer.is_fail().into(),
            _ => 0,
        }
    }

    fn serves(&self, node: usize, key: usize) -> bool {
        let write = RequestKind { write: true, ..RequestKind::default() };
        !self.world.holds_writes(self.s, node) && self.world.route(self.s, node, key, write) == Route::Serve
    }

    /// Returns the result of a GET as the number of its text in the type `Found` of conditions.
    fn get(&self, node: usize, key: usize) -> i64 {
        self.world.with_cluster(self.s, |cluster| match cluster.get(node, &cluster.keys[key]) {
            Found::Nil => 0,
            Found::Value(Copy::Latest) => 1,
            Found::Value(Copy::Old) => 2,
            Found::Value(Copy::Foreign) => 3,
            Found::Nowhere(_) => 4,
        })
    }
}

fn number(n: u64) -> i64 {
    i64::try_from(n).unwrap_or(i64::MAX)
}

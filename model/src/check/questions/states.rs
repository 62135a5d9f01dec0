//! The facts of conditions that follow from the states of the nodes alone. Worlds and simulations
//! share them.

use super::{Fact, NULL, STRANGER};
use crate::check::properties::{Copy, Found};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// The states of all nodes, by their positions.
pub(crate) trait States {
    fn count(&self) -> usize;

    fn state(&self, node: usize) -> &NodeState;

    /// Returns the value of a fact about a node or about an opinion. `of_shell` answers the facts
    /// about a node that its state does not contain.
    fn about_nodes(&self, fact: Fact, of: i64, with: i64, of_shell: impl FnOnce(usize) -> i64) -> i64 {
        let Some(node) = position(of) else { return of_nothing(fact) };
        let (state, slot) = (|| self.state(node), || Slot::new(with as u16));
        match fact {
            Fact::Sees => position(with).map_or(NULL, |with| (node << 8 | with) as i64),
            Fact::SeenKnown
            | Fact::SeenEpoch
            | Fact::SeenMaster
            | Fact::SeenReplica
            | Fact::SeenReplicaOf
            | Fact::SeenShard
            | Fact::SeenAddress
            | Fact::SeenPfail
            | Fact::SeenFail => self.opinion(fact, node >> 8, node & 0xff),
            Fact::Epoch => number(state().myself().config_epoch.0),
            Fact::Claims => state().myself().slots.contains(slot()).into(),
            Fact::CurrentEpoch => number(state().current_epoch().0),
            Fact::LastVoteEpoch => number(state().last_vote_epoch().0),
            Fact::IsMaster => state().myself().is_master().into(),
            Fact::IsReplica => state().myself().is_replica().into(),
            Fact::ReplicaOf => {
                let me = state().myself();
                self.named(me.master.filter(|_| me.is_replica()).as_ref())
            }
            Fact::Shard => self.opinion(Fact::SeenShard, node, node),
            Fact::ClusterOk => state().state_ok().into(),
            Fact::Owner => self.named(state().owner(slot()).map(|p| &p.id)),
            Fact::Importing => self.named(state().importing().get(&slot())),
            Fact::Migrating => self.named(state().migrating().get(&slot())),
            Fact::HasJob => state().jobs().iter().any(|job| job.slots.contains(slot())).into(),
            Fact::HasMember => {
                let both = state().shard_view().zip(position(with));
                both.is_some_and(|(view, other)| view.names(self.state(other).me())).into()
            }
            _ => of_shell(node),
        }
    }

    /// Returns the node that has this name now. RESET HARD changes the name of a node.
    fn named(&self, id: Option<&NodeId>) -> i64 {
        let Some(id) = id else { return NULL };
        (0..self.count()).find(|n| self.state(*n).me() == *id).map_or(STRANGER, |n| n as i64)
    }

    /// Returns what the node `by` has recorded about another node.
    fn opinion(&self, fact: Fact, by: usize, about: usize) -> i64 {
        let Some(peer) = self.state(by).peer(&self.state(about).me()) else { return of_nothing(fact) };
        match fact {
            Fact::SeenKnown => 1,
            Fact::SeenEpoch => number(peer.config_epoch.0),
            Fact::SeenMaster => peer.is_master().into(),
            Fact::SeenReplica => peer.is_replica().into(),
            Fact::SeenReplicaOf => self.named(peer.master.filter(|_| peer.is_replica()).as_ref()),
            Fact::SeenAddress => (peer.address == self.state(about).myself().address).into(),
            Fact::SeenShard => {
                // The number of an id is its first place in the records of all nodes.
                let (id, nodes) =
                    (self.state(by).shard_of(&peer.id), || (0..self.count()).map(|n| self.state(n)));
                let records = nodes().flat_map(|by| nodes().map(move |about| by.shard_of(&about.me())));
                1 + records.take_while(|other| *other != id).count() as i64
            }
            Fact::SeenPfail => peer.is_pfail().into(),
            Fact::SeenFail => peer.is_fail().into(),
            _ => 0,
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
        Fact::Sees
        | Fact::ReplicaOf
        | Fact::SeenReplicaOf
        | Fact::Owner
        | Fact::Importing
        | Fact::Migrating => NULL,
        _ => 0,
    }
}

/// Returns an epoch as a value of a condition.
fn number(n: u64) -> i64 {
    i64::try_from(n).unwrap_or(i64::MAX)
}

/// Returns the result of a GET as the number of its text in the type `Found` of conditions.
pub(crate) fn found_number(found: Found) -> i64 {
    match found {
        Found::Nil => 0,
        Found::Value(Copy::Latest) => 1,
        Found::Value(Copy::Old) => 2,
        Found::Value(Copy::Foreign) => 3,
        Found::Nowhere(_) => 4,
    }
}

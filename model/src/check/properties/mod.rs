//! The named properties. Each is one function that judges a whole cluster, or one step of one node.
//!
//! The properties do not depend on the world of the checker. The checker, a simulator or the
//! auditor of traces builds a [`Cluster`] or a [`NodeStep`] and calls them. A violation is returned
//! as a sentence.

mod liveness;
pub(crate) mod promises;
mod safety;
pub(crate) mod sides;
mod steps;

use std::collections::BTreeSet;

use crate::config::Config;
use crate::effect::Effects;
use crate::input::Input;
use crate::route::{RequestKind, Route, RouteTable};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

pub(crate) use liveness::{
    l1_slot_owned, l2_views_converge, l3_epochs_distinct, l4_failover_completes, l5_migration_clears,
    l6_fail_clears, l7_forgotten_stays_out,
};
pub(crate) use safety::{
    s1_epoch_owner_unique, s6_acked_key_reachable, s7_key_on_one_side, s8_no_resurrection, s11_role_sanity,
    s12_shard_one_primary, s13_no_foreign_merge, s14_multi_key_atomic,
};
pub use steps::{s4_epoch_monotone, s5_applies, s5_fail_quorum, s9_no_stale_owner_serve};
pub(crate) use steps::{s10_delete_only_if_handed_over, s15_promise_kept};

/// A cluster at one moment.
#[derive(Clone, Debug)]
pub struct Cluster<'a> {
    /// The nodes of the cluster. The caller chooses the order.
    pub nodes: Vec<NodeView<'a>>,
    /// The keys whose copies are followed.
    pub keys: Vec<KeyView>,
    /// The nodes that are down for good. L1 excuses the slots that they own.
    pub dead: Vec<NodeId>,
    /// Nodes that operators have removed from every table, or will remove (L7).
    pub forgotten: Vec<NodeId>,
}

/// One node of a cluster.
#[derive(Clone, Debug)]
pub struct NodeView<'a> {
    /// The name of the node in messages for people.
    pub name: &'a str,
    /// The cluster that the node should belong to (S13). If there is only one, the name may be
    /// empty.
    pub cluster: &'a str,
    /// The shard that the node belonged to at the start (S12).
    pub shard: &'a str,
    /// The state of the node. If the node is down, it is the last state before that.
    pub state: &'a NodeState,
    /// The table with which the node routes requests.
    pub routes: &'a RouteTable,
    /// Whether the node runs.
    pub live: bool,
}

/// A key: what clients were told of it, and which nodes have copies.
#[derive(Clone, Debug)]
pub struct KeyView {
    /// The name of the key in messages for people.
    pub name: String,
    /// The slot of the key.
    pub slot: Slot,
    /// Whether the last acknowledged change was a write, not a deletion. Only changes count that a
    /// legitimate node acknowledged (see [`Cluster::legitimate`]).
    pub written: bool,
    /// The copy at each node, in the order of [`Cluster::nodes`].
    pub copies: Vec<Option<Copy>>,
}

/// How current a copy of a key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Copy {
    /// The last acknowledged value.
    Latest,
    /// An earlier value, or a value that has been deleted since.
    Old,
    /// A value that was written at a node that was not legitimate for the slot.
    Foreign,
}

/// One step of one node.
#[derive(Clone, Debug)]
pub struct NodeStep<'a> {
    /// The name of the node in messages for people.
    pub name: &'a str,
    /// The configuration of the node.
    pub config: &'a Config,
    /// The state before the step.
    pub before: &'a NodeState,
    /// The input that the node handled, or `None` for a restart from disk.
    pub input: Option<&'a Input>,
    /// The state after the step.
    pub after: &'a NodeState,
    /// The effects that the step returned.
    pub effects: &'a Effects,
}

/// A sentence that says what is wrong, or `None` if the property holds.
pub type Violation = Option<String>;

/// The result of a GET that follows redirections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// The GET found a copy.
    Value(Copy),
    /// The last node answered that the key does not exist.
    Nil,
    /// The GET found no answer: it was refused, met a node that is down, or was redirected without
    /// end.
    Nowhere(Route),
}

/// Returns the position of the node that owns a slot. Of all masters that claim the slot for
/// themselves, it is the one with the greatest config epoch. What nodes think of each other does
/// not count.
fn owner_among<'a>(states: impl Iterator<Item = &'a NodeState>, slot: Slot) -> Option<usize> {
    let claims =
        |s: &NodeState| s.myself().is_master() && s.owner(slot).is_some_and(|owner| owner.id == s.me());
    let claimers = states.enumerate().filter(|(_, s)| claims(s));
    claimers.max_by_key(|(_, s)| (s.myself().config_epoch, s.me())).map(|(position, _)| position)
}

/// Returns the masters that may vote: those that own a slot.
pub fn voters_among<'a>(states: impl Iterator<Item = &'a NodeState> + Clone) -> BTreeSet<NodeId> {
    let slots = states.clone().next().map_or(0, NodeState::slot_count);
    let owners = (0..slots).filter_map(|slot| owner_among(states.clone(), Slot::new(slot)));
    owners.filter_map(|position| states.clone().nth(position)).map(NodeState::me).collect()
}

impl Cluster<'_> {
    /// Returns the position of the node with this name in the protocol.
    pub(crate) fn position(&self, id: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|n| n.state.me() == *id)
    }

    /// Returns only the nodes of one cluster, with their copies of keys.
    pub(crate) fn only(&self, cluster: &str) -> Self {
        let here = |i: &usize| self.nodes[*i].cluster == cluster;
        let keys = self.keys.iter().map(|key| {
            let copies = (0..self.nodes.len()).filter(here).map(|i| key.copies[i]).collect();
            KeyView { copies, ..key.clone() }
        });
        let nodes: Vec<NodeView<'_>> = self.nodes.iter().filter(|n| n.cluster == cluster).cloned().collect();
        Self { keys: keys.collect(), nodes, dead: self.dead.clone(), forgotten: self.forgotten.clone() }
    }

    /// Returns the nodes that run.
    pub fn live(&self) -> impl Iterator<Item = &NodeView<'_>> {
        self.nodes.iter().filter(|n| n.live)
    }

    /// Returns the position of the legitimate node for a slot. Of all running nodes that claim the
    /// slot for themselves, it is the one with the greatest config epoch. If two have the same
    /// epoch, it is the one with the greater name: the other node will take a new epoch.
    pub fn legitimate(&self, slot: Slot) -> Option<usize> {
        let claims = |n: &NodeView<'_>| n.live && n.state.owner(slot).is_some_and(|p| p.id == n.state.me());
        let rank = |i: &usize| (self.nodes[*i].state.myself().config_epoch, self.nodes[*i].state.me());
        (0..self.nodes.len()).filter(|&i| claims(&self.nodes[i])).max_by_key(rank)
    }

    /// Returns the position of the node that owns a slot, whether the node runs or not: see
    /// `owner_among`.
    pub fn owner(&self, slot: Slot) -> Option<usize> {
        owner_among(self.nodes.iter().map(|n| n.state), slot)
    }

    /// Returns the masters that may vote: those that own a slot, whether they run or not.
    pub fn voters(&self) -> BTreeSet<NodeId> {
        voters_among(self.nodes.iter().map(|n| n.state))
    }

    /// Returns whether more than half of the masters that may vote run.
    pub(crate) fn has_majority(&self) -> bool {
        let voters = self.voters();
        2 * self.live().filter(|n| voters.contains(&n.state.me())).count() > voters.len()
    }

    /// Returns what a GET of a key finds if its first request goes to the node at position `start`.
    pub fn get(&self, start: usize, key: &KeyView) -> Found {
        let (mut at, mut asking) = (start, false);
        let mut last = Route::Down;
        for _ in 0..=2 * self.nodes.len() {
            if !self.nodes[at].live {
                return Found::Nowhere(last);
            }
            let kind = RequestKind { asking, ..RequestKind::default() };
            let exists = |_: &()| key.copies[at].is_some();
            last = self.nodes[at].routes.route(kind, [()], |()| key.slot, exists);
            match last {
                Route::Serve => return key.copies[at].map_or(Found::Nil, Found::Value),
                Route::Moved(_, to) | Route::Ask(_, to) => {
                    let Some(next) = self.position(&to) else { return Found::Nowhere(last) };
                    (at, asking) = (next, matches!(last, Route::Ask(..)));
                }
                _ => return Found::Nowhere(last),
            }
        }
        Found::Nowhere(last)
    }
}

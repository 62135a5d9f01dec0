//! What a node knows of other linearizable shards. The [splits](crate::split) name a shard, and not its nodes.

use super::commands::TAKEOVERS;
use crate::state::{NodeState, Peer};
use crate::types::id::NodeId;
use crate::vocabulary::view::View;

impl NodeState {
    fn latest_view(&self, shard: u64) -> Option<&View> {
        Some(&self.views.as_ref()?.records.get(&shard)?.view)
    }

    /// Returns the name of the linearizable shard whose master this node is.
    pub fn led_shard(&self) -> Option<u64> {
        let view = self.shard_view().filter(|view| self.is_master() && self.leads_view() && !view.is_last);
        view.map(|view| view.stamp.shard)
    }

    /// Returns the name of the linearizable shard of a node, which need not be a member.
    pub fn linearizable_shard_of(&self, node: NodeId) -> Option<u64> {
        // My view of a shard that the node has left may still name it.
        let led = self.views.as_ref()?.live().find(|view| view.master.node == node);
        let named = || self.view_of(node).or_else(|| self.view_of(self.peer(&node)?.master?));
        led.or_else(named).map(|view| view.stamp.shard)
    }

    /// Returns the master in the latest view that this node knows of a shard.
    pub fn master_of_shard(&self, shard: u64) -> Option<NodeId> {
        self.latest_view(shard).map(|view| view.master.node)
    }

    /// Returns the members of that view which my table has.
    pub(crate) fn known_members(&self, shard: u64) -> Vec<NodeId> {
        let members = self.latest_view(shard).into_iter().flat_map(View::members);
        members.map(|member| member.node).filter(|id| self.peer(id).is_some()).collect()
    }

    /// Returns the other linearizable shards of which my table has a member.
    pub(crate) fn other_shards(&self) -> Vec<u64> {
        let Some(views) = &self.views else { return Vec::new() };
        let others = views.live().map(|view| view.stamp.shard).filter(|shard| Some(*shard) != views.shard);
        others.filter(|shard| !self.known_members(*shard).is_empty()).collect()
    }

    /// Whether a shard has taken its last view.
    pub(crate) fn has_ended(&self, shard: u64) -> bool {
        self.latest_view(shard).is_some_and(|view| view.is_last)
    }

    /// Returns the shards of which FORGET has removed each node. A node that is no member in my view of a shard may be
    /// one in a later view, so each node that is left must be known to be elsewhere.
    pub(crate) fn forgotten_shards(&self, is_foreign: &dyn Fn(&NodeId) -> bool) -> Vec<u64> {
        let is_outside = |shard: u64, peer: &Peer| match self.status_of(&peer.id) {
            Some(status) => status.knows.iter().all(|stamp| stamp.shard != shard),
            None => {
                peer.id == self.me || self.linearizable_shard_of(peer.id).is_some() || is_foreign(&peer.id)
            }
        };
        let shards = self.views.iter().flat_map(|views| views.live()).map(|view| view.stamp.shard);
        let without_members = shards.filter(|shard| self.known_members(*shard).is_empty());
        without_members.filter(|shard| self.peers.iter().all(|peer| is_outside(*shard, peer))).collect()
    }

    /// Returns a number that rises with each TAKEOVER of a shard.
    pub(crate) fn takeovers_of(&self, shard: u64) -> u64 {
        self.latest_view(shard).map_or(0, |view| view.stamp.number >> TAKEOVERS)
    }

    /// Whether I know the shard of each node in my table, or that it has no views. A node that
    /// `is_foreign` runs another server.
    pub(crate) fn has_heard_of_all_shards(&self, is_foreign: &dyn Fn(&NodeId) -> bool) -> bool {
        let is_settled = |peer: &Peer| {
            peer.id == self.me
                || self.linearizable_shard_of(peer.id).is_some()
                || self.has_told_shard(&peer.id)
                || peer.is_fail() && peer.slot_count == 0
                || !peer.in_handshake() && is_foreign(&peer.id)
        };
        self.peers.iter().all(is_settled)
    }

    /// Whether a node has sent its status, and I have the views that this names.
    pub(super) fn has_told_shard(&self, node: &NodeId) -> bool {
        let is_known = |stamp: &super::Stamp| stamp.number == 0 || self.latest_view(stamp.shard).is_some();
        self.status_of(node).is_some_and(|status| status.knows.iter().all(is_known))
    }

    /// Returns the one without views, if only one of a peer and me has them.
    pub(super) fn lacks_view_beside(&self, peer: NodeId) -> Option<NodeId> {
        match (self.shard_view(), self.view_of(peer)) {
            (Some(_), None) => Some(peer),
            (None, Some(_)) => Some(self.me),
            _ => None,
        }
    }
}

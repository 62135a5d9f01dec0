//! Shard ids: which nodes a node takes for one shard. Redis since 7.2 and Valkey use them to tell a
//! failover from a move to another shard.

use std::collections::BTreeMap;

use crate::rules::Rules;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::shard_id::ShardId;

impl NodeState {
    /// Returns the shard id that I have recorded for a node. It has a meaning only under
    /// [`Rules::shard_ids`].
    pub fn shard_of(&self, node: &NodeId) -> ShardId {
        self.shards.get(node).copied().unwrap_or(ShardId::first(*node, self.me))
    }

    pub(crate) fn in_same_shard(&self, a: &NodeId, b: &NodeId) -> bool {
        self.shard_of(a) == self.shard_of(b)
    }

    /// Records a shard id, and returns whether it is new.
    pub(crate) fn set_shard(&mut self, node: &NodeId, shard: ShardId) -> bool {
        let before = self.shard_of(node);
        if shard == ShardId::first(*node, self.me) {
            self.shards.remove(node);
        } else {
            self.shards.insert(*node, shard);
        }
        before != shard
    }

    /// Moves this node to a shard of its own.
    pub(crate) fn draw_shard_id(&mut self) {
        self.shard_draws = self.shard_draws.saturating_add(1);
        let me = self.me;
        self.set_shard(&me, ShardId { number: self.shard_draws, ..ShardId::first(me, me) });
    }

    /// Gives this node its shard id after CLUSTER RESET. A new name brings a new id.
    pub(crate) fn reset_shard_id(&mut self, hard: bool, rules: &Rules) {
        if hard {
            (self.shards, self.shard_draws) = (BTreeMap::new(), 0);
        } else if rules.shard_ids && rules.soft_reset_leaves_shard {
            self.draw_shard_id();
        }
    }

    /// Records the shard id of a node. If that node is my master, I take the id too.
    ///
    /// - **Source**: none, it is `updateShardId` of Redis 7.2 and Valkey
    /// - **Switches**: `shard_ids`, `replicas_have_masters_shard_id`, `shard_id_reaches_all_replicas`,
    ///   `soft_reset_leaves_shard`
    /// - **Worlds**: `upgrade-failover`, `valkey-failover`, `redis8-epoch-goes-back`
    pub(crate) fn update_shard_id(&mut self, node: &NodeId, shard: ShardId, rules: &Rules) {
        let Some(peer) = self.peer(node).filter(|_| rules.shard_ids) else { return };
        let to_all = rules.shard_id_reaches_all_replicas;
        let master = if to_all { peer.master } else { peer.is_replica().then(|| self.top_master(node)) };
        if rules.replicas_have_masters_shard_id && master.is_some_and(|id| self.shard_of(&id) != shard) {
            return;
        }
        let is_new = self.set_shard(node, shard);
        if is_new {
            self.save();
        }
        let takes_it = |id: NodeId| if to_all { is_new && master.is_none() } else { id == self.me };
        let replicas = self.peers.iter().filter(|p| p.master == Some(*node) && takes_it(p.id));
        for replica in replicas.map(|p| p.id).collect::<Vec<_>>() {
            if self.set_shard(&replica, shard) {
                self.save_fsync();
            }
        }
    }

    /// Returns the master at the top of a chain of replicas. In a circle it returns the node itself.
    pub(crate) fn top_master(&self, node: &NodeId) -> NodeId {
        let chain = core::iter::successors(Some(*node), |id| self.peer(id)?.master);
        chain
            .take(self.peers.len())
            .find(|id| self.peer(id).is_none_or(|p| p.master.is_none()))
            .unwrap_or(*node)
    }

    /// Gives each replica the shard id of its master, as a server does when it reads its nodes.conf.
    #[cfg(feature = "check")]
    pub(crate) fn give_replicas_their_masters_shard(&mut self) {
        for id in self.peers.iter().map(|p| p.id).collect::<Vec<_>>() {
            self.set_shard(&id, self.shard_of(&self.top_master(&id)));
        }
    }
}

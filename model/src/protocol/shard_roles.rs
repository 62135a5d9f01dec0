//! Changes of roles as Redis since 7.4 and Valkey read them: a master that follows a node of its own
//! shard has been replaced by that node.

use crate::effect::{Effect, To};
use crate::input::Dice;
use crate::message::{Header, Heartbeat};
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

/// What it means that a master reports that it is a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demotion {
    /// It has left its shard, or the rules know no shards.
    Leaves,
    /// It stays in its shard. Its slots have been dealt with.
    Stays,
    /// The packet is old, and nothing more of it is read.
    Stale,
}

impl NodeState {
    /// Handles that a master reports that it follows a node of its own shard. That node becomes a
    /// master, gets the slots, and gets the config epoch in the header. Redis does not test whether
    /// this epoch is lower than the recorded one, even if the node is the receiver itself.
    ///
    /// - **Source**: none, it is a part of `clusterProcessPacket` of Redis 7.4 and Valkey 8.0
    /// - **Switches**: `demotion_is_failover`, `demotion_moves_slots`, `demotion_ends_replication`,
    ///   `stale_demotions_are_dropped`
    /// - **Worlds**: `redis8-epoch-goes-back`, `redis8-replica-circle`, `redis8-half-promoted`,
    ///   `valkey-demotion-dropped`, `valkey-failover`
    pub(crate) fn demotion(&mut self, sender: usize, header: &Header, cx: &mut StepContext<'_>) -> Demotion {
        let (rules, old) = (&cx.config.rules, self.peers[sender].id);
        let in_shard = |id: &NodeId| rules.demotion_is_failover && *id != old && self.in_same_shard(id, &old);
        let Some(heir) = header.master.filter(in_shard).and_then(|id| self.index(&id)) else {
            return Demotion::Leaves;
        };
        let is_newer = |i: usize| self.shown_epoch(&self.peers[i]) > header.config_epoch;
        if rules.stale_demotions_are_dropped && (is_newer(sender) || is_newer(heir)) {
            return Demotion::Stale;
        }
        if is_newer(sender) || rules.stale_demotions_are_dropped && !self.peers[heir].is_replica() {
            return Demotion::Stays;
        }
        let new = self.peers[heir].id;
        if rules.demotion_moves_slots {
            for slot in self.peers[sender].slots.iter().collect::<Vec<Slot>>() {
                self.del_slot(slot, cx);
                self.bind(slot, heir);
            }
            if rules.open_slots_follow_shards {
                self.redirect_open_slots(&old, new);
            }
        }
        self.message_promotes(heir, cx);
        self.peer_at(heir).config_epoch = header.config_epoch;
        Demotion::Stays
    }

    /// Records that a node is a master, because a heartbeat says so. That node may be this one.
    pub(crate) fn message_promotes(&mut self, node: usize, cx: &mut StepContext<'_>) {
        if node == self.my_index() && !self.is_master() && cx.config.rules.demotion_ends_replication {
            cx.out.push(Effect::Replicate(None));
        }
        self.set_node_as_master(node);
    }

    /// Follows my master's master, when I hear that any node follows another master than before.
    /// The replica closes its open slots.
    ///
    /// - **Source**: none, it is a part of `clusterProcessPacket` of Valkey 8.0
    /// - **Switches**: `role_changes_move_replicas`
    /// - **Worlds**: `replicate-empty-chain`, `valkey-failover`, `valkey-circle`
    pub(crate) fn leave_sub_replica(&mut self, cx: &mut StepContext<'_>) {
        let above = self.myself().master.and_then(|id| self.peer(&id)?.master);
        if let Some(above) = above.filter(|id| cx.config.rules.role_changes_move_replicas && *id != self.me) {
            self.turn_to(above, cx);
        }
    }

    /// Whether a master without slots has replaced the master of my shard, which has no slots either.
    /// The config epochs decide that.
    ///
    /// - **Source**: none, it is a part of `clusterUpdateSlotsConfigWith` of Valkey 8.0
    /// - **Switches**: `shard_follows_its_master`
    /// - **Worlds**: `failover-empty-target`, `valkey-empty-shard`
    pub(crate) fn leads_my_empty_shard(&self, master: &NodeId, epoch: Epoch) -> bool {
        let me = self.myself();
        me.master != Some(*master) && self.shown_epoch(me) < epoch && self.in_same_shard(master, &me.id)
    }

    /// Sends one PONG to all nodes at the end of a step in which I have taken a config epoch without
    /// a vote, or have begun to follow another master. The effects of the step begin at `start`.
    ///
    /// - **Source**: none, it is a part of `clusterBeforeSleep` of Redis 8.4 and Valkey 8.1
    /// - **Switches**: `changes_are_announced`
    /// - **Worlds**: `valkey-failover`, `redis8-epoch-goes-back`
    pub(crate) fn announce_changes(&mut self, start: usize, cx: &mut StepContext<'_>) {
        if !core::mem::take(&mut self.scratch.has_news) || !cx.config.rules.changes_are_announced {
            return;
        }
        let now = self.header(cx.config);
        let announces = |effect: &Effect| {
            matches!(effect, Effect::Send { to: To::Outbound(_), message } if message.is_heartbeat(Heartbeat::Pong)
                && (message.header.master, message.header.config_epoch) == (now.master, now.config_epoch))
        };
        if !cx.out.0[start..].iter().any(announces) {
            self.broadcast_pong(Dice::Least, cx);
        }
    }
}

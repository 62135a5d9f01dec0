//! Replicas whose master is a replica too, in a shard without slots. No claim to a slot ever
//! corrects their roles, as it does in other shards.
//!
//! Both rules end a replication, and one makes other nodes copy an empty node. **So they apply only
//! where no data can be lost**: this node has no key, and each slot has an owner that claims it and
//! is none of the nodes that this one follows. An old heartbeat that shows a master as a replica
//! takes the owner from its slots, so it does not meet this condition.

use crate::effect::Effect;
use crate::protocol::step::StepContext;
use crate::state::{NO_OWNER, NodeState, Peer};

impl NodeState {
    /// Follows the master at the end of a chain of replicas, if that master has no slots. Without
    /// this rule a hardened replica follows only one that has slots. The rule applies to a node
    /// without keys, if each slot has an owner outside the chain.
    ///
    /// - **Source**: none, Valkey follows its master's master without these conditions
    /// - **Switches**: `empty_chains_shorten`
    /// - **Worlds**: `replicate-empty-chain`, `hardened-empty-chain`
    pub(crate) fn shorten_empty_chain(&mut self, cx: &mut StepContext<'_>) {
        if !cx.config.rules.empty_chains_shorten {
            return;
        }
        let end = self.empty_chain(cx).and_then(|chain| chain.last().copied());
        if let Some(master) = end.filter(|end| end.is_master()).map(|end| end.id) {
            self.turn_to(master, cx);
        }
    }

    /// Makes this node a master without slots, if it is in a circle of replicas and all others in
    /// the circle announce the offset 0. If its own offset is 0 too, the smallest name decides. The
    /// rule applies to a node without keys, if each slot has an owner outside the circle.
    ///
    /// - **Source**: none, Redis and Valkey have no such rule
    /// - **Switches**: `empty_circles_break`
    /// - **Worlds**: `replicate-circle`, `hardened-circle`, `hardened-circle-with-data`
    pub(crate) fn break_empty_circle(&mut self, cx: &mut StepContext<'_>) {
        if !cx.config.rules.empty_circles_break {
            return;
        }
        let me = self.myself();
        let gives_way = |p: &&Peer| p.offset == 0 && (me.offset > 0 || me.id < p.id);
        let leads = |chain: Vec<&Peer>| {
            chain.last().is_some_and(|end| end.master == Some(me.id)) && chain.iter().all(gives_way)
        };
        if !self.empty_chain(cx).is_some_and(leads) {
            return;
        }
        // Peers have recorded the epoch in my headers for me, and accept no smaller one.
        let announced = self.shown_epoch(me).max(me.config_epoch);
        self.promises_epoch();
        self.myself_mut().config_epoch = announced;
        if core::mem::take(&mut self.has_left_master) {
            self.rise_above_former_master();
        }
        self.set_node_as_master(self.my_index());
        cx.out.push(Effect::Replicate(None));
        self.end_manual_failover(cx);
        self.end_election(cx);
        self.save_fsync();
    }

    /// Returns my master, its master, and so on, if my master is a replica and no data is at stake.
    /// The list ends with a master, or with a replica whose master is unknown or has come before.
    fn empty_chain(&self, cx: &StepContext<'_>) -> Option<Vec<&Peer>> {
        let master_of = |p: &Peer| self.peer(&p.master.filter(|_| p.is_replica())?);
        let mut chain = vec![master_of(self.myself()).filter(|master| master.is_replica())?];
        if self.shard_view().is_some()
            || cx.keys.total_keys() > 0
            || self.owners.contains(&NO_OWNER)
            || !self.not_claiming.is_empty()
        {
            return None;
        }
        while let Some(next) = chain.last().and_then(|last| master_of(last))
            && next.id != self.me
            && chain.iter().all(|p| p.id != next.id)
        {
            chain.push(next);
        }
        chain.iter().all(|p| p.slot_count == 0 && !p.is_pfail() && !p.is_fail()).then_some(chain)
    }
}

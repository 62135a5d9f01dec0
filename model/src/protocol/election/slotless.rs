//! The failover of a master without slots. Such a master has keys while its first slots move to it.
//!
//! Other nodes usually learn of a failover from the claim of the winner. Here the winner claims
//! nothing, and a replica that was reset looks the same. Valkey tells the two apart by shard ids. A
//! hardened winner sets the flag `meet` in its headers instead, which other servers do not read there.

use std::collections::BTreeSet;

use crate::message::Header;
use crate::protocol::step::StepContext;
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::address::Flags;
use crate::types::id::NodeId;

impl Flags {
    /// In the header of a master: it has replaced a master without slots.
    pub(crate) const REPLACED_SLOTLESS: Self = Self::MEET;
}

impl NodeState {
    /// Whether I may replace my master, as far as its slots and its role are concerned. After an old
    /// heartbeat a master can seem to be a replica, or to have left its slots.
    ///
    /// - **Source**: `clusterHandleSlaveFailover` (7.0:3575)
    /// - **Switches**: `slotless_masters_are_replaced`, `slotless_claims_are_checked`
    /// - **Worlds**: `failover-empty-target`, `hardened-empty-target`, `valkey-unknown-slots`
    pub(super) fn is_replaceable(&self, master: &Peer, rules: &Rules) -> bool {
        let is_empty = || master.is_master() && self.former_owners.values().all(|id| *id != master.id);
        master.slot_count > 0
            || rules.slotless_masters_are_replaced && (!rules.slotless_claims_are_checked || is_empty())
    }

    /// Whether I refuse my vote because the candidate claims no slot, although its master has slots or
    /// is no master. The winner would leave these slots to a dead node that has no replica any more.
    ///
    /// - **Source**: none, Valkey votes for such a candidate
    /// - **Switches**: `slotless_claims_are_checked`
    /// - **Worlds**: `valkey-unknown-slots`, `hardened-unknown-slots`
    pub(super) fn doubts_slotless_claim(&self, candidate: &NodeId, header: &Header, rules: &Rules) -> bool {
        let master = self.peer(candidate).and_then(|p| self.peer(&p.master?));
        let has_slots = |p: &Peer| p.slots.iter_beyond(&self.not_claiming).next().is_some();
        rules.slotless_claims_are_checked
            && header.slots.is_empty()
            && master.is_some_and(|master| !master.is_master() || has_slots(master))
    }

    /// Handles a heartbeat of a node that was a replica of `followed` until this step. If it has replaced
    /// that master, and the master has no slots, migrations to the master go to the sender from now on.
    /// The master and its other replicas follow the sender.
    ///
    /// - **Source**: none, Valkey has such rules for the nodes of one shard id
    /// - **Switches**: `slotless_shards_follow`
    /// - **Worlds**: `hardened-empty-target`, `hardened-empty-target-returns`, `hardened-empty-reset`,
    ///   `failover-empty-target`
    pub(crate) fn follow_slotless_failover(
        &mut self,
        sender: NodeId,
        followed: Option<NodeId>,
        header: &Header,
        cx: &mut StepContext<'_>,
    ) {
        let has_won = header.master.is_none() && header.flags.any(Flags::REPLACED_SLOTLESS);
        // An old heartbeat can hide that the node for which I have stopped my writes is my replica.
        let followed = followed.or(self.successor().filter(|id| *id == sender).map(|_| self.me));
        // A stale heartbeat can be from before the two nodes have changed places again. An old master that
        // has followed the sender already can have its epoch: as recorded here, or by `break_empty_circle`.
        let is_older = |p: &Peer| p.config_epoch <= header.config_epoch && (p.id != self.me || p.is_master());
        let is_replaced = |id: &NodeId| self.peer(id).is_some_and(|p| p.slot_count == 0 && is_older(p));
        let replaced =
            followed.filter(|id| cx.config.rules.slotless_shards_follow && has_won && is_replaced(id));
        let Some(replaced) = replaced else { return };
        self.migrate_to_replacement(&BTreeSet::from([replaced]), sender);
        if replaced == self.me || self.myself().master == Some(replaced) {
            self.turn_to(sender, cx);
        }
    }

    /// Stops announcing that I have replaced a master without slots, once I am a replica or was reset.
    pub(crate) fn forget_slotless_failover(&mut self) {
        self.replaced_slotless = self.replaced_slotless && self.is_master() && self.peers.len() > 1;
    }
}

//! Epochs that a node takes without a vote.

use crate::config::Config;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::command::{Command, SetSlot};

impl NodeState {
    /// Returns the masters whose epochs this node must know before it executes a command. The shell
    /// sends each a PING, and holds the command until each has answered it, has left this list, or
    /// is silent (`PeerClock::is_silent`).
    ///
    /// SETSLOT NODE takes an epoch above those that this node knows. A claim of any earlier owner can
    /// still be under way, and with a greater epoch it would make this node delete the slot's keys.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `new_owners_ask_epochs`
    /// - **Worlds**: `migration-ring`, `hardened-ring`, `hardened-round-trip`, `hardened-reopened`
    pub fn masters_to_ask_before(&self, command: &Command, rules: &Rules) -> Vec<NodeId> {
        let Command::SetSlot { slots, action: SetSlot::Node(Ok(owner)) } = command else { return Vec::new() };
        let gets_slots = *owner == self.me && self.is_master() && self.new_slots(slots).next().is_some();
        if !rules.new_owners_ask_epochs || !gets_slots {
            return Vec::new();
        }
        let can_answer =
            |peer: &Peer| !(peer.is_pfail() || peer.is_fail() || peer.no_address() || peer.in_handshake());
        let masters = self.peers.iter().filter(|peer| peer.is_master() && peer.id != self.me);
        masters.filter(|peer| can_answer(peer)).map(|peer| peer.id).collect()
    }

    /// The greatest epoch that this node knows: its current epoch, or the config epoch of a node.
    pub(crate) fn max_epoch(&self) -> Epoch {
        self.peers.iter().map(|p| p.config_epoch).fold(self.current_epoch, Epoch::max)
    }

    /// Takes a new config epoch unless mine is already the greatest. Returns whether it did.
    ///
    /// - **Source**: `clusterBumpConfigEpochWithoutConsensus` (7.0:1324)
    /// - **Worlds**: `migration-equal-epochs`, `failover-takeover`
    /// - **Seeded faults**: `BumpToSameEpoch` (S9)
    pub(crate) fn bump_epoch(&mut self, config: &Config) -> bool {
        let own = self.myself().config_epoch;
        if own != Epoch::ZERO && own == self.max_epoch() {
            return false;
        }
        if mutation!(config, BumpToSameEpoch) {
            let max = self.max_epoch();
            self.myself_mut().config_epoch = max;
            self.save_fsync();
            return true;
        }
        self.take_next_epoch()
    }

    /// Takes a new config epoch if one of these nodes has the same one as I. The caller knows that
    /// none of them has a greater one.
    pub(crate) fn rise_above(&mut self, rivals: &[Option<NodeId>]) {
        let own = self.myself().config_epoch;
        let others = rivals.iter().flatten().filter(|id| **id != self.me);
        if others.filter_map(|id| self.peer(id)).any(|p| p.config_epoch == own) {
            self.take_next_epoch();
        }
    }

    /// Takes a new config epoch, because I was a replica and am a master without slots. My headers
    /// had the epoch of my master, and peers have recorded it for me. They accept no smaller one.
    pub(crate) fn rise_above_former_master(&mut self) {
        self.current_epoch = self.max_epoch();
        self.take_next_epoch();
    }

    /// Of two masters with equal config epochs, the one with the smaller name takes a new epoch. It
    /// is saved with fsync, and not broadcast.
    ///
    /// - **Source**: `clusterHandleConfigEpochCollision` (7.0:1389)
    /// - **Worlds**: `gossip-collision`, `gossip-collision-2`, `failover-equal-takeover`
    /// - **Seeded faults**: `NoCollisionResolution` (L3)
    pub(crate) fn resolve_collision(&mut self, sender: usize, cx: &mut StepContext<'_>) {
        let (me, other) = (self.myself(), &self.peers[sender]);
        let collide = me.config_epoch == other.config_epoch && me.is_master() && other.is_master();
        if self.is_replaced_by(&other.id, cx) {
            return;
        }
        if collide && other.id > me.id && !mutation!(cx.config, NoCollisionResolution) {
            self.take_next_epoch();
        }
    }

    /// Raises the current epoch, and makes it my config epoch. Returns `false` if there is no
    /// greater epoch, or if a hand-over needs my epoch to stay.
    pub(crate) fn take_next_epoch(&mut self) -> bool {
        if self.keeps_epoch() {
            return false;
        }
        // An UPDATE of a peer that lies can raise my config epoch above the current epoch. Redis
        // would lower the config epoch again here.
        let Some(next) = self.current_epoch.max(self.myself().config_epoch).next() else { return false };
        self.promises_epoch();
        self.current_epoch = next;
        self.myself_mut().config_epoch = next;
        self.scratch.has_news = true;
        self.save_fsync();
        true
    }
}

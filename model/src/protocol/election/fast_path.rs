//! Valkey's ranks of candidates, and the election without a delay for the best one.

use crate::message::Header;
use crate::rules::Rules;
use crate::state::{ManualFailover, NodeState, Peer};
use crate::types::address::Flags;
use crate::types::id::NodeId;

impl Flags {
    /// In a header of Valkey 9.1: the sender has marked its master FAIL.
    pub(crate) const MASTER_FAILED: Self = Self(8192);
}

impl NodeState {
    /// Whether this replica asks for votes without a delay, and tells the voters not to check that its
    /// master is FAIL. It must have data, and no replica may rank before it. No failed shard may rank
    /// before its own, and all replicas of its master must have announced that they marked a master
    /// FAIL. A node never takes this announcement back while it runs.
    ///
    /// - **Source**: none, `myselfIsBestRankedReplica` in Valkey 9.1
    /// - **Switches**: `best_replica_asks_at_once`, `names_break_ties`
    /// - **Worlds**: `valkey-late-fail`, `valkey-two-replicas`
    pub(crate) fn is_best_candidate(&self, rules: &Rules) -> bool {
        let me = self.myself();
        let Some(master) = me.master.filter(|_| me.is_replica() && rules.best_replica_asks_at_once) else {
            return false;
        };
        let has_data = me.offset > 0 || self.scratch.has_no_offsets && !self.outdated;
        let has_noticed = |id: NodeId| self.saw_master_fail.contains(&id);
        self.manual == ManualFailover::None
            && has_data
            && has_noticed(self.me)
            && self.siblings(&master).all(|p| has_noticed(p.id))
            && self.rank(&master, rules) == 0
            && !self.peers.iter().any(|p| self.is_failed_shard_ahead(p))
    }

    /// Whether a peer is a failed master whose replicas ask for votes before those of my shard. Valkey
    /// stops counting a master that has been FAIL for ten node timeouts, and the model does not.
    fn is_failed_shard_ahead(&self, peer: &Peer) -> bool {
        peer.is_fail()
            && peer.is_voting()
            && self.has_replica(&peer.id)
            && self.shard_of(&peer.id) < self.shard_of(&self.me)
    }

    /// Notes that I have marked a node FAIL. If it is my master, my headers say so from now on.
    pub(crate) fn note_failed_master(&mut self, failed: &NodeId, rules: &Rules) {
        let me = self.myself();
        if rules.best_replica_asks_at_once && me.is_replica() && me.master == Some(*failed) {
            self.saw_master_fail.insert(self.me);
        }
    }

    /// Whether a header says something else about the master of its sender than I have recorded.
    pub(crate) fn has_news_of_failed_master(&self, sender: &NodeId, header: &Header, rules: &Rules) -> bool {
        rules.best_replica_asks_at_once
            && header.flags.any(Flags::MASTER_FAILED) != self.saw_master_fail.contains(sender)
    }

    /// Records whether the sender of a message has marked its master FAIL.
    pub(crate) fn read_failed_master(&mut self, sender: &NodeId, header: &Header, rules: &Rules) {
        if self.has_news_of_failed_master(sender, header, rules) && !self.saw_master_fail.remove(sender) {
            self.saw_master_fail.insert(*sender);
        }
    }
}

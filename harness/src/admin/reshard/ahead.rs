//! Asks several masters at the same time. See [`Peer::ask_ahead`](crate::admin::client::Peer::ask_ahead).

use slotproof_model::NodeId;

use super::Operator;

/// The request that shows the epochs of a node.
pub(super) const EPOCHS: [&str; 2] = ["CLUSTER", "INFO"];

impl Operator {
    /// Sends requests ahead to a master.
    pub(super) fn ask_ahead(&mut self, master: &NodeId, requests: &[Vec<&str>]) {
        self.masters.get_mut(master).into_iter().for_each(|peer| peer.ask_ahead(requests));
    }

    /// Keeps all later calls from taking a reply to an earlier request.
    pub(super) fn forget_ahead(&mut self) {
        self.forget_ahead_but(&[]);
    }

    /// Like [`Self::forget_ahead`], and keeps the replies to one request.
    pub(super) fn forget_ahead_but(&mut self, kept: &[&str]) {
        self.guard.next_slot_asked = None;
        let peers = self.masters.values_mut().chain(self.guard.watched.values_mut());
        peers.for_each(|peer| peer.forget_ahead_but(kept));
    }
}

//! Time stamps about other nodes, by name. The core does not contain them, but it says when one has
//! to change.

use std::collections::{BTreeMap, HashMap};

pub(crate) use slotproof_model::pace::Millis;
use slotproof_model::pace::PeerClock;
use slotproof_model::{NodeId, Slot, Stamps};

/// The stamps of all peers.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    pub(crate) peers: HashMap<NodeId, PeerClock>,
}

impl Clocks {
    pub(crate) fn of(&self, id: &NodeId) -> PeerClock {
        self.peers.get(id).copied().unwrap_or_default()
    }

    pub(crate) fn at(&mut self, id: NodeId) -> &mut PeerClock {
        self.peers.entry(id).or_default()
    }
}

/// The time stamps for CLUSTER NODES and nodes.conf.
pub(crate) struct Shown<'a> {
    pub(crate) clocks: &'a Clocks,
    pub(crate) connected: &'a dyn Fn(&NodeId) -> bool,
    /// The slots that are split without a mark.
    pub(crate) imports: BTreeMap<Slot, NodeId>,
}

impl Stamps for Shown<'_> {
    fn ping_sent_ms(&self, id: &NodeId) -> u64 {
        self.clocks.of(id).ping_sent
    }

    fn pong_received_ms(&self, id: &NodeId) -> u64 {
        self.clocks.of(id).pong_received
    }

    fn connected(&self, id: &NodeId) -> bool {
        (self.connected)(id)
    }

    fn unmarked_imports(&self) -> BTreeMap<Slot, NodeId> {
        self.imports.clone()
    }
}

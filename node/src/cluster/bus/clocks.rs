//! Time stamps about other nodes, by name. The core does not contain them, but it says when one has
//! to change.

use std::collections::HashMap;

use slotproof_model::{GossipEntry, NodeId, Stamps};

/// Milliseconds of a clock that never goes back, and that agreed with the wall clock when the
/// process started.
pub(crate) type Millis = u64;

/// The time stamps of a peer. 0 means never.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeerClock {
    /// When the ping was sent whose pong has not arrived yet. 0 if there is none.
    pub(crate) ping_sent: Millis,
    /// When its last pong arrived here, or at another node that reported it.
    pub(crate) pong_received: Millis,
    /// When the last message from it arrived.
    pub(crate) data_received: Millis,
    /// When it was marked FAIL.
    pub(crate) failed: Millis,
    /// When this node last finished importing a slot from it.
    pub(crate) took_over: Millis,
    /// Since when it has answered without a connection of its own, or when it was last invited.
    pub(crate) one_sided: Millis,
}

impl PeerClock {
    /// Begins the wait for a pong, unless an earlier one is still awaited.
    pub(crate) fn await_pong(&mut self, now: Millis) {
        if self.ping_sent == 0 {
            self.ping_sent = now;
        }
    }
}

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

    /// Whether a pong that another node reports is news. It is if this node awaits no pong itself,
    /// if the reported one is newer, and if it is at most 500 ms in the future (cluster.c
    /// `clusterProcessGossipSection`).
    pub(crate) fn pong_is_news(&self, entry: &GossipEntry, now: Millis) -> bool {
        let mine = self.of(&entry.node);
        let theirs = u64::from(entry.pong_received) * 1000;
        mine.ping_sent == 0 && theirs > mine.pong_received && theirs <= now + 500
    }
}

/// The time stamps for CLUSTER NODES and nodes.conf.
pub(crate) struct Shown<'a> {
    pub(crate) clocks: &'a Clocks,
    pub(crate) connected: &'a dyn Fn(&NodeId) -> bool,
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
}

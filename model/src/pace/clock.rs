//! The time stamps that a shell keeps about one peer, and the answers that the core needs of them.

use super::Millis;
use crate::effect::Stamp;
use crate::input::{Delay, Receipt};
use crate::message::GossipEntry;

/// The time stamps of a peer. 0 means never.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct PeerClock {
    /// When the ping was sent whose pong has not arrived yet. 0 if there is none.
    pub ping_sent: Millis,
    /// When its last pong arrived here, or at another node that reported it.
    pub pong_received: Millis,
    /// When the last message from it arrived.
    pub data_received: Millis,
    /// When it was marked FAIL.
    pub failed: Millis,
    /// When this node last finished importing a slot from it.
    pub took_over: Millis,
    /// Since when it has answered without a connection of its own, or when it was last invited.
    pub one_sided: Millis,
}

impl PeerClock {
    /// The stamps of a peer that was never heard or pinged.
    #[cfg(feature = "check")]
    pub(crate) const NEVER: Self =
        Self { ping_sent: 0, pong_received: 0, data_received: 0, failed: 0, took_over: 0, one_sided: 0 };

    /// Begins the wait for a pong, unless an earlier one is still awaited.
    pub fn await_pong(&mut self, now: Millis) {
        if self.ping_sent == 0 {
            self.ping_sent = now;
        }
    }

    /// Executes [`Effect::Stamp`](crate::Effect::Stamp).
    #[inline]
    pub fn stamp(&mut self, stamp: Stamp, now: Millis) {
        match stamp {
            Stamp::PongReceived => (self.pong_received, self.ping_sent) = (now, 0),
            Stamp::PongAdopted(seconds) => self.pong_received = u64::from(seconds) * 1000,
            Stamp::Failed => self.failed = now,
            Stamp::TookOver => self.took_over = now,
        }
    }

    /// Writes the time stamps into a gossip entry about the peer.
    #[inline]
    pub fn fill_in(&self, entry: &mut GossipEntry) {
        let seconds = |ms: Millis| u32::try_from(ms / 1000).unwrap_or(u32::MAX);
        (entry.ping_sent, entry.pong_received) = (seconds(self.ping_sent), seconds(self.pong_received));
    }

    /// Whether a pong that another node reports is news. It is if this node awaits no pong itself,
    /// if the reported one is newer, and if it is at most 500 ms in the future (cluster.c
    /// `clusterProcessGossipSection`).
    #[inline]
    pub fn pong_is_news(&self, entry: &GossipEntry, now: Millis) -> bool {
        let theirs = u64::from(entry.pong_received) * 1000;
        self.ping_sent == 0 && theirs > self.pong_received && theirs <= now + 500
    }

    /// Returns [`Receipt::fail_expired`].
    pub fn fail_expired(&self, now: Millis, node_timeout: Millis) -> bool {
        now.saturating_sub(self.failed) > node_timeout.saturating_mul(2)
    }

    /// Returns [`Receipt::import_is_old`]. `master` has the stamps of the peer's master: if a replica
    /// has replaced its master, an import from that master counts as one from the replica.
    pub fn import_is_old(&self, master: &Self, now: Millis, node_timeout: Millis) -> bool {
        now.saturating_sub(self.took_over.max(master.took_over)) > node_timeout
    }

    /// Whether the peer answers, as [`Receipt::name_is_in_use`] asks.
    pub fn answers(&self, now: Millis, node_timeout: Millis) -> bool {
        self.ping_sent == 0 || now.saturating_sub(self.ping_sent) < Receipt::answer_millis(node_timeout)
    }

    /// Whether a PING to the peer has been unanswered for the node timeout. Its other messages may
    /// still arrive, so it need not be suspected.
    pub fn is_silent(&self, now: Millis, node_timeout: Millis) -> bool {
        self.ping_sent != 0 && now.saturating_sub(self.ping_sent) > node_timeout
    }

    /// Notes whether the peer answers without a connection of its own to this node. Returns `true`
    /// each time that this has lasted for the time of a handshake.
    pub fn watch_one_sided(&mut self, is_one_sided: bool, now: Millis, node_timeout: Millis) -> bool {
        let has_begun = is_one_sided && self.one_sided != 0;
        let is_over = has_begun && now.saturating_sub(self.one_sided) > Delay::Handshake.millis(node_timeout);
        if is_over || !has_begun {
            self.one_sided = if is_one_sided { now } else { 0 };
        }
        is_over
    }
}

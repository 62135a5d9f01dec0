//! Peers that I know, and that do not know me.
//!
//! Valkey sends such a peer a MEET, which the peer has to accept. But the sender cannot know why the
//! peer does not know it: an operator may have removed the sender. So this node sends an
//! *invitation*, and **the receiver decides**. An invitation is a PING whose only gossip entry has
//! the name of the receiver and the flag `meet`. Other servers answer it like any PING.

use crate::effect::{Effect, To};
use crate::input::Dice;
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::protocol::step::StepContext;
use crate::rules::Rules;
use crate::state::NodeState;
use crate::types::address::{Address, Flags};
use crate::types::id::NodeId;

/// The greatest number of expired handshakes that a node remembers.
const MAX_EXPIRED: usize = 64;

impl Rules {
    /// Whether a node invites a peer that answers and does not connect to it. The shell then fires
    /// [`Timer::HandshakeExpires`](crate::Timer::HandshakeExpires) for such a peer.
    pub const fn sends_invitations(&self) -> bool {
        self.reset_nodes_rejoin || self.expired_handshakes_resume || self.one_sided_peers_get_meet
    }
}

/// Returns the node that a heartbeat invites, if it is an invitation.
pub(crate) fn invited(kind: Heartbeat, gossip: &[GossipEntry]) -> Option<NodeId> {
    let [entry] = gossip else { return None };
    (kind == Heartbeat::Ping && entry.flags == Flags::MEET).then_some(entry.node)
}

/// Whether a message is an invitation.
#[cfg(feature = "check")]
pub(crate) fn is_invitation(message: &Message) -> bool {
    matches!(&message.body, Body::Heartbeat { kind, gossip, .. } if invited(*kind, gossip).is_some())
}

/// Returns the part of an address at which a handshake connects.
fn bus_of(address: &Address) -> (Box<str>, u16) {
    (address.ip.clone(), address.cport)
}

impl NodeState {
    /// Handles that a peer has not completed the handshake in time. A placeholder is removed, and
    /// its address is remembered. A peer with a name has not connected to me, so it gets an
    /// invitation: a PING whose only gossip entry has its name and the flag `meet`. Valkey sends it a
    /// MEET, unless it suspects the peer.
    ///
    /// - **Source**: `clusterCron` (7.0:4032)
    /// - **Switches**: `reset_nodes_rejoin`, `expired_handshakes_resume`, `one_sided_peers_get_meet`
    /// - **Worlds**: `gossip-handshake-expires`, `hardened-handshake-expires`, `gossip-reset-replica`,
    ///   `hardened-reset-replica`, `valkey-forgotten-returns`
    pub(crate) fn handshake_expires(&mut self, id: &NodeId, cx: &mut StepContext<'_>) {
        let Some(peer) = self.peer(id).filter(|p| p.id != self.me && !p.no_address()) else { return };
        if peer.in_handshake() {
            let bus = bus_of(&peer.address);
            self.remove_peer(id, cx.out);
            // Another handshake with this address may still run, or may have succeeded. An operator
            // may even have removed that node since.
            let is_known = self.peers.iter().any(|p| bus_of(&p.address) == bus);
            if cx.config.rules.expired_handshakes_resume && !is_known && self.blacklist.is_empty() {
                if self.expired_handshakes.len() == MAX_EXPIRED {
                    self.expired_handshakes.pop_first();
                }
                self.expired_handshakes.insert(bus);
            }
        } else if cx.config.rules.one_sided_peers_get_meet {
            if !peer.is_pfail() && !peer.is_fail() {
                let message = self.heartbeat(Heartbeat::Meet, Some(*id), Dice::Least, cx.config);
                cx.out.push(Effect::Send { to: To::Outbound(*id), message });
            }
        } else if cx.config.rules.sends_invitations() {
            let gossip = self.gossip_entry(id).map(|entry| GossipEntry { flags: Flags::MEET, ..entry });
            let (gossip, hostname) = (gossip.into_iter().collect(), cx.config.hostname.clone());
            let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip, hostname };
            let message = Box::new(Message { header: self.header(cx.config), body });
            cx.out.push(Effect::Send { to: To::Outbound(*id), message });
        }
    }

    /// Whether I take the invitation of an unknown node for a MEET. I do so if my handshake with its
    /// address has expired. I also do so if it is a master with slots, and I am as after CLUSTER
    /// RESET: without peers, slots and keys. A node that has forgotten the sender is in neither case,
    /// so a removed node cannot invite itself back. A former replica joins with a new config epoch.
    ///
    /// - **Source**: none, Valkey repeats MEET, which cannot be refused
    /// - **Switches**: `reset_nodes_rejoin`, `expired_handshakes_resume`
    /// - **Worlds**: `gossip-reset-replica`, `hardened-reset-replica`, `gossip-handshake-expires`,
    ///   `hardened-handshake-expires`, `hardened-removed`
    pub(crate) fn accepts_invitation(
        &mut self,
        header: &Header,
        from: &Address,
        cx: &StepContext<'_>,
    ) -> bool {
        let is_alone = self.peers.len() == 1 && self.former_owners.is_empty();
        let is_reset = || is_alone && self.myself().slot_count == 0 && cx.keys.total_keys() == 0;
        let has_slots = header.master.is_none() && !header.slots.is_empty();
        let rejoins = cx.config.rules.reset_nodes_rejoin && has_slots && is_reset();
        let accepts = !self.blacklist.contains(&header.sender)
            && (self.expired_handshakes.remove(&bus_of(from)) || rejoins);
        // A former master keeps its epoch. Peers may still record slots for it, which a new epoch
        // would take from their next owner.
        if accepts && rejoins && core::mem::take(&mut self.has_left_master) {
            self.rise_above_former_master();
        }
        accepts
    }
}

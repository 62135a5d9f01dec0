//! What a node sends, without the fields that no receiver reads. So equal messages are stored once.

use super::inputs::ALL_DATA;
use super::names::{by_ip, placeholder_number, position_of};
use crate::check::world::store::contents::Contents;
use crate::effect::To;
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::protocol::extensions::Extensions;
use crate::protocol::invitation::is_invitation;
use crate::protocol::publish::LIGHT_HEADER;
use crate::state::NodeState;
use crate::types::address::Flags;
use crate::types::slot::SlotSet;

/// A message that a step sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    Message {
        to: u8,
        id: u32,
    },
    HandshakeRequest {
        to: u8,
        id: u32,
        placeholder: u8,
    },
    Answer {
        to: u8,
        id: u32,
        placeholder: u8,
    },
    /// A PONG that answers no PING. It travels on the sender's own connection.
    Pong {
        to: u8,
        header: u32,
    },
}

/// The header and the gossip of a heartbeat, without the fields that no receiver reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct HeaderContent {
    pub(crate) header: Header,
    /// Gossip entries of which each heartbeat contains one or none.
    pub(crate) picks: Vec<GossipEntry>,
    /// Gossip entries that each heartbeat contains: those of PFAIL nodes.
    pub(crate) always: Vec<GossipEntry>,
    pub(crate) extensions: Extensions,
}

impl Contents {
    pub(super) fn sent(
        &self,
        node: &NodeState,
        to: To,
        message: &Message,
        asked_by: Option<(u8, u8)>,
    ) -> Option<Sent> {
        if let (To::Outbound(id), Body::Heartbeat { kind: Heartbeat::Pong, .. }) = (to, &message.body) {
            let content = self.header_content(node, message.header.clone());
            return Some(Sent::Pong { to: position_of(&id)?, header: self.headers.id(content) });
        }
        let beat = matches!(message.body, Body::Heartbeat { .. });
        let is_meet = message.is_heartbeat(Heartbeat::Meet);
        let (whole, mut message) = (&message.header, message.clone());
        message.header.flags = Flags(message.header.flags.0 & Flags::MASTER.with(Flags::REPLICA).0);
        message.header.state_ok = false;
        // A replica reads the offset of its paused master from any message. With the offset 0 it would
        // replace the master before it has read its stream.
        if message.header.paused && !self.streams {
            message.header.offset = ALL_DATA;
        }
        if !beat {
            // Of the header of other messages, receivers read only the epochs; of a request for
            // votes, also the slots.
            if !matches!(message.body, Body::AuthRequest) {
                message.header.slots = SlotSet::new(node.slot_count());
            }
            let is_published = matches!(message.body, Body::Publish { .. });
            message.header.flags =
                Flags::NONE.set(LIGHT_HEADER, is_published && whole.flags.any(LIGHT_HEADER));
        }
        message.header.flags =
            message.header.flags.set(Flags::MASTER_FAILED, whole.flags.any(Flags::MASTER_FAILED));
        if node.own_rule.is_some() {
            // An own rule may read any field.
            message.header = whole.clone();
        }
        match to {
            To::SameLink => {
                let (to, placeholder) = asked_by?;
                Some(Sent::Answer { to, id: self.messages.id(message), placeholder })
            }
            To::Outbound(id) => match (placeholder_number(&id), position_of(&id)) {
                (Some(placeholder), _) => {
                    let to = by_ip(&node.peer(&id)?.address)?;
                    Some(Sent::HandshakeRequest { to, id: self.messages.id(message), placeholder })
                }
                (None, Some(to)) if !beat || is_meet || is_invitation(&message) => {
                    Some(Sent::Message { to, id: self.messages.id(message) })
                }
                _ => None,
            },
        }
    }

    /// Returns what a heartbeat of this node with this header can carry.
    pub(crate) fn header_content(&self, state: &NodeState, mut header: Header) -> HeaderContent {
        let rules = &self.configs[position_of(&state.me()).map_or(0, usize::from)].rules;
        let candidates = state.gossip_candidates(rules).filter(|_| self.gossip);
        if state.own_rule.is_none() {
            let of_failovers = Flags::NOFAILOVER.with(Flags::MASTER_FAILED).with(Flags::REPLACED_SLOTLESS);
            header.flags = Flags(header.flags.0 & Flags::MASTER.with(Flags::REPLICA).with(of_failovers).0);
            header.state_ok = false;
        }
        header.offset = match (self.streams, header.paused) {
            (false, true) => ALL_DATA,
            // No node reads the offset of a master that has not stopped its writes.
            (true, is_paused) if is_paused || header.master.is_some() => header.offset,
            _ => 0,
        };
        HeaderContent {
            header,
            picks: candidates.filter_map(|id| state.gossip_entry(&id)).collect(),
            always: state.gossip_pfail(rules).collect(),
            // A world has one header for all receivers, so only a node without peers knows none of them.
            extensions: state.extensions(state.peers().len() > 1, rules),
        }
    }
}

//! Sends messages that clients publish on to other nodes.
//!
//! - **Source**: `clusterPropagatePublish` (7.0:3262)
//! - **Switches**: `publish_has_light_header`
//! - **Worlds**: `migration-new-epoch`, `hardened-new-epoch`, `valkey-failover`

use crate::effect::{Effect, To};
use crate::message::{Body, Message};
use crate::protocol::step::StepContext;
use crate::rules::Rules;
use crate::state::NodeState;
use crate::types::address::Flags;

/// The flag with which Valkey says that it reads and writes light headers.
pub(crate) const LIGHT_HEADER: Flags = Flags(2048);

/// Whether a message travels with a light header, which has no epochs. That is so for a published
/// message if both its sender and its receiver have the rule.
pub(crate) fn is_light(message: &Message, receiver: &Rules) -> bool {
    receiver.publish_has_light_header
        && message.header.flags.any(LIGHT_HEADER)
        && matches!(message.body, Body::Publish { .. })
}

impl NodeState {
    /// Sends a message of PUBLISH to every node, except myself and nodes in handshake.
    pub(crate) fn publish(&mut self, channel: &[u8], message: &[u8], cx: &mut StepContext<'_>) {
        let body = Body::Publish { sharded: false, channel: channel.into(), message: message.into() };
        self.broadcast(body, cx);
    }

    /// Sends a message of SPUBLISH to the other nodes of my shard: a master and its replicas.
    pub(crate) fn publish_to_shard(&self, channel: &[u8], message: &[u8], cx: &mut StepContext<'_>) {
        let myself = self.myself();
        let master = myself.master.filter(|_| myself.is_replica()).unwrap_or(myself.id);
        let header = self.header(cx.config);
        let in_shard = |id, of| id == master || of == Some(master);
        for p in self.peers() {
            if p.id != myself.id && in_shard(p.id, p.master.filter(|_| p.is_replica())) {
                let body = Body::Publish { sharded: true, channel: channel.into(), message: message.into() };
                let message = Box::new(Message { header: header.clone(), body });
                cx.out.push(Effect::Send { to: To::Outbound(p.id), message });
            }
        }
    }
}

//! Stops a move key by key whose source was replaced and has not heard of that (H93).
//!
//! Such a master lacks the writes of its successor. If the move ended, the target would serve the
//! old keys, and the successor would delete the new ones.

use core::fmt;

use crate::protocol::command::{Command, SetSlot};
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

/// What the source of a MIGRATE tells the target: it owns the slot of the keys at a config epoch.
/// `Display` writes it as the name of a connection, which other servers accept and ignore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceClaim {
    pub(crate) node: NodeId,
    pub(crate) epoch: Epoch,
}

const PREFIX: &str = "slotproof-source:";

impl SourceClaim {
    /// Reads the name of a connection. Returns `None` if that is no claim.
    pub fn parse(name: &[u8]) -> Option<Self> {
        let (node, epoch) = str::from_utf8(name.strip_prefix(PREFIX.as_bytes())?).ok()?.split_once(':')?;
        Some(Self { node: NodeId::parse(node.as_bytes()).ok()?, epoch: Epoch(epoch.parse().ok()?) })
    }
}

impl fmt::Display for SourceClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}:{}", self.node, self.epoch)
    }
}

impl NodeState {
    /// Returns what a MIGRATE of keys of this slot tells its target. A node that does not own the
    /// slot claims nothing, so a repair can move stray keys.
    pub fn source_claim(&self, slot: Slot, rules: &Rules) -> Option<SourceClaim> {
        let me = self.myself();
        (rules.replaced_sources_are_refused && me.slots.contains(slot))
            .then_some(SourceClaim { node: me.id, epoch: me.config_epoch })
    }

    /// Returns the error for a migrated key whose source was replaced: the source has no slot left
    /// here, and another node claims this slot at a greater epoch.
    ///
    /// A source that has just got the slot passes, because it has the greater epoch. So does an
    /// unknown source, which may belong to another cluster.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `replaced_sources_are_refused`
    /// - **Worlds**: `hardened-replaced-source`
    pub fn refusal_of_claim(&self, claim: SourceClaim, slot: Slot, rules: &Rules) -> Option<&'static str> {
        let is_replaced = rules.replaced_sources_are_refused
            && self.peer(&claim.node)?.slot_count == 0
            && self.owner(slot)?.config_epoch > claim.epoch
            && !self.unclaimed(slot);
        is_replaced.then_some("ERR The source was replaced: another node owns the slot at a greater epoch")
    }

    /// Returns the replicas that this master must hear before it executes a command. The shell
    /// holds the command as for [`Self::masters_to_ask_before`]. `has_stream` says whether a replica
    /// reads the stream of this node, which ends at its promotion.
    ///
    /// A replaced master may have no key of the slot. Then no MIGRATE reaches the target, and only
    /// a refusal of SETSLOT MIGRATING stops the move.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `sources_ask_replicas`
    /// - **Worlds**: `hardened-replaced-empty-source`
    pub fn replicas_to_ask_before(
        &self,
        command: &Command,
        rules: &Rules,
        has_stream: impl Fn(&Peer) -> bool,
    ) -> Vec<NodeId> {
        let opens = matches!(command, Command::SetSlot { action: SetSlot::Migrating(Ok(_)), .. });
        if !rules.sources_ask_replicas || !opens || !self.is_master() {
            return Vec::new();
        }
        let replicas = self.peers.iter().filter(|peer| peer.master == Some(self.me));
        replicas.filter(|peer| peer.can_answer() && !has_stream(peer)).map(|peer| peer.id).collect()
    }
}

//! Stops a move key by key whose source was replaced and has not heard of that (H93).
//!
//! Such a master lacks the writes of its successor. If the move ended, the target would serve the
//! old keys, and the successor would delete the new ones.

use core::fmt;

use crate::rules::Rules;
use crate::state::NodeState;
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

    /// Returns whether a replica has to confirm the keys of a slot before MIGRATE sends some of them, and
    /// before GETKEYSINSLOT says that none is left. These requests wait as `Subject::Departure`.
    ///
    /// A script gives the slot away after that answer. A replica that knows of the move, and has no key
    /// either, gets none if it takes over. One that has taken over already confirms nothing.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `departures_reach_replicas`
    /// - **Worlds**: `hardened-replaced-empty-source`, `hardened-unreplicated-key`
    pub fn confirms_departures(&self, slot: Slot, rules: &Rules) -> bool {
        let is_mine = self.owner_index(slot) == Some(self.my_index()) && self.shard_view().is_none();
        rules.departures_reach_replicas && is_mine && self.is_master() && self.migrating.contains_key(&slot)
    }

    /// Returns why a GETKEYSINSLOT that finds no key is refused, if this node was replaced while it
    /// migrated the slot. Until it `has_stream` from its successor, it does not know which keys are left.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `departures_reach_replicas`
    /// - **Worlds**: `hardened-demoted-source`
    pub fn refusal_of_empty_list(&self, slot: Slot, has_stream: bool) -> Option<&'static str> {
        (self.left_open.contains(&slot) && !has_stream)
            .then_some("This node was replaced during the move, and does not know which keys are left")
    }

    /// Notes the migrations that go on at `master`, before this node follows it.
    pub(super) fn leave_slots_open(&mut self, master: &NodeId, rules: &Rules) {
        if rules.departures_reach_replicas && self.is_master() {
            let goes_on = |(slot, target): &(&Slot, &NodeId)| {
                *target != master && self.owner(**slot).is_some_and(|owner| owner.id == *master)
            };
            self.left_open = self.migrating.iter().filter(goes_on).map(|(slot, _)| *slot).collect();
        }
    }
}

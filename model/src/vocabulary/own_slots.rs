//! The report of a master about its slots. `protocol/own_slots.rs` has its rules and its text.

use std::collections::BTreeMap;

use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

/// The slots of a master, as it sees them itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct OwnSlots {
    /// The master.
    pub node: NodeId,
    /// Its config epoch.
    pub config_epoch: Epoch,
    /// The slots that it owns.
    pub slots: SlotSet,
    /// The slots that it gives away, each with its target.
    pub migrating: BTreeMap<Slot, NodeId>,
    /// The slots that it imports, each with its source. The source is the master itself if it is
    /// about to take the slot ([`crate::NodeState::own_slots_before`]).
    pub importing: BTreeMap<Slot, NodeId>,
    /// Its replicas that announce more data than it has written, each with that offset.
    pub false_offsets: BTreeMap<NodeId, u64>,
}

//! The calls about views between nodes, and what a member wants or waits for.

use super::job::JobName;
use super::view::{Stamp, View};
use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

/// What a leader wants of the next view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Plan {
    /// The members that leave.
    pub drops: Vec<NodeId>,
    /// The replicas that become members if they catch up.
    pub adds: Vec<NodeId>,
    /// Whether the shard returns to the ordinary rules.
    pub is_last: bool,
}

/// Why a member asks the others to go on without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Resignation {
    /// It is a master that has restarted. If it dropped its replicas, its next crash would stop the shard.
    Restarted,
    /// It is a master that cannot write its files in time.
    Files,
    /// It shuts down, or is about to give its copy up.
    Leaves,
}

/// What waits until a new mark has passed the gate, which shows that the node is still the master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Ticket {
    /// The terms of a hand-over, which all members have then.
    Terms(JobName),
    /// A greater config epoch, because another node claims its slots.
    Outbid,
}

/// What a node tells each peer with its heartbeats, and after each change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Status {
    /// Whether it has the setting.
    pub(crate) is_wanted: bool,
    /// The view of its shard, if it resigns, or has lost the copy that this view names.
    pub(crate) resigns: Option<Stamp>,
    /// Whether it is a member of that view.
    pub(crate) has_copy: bool,
    /// The latest views that it knows of its own shard and of the receiver's. The number 0 stands for none.
    pub(crate) knows: Vec<Stamp>,
}

/// A message about views. It travels on the cluster bus ([`Call::body`]).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are named like what they are")]
pub enum Call {
    /// With `asks` the sender wants the status of the receiver.
    Status { status: Status, asks: bool },
    /// This view is chosen.
    Chosen(Box<View>),
    /// A member asks the voters of a view for the promise to vote in no earlier ballot.
    Prepare { view: Box<View>, ballot: u64 },
    /// The promise, with the last proposal that the voter has accepted.
    Promise { of: Stamp, ballot: u64, accepted: Option<(u64, Box<View>)> },
    /// A member proposes the next view.
    Accept { view: Box<View>, ballot: u64, next: Box<View> },
    /// The vote for a proposal.
    Accepted { of: Stamp, ballot: u64 },
    /// The voter has promised this later ballot.
    Refused { of: Stamp, ballot: u64 },
    /// A master wants a first view for its slots.
    Founds { shard: u64, slots: SlotSet },
    /// The sender takes these slots in no election any more.
    Consents(u64),
    /// That shard will never have a view.
    Withdrawn(u64),
    /// A node of this shard is about to take it over, and asks what the receiver knows.
    AskOwners(u64),
    /// The latest view that the sender knows of that shard, and the slots that other shards may have.
    Owners { of: Stamp, elsewhere: SlotSet },
    /// The sender asks how far the data of the receiver goes.
    AskReach,
    /// The answer.
    Reach(Report),
    /// The sender has no views, and an operator moves a slot between it and the receiver.
    Moves,
    /// The sender is about to be reset, so it will vote no more. That holds until its next status.
    Resets,
}

/// How far the data of a node goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The latest view that it knows of its shard.
    pub(crate) of: Stamp,
    /// Absent if it is no member of that view, or if its files do not say how far they go.
    pub(crate) reach: Option<Progress>,
    /// Whether it has restarted, and compares too.
    pub(crate) has_restarted: bool,
    /// Present if it agrees that no member of that view is left, and that the shard accepts the loss.
    pub(crate) offer: Option<Offer>,
}

/// The data with which a node could go on after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Offer {
    pub(crate) copy: u64,
    pub(crate) has_keys: bool,
    pub(crate) reach: Option<Progress>,
}

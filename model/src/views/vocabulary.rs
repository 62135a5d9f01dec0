//! The inputs and effects of views, and the calls between nodes.

use super::compare::Report;
use super::view::{Member, Stamp, View};
use crate::migration::JobName;
use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

/// One thing that has happened to the views of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Input {
    /// `cluster-linearizable` has this value.
    Wanted(bool),
    /// The node has loaded its files, and made them durable. Only [`Self::Loaded`] comes before this.
    Started(super::Files),
    /// The append-only file has all data, and this new name beside it.
    Named(u64),
    /// What the node confirms survives only while this boot id lasts. With `None` all that it has confirmed
    /// is durable. The id 0 matches nothing.
    Boot(Option<u32>),
    /// A dump is about to replace the data. It may once the copy has no name.
    DumpArrives,
    /// A call has arrived on the bus.
    Called(NodeId, Call),
    /// It is time to repeat calls, and to go on with a first view. The value is random.
    Tend(u64),
    /// The node is to lead a ballot. The stream has this offset.
    Stand(Plan, i64),
    /// A copy that the ballot is to add has confirmed the stream up to this offset.
    CaughtUp(Member, i64),
    /// The ballot goes on without the copies that have not caught up.
    Impatient,
    /// The node wants to be no member any more, or has no such reason now.
    Resigns(Option<Resignation>),
    /// An operator has sent TAKEOVER, which waits for what the other nodes know. With `false` it has gone.
    AsksForOwners(bool),
    /// The answer to [`Effect::AwaitGate`].
    Passed(Ticket),
    /// What the start has found at the end of the append-only file.
    Loaded {
        /// How far the file goes, if it says that.
        reach: Option<Progress>,
        /// Whether it has ended in the middle of a write.
        is_cut: bool,
    },
    /// A peer has asked how far the data goes. It goes up to here.
    Reaches(Progress),
}

impl Input {
    /// Returns the input that takes this one back, if it lasts only while somebody waits for its result.
    pub fn withdrawal(&self) -> Option<Self> {
        match self {
            Self::Resigns(Some(Resignation::Leaves)) => Some(Self::Resigns(None)),
            Self::AsksForOwners(true) => Some(Self::AsksForOwners(false)),
            _ => None,
        }
    }
}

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

/// One thing that the shell has to do for views.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Send a call to a peer on the bus. It may be lost, repeated or late.
    Call(NodeId, Call),
    /// Write a mark behind all earlier effects, and give [`Input::Passed`] when it has passed the gate.
    AwaitGate(Ticket),
    /// Write a line to the log.
    Log(Box<str>),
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
}

//! What can happen to the views of linearizable shards.

use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::vocabulary::view::Member;
use crate::vocabulary::view_call::{Call, Plan, Resignation, Ticket};

/// One thing that has happened to the views of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Input {
    /// `cluster-linearizable` is `yes` or `no`.
    Wanted(bool),
    /// The node has loaded its files, and made them durable. Only [`Self::Loaded`] comes before this.
    Started(Files),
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
    /// The answer to [`Effect::AwaitGate`](crate::views::Effect::AwaitGate).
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
    /// `cluster-linearizable` is `auto`.
    Auto,
    /// A command waits that moves a slot between this node and that master, and only one of them has views. With
    /// `None` it has gone.
    Moves(Option<NodeId>),
    /// No member is left, and the node is to lead a ballot in which this copy becomes the only one.
    AcceptsLoss(Member),
    /// The node has other files than its copy had, and `cluster-start-asks-peers no`.
    KeepsFiles,
    /// An operator has taken note of the accepted losses.
    ClearsLosses,
    /// A RESET waits until this node is no member and no voter. With `false` it has gone.
    Resets(bool),
}

impl Input {
    /// Returns the input that takes this one back, if it lasts only while somebody waits for its result.
    pub fn withdrawal(&self) -> Option<Self> {
        match self {
            Self::Resigns(Some(Resignation::Leaves)) => Some(Self::Resigns(None)),
            Self::Resets(true) => Some(Self::Resets(false)),
            Self::AsksForOwners(true) => Some(Self::AsksForOwners(false)),
            Self::Moves(Some(_)) | Self::Called(_, Call::Moves) => Some(Self::Moves(None)),
            _ => None,
        }
    }

    /// Whether the node leads a ballot with it.
    pub(crate) fn begins_ballot(&self) -> bool {
        matches!(self, Self::Stand(..) | Self::AcceptsLoss(_))
    }
}

/// What a start has found out about its data files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Files {
    /// The name of the copy that the loaded append-only file has, or 0.
    pub copy: u64,
    /// The boot id of the machine, or 0 if it has none.
    pub boot: u32,
    /// Whether a peer knows of newer files.
    pub are_old: bool,
}

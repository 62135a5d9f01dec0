//! What a node remembers of an election and of a manual failover.

use crate::input::Timer;
use crate::types::id::{Epoch, NodeId};

/// The last election in which this node was a candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Election {
    /// The stage that it has reached.
    pub stage: Stage,
    /// The epoch in which votes were last asked for (`failover_auth_epoch`).
    pub epoch: Epoch,
    /// The voters of the votes that have been counted (`failover_auth_count`), sorted. Under the
    /// rules of Redis a voter can be in this list twice.
    pub votes: Vec<NodeId>,
    /// How many replicas ask for votes first, as of the last count.
    pub rank: u16,
    /// Whether the request for votes is repeated after a while.
    pub repeats: bool,
}

/// The stages of an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Stage {
    /// There is no election. The next one may begin.
    #[default]
    None,
    /// The delay before the request has not passed.
    Delayed,
    /// The delay has passed, and the node has not asked for votes yet.
    Due,
    /// The node has asked for votes.
    Asking,
    /// The time for votes is over, and the next election has to wait.
    Over,
}

impl Stage {
    /// The timer that ends this stage.
    pub(crate) fn ends_by(self) -> Option<Timer> {
        match self {
            Self::None => None,
            Self::Delayed => Some(Timer::ElectionDelay),
            Self::Due | Self::Asking => Some(Timer::ElectionTimeout),
            Self::Over => Some(Timer::ElectionRetry),
        }
    }
}

/// The part that a node plays in a manual failover (cluster.c, the fields `mf_*`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ManualFailover {
    /// There is none.
    #[default]
    None,
    /// This node, a replica, has asked its master to stop all writes.
    Asked,
    /// The master has stopped them at this offset. This node waits until it has all data.
    CatchingUp(u64),
    /// This node may replace its master, whatever state the master is in.
    Ready,
    /// This node, a master, has stopped all writes, so that this replica can replace it.
    Stopped(NodeId),
}

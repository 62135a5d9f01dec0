//! The view of a linearizable shard.

use crate::types::id::{Epoch, NodeId};

/// Names one view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Stamp {
    /// The random name of the shard.
    pub shard: u64,
    /// The first view has the number 1. A later view has a greater one.
    pub number: u64,
}

/// A copy that has each acknowledged write of its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The node that has the copy, unless it has lost it.
    pub node: NodeId,
    /// The random name of the copy.
    pub copy: u64,
}

/// The members of a shard, and the nodes that choose the next view.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct View {
    pub(crate) stamp: Stamp,
    /// The least config epoch of the master. It only steers redirections.
    pub(crate) epoch: Epoch,
    /// Whether the shard returns to the ordinary rules with it.
    pub(crate) is_last: bool,
    pub(crate) master: Member,
    pub(crate) replicas: Vec<Member>,
    pub(crate) voters: Vec<NodeId>,
    pub(crate) masters: Masters,
}

/// The first voters of a view. Each has `weight` votes, and the greatest odd number of them break a tie.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "u16", into = "u16")
)]
pub(crate) struct Masters {
    pub(crate) count: usize,
    pub(crate) weight: usize,
}

impl Masters {
    pub(crate) const NONE: Self = Self { count: 0, weight: 1 };
}

/// A trace has both numbers in one, which is the count in the formats without weights.
impl From<u16> for Masters {
    fn from(stored: u16) -> Self {
        let [count, further] = stored.to_le_bytes().map(usize::from);
        Self { count, weight: further + 1 }
    }
}

impl From<Masters> for u16 {
    fn from(Masters { count, weight }: Masters) -> Self {
        Self::from_le_bytes([count as u8, (weight - 1) as u8])
    }
}

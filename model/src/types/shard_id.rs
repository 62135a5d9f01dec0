//! The id that Redis 7.2 and Valkey give to a master and its replicas.

use core::fmt;

use super::id::NodeId;

/// The id of a shard. A server draws it at random: for itself, and for each peer whose id it has not
/// heard yet. This type records who drew it instead, so two draws are never equal and a step needs
/// no random bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ShardId {
    /// The node for which the id was drawn.
    pub(crate) founder: NodeId,
    pub(crate) drawn_by: NodeId,
    /// How many ids `drawn_by` had drawn for `founder` before.
    pub(crate) number: u32,
}

impl ShardId {
    /// Returns the first id that `drawn_by` draws for `founder`.
    pub(crate) const fn first(founder: NodeId, drawn_by: NodeId) -> Self {
        Self { founder, drawn_by, number: 0 }
    }
}

/// Writes 40 characters, as `shard-id=` in the nodes.conf of a server has them. For the nodes of a
/// world, the texts have the order of the ids.
impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{:08x}", &self.founder.as_str()[24..], &self.drawn_by.as_str()[24..], self.number)
    }
}

//! The view of a shard.

use crate::types::id::{Epoch, NodeId};

/// The greatest number of voters of a view.
pub(super) const MAX_VOTERS: usize = 127;
/// The greatest number of members. Further replicas follow without being members.
pub(super) const MAX_MEMBERS: usize = 16;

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
    /// The first voters, of this odd number or none, break a tie.
    pub(crate) tie_breakers: usize,
}

impl View {
    /// Returns a view whose only member is its only voter.
    pub(crate) fn alone(stamp: Stamp, epoch: Epoch, master: Member) -> Self {
        let voters = vec![master.node];
        Self { stamp, epoch, is_last: false, master, replicas: Vec::new(), voters, tie_breakers: 0 }
    }

    /// Its shard and its number.
    pub fn stamp(&self) -> Stamp {
        self.stamp
    }

    /// Returns the members, the master first.
    pub fn members(&self) -> impl Iterator<Item = Member> + '_ {
        core::iter::once(self.master).chain(self.replicas.iter().copied())
    }

    /// The nodes that choose the next view.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// Whether the view has a copy of this node, which the node may have lost.
    pub(crate) fn names(&self, node: NodeId) -> bool {
        self.members().any(|member| member.node == node)
    }

    /// Whether the voters that pass a test are a quorum: more than half, or half with most of the tie-breakers.
    /// Any two quorums share a voter. The tie-breakers are masters, so six nodes survive the loss of all replicas.
    pub(crate) fn is_quorum(&self, counts: impl Fn(&NodeId) -> bool) -> bool {
        let among = |first: usize| self.voters.iter().take(first).filter(|id| counts(id)).count();
        let twice = 2 * among(usize::MAX);
        twice > self.voters.len()
            || twice == self.voters.len() && 2 * among(self.tie_breakers) > self.tie_breakers
    }

    pub(super) fn is_well_formed(&self) -> bool {
        let is_new = |(at, id): (usize, &NodeId)| !self.voters[..at].contains(id);
        let nodes: Vec<NodeId> = self.members().map(|member| member.node).collect();
        self.stamp.number > 0
            && self.voters.len() <= MAX_VOTERS
            && nodes.len() <= MAX_MEMBERS
            && self.tie_breakers <= self.voters.len()
            && self.voters.iter().enumerate().all(is_new)
            && nodes.iter().enumerate().all(|(at, id)| self.voters.contains(id) && !nodes[..at].contains(id))
            && self.members().all(|member| member.copy != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_quorums_share_a_voter() {
        for count in 1..=8_usize {
            let voters: Vec<NodeId> = (0..count as u128).map(NodeId::from_seed).collect();
            for tie_breakers in 0..=count {
                let alone = View::alone(Stamp::default(), Epoch::ZERO, Member { node: voters[0], copy: 1 });
                let view = View { voters: voters.clone(), tie_breakers, ..alone };
                let has = |set: u32, id: &NodeId| {
                    voters.iter().position(|it| it == id).is_some_and(|at| set >> at & 1 == 1)
                };
                for set in 0..1_u32 << count {
                    assert!(
                        !(view.is_quorum(|id| has(set, id)) && view.is_quorum(|id| !has(set, id))),
                        "{view:?}"
                    );
                }
            }
        }
    }
}

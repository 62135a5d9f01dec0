//! The members and the quorums of a view.

use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::view::{Masters, Member, Stamp, View};

/// The greatest number of voters of a view.
pub(super) const MAX_VOTERS: usize = 127;
/// The greatest number of members. Further replicas follow without being members.
pub(super) const MAX_MEMBERS: usize = 16;

impl View {
    /// Returns a view whose only member is its only voter.
    pub(crate) fn alone(stamp: Stamp, epoch: Epoch, master: Member) -> Self {
        let voters = vec![master.node];
        Self { stamp, epoch, is_last: false, master, replicas: Vec::new(), voters, masters: Masters::NONE }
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

    /// Returns the number of votes of each voter.
    pub(super) fn votes(&self) -> impl Iterator<Item = usize> {
        (0..self.voters.len()).map(|at| if at < self.masters.count { self.masters.weight } else { 1 })
    }

    /// Whether the voters that pass a test are a quorum: they have more than half of the votes, or half with most
    /// of the tie-breakers. Any two quorums share a voter.
    pub(crate) fn is_quorum(&self, counts: impl Fn(&NodeId) -> bool) -> bool {
        let among = |first: usize| self.voters.iter().take(first).filter(|id| counts(id)).count();
        let Masters { count, weight } = self.masters;
        let twice = 2 * (among(usize::MAX) + (weight - 1) * among(count));
        let all = self.voters.len() + (weight - 1) * count;
        let tie_breakers = count.checked_sub(1).map_or(0, |it| it | 1);
        twice > all || twice == all && 2 * among(tie_breakers) > tie_breakers
    }

    pub(super) fn is_well_formed(&self) -> bool {
        let is_new = |(at, id): (usize, &NodeId)| !self.voters[..at].contains(id);
        let nodes: Vec<NodeId> = self.members().map(|member| member.node).collect();
        self.stamp.number > 0
            && self.voters.len() <= MAX_VOTERS
            && nodes.len() <= MAX_MEMBERS
            && self.masters.count <= self.voters.len()
            && (1..=MAX_VOTERS).contains(&self.masters.weight)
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
            for masters in (0..=count).flat_map(|count| (1..=3).map(move |weight| Masters { count, weight }))
            {
                let alone = View::alone(Stamp::default(), Epoch::ZERO, Member { node: voters[0], copy: 1 });
                let view = View { voters: voters.clone(), masters, ..alone };
                assert_eq!(View::parse(&view.to_string().replace("0.0/", "0.1/")).unwrap().masters, masters);
                assert_eq!(Masters::from(u16::from(masters)), masters);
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

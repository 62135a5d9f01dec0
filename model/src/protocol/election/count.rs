//! Counting votes: which of them count, and whether they are a majority.

use std::collections::BTreeSet;

use super::Stage;
use crate::effect::Effect;
use crate::message::Header;
use crate::note::{Invalid, Note};
use crate::protocol::step::{StepContext, mutation};
use crate::state::{NO_OWNER, NodeState, Peer};
use crate::types::id::{Epoch, NodeId};

/// The greatest number of votes that are counted. There can't be more nodes.
const MAX_VOTES: usize = crate::protocol::gossip::MAX_NODES;

impl NodeState {
    /// Counts a vote, if it is valid. Redis also counts votes for earlier elections until it asks
    /// for new ones (H28), and a second vote of the same voter.
    pub(crate) fn vote_came(&mut self, voter: &NodeId, header: &Header, cx: &mut StepContext<'_>) {
        // The best candidate plans its election and asks in one go, which drops the votes that it has.
        if self.election.stage == Stage::Delayed && self.is_best_candidate(&cx.config.rules) {
            return;
        }
        let place = self.election.votes.binary_search(voter);
        match self.invalid(voter, header.current_epoch, place.is_ok(), cx) {
            None if self.election.votes.len() < MAX_VOTES => {
                self.election.votes.insert(place.unwrap_or_else(|at| at), *voter);
            }
            // Late votes are normal after the end of an election, so they are not logged.
            Some(why) if self.election.stage == Stage::Asking => {
                cx.out.push(Effect::Log(Note::VoteIgnored { voter: *voter, why }));
            }
            _ => {}
        }
    }

    /// Returns the reason why a vote does not count, or `None` if it counts.
    fn invalid(&self, voter: &NodeId, voted: Epoch, again: bool, cx: &StepContext<'_>) -> Option<Invalid> {
        let (asked, is_asking) = (self.election.epoch, self.election.stage == Stage::Asking);
        let old_votes_count = cx.config.rules.old_votes_count;
        let is_of_epoch = if old_votes_count { voted >= asked } else { is_asking && voted == asked };
        if !self.peer(voter).is_some_and(|p| p.is_voting()) {
            Some(Invalid::NoVoter)
        } else if !is_of_epoch {
            Some(Invalid::OtherEpoch { voted, asked })
        } else {
            (again && !old_votes_count).then_some(Invalid::Twice)
        }
    }

    /// Whether a majority of the masters with slots has voted for this node.
    ///
    /// - **Source**: `clusterHandleSlaveFailover` (7.0:3575)
    /// - **Switches**: `majority_is_counted`, `former_owners_count`
    /// - **Worlds**: `failover`, `failover-forgotten-voter`, `failover-demoted-voter`
    /// - **Seeded faults**: `OneVoteIsEnough` (S3)
    pub(super) fn is_elected(&self, cx: &StepContext<'_>) -> bool {
        let needed = if mutation!(cx.config, OneVoteIsEnough) { 1 } else { self.majority(cx) };
        self.election.votes.len() >= needed
    }

    /// Returns how many masters with slots are a majority, for votes and for failure reports. Former
    /// owners of slots without an owner are among these masters (rule `has_left_slots`), unless they
    /// or their new masters are counted already. Two nodes that follow each other count as one master:
    /// one of them has replaced the other.
    pub(crate) fn majority(&self, cx: &StepContext<'_>) -> usize {
        let votes = |id: NodeId| self.peer(&id).is_some_and(Peer::is_voting);
        let is_counted =
            |id: &&NodeId| votes(**id) || self.peer(id).and_then(|p| p.master).is_some_and(votes);
        let former: BTreeSet<&NodeId> = self.former_owners.values().filter(|id| !is_counted(id)).collect();
        let unknown = if cx.config.rules.former_owners_count { self.unknown_masters(&former) } else { 0 };
        (self.voters(cx) as usize + former.len() + unknown) / 2 + 1
    }

    /// Returns how many pairs of nodes follow each other, as far as this node knows. It has heard of
    /// the new role of one, and not of the other's. That one can own a slot without a known owner.
    /// Pairs with one of the nodes in `counted` are left out.
    fn unknown_masters(&self, counted: &BTreeSet<&NodeId>) -> usize {
        if !self.owners.contains(&NO_OWNER) {
            return 0;
        }
        let master = |id: &NodeId| self.peer(id).filter(|p| p.is_replica()).and_then(|p| p.master);
        let is_first_of_pair = |p: &&Peer| {
            let other = master(&p.id).filter(|other| p.id < *other && master(other) == Some(p.id));
            other.is_some_and(|other| !counted.contains(&p.id) && !counted.contains(&other))
        };
        self.peers.iter().filter(is_first_of_pair).count()
    }
}

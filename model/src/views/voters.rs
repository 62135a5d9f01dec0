//! Who votes on the successor of a view, and with which weight. Safety holds for any choice.

use super::view::MAX_VOTERS;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::view::{Masters, View};

/// Fewer voters could not replace a member.
pub(super) const LEAST_VOTERS: usize = 3;

impl NodeState {
    /// Gives a view of mine its voters. These are the nodes with the setting that have not failed, and all
    /// masters together are a quorum. A sole member is its own only voter.
    ///
    /// A master that has fewer than three voters drops its replicas, except for one that it has stopped its
    /// writes for. It breaks the tie with that one, so it can still go on alone.
    pub(super) fn with_voters(&self, view: View) -> View {
        let former = self.shard_view();
        let takes_part = |id: &NodeId| {
            !self.resetting.contains(id)
                && (self.has_setting(id) || former.is_some_and(|it| it.voters.contains(id)))
        };
        // The master that this view replaces still has slots in my table.
        let is_master = |id: &NodeId| {
            *id == self.me
                || self.peer(id).is_some_and(|it| it.is_voting()) && former.is_none_or(|it| !it.names(*id))
        };
        let mut others: Vec<NodeId> =
            self.others().into_iter().filter(|id| !view.names(*id) && takes_part(id)).collect();
        others.sort_by_key(|id| (self.has_failed(id), !is_master(id)));
        let running = view.members().count() + others.iter().filter(|id| !self.has_failed(id)).count();
        let count = running.clamp(LEAST_VOTERS, MAX_VOTERS);
        let mut voters: Vec<NodeId> = view.members().map(|it| it.node).chain(others).take(count).collect();
        let hands_over = self.successor().is_some_and(|id| view.names(id));
        if view.replicas.is_empty() || voters.len() < LEAST_VOTERS && !hands_over {
            return View { is_last: view.is_last, ..View::alone(view.stamp, view.epoch, view.master) };
        }
        let count = voters.iter().filter(|id| is_master(id)).count();
        let weight = weight_of_masters(count, voters.len());
        let is_weighted = weight > 1 && self.all_read_weights(&voters);
        let are_first = is_weighted || voters.len().is_multiple_of(2);
        voters.sort_by_key(|id| (!(are_first && is_master(id)), *id));
        let masters = match (is_weighted, are_first) {
            (true, _) => Masters { count, weight },
            (_, true) => Masters { count: (count - 1) | 1, weight: 1 },
            _ => Masters::NONE,
        };
        View { voters, masters, ..view }
    }

    /// Whether a shard with other voters counts on my vote.
    pub(super) fn votes_beside_others(&self) -> bool {
        let counts = |view: &View| view.voters.len() > 1 && view.voters.contains(&self.me);
        self.views.iter().flat_map(|it| it.live()).any(|view| counts(view) && self.reaches(&view.master.node))
    }

    pub(super) fn has_failed(&self, node: &NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.is_fail())
    }

    /// Whether these voters and my replicas can read a view with weights. Release 0.1.3 cannot, and it answers
    /// no question for its report.
    fn all_read_weights(&self, voters: &[NodeId]) -> bool {
        let weighed = self.shard_view().filter(|it| it.masters.weight > 1).map_or(&[][..], View::voters);
        let follows = |id: &NodeId| {
            self.status_of(id).is_some()
                && self.peer(id).is_some_and(|it| it.master == Some(self.me) && !it.is_fail())
        };
        let mut readers = self.others().into_iter().filter(|id| voters.contains(id) || follows(id));
        readers.all(|id| weighed.contains(&id) || self.report_of(&id).is_some())
    }

    /// Returns the nodes of which a master with other members has to learn whether they read weights.
    pub(super) fn nodes_to_ask_for_weights(&self) -> Vec<NodeId> {
        let running = || self.peers.iter().filter(|it| !it.is_fail());
        let masters = running().filter(|it| it.is_voting()).count();
        let is_needed = self.leads_view() && !self.is_sole_member() && running().count() > 2 * masters;
        let is_unknown = |id: &NodeId| self.status_of(id).is_some() && self.report_of(id).is_none();
        running().map(|it| it.id).filter(|id| is_needed && masters > 1 && is_unknown(id)).collect()
    }
}

/// Returns the least weight with which the masters have half of the votes. One master gets none, because no
/// quorum could replace it then.
fn weight_of_masters(masters: usize, voters: usize) -> usize {
    if masters > 1 { (voters - masters).div_ceil(masters) } else { 1 }
}

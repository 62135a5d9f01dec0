//! Who votes on the successor of a view. Safety holds for any choice.

use super::view::{MAX_VOTERS, View};
use crate::state::NodeState;
use crate::types::id::NodeId;

/// Fewer voters could not replace a member.
pub(super) const LEAST_VOTERS: usize = 3;

impl NodeState {
    /// Gives a view of mine its voters. These are all nodes with the setting, and the masters break a tie. A
    /// sole member is its own only voter. So is a master that has fewer than three voters: it drops its replicas.
    pub(super) fn with_voters(&self, view: View) -> View {
        let former = self.shard_view();
        let takes_part = |id: &NodeId| {
            self.views
                .as_ref()
                .and_then(|views| views.statuses.get(id))
                .is_some_and(|status| status.is_wanted)
                || former.is_some_and(|former| former.voters.contains(id))
        };
        // The master that this view replaces still has slots in my table.
        let is_master = |id: &NodeId| {
            *id == self.me
                || self.peer(id).is_some_and(|it| it.is_voting()) && former.is_none_or(|it| !it.names(*id))
        };
        let mut others: Vec<NodeId> =
            self.others().into_iter().filter(|id| !view.names(*id) && takes_part(id)).collect();
        others.sort_by_key(|id| !is_master(id));
        let mut voters: Vec<NodeId> =
            view.members().map(|it| it.node).chain(others).take(MAX_VOTERS).collect();
        if view.replicas.is_empty() || voters.len() < LEAST_VOTERS {
            return View { is_last: view.is_last, ..View::alone(view.stamp, view.epoch, view.master) };
        }
        let is_even = voters.len().is_multiple_of(2);
        voters.sort_by_key(|id| (!(is_even && is_master(id)), *id));
        let masters = voters.iter().filter(|id| is_even && is_master(id)).count();
        let tie_breakers = if masters.is_multiple_of(2) { masters.saturating_sub(1) } else { masters };
        View { voters, tie_breakers, ..view }
    }
}

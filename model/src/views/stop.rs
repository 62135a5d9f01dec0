//! Why a shard does not serve, in the words of its error, its log and the audit.

use core::fmt;

use crate::state::NodeState;
use crate::state::views::Stop;
use crate::types::id::NodeId;
use crate::vocabulary::view::View;
use crate::vocabulary::view_call::Resignation;

impl Stop {
    /// Returns a word for programs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Resigned(Resignation::Files) => "files",
            Self::Resigned(_) | Self::Replaced => "failover",
            Self::MemberDown(_) | Self::Unproven(_) => "member-down",
            Self::NoMember(_) => "no-member",
            Self::NoQuorum => "no-quorum",
        }
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ACCEPT: &str =
            "To accept a loss, send CLUSTER FAILOVER TAKEOVER to the node of the shard with the best data";
        match self {
            Self::Resigned(Resignation::Restarted) => f.write_str("This master has restarted, and waits for a replica to take over"),
            Self::Resigned(Resignation::Leaves) | Self::Replaced => f.write_str("This master waits for a replica to take over"),
            Self::Resigned(Resignation::Files) => f.write_str("This master can't write its files. Free or repair its disk"),
            Self::MemberDown(id) => write!(f, "A shard has stopped, because only node {id} has all its acknowledged writes. Start that node. {ACCEPT}"),
            Self::Unproven(id) => write!(
                f,
                "A shard has stopped, because a member has restarted without an fsync, and node {id} may have later writes. \
                 Start that node. If it has cluster-replica-no-failover, send it CLUSTER FAILOVER FORCE. {ACCEPT}"
            ),
            Self::NoMember(id) => write!(f, "The shard of {id} has stopped, because each of its copies may lack acknowledged writes. With cluster-linearizable auto it may go on by itself in a moment. {ACCEPT}"),
            Self::NoQuorum => f.write_str(
                "This shard has stopped, because a member and most other nodes are out of reach. Start them. If they are \
                 gone forever, send CLUSTER FAILOVER TAKEOVER to one node of the shard",
            ),
        }
    }
}

impl NodeState {
    /// Returns why the shard of this node does not serve, as far as it can tell.
    pub fn stop(&self) -> Option<Stop> {
        let (views, view) = (self.views.as_ref()?, self.shard_view()?);
        let is_stuck = || self.is_choosing_view() || view.members().any(|member| !self.reaches(&member.node));
        if let Some(stop) = self.lack_of_members(view).filter(|_| !self.is_member()) {
            return Some(stop);
        }
        let stays_away = |id: &NodeId| {
            let is_ahead = self.report_of(id).is_some() && *id != view.master.node;
            !self.reaches(id) || is_ahead && self.never_stands(id)
        };
        let awaited = self.members_ahead().find(stays_away).filter(|_| self.awaits_comparison());
        match views.resignation.filter(|_| self.is_master()) {
            _ if !view.is_quorum(|id| self.reaches(id))
                && (is_stuck() || self.is_master() && views.resignation.is_some()) =>
            {
                Some(Stop::NoQuorum)
            }
            _ if awaited.is_some() => awaited.map(Stop::Unproven),
            Some(why) => Some(Stop::Resigned(why)),
            None => self.has_lost_view().then_some(Stop::Replaced),
        }
    }

    /// Returns why no member of a view can serve. A master that has resigned may still have its copy.
    pub(super) fn lack_of_members(&self, view: &View) -> Option<Stop> {
        let has_copy =
            |id: &NodeId| *id != self.me && self.peer(id).is_some() && !self.has_lost_copy(id, view.stamp);
        let left: Vec<NodeId> = view.members().map(|member| member.node).filter(has_copy).collect();
        match left.first() {
            None => Some(Stop::NoMember(view.master.node)),
            Some(id) => (!left.iter().any(|id| self.reaches(id))).then_some(Stop::MemberDown(*id)),
        }
    }

    /// Returns what a client is told while the cluster is down, and whether my own slots are stopped.
    pub(crate) fn stop_for_clients(&self) -> Option<(Stop, bool)> {
        Some((self.views.as_ref()?.stop?, self.is_master() && self.stop().is_some()))
    }

    /// Brings the routes and the log up to date with the reason for which my shard, or else another, has stopped.
    pub(super) fn note_stop(&mut self) {
        let Some(views) = &self.views else { return };
        let has_slots = |view: &&View| self.peer(&view.master.node).is_some_and(|peer| peer.slot_count > 0);
        let foreign = views.live().filter(|view| Some(view.stamp.shard) != views.shard).filter(has_slots);
        let stop = self.stop().or_else(|| { foreign }.find_map(|view| self.lack_of_members(view)));
        if core::mem::replace(&mut self.views_mut().stop, stop) != stop {
            self.routes_changed();
            stop.into_iter().for_each(|stop| self.log_about_view(format!("{stop}.")));
        }
    }
}

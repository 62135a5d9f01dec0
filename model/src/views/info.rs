//! What CLUSTER INFO shows of the views.

use super::voters::LEAST_VOTERS;
use crate::state::NodeState;
use crate::types::id::NodeId;

fn names(nodes: impl Iterator<Item = NodeId>) -> String {
    nodes.map(|id| id.to_string()).collect::<Vec<_>>().join(",")
}

/// What a node is in its linearizable shard, as far as its shutdown has to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// The shard does not need it.
    Outside,
    /// It is one of several members.
    Shared,
    /// It is the only member, and a replica within reach may become one.
    AwaitsReplica,
    /// It is a master whose place no other member may take.
    Sole,
}

impl NodeState {
    /// Returns what this node is in its shard, if that is linearizable.
    pub fn membership(&self) -> Option<Membership> {
        let may_join = |id: &NodeId| {
            self.peer(id).is_some_and(|peer| peer.master == Some(self.me))
                && self.reaches(id)
                && self.has_setting(id)
                && !self.is_leaving(id)
        };
        let replicas = &self.shard_view()?.replicas;
        Some(match replicas.is_empty() {
            _ if !self.is_member() => Membership::Outside,
            false if self.leads_view() && replicas.iter().all(|it| self.never_stands(&it.node)) => {
                Membership::Sole
            }
            false => Membership::Shared,
            true if self.others().len() > 1 && self.others().iter().any(may_join) => {
                Membership::AwaitsReplica
            }
            true => Membership::Sole,
        })
    }

    /// Whether this node has taken its place in its shard, so that another node may be stopped. A replica must
    /// be `is_current`: it reads the stream of its master, and has caught up.
    pub(crate) fn is_ready(&self, is_current: bool) -> bool {
        let Some(view) = self.shard_view() else { return false };
        // A master tells a replica at once if it has an old view.
        let has_heard = self.is_master() || self.status_of(&view.master.node).is_some();
        self.is_member()
            && self.state_ok
            && self.is_master() == self.leads_view()
            && is_current
            && has_heard
            && self.stop().is_none()
            && self.resigns_from().is_none()
            && !self.is_choosing_view()
    }

    /// Whether I am a replica that becomes a member only for a manual failover, because a third voter is missing.
    pub(super) fn joins_for_failover(&self) -> bool {
        let may_vote = |id: &&NodeId| self.has_setting(id) || self.status_of(id).is_none();
        self.is_outside_view()
            && !self.is_master()
            && self.wants_views()
            && 1 + self.others().iter().filter(may_vote).count() < LEAST_VOTERS
    }

    /// Returns what keeps a replica from becoming a member, unless time alone ends that.
    fn obstacle_to_membership(&self) -> Option<&'static str> {
        self.shard_view().filter(|_| !self.is_member() && !self.is_master())?;
        match self.wants_views() {
            false => Some("cluster-linearizable at this node"),
            true => self
                .joins_for_failover()
                .then_some("a third node with cluster-linearizable, which has to vote"),
        }
    }

    /// Returns the further lines of CLUSTER INFO. A node that has nothing to do with views has none.
    pub fn view_info(&self, is_current: bool) -> String {
        if !self.speaks_of_views() {
            return String::new();
        }
        let (view, waits_for) = (self.shard_view(), self.first_view_waits_for());
        let state = match (view, &waits_for) {
            (Some(_), _) => "on",
            (None, Some(_)) => "waiting",
            (None, None) => "off",
        };
        let mut fields = vec![("linearizable", state.to_owned())];
        fields.push(("view_is_wanted", u8::from(self.wants_views()).to_string()));
        fields.extend(self.auto.is_some().then(|| ("view_is_auto", "1".to_owned())));
        if let Some(view) = view {
            fields.push(("view_shard", view.stamp.shard.to_string()));
            fields.push(("view", view.stamp.number.to_string()));
            fields.push(("view_members", names(view.members().map(|member| member.node))));
            fields.push(("view_voters", names(view.voters.iter().copied())));
            fields.push(("view_votes", view.votes().map(|it| it.to_string()).collect::<Vec<_>>().join(",")));
            fields.push(("view_is_member", u8::from(self.is_member()).to_string()));
        }
        fields.extend(self.joins_for_failover().then(|| ("view_joins_for_failover", "1".to_owned())));
        fields.push(("view_ready", u8::from(self.is_ready(is_current)).to_string()));
        let losses = self.accepted_losses();
        fields.extend((losses > 0).then(|| ("view_losses", losses.to_string())));
        let waits_for = waits_for.or_else(|| self.obstacle_to_membership().map(String::from));
        fields.extend(waits_for.map(|what| ("view_waits_for", what)));
        if let Some((stop, _)) = self.stop_for_clients() {
            fields.extend([("view_stop", stop.name().to_owned()), ("view_stop_reason", stop.to_string())]);
        }
        fields.iter().map(|(name, value)| format!("cluster_{name}:{value}\r\n")).collect()
    }
}

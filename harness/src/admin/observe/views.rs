//! What a node says about its linearizable shard.

use slotproof_model::NodeId;
use slotproof_model::views::Stamp;

use super::Reading;

impl Reading {
    /// Whether its shard is known to have a view.
    pub(crate) fn is_linearizable(&self) -> bool {
        self.says("cluster_linearizable", "on")
    }

    /// Whether its shard has a view, and keeps it beside nodes without the setting.
    pub(crate) fn insists_on_view(&self) -> bool {
        self.is_linearizable() && !self.says("cluster_view_is_auto", "1")
    }

    /// Whether it is a member of a linearizable shard that has not stopped.
    pub(crate) fn has_each_acknowledged_write(&self) -> bool {
        self.is_linearizable()
            && self.says("cluster_view_is_member", "1")
            && self.field("cluster_view_stop").is_none()
    }

    /// Whether it has a view, and may lack acknowledged writes.
    pub(crate) fn is_outside_view(&self) -> bool {
        self.says("cluster_view_is_member", "0")
    }

    /// Whether it is the replica of a pair, and becomes a member only for an agreed failover.
    pub(crate) fn joins_for_failover(&self) -> bool {
        self.says("cluster_view_joins_for_failover", "1")
    }

    /// Returns the voters of its view, each with the number of its votes.
    pub(crate) fn voters(&self) -> Vec<(NodeId, usize)> {
        let list = |name| self.field(name).into_iter().flat_map(|it| it.split(','));
        let votes = list("cluster_view_votes").map(|it| it.parse::<u8>().map_or(1, usize::from));
        let voters = list("cluster_view_voters").zip(votes.chain(std::iter::repeat(1)));
        voters.filter_map(|(name, votes)| Some((NodeId::parse(name.as_bytes()).ok()?, votes))).collect()
    }

    /// Whether it is known to lack the setting, or to be a server without it.
    pub(crate) fn lacks_linearizable(&self) -> bool {
        self.cluster.is_ok() && !self.says("cluster_view_is_wanted", "1")
    }

    /// Returns what its shard needs for a view, or it needs to become a member.
    pub(crate) fn view_waits_for(&self) -> Option<String> {
        self.sentence("cluster_view_waits_for")
    }

    /// Whether it is the only node of its view.
    pub(crate) fn is_sole_member(&self) -> bool {
        !self.is_outside_view()
            && self.field("cluster_view_members").is_some_and(|names| !names.contains(','))
    }

    /// Returns its view, if it is a member. Release 0.1.3 does not name its shard.
    pub(crate) fn member_of(&self) -> Option<Stamp> {
        let view = Stamp { shard: self.number("cluster_view_shard")?, number: self.number("cluster_view")? };
        self.says("cluster_view_is_member", "1").then_some(view)
    }

    /// Whether a node is known to be no member of its view.
    pub(crate) fn lacks_member(&self, node: &NodeId) -> bool {
        self.cluster.is_ok()
            && self.field("cluster_view_members").is_none_or(|names| !names.contains(node.as_str()))
    }

    /// Whether a node votes on the next view of its shard.
    pub(crate) fn has_voter(&self, node: &NodeId) -> bool {
        self.field("cluster_view_voters").is_some_and(|names| names.contains(node.as_str()))
    }
}

//! The nodes that take part in a hand-over.

use slotproof_model::migration::MAX_WITNESSES;

use crate::admin::planner::snapshot::Node;

/// One hand-over, in the cluster that the earlier jobs of the change leave.
pub(super) struct Job<'a> {
    /// The nodes of both shards that answer, each beginning with its master.
    pub(super) source: Vec<&'a Node>,
    pub(super) target: Vec<&'a Node>,
    /// The other masters that can vote. At most [`MAX_WITNESSES`] of them do.
    pub(super) witnesses: Vec<&'a Node>,
    /// The number of nodes that may have joined the two shards, because their own has lost its last slot.
    pub(super) joined: usize,
    /// The nodes without the hand-over that another move of the change may make replicas of the target.
    pub(super) strangers: Vec<&'a Node>,
    /// The number of masters with slots, before and after the job.
    pub(super) masters: [usize; 2],
}

impl<'a> Job<'a> {
    pub(super) fn members(&self) -> impl Iterator<Item = &'a Node> {
        self.source.iter().chain(&self.target).copied()
    }

    /// Returns the number of voters, without the nodes that may have joined.
    pub(super) fn voters(&self) -> usize {
        self.members().count() + self.witnesses.len().min(MAX_WITNESSES)
    }
}

/// Returns the addresses of these nodes, with commas between them.
pub(super) fn named<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> String {
    nodes.into_iter().map(|n| n.address.as_str()).collect::<Vec<_>>().join(", ")
}

//! The nodes of a check. They share their readings with the survey, which the check needs for its requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::{Flags, NodeId};

use crate::admin::manager::{Member, Survey, jobs};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// A node that has just answered.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) address: String,
    pub(super) master: Option<NodeId>,
    /// Whether it has `cluster-replica-no-failover yes`.
    pub(super) no_failover: bool,
    pub(super) reading: Arc<Reading>,
}

/// The nodes of a check, without those that do not answer.
pub(super) struct Nodes(BTreeMap<NodeId, Node>);

impl Node {
    fn of(member: &Member) -> Option<Self> {
        Some(Self {
            id: member.id,
            address: member.address(),
            master: member.master.filter(|_| !member.is_master()),
            no_failover: member.flags.any(Flags::NOFAILOVER),
            reading: member.facts.reading.clone().filter(|reading| !reading.is_busy)?,
        })
    }

    pub(super) fn is_master(&self) -> bool {
        self.master.is_none()
    }

    /// Names the node in a sentence.
    pub(super) fn name(&self) -> String {
        format!("{}{}", if self.is_master() { "" } else { "the replica " }, self.address)
    }

    /// Names its program in a sentence.
    pub(super) fn program(&self) -> String {
        match self.reading.version() {
            Some((product, [a, b, c])) => format!("{product:?} {a}.{b}.{c}"),
            None if self.is_slotproof() => "Slotproof".into(),
            None => "an unknown server".into(),
        }
    }

    pub(super) fn is_slotproof(&self) -> bool {
        self.reading.is_slotproof()
    }

    /// Whether both nodes are known to write and read the same dumps.
    pub(super) fn is_same_program(&self, other: &Self) -> bool {
        let version = self.reading.version();
        self.is_slotproof() && other.is_slotproof() || version.is_some() && version == other.reading.version()
    }

    /// Whether it runs a release of Redis before this major version.
    pub(super) fn is_before(&self, major: u16) -> bool {
        self.reading.version().is_some_and(|(_, version)| version[0] < major)
    }
}

impl Nodes {
    /// Asks these members.
    pub(super) fn read(survey: &mut Survey, ids: &BTreeSet<NodeId>) -> Self {
        // A member that does not answer has no reading afterwards.
        survey.members.iter_mut().filter(|it| ids.contains(&it.id)).for_each(|it| drop(it.read_state()));
        Self::of(survey.members.iter().filter(|it| ids.contains(&it.id)))
    }

    /// Takes the last readings of these members.
    pub(super) fn of<'a>(members: impl IntoIterator<Item = &'a Member>) -> Self {
        Self(members.into_iter().filter_map(Node::of).map(|node| (node.id, node)).collect())
    }

    /// Asks these nodes and their replicas.
    pub(super) fn of_shards(survey: &mut Survey, masters: impl IntoIterator<Item = NodeId>) -> Self {
        let ids = masters.into_iter().flat_map(|master| jobs::shard(survey, master)).collect();
        Self::read(survey, &ids)
    }

    pub(super) fn get(&self, id: &NodeId) -> Option<&Node> {
        self.0.get(id)
    }

    /// Returns a node without which the check cannot go on.
    pub(super) fn needed(&self, survey: &Survey, id: &NodeId) -> Result<&Node> {
        self.get(id).ok_or_else(|| failed(format!("{} does not answer", jobs::called(survey, id))))
    }

    pub(super) fn replicas_of(&self, master: NodeId) -> impl Iterator<Item = &Node> {
        self.0.values().filter(move |node| node.master == Some(master))
    }

    /// Returns a node, and then its replicas.
    pub(super) fn shard(&self, master: NodeId) -> impl Iterator<Item = &Node> {
        self.get(&master).into_iter().chain(self.replicas_of(master))
    }
}

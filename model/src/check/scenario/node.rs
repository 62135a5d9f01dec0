//! A node of a scenario: what it is at the start, what it believes of other nodes, and what its
//! disk contains. `start.rs` refuses combinations that no node can have.

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::mutation::Mutation;

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSpec {
    /// The name of the node in this file. Its name in the protocol follows from the order of the
    /// nodes.
    pub name: String,
    /// The cluster that the node belongs to, if the world has several. The property that
    /// separate clusters never merge (S13) requires that clusters stay apart.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cluster: String,
    /// The config epoch of the node. A replica that was a master before still has one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub epoch: u64,
    /// The current epoch of the node. The default is the greatest config epoch that the node knows,
    /// or the epoch of its last vote if that is greater.
    pub current_epoch: Option<u64>,
    /// The epoch of the node's last vote.
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_vote_epoch: u64,
    /// Failed masters for whose replicas the node has voted within the last two node timeouts. The
    /// node does not yet vote for a replica of such a master again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub voted_about: Vec<String>,
    /// Nodes that this node was told to forget less than a minute ago. Gossip does not bring them
    /// back yet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub blacklist: Vec<String>,
    /// The node has just started. For two seconds its cluster state is not ok.
    #[serde(default, skip_serializing_if = "is_default")]
    pub just_started: bool,
    /// The node has just left the minority. If it is a master, its cluster state is not ok for up
    /// to one node timeout.
    #[serde(default, skip_serializing_if = "is_default")]
    pub back_from_minority: bool,
    /// The election in which this replica is a candidate.
    pub election: Option<ElectionSpec>,
    /// How far this replica has come in a manual failover (CLUSTER FAILOVER): `asked`,
    /// `catching-up` or `ready`. The key `writes_stopped_for` describes the part of its master.
    pub manual_failover: Option<FailoverPart>,
    /// The replica for which this master has stopped all writes, so that the replica can replace it
    /// (CLUSTER FAILOVER).
    pub writes_stopped_for: Option<String>,
    /// The replica was without its master for so long that it does not try to replace it
    /// (`cluster-replica-validity-factor`). This ends as soon as it has all data of a running
    /// master.
    #[serde(default, skip_serializing_if = "is_default")]
    pub outdated: bool,
    /// The replica has the report about the slots of its master, which a master with the hardened rules
    /// sends. Otherwise the report reaches it in the run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_report: bool,
    /// A rule that this node breaks, like the key `mutation` of the world. The node is then a peer
    /// that lies, or one with a bug, among nodes that follow the rules.
    pub mutation: Option<Mutation>,
    /// The replica takes the place of its master only if an operator tells it to
    /// (`cluster-replica-no-failover`).
    #[serde(default, skip_serializing_if = "is_default")]
    pub no_failover: bool,
    /// The content of the node's `nodes.conf`, where it is older than the node's memory. A restart
    /// reads this file.
    pub disk: Option<DiskSpec>,
    /// The data on the node's disk is an old backup. The keys that it lacks (`unsaved_at`) were in its
    /// files before, and the node has reported that to the other nodes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub old_backup: bool,
    /// The slots that the node owns.
    #[serde(default, skip_serializing_if = "is_default")]
    pub slots: Vec<u16>,
    /// Slots whose owner has stopped claiming them in its heartbeats, as this node has heard. The
    /// next node that claims such a slot gets it, whatever its epoch is.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unclaimed: Vec<u16>,
    /// The nodes that this node knows. The default is all nodes of its cluster.
    pub knows: Option<Vec<String>>,
    /// The node's master, if the node is a replica.
    pub replica_of: Option<String>,
    /// What this node believes of other nodes, where that differs from what they are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub believes: Vec<Belief>,
    /// Slots that are open as migrating at the node: slot and target.
    #[serde(default, skip_serializing_if = "is_default")]
    pub migrating: Vec<(u16, String)>,
    /// Slots that are open as importing at the node: slot and source.
    #[serde(default, skip_serializing_if = "is_default")]
    pub importing: Vec<(u16, String)>,
    /// Slots of the node that it has imported: slot and source. If the source claims such a slot
    /// again, the node takes a greater epoch, once. Only the rule `target_outbids_source` needs
    /// this.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recent_imports: Vec<(u16, String)>,
    /// Slots that have no owner for the node: slot, and the master that has left it. Until the node
    /// knows the new owner, this master counts as a voter. Only the rule `former_owners_count` needs
    /// this.
    #[serde(default, skip_serializing_if = "is_default")]
    pub former_owners: Vec<(u16, String)>,
    /// The node is down from the start, and never starts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub down: bool,
    /// The node's rules, if they differ from those of the world.
    pub rules: Option<String>,
}

/// What one node believes of another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Belief {
    /// The node that the belief is about.
    pub node: String,
    /// The believed config epoch.
    pub epoch: Option<u64>,
    /// The slots that this node is believed to own.
    pub slots: Option<Vec<u16>>,
    /// The flag of a suspected or failed node: `pfail` or `fail`.
    pub flag: Option<String>,
    /// The nodes from which failure reports about it have arrived.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reported_by: Vec<String>,
    /// The nodes that have reported it before it was marked FAIL, and not again since. They no
    /// longer count when this FAIL is cleared.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reported_before_fail: Vec<String>,
    /// The master that this node is believed to follow. An empty text means that it is believed to
    /// be a master.
    pub replica_of: Option<String>,
    /// A replica of another master may move to this master, which has no replica. Without this key,
    /// replicas only move to a master whose own replicas have all failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub takes_replicas: bool,
    /// The node that has the believed address: the address now belongs to another machine.
    pub address_of: Option<String>,
}

/// The content of a node's `nodes.conf`, where it is older than the node's memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskSpec {
    /// The config epoch of the node.
    pub epoch: Option<u64>,
    /// The current epoch of the node.
    pub current_epoch: Option<u64>,
    /// The epoch of the node's last vote.
    pub last_vote_epoch: Option<u64>,
    /// The slots that the node owns.
    pub slots: Option<Vec<u16>>,
    /// The node's master. An empty text means that the node is a master in the file.
    pub replica_of: Option<String>,
    /// The nodes in the file.
    pub knows: Option<Vec<String>>,
    /// What the file says of other nodes, where that differs from what they are.
    pub believes: Option<Vec<Belief>>,
    /// Slots that are open as migrating at the node: slot and target.
    pub migrating: Option<Vec<(u16, String)>>,
    /// Slots that are open as importing at the node: slot and source.
    pub importing: Option<Vec<(u16, String)>>,
}

/// An election that is in progress at the start: the replica has asked for votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ElectionSpec {
    /// The epoch in which the replica has asked for votes.
    pub epoch: u64,
    /// The masters whose votes have arrived, fewer than a majority. The requests to the other
    /// masters were lost. A replica with the hardened rules asks them again. One with the rules of
    /// Redis begins another election when this one times out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub votes: Vec<String>,
    /// The election has timed out, and the replica waits before it asks again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_over: bool,
}

/// How far a replica has come in a manual failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailoverPart {
    /// The replica has asked its master to stop all writes.
    Asked,
    /// The master has stopped all writes, and the replica does not have all data yet.
    CatchingUp,
    /// The replica may replace its master, and asks for votes.
    Ready,
}

impl NodeSpec {
    /// Whether this node knows another one at the start.
    pub(crate) fn does_know(&self, other: &Self) -> bool {
        let is_named = |names: &Vec<String>| names.contains(&other.name);
        self.knows.as_ref().map_or(self.cluster == other.cluster, is_named)
    }

    /// Returns what this node believes of another one, where that differs from what it is.
    pub(crate) fn belief_about(&self, other: &Self) -> Option<&Belief> {
        self.believes.iter().find(|belief| belief.node == other.name)
    }

    /// Returns the master of another node, as this node sees it.
    pub(crate) fn master_seen_of<'a>(&'a self, other: &'a Self) -> Option<&'a String> {
        match self.belief_about(other).and_then(|belief| belief.replica_of.as_ref()) {
            Some(believed) => Some(believed).filter(|name| !name.is_empty()),
            None => other.replica_of.as_ref(),
        }
    }

    /// Returns the slots of a node, as this node sees them.
    pub(crate) fn slots_seen_of<'a>(&'a self, other: &'a Self) -> &'a [u16] {
        match self.belief_about(other).and_then(|belief| belief.slots.as_ref()) {
            Some(believed) => believed,
            None if self.does_know(other) => &other.slots,
            None => &[],
        }
    }

    /// Returns the node as its `nodes.conf` describes it, or `None` if the file does not differ
    /// from the node's memory. Values that only the memory has are left out.
    pub(crate) fn on_disk(&self) -> Option<Self> {
        let disk = self.disk.clone()?;
        let replica_of = match disk.replica_of {
            Some(master) => Some(master).filter(|name| !name.is_empty()),
            None => self.replica_of.clone(),
        };
        let slots = if replica_of.is_some() { Vec::new() } else { self.slots.clone() };
        Some(Self {
            epoch: disk.epoch.unwrap_or(self.epoch),
            current_epoch: disk.current_epoch.or(self.current_epoch),
            last_vote_epoch: disk.last_vote_epoch.unwrap_or(self.last_vote_epoch),
            slots: disk.slots.unwrap_or(slots),
            replica_of,
            knows: disk.knows.or_else(|| self.knows.clone()),
            believes: disk.believes.unwrap_or_else(|| self.believes.clone()),
            migrating: disk.migrating.unwrap_or_else(|| self.migrating.clone()),
            importing: disk.importing.unwrap_or_else(|| self.importing.clone()),
            unclaimed: Vec::new(),
            recent_imports: Vec::new(),
            former_owners: Vec::new(),
            election: None,
            manual_failover: None,
            writes_stopped_for: None,
            ..self.clone()
        })
    }
}

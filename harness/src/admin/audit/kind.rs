//! The kinds of findings: what each means, which properties it violates, which hazards lead to it,
//! and what to do.

use serde::Serialize;

use crate::admin::manager::replicas::RESCUE;

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Something is wrong now.
    Fault,
    /// Nothing is wrong yet, but a failure would do more harm than necessary.
    Risk,
}

/// What a finding is about. Programs may match on all of these kinds, so further ones have only a
/// name. [`kinds`] lists all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each kind has a text, which `about` returns")]
pub enum Kind {
    UnreachableNode,
    RefusedRequest,
    ClusterDown,
    MisplacedKeys,
    ShardWithoutMaster,
    SlotWithoutOwner,
    SlotWithSeveralOwners,
    OpenSlot,
    DifferentOwners,
    DifferentEpochs,
    EqualEpochs,
    UnknownNode,
    SuspectedNode,
    ReplicaWithoutMaster,
    ReplicaWithoutLink,
    ReplicaWithoutData,
    MasterWithoutReplica,
    ShardOnOneHost,
    MajorityOnOneHost,
    KnownBug,
}

/// The kinds of findings that [`Kind`] does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Further {
    NodeStaysOut,
    UnreachableAddress,
    ReplicaLacksWrite,
    MasterNotReplaceable,
    StuckMigration,
    UnconfirmedMigration,
    FailedMigration,
    RefusedWrites,
    ReplicaLags,
    ReplicaNotReady,
    LastCopy,
    KeptWrites,
    ForgottenReplica,
    ShardStopped,
    NotLinearizable,
    ReplicaNotMember,
}

/// Returns all kinds of findings, in the order of a report.
pub fn kinds() -> Vec<About> {
    use Further::{MasterNotReplaceable, NodeStaysOut, ReplicaLacksWrite, UnreachableAddress};
    let mut all = vec![NodeStaysOut.into(), Further::ShardStopped.into(), Further::LastCopy.into()];
    all.extend(Kind::ALL.map(Kind::about));
    all.extend([UnreachableAddress, ReplicaLacksWrite, MasterNotReplaceable].map(About::from));
    all.extend(
        [Further::StuckMigration, Further::UnconfirmedMigration, Further::FailedMigration].map(About::from),
    );
    all.extend([Further::RefusedWrites, Further::ReplicaLags, Further::ReplicaNotReady].map(About::from));
    all.extend(
        [Further::KeptWrites, Further::ForgottenReplica, Further::NotLinearizable, Further::ReplicaNotMember]
            .map(About::from),
    );
    all.sort_by_key(|about| about.level);
    all
}

impl From<Kind> for About {
    fn from(kind: Kind) -> Self {
        kind.about()
    }
}

impl From<Further> for About {
    fn from(kind: Further) -> Self {
        use Level::{Fault, Risk};
        let (name, level, meaning, properties, remedy): (_, _, _, &[_], _) = match kind {
            Further::NodeStaysOut => (
                "node-stays-out",
                Fault,
                "A node runs and does not join the cluster, because of what its peers know about it.",
                &["L1"],
                "Do what the node says. If backups were restored on purpose: slotproof cluster fix ENTRY",
            ),
            Further::UnreachableAddress => (
                "unreachable-address",
                Fault,
                "Clients are sent to an address at which the node does not answer, seen from this machine.",
                &["S6"],
                "Correct cluster-announce-ip, cluster-announce-port, cluster-announce-hostname or \
                 cluster-preferred-endpoint-type. If the node has moved: slotproof cluster fix ENTRY",
            ),
            Further::ReplicaLacksWrite => (
                "replica-lacks-write",
                Fault,
                "A replica could not apply a write of its master. It confirms no writes and is not elected.",
                &["L4"],
                "Stop the clients that send such writes and restart the replica, or use a replica that runs the server of the master",
            ),
            Further::MasterNotReplaceable => (
                "master-not-replaceable",
                Risk,
                "If a master fails, none of its replicas is elected in its place.",
                &["L4"],
                "Remove the cause, or add a replica. If the master has failed already: slotproof cluster failover REPLICA \
                 --force, or --takeover if too few masters can vote",
            ),
            Further::RefusedWrites => (
                "refused-writes",
                Fault,
                "A node refuses or holds the writes of clients, or would do so as a master.",
                &[],
                "MISCONF: repair the disk, as the log of the node says. OOM: raise maxmemory, or move slots away. \
                 NOREPLICAS: start or add a replica. A pause: CLIENT UNPAUSE",
            ),
            Further::ReplicaLags => (
                "replica-lags",
                Fault,
                "A replica has a connection to its master, and does not keep up. A failover loses what it lacks.",
                &["S6m"],
                "Check whether the replica is paused or overloaded, and whether its network is too slow",
            ),
            Further::ReplicaNotReady => (
                "replica-not-ready",
                Risk,
                "After a failover, a replica would not serve all clients and keys of its master.",
                &[],
                "Give the replica the users, the commands and the memory that its master has",
            ),
            Further::LastCopy => (
                "last-copy",
                Fault,
                "A replica has keys that no master is known to have. A full synchronisation would delete them.",
                &["S6"],
                RESCUE,
            ),
            Further::KeptWrites => (
                "kept-writes",
                Fault,
                "A node has saved writes that its master may lack, and has copied that master since.",
                &["S6"],
                "Restore that file into a spare cluster, and copy the keys that you need. Then move the file out of the \
                 node's directory. Do the same with each earlier file beside it whose name begins alike",
            ),
            Further::ForgottenReplica => (
                "forgotten-replica",
                Risk,
                "A removed node still copies a master. It confirms writes, cannot be elected, and prevents a hand-over.",
                &[],
                "Stop that node. To use it again, run slotproof cluster fix with its address",
            ),
            Further::ShardStopped => (
                "shard-stopped",
                Fault,
                "A linearizable shard serves no requests, because it could else lose acknowledged writes.",
                &["L1"],
                "Do what the node says. Only if no node with all writes can come back, accept a loss: slotproof cluster \
                 failover NODE --takeover",
            ),
            Further::NotLinearizable => (
                "not-linearizable",
                Fault,
                "Some nodes have cluster-linearizable, and a master lacks it or has no view yet. Without a view, a failover can lose acknowledged writes.",
                &["S6"],
                "Start the nodes that are down, and give all the same setting: slotproof cluster call ENTRY CONFIG SET \
                 cluster-linearizable yes",
            ),
            Further::ReplicaNotMember => (
                "replica-not-member",
                Risk,
                "A replica of a linearizable shard may lack acknowledged writes, so it cannot replace its master.",
                &["L4"],
                "Wait until it has caught up and has rewritten its append-only file. It needs cluster-linearizable yes, \
                 and the cluster needs three nodes",
            ),
            Further::StuckMigration => (
                "stuck-migration",
                Fault,
                "A job of an atomic migration has not finished, and does not advance.",
                &["L5"],
                "slotproof cluster fix ENTRY cancels it, and the slots stay with their owner. Do not cancel it at the source by \
                 hand: that can lose writes",
            ),
            Further::UnconfirmedMigration => (
                "unconfirmed-migration",
                Fault,
                "A target has taken slots after the source had given up the job. Writes that the source accepted in between are lost.",
                &["S6"],
                "Check the writes to these slots from the time of the job. The audit reports this problem \
                 for one day",
            ),
            Further::FailedMigration => (
                "failed-migration",
                Risk,
                "A job of an atomic migration has failed, and its slots are still where they were.",
                &[],
                "Remove the cause that the nodes name, and move the slots again. slotproof cluster fix ENTRY removes what the \
                 job has left behind",
            ),
        };
        let hazards: &[_] = if kind == Further::UnconfirmedMigration { &["H03", "H04"] } else { &[] };
        Self { name, level, meaning, properties, hazards, remedy }
    }
}

/// What is known about a kind of finding.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// Its name for `--ignore` and in JSON.
    pub name: &'static str,
    /// How bad it is.
    pub level: Level,
    /// What it means.
    pub meaning: &'static str,
    /// The properties that are violated, or would be after a failure.
    pub properties: &'static [&'static str],
    /// The hazards that cause it or follow from it.
    pub hazards: &'static [&'static str],
    /// What to do; `ENTRY` stands for the address of a node.
    pub remedy: &'static str,
}

impl Kind {
    /// All kinds, in the order of a report.
    pub const ALL: [Self; 20] = [
        Self::UnreachableNode,
        Self::RefusedRequest,
        Self::ClusterDown,
        Self::MisplacedKeys,
        Self::ShardWithoutMaster,
        Self::SlotWithoutOwner,
        Self::SlotWithSeveralOwners,
        Self::OpenSlot,
        Self::DifferentOwners,
        Self::DifferentEpochs,
        Self::EqualEpochs,
        Self::UnknownNode,
        Self::SuspectedNode,
        Self::ReplicaWithoutMaster,
        Self::ReplicaWithoutLink,
        Self::ReplicaWithoutData,
        Self::MasterWithoutReplica,
        Self::ShardOnOneHost,
        Self::MajorityOnOneHost,
        Self::KnownBug,
    ];

    /// Returns the description of this kind.
    pub const fn about(self) -> About {
        use Level::{Fault, Risk};
        let (name, level, meaning, properties, hazards, remedy): (_, _, _, &[_], &[_], _) = match self {
            Self::UnreachableNode => (
                "unreachable-node",
                Fault,
                "A node of the cluster does not answer.",
                &["L4"],
                &[],
                "Start the node. If it runs at a new address, slotproof cluster fix ENTRY --node HOST:PORT \
                 introduces it again with CLUSTER MEET. If it was recreated, give fix the addresses of all nodes. \
                 If it has failed permanently, remove it: slotproof \
                 cluster del-node ENTRY ID. slotproof cluster info ENTRY says why no replica has replaced a \
                 master",
            ),
            Self::RefusedRequest => (
                "refused-request",
                Fault,
                "A node refused a request of this audit, so the report is not complete.",
                &[],
                &[],
                "Allow the user of the audit the commands INFO, PING, DBSIZE, CLUSTER, CONFIG GET, MULTI and EXEC, and SELECT for each database with keys",
            ),
            Self::ClusterDown => (
                "cluster-down",
                Fault,
                "A node says that the cluster is down, and refuses the commands of clients.",
                &["L1"],
                &[],
                "Repair the other problems first: slots without owner, and masters that do not answer",
            ),
            Self::MisplacedKeys => (
                "misplaced-keys",
                Fault,
                "A master holds keys of slots that it does not own. Backups hold them, but no client gets them.",
                &["S6", "S7"],
                &["H12", "H13", "H14", "H16"],
                "slotproof cluster fix ENTRY brings them to the owners of their slots",
            ),
            Self::ShardWithoutMaster => (
                "shard-without-master",
                Fault,
                "The replicas of a shard follow each other, or a master that is gone. No election gives them a master.",
                &["S6", "S11", "L1"],
                &["H52"],
                "slotproof cluster fix ENTRY makes the replica with the newest data the master. Do not send CLUSTER REPLICATE to these nodes: \
                 it replaces their data",
            ),
            Self::SlotWithoutOwner => (
                "slot-without-owner",
                Fault,
                "No node that answers owns a slot, so its keys can not be read or written.",
                &["L1"],
                &["H06", "H45", "H46"],
                "Start the masters that do not answer. If there are none: slotproof cluster fix ENTRY",
            ),
            Self::SlotWithSeveralOwners => (
                "slot-with-several-owners",
                Fault,
                "Several masters own a slot. When they hear of each other, all but one delete its keys.",
                &["S1", "S10"],
                &["H44", "H15"],
                "slotproof cluster fix ENTRY --search-multiple-owners",
            ),
            Self::OpenSlot => (
                "open-slot",
                Fault,
                "A slot is marked as migrating or importing. That is normal only while it is being moved.",
                &["L5"],
                &["H11", "H12", "H19", "H22"],
                "If no reshard runs at the moment: slotproof cluster fix ENTRY",
            ),
            Self::DifferentOwners => (
                "different-owners",
                Fault,
                "Nodes disagree about the owner of a slot, so some of them send clients to the wrong node.",
                &["L2"],
                &["H08", "H09", "H43"],
                "slotproof cluster fix ENTRY",
            ),
            Self::DifferentEpochs => (
                "different-epochs",
                Fault,
                "A node has recorded another config epoch for a master than the master has itself.",
                &["L2", "S4"],
                &["H33", "H46"],
                "Check that the cluster bus (by default port + 10000) is open between the two nodes. If \
                 the recorded epoch is the greater one, run CLUSTER BUMPEPOCH at the master",
            ),
            Self::EqualEpochs => (
                "equal-epochs",
                Fault,
                "Masters have the same config epoch. If two of them claim one slot, nothing says whose claim is newer.",
                &["L3", "S1"],
                &["H07", "H31"],
                "Check that the masters reach each other: then one of them takes a new epoch by itself. \
                 CLUSTER BUMPEPOCH does it by hand",
            ),
            Self::UnknownNode => (
                "unknown-node",
                Fault,
                "Some nodes know a node that other nodes do not know.",
                &["L2", "L7"],
                &["H40b", "H40c"],
                "If the node belongs to the cluster: slotproof cluster fix ENTRY. If it was removed: CLUSTER FORGET ID at each node that knows it, \
                 all within a minute",
            ),
            Self::SuspectedNode => (
                "suspected-node",
                Fault,
                "A node that answers is suspected, or marked as failed, by other nodes.",
                &["L6"],
                &["H39"],
                "Check that the cluster bus (by default port + 10000) is open between the two nodes, in \
                 both directions",
            ),
            Self::ReplicaWithoutMaster => (
                "replica-without-master",
                Fault,
                "A replica follows itself, another replica or a node that is not known.",
                &["S11"],
                &["H35", "H40f"],
                "CLUSTER REPLICATE ID at the replica, with the id of a master",
            ),
            Self::ReplicaWithoutLink => (
                "replica-without-link",
                Fault,
                "A replica has no connection to its master, so it misses all writes since then.",
                &["S6m", "L4"],
                &["H40g"],
                "The log of the replica says why it can not connect or synchronise",
            ),
            Self::ReplicaWithoutData => (
                "replica-without-data",
                Fault,
                "A replica is empty and its master is not. If the master fails permanently, the data of \
                 the shard is lost.",
                &["S6"],
                &["H40e"],
                "The log of the replica says how far its synchronisation is",
            ),
            Self::MasterWithoutReplica => (
                "master-without-replica",
                Risk,
                "No replica of a master answers. If the master fails permanently, its slots are not served.",
                &["L4"],
                &[],
                "Give the master a replica: an empty node, or one that another master can spare",
            ),
            Self::ShardOnOneHost => (
                "shard-on-one-host",
                Risk,
                "A master and all its replicas are on one host, and would be lost with it.",
                &["L4"],
                &[],
                "Give the master a replica on another host",
            ),
            Self::MajorityOnOneHost => (
                "majority-on-one-host",
                Risk,
                "Without one host there is no majority of masters, and no replica can replace a master.",
                &["L4"],
                &["H34"],
                "Let a replica on another host replace a master. This needs nodes on at least three hosts",
            ),
            Self::KnownBug => (
                "known-bug",
                Risk,
                "The version of a node has known bugs in the cluster protocol.",
                &[],
                // Each detail names its own hazards.
                &[],
                "Update the server, or see the page of each hazard for what avoids it",
            ),
        };
        About { name, level, meaning, properties, hazards, remedy }
    }

    /// Returns the kind with this name.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.about().name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_kinds_are_listed_once_in_order_and_found_by_name() {
        assert!(Kind::ALL.is_sorted_by(|a, b| a < b));
        assert_eq!(Kind::ALL.last(), Some(&Kind::KnownBug));
        assert!(Kind::ALL.into_iter().all(|kind| Kind::named(kind.about().name) == Some(kind)));
        assert_eq!(Kind::named("nothing"), None);
        let page = include_str!("../../../manual/operate/audit.md");
        assert!(kinds().iter().all(|about| page.contains(&format!("`{}`", about.name))));
    }
}

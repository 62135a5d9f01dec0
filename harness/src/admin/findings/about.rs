//! What an audit says about each kind of finding: its meaning, its urgency, the properties that it
//! violates, the hazards that lead to it, and what to do.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::Kind;

/// What is known about a kind of finding.
#[derive(Clone, Copy, Debug)]
pub struct About {
    pub(super) kind: Kind,
    /// Its name for `--ignore` and in JSON.
    pub name: &'static str,
    /// How urgent it is.
    pub severity: Severity,
    /// What it means.
    pub meaning: &'static str,
    /// The properties that are violated, or would be after a failure.
    pub properties: &'static [&'static str],
    /// The hazards that cause it or follow from it.
    pub hazards: &'static [&'static str],
    /// What to do; `ENTRY` stands for the address of a node.
    pub remedy: &'static str,
}

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Something is wrong now.
    Fault,
    /// Nothing is wrong yet, but a failure would do more harm than necessary.
    Risk,
}

/// How urgent a finding is. Later values are more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Severity {
    /// A healthy cluster of these servers has it too.
    Notice,
    /// Nothing is wrong yet, but a failure would do more harm than necessary.
    Warning,
    /// Something is wrong, and needs a repair.
    Error,
    /// Clients are refused, or keys are at stake now.
    Critical,
}

impl Severity {
    /// Returns whether something is wrong already.
    pub fn level(self) -> Level {
        if self >= Self::Error { Level::Fault } else { Level::Risk }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Critical => "critical",
        })
    }
}

impl FromStr for Severity {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = [Self::Notice, Self::Warning, Self::Error, Self::Critical];
        all.into_iter()
            .find(|it| it.to_string() == name)
            .ok_or_else(|| "use notice, warning, error or critical".into())
    }
}

/// Returns the kinds that an audit reports, in the order of a report.
pub fn kinds() -> &'static [About] {
    &KINDS
}

/// How to keep the keys of a replica that may hold a last copy.
pub(crate) const RESCUE: &str = "If its master has restarted from a complete append-only file, wait until \
    the replica has synchronised. If the master answers and has lost keys, act before that: slotproof \
    cluster failover REPLICA --takeover keeps the replica's keys, and loses what only the master has. \
    If no master answers, do not reset the replica, and do not start the master without its data";

const KINDS: [About; 38] = [
    About {
        kind: Kind::NodeStaysOut,
        name: "node-stays-out",
        severity: Severity::Error,
        meaning: "A node runs and does not join the cluster, because of what its peers know about it.",
        properties: &["L1"],
        hazards: &[],
        remedy: "Do what the node says. If backups were restored on purpose: slotproof cluster fix ENTRY",
    },
    About {
        kind: Kind::ShardStopped,
        name: "shard-stopped",
        severity: Severity::Critical,
        meaning: "A linearizable shard serves no requests, because it could else lose acknowledged writes.",
        properties: &["L1"],
        hazards: &[],
        remedy: "Do what the node says. Only if no node with all writes can come back, accept a loss: slotproof cluster \
            failover NODE --takeover",
    },
    About {
        kind: Kind::LastCopy,
        name: "last-copy",
        severity: Severity::Critical,
        meaning: "A replica has keys that no master is known to have. A full synchronisation would delete them.",
        properties: &["S6"],
        hazards: &[],
        remedy: RESCUE,
    },
    About {
        kind: Kind::UnreachableNode,
        name: "unreachable-node",
        severity: Severity::Error,
        meaning: "A node of the cluster does not answer.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Start the node. If it runs at a new address, slotproof cluster fix ENTRY --node HOST:PORT \
            introduces it again with CLUSTER MEET. If it was recreated, give fix the addresses of all nodes. \
            If it has failed permanently, remove it: slotproof \
            cluster del-node ENTRY ID. slotproof cluster info ENTRY says why no replica has replaced a \
            master",
    },
    About {
        kind: Kind::RefusedRequest,
        name: "refused-request",
        severity: Severity::Error,
        meaning: "A node refused a request of this audit, so the report is not complete.",
        properties: &[],
        hazards: &[],
        remedy: "Allow the user of the audit the commands INFO, PING, DBSIZE, CLUSTER, CONFIG GET, MULTI and EXEC, and SELECT for each database with keys",
    },
    About {
        kind: Kind::ClusterDown,
        name: "cluster-down",
        severity: Severity::Critical,
        meaning: "A node says that the cluster is down, and refuses the commands of clients.",
        properties: &["L1"],
        hazards: &[],
        remedy: "Repair the other problems first: slots without owner, and masters that do not answer",
    },
    About {
        kind: Kind::MisplacedKeys,
        name: "misplaced-keys",
        severity: Severity::Error,
        meaning: "A master holds keys of slots that it does not own. Backups hold them, but no client gets them.",
        properties: &["S6", "S7"],
        hazards: &["H12", "H13", "H14", "H16"],
        remedy: "slotproof cluster fix ENTRY brings them to the owners of their slots",
    },
    About {
        kind: Kind::ShardWithoutMaster,
        name: "shard-without-master",
        severity: Severity::Critical,
        meaning: "The replicas of a shard follow each other, or a master that is gone. No election gives them a master.",
        properties: &["S6", "S11", "L1"],
        hazards: &["H52"],
        remedy: "slotproof cluster fix ENTRY makes the replica with the newest data the master. Do not send CLUSTER REPLICATE to these nodes: \
            it replaces their data",
    },
    About {
        kind: Kind::SlotWithoutOwner,
        name: "slot-without-owner",
        severity: Severity::Critical,
        meaning: "No node that answers owns a slot, so its keys can not be read or written.",
        properties: &["L1"],
        hazards: &["H06", "H45", "H46"],
        remedy: "Start the masters that do not answer. If there are none: slotproof cluster fix ENTRY",
    },
    About {
        kind: Kind::SlotWithSeveralOwners,
        name: "slot-with-several-owners",
        severity: Severity::Critical,
        meaning: "Several masters own a slot. When they hear of each other, all but one delete its keys.",
        properties: &["S1", "S10"],
        hazards: &["H44", "H15"],
        remedy: "slotproof cluster fix ENTRY --search-multiple-owners",
    },
    About {
        kind: Kind::OpenSlot,
        name: "open-slot",
        severity: Severity::Error,
        meaning: "A slot is marked as migrating or importing. That is normal only while it is being moved.",
        properties: &["L5"],
        hazards: &["H11", "H12", "H19", "H22"],
        remedy: "If no reshard runs at the moment: slotproof cluster fix ENTRY",
    },
    About {
        kind: Kind::DifferentOwners,
        name: "different-owners",
        severity: Severity::Error,
        meaning: "Nodes disagree about the owner of a slot, so some of them send clients to the wrong node.",
        properties: &["L2"],
        hazards: &["H08", "H09", "H43"],
        remedy: "slotproof cluster fix ENTRY",
    },
    About {
        kind: Kind::DifferentEpochs,
        name: "different-epochs",
        severity: Severity::Error,
        meaning: "A node has recorded another config epoch for a master than the master has itself.",
        properties: &["L2", "S4"],
        hazards: &["H33", "H46"],
        remedy: "Check that the cluster bus (by default port + 10000) is open between the two nodes. If \
            the recorded epoch is the greater one, run CLUSTER BUMPEPOCH at the master",
    },
    About {
        kind: Kind::EqualEpochs,
        name: "equal-epochs",
        severity: Severity::Error,
        meaning: "Masters have the same config epoch. If two of them claim one slot, nothing says whose claim is newer.",
        properties: &["L3", "S1"],
        hazards: &["H07", "H31"],
        remedy: "Check that the masters reach each other: then one of them takes a new epoch by itself. \
            CLUSTER BUMPEPOCH does it by hand",
    },
    About {
        kind: Kind::UnknownNode,
        name: "unknown-node",
        severity: Severity::Error,
        meaning: "Some nodes know a node that other nodes do not know.",
        properties: &["L2", "L7"],
        hazards: &["H40b", "H40c"],
        remedy: "If the node belongs to the cluster: slotproof cluster fix ENTRY. If it was removed: CLUSTER FORGET ID at each node that knows it, \
            all within a minute",
    },
    About {
        kind: Kind::SuspectedNode,
        name: "suspected-node",
        severity: Severity::Error,
        meaning: "A node that answers is suspected, or marked as failed, by other nodes.",
        properties: &["L6"],
        hazards: &["H39"],
        remedy: "Check that the cluster bus (by default port + 10000) is open between the two nodes, in \
            both directions",
    },
    About {
        kind: Kind::ReplicaWithoutMaster,
        name: "replica-without-master",
        severity: Severity::Error,
        meaning: "A replica follows itself, another replica or a node that is not known.",
        properties: &["S11"],
        hazards: &["H35", "H40f"],
        remedy: "CLUSTER REPLICATE ID at the replica, with the id of a master",
    },
    About {
        kind: Kind::ReplicaWithoutLink,
        name: "replica-without-link",
        severity: Severity::Error,
        meaning: "A replica has no connection to its master, so it misses all writes since then.",
        properties: &["S6m", "L4"],
        hazards: &["H40g"],
        remedy: "The log of the replica says why it can not connect or synchronise",
    },
    About {
        kind: Kind::ReplicaWithoutData,
        name: "replica-without-data",
        severity: Severity::Error,
        meaning: "A replica is empty and its master is not. If the master fails permanently, the data of \
            the shard is lost.",
        properties: &["S6"],
        hazards: &["H40e"],
        remedy: "The log of the replica says how far its synchronisation is",
    },
    About {
        kind: Kind::UnreachableAddress,
        name: "unreachable-address",
        severity: Severity::Critical,
        meaning: "Clients are sent to an address at which the node does not answer, seen from this machine.",
        properties: &["S6"],
        hazards: &[],
        remedy: "Correct cluster-announce-ip, cluster-announce-port, cluster-announce-hostname or \
            cluster-preferred-endpoint-type. If the node has moved: slotproof cluster fix ENTRY",
    },
    About {
        kind: Kind::ReplicaLacksWrite,
        name: "replica-lacks-write",
        severity: Severity::Error,
        meaning: "A replica could not apply a write of its master. If it runs Slotproof, it confirms no writes and is not elected.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Stop the clients that send such writes and restart the replica, or use a replica that runs the server of the master",
    },
    About {
        kind: Kind::StuckMigration,
        name: "stuck-migration",
        severity: Severity::Error,
        meaning: "A job of an atomic migration has not finished, and does not advance.",
        properties: &["L5"],
        hazards: &[],
        remedy: "slotproof cluster fix ENTRY cancels it, and the slots stay with their owner. Do not cancel it at the source by \
            hand: that can lose writes",
    },
    About {
        kind: Kind::UnconfirmedMigration,
        name: "unconfirmed-migration",
        severity: Severity::Critical,
        meaning: "A target has taken slots after the source had given up the job. Writes that the source accepted in between are lost.",
        properties: &["S6"],
        hazards: &["H03", "H04"],
        remedy: "Check the writes to these slots from the time of the job. The audit reports this problem \
            for one day",
    },
    About {
        kind: Kind::RefusedWrites,
        name: "refused-writes",
        severity: Severity::Critical,
        meaning: "A node refuses or holds the writes of clients, or would do so as a master.",
        properties: &[],
        hazards: &[],
        remedy: "MISCONF: repair the disk, as the log of the node says. OOM: raise maxmemory, or move slots away. \
            NOREPLICAS: start or add a replica. A pause: CLIENT UNPAUSE",
    },
    About {
        kind: Kind::ReplicaLags,
        name: "replica-lags",
        severity: Severity::Error,
        meaning: "A replica has a connection to its master, and does not keep up. A failover loses what it lacks.",
        properties: &["S6m"],
        hazards: &[],
        remedy: "Check whether the replica is paused or overloaded, and whether its network is too slow",
    },
    About {
        kind: Kind::KeptWrites,
        name: "kept-writes",
        severity: Severity::Error,
        meaning: "A node has saved writes that its master may lack, and has copied that master since.",
        properties: &["S6"],
        hazards: &[],
        remedy: "Restore that file into a spare cluster, and copy the keys that you need. Then move the file out of the \
            node's directory. Do the same with each earlier file beside it whose name begins alike",
    },
    About {
        kind: Kind::AcceptedLoss,
        name: "accepted-loss",
        severity: Severity::Error,
        meaning: "All members of a shard have lost writes that had no fsync, and it has gone on with the best data. \
            Acknowledged writes may be missing.",
        properties: &["S6"],
        hazards: &[],
        remedy: "Check the data, and leave appendonly and appendfsync at their defaults. Then clear the report: \
            slotproof cluster call ENTRY CONFIG RESETSTAT",
    },
    About {
        kind: Kind::NotLinearizable,
        name: "not-linearizable",
        severity: Severity::Error,
        meaning: "Some nodes have cluster-linearizable yes, and a master lacks it or has no view yet. Without a view, a failover can lose acknowledged writes.",
        properties: &["S6"],
        hazards: &[],
        remedy: "Start the nodes that are down, and give all the same setting: slotproof cluster call ENTRY CONFIG SET \
            cluster-linearizable yes",
    },
    About {
        kind: Kind::WithoutGuarantee,
        name: "without-guarantee",
        severity: Severity::Warning,
        meaning: "Some nodes have cluster-linearizable auto, and a shard follows the ordinary rules. Its failover can \
            lose acknowledged writes.",
        properties: &["S6m"],
        hazards: &[],
        remedy: "Start the nodes that are down, and upgrade or replace those that lack the setting. To do without the \
            guarantee, give each Slotproof node cluster-linearizable no",
    },
    About {
        kind: Kind::MasterWithoutReplica,
        name: "master-without-replica",
        severity: Severity::Warning,
        meaning: "No replica of a master answers. If the master fails permanently, its slots are not served.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Give the master a replica: an empty node, or one that another master can spare",
    },
    About {
        kind: Kind::ShardOnOneHost,
        name: "shard-on-one-host",
        severity: Severity::Warning,
        meaning: "A master and all its replicas are on one host, and would be lost with it.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Give the master a replica on another host",
    },
    About {
        kind: Kind::MajorityOnOneHost,
        name: "majority-on-one-host",
        severity: Severity::Warning,
        meaning: "Without one host there is no majority of masters, and no replica can replace a master.",
        properties: &["L4"],
        hazards: &["H34"],
        remedy: "Let a replica on another host replace a master. This needs nodes on at least three hosts",
    },
    About {
        kind: Kind::KnownBug,
        name: "known-bug",
        severity: Severity::Notice,
        meaning: "The version of a node has known bugs in the cluster protocol.",
        properties: &[],
        hazards: &[],
        remedy: "Update the server, or see the page of each hazard for what avoids it",
    },
    About {
        kind: Kind::MasterNotReplaceable,
        name: "master-not-replaceable",
        severity: Severity::Warning,
        meaning: "If a master fails, none of its replicas is elected in its place.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Remove the cause, or add a replica. If the master has failed already: slotproof cluster failover REPLICA \
            --force, or --takeover if too few masters can vote",
    },
    About {
        kind: Kind::FailedMigration,
        name: "failed-migration",
        severity: Severity::Warning,
        meaning: "A job of an atomic migration has failed, and its slots are still where they were.",
        properties: &[],
        hazards: &[],
        remedy: "Remove the cause that the nodes name, and move the slots again. slotproof cluster fix ENTRY removes what the \
            job has left behind",
    },
    About {
        kind: Kind::ReplicaNotReady,
        name: "replica-not-ready",
        severity: Severity::Warning,
        meaning: "After a failover, a replica would not serve all clients and keys of its master.",
        properties: &[],
        hazards: &[],
        remedy: "Give the replica the users, the commands and the memory that its master has",
    },
    About {
        kind: Kind::ForgottenReplica,
        name: "forgotten-replica",
        severity: Severity::Warning,
        meaning: "A removed node still copies a master. It confirms writes, cannot be elected, and prevents a hand-over.",
        properties: &[],
        hazards: &[],
        remedy: "Stop that node. To use it again, run slotproof cluster fix with its address",
    },
    About {
        kind: Kind::ReplicaNotMember,
        name: "replica-not-member",
        severity: Severity::Warning,
        meaning: "A replica of a linearizable shard may lack acknowledged writes, so it cannot replace its master.",
        properties: &["L4"],
        hazards: &[],
        remedy: "Wait until it has caught up and has rewritten its append-only file. It needs cluster-linearizable, \
            and the cluster needs three nodes",
    },
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn all_kinds_are_listed_once_in_order_and_found() {
        assert!(KINDS.is_sorted_by(|a, b| a.kind < b.kind && a.severity.level() <= b.severity.level()));
        assert_eq!(KINDS.len(), Kind::Stranger as usize, "the finer kinds follow those of the table");
        assert_eq!(BTreeSet::from_iter(KINDS.map(|it| it.name)).len(), KINDS.len());
        assert!(KINDS.iter().all(|it| it.kind.about().name == it.name));
    }

    #[test]
    fn the_manual_has_each_kind_in_the_row_of_its_severity() {
        let page = include_str!("../../../manual/operate/audit.md");
        for about in kinds() {
            let row = page.lines().find(|line| line.starts_with(&format!("| `{}` |", about.severity)));
            assert!(row.is_some_and(|row| row.contains(&format!("`{}`", about.name))), "{}", about.name);
        }
    }
}

//! The kinds of findings.

use super::about::{About, kinds};

/// What a finding is about. An audit reports the first kinds, which [`kinds`] describes. Commands tell the
/// finer kinds after them apart, and an audit reports each under one of the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[allow(missing_docs, reason = "`about` returns the meaning")]
pub enum Kind {
    NodeStaysOut,
    ShardStopped,
    LastCopy,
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
    UnreachableAddress,
    ReplicaLacksWrite,
    StuckMigration,
    UnconfirmedMigration,
    RefusedWrites,
    ReplicaLags,
    KeptWrites,
    AcceptedLoss,
    NotLinearizable,
    WithoutGuarantee,
    MasterWithoutReplica,
    ShardOnOneHost,
    MajorityOnOneHost,
    KnownBug,
    MasterNotReplaceable,
    FailedMigration,
    ReplicaNotReady,
    ForgottenReplica,
    ReplicaNotMember,

    /// A node does not know another one, although both answer.
    Stranger,
    /// Slots are open at a replica and not at its master. A failover would open them for clients.
    StaleMark,
    /// A master has keys of foreign slots, and does not show which slots these are.
    HiddenKeys,
    /// Such keys could not be counted, because an atomic migration hides keys too.
    HiddenByJob,
    /// A replica may have a last copy, and no master of its shard answers.
    CopyWithoutMaster,
    /// A replica has more keys than its master, and deletes them within seconds.
    CopyAtStake,
    /// A server copies a master, and may be a node that the cluster has forgotten.
    UnknownFollower,
    /// A master does not answer, or has become a replica.
    NoMaster,
    /// A replica receives or loads a full copy.
    Copying,
    /// A node has paused its writes, or is a master that loads its data.
    Paused,
    /// A replica does not answer.
    Silent,
    /// A replica is dead and marked as failed, and only a hand-over needs it.
    Dead,
    /// The nodes of a hand-over do not agree on the master of a replica.
    Disputed,
    /// A node of a hand-over's target has failed to write its data files.
    Unsaved,
    /// A node has an open record of an earlier hand-over.
    Unfinished,
    /// INFO lacks fields that the checks read.
    Fields,
    /// A node has no room for the keys.
    Room,
    /// A node has no room, and would evict keys to make some.
    Eviction,
    /// The keys of a job can take more memory at its target than at its source.
    Growth,
    Users,
    Functions,
    Commands,
    /// A node cannot hold the keys as their owner does, or has old copies of them.
    Data,
    /// One node cannot reach another, or log in there.
    Route,
    /// A key blocks both masters while MIGRATE sends it.
    LargeKey,
    /// A key blocks the source while it is deleted after a job.
    SlowDeletion,
    /// The checks have not tried an event.
    NotTried,

    // An audit leaves the remaining kinds out.
    /// A master does not answer, and may have keys that no other master has.
    MissedMaster,
    /// A node does not answer, and no other node suspects it.
    Unsuspected,
    /// A replica does not answer, and is not marked as failed. The second node is its master.
    ReplicaMayRun,
    /// A replica has not lost its link, but its master would refuse its next login.
    RefusedLogin,
    /// No replica of a master answers or may run. The master need not own slots.
    Unprotected,
    /// The other masters are no majority if one fails.
    TooFewMasters,
    /// A node belongs to a linearizable shard.
    HasView,
    /// Such a node has `cluster-linearizable yes`, so its shard does not give the guarantee up.
    InsistsOnView,
    /// A node is the only member of its view, so its failure stops its shard although it has a replica.
    SoleMember,
    /// A master gets from its replica at a start what its files lack.
    Refilled,
    /// A node evicts keys, and has nearly reached its limit of memory.
    FullCache,
    /// A node has no append-only file.
    SnapshotsOnly,
    /// Redis and Valkey reply before they write to the append-only file while an fsync is slow.
    WrittenLate,
    /// The append-only file awaits a rewrite, which may be the first one.
    AwaitsRewrite,
    /// A node keeps all writes unless its machine loses power.
    SyncedLate,
    /// A node does not show the settings of its files.
    FilesUnshown,
    /// A Slotproof node does not show `cluster-rules`.
    RulesUnshown,
    /// A node does not show a directive that the protocol reads.
    DirectiveUnshown,
    /// A node does not show its current epoch.
    EpochUnshown,
    /// A node does not list its jobs of atomic migration.
    JobsUnlisted,
    /// A node is not known to follow the hardened rules.
    NotHardened,
    /// A Slotproof node follows the rules of another server.
    ImitatesBugs,
    /// A node has asked for votes, and can win a second election with them.
    OldVotes,
}

impl Kind {
    /// Returns the kind under which an audit reports it.
    pub(crate) fn reported(self) -> Self {
        match self {
            _ if self < Self::Stranger => self,
            Self::Stranger => Self::UnknownNode,
            Self::StaleMark => Self::OpenSlot,
            Self::HiddenKeys | Self::HiddenByJob => Self::MisplacedKeys,
            Self::CopyWithoutMaster | Self::CopyAtStake => Self::LastCopy,
            Self::UnknownFollower => Self::ForgottenReplica,
            Self::NoMaster | Self::Copying => Self::ReplicaWithoutLink,
            Self::Paused => Self::RefusedWrites,
            _ => Self::ReplicaNotReady,
        }
    }

    /// Returns what an audit says about it.
    pub fn about(self) -> &'static About {
        let reported = self.reported();
        kinds().iter().find(|it| it.kind == reported).expect("the table has each kind before `Stranger`")
    }
}

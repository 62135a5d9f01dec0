//! Seeded faults: rules of the protocol that are broken on purpose, inside the step. They let tests
//! see that the checker reports such mistakes.

use crate::effect::{Effect, Stamp};
use crate::input::Timer;

/// One broken rule. It is not a version of the protocol, and no configuration file can set it. A
/// world or a test sets it in [`crate::Config::mutation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Mutation {
    /// A node that needs a new config epoch takes the greatest one that it knows, and not a greater
    /// one (S9).
    BumpToSameEpoch,
    /// Epoch collisions are not resolved (S1 at quiescence, L3).
    NoCollisionResolution,
    /// A node takes over the config epoch in a header even if it is lower than the recorded one
    /// (S4).
    EpochGoesBack,
    /// One report less than a majority is enough for FAIL (S5).
    QuorumOneLess,
    /// An expired failure report is counted (S5).
    ReportsNeverExpire,
    /// A claim of any epoch takes a slot (S10, S11).
    ClaimAtAnyEpoch,
    /// A node that takes a slot from its owner records that the next owner does not claim the slot.
    /// So a claim of any epoch takes the slot from the next owner (S10).
    SlotStaysUnclaimed,
    /// The keys of a slot are deleted when MIGRATING is set (S6, S10).
    DropKeysOnMigrating,
    /// An importing node serves without ASKING (S6, S8).
    ImportingServesWithoutAsking,
    /// SETSLOT NODE does not ask whether keys are left (S6).
    SetSlotNodeIgnoresKeys,
    /// SETSLOT STABLE clears nothing (L5).
    StableKeepsOpen,
    /// UPDATE messages are ignored (L2).
    IgnoreUpdates,
    /// A slot that another node claims loses its owner, and the claiming node does not become the
    /// owner (L2).
    RebindLosesSlot,
    /// FAIL is never undone (L6).
    FailForever,
    /// PFAIL is not cleared by a PONG (L6).
    PfailForever,
    /// An importing node runs a command on several keys although some are not there (S14).
    ServesWithMissingKeys,
    /// FORGET does not keep the node from being learned again (L7).
    ForgetsTheBlacklist,
    /// MEET is answered with OK, and no handshake begins (L2).
    IgnoreMeet,
    /// RESET HARD sets the epochs to 0, and the node keeps its name (S4).
    HardResetKeepsName,
    /// If another node answers at the address of a known peer, the entry of the peer gets the name
    /// of that node (S13).
    AcceptsForeignName,
    /// A node sends a MEET to each unknown node that gossip names, at the address in the gossip
    /// (S13; Redis before 5.0.10 and 6.0.5).
    GossipMeetsUnknown,
    /// MIGRATE does not delete the key at the source (S7).
    MigrateKeepsKey,
    /// MIGRATE deletes the key at the source although the target refused it (S6).
    MigrateDeletesOnError,
    /// A master votes although it has voted in this epoch (S2).
    VotesTwice,
    /// A master does not make its vote durable before it sends it (S2; Redis before 3.2.12 and
    /// 4.0.9).
    VoteIsNotDurable,
    /// A master sends each vote twice (S3).
    SendsVoteTwice,
    /// One vote is enough to win an election (S3).
    OneVoteIsEnough,
    /// In a manual failover, the replica asks for votes before it has all data of its master (S6).
    StartsBehind,
    /// A replica that replaces its master does not take one of the slots (S12).
    TakesNotAllSlots,
    /// A replica that is to move to a master without replicas follows another replica of its own
    /// master instead (S11).
    MovesToReplica,
    /// A replica waits for the delay before an election, and then does not ask for votes (L4).
    NeverAsksForVotes,
    /// A step keeps and announces its promises although they could not be saved (S15).
    PromisesUnsaved,
    /// A reply that waits for a replica leaves without one when it times out (S6m).
    ConfirmsAtTimeLimit,
    /// A promoted replica lets a replica continue its former history beyond the point where it has left
    /// that history (S17).
    ContinuesPastBranch,
    /// Each node announces the offset 0, so names decide the rank of replicas (S18).
    AnnouncesNoOffset,
    /// A replica does not tell a master that starts how far its data goes (S18).
    HidesNewerData,
    /// A node promises nothing about its files, so an old backup is not noticed (S18).
    PromisesNoWrite,
    /// A replica takes the dump of a master that has lost writes, and does not save its own data first
    /// (S19).
    OverwritesLostWrites,
    /// A promoted replica refuses PSYNC, as if it still had no connection with a master (L8).
    RefusesAfterPromotion,
    /// A replica that has dropped its data for a dump may be elected (S18; Slotproof 58f4022).
    ElectedWhileEmpty,
    /// In a manual failover, a replica compares its offset with that of a master to which it is not
    /// connected (S6; Slotproof 58f4022).
    TakesOverWithoutLink,
    /// A master that is asked to stop all writes notes that, and does not emit the effect (S16, S6).
    ForgetsToStopWrites,
    /// A master whose manual failover is over does not emit the effect that lets writes go on (S16).
    ForgetsToResumeWrites,
    /// A replica waits for the delay before its election, and does not arm the timer (S16, L4).
    ForgetsToArm,
    /// The timer of a manual failover is not cancelled when the failover is over (S16).
    ForgetsToCancel,
    /// A master does not emit the effect that reports its slots to its replicas (S16).
    ForgetsToTellReplicas,
    /// A node does not emit the effect that publishes new routes (S16).
    ForgetsRoutes,
    /// A node gets another master or becomes one, and does not emit the effect for replication (S16).
    ForgetsToReplicate,
    /// A replica does not emit the effect that says that its data is of another shard (S16).
    ForgetsNewShard,
    /// A node does not emit the effect that notes the time of an import (S16).
    ForgetsImportTime,
    /// The target of an atomic migration takes the slots as soon as it has the snapshot (S6).
    TakesSlotsAfterSnapshot,
    /// The target of an atomic migration takes the slots without a new config epoch (S6).
    TakesSlotsWithoutEpoch,
    /// The source of a hand-over goes on serving the slots that it has called frozen (S6).
    FreezesNothing,
    /// The source of a hand-over freezes the slots before its replicas have the record (S7).
    SkipsSourceReplicas,
    /// The target of a hand-over proposes the move before its replicas have the data (S10).
    SkipsTargetReplicas,
    /// The source of a hand-over does not save its record (S10).
    RecordIsNotDurable,
    /// The source of a hand-over serves the slots again when its timeout expires (S6).
    ThawsAtTimeLimit,
    /// The target of a hand-over takes the slots without the votes of a majority (S6).
    TargetDecidesAlone,
    /// A voter of a hand-over votes in a ballot below one that it has promised (S6).
    BreaksPromise,
    /// A voter of a hand-over answers before its promise or vote is durable (S10).
    BallotIsNotDurable,
    /// The leader of a ballot proposes that the slots stay, although a voter has accepted the move (S6).
    IgnoresAcceptedMove,
    /// A replica asks for votes although it does not know the outcome of a hand-over (S9).
    StandsInDoubt,
    /// A promoted replica of the target does not take the slots that have moved to its shard (S6m).
    SuccessorTakesNoSlots,
    /// A promoted replica of the source does not delete the keys that have moved (L5).
    SuccessorKeepsOldCopy,
    /// A node takes slots, and with them a new epoch, while it has frozen other slots (S9).
    TakesSlotsWhileFrozen,
    /// A voter forgets a hand-over as soon as it knows the outcome (S10).
    ForgetsRecordEarly,
    /// A leader whose ballot is refused promises the later ballot, and does not save that (Slotproof b8132e00).
    PromiseIsNotSaved,
    /// The source asks replicas whether they need the votes while the target can still propose the move
    /// (Slotproof b8132e00).
    AsksReplicasFirst,
    /// A node forgets a record before its data files are past it, so it can read the terms again, or start
    /// with the moved keys (Slotproof b8132e00).
    ForgetsBeforeFiles,
    /// A replica of the target confirms an import that its files lack (Slotproof b8132e00).
    ConfirmsBeforeFiles,
    /// The target takes slots whose keys it has lost in a crash (Slotproof b8132e00).
    TakesSlotsWithoutData,
    /// A replica with an open record gives no copy to its own master, which needs it to start (Slotproof
    /// b8132e00).
    WithholdsCopyFromMaster,
    /// A master does not remember which replica has replaced it, and leaves its shard with a slot that has
    /// moved (Slotproof b8132e00).
    ForgetsSuccessor,
    /// The target proposes a move although its data files lack the keys (S6; Slotproof b8132e00 with snapshots).
    ProposesBeforeFiles,
    /// A replica drops its data for a dump while a forced failover waits for votes (S18; Slotproof b8132e00).
    LoadsDuringFailover,
}

impl Mutation {
    /// Whether a node with this seeded fault leaves out an effect that a rule emits.
    pub(crate) fn forgets(self, effect: &Effect) -> bool {
        matches!(
            (self, effect),
            (Self::ForgetsToStopWrites, Effect::StopWrites(true))
                | (Self::ForgetsToResumeWrites, Effect::StopWrites(false))
                | (Self::ForgetsToArm, Effect::Arm { timer: Timer::ElectionDelay, .. })
                | (Self::ForgetsToCancel, Effect::Cancel(Timer::ManualFailoverEnds))
                | (Self::ForgetsToTellReplicas, Effect::TellReplicas)
                | (Self::ForgetsRoutes, Effect::RoutesChanged)
                | (Self::ForgetsToReplicate, Effect::Replicate(_))
                | (Self::ForgetsNewShard, Effect::JoinedShard)
                | (Self::ForgetsImportTime, Effect::Stamp { stamp: Stamp::TookOver, .. })
        )
    }
}

//! Seeded faults: rules of the protocol that are broken on purpose, inside the step. They let tests
//! see that the checker reports such mistakes.

pub(crate) mod split;
pub(crate) mod views;

/// One broken rule. It is not a version of the protocol, and no configuration file can set it. A
/// world or a test sets it in [`crate::Config::mutation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Mutation {
    /// A node that needs a new config epoch takes the greatest one that it knows, and not a greater
    /// one. Breaks: a slot's new owner has a greater epoch (S9).
    BumpToSameEpoch,
    /// Epoch collisions are not resolved. Breaks: a slot has at most one owner per epoch (S1);
    /// masters get distinct config epochs (L3).
    NoCollisionResolution,
    /// A node takes over the config epoch in a header even if it is lower than the recorded one.
    /// Breaks: config epochs never decrease (S4).
    EpochGoesBack,
    /// One report less than a majority is enough for FAIL. Breaks: only a majority marks a node
    /// FAIL (S5).
    QuorumOneLess,
    /// An expired failure report is counted. Breaks: only a majority marks a node FAIL (S5).
    ReportsNeverExpire,
    /// A claim of any epoch takes a slot. Breaks: a former owner deletes only moved keys (S10);
    /// every replica follows a master (S11).
    ClaimAtAnyEpoch,
    /// A node that takes a slot from its owner records that the next owner does not claim the slot.
    /// So a claim of any epoch takes the slot from the next owner. Breaks: a former owner deletes
    /// only moved keys (S10).
    SlotStaysUnclaimed,
    /// The keys of a slot are deleted when MIGRATING is set. Breaks: clients find every key (S6); a
    /// former owner deletes only moved keys (S10).
    DropKeysOnMigrating,
    /// An importing node serves without ASKING. Breaks: clients find every key (S6); deleted keys
    /// stay deleted (S8).
    ImportingServesWithoutAsking,
    /// SETSLOT NODE does not ask whether keys are left. Breaks: clients find every key (S6).
    SetSlotNodeIgnoresKeys,
    /// SETSLOT STABLE clears nothing. Breaks: every migration is cleaned up (L5).
    StableKeepsOpen,
    /// UPDATE messages are ignored. Breaks: all nodes come to agree on owners and epochs (L2).
    IgnoreUpdates,
    /// A slot that another node claims loses its owner, and the claiming node does not become the
    /// owner. Breaks: all nodes come to agree on owners and epochs (L2).
    RebindLosesSlot,
    /// FAIL is never undone. Breaks: no running node stays suspected (L6).
    FailForever,
    /// PFAIL is not cleared by a PONG. Breaks: no running node stays suspected (L6).
    PfailForever,
    /// An importing node runs a command on several keys although some are not there. Breaks: a
    /// multi-key command sees all its keys (S14).
    ServesWithMissingKeys,
    /// FORGET does not keep the node from being learned again. Breaks: a removed node stays out
    /// (L7).
    ForgetsTheBlacklist,
    /// MEET is answered with OK, and no handshake begins. Breaks: all nodes come to agree on owners
    /// and epochs (L2).
    IgnoreMeet,
    /// RESET HARD sets the epochs to 0, and the node keeps its name. Breaks: config epochs never
    /// decrease (S4).
    HardResetKeepsName,
    /// If another node answers at the address of a known peer, the entry of the peer gets the name
    /// of that node. Breaks: separate clusters never merge (S13).
    AcceptsForeignName,
    /// A node sends a MEET to each unknown node that gossip names, at the address in the gossip (as
    /// in Redis before 5.0.10 and 6.0.5). Breaks: separate clusters never merge (S13).
    GossipMeetsUnknown,
    /// MIGRATE does not delete the key at the source. Breaks: a key is on at most one master (S7).
    MigrateKeepsKey,
    /// MIGRATE deletes the key at the source although the target refused it. Breaks: clients find
    /// every key (S6).
    MigrateDeletesOnError,
    /// A master votes although it has voted in this epoch. Breaks: a master votes at most once per
    /// epoch (S2).
    VotesTwice,
    /// A master does not make its vote durable before it sends it (as in Redis before 3.2.12 and
    /// 4.0.9). Breaks: a master votes at most once per epoch (S2).
    VoteIsNotDurable,
    /// A master sends each vote twice. Breaks: an election has one winner with a majority (S3).
    SendsVoteTwice,
    /// One vote is enough to win an election. Breaks: an election has one winner with a majority
    /// (S3).
    OneVoteIsEnough,
    /// In a manual failover, the replica asks for votes before it has all data of its master.
    /// Breaks: clients find every key (S6).
    StartsBehind,
    /// A replica that replaces its master does not take one of the slots. Breaks: each shard has
    /// one master with slots (S12).
    TakesNotAllSlots,
    /// A replica that is to move to a master without replicas follows another replica of its own
    /// master instead. Breaks: every replica follows a master (S11).
    MovesToReplica,
    /// A replica waits for the delay before an election, and then does not ask for votes. Breaks: a
    /// failed master is replaced (L4).
    NeverAsksForVotes,
    /// A step keeps and announces its promises although they could not be saved. Breaks: a restart
    /// keeps a master's claim and vote (S15).
    PromisesUnsaved,
    /// A reply that waits for a replica leaves without one when it times out. Breaks: only
    /// replication lag loses writes (S6m).
    ConfirmsAtTimeLimit,
    /// A promoted replica lets a replica continue its former history beyond the point where it has
    /// left that history. Breaks: replicas never diverge from their master (S17).
    ContinuesPastBranch,
    /// Each node announces the offset 0, so names decide the rank of replicas. Breaks: the master
    /// serves each confirmed write (S18).
    AnnouncesNoOffset,
    /// A replica does not tell a master that starts how far its data goes. Breaks: the master
    /// serves each confirmed write (S18).
    HidesNewerData,
    /// A node promises nothing about its files, so an old backup is not noticed. Breaks: the master
    /// serves each confirmed write (S18).
    PromisesNoWrite,
    /// A replica takes the dump of a master that has lost writes, and does not save its own data
    /// first. Breaks: some node keeps each confirmed write (S19).
    OverwritesLostWrites,
    /// A former master takes the dump of its successor, and does not save the writes that only it has (as in
    /// Slotproof 0.1.3). Breaks: some node keeps each confirmed write (S19).
    OverwritesOwnWrites,
    /// The append-only file of a master names the place after its next write. Breaks: replicas never
    /// diverge from their master (S17).
    MarksNextWrite,
    /// A master acknowledges a step of a move as soon as one of its replicas has it (as in Slotproof
    /// 0.1.3). Breaks: only replication lag loses writes (S6m).
    OneReplicaSuffices,
    /// A master whose files may lack writes joins while its replica is down (as in Slotproof 0.1.3).
    /// Breaks: the master serves each confirmed write (S18).
    JoinsWithoutReplica,
    /// A promoted replica refuses PSYNC, as if it still had no connection with a master. Breaks:
    /// replicas catch up (L8).
    RefusesAfterPromotion,
    /// A replica that has dropped its data for a dump may be elected (as in Slotproof 58f4022).
    /// Breaks: the master serves each confirmed write (S18).
    ElectedWhileEmpty,
    /// In a manual failover, a replica compares its offset with that of a master to which it is not
    /// connected (as in Slotproof 58f4022). Breaks: clients find every key (S6).
    TakesOverWithoutLink,
    /// A master that is asked to stop all writes notes that, and does not emit the effect. Breaks:
    /// a node's effects match its state (S16); clients find every key (S6).
    ForgetsToStopWrites,
    /// A master whose manual failover is over does not emit the effect that lets writes go on.
    /// Breaks: a node's effects match its state (S16).
    ForgetsToResumeWrites,
    /// A replica waits for the delay before its election, and does not arm the timer. Breaks: a
    /// node's effects match its state (S16); a failed master is replaced (L4).
    ForgetsToArm,
    /// The timer of a manual failover is not cancelled when the failover is over. Breaks: a node's
    /// effects match its state (S16).
    ForgetsToCancel,
    /// A master does not emit the effect that reports its slots to its replicas. Breaks: a node's
    /// effects match its state (S16).
    ForgetsToTellReplicas,
    /// A node does not emit the effect that publishes new routes. Breaks: a node's effects match
    /// its state (S16).
    ForgetsRoutes,
    /// A node gets another master or becomes one, and does not emit the effect for replication.
    /// Breaks: a node's effects match its state (S16).
    ForgetsToReplicate,
    /// A replica does not emit the effect that says that its data is of another shard. Breaks: a
    /// node's effects match its state (S16).
    ForgetsNewShard,
    /// A node does not emit the effect that notes the time of an import. Breaks: a node's effects
    /// match its state (S16).
    ForgetsImportTime,
    /// The target of an atomic migration takes the slots as soon as it has the snapshot. Breaks:
    /// clients find every key (S6).
    TakesSlotsAfterSnapshot,
    /// The target of an atomic migration takes the slots without a new config epoch. Breaks:
    /// clients find every key (S6).
    TakesSlotsWithoutEpoch,
    /// The source of a hand-over goes on serving the slots that it has called frozen. Breaks:
    /// clients find every key (S6).
    FreezesNothing,
    /// The source of a hand-over freezes the slots before its replicas have the record. Breaks: a
    /// key is on at most one master (S7).
    SkipsSourceReplicas,
    /// The target of a hand-over proposes the move before its replicas have the data. Breaks: a
    /// former owner deletes only moved keys (S10).
    SkipsTargetReplicas,
    /// The source of a hand-over does not save its record. Breaks: a former owner deletes only
    /// moved keys (S10).
    RecordIsNotDurable,
    /// The source of a hand-over serves the slots again when its timeout expires. Breaks: clients
    /// find every key (S6).
    ThawsAtTimeLimit,
    /// The target of a hand-over takes the slots without the votes of a majority. Breaks: clients
    /// find every key (S6).
    TargetDecidesAlone,
    /// A voter of a hand-over votes in a ballot below one that it has promised. Breaks: clients
    /// find every key (S6).
    BreaksPromise,
    /// A voter of a hand-over answers before its promise or vote is durable. Breaks: a former owner
    /// deletes only moved keys (S10).
    BallotIsNotDurable,
    /// The leader of a ballot proposes that the slots stay, although a voter has accepted the move.
    /// Breaks: clients find every key (S6).
    IgnoresAcceptedMove,
    /// A replica asks for votes although it does not know the outcome of a hand-over. Breaks: a
    /// slot's new owner has a greater epoch (S9).
    StandsInDoubt,
    /// A promoted replica of the target does not take the slots that have moved to its shard.
    /// Breaks: only replication lag loses writes (S6m).
    SuccessorTakesNoSlots,
    /// A promoted replica of the source does not delete the keys that have moved. Breaks: every
    /// migration is cleaned up (L5).
    SuccessorKeepsOldCopy,
    /// A node takes slots, and with them a new epoch, while it has frozen other slots. Breaks: a
    /// slot's new owner has a greater epoch (S9).
    TakesSlotsWhileFrozen,
    /// A voter forgets a hand-over as soon as it knows the outcome. Breaks: a former owner deletes
    /// only moved keys (S10).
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
    /// The target proposes a move although its data files lack the keys (as in Slotproof b8132e00
    /// with snapshots). Breaks: clients find every key (S6).
    ProposesBeforeFiles,
    /// A replica drops its data for a dump while a forced failover waits for votes (as in Slotproof
    /// b8132e00). Breaks: the master serves each confirmed write (S18).
    LoadsDuringFailover,
    /// The router serves a slot that a hand-over holds.
    ServesFrozenSlot,
    /// The router answers reads of a slot that a hand-over holds, and holds only its writes.
    ReadsFrozenSlot,
    /// A hand-over holds only the first of its slots.
    FreezesFirstSlotOnly,
    /// A hand-over does not wait for the confirmation of a replica that is marked PFAIL.
    SkipsSuspectedReplicas,
    /// A promoted replica still reads the terms in the stream of its former master.
    MasterReadsTerms,
    /// A node that has loaded the journal of an import continues the stream at the place of its snapshot.
    ContinuesBehindJournal,
    /// A node does not answer PINGs.
    ForgetsToAnswer,
    /// A node keeps its connection to the former address of a peer.
    ForgetsToDisconnect,
    /// The failure report of a replica counts like that of a master.
    ReplicasReport,
    /// A node notes failure reports, and never counts them.
    NeverCountsReports,
    /// A node that reaches exactly half of the masters calls the cluster ok.
    HalfIsMajority,
    /// A master votes for a replica whose master it has not marked FAIL.
    VotesWithoutFail,
    /// A master serves its slots while its cluster is down.
    ServesWhileDown,
    /// A replica serves the slots of its master as its own.
    ReplicaServesWrites,
    /// After ASKING a master serves any slot, also one that it does not import.
    AskingOpensAnySlot,
    /// A replica ignores the open slots that its master reports.
    IgnoresOpenSlots,
    /// A replica serves reads of a slot that its master has given away (as in Slotproof 0.1.3).
    ServesLeftSlot,
    /// A master answers reads while a replica replaces it in a manual failover (as in Slotproof 0.1.3).
    ReadsWhileStopped,
}

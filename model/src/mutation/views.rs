//! Seeded faults of the linearizable shard. The checker shows that it finds each of them.

/// One broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum Mistake {
    /// A read counts the last mark, and writes none of its own.
    ReadHasNoMark,
    /// The reply to a read is not held.
    ReadsSkipGate,
    /// A master sends its held replies when it is deposed.
    DeposedMasterAnswers,
    /// A master reports an expired key as missing, and has not deleted it.
    ExpiryStaysHidden,
    /// A master answers before its own file has the write.
    SkipsOwnFile,
    /// A replica confirms what its file does not have yet.
    ConfirmsBeforeFile,
    /// A node confirms without fsync, although nodes.conf has no boot id.
    ConfirmsWithoutBootId,
    /// A master counts the confirmation of another view.
    CountsOtherView,
    /// A member confirms after it has promised a ballot.
    ConfirmsAfterPromise,
    /// A replica stands although it is no member.
    OutsiderStands,
    /// A master adds a copy that has not confirmed the beginning of the ballot.
    AddsLaggingCopy,
    /// A leader proposes its own view although a voter has accepted another.
    IgnoresAccepted,
    /// Half of the voters are a quorum, whoever they are.
    HalfIsQuorum,
    /// A copy keeps its name through a power failure.
    NameSurvivesPowerLoss,
    /// A copy keeps its name while a dump replaces it.
    NameSurvivesDump,
    /// A copy that has confirmed without fsync keeps its name although its file was cut.
    NameSurvivesCut,
    /// A restarted member stands because its boot id is the same, and compares no files.
    TrustsBootId,
    /// A replica that will sync each write as the master stands with its boot id.
    StandsWithBootId,
    /// A node without a file confirms, although a restart could keep the name of its copy.
    ConfirmsFromMemory,
    /// A member loads a dump.
    MemberLoadsDump,
    /// A restarted master does not resign.
    RestartedMasterStays,
    /// A new master takes the slots of its table, and not those of its copy.
    TakesSlotsOfTable,
    /// A node that has consented to a first view takes the slots in an election.
    ElectedAfterConsent,
    /// TAKEOVER keeps the slots that other nodes report as moved.
    TakeoverKeepsMovedSlots,
    /// A replica shows its data although it is no member, or does not read its master's stream.
    OutsiderShowsData,
    /// With `auto`, a shard accepts a loss although a member is only down.
    LossBesideDownMember,
    /// With `auto`, the node with the oldest data goes on after a loss.
    LossTakesOldData,
    /// With `auto`, a shard keeps its views beside a replica without the setting.
    IgnoresPlainReplica,
}

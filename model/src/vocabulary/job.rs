//! A job of an atomic migration, with its name, its role and its stages.

use core::fmt;

use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

/// The name of a job: 40 letters and digits, like the name of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct JobName(pub(crate) NodeId);

impl JobName {
    /// Reads a name. Returns `None` unless the text has 40 letters and digits.
    pub fn parse(text: &[u8]) -> Option<Self> {
        NodeId::parse(text).ok().map(Self)
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.as_str()[..6])
    }
}

/// The part that a node has in a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Role {
    /// It gives the slots away.
    Source,
    /// It takes the slots.
    Target,
    /// Valkey: it is a replica, and knows that its master imports the slots.
    Tracking,
}

/// Something at the node itself that a job waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Wait {
    /// The connection is open, and the login has succeeded.
    Connected,
    /// The node can take a snapshot.
    SnapshotPossible,
    /// The snapshot is written.
    SnapshotSent,
    /// The writes that wait to be sent are few enough.
    OutputDrained,
    /// Redis: the writes that came during the snapshot are executed.
    BufferApplied,
    /// Valkey: the turn of the event loop ends.
    EndOfTurn,
    /// Hand-over: the shell names the peers that can vote, by [`JobInput::Voters`](crate::migration::JobInput::Voters).
    /// With `Proceed` all peers can.
    Voters,
    /// Hand-over: the replicas and the files nearly have the data. This only keeps the freeze short.
    CaughtUp,
    /// Hand-over: the data files, if there are any, have the whole snapshot of the import. An append-only
    /// file is durable up to here.
    Durable,
}

macro_rules! stages {
    ($($stage:ident $name:literal $($wait:ident)?: $doc:literal,)*) => {
        /// The stage of a job that has not ended. Traces store its number. A server has more
        /// stages for the login, which is left to the shell.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[non_exhaustive]
        pub enum Stage {
            $(#[doc = $doc] $stage,)*
        }

        impl Stage {
            /// Returns the name that CLUSTER GETSLOTMIGRATIONS or CLUSTER MIGRATION STATUS shows.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$stage => $name,)*
                }
            }

            pub(crate) fn waits_for(self) -> Option<Wait> {
                match self {
                    $(Self::$stage => None$(.or(Some(Wait::$wait)))?,)*
                }
            }
        }
    };
}

stages! {
    Connecting "connecting" Connected: "Valkey, source: it opens the connection.",
    Establishing "reading-establish-response": "Valkey, source: it has sent ESTABLISH.",
    WaitingToSnapshot "waiting-to-snapshot" SnapshotPossible: "Valkey, source: the target has agreed.",
    Snapshotting "snapshotting" SnapshotSent: "Valkey, source: it sends the snapshot.",
    Replicating "replicating": "Valkey, source: it forwards writes.",
    WaitingToPause "waiting-to-pause" OutputDrained: "Valkey, source: the target has asked for the pause.",
    Paused "failover-paused": "Valkey, source: it has paused its writes.",
    Granted "failover-granted": "Valkey, source: it has allowed the target to take the slots.",
    WaitingForAck "waiting-for-ack": "Valkey, target: it has accepted ESTABLISH.",
    ReceivingSnapshot "receiving-snapshot": "Valkey, target: it executes the snapshot.",
    WaitingForPaused "waiting-for-paused": "Valkey, target: it has asked for the pause.",
    FailoverRequested "failover-requested": "Valkey, target: it has asked for the slots.",
    TakingOver "failover-granted" EndOfTurn: "Valkey, target: it may take the slots.",
    OnPrimary "occurring-on-primary": "Valkey, replica: its master imports the slots.",
    Enlisting "waiting-for-voters" Voters: "Hand-over, source: the target has asked for the freeze.",
    Announcing "waiting-for-replicas": "Hand-over, source: its replicas have to confirm the terms.",
    WaitingToFreeze "waiting-to-freeze" OutputDrained: "Hand-over, source: its replicas have confirmed.",
    Frozen "frozen": "Hand-over, source: it holds the slots until it knows the outcome.",
    Withdrawing "cancelling": "Hand-over, source: it is frozen, and asks the voters to undo the job.",
    CatchingUp "catching-up" CaughtUp: "Hand-over, target: it has the snapshot.",
    Securing "waiting-for-files" Durable: "Hand-over, target: it has the last write.",
    Confirming "waiting-for-replicas": "Hand-over, target: its replicas have to confirm the data.",
    Deciding "deciding": "Hand-over, target: it has proposed the move.",
    Waiting "none": "Redis, target: a pause or a trim keeps it from starting.",
    Dialing "connecting" Connected: "Redis, target: it opens the main connection.",
    Syncing "syncslots-reply": "Redis, target: it has sent SYNC.",
    AskingForSnapshot "init-rdbchannel": "Redis, target: it has sent RDBCHANNEL.",
    Accumulating "accumulate-buffer": "Redis, target: it executes the snapshot.",
    ApplyingBuffer "streaming-buffer" BufferApplied: "Redis, target: it executes the buffered writes.",
    WaitingForEof "wait-stream-eof": "Redis, target: it executes writes as they come.",
    WaitingForChannel "wait-rdbchannel": "Redis, source: it has accepted SYNC.",
    WaitingToSave "wait-bgsave-start" SnapshotPossible: "Redis, source: it has accepted RDBCHANNEL.",
    SendingBulk "send-bulk-and-stream" SnapshotSent: "Redis, source: it sends the snapshot.",
    SendingStream "send-stream": "Redis, source: it forwards writes.",
    Handoff "handoff" OutputDrained: "Redis, source: it has paused its writes.",
    StreamEnded "stream-eof": "Redis, source: it has sent STREAM-EOF.",
    Failed "failed": "Redis: a target tries again, and a source keeps the job until it gets another.",
    Saving "occurring-on-primary" Durable: "Hand-over, replica: it has the snapshot.",
    Saved "occurring-on-primary": "Hand-over, replica: its files have the snapshot.",
    Restoring "waiting-for-files" Durable: "Hand-over, target: it has the second copy of slots whose data it had lost.",
}

impl Stage {
    /// Whether this is a stage of Redis's migration.
    pub(crate) fn is_of_redis(self) -> bool {
        (Self::Waiting..=Self::Failed).contains(&self)
    }
}

/// One side of a migration that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Job {
    /// The name, which both sides share.
    pub name: JobName,
    /// The part of this node.
    pub role: Role,
    /// The other side. A replica does not know it.
    pub peer: Option<NodeId>,
    /// The slots that move.
    pub slots: SlotSet,
    /// How far the job is.
    pub stage: Stage,
    /// Whether both sides have agreed on the hand-over.
    pub is_handover: bool,
}

/// What a replica of Redis keeps of the last job of its master.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Task {
    /// The side of the master: [`Role::Source`] or [`Role::Target`].
    pub role: Role,
    /// The slots of the job.
    pub slots: SlotSet,
    /// How the job has ended, if it has. A cancelled job is reported as failed.
    pub end: Option<End>,
}

/// A timer of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum JobTimer {
    /// The time limit of the pause: ten seconds by default. It must not be late for a message: once
    /// its time is over, it fires before the next [`JobInput::Received`](crate::migration::JobInput::Received) or [`JobInput::Proceed`](crate::migration::JobInput::Proceed).
    Pause,
    /// Redis: the second after which a failed import starts again.
    Retry,
    /// `repl-timeout`. No effect arms it: the shell fires it if the other side has been silent for
    /// that long.
    Silence,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum End {
    /// The target has the slots, as far as this node knows.
    Success,
    /// The job has failed. A job of Redis then stays, in the stage [`Stage::Failed`].
    Failed,
    /// The job was cancelled.
    Cancelled,
}

impl End {
    /// Returns the state that the server shows for a job that has ended so in `stage`.
    pub fn name(self, stage: Stage) -> &'static str {
        match (self, stage.is_of_redis()) {
            (Self::Success, false) => "success",
            (Self::Success, true) => "completed",
            (Self::Failed, _) => "failed",
            (Self::Cancelled, false) => "cancelled",
            (Self::Cancelled, true) => "canceled",
        }
    }
}

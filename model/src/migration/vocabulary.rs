//! The inputs and effects of jobs, the messages of a stream, and what replicas hear.

use super::handover::{Call, Outcome, Terms};
use super::job::{Job, JobName, Role, Stage};
use crate::input::Dice;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{SLOTS, SlotSet};

/// One thing that has happened to the jobs of a node. An input about a job that the node does not
/// have is ignored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum JobInput {
    /// A command of an operator. It is answered by [`Effect::Reply`](crate::Effect::Reply). The
    /// name of a new import and the number of cancelled jobs come as a status.
    Command {
        /// The command.
        command: JobCommand,
        /// The source of the names of new jobs.
        dice: Dice,
    },
    /// The first message of a connection that another node has opened. It is answered by
    /// [`JobEffect::Accept`] or [`JobEffect::Refuse`].
    Opened(Message),
    /// A later message on a connection of a job.
    Received {
        /// The job.
        job: JobName,
        /// The message.
        message: Message,
    },
    /// What the job waits for has happened ([`Job::waits_for`]).
    Proceed(JobName),
    /// The connection of the job could not be opened, or is closed.
    ConnectionLost(JobName),
    /// A command in the data of the job's stream was answered with an error.
    DataRefused(JobName),
    /// A timer of the job has run out.
    Timer {
        /// The job.
        job: JobName,
        /// The timer.
        timer: JobTimer,
    },
    /// The replication stream of my master has brought a notice.
    FromMaster(Notice),
    /// My data has been replaced by a full copy or by my files, which had these notices.
    Loaded(Vec<Notice>),
    /// A client has executed FLUSHALL or FLUSHDB.
    Flushed,
    /// The answer to [`Wait::Voters`](super::Wait::Voters).
    Voters {
        /// The job.
        job: JobName,
        /// The peers that are known to have the hand-over.
        able: Vec<NodeId>,
    },
    /// A call of a hand-over has arrived on the bus.
    Called {
        /// The sender.
        from: NodeId,
        /// The call.
        call: Call,
    },
    /// The outcome of a hand-over has been unknown for [`Handover::patience_ms`](super::Handover::patience_ms)
    /// and a random time. It is repeated until the outcome is known.
    Overdue(JobName),
    /// It is time to repeat the calls that have no answer.
    Repeat,
    /// [`Self::TidyUp`] for all records.
    Tidy,
    /// It is time to ask whether a record is still needed, and to forget it if it is not.
    ///
    /// If the record has a [side](super::Handover::side) and is not open, the data must not go back behind
    /// it any more. So the node is a master, or has caught up with its master since its start. And its data
    /// files have all that it had then, and at the last change of the record and of its role.
    TidyUp(JobName),
    /// Something has happened to the views of linearizable shards.
    View(crate::views::Input),
    /// All jobs proceed until none waits for anything at this node. A shell that never has to wait gives
    /// this after each other input, in place of [`Self::Proceed`].
    ProceedAll,
}

/// A command of an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum JobCommand {
    /// Valkey: CLUSTER MIGRATESLOTS, at the source. Each group becomes a job.
    MigrateSlots(Vec<Export>),
    /// Valkey: CLUSTER CANCELSLOTMIGRATIONS, at the source.
    CancelSlotMigrations,
    /// Redis: CLUSTER MIGRATION IMPORT, at the target.
    Import(SlotSet),
    /// Redis: CLUSTER MIGRATION CANCEL, at either side, with an ID or with ALL.
    Cancel(Option<JobName>),
    /// CLUSTER CANCELSLOTMIGRATIONS FORCE: decides my hand-overs without the voters, in favour of the copy
    /// that this node has. It is for a majority that is lost for good, and can lose writes.
    DecideAlone,
}

/// One group of CLUSTER MIGRATESLOTS.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Export {
    /// The slots to give away.
    pub slots: SlotSet,
    /// The node that is to get them.
    pub target: NodeId,
}

impl Export {
    /// Returns the group that gives `slots` to `target`.
    pub fn new(slots: SlotSet, target: NodeId) -> Self {
        Self { slots, target }
    }
}

/// A message of a stream that is not data. Most are sub-commands of CLUSTER SYNCSLOTS.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Message {
    /// Valkey, from the source: ESTABLISH.
    Establish {
        /// The name of the job.
        job: JobName,
        /// The sender.
        source: NodeId,
        /// The slots of the job.
        slots: SlotSet,
    },
    /// Valkey, from the target: the reply `+OK` to ESTABLISH.
    Established,
    /// Valkey, from either side: ACK. Only the first one of the source changes a state. The shell
    /// sends the others, once a second while [`Job::sends_acks`] holds.
    Ack,
    /// Valkey, from the target: REQUEST-PAUSE.
    RequestPause,
    /// Valkey, from the source: PAUSED.
    Paused,
    /// Valkey, from the target: REQUEST-FAILOVER.
    RequestFailover,
    /// Valkey, from the source: FAILOVER-GRANTED.
    FailoverGranted,
    /// From the target: the reply `+OK handover` to ESTABLISH. Valkey reads it as `+OK`.
    Offered,
    /// Hand-over, from the source: HANDOVER, in place of the first ACK.
    HandOver,
    /// Hand-over, from the source: FROZEN, behind the last write.
    Frozen {
        /// The terms.
        terms: Box<Terms>,
        /// The greatest epoch that the source knows.
        epoch: Epoch,
    },
    /// Hand-over, from the target: DECIDED. It is faster than the bus, and comes before the close.
    Decided(Outcome),
    /// Redis, from the target: CONF NODE-ID and SYNC.
    Sync {
        /// The name of the job.
        job: JobName,
        /// The sender.
        target: NodeId,
        /// The slots of the job.
        slots: SlotSet,
    },
    /// Redis, from the source: the reply `+RDBCHANNELSYNCSLOTS` to SYNC.
    SyncAccepted,
    /// Redis, from the target: RDBCHANNEL, the request for the snapshot. It is given as
    /// [`JobInput::Received`], although it travels on a second connection.
    RdbChannel,
    /// Redis, from the source: the reply `+SLOTSSNAPSHOT` to RDBCHANNEL.
    SnapshotBegins,
    /// Redis, from the target: ACK, with an offset that is close enough for the pause to begin.
    Applied,
    /// Redis, from the source: STREAM-EOF.
    StreamEof,
    /// From the source: SNAPSHOT-EOF.
    SnapshotEof,
    /// An error in reply to ESTABLISH, SYNC or RDBCHANNEL, without `-ERR `.
    Refused(Box<str>),
    /// A sub-command that this version does not know.
    Unknown,
}

impl Message {
    /// Whether this message is the first one of a stream.
    pub fn opens(&self) -> bool {
        matches!(self, Self::Establish { .. } | Self::Sync { .. })
    }
}

/// What a master tells its replicas about its jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Notice {
    /// Valkey: the ESTABLISH of an import.
    Importing {
        /// The name of the job.
        job: JobName,
        /// The slots of the job.
        slots: SlotSet,
    },
    /// Valkey: FINISH. It moves no slot.
    Finished {
        /// The name of the job.
        job: JobName,
        /// Whether the master has taken the slots.
        success: bool,
    },
    /// Redis: CONF ASM-TASK.
    Task(Task),
    /// TERMS: the master has opened the record of a hand-over.
    Handover(Box<Terms>),
    /// SETTLED: the master has acted on the outcome of a hand-over.
    Settled {
        /// The name of the job.
        job: JobName,
        /// The outcome.
        outcome: Outcome,
    },
    /// COPIED: the whole snapshot of this hand-over stands before this notice.
    Copied(JobName),
    /// VIEW: the view of a linearizable shard, and the slots of its master's copy.
    View {
        /// The view itself.
        view: Box<crate::views::View>,
        /// The slots of its shard.
        slots: SlotSet,
    },
}

impl Notice {
    /// Whether data files keep this notice. The others are only for replicas.
    pub fn is_for_files(&self) -> bool {
        matches!(self, Self::Importing { .. } | Self::Finished { .. })
    }

    /// Applies a notice of a data file to the open imports that stand before it in that file.
    pub fn load_into(self, imports: &mut Vec<Self>) {
        let (Self::Importing { job: name, .. } | Self::Finished { job: name, .. }) = self else { return };
        imports.retain(|open| !matches!(open, Self::Importing { job, .. } if *job == name));
        // No two imports share a slot, so only a damaged file can name more.
        if matches!(self, Self::Importing { .. }) && imports.len() < usize::from(SLOTS) {
            imports.push(self);
        }
    }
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
    /// its time is over, it fires before the next [`JobInput::Received`] or [`JobInput::Proceed`].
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

/// One thing that the shell has to do for a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum JobEffect {
    /// Open a connection for the job to the client port of a node, and log in.
    Connect {
        /// The job.
        job: JobName,
        /// The other side.
        to: NodeId,
    },
    /// The connection of [`JobInput::Opened`] belongs to this job from now on.
    Accept(JobName),
    /// Answer [`JobInput::Opened`] with [`Message::Refused`] and this text.
    Refuse(Box<str>),
    /// Send a message on the connection of the job, behind all earlier data.
    Send {
        /// The job.
        job: JobName,
        /// The message.
        message: Message,
    },
    /// Send the keys that these slots have at this moment, and then [`Message::SnapshotEof`].
    SendSnapshot {
        /// The job.
        job: JobName,
        /// The slots of the job.
        slots: SlotSet,
    },
    /// Close the connection of the job, if it has one.
    Close(JobName),
    /// Pause all writes (`true`), or let them go on (`false`).
    PauseWrites(bool),
    /// Start a timer of the job.
    Arm {
        /// The job.
        job: JobName,
        /// The timer.
        timer: JobTimer,
    },
    /// Valkey: let [`JobTimer::Pause`] of the job run for at least two more seconds.
    ExtendPause(JobName),
    /// Delete all keys of these slots, also at the replicas and in the append-only file. Valkey
    /// propagates one deletion for each key, and Redis one TRIMSLOTS. Each slot has keys.
    DeleteKeys(SlotSet),
    /// Write a notice into the replication stream.
    TellReplicas(Notice),
    /// End the process at once, and execute no other effect of this step: an assertion of the server
    /// has failed, with this text. Only a node with `import_assertions_abort` emits it.
    Abort(Box<str>),
    /// Send a call to a peer on the bus, if it is known to have the hand-over.
    Call {
        /// The peer.
        to: NodeId,
        /// The call.
        call: Call,
    },
    /// A job has ended.
    Ended {
        /// The job, in its last stage.
        job: Job,
        /// The result.
        end: End,
        /// The server's text for the reason. It is empty if there is none.
        message: Box<str>,
    },
    /// Something for the views of linearizable shards.
    View(crate::views::Effect),
}

//! What the jobs of atomic migrations can ask a shell to do.

use super::view;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::handover::Call;
use crate::vocabulary::job::{End, Job, JobName, JobTimer};
use crate::vocabulary::stream::{Message, Notice};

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
    /// The connection of [`JobInput::Opened`](crate::migration::JobInput::Opened) belongs to this job from now on.
    Accept(JobName),
    /// Answer [`JobInput::Opened`](crate::migration::JobInput::Opened) with [`Message::Refused`] and this text.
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
    View(view::Effect),
}

//! What can happen to the jobs of atomic migrations.

use super::{Dice, view};
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::handover::Call;
use crate::vocabulary::job::{JobName, JobTimer};
use crate::vocabulary::stream::{Message, Notice};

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
    /// [`JobEffect::Accept`](crate::migration::JobEffect::Accept) or [`JobEffect::Refuse`](crate::migration::JobEffect::Refuse).
    Opened(Message),
    /// A later message on a connection of a job.
    Received {
        /// The job.
        job: JobName,
        /// The message.
        message: Message,
    },
    /// What the job waits for has happened ([`Job::waits_for`](crate::migration::Job::waits_for)).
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
    /// The answer to [`Wait::Voters`](crate::migration::Wait::Voters).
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
    /// The outcome of a hand-over has been unknown for [`Handover::patience_ms`](crate::migration::Handover::patience_ms)
    /// and a random time. It is repeated until the outcome is known.
    Overdue(JobName),
    /// It is time to repeat the calls that have no answer.
    Repeat,
    /// [`Self::TidyUp`] for all records.
    Tidy,
    /// It is time to ask whether a record is still needed, and to forget it if it is not.
    ///
    /// If the record has a [side](crate::migration::Handover::side) and is not open, the data must not go back behind
    /// it any more. So the node is a master, or has caught up with its master since its start. And its data
    /// files have all that it had then, and at the last change of the record and of its role.
    TidyUp(JobName),
    /// Something has happened to the views of linearizable shards.
    View(view::Input),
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

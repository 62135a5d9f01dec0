//! The messages on the stream of a job, and what replicas hear of jobs.

use super::handover::{Outcome, Terms};
use super::job::{JobName, Task};
use super::view::View;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{SLOTS, SlotSet};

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
    /// sends the others, once a second while [`Job::sends_acks`](crate::migration::Job::sends_acks) holds.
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
    /// [`JobInput::Received`](crate::migration::JobInput::Received), although it travels on a second connection.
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
        view: Box<View>,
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

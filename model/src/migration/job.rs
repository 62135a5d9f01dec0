//! A job, its stages, and the part of a node's state that holds the jobs.

use core::fmt;

use super::handover::Handover;
use super::vocabulary::{JobTimer, Task};
use crate::input::Dice;
use crate::state::digest::Hash;
use crate::state::value::Digested;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

/// The name of a job: 40 letters and digits, like the name of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct JobName(NodeId);

impl JobName {
    /// Reads a name. Returns `None` unless the text has 40 letters and digits.
    pub fn parse(text: &[u8]) -> Option<Self> {
        NodeId::parse(text).ok().map(Self)
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the name of a job that `creator` starts for `slots`. Without random bits it depends
    /// only on the creator and the first slot, so a job that is repeated leads to no new states.
    pub fn new(creator: NodeId, slots: &SlotSet, dice: Dice) -> Self {
        Self::numbered(creator, slots, dice, 0)
    }

    /// Like [`Self::new`]. Without random bits the name also depends on `number`.
    pub(super) fn numbered(creator: NodeId, slots: &SlotSet, dice: Dice, number: u8) -> Self {
        let first = slots.iter().next().map_or(0, u16::from);
        Self(match dice {
            Dice::Roll(bits) => NodeId::from_seed(bits.wrapping_add(first.into())),
            Dice::Least => {
                let text = match number {
                    0 => format!("j{first:05}{}", &creator.as_str()[6..]),
                    _ => format!("j{first:05}n{number:03}{}", &creator.as_str()[10..]),
                };
                NodeId::parse(text.as_bytes()).expect("40 letters and digits")
            }
        })
    }

    /// Returns the name of the job that copies the keys of this hand-over a second time.
    pub(crate) fn of_second_copy(self) -> Self {
        let (first, rest) = self.as_str().split_at(1);
        let text = format!("{}{rest}", if first == "0" { '1' } else { '0' });
        Self::parse(text.as_bytes()).expect("40 letters and digits")
    }
}

impl Digested for JobName {
    fn add_to(&self, h: &mut Hash) {
        self.0.add_to(h);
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
    /// Hand-over: the shell names the peers that can vote, by [`JobInput::Voters`](super::JobInput::Voters).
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

            fn waits_for(self) -> Option<Wait> {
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
    pub fn is_of_redis(self) -> bool {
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

impl Job {
    pub(super) fn new(name: JobName, role: Role, peer: Option<NodeId>, slots: SlotSet, stage: Stage) -> Self {
        Self { name, role, peer, slots, stage, is_handover: false }
    }

    /// Returns what has to happen at this node before [`JobInput::Proceed`](super::JobInput::Proceed).
    pub fn waits_for(&self) -> Option<Wait> {
        self.stage.waits_for()
    }

    /// Whether each write to the slots of this job has to be sent on its stream.
    pub fn forwards_writes(&self) -> bool {
        use Stage::{Granted, Paused, Replicating, SendingBulk, SendingStream, Snapshotting, WaitingToPause};
        matches!(
            self.stage,
            Snapshotting | Replicating | WaitingToPause | Paused | Granted | SendingBulk | SendingStream
        ) || matches!(self.stage, Stage::Enlisting | Stage::Announcing | Stage::WaitingToFreeze)
    }

    /// Whether this job keeps all writes of the node paused.
    pub fn pauses_writes(&self) -> bool {
        matches!(self.stage, Stage::Paused | Stage::Granted | Stage::Handoff | Stage::StreamEnded)
    }

    /// Whether the shell sends [`Message::Ack`](super::Message::Ack) once a second.
    pub fn sends_acks(&self) -> bool {
        use Stage::{FailoverRequested, Paused, ReceivingSnapshot, Replicating};
        matches!(self.stage, Stage::WaitingToSnapshot | Replicating | Stage::WaitingToPause | Paused)
            || matches!(self.stage, ReceivingSnapshot | Stage::WaitingForPaused | FailoverRequested)
            || (Stage::Enlisting..=Stage::Deciding).contains(&self.stage)
            || self.stage == Stage::Restoring
    }

    /// Whether this timer runs.
    pub fn runs(&self, timer: JobTimer) -> bool {
        match timer {
            JobTimer::Pause => self.pauses_writes(),
            JobTimer::Retry => self.stage == Stage::Failed && self.role == Role::Target,
            JobTimer::Silence if self.stage.is_of_redis() => {
                matches!(self.stage, Stage::Accumulating | Stage::WaitingForEof | Stage::SendingStream)
            }
            JobTimer::Silence => {
                self.role != Role::Tracking
                    && !matches!(
                        self.stage,
                        Stage::Granted | Stage::Frozen | Stage::Withdrawing | Stage::Deciding
                    )
            }
        }
    }

    pub(super) fn overlaps(&self, slots: &SlotSet) -> bool {
        self.slots.iter().any(|slot| slots.contains(slot))
    }
}

/// All that a node remembers of atomic migrations. It is the default value while there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Jobs {
    /// The jobs, sorted by name. Redis has at most one.
    pub(super) open: Vec<Job>,
    /// Redis: the last job of my master, if it can lead to a trim when I am promoted.
    pub(super) of_master: Option<Task>,
    /// Redis: the slots that are trimmed as soon as no pause is in effect.
    pub(super) to_trim: std::collections::BTreeSet<Slot>,
    /// The records of hand-overs, sorted by name.
    pub(crate) handovers: Vec<Handover>,
    /// How many commands have started hand-overs without random bits. A record can outlive its job, so a
    /// repeated job needs another name.
    pub(crate) named: u8,
}

impl Jobs {
    /// Whether there is nothing to remember.
    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
            && self.of_master.is_none()
            && self.to_trim.is_empty()
            && self.handovers.is_empty()
    }

    /// Whether all slots that are named here exist in a cluster with `count` slots.
    #[cfg(feature = "serde")]
    pub(crate) fn fits(&self, count: usize) -> bool {
        let sets =
            self.open.iter().map(|job| &job.slots).chain(self.of_master.iter().map(|task| &task.slots));
        let sets = sets.chain(self.handovers.iter().map(|record| &record.terms().slots));
        sets.flat_map(SlotSet::iter).chain(self.to_trim.iter().copied()).all(|slot| slot.index() < count)
    }
}

impl Digested for Jobs {
    fn add_to(&self, h: &mut Hash) {
        let add_slots = |slots: &SlotSet, h: &mut Hash| slots.words().iter().for_each(|word| word.add_to(h));
        for job in &self.open {
            (job.name.0, job.peer).add_to(h);
            ((job.role as u8, job.stage as u8), job.is_handover).add_to(h);
            add_slots(&job.slots, h);
        }
        if let Some(task) = &self.of_master {
            (task.role as u8, task.end.map(|end| end as u8)).add_to(h);
            add_slots(&task.slots, h);
        }
        self.to_trim.add_to(h);
        self.handovers.iter().for_each(|record| record.add_to(h));
        self.named.add_to(h);
    }
}

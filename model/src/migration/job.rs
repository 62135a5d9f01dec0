//! How a job gets its name, and what each of its stages demands of the shell.

use crate::input::Dice;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::job::{Job, JobName, JobTimer, Role, Stage, Wait};

impl JobName {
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

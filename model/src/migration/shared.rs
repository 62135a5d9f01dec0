//! The primitives that all kinds of migration use.

use crate::effect::job::JobEffect;
use crate::input::Dice;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::job::{End, Job, JobName, JobTimer, Stage};
use crate::vocabulary::stream::Message;

impl NodeState {
    /// The jobs that have not ended, sorted by name.
    pub fn jobs(&self) -> &[Job] {
        &self.jobs.open
    }

    /// Returns the job with this name, if it has not ended.
    pub fn job(&self, name: &JobName) -> Option<&Job> {
        self.jobs().iter().find(|job| job.name == *name)
    }

    /// Whether a job keeps all writes paused.
    pub fn jobs_pause_writes(&self) -> bool {
        self.jobs().iter().any(Job::pauses_writes)
    }

    /// Whether the streams of imports are read. They wait like clients while writes are paused, for
    /// a job or for a manual failover.
    pub fn reads_imports(&self) -> bool {
        !self.jobs_pause_writes() && self.successor().is_none()
    }

    /// Takes the slots of an import. The node raises its config epoch unless it has the greatest one
    /// that it knows, saves this, and tells all nodes. It does not ask its replicas, and no message of
    /// the stream has told it the epoch of the source.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `performSlotImportJobFailover`. Redis 8:
    ///   `clusterAsmOnEvent`
    /// - **Switches**: `exports_slots`, `imports_slots`
    /// - **Worlds**: `atomic-valkey-new-epoch`, `atomic-redis-new-epoch`
    /// - **Seeded faults**: `TakesSlotsWithoutEpoch` (S6)
    pub(super) fn take_slots(&mut self, job: &Job, cx: &mut StepContext<'_>) {
        if !mutation!(cx.config, TakesSlotsWithoutEpoch) {
            self.bump_epoch(cx.config);
        }
        let me = self.my_index();
        for slot in job.slots.iter() {
            self.del_slot(slot, cx);
            self.bind(slot, me);
        }
        self.save_fsync();
        self.todo.update_state = true;
        self.own_slots_changed(cx);
        self.broadcast_pong(Dice::Least, cx);
    }

    pub(crate) fn emit(&mut self, effect: JobEffect) {
        self.scratch.jobs.effects.push(effect);
    }

    pub(super) fn add_job(&mut self, job: Job) {
        let at = self.jobs.open.partition_point(|other| other.name < job.name);
        self.jobs.open.insert(at, job);
    }

    pub(crate) fn enter(&mut self, job: &Job, stage: Stage) {
        self.jobs.open.iter_mut().filter(|open| open.name == job.name).for_each(|open| open.stage = stage);
    }

    pub(super) fn send_and_enter(&mut self, job: &Job, message: Message, stage: Stage) {
        self.emit(JobEffect::Send { job: job.name, message });
        self.enter(job, stage);
    }

    pub(super) fn send_snapshot(&mut self, job: &Job, stage: Stage) {
        self.emit(JobEffect::SendSnapshot { job: job.name, slots: job.slots.clone() });
        self.enter(job, stage);
    }

    pub(super) fn remove_job(&mut self, job: &Job, end: End, message: &str) {
        self.jobs.open.retain(|open| open.name != job.name);
        self.emit(JobEffect::Ended { job: job.clone(), end, message: message.into() });
    }

    pub(super) fn report_pause(&mut self, was_paused: bool) {
        if self.jobs_pause_writes() != was_paused {
            self.emit(JobEffect::PauseWrites(!was_paused));
        }
    }

    /// Deletes the keys of these slots. Slots that have none, or lose them in this step, are left out.
    pub(super) fn delete_keys(&mut self, slots: impl IntoIterator<Item = Slot>, cx: &StepContext<'_>) {
        let mut with_keys = SlotSet::new(self.slot_count());
        for slot in slots.into_iter().filter(|slot| self.has_keys(*slot, cx)) {
            with_keys.insert(slot);
        }
        self.scratch.jobs.emptied.extend(with_keys.iter());
        if !with_keys.is_empty() {
            self.emit(JobEffect::DeleteKeys(with_keys));
        }
    }

    pub(super) fn has_keys(&self, slot: Slot, cx: &StepContext<'_>) -> bool {
        cx.keys.keys_in_slot(slot) > 0 && !self.scratch.jobs.emptied.contains(&slot)
    }

    /// Returns the slots of a set that I do not own.
    pub(super) fn foreign_slots(&self, slots: &SlotSet) -> Vec<Slot> {
        slots.iter_beyond(&self.myself().slots).collect()
    }

    /// Returns these slots as a set of this cluster's size, so that equal sets are equal bit for bit.
    pub(crate) fn own_sized(&self, slots: &SlotSet) -> Result<SlotSet, Refusal> {
        let mut sized = SlotSet::new(self.slot_count());
        for slot in slots.iter() {
            if slot.index() >= self.owners.len() {
                return Err("Invalid or out of range slot".into());
            }
            sized.insert(slot);
        }
        Ok(sized)
    }

    /// Returns the node that owns all of these slots.
    pub(super) fn sole_owner(&self, slots: &SlotSet) -> Result<NodeId, NoSoleOwner> {
        let mut first = None;
        for slot in slots.iter() {
            let owner = self.owner(slot).ok_or(NoSoleOwner::Unowned(slot))?.id;
            if *first.get_or_insert(owner) != owner {
                return Err(NoSoleOwner::Several);
            }
        }
        first.ok_or(NoSoleOwner::NoSlots)
    }
}

/// What has happened to one job.
pub(super) enum Event {
    Received(Message),
    Proceed,
    ConnectionLost,
    DataRefused,
    Timer(JobTimer),
}

/// Why a set of slots does not belong to one node.
pub(super) enum NoSoleOwner {
    Unowned(Slot),
    Several,
    NoSlots,
}

/// The error text of a refused request, without `-ERR `.
pub(super) type Refusal = Box<str>;

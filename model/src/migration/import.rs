//! The target of Valkey's migration, and its replicas (`cluster_migrateslots.c`).

use super::Refusal;
use super::export::{DATA_REFUSED, SILENT, UNEXPECTED, UNKNOWN};
use super::job::{Job, JobName, Role, Stage};
use super::shared::Event;
use super::vocabulary::{End, JobEffect, Message, Notice};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

impl NodeState {
    /// ESTABLISH: starts an import, if I know the source as the owner of all slots.
    pub(super) fn establish(
        &mut self,
        name: JobName,
        source: NodeId,
        slots: &SlotSet,
        cx: &StepContext<'_>,
    ) -> Result<(), Refusal> {
        self.may_migrate()?;
        if self.peer(&source).is_none() {
            return Err("Target node does not know the source node".into());
        }
        if source == self.me {
            return Err("Source node is target node itself".into());
        }
        let slots = self.own_sized(slots)?;
        let owner = self.owner_of_ranges(&slots)?;
        self.is_new_import(name, &slots)?;
        if self.is_handing_over(&slots) {
            return Err("A hand-over of these slots is being decided".into());
        }
        if owner != source {
            return Err("Target node does not agree about current slot ownership".into());
        }
        self.require_no_keys(&slots, cx)?;
        self.emit(JobEffect::Accept(name));
        let message = if cx.config.rules.hands_over { Message::Offered } else { Message::Established };
        self.emit(JobEffect::Send { job: name, message });
        self.emit(JobEffect::TellReplicas(Notice::Importing { job: name, slots: slots.clone() }));
        self.add_job(Job::new(name, Role::Target, Some(source), slots, Stage::WaitingForAck));
        Ok(())
    }

    /// Moves an import of Valkey on. The target asks for the pause after the snapshot, and for the
    /// slots after the last write. It takes them when they are granted, however late that arrives.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `clusterCommandSyncSlots`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-clients`, `atomic-valkey-cancel`
    /// - **Seeded faults**: `TakesSlotsAfterSnapshot` (S6)
    pub(super) fn import_event(&mut self, job: &Job, event: Event, cx: &mut StepContext<'_>) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        let failure = match (job.stage, event) {
            (Stage::WaitingForAck, Received(Message::Ack)) => {
                return self.enter(job, Stage::ReceivingSnapshot);
            }
            (Stage::ReceivingSnapshot, Received(Message::SnapshotEof)) => {
                if mutation!(cx.config, TakesSlotsAfterSnapshot) {
                    return self.enter(job, Stage::TakingOver);
                }
                return self.send_and_enter(job, Message::RequestPause, Stage::WaitingForPaused);
            }
            (Stage::WaitingForPaused, Received(Message::Paused)) => {
                return self.send_and_enter(job, Message::RequestFailover, Stage::FailoverRequested);
            }
            (Stage::FailoverRequested, Received(Message::FailoverGranted)) => {
                return self.enter(job, Stage::TakingOver);
            }
            (Stage::TakingOver, Proceed) => {
                self.take_slots(job, cx);
                return self.end_import(job, End::Success, "", cx);
            }
            (_, Proceed | Received(Message::Ack)) => return,
            (_, Received(Message::Unknown)) => UNKNOWN,
            (_, Received(_)) => UNEXPECTED,
            (_, ConnectionLost) => {
                "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information."
            }
            (_, DataRefused) => DATA_REFUSED,
            (_, Timer(_)) => SILENT,
        };
        self.end_import(job, End::Failed, failure, cx);
    }

    /// Ends an import of Valkey. After a failure a master deletes the keys of the job's slots that it
    /// does not own. A replica that is promoted fails the imports that it tracks. So it deletes the
    /// keys, even if its master had taken the slots (H02). With `import_assertions_abort`, a master
    /// crashes if it has to tell its replicas of the end while its writes are paused (H75).
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `finishSlotMigrationJob`
    /// - **Switches**: `exports_slots`, `import_assertions_abort`
    /// - **Worlds**: `atomic-valkey-target-dies`
    pub(super) fn end_import(&mut self, job: &Job, end: End, message: &str, cx: &mut StepContext<'_>) {
        if !self.releases_job(job, end, cx) {
            return;
        }
        if job.role == Role::Target {
            self.emit(JobEffect::Close(job.name));
        }
        if self.is_master() {
            if cx.config.rules.import_assertions_abort && !self.reads_imports() {
                self.emit(JobEffect::Abort("!isPausedActions(PAUSE_ACTION_REPLICA)".into()));
            }
            let success = end == End::Success;
            if !success {
                self.delete_keys(self.foreign_slots(&job.slots), cx);
            }
            self.emit(JobEffect::TellReplicas(Notice::Finished { job: job.name, success }));
        }
        self.remove_job(job, end, message);
    }

    /// Ends the imports whose source does not own all slots any more. At a node that has become a
    /// replica they turn into tracking jobs, and their keys stay.
    pub(super) fn review_imports(&mut self, cx: &mut StepContext<'_>) {
        for job in self.imports().filter(|job| job.role == Role::Target).cloned().collect::<Vec<_>>() {
            if !self.is_master() {
                self.emit(JobEffect::Close(job.name));
                self.jobs.open.retain(|open| open.name != job.name);
                self.add_job(Job::new(job.name, Role::Tracking, None, job.slots, Stage::OnPrimary));
                continue;
            }
            let message = match self.sole_owner(&job.slots).ok() {
                owner if owner == job.peer => continue,
                Some(owner) if owner == self.me => "Slots were unexpectedly assigned to myself during import",
                _ => "Slots are no longer owned by source node",
            };
            self.end_import(&job, End::Failed, message, cx);
        }
    }

    /// Fails all imports of Valkey, also those that I only track.
    pub(super) fn fail_imports(&mut self, message: &str, cx: &mut StepContext<'_>) {
        for job in self.imports().cloned().collect::<Vec<_>>() {
            self.end_import(&job, End::Failed, message, cx);
        }
    }

    /// Fails a job of Valkey, on either side.
    pub(super) fn fail_job(&mut self, job: &Job, message: &str, cx: &mut StepContext<'_>) {
        match job.role {
            Role::Source => self.end_export(job, End::Failed, message, cx),
            Role::Target | Role::Tracking => self.end_import(job, End::Failed, message, cx),
        }
    }

    /// Notes an import of my master. The notice is ignored unless I know one node as the owner of all
    /// its slots, and have no key in them. The keys of the import arrive in any case.
    pub(super) fn track_import(&mut self, name: JobName, slots: &SlotSet, cx: &StepContext<'_>) {
        let Ok(slots) = self.own_sized(slots) else { return };
        if self.sole_owner(&slots).is_ok()
            && self.is_new_import(name, &slots).is_ok()
            && self.require_no_keys(&slots, cx).is_ok()
        {
            self.load_import(name, &slots);
        }
    }

    /// Notes an import that a full copy of the data names.
    pub(super) fn load_import(&mut self, name: JobName, slots: &SlotSet) {
        if let Ok(slots) = self.own_sized(slots)
            && self.is_new_import(name, &slots).is_ok()
        {
            self.add_job(Job::new(name, Role::Tracking, None, slots, Stage::OnPrimary));
        }
    }

    /// FINISH: ends a tracking job. The slots change their owner only when the bus says so.
    pub(super) fn finish_tracking(&mut self, name: JobName, success: bool) {
        if let Some(job) = self.job(&name).filter(|job| job.role == Role::Tracking).cloned() {
            self.remove_job(&job, if success { End::Success } else { End::Failed }, "");
        }
    }

    pub(super) fn imports(&self) -> impl Iterator<Item = &Job> {
        self.jobs().iter().filter(|job| job.role != Role::Source && !job.stage.is_of_redis())
    }

    /// Refuses an import into slots that have keys. With `import_assertions_abort` the node crashes
    /// instead (H74).
    fn require_no_keys(&mut self, slots: &SlotSet, cx: &StepContext<'_>) -> Result<(), Refusal> {
        let Some(slot) = slots.iter().find(|slot| self.has_keys(*slot, cx)) else { return Ok(()) };
        if cx.config.rules.import_assertions_abort {
            self.emit(JobEffect::Abort("!ht || hashtableSize(ht) == 0".into()));
        }
        Err(format!("Target node already has keys in slot {slot}").into())
    }

    /// Refuses a second import of a slot. Unlike Valkey, it also refuses a name that is in use.
    fn is_new_import(&self, name: JobName, slots: &SlotSet) -> Result<(), Refusal> {
        if self.imports().any(|job| job.overlaps(slots)) || self.job(&name).is_some() {
            return Err("Slot is already being imported on the target by a different migration".into());
        }
        Ok(())
    }
}

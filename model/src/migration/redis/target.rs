//! The target of Redis's migration, and what both sides and their replicas share: failure,
//! cancellation and trimming (`cluster_asm.c`). Redis calls a job a task.

use crate::effect::job::JobEffect;
use crate::input::Dice;
use crate::migration::Refusal;
use crate::migration::shared::{Event, NoSoleOwner};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::job::{End, Job, JobName, JobTimer, Role, Stage, Task};
use crate::vocabulary::stream::{Message, Notice};

impl NodeState {
    /// CLUSTER MIGRATION IMPORT: creates the job, in place of one that has failed. It starts at the
    /// end of the step.
    pub(in crate::migration) fn start_import(
        &mut self,
        slots: &SlotSet,
        dice: Dice,
    ) -> Result<JobName, Refusal> {
        let slots = self.own_sized(slots)?;
        let source = self.source_of(&slots, self.task())?;
        if source == self.me {
            return Err("this node is already the owner of the slot range".into());
        }
        if self.jobs().iter().any(|job| job.stage != Stage::Failed) {
            return Err("another ASM task is already in progress".into());
        }
        self.cancel_task("new import requested");
        let name = JobName::new(self.me, &slots, dice);
        self.add_job(Job {
            name,
            role: Role::Target,
            peer: Some(source),
            slots,
            stage: Stage::Waiting,
            is_handover: false,
        });
        Ok(name)
    }

    /// Moves the target's job of Redis on. The target takes the slots at the end of the stream, whoever
    /// owns them by then. An error in the data does not stop it. After a failure it starts again.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Redis 8: `asmSyncWithSource`,
    ///   `clusterSyncSlotsStreamEOF`, `asmCron`
    /// - **Switches**: `imports_slots`
    /// - **Worlds**: `atomic-redis-clients`, `atomic-redis-cancel-source`
    pub(in crate::migration) fn target_event(&mut self, job: &Job, event: Event, cx: &mut StepContext<'_>) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        let failure: &str = match (job.stage, event) {
            (Stage::Failed, Timer(_)) => return self.enter(job, Stage::Waiting),
            (Stage::Failed | Stage::Waiting, _) => return,
            (Stage::Dialing, Proceed) => {
                let message = Message::Sync { job: job.name, target: self.me, slots: job.slots.clone() };
                return self.send_and_enter(job, message, Stage::Syncing);
            }
            (Stage::Syncing, Received(Message::SyncAccepted)) => {
                return self.send_and_enter(job, Message::RdbChannel, Stage::AskingForSnapshot);
            }
            (Stage::AskingForSnapshot, Received(Message::SnapshotBegins)) => {
                return self.enter(job, Stage::Accumulating);
            }
            (Stage::Accumulating, Received(Message::SnapshotEof)) => {
                return self.enter(job, Stage::ApplyingBuffer);
            }
            (Stage::ApplyingBuffer, Proceed) if !mutation!(cx.config, TakesSlotsAfterSnapshot) => {
                return self.send_and_enter(job, Message::Applied, Stage::WaitingForEof);
            }
            (Stage::ApplyingBuffer, Proceed)
            | (Stage::ApplyingBuffer | Stage::WaitingForEof, Received(Message::StreamEof)) => {
                self.take_slots(job, cx);
                return self.complete_task(job);
            }
            (_, Proceed | DataRefused | Received(Message::Unknown)) => return,
            (Stage::Syncing, Received(Message::Refused(text))) => &format!(
                "Main channel - Failed to sync with source node: \
                 Error reply to CLUSTER SYNCSLOTS SYNC from the source: -ERR {text}"
            ),
            (_, Received(Message::Refused(text))) => &format!(
                "RDB channel - Failed to sync with the source node: \
                 Error reply to CLUSTER SYNCSLOTS RDBCHANNEL from the source: -ERR {text}"
            ),
            (Stage::Accumulating, Timer(_)) => "RDB channel - Connection timeout",
            (_, Timer(_)) => "Main channel - Connection timeout",
            (_, ConnectionLost | Received(_)) => "Main channel - Connection is closed",
        };
        self.fail_task(job, failure);
    }

    /// Trims the slots that wait for it, and then starts an import that waits. Neither happens while
    /// writes are paused. A trim does not ask who owns the slots by then. The import first deletes the
    /// keys that it has in its slots, and turns to the owner that it knows now.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Redis 8: `asmTrimJobProcessPending`,
    ///   `asmStartImportTask`
    /// - **Switches**: `imports_slots`
    /// - **Worlds**: `atomic-redis-lost-connection`, `atomic-redis-source-crash`
    pub(in crate::migration) fn trim_and_start(&mut self, cx: &mut StepContext<'_>) {
        if !self.is_master() {
            self.jobs.to_trim.clear();
        }
        if !self.reads_imports() {
            return;
        }
        if let Some(job) = self.task().filter(|job| job.stage == Stage::Waiting).cloned() {
            self.jobs.to_trim.extend(self.foreign_slots(&job.slots));
            self.trim(cx);
            match self.source_of(&job.slots, None) {
                Ok(source) if source == self.me => self.cancel_task("slots owned by myself now"),
                Ok(source) => {
                    self.emit(JobEffect::TellReplicas(job.task(None)));
                    self.emit(JobEffect::Connect { job: job.name, to: source });
                    self.jobs.open.retain(|open| open.name != job.name);
                    self.add_job(Job { peer: Some(source), stage: Stage::Dialing, ..job });
                }
                Err(why) => self.cancel_task(&why),
            }
        }
        self.trim(cx);
    }

    fn trim(&mut self, cx: &StepContext<'_>) {
        if !self.jobs.to_trim.is_empty() {
            let slots = core::mem::take(&mut self.jobs.to_trim);
            self.delete_keys(slots, cx);
        }
    }

    /// Fails a job of Redis. The job stays, and a target starts it again after a second.
    pub(in crate::migration) fn fail_task(&mut self, job: &Job, message: &str) {
        self.close_task(job, End::Failed);
        self.enter(job, Stage::Failed);
        self.emit(JobEffect::Ended { job: job.clone(), end: End::Failed, message: message.into() });
        if job.role == Role::Target {
            self.emit(JobEffect::Arm { job: job.name, timer: JobTimer::Retry });
        }
    }

    /// Cancels my job of Redis, if I have one. That ends the pause, also after the end of the stream.
    pub(in crate::migration) fn cancel_task(&mut self, reason: &str) {
        let Some(job) = self.task().cloned() else { return };
        if job.stage != Stage::Failed {
            self.close_task(&job, End::Failed);
        }
        self.remove_job(&job, End::Cancelled, &format!("Cancelled due to {reason}"));
    }

    pub(in crate::migration) fn close_task(&mut self, job: &Job, end: End) {
        self.emit(JobEffect::Close(job.name));
        if self.is_master() {
            self.emit(JobEffect::TellReplicas(job.task(Some(end))));
            if job.role == Role::Target && end == End::Failed {
                self.jobs.to_trim.extend(job.slots.iter());
            }
        }
    }

    /// Notes the job of my master, unless a promotion would not act on it.
    pub(in crate::migration) fn track_task(&mut self, task: Task) {
        let Some(slots) = self.own_sized(&task.slots).ok().filter(|_| !self.is_master()) else { return };
        let harmless = if task.role == Role::Source { End::Failed } else { End::Success };
        self.jobs.of_master = Some(Task { slots, ..task }).filter(|task| task.end != Some(harmless));
    }

    /// Handles a full copy that names no job. An import of my master has then succeeded if I know the
    /// master as the owner of its slots, and has failed otherwise.
    pub(in crate::migration) fn master_has_no_task(&mut self) {
        let Some(task) = self.jobs.of_master.take().filter(|task| task.role == Role::Target) else { return };
        if task.end.is_some() || self.sole_owner(&task.slots).ok() != self.myself().master {
            self.jobs.of_master = Some(Task { end: Some(End::Failed), ..task });
        }
    }

    /// Handles my promotion. I trim the slots of my master's last job that I do not own. An import
    /// counts as failed unless I have heard of its end, even if my master had taken the slots (H02).
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Redis 8: `asmFinalizeMasterTask`
    /// - **Switches**: `imports_slots`
    /// - **Worlds**: `atomic-redis-target-dies`, `atomic-redis-source-dies`
    pub(in crate::migration) fn inherit_task(&mut self, cx: &StepContext<'_>) {
        let Some(task) = self.jobs.of_master.take() else { return };
        let with_keys = self.foreign_slots(&task.slots).into_iter().filter(|slot| self.has_keys(*slot, cx));
        let with_keys: Vec<_> = with_keys.collect();
        self.jobs.to_trim.extend(with_keys);
        if task.role == Role::Target && task.end.is_none() {
            self.emit(JobEffect::TellReplicas(Notice::Task(Task { end: Some(End::Failed), ..task })));
        }
    }

    /// Returns my job of Redis.
    pub(in crate::migration) fn task(&self) -> Option<&Job> {
        self.jobs().iter().find(|job| job.stage.is_of_redis())
    }

    /// Returns the node from which these slots can be imported while the job `other` exists.
    pub(in crate::migration) fn source_of(
        &self,
        slots: &SlotSet,
        other: Option<&Job>,
    ) -> Result<NodeId, Refusal> {
        if !self.is_master() {
            return Err("slot migration not allowed on replica.".into());
        }
        if !self.importing.is_empty() || !self.migrating.is_empty() {
            return Err("all slot states must be STABLE to start a slot migration task.".into());
        }
        let imported = other.iter().filter(|job| job.role == Role::Target).flat_map(|job| job.slots.iter());
        if let Some(slot) = imported.into_iter().find(|slot| slots.contains(*slot))
            && let Some((first, last)) = slots.ranges().find(|(_, last)| *last >= slot)
        {
            return Err(format!("overlapping import exists for slot range: {first}-{last}").into());
        }
        self.sole_owner(slots).map_err(|why| match why {
            NoSoleOwner::Unowned(slot) => format!("slot has no owner: {slot}").into(),
            NoSoleOwner::Several => "slots belong to different source nodes".into(),
            NoSoleOwner::NoSlots => "invalid number of slot ranges: 0".into(),
        })
    }
}

impl Job {
    /// Returns the notice about this job of Redis.
    pub(in crate::migration) fn task(&self, end: Option<End>) -> Notice {
        Notice::Task(Task { role: self.role, slots: self.slots.clone(), end })
    }
}

//! The source of Redis's migration (`cluster_asm.c`). Redis calls a job a task.

use crate::effect::Effect;
use crate::effect::job::JobEffect;
use crate::migration::Refusal;
use crate::migration::shared::Event;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::job::{End, Job, JobName, JobTimer, Role, Stage};
use crate::vocabulary::stream::Message;

const PAUSE_TIMEOUT: &str =
    "Write pause timeout during slot handoff: destination did not take ownership within 10000 ms.";

impl NodeState {
    /// SYNC: starts to give slots to a master. It replaces a job that has failed.
    pub(in crate::migration) fn sync(
        &mut self,
        name: JobName,
        target: NodeId,
        slots: &SlotSet,
    ) -> Result<(), Refusal> {
        if !self.is_master() {
            return Err("CLUSTER SYNCSLOTS subcommands are only allowed for master".into());
        }
        let Some(is_master) = self.peer(&target).map(|peer| peer.is_master()) else {
            return Err(format!("Node {target} not found in cluster").into());
        };
        let slots = self.own_sized(slots)?;
        if self.source_of(&slots, self.task())? != self.me {
            return Err("This node is not the owner of the slots".into());
        }
        if !is_master {
            return Err(format!("Destination node {target} is not a master").into());
        }
        if self.jobs().iter().any(|job| job.stage != Stage::Failed) {
            return Err("Another ASM task is already in progress".into());
        }
        if self.task().is_some_and(|job| job.name == name && job.role == Role::Source) {
            self.jobs.open.clear();
        }
        self.cancel_task("new migration requested");
        let job = Job {
            name,
            role: Role::Source,
            peer: Some(target),
            slots,
            stage: Stage::WaitingForChannel,
            is_handover: false,
        };
        self.emit(JobEffect::Accept(name));
        self.emit(JobEffect::TellReplicas(job.task(None)));
        self.emit(JobEffect::Send { job: name, message: Message::SyncAccepted });
        self.add_job(job);
        Ok(())
    }

    /// Moves the source's job of Redis on. The source pauses all writes when the target has nearly all
    /// of them, and ends the stream. The pause ends at its time limit, even if the target has taken the
    /// slots by then (H03). Without `handoff_checks_pause` the source still ends the stream if the time
    /// limit has passed before (H04).
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Redis 8: `clusterSyncSlotsCommand`,
    ///   `asmBeforeSleep`, `asmCron`
    /// - **Switches**: `imports_slots`, `handoff_checks_pause`
    /// - **Worlds**: `atomic-redis-pause-expires`, `atomic-redis-stalled`
    pub(in crate::migration) fn source_event(&mut self, job: &Job, event: Event, cx: &mut StepContext<'_>) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        match (job.stage, event) {
            (Stage::Failed, _) | (Stage::StreamEnded, ConnectionLost | Received(_)) => {}
            (Stage::WaitingForChannel, Received(Message::RdbChannel)) => {
                self.enter(job, Stage::WaitingToSave)
            }
            (stage, Received(Message::RdbChannel)) => {
                let text = "Another migration task is already in progress";
                self.send_and_enter(job, Message::Refused(text.into()), stage);
            }
            (Stage::WaitingToSave, Proceed) => {
                self.emit(JobEffect::Send { job: job.name, message: Message::SnapshotBegins });
                self.send_snapshot(job, Stage::SendingBulk);
            }
            (Stage::SendingBulk, Proceed) => self.enter(job, Stage::SendingStream),
            (Stage::SendingBulk | Stage::SendingStream, Received(Message::Applied)) => {
                self.emit(JobEffect::Arm { job: job.name, timer: JobTimer::Pause });
                self.enter(job, Stage::Handoff);
            }
            (Stage::Handoff, Proceed) => self.send_and_enter(job, Message::StreamEof, Stage::StreamEnded),
            (stage, Timer(JobTimer::Pause)) => {
                if stage == Stage::Handoff && !cx.config.rules.handoff_checks_pause {
                    self.emit(JobEffect::Send { job: job.name, message: Message::StreamEof });
                }
                self.fail_task(job, PAUSE_TIMEOUT);
            }
            (_, Timer(_)) => self.fail_task(job, "Main channel - Connection timeout"),
            (_, ConnectionLost) => self.fail_task(job, "Main and RDB channel clients are disconnected."),
            (_, Proceed | Received(_) | DataRefused) => {}
        }
    }

    /// Handles that one packet has taken these slots from me. If they are exactly the slots of my job,
    /// the packet deletes no key. The job then succeeds if its stream has ended, and the slots are
    /// trimmed. In any other stage it is cancelled, and the keys stay. A job that has lost only some
    /// slots, or that has lost them together with others, is cancelled too.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Redis 8: `clusterUpdateSlotsConfigWith`,
    ///   `asmNotifyConfigUpdated`
    /// - **Switches**: `imports_slots`
    /// - **Worlds**: `atomic-redis-pause-expires`
    pub(in crate::migration) fn task_lost_slots(
        &mut self,
        lost: &[Slot],
        start: usize,
        cx: &mut StepContext<'_>,
    ) {
        let Some(job) = self.task().filter(|job| lost.iter().any(|slot| job.slots.contains(*slot))).cloned()
        else {
            return;
        };
        let is_exact = job.slots.iter().eq(lost.iter().copied());
        if is_exact {
            let step = cx.out.0.split_off(start);
            cx.out.0.extend(step.into_iter().filter(|effect| !matches!(effect, Effect::DropKeys(_))));
        }
        let succeeds = is_exact && job.stage == Stage::StreamEnded;
        // Redis ends the job before the loss of its last slot makes it a replica.
        if !self.is_master() {
            self.emit(JobEffect::TellReplicas(job.task(Some(if succeeds {
                End::Success
            } else {
                End::Cancelled
            }))));
        }
        if !succeeds {
            return self.cancel_task("slots configuration updated");
        }
        self.complete_task(&job);
        self.jobs.to_trim.extend(lost);
    }

    /// Ends a job of Redis with success, on either side.
    pub(in crate::migration) fn complete_task(&mut self, job: &Job) {
        self.close_task(job, End::Success);
        self.remove_job(job, End::Success, "");
    }
}

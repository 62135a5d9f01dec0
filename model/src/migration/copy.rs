//! How the jobs of Valkey's stream end, and how a replica tracks them. Valkey's migration and the
//! hand-over share this.

use super::shared::Refusal;
use crate::effect::job::JobEffect;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::slot::SlotSet;
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::Notice;

pub(super) const UNEXPECTED: &str = "Unexpected state machine transition";
pub(super) const UNKNOWN: &str = "Unknown SYNCSLOTS subcommand used";
pub(super) const SILENT: &str = "Timed out after too long with no interaction";
pub(super) const DATA_REFUSED: &str =
    "Failed to process command during slot migration. Check logs for more information";
pub(super) const TARGET_LOST: &str =
    "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information.";
pub(super) const SOURCE_LOST: &str =
    "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information.";

impl NodeState {
    pub(super) fn end_export(&mut self, job: &Job, end: End, message: &str) {
        self.emit(JobEffect::Close(job.name));
        self.remove_job(job, end, message);
    }

    pub(super) fn exports(&self) -> impl Iterator<Item = &Job> {
        self.jobs().iter().filter(|job| job.role == Role::Source && !job.stage.is_of_redis())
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

    /// Notes an import of my master. The notice is ignored if I have a key in its slots. Valkey also
    /// ignores it unless it knows one node as their owner. The keys of the import arrive in any case.
    pub(super) fn track_import(&mut self, name: JobName, slots: &SlotSet, cx: &StepContext<'_>) {
        let Ok(slots) = self.own_sized(slots) else { return };
        if (self.sole_owner(&slots).is_ok() || cx.config.rules.hands_over)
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

    pub(super) fn imports(&self) -> impl Iterator<Item = &Job> {
        self.jobs().iter().filter(|job| job.role != Role::Source && !job.stage.is_of_redis())
    }

    /// Refuses an import into slots that have keys. With `import_assertions_abort` the node crashes
    /// instead (H74).
    pub(super) fn require_no_keys(&mut self, slots: &SlotSet, cx: &StepContext<'_>) -> Result<(), Refusal> {
        let Some(slot) = slots.iter().find(|slot| self.has_keys(*slot, cx)) else { return Ok(()) };
        if cx.config.rules.import_assertions_abort {
            self.emit(JobEffect::Abort("!ht || hashtableSize(ht) == 0".into()));
        }
        Err(format!("Target node already has keys in slot {slot}").into())
    }

    /// Refuses a second import of a slot. Unlike Valkey, it also refuses a name that is in use.
    pub(super) fn is_new_import(&self, name: JobName, slots: &SlotSet) -> Result<(), Refusal> {
        if self.imports().any(|job| job.overlaps(slots)) || self.job(&name).is_some() {
            return Err("Slot is already being imported on the target by a different migration".into());
        }
        Ok(())
    }
}

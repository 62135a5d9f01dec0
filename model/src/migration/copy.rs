//! How the jobs of Valkey's stream begin and end. Valkey's migration and the hand-over share this.

use super::job::{Job, JobName, Role, Stage};
use super::shared::NoSoleOwner;
use super::vocabulary::{End, Export, JobEffect, Message, Notice};
use super::{Refusal, handover};
use crate::input::Dice;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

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
    /// CLUSTER MIGRATESLOTS: starts an export for each group, or for none if one is refused. The
    /// target need not be a master.
    pub(super) fn migrate_slots(
        &mut self,
        exports: &[Export],
        dice: Dice,
        cx: &StepContext<'_>,
    ) -> Result<(), Refusal> {
        self.may_migrate()?;
        let mut jobs: Vec<Job> = Vec::new();
        for Export { slots, target } in exports {
            let slots = self.own_sized(slots)?;
            if self.owner_of_ranges(&slots)? != self.me {
                return Err("Slots are not served by this node.".into());
            }
            if let Some(slot) = slots.iter().find(|slot| self.exports().any(|job| job.slots.contains(*slot)))
            {
                return Err(format!("I am already migrating slot {slot}.").into());
            }
            if self.is_handing_over(&slots) {
                return Err("A hand-over of these slots is being decided".into());
            }
            let name = JobName::numbered(self.me, &slots, dice, self.jobs.named);
            if jobs.iter().any(|job| job.overlaps(&slots)) || self.job(&name).is_some() {
                return Err("Slot ranges in migrations overlap".into());
            }
            if self.peer(target).is_none() {
                return Err(format!("Unknown node name: {target}").into());
            }
            if *target == self.me {
                return Err("Target node can not be this node.".into());
            }
            self.views_allow_job(*target)?;
            jobs.push(Job::new(name, Role::Source, Some(*target), slots, Stage::Connecting));
        }
        self.jobs.named =
            self.jobs.named.wrapping_add((cx.config.rules.hands_over && dice == Dice::Least).into());
        for (job, export) in jobs.into_iter().zip(exports) {
            self.emit(JobEffect::Connect { job: job.name, to: export.target });
            self.add_job(job);
        }
        Ok(())
    }

    /// CLUSTER CANCELSLOTMIGRATIONS: ends all exports and their pause, also after the grant. A
    /// hand-over that has frozen its slots goes on until the voters have decided it.
    pub(super) fn cancel_exports(&mut self, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        let exports: Vec<Job> = self.exports().cloned().collect();
        if exports.is_empty() {
            return Err("No migrations ongoing".into());
        }
        for job in exports {
            match job.is_handover {
                true => self.handover_event(job.name, handover::Event::Cancelled, cx),
                false => self.end_export(&job, End::Cancelled, ""),
            }
        }
        Ok(())
    }

    /// Ends each of these exports whose slots are not all mine any more. It has succeeded, in whatever
    /// stage it is, if its target has all of them.
    pub(super) fn review_exports(&mut self, which: impl Fn(&Job) -> bool, cx: &mut StepContext<'_>) {
        for job in self.exports().filter(|job| which(job)).cloned().collect::<Vec<_>>() {
            match self.sole_owner(&job.slots).ok() {
                Some(owner) if owner == self.me => {}
                owner if owner == job.peer && !job.is_handover => self.end_export(&job, End::Success, ""),
                _ => self.fail_job(&job, "Slots are no longer owned by myself", cx),
            }
        }
    }

    pub(super) fn end_export(&mut self, job: &Job, end: End, message: &str) {
        self.emit(JobEffect::Close(job.name));
        self.remove_job(job, end, message);
    }

    pub(super) fn exports(&self) -> impl Iterator<Item = &Job> {
        self.jobs().iter().filter(|job| job.role == Role::Source && !job.stage.is_of_redis())
    }

    /// Refuses a job of Valkey at a replica, and while SETSLOT has left a slot open.
    pub(super) fn may_migrate(&self) -> Result<(), Refusal> {
        match () {
            () if !self.is_master() => Err("Slot migration can only be used on primary nodes.".into()),
            () if !self.importing.is_empty() => Err("Slots are being manually imported".into()),
            () if !self.migrating.is_empty() => Err("Slots are being manually migrated".into()),
            () => Ok(()),
        }
    }

    /// Returns the node that owns all of these slots, or Valkey's error.
    pub(super) fn owner_of_ranges(&self, slots: &SlotSet) -> Result<NodeId, Refusal> {
        self.sole_owner(slots).map_err(|why| match why {
            NoSoleOwner::Unowned(slot) => format!("Slot {slot} has no node served.").into(),
            NoSoleOwner::Several => "Requested slots span multiple shards".into(),
            NoSoleOwner::NoSlots => "No slot ranges specified".into(),
        })
    }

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
        if self.wants_second_copy(&name, &source, &slots) {
            self.is_new_import(name, &slots)?;
        } else {
            let owner = self.owner_of_ranges(&slots)?;
            self.views_allow_job(source)?;
            self.is_new_import(name, &slots)?;
            if self.is_handing_over(&slots) {
                return Err("A hand-over of these slots is being decided".into());
            }
            if owner != source {
                return Err("Target node does not agree about current slot ownership".into());
            }
        }
        self.require_no_keys(&slots, cx)?;
        self.emit(JobEffect::Accept(name));
        let message = if cx.config.rules.hands_over { Message::Offered } else { Message::Established };
        self.emit(JobEffect::Send { job: name, message });
        self.emit(JobEffect::TellReplicas(Notice::Importing { job: name, slots: slots.clone() }));
        self.add_job(Job::new(name, Role::Target, Some(source), slots, Stage::WaitingForAck));
        Ok(())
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
            self.fail_job(&job, message, cx);
        }
    }

    /// Fails all imports of Valkey, also those that I only track.
    pub(super) fn fail_imports(&mut self, message: &str, cx: &mut StepContext<'_>) {
        for job in self.imports().cloned().collect::<Vec<_>>() {
            self.fail_job(&job, message, cx);
        }
    }

    /// Tells a job that it cannot go on. One of Valkey ends. A hand-over may have to await its outcome.
    pub(super) fn fail_job(&mut self, job: &Job, message: &str, cx: &mut StepContext<'_>) {
        match job.role {
            _ if job.follows_handover(cx.config) => {
                self.handover_event(job.name, handover::Event::Fails(message), cx)
            }
            Role::Source => self.end_export(job, End::Failed, message),
            Role::Target | Role::Tracking => self.end_import(job, End::Failed, message, cx),
        }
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

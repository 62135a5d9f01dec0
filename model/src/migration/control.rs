//! Starts and cancels the jobs of Valkey's stream, and ends those whose slots have another owner. Each
//! of these jobs may be a hand-over, so this stands above both protocols.

use super::handover;
use super::shared::{NoSoleOwner, Refusal};
use crate::effect::job::JobEffect;
use crate::input::Dice;
use crate::input::job::Export;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::{Message, Notice};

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
            self.pins_allow_job(&slots, cx.keys)?;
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

    /// Refuses a job of Valkey at a replica, and while SETSLOT has left a slot open.
    fn may_migrate(&self) -> Result<(), Refusal> {
        match () {
            () if !self.is_master() => Err("Slot migration can only be used on primary nodes.".into()),
            () if !self.importing.is_empty() => Err("Slots are being manually imported".into()),
            () if !self.migrating.is_empty() => Err("Slots are being manually migrated".into()),
            () => Ok(()),
        }
    }

    /// Returns the node that owns all of these slots, or Valkey's error.
    fn owner_of_ranges(&self, slots: &SlotSet) -> Result<NodeId, Refusal> {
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
            self.pins_allow_job(&slots, cx.keys)?;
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
}

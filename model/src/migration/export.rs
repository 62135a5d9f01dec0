//! The source of Valkey's migration (`cluster_migrateslots.c`).

use super::Refusal;
use super::job::{Job, JobName, Role, Stage};
use super::shared::{Event, NoSoleOwner};
use super::vocabulary::{End, Export, JobEffect, JobTimer, Message};
use crate::input::Dice;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

pub(super) const UNEXPECTED: &str = "Unexpected state machine transition";
pub(super) const UNKNOWN: &str = "Unknown SYNCSLOTS subcommand used";
pub(super) const SILENT: &str = "Timed out after too long with no interaction";
pub(super) const DATA_REFUSED: &str =
    "Failed to process command during slot migration. Check logs for more information";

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
        exports.iter().for_each(|job| self.end_export(job, End::Cancelled, "", cx));
        Ok(())
    }

    /// Moves an export of Valkey on. The source pauses all writes when the target has the snapshot,
    /// and grants the slots when the target has all writes. The pause ends at its time limit, even if
    /// the target has taken the slots by then (H03).
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `proceedWithSlotMigration`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-clients`, `atomic-valkey-pause-expires`
    pub(super) fn export_event(&mut self, job: &Job, event: Event, cx: &mut StepContext<'_>) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        let failure: &str = match (job.stage, event) {
            (Stage::Connecting, Proceed) => {
                let message = Message::Establish { job: job.name, source: self.me, slots: job.slots.clone() };
                return self.send_and_enter(job, message, Stage::Establishing);
            }
            (Stage::Establishing, Received(Message::Refused(text))) => {
                &format!("Received error during handshake to target: -ERR {text}\r\n")
            }
            (Stage::Establishing, Received(Message::Established | Message::Offered)) => {
                return self.send_and_enter(job, Message::Ack, Stage::WaitingToSnapshot);
            }
            (Stage::WaitingToSnapshot, Proceed) => return self.send_snapshot(job, Stage::Snapshotting),
            (Stage::Snapshotting, Proceed) => return self.enter(job, Stage::Replicating),
            (Stage::Snapshotting | Stage::Replicating, Received(Message::RequestPause)) => {
                return self.enter(job, Stage::WaitingToPause);
            }
            (Stage::WaitingToPause, Proceed) => {
                self.emit(JobEffect::Arm { job: job.name, timer: JobTimer::Pause });
                return self.send_and_enter(job, Message::Paused, Stage::Paused);
            }
            (Stage::Paused, Received(Message::RequestFailover)) => {
                self.emit(JobEffect::ExtendPause(job.name));
                return self.send_and_enter(job, Message::FailoverGranted, Stage::Granted);
            }
            // After the grant the target may have the slots, so the pause goes on without a connection.
            (_, Proceed | Received(Message::Ack)) | (Stage::Granted, ConnectionLost) => return,
            (Stage::Paused, Timer(JobTimer::Pause)) => "Timed out before streaming completed",
            (_, Timer(JobTimer::Pause)) => {
                "Unpaused before migration completed (migration may have succeeded with lost writes)"
            }
            (_, Timer(_)) => SILENT,
            (Stage::Connecting, ConnectionLost) => "Unable to connect to target node: Connection refused",
            (_, ConnectionLost) => {
                "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."
            }
            (_, Received(Message::Unknown)) => UNKNOWN,
            (_, Received(_)) => UNEXPECTED,
            (_, DataRefused) => DATA_REFUSED,
        };
        self.end_export(job, End::Failed, failure, cx);
    }

    /// Whether I have granted this slot to the target of an export. Any master that claims the slot
    /// then gets it, at any epoch.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `clusterSlotFailoverGranted`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-onward`
    pub(crate) fn has_granted(&self, slot: Slot) -> bool {
        self.jobs().iter().any(|job| job.stage == Stage::Granted && job.slots.contains(slot))
    }

    /// Ends each of these exports whose slots are not all mine any more. It has succeeded, in whatever
    /// stage it is, if its target has all of them.
    pub(super) fn review_exports(&mut self, which: impl Fn(&Job) -> bool, cx: &mut StepContext<'_>) {
        for job in self.exports().filter(|job| which(job)).cloned().collect::<Vec<_>>() {
            match self.sole_owner(&job.slots).ok() {
                Some(owner) if owner == self.me => {}
                owner if owner == job.peer && !job.is_handover => self.end_export(&job, End::Success, "", cx),
                _ => self.end_export(&job, End::Failed, "Slots are no longer owned by myself", cx),
            }
        }
    }

    pub(super) fn end_export(&mut self, job: &Job, end: End, message: &str, cx: &mut StepContext<'_>) {
        if !self.releases_job(job, end, cx) {
            return;
        }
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
}

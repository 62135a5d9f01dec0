//! What an ordinary step does to jobs: claims, changes of the role, manual failovers and commands.
//!
//! The rules of the bus do not know the jobs. They only note which slots a claim moves. At the end
//! of the step, the jobs are compared with what the step has done.

use super::Refusal;
use crate::effect::{Effect, Reply};
use crate::input::Input;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::slot::Slot;
use crate::vocabulary::command::Command;
use crate::vocabulary::job::{Job, Stage};

/// What a node that has jobs remembers from the beginning of a step.
pub(crate) struct Before {
    cause: Cause,
    was_master: bool,
    was_paused: bool,
}

/// The inputs that concern jobs although no effect shows it.
#[derive(PartialEq)]
enum Cause {
    Start,
    Reset,
    /// ADDSLOTS or DELSLOTS of a slot of my job of Redis.
    SlotsOfTask,
    ReplicaJoined,
    Other,
}

impl NodeState {
    /// Begins an ordinary step. Returns `None` if no job can be affected.
    pub(crate) fn jobs_before(&self, input: &Input) -> Option<Before> {
        if self.jobs.is_empty() {
            return None;
        }
        let is_of_task = |slot: &Slot| self.task().is_some_and(|job| job.slots.contains(*slot));
        let cause = match input {
            Input::Start => Cause::Start,
            Input::ReplicaJoined => Cause::ReplicaJoined,
            Input::Command { command: Command::Reset { .. }, .. } => Cause::Reset,
            Input::Command { command: Command::AddSlots(list) | Command::DelSlots(list), .. }
                if list.slots.iter().any(is_of_task) =>
            {
                Cause::SlotsOfTask
            }
            _ => Cause::Other,
        };
        Some(Before { cause, ..self.before_job_step() })
    }

    /// Begins a step of the jobs.
    pub(super) fn before_job_step(&self) -> Before {
        Before { cause: Cause::Other, was_master: self.is_master(), was_paused: self.jobs_pause_writes() }
    }

    /// Notes that a claim is about to move this slot.
    pub(crate) fn claim_moves(&mut self, slot: Slot) {
        if !self.jobs.is_empty() {
            let is_mine = self.myself().slots.contains(slot);
            self.scratch.jobs.claimed.push((slot, is_mine));
        }
    }

    /// Ends an ordinary step, whose effects begin at `start`.
    ///
    /// Valkey looks at the owners of its jobs' slots when a claim moves one of them, when it follows
    /// another master, and at RESET. A manual failover does not end its jobs. Redis cancels its job at
    /// MFSTART, when it becomes a replica, when the other node is forgotten, and at RESET, ADDSLOTS
    /// and DELSLOTS. A new owner on the bus does not end its import.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey:
    ///   `clusterUpdateSlotExportsOnOwnershipChange`. Redis 8: the callers of `clusterAsmCancel`
    /// - **Switches**: `exports_slots`, `imports_slots`
    /// - **Worlds**: `atomic-valkey-onward`, `atomic-redis-source-failover`
    pub(crate) fn jobs_after(&mut self, before: Before, start: usize, cx: &mut StepContext<'_>) {
        let claimed = core::mem::take(&mut self.scratch.jobs.claimed);
        let lost: Vec<Slot> =
            claimed.iter().filter(|(_, was_mine)| *was_mine).map(|(slot, _)| *slot).collect();
        self.task_lost_slots(&lost, start, cx);

        let (mut cause, mut follows) = (before.cause, false);
        for effect in &cx.out.0[start..] {
            match effect {
                Effect::Reply(Reply::Error(_)) => cause = Cause::Other,
                Effect::Replicate(Some(_)) => follows = true,
                Effect::DropKeys(slot) => drop(self.scratch.jobs.emptied.insert(*slot)),
                Effect::StopWrites(true) => self.cancel_task("manual failover"),
                Effect::Removed(id) if self.task().is_some_and(|job| job.peer == Some(*id)) => {
                    self.cancel_task(if cause == Cause::Reset { "CLUSTER RESET" } else { "node deleted" });
                }
                _ => {}
            }
        }
        match cause {
            Cause::Start if self.is_master() => {
                self.repeat_notices();
                self.fail_imports("Process restarted", cx);
                self.drop_old_copies(cx);
            }
            Cause::Reset => self.jobs.of_master = None,
            Cause::SlotsOfTask => self.cancel_task("slots configuration updated"),
            Cause::ReplicaJoined if self.reports_slots(&cx.config.rules) => self.repeat_notices(),
            Cause::Start => self.note_data_of_source(cx),
            Cause::ReplicaJoined | Cause::Other => {}
        }
        if before.was_master && !self.is_master() {
            self.cancel_task("switching to replica");
        }
        if !before.was_master && self.is_master() {
            self.fail_imports("A failover occurred during slot import", cx);
            self.drop_old_copies(cx);
            self.inherit_task(cx);
        }

        self.fail_if_replaced(cx);

        let is_due = follows || cause == Cause::Reset;
        let is_claimed = |job: &Job| claimed.iter().any(|(slot, _)| job.slots.contains(*slot));
        let all_exports = is_due || self.exports().any(is_claimed);
        // After the grant, the cron looks at the owners too.
        self.review_exports(|job| all_exports || job.stage == Stage::Granted, cx);
        if is_due || self.imports().any(is_claimed) {
            self.review_imports(cx);
        }
        self.trim_and_start(cx);
        self.report_pause(before.was_paused);
    }

    /// Refuses SETSLOT during a job. Valkey refuses it for every slot, also at a replica that tracks an
    /// import. Redis refuses it for the slots of its job, also of one that has failed.
    pub(crate) fn jobs_allow_setslot(&self, slot: Slot) -> Result<(), Refusal> {
        if self.imports().next().is_some() {
            return Err("Slot import in progress.".into());
        }
        if self.exports().next().is_some() {
            return Err("Slot export in progress.".into());
        }
        let text = if self.task().is_some_and(|job| job.slots.contains(slot)) {
            format!(
                "Slot {slot} is currently in an active atomic slot migration. CLUSTER SETSLOT cannot be used \
                 at this time. To perform a legacy slot migration instead, first cancel the ongoing task \
                 with CLUSTER MIGRATION CANCEL"
            )
        } else if self.jobs.to_trim.contains(&slot) {
            format!(
                "There is a pending trim job for slot {slot}. Most probably, this is due to a failed atomic \
                 slot migration. CLUSTER SETSLOT cannot be used at this time. Please retry later once the \
                 trim job is completed."
            )
        } else {
            return Ok(());
        };
        Err(text.into())
    }
}

//! Executes the steps of a repair.

use std::ops::ControlFlow;

use slotproof_model::SlotSet;
use slotproof_model::recipe::{Command, Step};

use super::follow::unknown;
use super::waits::{or_stopped, stopped_if, tell};
use super::{Gathered, Keep, MoveStep, Observer, Operator};
use crate::admin::Result;
use crate::admin::manager::Move;

/// How keys get to the owner of their slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// By MIGRATE.
    Migrate,
    /// By MIGRATE, or through this program if their holder cannot reach the owner.
    MigrateOrCarry,
}

impl Operator {
    /// Does the steps of a repair for one slot. The observer hears of keys that move, and then of
    /// [`MoveStep::Closed`].
    ///
    /// If keys with two different values are left in `done`, the other keys are still gathered. No
    /// command follows then, so the slot stays open and no node gives it up.
    ///
    /// # Errors
    /// The first refusal that the steps do not tolerate.
    pub(crate) fn repair(
        &mut self,
        slot: u16,
        steps: &[Step],
        (keep, transport): (Keep, Transport),
        done: &mut Gathered,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let mut work = || {
            let mut last: Option<Move> = None;
            for step in steps {
                let keys = step.keys().map(|(from, to)| Move { slot, from, to });
                match (step, &keys) {
                    (Step::GatherKeys { .. }, Some(it)) => stopped_if(match transport {
                        Transport::Migrate => self.gather_keys(it, keep, done, observer)?,
                        Transport::MigrateOrCarry => self.bring_back(it, keep, done, observer)?,
                    })?,
                    _ if !done.left.is_empty() => return Ok(()),
                    (Step::MoveKeys { .. }, Some(it)) => {
                        // Without it, no count of writes could show that a broken batch is harmless.
                        self.master(&it.from)?.run_id()?;
                        stopped_if(self.all_keys(it, &mut done.keys, observer)?)?;
                        self.account_for_broken(it)?;
                    }
                    (Step::Send { at, .. }, _) => {
                        self.step(&[Move { slot, from: *at, to: *at }], step, observer)?;
                    }
                    _ => {
                        let it = last.as_ref().ok_or_else(|| unknown(step))?;
                        self.step(std::slice::from_ref(it), step, observer)?;
                    }
                }
                last = keys.or(last);
            }
            last.filter(|_| done.left.is_empty()).map_or(Ok(()), |it| tell(&it, observer, MoveStep::Closed))
        };
        or_stopped(work().map(ControlFlow::Continue))
    }

    /// Sends commands for many slots. Each is sent for all slots before the next one.
    ///
    /// # Errors
    /// The first refusal that the steps do not tolerate, or a step that is no command.
    pub(crate) fn send_commands(&mut self, slots: &SlotSet, steps: &[Step]) -> Result<()> {
        let mut observer = |_: &Move, _| ControlFlow::Continue(());
        for step in steps {
            let Step::Send { at, command, .. } = *step else { return Err(unknown(step)) };
            let times = if command == Command::Bump { 1 } else { slots.len() };
            let group: Vec<Move> =
                slots.iter().take(times).map(|slot| Move { slot: slot.into(), from: at, to: at }).collect();
            // A single slot is repeated while a replica is late, and its error names the slot.
            if group.len() < 2 || self.step(&group, step, &mut observer).is_err() {
                group.chunks(1).try_for_each(|one| self.step(one, step, &mut observer).map(drop))?;
            }
        }
        Ok(())
    }
}

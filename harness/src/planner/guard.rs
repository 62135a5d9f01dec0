//! Makes a plan before `slotproof cluster reshard` and `rebalance` move slots, and refuses what the
//! plan shows to be unsafe.

use std::io;

use super::snapshot::Snapshot;
use super::trial::Harm;
use super::{Answer, By, Faults, Limits};
use crate::manager::{Console, MoveOptions, PlanFirst, Survey, accepted};
use crate::reshard::Move;

/// Faults that only `slotproof plan` explores.
const MORE: &str = "power failures and cuts of the network";

/// Returns an error if the moves can lose keys, or hide them from clients. An operator at a
/// terminal may accept what only happens if something crashes meanwhile.
///
/// # Errors
/// When the moves are refused, or a node does not answer.
pub(crate) fn guard(
    console: &mut dyn Console,
    survey: &mut Survey,
    moves: &[Move],
    how: &MoveOptions,
) -> io::Result<()> {
    let crashes = match how.plan_first {
        PlanFirst::Nothing => return Ok(()),
        PlanFirst::WithoutFaults => 0,
        PlanFirst::WithCrash => 1,
    };
    console.say(format_args!(">>> Planning: can clients lose keys while these slots move?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: By::Slotproof, time: how.plan_time };
    let answer = planned(survey, moves, &limits).map_err(|e| {
        let text = format!("the moves can't be planned: {e}. With --no-plan they are made all the same");
        io::Error::new(e.kind(), text)
    })?;
    let plan = format!("`slotproof plan {}` with the same change", survey.entry);
    if let Some(warning) = answer.restart_warning() {
        console.say(format_args!("{warning}"));
    }
    if answer.safe {
        match answer.complete {
            true => console.say(format_args!("[OK] {}", answer.headline())),
            false => console.say(format_args!(
                "[WARNING] It is not known whether this is safe: not everything was explored in this time. --plan-time gives it more."
            )),
        }
        console.say(format_args!("Not tried: {MORE}. {plan} can try them."));
        return Ok(());
    }
    console.say(format_args!("[WARNING] {}", answer.briefly()));
    if answer.without_faults >= Harm::Unreachable {
        return Err(io::Error::other(format!(
            "this would not be safe, even if nothing fails, so no slot was moved. {plan} shows why. \
             With --no-plan the slots are moved nevertheless"
        )));
    }
    if !how.yes && accepted(console, false, "Move the slots nevertheless (yes/no)? ")? {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "this would not be safe if something crashes meanwhile, so no slot was moved. {plan} shows why, \
         and can also try {MORE}. With --accept-crashes the slots are moved nevertheless"
    )))
}

fn planned(survey: &mut Survey, moves: &[Move], limits: &Limits) -> io::Result<Answer> {
    super::targets_hold_no_keys(survey, moves)?;
    let snapshot = Snapshot::read(survey)?;
    super::answer(&snapshot, &survey.entry, &super::moves(moves), limits)
}

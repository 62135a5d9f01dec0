//! Makes a plan before `slotproof cluster reshard` and `rebalance` move slots, and refuses what the
//! plan shows to be unsafe.

use std::io;

use super::trial::Harm;
use super::{By, Faults, Limits};
use crate::admin::manager::{Console, MoveOptions, PlanFirst, Survey, accepted};
use crate::admin::reshard::{Checked, Move};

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
) -> io::Result<Checked> {
    let crashes = match how.plan_first {
        PlanFirst::Nothing => return Ok(Checked::default()),
        PlanFirst::WithoutFaults => 0,
        PlanFirst::WithCrash => 1,
    };
    console.say(format_args!(">>> Planning: can clients lose keys while these slots move?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: By::Slotproof, time: how.plan_time };
    let (report, checked) = super::plan_moves(survey, moves, &limits).map_err(|e| {
        let text = format!(
            "{e}\nNo slot was moved. With --no-plan the slots are moved without a plan and its checks"
        );
        io::Error::new(e.kind(), text)
    })?;
    let plan = format!("`slotproof plan {}` with the same change", survey.entry);
    console.say(format_args!("{}", report.briefly()));
    console.say(format_args!("{plan} shows the details, and has the options for other faults."));
    let answer = &report.answer;
    if answer.safe {
        if !answer.complete {
            console.say(format_args!(
                "[WARNING] It is not known whether this is safe: not everything was explored in this time. --plan-time gives it more."
            ));
        }
        return Ok(checked);
    }
    if answer.without_faults >= Harm::Unreachable {
        return Err(io::Error::other(
            "this would not be safe, even if nothing fails, so no slot was moved. \
             With --no-plan the slots are moved nevertheless",
        ));
    }
    if !how.yes && accepted(console, false, "Move the slots nevertheless (yes/no)? ")? {
        return Ok(checked);
    }
    Err(io::Error::other(
        "this would not be safe if something crashes meanwhile, so no slot was moved. \
         With --accept-crashes the slots are moved nevertheless",
    ))
}

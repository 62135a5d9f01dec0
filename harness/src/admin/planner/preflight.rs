//! Puts the answer of [`readiness`](crate::admin::readiness) into the notes of a plan. It covers what the
//! worlds know nothing of, such as the real keys, memory and users.

use super::evidence::add_new;
use super::notes::Notes;
use crate::admin::Result;
use crate::admin::findings::{Finding, Findings, Weight};
use crate::admin::readiness::refuse_because;

/// The results of checks that hold for only one way to move slots.
#[derive(Debug, Default)]
pub(super) struct ByWay {
    pub(super) key_by_key: Notes,
    pub(super) atomic: Notes,
}

/// Adds the reasons to `notes`, or to `by_way` if they depend on the way in which slots move. `hands_over` says
/// that the atomic way has only hand-overs. Their theorem names the transient obstacles itself.
pub(super) fn note(readiness: Findings, hands_over: bool, notes: &mut Notes, by_way: &mut ByWay) {
    for reason in readiness.all {
        if reason.weight == Weight::Assumed {
            add_new(&mut notes.conditions, &["the nodes have the same users, commands and functions"]);
        }
        let of_atomic = reason.concerns(true) && !(hands_over && reason.is_transient());
        match (of_atomic, reason.concerns(false)) {
            (true, true) => add(reason, notes),
            (true, false) => add(reason, &mut by_way.atomic),
            (false, true) => add(reason, &mut by_way.key_by_key),
            (false, false) => {}
        }
    }
    // An obstacle ends the plan, so its error has to name the open questions too.
    if !notes.obstacles.is_empty() {
        notes.obstacles.extend(notes.unchecked.iter().map(|question| format!("it is not known {question}")));
    }
}

fn add(reason: Finding, notes: &mut Notes) {
    match reason.weight {
        Weight::Obstacle => notes.obstacles.push(reason.text),
        Weight::Unknown => notes.unchecked.push(reason.text),
        Weight::Assumed => add_new(&mut notes.warnings, &[format!("It is not known {}", reason.text)]),
        Weight::Warning => notes.warnings.push(reason.text),
        Weight::LeftOut => notes.not_tried.push(reason.text),
    }
}

/// Returns an error that names the obstacles, if there are any.
pub(super) fn refuse(obstacles: &[String]) -> Result<()> {
    refuse_because("these slots cannot be moved safely:", obstacles)
}

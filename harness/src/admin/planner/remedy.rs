//! Finds a safer way to make a change. Each way is explored in the world in which the loss was
//! found.

use super::crashes::End;
use super::laboratory::Laboratory;
use super::snapshot::Snapshot;
use super::tried::{Harm, Tried};
use super::{Faults, Part, Remedy, Way};
use crate::admin::Result;

/// Returns the first other way in which clients lose nothing, with its result. It must be safe
/// in the world that has this position and this fault. A way that needs a dead master to start again
/// does not count against its death.
///
/// # Errors
/// As [`Laboratory::one`].
pub(super) fn find(
    laboratory: &mut Laboratory<'_>,
    snapshot: &Snapshot,
    part: &dyn Part,
    (number, fault): (usize, &str),
    faults: Faults,
    way: &Way,
) -> Result<Option<(Remedy, Tried)>> {
    for (text, other) in part.other_ways(snapshot, way) {
        if laboratory.left().is_zero() {
            break;
        }
        let trials = part.trials(snapshot, faults, &other);
        let Some(trial) = trials.get(number) else { continue };
        // The successor of a source gets a greater epoch than any earlier bump, and these worlds are the largest.
        if other.bump_first && trial.crashes.contains(&("source", End::Death)) {
            continue;
        }
        let tried = laboratory.one(trial, laboratory.left() / 2)?;
        if tried.complete && tried.harm() < Harm::Unreachable {
            let against = match trial.spares_a_death {
                true => format!("{fault}, if that master can be started again after all"),
                false => fault.to_string(),
            };
            let remedy = Remedy { text, against: vec![against], states: tried.states };
            return Ok(Some((remedy, Tried { cure: other.command, ..tried })));
        }
    }
    Ok(None)
}

//! Brings keys in slots that their node does not own to the owners.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use super::moves::{operator, step};
use crate::admin::manager::misplaced::{FOUND_AGAIN, Misplaced, report};
use crate::admin::manager::{Console, MoveOptions, Survey, accepted, counted, failed};
use crate::admin::reshard::{Gathered, Keep, Move, MoveStep, Operator};

/// The greatest number of keys with two values that are printed.
const MAX_SHOWN: usize = 10;

/// Moves misplaced keys to the owners of their slots. A value at the owner is replaced only if
/// `how` allows it.
///
/// # Errors
/// When some keys were not moved.
pub(super) fn bring_home(
    console: &mut dyn Console,
    survey: &mut Survey,
    all: &[Misplaced],
    how: &MoveOptions,
) -> io::Result<()> {
    report(console, survey, all);
    let keys = counted(all.iter().map(|m| m.keys).fold(0, usize::saturating_add), "key");
    // A cancelled import leaves keys that only this node has. A lost reply to MIGRATE leaves copies
    // of keys that clients may have deleted since.
    console.say(format_args!("{FOUND_AGAIN}"));
    if !accepted(console, how.yes, "Bring them to the owners of their slots? (type 'yes' to accept): ")? {
        return Err(failed(format!("not brought to the owners of their slots: {keys}")));
    }
    let mut operator = operator(survey, how)?;
    let (mut left, count) = (BTreeMap::new(), all.len());
    for (done, found) in all.iter().enumerate() {
        let (ended, mut gathered) = home(console, survey, &mut operator, found, how.keep(), (done, count))?;
        left.append(&mut gathered.left);
        let done = done + usize::from(ended.is_none_or(|last| last == MoveStep::Closed));
        if console.stopped() && done < count {
            let text = format!(
                "stopped: the keys of {done} of {count} slots are at the owners. To go on: run this command again"
            );
            return Err(io::Error::new(io::ErrorKind::Interrupted, text));
        }
    }
    self::left(&left).map_or(Ok(()), |text| Err(failed(text)))
}

/// Moves the keys of one slot to its owner. The slot is closed again at its former holder, also if
/// the move fails. Returns what was moved, and the last step if the operator was stopped.
fn home(
    console: &mut dyn Console,
    survey: &Survey,
    operator: &mut Operator,
    found: &Misplaced,
    keep: Keep,
    slots: (usize, usize),
) -> io::Result<(Option<MoveStep>, Gathered)> {
    let Some(to) = found.owner else {
        return Err(failed(format!("slot {} has lost its owner in the meantime", found.slot)));
    };
    let it = Move { slot: found.slot, from: found.holder, to };
    let mut gathered = Gathered::default();
    let ended = step(console, survey, &it, slots, &mut |observer| {
        let ended = operator.gather(&it, keep, &mut gathered, &mut *observer);
        if matches!(ended, Ok(ControlFlow::Continue(()))) {
            return operator.close(&it, observer);
        }
        let closed = operator.close(&it, &mut |_, _| ControlFlow::Continue(()));
        let ended = ended?;
        closed.map(|_| ended)
    })?;
    Ok((ended, gathered))
}

/// Returns the error message for keys that were not moved because their two values differ. Each key
/// comes with a description of both values.
pub(super) fn left(keys: &BTreeMap<Vec<u8>, String>) -> Option<String> {
    let shown = keys.values().take(MAX_SHOWN).cloned().collect::<Vec<_>>().join("\n  ");
    (!keys.is_empty()).then(|| {
        format!(
            "{} keys are at the owner of their slot and at another node with different values:\n  {shown}\nNothing was replaced. Clients get \
             the value of the owner. With --replace that value stays, and with --take-misplaced the other one",
            keys.len()
        )
    })
}

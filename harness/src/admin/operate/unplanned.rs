//! The hidden `slotproof reshard`: the demo's move key by key, which has no plan and asks nothing.

use std::io;

use slotproof_model::recipe::outcome::Goal;

use super::change;
use super::kept::with_doubts;
use crate::admin::manager::{Console, Survey, set_of};
use crate::admin::reshard::{Access, Moved, Operator};

/// Runs [`reshard`](crate::admin::reshard::reshard) with a claim and a verdict.
///
/// # Errors
/// When the move fails, or data may be missing.
pub fn move_unplanned(
    console: &mut dyn Console,
    entry: &str,
    to: &str,
    slots: &[u16],
    told: impl FnMut(u16, usize),
) -> io::Result<Moved> {
    let access = Access::default();
    let mut moved = Moved::default();
    change(console, |console, run| {
        run.begin_with_all(console, &Survey::take(entry, &access)?)?;
        run.intent.goals.extend(to.parse().map(|id| Goal::Owns(id, set_of(slots.iter().copied()))));
        let mut operator = Operator::connect(entry, &access)?;
        let ended = operator.reshard(None, to, slots, told).map(|done| moved = done);
        with_doubts(ended, &operator.take_doubts()).map(|()| "The slots have moved.".into())
    })?;
    Ok(moved)
}

//! Goes on with a move after a question, during which the run has held no claim.

use std::collections::BTreeSet;

use slotproof_model::{NodeId, Slot};

use super::Run;
use super::gate::Gate;
use crate::admin::manager::{Console, Member, Move, Survey};
use crate::admin::{Result, failed};

/// Claims the shards again if the run has released them, and renews the survey.
///
/// # Errors
/// When another run is at work, or has changed what the operator has agreed to.
pub(super) fn resume(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &mut Survey,
    plan: &[Move],
    gate: &Gate,
) -> Result<()> {
    let Some(now) = run
        .reclaim(console, || gate.look().map_err(|e| e.and_line("No slot was moved").before_first_step()))?
    else {
        return Ok(());
    };
    if !still_holds(plan, survey, &now) {
        return Err(failed(
            "the cluster has changed while the question was open, so no slot was moved. Run this command again",
        ));
    }
    // The gate waits for a node that has stopped answering, and needs its place in the old survey.
    if now.absent.iter().all(|it| survey.member(&it.id).is_none()) {
        *survey = survey.again().map_err(|e| e.and_line("No slot was moved").before_first_step())?;
    }
    Ok(())
}

/// Whether no slot is open, the sources own their slots, and the nodes of the move have their roles.
fn still_holds(plan: &[Move], then: &Survey, now: &Survey) -> bool {
    let masters = Vec::from_iter(BTreeSet::from_iter(plan.iter().flat_map(|it| [it.from, it.to])));
    let master = |it: &Member| it.role().master;
    let has_role = |id: &NodeId| {
        now.member(id).map(master) == then.member(id).map(master) || now.absent.iter().any(|it| it.id == *id)
    };
    let nodes = then.shards_of(&masters);
    nodes.keys().all(has_role)
        && now.masters().all(|it| it.migrating.is_empty() && it.importing.is_empty())
        && plan
            .iter()
            .all(|it| now.member(&it.from).is_none_or(|from| from.slots.contains(Slot::new(it.slot))))
}

//! The partial-order reduction. `docs/design/internals/partial-order.md` argues why it keeps the verdicts.
//!
//! A message is *inert* if its arrival changes no node, now or later. That arrival commutes with the steps of
//! all nodes, and no property sees it. So it is explored in one order only: at once.
//!
//! What "later" holds is known only after the search. A pass therefore judges by the futures that the passes
//! before it have found. **Only a pass whose own futures confirm all its judgements gives a verdict.**

mod corridor;
mod futures;
mod inert;
mod pass;

use std::io;

use self::corridor::Corridor;
use self::futures::Futures;
use self::pass::Pass;
use crate::check::explore::{Explorer, Outcome, Reduction, Repeated, Report, Resources};
use crate::check::world::World;

const UNCONFIRMED: &str = "a counterexample of the reduced search was not found again";

/// Runs the passes of a reduced search, or a plain search if the reduction does not apply.
pub(super) fn run(
    explorer: Explorer<'_, World>,
    mut resources: Resources<'_>,
    ignores_the_future: bool,
) -> io::Result<Report<World>> {
    let world = explorer.model;
    let mut reduction = Reduction { passes: Vec::new(), not_applied: obstacle(world) };
    let identity = match world.identity_with(&resources) {
        Ok(identity) if reduction.not_applied.is_none() => identity,
        identity => {
            return Ok(Report { reduction: Some(reduction), ..explorer.run_with(&mut resources, identity)? });
        }
    };
    let mut search = Repeated::new(explorer, resources, identity);
    let mut pass = Pass::new(world, Futures::default());
    let report = loop {
        let report = search.diverted(&pass)?;
        reduction.passes.push(report.states);
        let is_checked = report.finished() && !ignores_the_future;
        match is_checked.then(|| pass.correction()).flatten() {
            Some(next) => pass = next,
            None => break report,
        }
    };
    let mut corridor = Corridor::new(world);
    for finding in &report.findings {
        if let Outcome::Violated(found) = &finding.outcome {
            corridor.add(found, &pass);
        }
    }
    drop(pass);
    let report = match search.confirmed(report, &corridor)? {
        Some(report) => report,
        None => {
            reduction.not_applied = Some(UNCONFIRMED);
            search.undiverted()?
        }
    };
    Ok(Report { reduction: Some(reduction), ..report })
}

/// Says why the arrival of an inert message can matter in this world, or why its futures are unknown.
fn obstacle(world: &World) -> Option<&'static str> {
    let options = &world.scenario.options;
    let obstacles = [
        (world.shape.schedules, "`schedules` fix the order of the messages"),
        (world.shape.views, "the time limits of `cluster-linearizable` wait for all messages"),
        (world.symmetry.is_some(), "`symmetric` lets nodes change places"),
        (options.queues.is_some(), "`queues` counts the messages of a link"),
        (options.update_at_once, "`update_at_once` asks whether a link is busy"),
        (!world.left_out.is_empty(), "steps are left out"),
        (world.own.judges_steps(), "a property of another crate judges each step"),
    ];
    obstacles.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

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
use crate::check::explore::{Explorer, Outcome, Repeated, Report, Resources, Searched};
use crate::check::world::World;

/// The settings of [`World::explored_reduced`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PartialOrder {
    /// The number of threads. At least one is used.
    pub threads: usize,
    /// A seeded mistake, for the test of the reduction: a message counts as inert if it changes nothing now.
    /// The verdicts are then worthless.
    pub ignores_the_future: bool,
}

/// How a search with the partial-order reduction went.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Reduction {
    /// The number of states of each pass.
    pub passes: Vec<usize>,
    /// The reason, if the report is that of a search without the reduction.
    pub not_applied: Option<&'static str>,
}

const UNCONFIRMED: &str = "a counterexample of the reduced search was not found again";

impl World {
    /// Is like [`World::explored`], with the partial-order reduction. The properties must not read the
    /// messages under way, and must hold for a step that changes nothing else. Those of a scenario do so.
    ///
    /// The counts are those of the last pass, and bottom components come without paths. Each counterexample
    /// is a run of the world itself, but may not be the shortest.
    pub fn explored_reduced(
        search: Explorer<'_, Self>,
        settings: &PartialOrder,
    ) -> (Report<Self>, Reduction) {
        let resources = Resources { threads: settings.threads, ..Resources::default() };
        let (searched, reduction) = Self::reduced(search, resources, settings.ignores_the_future)
            .expect("no disk and no other process can fail");
        (searched.report, reduction)
    }

    /// Is like [`World::searched`], with the reduction of [`World::explored_reduced`].
    ///
    /// # Errors
    /// Like [`World::searched`].
    pub fn searched_reduced(
        search: Explorer<'_, Self>,
        resources: Resources<'_>,
    ) -> io::Result<(Searched<Self>, Reduction)> {
        Self::reduced(search, resources, false)
    }

    fn reduced(
        search: Explorer<'_, Self>,
        resources: Resources<'_>,
        ignores_the_future: bool,
    ) -> io::Result<(Searched<Self>, Reduction)> {
        let world = search.model();
        let mut reduction = Reduction { passes: Vec::new(), not_applied: world.obstacle_to_reduction() };
        let (None, Ok(identity)) = (reduction.not_applied, world.identity_with(&resources)) else {
            return Ok((Self::searched(search, resources)?, reduction));
        };
        let mut search = Repeated::new(search, resources, identity);
        let mut pass = Pass::new(world, Futures::default());
        let searched = loop {
            let searched = search.diverted(&pass)?;
            reduction.passes.push(searched.report.states);
            let is_checked = searched.report.finished() && !ignores_the_future;
            match is_checked.then(|| pass.correction()).flatten() {
                Some(next) => pass = next,
                None => break searched,
            }
        };
        let mut corridor = Corridor::new(world);
        for finding in &searched.report.findings {
            if let Outcome::Violated(found) = &finding.outcome {
                corridor.add(found, &pass);
            }
        }
        drop(pass);
        match search.confirmed(searched, &corridor)? {
            Some(searched) => Ok((searched, reduction)),
            None => Ok((search.undiverted()?, Reduction { not_applied: Some(UNCONFIRMED), ..reduction })),
        }
    }

    /// Says why the arrival of an inert message can matter in this world, or why its futures are unknown.
    fn obstacle_to_reduction(&self) -> Option<&'static str> {
        let options = &self.scenario.options;
        let obstacles = [
            (self.shape.schedules, "`schedules` fix the order of the messages"),
            (self.symmetry.is_some(), "`symmetric` lets nodes change places"),
            (options.queues.is_some(), "`queues` counts the messages of a link"),
            (options.update_at_once, "`update_at_once` asks whether a link is busy"),
            (!self.left_out.is_empty(), "steps are left out"),
            (self.own.judges_steps(), "a property of another crate judges each step"),
        ];
        obstacles.into_iter().find_map(|(applies, why)| applies.then_some(why))
    }
}

//! The search of sets of states. `docs/design/internals/sets.md` describes it.
//!
//! The states of a large world are mostly combinations of a few states of each node. Decision diagrams store
//! such sets in little room, and take a step in all their states at once. No rule and no event stands here:
//! the steps are learned from those of the world.

mod diagram;
mod ends;
mod learn;
mod parts;
mod pulse;
mod relation;
mod runs;
mod search;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::hash::BuildHasherDefault;

use self::pulse::Pulse;
use self::runs::Track;
use self::search::Search;
use crate::check::explore::{
    Counterexample, Explorer, Finding, Mix, Outcome, Path, Repeated, Report, Resources,
};
use crate::check::world::World;

type Map<K, V> = HashMap<K, V, BuildHasherDefault<Mix>>;

/// Why a search of sets has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unfinished {
    /// The world has a feature for which it does not work.
    Unfit(&'static str),
    /// The callback for progress has ended it.
    Stopped,
    /// It has reached its limit of memory, or has too many states, or too many at rest.
    TooLarge,
    /// Any step changes a node that takes no part in it.
    Restless,
    /// It has found a violation, and no run to it.
    NoRun,
    /// Its steps differ from those of the world, which is a bug.
    Differs,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unfit(why) => why,
            Self::Stopped => "it was stopped",
            Self::TooLarge => "the sets are too large",
            Self::Restless => "a step changes a node that takes no part in it",
            Self::NoRun => "no run to a violation was found",
            Self::Differs => "its steps differ from those of the world, which is a bug",
        })
    }
}

impl std::error::Error for Unfinished {}

/// Explores a world as sets of states, within about `max_bytes` of memory.
pub(super) fn run(explorer: Explorer<'_, World>, max_bytes: usize) -> Result<Report<World>, Unfinished> {
    let world = explorer.model;
    world.obstacle_to_sets().map_or(Ok(()), |why| Err(Unfinished::Unfit(why)))?;
    let mut repeated = Repeated::new(explorer, Resources::default(), world.identity());
    let (properties, on_progress) = repeated.settings();
    let mut search = Search::new(world, properties, Pulse::new(max_bytes, on_progress));
    search.reach_all()?;
    let bottoms = search.judge_ends()?;

    let states = usize::try_from(search.engine.pulse.states).ok().filter(|&it| it < usize::MAX);
    let states = states.ok_or(Unfinished::TooLarge)?;

    let (mut track, mut findings) = (Track { world, states: HashSet::new() }, Vec::new());
    for (property, violation) in properties.iter().zip(search.violations.clone()) {
        let mut outcome = Outcome::Holds;
        if let Some(states) = violation {
            if !track.states.contains(&states[0]) {
                track.states.extend(search.run_to(&states[0])?);
            }
            let path = Path { start: states[0].clone(), steps: Vec::new() };
            outcome = Outcome::Violated(Counterexample { path, lasso: None });
            track.states.extend(states);
        }
        findings.push(Finding { name: property.name().into(), outcome });
    }
    let report =
        Report { states, bounds: std::mem::take(&mut search.bounds), bottoms, ..Report::of(findings) };
    drop(search);
    let confirmed = repeated.confirmed(report, &track).ok().flatten().ok_or(Unfinished::Differs)?;
    Some(confirmed).filter(Report::finished).ok_or(Unfinished::Stopped)
}

impl World {
    /// Returns whether [`Strategy::Sets`](super::Strategy::Sets) takes this world.
    pub fn fits_sets(&self) -> bool {
        self.obstacle_to_sets().is_none()
    }

    fn obstacle_to_sets(&self) -> Option<&'static str> {
        let obstacles = [
            (self.shape.schedules, "`schedules` let a step depend on all others"),
            (self.shape.views, "`cluster-linearizable` lets a step depend on all others"),
            (self.symmetry.is_some(), "`symmetric` lets nodes change places"),
            (self.scenario.options.queues.is_some(), "`queues` keeps each heartbeat"),
            (!self.left_out.is_empty(), "steps are left out"),
            (self.own.judges_steps(), "a property of another crate judges each step"),
        ];
        obstacles.into_iter().find_map(|(applies, why)| applies.then_some(why))
    }
}

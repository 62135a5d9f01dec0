//! The core in simulated time: up to a thousand nodes with real timers, on a network with delays, losses
//! and zones. A search tries all orders of a few events. A simulation draws some long runs, checks the
//! properties in them, and measures how long things take. `docs/check/simulate.md` is the manual.
//!
//! **A seed repeats its run.** No clock, thread or hash order decides anything.
//!
//! ```
//! use slotproof_model::Rules;
//! use slotproof_model::check::simulate::{Experiment, Settings, Setup, Size, simulate};
//!
//! let setup = Setup::of_size(Size::new(6, Rules::hardened()))?;
//! let mut settings = Settings::default();
//! (settings.runs, settings.node_timeout_ms) = (3, 2_000);
//! let study = simulate(&setup, &settings, Experiment::Failover, |_| ())?;
//! let first_write = study.figure("first_write").and_then(|figure| figure.percentile(50));
//! assert!(first_write > Some(2_000.0) && study.violations.is_empty());
//! # Ok::<(), slotproof_model::check::simulate::SimulationError>(())
//! ```
//!
//! | files | what they hold |
//! |---|---|
//! | `settings`, `setup`, `plan` | the inputs, and what is drawn from the seed before a run |
//! | `run`, `node`, `bus`, `cron`, `data`, `jobs` | the shell of the nodes, and the network |
//! | `faults`, `clients`, `operators`, `rebalance` | what is done to the cluster |
//! | `judge`, `moment`, `measure` | properties, conditions and figures |
//! | `story`, `shrink` | how a violation is told |

mod bus;
mod clients;
mod cron;
mod data;
mod faults;
mod host;
mod jobs;
mod judge;
mod measure;
mod moment;
mod node;
mod operators;
mod plan;
mod rebalance;
mod run;
mod settings;
mod setup;
mod shrink;
mod story;
mod streams;

use serde::Serialize;

use super::scenario::Expect;
use crate::check::meanings::property_in_words;
use plan::Plan;
use run::Run;

pub use measure::{Figure, Second};
pub use plan::Experiment;
pub use settings::{Settings, SimulationError};
pub use setup::{LiveNode, Setup, Size};
pub use shrink::{Parts, Story};
pub use story::Line;

/// The results of all runs of one experiment.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Study {
    /// The name of the experiment.
    pub experiment: &'static str,
    /// The number of runs.
    pub runs: u64,
    /// The simulated time of all runs together.
    pub simulated_us: u64,
    /// The steps that all nodes have taken in them.
    pub steps: u64,
    /// The seeds of the runs whose cluster has not come to rest. The properties at rest were not judged
    /// in them.
    pub restless_seeds: Vec<u64>,
    /// What was measured.
    pub figures: Vec<Figure>,
    /// Each second of the first run.
    pub timeline: Vec<Second>,
    /// The properties that some run has violated.
    pub violations: Vec<Violated>,
}

impl Study {
    /// Returns the figure with this name.
    pub fn figure(&self, name: &str) -> Option<&Figure> {
        self.figures.iter().find(|figure| figure.name == name)
    }
}

/// A property that some run has violated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Violated {
    /// The name of the property, or of a `[[never]]`.
    pub property: String,
    /// Whether the world expects the violation.
    pub is_expected: bool,
    /// The number of runs that violate it.
    pub runs: u64,
    /// The seed of the first of them.
    pub seed: u64,
    /// That run, shrunk.
    pub story: Story,
}

/// Does all runs of an experiment. `progress` gets the number of each run before it begins.
///
/// # Errors
/// If a setting is beyond its limits, the experiment has an [obstacle](Experiment::obstacle), or a run
/// has too many bytes under way.
pub fn simulate(
    setup: &Setup,
    settings: &Settings,
    experiment: Experiment,
    mut progress: impl FnMut(u64),
) -> Result<Study, SimulationError> {
    settings.check()?;
    let mut study = Study { experiment: experiment.name(), runs: settings.runs, ..Study::default() };
    for number in 0..settings.runs {
        progress(number);
        let seed = settings.seed.wrapping_add(number);
        let plan = Plan::draw(setup, settings, experiment, seed)?;
        let run = Run::complete((setup, settings), &plan, None)?;
        for (position, ([name, title, unit], value)) in run.readings().into_iter().enumerate() {
            if number == 0 {
                study.figures.push(Figure { name, title, unit, samples: Vec::new(), missing: 0 });
            }
            study.figures[position].samples.extend(value);
            study.figures[position].missing += u64::from(value.is_none());
        }
        study.simulated_us += run.now;
        study.steps += run.meter.steps;
        study.restless_seeds.extend(run.judge.is_restless.then_some(seed));
        if number == 0 {
            study.timeline.clone_from(&run.meter.seconds);
        }
        let violated: Vec<String> = run.judge.found.keys().cloned().collect();
        drop(run);
        for property in violated {
            if let Some(known) = study.violations.iter_mut().find(|it| it.property == property) {
                known.runs += 1;
                continue;
            }
            let story = shrink::shrink(setup, settings, &plan, &property)?;
            let is_expected = setup.properties.get(&property) == Some(&Expect::Violated);
            study.violations.push(Violated { property, is_expected, runs: 1, seed, story });
        }
    }
    Ok(study)
}

impl Setup {
    /// Returns what a simulation of this cluster leaves out, in phrases for people.
    pub fn left_out(&self) -> Vec<String> {
        let mut all = Vec::from(
            [
                "the processor time of nodes, the bandwidth of the bus, and clocks that differ",
                "the time that data files and full copies take; without a world's [streams], each write is durable at once",
                "the time limits of MIGRATE and of replies that wait for a replica",
                "all orders of events that no seed has drawn: a run without a violation proves nothing",
            ]
            .map(String::from),
        );
        let Some(world) = &self.world else {
            if self.slots() < crate::SLOTS {
                all.push(format!(
                    "most slots: there are {}, but messages count with their real size",
                    self.slots()
                ));
            }
            if self.size.is_none() {
                all.push("the keys, the running jobs and the directives of the live nodes".into());
            }
            return all;
        };
        let scenario = &world.scenario;
        let faults = scenario.given_faults().filter(|kind| faults::Kind::of(*kind, 0, 0).is_none());
        if (0..scenario.nodes.len()).any(|node| scenario.votes_leave_early(node)) {
            all.push("votes that leave before they are saved".into());
        }
        let lists = [
            ("these budgets of the world", faults.map(|kind| kind.key().to_string()).collect::<Vec<_>>()),
            (
                "these properties of the world",
                scenario
                    .expect
                    .keys()
                    .map(String::as_str)
                    .filter(|it| !judge::is_judged(it))
                    .map(property_in_words)
                    .collect(),
            ),
        ];
        all.extend(
            lists
                .iter()
                .filter(|it| !it.1.is_empty())
                .map(|(what, list)| format!("{what}: {}", list.join(", "))),
        );
        if scenario
            .nodes
            .iter()
            .zip(&self.members)
            .any(|(spec, it)| spec.on_disk().is_some() && it.older.is_none())
        {
            all.push("the old nodes.conf of a node that would ask its peers at its start".into());
        }
        all.push("the bounds of the world, such as `stale_headers`, and its [[reach]]: timers and delays decide here".into());
        all
    }
}

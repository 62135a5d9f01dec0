//! Functions that the claims in `proofs/tests` share. They explore a scenario, write the tables in
//! `docs/` and `proofs/results/`, and check what must hold for any bytes that a node may receive.

pub mod bad_input;
pub mod counterexamples;
pub mod grid;
pub mod mutants;
pub mod pages;
pub mod replays;
pub mod rules;
pub mod seeded;
pub mod sets;
pub mod situations;
pub mod worlds;

use std::sync::Arc;

use slotproof_model::check::explore::{Explorable, Outcome, Report};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

/// A row of the ledger: the name of a world, its bound `stale_headers`, unique states, depth, and
/// the violated properties. Each property stands with the number of steps of its shortest
/// counterexample. The violations are known hazards of the rules.
pub type Row = (&'static str, u8, usize, usize, &'static str);

/// A scenario that was explored to its end.
pub struct Explored {
    /// The world.
    pub world: Arc<World>,
    /// What the explorer has found.
    pub report: Report<World>,
}

/// Explores a scenario to its end.
///
/// # Panics
/// If the scenario is wrong.
pub fn explore(scenario: Scenario) -> Explored {
    explore_with(scenario, 1)
}

/// Explores a scenario to its end with a number of threads.
///
/// # Panics
/// If the scenario is wrong.
pub fn explore_with(scenario: Scenario, threads: usize) -> Explored {
    let world = Arc::new(World::new(scenario).expect("a scenario that can be built"));
    let report = world.search().threads(threads).run().expect("a report");
    Explored { world, report }
}

/// Checks that a scenario violates a property, with this shortest counterexample. `story` has its
/// steps, and `end` has the state after them. The search is breadth first, so no counterexample is
/// shorter.
///
/// # Panics
/// If the property is not violated, or the counterexample is another one.
pub fn found(scenario: Scenario, property: &str, story: &str, end: &str) {
    let e = explore(scenario);
    assert!(e.report.complete(), "explored to the end: {:?}", e.report.bounds);
    let path = &e.report.counterexample(property).expect("violated").path;
    let mut from = &path.start;
    let mut told = Vec::new();
    for step in &path.steps {
        told.push(e.world.tell_step(from, &step.action));
        from = &step.state;
    }
    assert_eq!(told.join("\n"), story.trim(), "{}", e.transcript(property));
    assert_eq!(e.world.format_state(path.end()), end.trim(), "{}", e.transcript(property));
}

impl Explored {
    /// The properties that are violated, in their order.
    pub fn violated(&self) -> Vec<&str> {
        let names = self.world.expectations(&self.report).into_iter().map(|(name, _)| name);
        names.filter(|name| matches!(self.report.outcome(name), Some(Outcome::Violated(_)))).collect()
    }

    /// The number of steps of the shortest counterexample to a property.
    pub fn steps(&self, property: &str) -> Option<usize> {
        self.report.counterexample(property).map(|c| c.path.steps.len())
    }

    /// The steps of the counterexample, as text for people.
    pub fn transcript(&self, property: &str) -> String {
        let found = self.report.counterexample(property);
        found.map_or(String::new(), |c| self.world.story(property, c).steps().to_string())
    }
}

/// The built-in scenario with this name.
///
/// # Panics
/// If there is none.
pub fn built_in(name: &str) -> Scenario {
    Scenario::built_in(name).expect("a built-in scenario")
}

//! Hunts for counterexamples in a world that is too large to be explored to its end.
//!
//! A breadth-first search of six nodes fills the memory within a dozen steps, and a failover takes
//! dozens. A hunt takes random walks to the end instead, each with smaller budgets and a schedule of its
//! own. It shortens a run that violates a property, and confirms it as `slotproof replay` would.
//!
//! **A hunt is a sample: if it finds nothing, it shows nothing.** It has fixed seeds and reads no clock.
//! Its worlds are its own, so it changes neither the states of a search nor what that has tried.

use super::explore::Verdict;
use super::questions::Asks;
use super::random::Random;
use super::retrace::{Told, ToldStep, follow};
use super::scenario::{Scenario, ScenarioError};
use super::world::{Extension, Findings, Judged, Standing, Walks, World};

/// A hunt in one world.
pub struct Hunt {
    scenario: Scenario,
    extension: Option<Extension>,
    without: Vec<String>,
    /// The properties and questions for which no run is known.
    open: Vec<String>,
    series: Option<Walks>,
    walks: u64,
    visited: usize,
    found: Vec<Judged>,
}

impl Hunt {
    /// Prepares a hunt that takes no step with one of the texts `without`, as in [`World::without`].
    ///
    /// # Errors
    /// If the scenario is wrong.
    pub fn new(scenario: &Scenario, without: &[String]) -> Result<Self, ScenarioError> {
        Self::of(scenario, None, without)
    }

    /// Prepares a hunt with a rule and properties of your own, in the world of [`World::extended`].
    ///
    /// # Errors
    /// As [`World::extended`].
    pub fn extended(scenario: &Scenario, extension: &Extension) -> Result<Self, ScenarioError> {
        Self::of(scenario, Some(extension), &[])
    }

    fn of(
        scenario: &Scenario,
        extension: Option<&Extension>,
        without: &[String],
    ) -> Result<Self, ScenarioError> {
        let world = world_of(scenario, extension)?;
        let is_question = |name: &str| world.questions().iter().any(|it| it.name == name);
        let wanted =
            world.all_properties().into_iter().filter(|it| !it.is_harmless || is_question(it.name()));
        Ok(Self {
            scenario: scenario.clone(),
            extension: extension.cloned(),
            without: without.to_vec(),
            open: wanted.map(|it| it.name().into()).collect(),
            series: None,
            walks: 0,
            visited: 0,
            found: Vec::new(),
        })
    }

    /// Walks until it finds a run, has visited `max_states` states in all, or `may_go_on` says no.
    /// Returns the new results. A later call goes on from there.
    pub fn advance(&mut self, max_states: usize, may_go_on: &mut dyn FnMut() -> bool) -> &[Judged] {
        let known = self.found.len();
        while self.found.len() == known && self.visited < max_states && !self.open.is_empty() && may_go_on() {
            let series = self.series.take().filter(|it| !it.is_full());
            let mut series = series.unwrap_or_else(|| Walks::new(self.fresh_world()));
            let before = series.visited();
            let results = series.take_one(Random::new(self.walks, 0), &self.open, may_go_on);
            self.walks += 1;
            self.visited += (series.visited() - before).max(1);
            self.series = Some(series);
            for result in results {
                if self.is_confirmed(&result) {
                    self.skip(&result.name);
                    self.found.push(result);
                }
            }
        }
        &self.found[known..]
    }

    /// Stops hunting for a property or question, because a run for it is known.
    pub fn skip(&mut self, name: &str) {
        self.open.retain(|it| it != name);
    }

    /// Frees the memory of the walks so far. Their results stay.
    pub fn free_memory(&mut self) {
        self.series = None;
    }

    /// Returns the number of states that walks have visited. A state counts each time.
    pub fn visited(&self) -> usize {
        self.visited
    }

    /// Adds the runs that a search of the world lacks to its findings, and returns their names.
    pub fn add_to(self, findings: &mut Findings) -> Vec<String> {
        let mut added: Vec<String> = Vec::new();
        for result in findings.results.iter_mut().filter(|it| it.standing != Standing::Found) {
            let Some(found) = self.found.iter().find(|it| it.name == result.name) else { continue };
            *result = found.clone();
            // The search may have found a shorter run for the other property.
            result.same_run_as.take_if(|other| !added.contains(other));
            added.push(result.name.clone());
            findings.not_violated.retain(|name| *name != result.name);
            findings.not_tried.retain(|text| *text != Findings::unreached(&result.name));
            if result.asks != Some(Asks::Reach) || !result.is_expected {
                findings.violations.extend(result.story.clone());
                findings.verdict = Verdict::Violated;
            }
        }
        added
    }

    fn fresh_world(&self) -> World {
        let world = world_of(&self.scenario, self.extension.as_ref());
        world.expect("it was built before").without(self.without.clone())
    }

    /// Whether a new world can follow the text of a run, and comes to the same result.
    fn is_confirmed(&self, result: &Judged) -> bool {
        let Some(story) = &result.story else { return false };
        let steps = story.events.iter().map(|it| ToldStep { text: it.text.clone(), details: it.details() });
        let mut told =
            Told { start: story.start.in_full(&story.nodes), steps: steps.collect(), ..Told::default() };
        match result.asks {
            Some(_) => told.question = Some(result.name.clone()),
            None => told.properties.push((result.name.clone(), story.complaint.clone())),
        }
        follow(&self.fresh_world(), &told).1.is_none()
    }
}

fn world_of(scenario: &Scenario, extension: Option<&Extension>) -> Result<World, ScenarioError> {
    match extension {
        Some(extension) => World::extended(scenario.clone(), extension),
        None => World::new(scenario.clone()),
    }
}

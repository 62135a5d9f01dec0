//! Hunts for counterexamples in a world that is too large to be explored to its end.
//!
//! A breadth-first search of six nodes fills the memory within a dozen steps, and a failover takes
//! dozens. A hunt takes random walks to the end instead, each with smaller budgets and a schedule of its
//! own. It shortens a run that violates a property, and confirms it as `slotproof replay` would.
//!
//! **A hunt is a sample: if it finds nothing, it shows nothing.** It has fixed seeds and reads no clock.
//! Its worlds are its own, so it changes neither the states of a search nor what that has tried.

mod imitate;
mod landmarks;
mod order;
mod series;
mod shorten;
mod walk;

use self::series::Walks;
use crate::check::explore::{Report, Verdict};
use crate::check::questions::Asks;
use crate::check::random::Random;
use crate::check::retrace::{Told, ToldStep, follow};
use crate::check::scenario::{Scenario, ScenarioError};
use crate::check::world::{Extension, Findings, Judged, Standing, World};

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
        let is_lacking =
            |it: &&Judged| findings.result(&it.name).is_some_and(|it| it.standing != Standing::Found);
        let lacking = Vec::from_iter(self.found.iter().filter(is_lacking).cloned());
        findings.take_runs(&lacking)
    }

    /// Replaces the runs that a search of [a reduced world](Scenario::reduced) has found by runs of this hunt's
    /// world. `shortest` has the results of an unfinished search of that one, whose runs are preferred.
    /// Returns false, and changes nothing, if it can't repeat some run.
    pub fn adopt(
        &self,
        search: (&World, &Report<World>),
        findings: &mut Findings,
        shortest: &[Judged],
    ) -> bool {
        let is_telling = |it: &Judged| {
            !it.lacks_election
                || findings.result(&it.name).is_none_or(|it| it.lacks_election || it.story.is_none())
        };
        let mut runs =
            Vec::from_iter(shortest.iter().filter(|it| it.story.is_some() && is_telling(it)).cloned());
        let found = findings.results.iter().filter(|it| it.story.is_some()).map(|it| it.name.clone());
        let mut open = Vec::from_iter(found.filter(|name| runs.iter().all(|it| it.name != *name)));
        let walks = Walks::new(self.fresh_world());
        while let Some(name) = open.first() {
            let imitated = walks.imitate(search, name, &open).unwrap_or_default();
            let mut more = Vec::from_iter(imitated.into_iter().filter(|it| self.is_confirmed(it)));
            if more.iter().all(|it| it.name != *name) {
                let Some(hunted) = self.found.iter().find(|it| it.name == *name) else { return false };
                more = vec![Judged { same_run_as: None, ..hunted.clone() }];
            }
            open.retain(|name| more.iter().all(|it| it.name != *name));
            runs.append(&mut more);
        }
        findings.take_runs(&runs);
        true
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

impl Findings {
    /// Puts these results with runs in the place of the own ones, and returns their names.
    fn take_runs(&mut self, runs: &[Judged]) -> Vec<String> {
        let mut taken: Vec<String> = Vec::new();
        for result in &mut self.results {
            let Some(found) = runs.iter().find(|it| it.name == result.name) else { continue };
            *result = found.clone();
            // The other property may have kept a shorter run.
            let is_same = |other: &Judged| other.steps == found.steps && taken.contains(&other.name);
            result.same_run_as.take_if(|name| !runs.iter().any(|it| it.name == *name && is_same(it)));
            taken.push(result.name.clone());
            self.not_violated.retain(|name| *name != result.name);
            self.not_tried.retain(|text| *text != Self::unreached(&result.name));
            self.violations.retain(|story| story.property != result.name);
            if result.asks != Some(Asks::Reach) || !result.is_expected {
                self.violations.extend(result.story.clone());
                self.verdict = Verdict::Violated;
            }
        }
        taken
    }
}

fn world_of(scenario: &Scenario, extension: Option<&Extension>) -> Result<World, ScenarioError> {
    match extension {
        Some(extension) => World::extended(scenario.clone(), extension),
        None => World::new(scenario.clone()),
    }
}

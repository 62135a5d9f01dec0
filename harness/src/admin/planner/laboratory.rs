//! Explores the small worlds of a plan one after the other within a time limit, and rates the
//! results.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::Standing;

use super::draft::{DESTROYED, GOAL, MISSED};
use super::trial::Trial;
use super::tried::{Cause, Finding, Harm, Tried};
use crate::report::check::limits::Limits;
use crate::report::check::{Method, OnDisk, Run};

/// The greatest number of states of one world. They take about a gigabyte.
const MAX_STATES: usize = 8_000_000;

/// The reason for a search that was not finished.
const TIME_WAS_OVER: &str = "the time was over";

/// The reason for a search that shows nothing about the change.
pub(super) const NEVER_MADE: &str = "the slot has moved in no run";

/// The harm that the violation of each property means to clients.
const HARMS: [(&str, Harm); 11] = [
    ("S6", Harm::Unreachable),
    ("S6m", Harm::Unreachable),
    ("L1", Harm::Unreachable),
    ("L4", Harm::Unreachable),
    ("S8", Harm::KeyReturns),
    ("S7", Harm::Untidy),
    ("S11", Harm::Untidy),
    ("S12", Harm::Untidy),
    ("L2", Harm::Untidy),
    ("L5", Harm::Untidy),
    ("L7", Harm::Untidy),
];

/// Explores trials until its time is over. Equal worlds are explored only once.
#[derive(Debug)]
pub(super) struct Laboratory {
    until: Instant,
    threads: usize,
    pub(super) max_states: usize,
    known: HashMap<Scenario, Result>,
}

/// The result of a world, with the world's own names.
type Result = Arc<Run>;

impl Laboratory {
    pub(super) fn new(time: Duration) -> Self {
        let threads = std::thread::available_parallelism().map_or(1, |n| n.get().min(4));
        Self { until: Instant::now() + time, threads, max_states: MAX_STATES, known: HashMap::new() }
    }

    /// Returns the time that is left.
    pub(super) fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Explores all these trials, and keeps the time `keep` for later if one finds a loss. Each trial
    /// gets an equal share of the time that is left. Most need less, so those that were not finished
    /// are explored again if there is more time for them now.
    ///
    /// # Errors
    /// When a scenario is invalid, which is a bug of the planner.
    pub(super) fn explore(&mut self, trials: &[Trial], keep: Duration) -> io::Result<Vec<Tried>> {
        let mut all = Vec::with_capacity(trials.len());
        for (n, trial) in trials.iter().enumerate() {
            let share = self.left().saturating_sub(keep) / (trials.len() - n) as u32;
            all.push(self.one(trial, share)?);
        }
        let keep =
            if all.iter().any(|tried| tried.harm() >= Harm::Unreachable) { keep } else { Duration::ZERO };
        let is_open = |tried: &Tried| tried.bounds == [TIME_WAS_OVER];
        let open: Vec<usize> = (0..all.len()).filter(|&n| is_open(&all[n])).collect();
        for (done, &n) in open.iter().enumerate() {
            let share = self.left().saturating_sub(keep) / (open.len() - done) as u32;
            if share.as_secs_f64() > all[n].seconds {
                let again = self.one(&trials[n], share)?;
                if again.states >= all[n].states {
                    all[n] = again;
                }
            }
        }
        Ok(all)
    }

    /// Explores one trial within this time.
    ///
    /// # Errors
    /// As [`Self::explore`].
    pub(super) fn one(&mut self, trial: &Trial, time: Duration) -> io::Result<Tried> {
        let begun = Instant::now();
        let mut worst = self.exactly(trial, &trial.scenario, time)?;
        for guess in &trial.guesses {
            if !worst.complete || worst.harm() >= Harm::Unreachable {
                break;
            }
            let mut scenario = trial.scenario.clone();
            scenario.directives.extend(guess.tables.clone());
            let mut other = self.exactly(trial, &scenario, time.saturating_sub(begun.elapsed()))?;
            for finding in &mut other.findings {
                finding.complaint += &format!(", if the nodes have {}", guess.words.join(" and "));
            }
            if other.harm() > worst.harm() {
                std::mem::swap(&mut worst, &mut other);
            }
            worst.states += other.states;
            worst.seconds += other.seconds;
            worst.unreplicated_writes_lost |= other.unreplicated_writes_lost;
            if !other.complete {
                (worst.complete, worst.depth, worst.bounds) = (false, other.depth, other.bounds);
                worst.evidence = other.evidence;
            }
        }
        Ok(worst)
    }

    /// Explores one scenario of a trial.
    fn exactly(&mut self, trial: &Trial, scenario: &Scenario, time: Duration) -> io::Result<Tried> {
        let known =
            self.known.get(scenario).filter(|known| known.findings.evidence != Evidence::CutOff).cloned();
        let checked = match known {
            Some(known) => known,
            None => {
                let checked = Result::new(self.search(scenario, time)?);
                self.known.insert(scenario.clone(), Result::clone(&checked));
                checked
            }
        };
        Ok(tried(trial, &scenario.to_toml().map_err(io::Error::other)?, &checked, self.max_states))
    }

    fn search(&self, scenario: &Scenario, time: Duration) -> io::Result<Run> {
        let wrong = |e| {
            let text = scenario.to_toml().unwrap_or_default();
            io::Error::other(format!("the plan's scenario is wrong: {e}\n{text}"))
        };
        scenario.validate().map_err(wrong)?;
        let limits = Limits { time: Some(time), states: Some(self.max_states), ..Limits::default() };
        Run::new(scenario, &[], Method::Alone(self.threads, &OnDisk::default()), &limits, |_| ())
            .map_err(wrong)
    }
}

fn tried(trial: &Trial, text: &str, run: &Run, max_states: usize) -> Tried {
    let (mut findings, checked, evidence) = (Vec::new(), &run.checked, run.findings.evidence);
    let told = |name: &str| run.findings.result(name)?.story.as_ref();
    for property in checked.properties.iter().filter(|p| p.steps.is_some()) {
        let harm =
            HARMS.iter().find(|(name, _)| *name == property.name).map_or(Harm::Untidy, |(_, harm)| *harm);
        findings.push(Finding {
            harm,
            property: property.name.clone(),
            complaint: trial.words.tell(property.complaint.as_deref().unwrap_or_default()),
            steps: told(&property.name).map_or_else(Vec::new, |story| trial.words.steps(story)),
        });
    }
    for question in run
        .findings
        .results
        .iter()
        .filter(|it| it.asks == Some(Asks::Never) && it.standing == Standing::Found)
    {
        let (harm, property, complaint) = match question.name.as_str() {
            name if name.starts_with(DESTROYED) => {
                (Harm::KeyLost, "S6", "no node has the last value of the key any more")
            }
            name if name.starts_with(MISSED) => (Harm::Unreachable, "S6", "clients do not find the key"),
            name => (Harm::Untidy, name, name),
        };
        findings.push(Finding {
            harm,
            property: property.into(),
            complaint: complaint.into(),
            steps: question.story.as_ref().map_or_else(Vec::new, |story| trial.words.steps(story)),
        });
    }
    findings.sort_by_key(|f| (std::cmp::Reverse(f.harm), f.steps.len()));
    let is_loss = findings.first().is_some_and(|worst| worst.harm >= Harm::Unreachable);
    let why =
        if checked.states >= max_states { "more states would take too much memory" } else { TIME_WAS_OVER };
    let is_idle = evidence != Evidence::CutOff
        && run.findings.result(GOAL).is_some_and(|it| it.standing != Standing::Found);
    let stopped =
        checked.stopped_by.iter().map(|_| why).chain(is_idle.then_some(NEVER_MADE)).map(String::from);
    Tried {
        fault: trial.fault.clone(),
        findings,
        crashes: trial.crashes.len(),
        one_at_a_time: run.scenario.options.one_at_a_time,
        round: trial.round,
        kinds: trial.crashes.clone(),
        cause: Cause::Change,
        hazard: trial.hazard.filter(|_| is_loss),
        states: checked.states,
        complete: evidence != Evidence::CutOff && !is_idle,
        evidence: Some(evidence),
        depth: checked.complete_steps(),
        bounds: stopped
            .chain(checked.bounds.iter().filter(|_| checked.stopped_by.is_none()).cloned())
            .collect(),
        seconds: checked.seconds,
        unreplicated_writes_lost: checked.excused_writes,
        scenario: text.into(),
        world: Some(run.scenario.clone()),
    }
}

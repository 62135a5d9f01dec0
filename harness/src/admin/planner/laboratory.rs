//! Explores the small worlds of a plan one after the other within a time limit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::check::scenario::{Evidence, Scenario};

use super::stored;
use super::trial::Trial;
use super::tried::{Harm, Tried};
use crate::admin::{Result, failed};
use crate::report::check::limits::{Limit, Limits};
use crate::report::check::{Method, Run};

/// The greatest number of states of one world. They take about a gigabyte.
const MAX_STATES: usize = 8_000_000;

/// Explores trials until its time is over. Equal worlds are explored only once.
pub(super) struct Laboratory<'a> {
    until: Instant,
    threads: usize,
    pub(super) max_states: usize,
    /// If it is present, a stored verdict takes the place of a search.
    pub(super) before_search: Option<BeforeSearch<'a>>,
    known: HashMap<Scenario, Arc<Run>>,
}

/// What a command does before it searches a world that has no stored verdict.
pub(super) type BeforeSearch<'a> = &'a dyn Fn();

impl Laboratory<'_> {
    pub(super) fn new(time: Duration) -> Self {
        let threads = std::thread::available_parallelism().map_or(1, |n| n.get().min(4));
        Self {
            until: Instant::now() + time,
            threads,
            max_states: MAX_STATES,
            before_search: None,
            known: HashMap::new(),
        }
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
    pub(super) fn explore(&mut self, trials: &[Trial], keep: Duration) -> Result<Vec<Tried>> {
        let mut all = Vec::with_capacity(trials.len());
        for (n, trial) in trials.iter().enumerate() {
            let share = self.left().saturating_sub(keep) / (trials.len() - n) as u32;
            all.push(self.one(trial, share)?);
        }
        let keep =
            if all.iter().any(|tried| tried.harm() >= Harm::Unreachable) { keep } else { Duration::ZERO };
        let is_open = |tried: &Tried| tried.stopped_by == Some(Limit::Time);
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
    pub(super) fn one(&mut self, trial: &Trial, time: Duration) -> Result<Tried> {
        let begun = Instant::now();
        let mut worst = self.exactly(trial, &trial.scenario, time)?;
        for guess in &trial.guesses {
            if !worst.is_finished() || worst.harm() >= Harm::Unreachable {
                break;
            }
            let scenario = trial.variant(guess).scenario;
            let mut other = self.exactly(trial, &scenario, time.saturating_sub(begun.elapsed()))?;
            for finding in &mut other.findings {
                finding.complaint += &format!(", if the nodes have {}", guess.words.join(" and "));
            }
            worst = worst.with(other);
        }
        Ok(worst)
    }

    /// Explores one scenario of a trial.
    fn exactly(&mut self, trial: &Trial, scenario: &Scenario, time: Duration) -> Result<Tried> {
        if let Some(before_search) = self.before_search {
            match stored::verdict(trial, scenario) {
                Some(tried) => return Ok(tried),
                None => before_search(),
            }
        }
        let known =
            self.known.get(scenario).filter(|known| known.findings.evidence != Evidence::CutOff).cloned();
        let checked = match known {
            Some(known) => known,
            None => {
                let checked = Arc::new(self.search(scenario, time)?);
                self.known.insert(scenario.clone(), Arc::clone(&checked));
                checked
            }
        };
        Tried::of(trial, &checked).map_err(failed)
    }

    fn search(&self, scenario: &Scenario, time: Duration) -> Result<Run> {
        let wrong = |e| {
            let text = scenario.to_toml().unwrap_or_default();
            failed(format!("the plan's world is wrong: {e}\n{text}"))
        };
        scenario.validate().map_err(wrong)?;
        let limits = Limits { time: Some(time), states: Some(self.max_states), ..Limits::default() };
        Run::new(scenario, &[], Method::threads(self.threads), &limits, |_| ()).map_err(wrong)
    }
}

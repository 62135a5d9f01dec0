//! Explores the small worlds of a plan one after the other within a time limit, and rates the
//! results.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Serialize;
use slotproof_model::NodeId;
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::Standing;

use super::crashes::{Combination, End, Kind};
use super::draft::{DESTROYED, Draft, GOAL, MISSED, ONE_AT_A_TIME};
use super::server::RulesUsed;
use super::settings::Guess;
use super::words::Words;
use crate::report::check::limits::Limits;
use crate::report::check::{Method, OnDisk, Run};

/// The greatest number of states of one world. They take about a gigabyte.
const MAX_STATES: usize = 8_000_000;

/// The reason for a search that was not finished.
const TIME_WAS_OVER: &str = "the time was over";

/// The reason for a search that shows nothing about the change.
pub(super) const NEVER_MADE: &str = "the slot has moved in no run";

/// How much harm a change can do. Later values are worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    /// Nothing is wrong at the end.
    #[default]
    None,
    /// Clients notice nothing, but something is left to clean up.
    Untidy,
    /// A key that a client had deleted exists again.
    KeyReturns,
    /// Clients do not find a key, or a slot has no owner, until the cluster is repaired.
    Unreachable,
    /// A key that a client had written is lost.
    KeyLost,
}

impl Harm {
    /// Describes it as a sentence without its full stop.
    pub fn sentence(self) -> &'static str {
        match self {
            Self::None => "nothing is lost",
            Self::Untidy => "something is left open, which clients do not notice",
            Self::KeyReturns => "a key can come back that a client has deleted",
            Self::Unreachable => "clients do not find keys until the cluster is repaired",
            Self::KeyLost => "a key is lost that a client has written",
        }
    }
}

/// Why a world ends in harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The change, together with the faults of this world.
    #[default]
    Change,
    /// The change does as much harm in a simpler world, which has a part of these faults.
    FewerFaults,
    /// These crashes do as much harm to the cluster if the change is not made.
    Cluster,
}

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

/// A small world, and the fault that may happen in it.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    /// The fault, as part of a sentence: `127.0.0.1:7000 restarts`. Empty if no fault may happen.
    pub(super) fault: String,
    /// The text of its scenario.
    pub(super) text: String,
    /// The other values of unknown directives with which it is explored too.
    pub(super) guesses: Vec<Guess>,
    pub(super) words: Words,
    /// The hazard that explains a loss in this world, if there is one.
    pub(super) hazard: Option<&'static str>,
    /// The crashes that may happen in it.
    pub(super) crashes: Vec<Kind>,
    /// Its place in the order of the worlds.
    pub(super) round: Round,
    /// The text of a scenario with the same crashes, in which the change is not made.
    pub(super) without_change: Option<String>,
    /// The rules that stand for its servers.
    pub(super) rules: Vec<RulesUsed>,
    /// Whether a master starts again in it, although its fault says that the master ends for good.
    pub(super) spares_a_death: bool,
}

/// The rounds in which worlds are explored. The results of one round can make later worlds needless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Round {
    /// Worlds without faults, and small ones with one fault.
    #[default]
    First,
    /// Worlds with a late heartbeat or a slow replica, and at most one crash.
    Delays,
    /// Larger worlds with one crash.
    Second,
    /// Worlds with this number of crashes, in which one thing happens at a time.
    Orderly(u8),
    /// Worlds with this number of crashes, in which everything races with the messages.
    Racing(u8),
}

/// A violation, with the shortest way to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How bad it is.
    pub harm: Harm,
    /// The property that is violated.
    pub property: String,
    /// What is wrong at the end, as a sentence without its full stop.
    pub complaint: String,
    /// The steps that lead there.
    pub steps: Vec<String>,
}

/// The result of exploring a trial.
#[derive(Clone, Debug, Serialize)]
pub struct Tried {
    /// The fault, as part of a sentence. Empty if no fault could happen.
    pub fault: String,
    /// What was found, the worst first.
    pub findings: Vec<Finding>,
    /// The number of crashes that could happen.
    pub crashes: usize,
    /// Whether commands, requests and crashes waited until the nodes had dealt with the last one.
    pub one_at_a_time: bool,
    #[serde(skip)]
    pub(super) round: Round,
    /// The kinds of the crashes.
    #[serde(skip)]
    pub(super) kinds: Vec<Kind>,
    /// Why it was found, if anything was.
    pub cause: Cause,
    /// The hazard that explains a loss, if one was found. `slotproof explain` describes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hazard: Option<&'static str>,
    /// The number of states that were explored.
    pub states: usize,
    /// Whether the search has come to its end. This is true of a sample too.
    pub complete: bool,
    /// What the search shows. `None` for a fault that is judged without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// The number of steps up to which all runs were explored.
    pub depth: usize,
    /// Why the search was not complete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bounds: Vec<String>,
    /// The duration of the search, in seconds.
    pub seconds: f64,
    /// Whether some run lost a write that the replica did not have yet when it replaced its master.
    pub unreplicated_writes_lost: bool,
    /// The text of the scenario.
    #[serde(skip)]
    pub scenario: String,
}

impl Tried {
    /// Returns an empty result for a fault that is judged without a search.
    pub(super) fn without_world(fault: String) -> Self {
        Self {
            fault,
            findings: Vec::new(),
            crashes: 0,
            one_at_a_time: false,
            round: Round::First,
            kinds: Vec::new(),
            cause: Cause::Change,
            hazard: None,
            states: 0,
            complete: true,
            evidence: None,
            depth: 0,
            bounds: Vec::new(),
            seconds: 0.0,
            unreplicated_writes_lost: false,
            scenario: String::new(),
        }
    }

    /// Whether it is the result of a search.
    pub(super) fn has_world(&self) -> bool {
        !self.scenario.is_empty()
    }

    /// Whether it is a sample for which the plan has no search of all orders.
    pub(super) fn is_only_sampled(&self) -> bool {
        self.evidence == Some(Evidence::Sampled) && !matches!(self.round, Round::Orderly(_))
    }

    /// Whether no node and no link fails in this world. A message or a replica may be slow.
    pub(super) fn is_without_fault(&self) -> bool {
        self.fault.is_empty() || self.round == Round::Delays && self.crashes == 0
    }

    /// Returns the worst harm that was found.
    pub fn harm(&self) -> Harm {
        self.findings.first().map_or(Harm::None, |f| f.harm)
    }
}

/// Explores trials until its time is over. Equal worlds are explored only once.
#[derive(Debug)]
pub(super) struct Laboratory {
    until: Instant,
    threads: usize,
    pub(super) max_states: usize,
    known: HashMap<String, Result>,
}

/// The result of a world, with the world's own names.
type Result = Arc<Run>;

impl Trial {
    pub(super) fn new(fault: impl Into<String>, draft: &Draft<'_>) -> Self {
        let (text, words) = (draft.toml(), draft.cast.words());
        Self {
            fault: fault.into(),
            text,
            guesses: draft.guesses(),
            words,
            hazard: None,
            crashes: Vec::new(),
            round: Round::First,
            without_change: None,
            rules: draft.rules_used(),
            spares_a_death: false,
        }
    }

    /// Returns the trials of a world with these crashes.
    ///
    /// A world with several crashes is often too large for the time of a plan, and a search that is
    /// cut off sees few runs to their end. So it is first explored with one thing at a time. Several
    /// crashes can also do harm that is not due to the change. So they are tried without it too, with
    /// a key at each of the masters `holders`.
    pub(super) fn of_crashes(crashes: &Combination<'_>, draft: &Draft<'_>, holders: &[NodeId]) -> Vec<Self> {
        let trial = |round, draft: &Draft<'_>| {
            let is_compared = crashes.count() > 1 && !holders.is_empty();
            let without_change = is_compared.then(|| draft.without_change(holders).toml());
            Self { crashes: crashes.kinds(), round, without_change, ..Self::new(crashes.text(), draft) }
        };
        match crashes.count() {
            1 => vec![trial(if crashes.has(End::Return) { Round::Second } else { Round::First }, draft)],
            count => {
                let mut orderly = draft.clone();
                orderly.options.push(ONE_AT_A_TIME);
                vec![trial(Round::Orderly(count), &orderly), trial(Round::Racing(count), draft)]
            }
        }
    }
}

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
        let mut worst = self.exactly(trial, &trial.text, time)?;
        for guess in &trial.guesses {
            if !worst.complete || worst.harm() >= Harm::Unreachable {
                break;
            }
            let text = format!("{}{}", trial.text, guess.tables);
            let mut other = self.exactly(trial, &text, time.saturating_sub(begun.elapsed()))?;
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
    fn exactly(&mut self, trial: &Trial, text: &str, time: Duration) -> io::Result<Tried> {
        let known = self.known.get(text).filter(|known| known.findings.evidence != Evidence::CutOff).cloned();
        let checked = match known {
            Some(known) => known,
            None => {
                let checked = Result::new(self.search(text, time)?);
                self.known.insert(text.into(), Result::clone(&checked));
                checked
            }
        };
        Ok(tried(trial, text, &checked, self.max_states))
    }

    fn search(&self, text: &str, time: Duration) -> io::Result<Run> {
        let wrong = |e| io::Error::other(format!("the plan's scenario is wrong: {e}\n{text}"));
        let scenario = Scenario::parse(text).map_err(wrong)?;
        let limits = Limits { time: Some(time), states: Some(self.max_states), ..Limits::default() };
        Run::new(&scenario, &[], Method::Alone(self.threads, &OnDisk::default()), &limits, |_| ())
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
    }
}

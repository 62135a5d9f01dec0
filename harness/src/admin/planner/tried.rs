//! The result of one world of a plan, and the harm that it means to clients.

use serde::Serialize;
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Evidence, Scenario, ScenarioError};
use slotproof_model::check::world::{Judged, Standing};

use super::crashes::{End, Kind};
use super::draft::{DESTROYED, GOAL, MISSED};
use super::evidence::{Conditions, add_new};
use super::trial::{Round, Trial};
use super::words::Words;
use crate::admin::Result;
use crate::report::check::Run;
use crate::report::check::limits::Limit;
use crate::report::check::property_in_words;

/// The reason for a search that shows nothing about the change.
pub(super) const NEVER_MADE: &str = "the slot has moved in no run";
/// The reason for a part of a change that has no world.
pub(super) const NOT_BUILT: &str =
    "the time was over before the worlds of all parts of the change were searched";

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
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            Self::None => "nothing is lost",
            Self::Untidy => "something is left open, which clients do not notice",
            Self::KeyReturns => "a key can come back that a client has deleted",
            Self::Unreachable => "clients do not find keys until the cluster is repaired",
            Self::KeyLost => "a key is lost that a client has written",
        }
    }

    /// Names it in a few words.
    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::None => "no loss",
            Self::Untidy => "leftovers that clients do not notice",
            Self::KeyReturns => "deleted keys that come back",
            Self::Unreachable => "unreachable keys",
            Self::KeyLost => "lost keys",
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

/// A violation, with the shortest way to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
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
    /// The step before the first fault on the shortest way to the worst harm. `None` if [`Self::fault`]
    /// names the moment itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moment: Option<String>,
    /// What was found, the worst first.
    pub findings: Vec<Violation>,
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
    /// Whether the search has come to its end, and shows what the change does. This is true of a sample too.
    pub complete: bool,
    /// What the search shows. `None` for a fault that is judged without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
    /// The options that make the world a sample.
    pub sampled_by: Vec<&'static str>,
    /// What the result rests on.
    #[serde(flatten)]
    pub conditions: Conditions,
    /// The parts of the world that no run has tried, such as a command that is always refused.
    pub untried: Vec<String>,
    /// The position in [`Answer::remedies`](super::Answer::remedies) of the way that avoids this harm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<usize>,
    /// What the search of this world shows with that way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy_evidence: Option<Evidence>,
    /// The command that applies that way, if it removes the risk.
    #[serde(skip)]
    pub(super) cure: Option<String>,
    /// Whether the harm follows from the files or the replicas of the cluster, and no search has found it.
    #[serde(skip)]
    pub(super) is_of_setup: bool,
    /// Whether it is a stored verdict, which has no steps and no conditions.
    #[serde(skip)]
    pub(super) is_stored: bool,
    #[serde(skip)]
    pub(super) stopped_by: Option<Limit>,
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
    /// The texts of the scenarios with other values for directives that the nodes do not show. Their states
    /// count too, and their harm is not greater.
    #[serde(skip)]
    pub variants: Vec<String>,
    /// The scenario itself. `None` for a fault that is judged without a search.
    #[serde(skip)]
    pub(super) world: Option<Scenario>,
}

/// Returns what the violation of a property means to clients, if a plan knows that.
fn harm_of(property: &str) -> Option<Harm> {
    HARMS.iter().find(|(name, _)| *name == property).map(|(_, harm)| *harm)
}

impl Violation {
    /// Translates a result of the checker, if it is a violation.
    fn of(result: &Judged, words: &Words) -> Option<Self> {
        let story = result.story.as_ref();
        let (harm, property, complaint) = match (result.asks, result.name.as_str()) {
            (asks, _) if result.standing != Standing::Found || asks == Some(Asks::Reach) => return None,
            (None, name) => {
                (harm_of(name).unwrap_or(Harm::Untidy), name, story.map_or("", |it| &it.complaint))
            }
            (_, name) if name.starts_with(DESTROYED) => {
                (Harm::KeyLost, "S6", "no node has the last value of the key any more")
            }
            (_, name) if name.starts_with(MISSED) => (Harm::Unreachable, "S6", "clients do not find the key"),
            (_, name) => (Harm::Untidy, name, name),
        };
        let steps = story.map_or_else(Vec::new, |story| words.steps(story));
        Some(Self { harm, property: property.into(), complaint: words.tell(complaint), steps })
    }
}

/// Returns the reasons for which a search does not show that the change does no other harm.
fn gaps(run: &Run) -> Vec<String> {
    let standing = |it: &Judged| match it.asks {
        None => format!("the property that {} is {}", property_in_words(&it.name), it.word()),
        Some(_) => format!("{} is {}", it.name, it.word()),
    };
    let of_result = |it: &Judged| match (it.standing, it.asks) {
        (Standing::NotFound(_), _) if it.name == GOAL => Some(NEVER_MADE.into()),
        (Standing::NotJudged, _) => Some(standing(it)),
        // The checker adds properties that say whether the world itself works.
        (Standing::Found, None) if harm_of(&it.name).is_none() => Some(standing(it)),
        _ => None,
    };
    match (run.stopped_by, run.findings.evidence) {
        (Some(Limit::Time), _) => vec!["the search timed out".into()],
        (Some(Limit::States | Limit::Memory), _) => vec!["more states would take too much memory".into()],
        (Some(limit), _) => vec![limit.to_string()],
        (None, Evidence::CutOff) => run.findings.cut_off_by.clone(),
        (None, _) => run.findings.results.iter().filter_map(of_result).collect(),
    }
}

/// Returns the file of a world. It excuses the parts that no run has tried, because the plan reports them
/// itself. So `slotproof check` does not fail for them alone.
fn exported(Run { scenario, findings, .. }: &Run) -> Result<String, ScenarioError> {
    if findings.untried.is_empty() {
        return scenario.to_toml();
    }
    let excused = Scenario { untried: findings.untried_parts.keys().cloned().collect(), ..scenario.clone() };
    Ok(format!("# `untried` lists what no run of the plan's search has tried.\n{}", excused.to_toml()?))
}

impl Tried {
    /// Translates the result of a search. No other part of a plan judges one.
    pub(super) fn of(trial: &Trial, run: &Run) -> Result<Self, ScenarioError> {
        let (found, bounds) = (&run.findings, gaps(run));
        let mut findings = Vec::from_iter(
            found.results.iter().filter_map(|it| Some((Violation::of(it, &trial.words)?, it))),
        );
        findings.sort_by_key(|(f, _)| (std::cmp::Reverse(f.harm), f.steps.len()));
        let names_stage = trial.hazard.is_some() && matches!(trial.crashes[..], [(_, End::Death)]);
        let story = findings.first().and_then(|(_, it)| it.story.as_ref()).filter(|_| !names_stage);
        let moment = story.and_then(|story| trial.words.before_fault(story, run.scenario.linearizable));
        let findings = Vec::from_iter(findings.into_iter().map(|(finding, _)| finding));
        let is_loss = findings.first().is_some_and(|worst| worst.harm >= Harm::Unreachable);
        // The rest of such a sentence is advice for the author of a file.
        let told = |text: &String| trial.words.tell(text.split(" (if that is wanted").next().unwrap_or(text));
        Ok(Self {
            fault: trial.fault.clone(),
            moment,
            findings,
            crashes: trial.crashes.len(),
            one_at_a_time: run.scenario.options.one_at_a_time,
            round: trial.round,
            kinds: trial.crashes.clone(),
            cause: Cause::Change,
            hazard: trial.hazard.filter(|_| is_loss),
            states: found.states,
            complete: found.evidence != Evidence::CutOff && bounds.is_empty(),
            evidence: Some(found.evidence),
            sampled_by: found.sampled_by.clone(),
            conditions: Conditions::of(found),
            untried: found.untried.iter().map(told).collect(),
            remedy: None,
            remedy_evidence: None,
            cure: None,
            is_of_setup: false,
            is_stored: false,
            stopped_by: run.stopped_by,
            depth: run.checked.complete_steps(),
            bounds,
            seconds: run.checked.seconds,
            unreplicated_writes_lost: found.excused_writes,
            scenario: exported(run)?,
            variants: Vec::new(),
            world: Some(run.scenario.clone()),
        })
    }

    /// Joins the results of two variants of one world. The worse harm and the weaker evidence count.
    pub(super) fn with(self, other: Self) -> Self {
        let (mut worst, other) = if other.harm() > self.harm() { (other, self) } else { (self, other) };
        worst.states += other.states;
        worst.seconds += other.seconds;
        worst.unreplicated_writes_lost |= other.unreplicated_writes_lost;
        worst.conditions.add(&other.conditions);
        add_new(&mut worst.untried, &other.untried);
        worst.variants.extend([other.scenario].into_iter().chain(other.variants));
        if !other.complete && worst.is_finished() {
            (worst.complete, worst.evidence, worst.stopped_by) = (false, other.evidence, other.stopped_by);
            (worst.depth, worst.bounds) = (other.depth, other.bounds);
        }
        worst
    }

    /// Returns an empty result for a fault that is judged without a search.
    pub(super) fn without_world(fault: String) -> Self {
        Self {
            fault,
            moment: None,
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
            sampled_by: Vec::new(),
            conditions: Conditions::default(),
            untried: Vec::new(),
            remedy: None,
            remedy_evidence: None,
            cure: None,
            is_of_setup: false,
            is_stored: false,
            stopped_by: None,
            depth: 0,
            bounds: Vec::new(),
            seconds: 0.0,
            unreplicated_writes_lost: false,
            scenario: String::new(),
            variants: Vec::new(),
            world: None,
        }
    }

    /// Returns the result of this number of parts of a change for which no time was left.
    pub(super) fn left_out(count: usize) -> Self {
        Self {
            complete: false,
            bounds: vec![NOT_BUILT.into()],
            stopped_by: Some(Limit::Time),
            untried: vec![format!("{count} further parts of the change")],
            ..Self::without_world(String::new())
        }
    }

    /// Whether it is the result of a search.
    pub(super) fn has_world(&self) -> bool {
        self.world.is_some()
    }

    /// Whether its search has ended, and shows nothing about the change. [`Self::bounds`] says why.
    pub(super) fn shows_nothing(&self) -> bool {
        !self.complete && self.evidence.is_some_and(|it| it != Evidence::CutOff)
    }

    /// Whether it is complete, or all runs after its fault were searched up to a bound of the world.
    /// Elections without a winner reach any bound on epochs, so no time limit would find more.
    pub(super) fn is_finished(&self) -> bool {
        self.complete
            || self.evidence == Some(Evidence::CutOff)
                && self.stopped_by.is_none()
                && !self.is_without_fault()
    }

    /// Whether no node and no link fails in this world. A message or a replica may be slow.
    pub(super) fn is_without_fault(&self) -> bool {
        self.fault.is_empty() || self.round == Round::Delays && self.crashes == 0
    }

    /// Returns the worst harm that was found.
    pub(crate) fn harm(&self) -> Harm {
        self.findings.first().map_or(Harm::None, |f| f.harm)
    }
}

//! The result of one world of a plan, and the harm that it means to clients.

use serde::Serialize;
use slotproof_model::check::scenario::{Evidence, Scenario};

use super::crashes::Kind;
use super::trial::Round;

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
    /// The scenario itself. `None` for a fault that is judged without a search.
    #[serde(skip)]
    pub(super) world: Option<Scenario>,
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
            world: None,
        }
    }

    /// Whether it is the result of a search.
    pub(super) fn has_world(&self) -> bool {
        self.world.is_some()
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

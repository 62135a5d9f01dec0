//! What a plan says about reads while slots move. A wrong read loses no data, so **nothing here
//! changes a verdict or refuses a move**.

use std::time::Instant;

use serde::Serialize;
use slotproof_model::check::scenario::Evidence;

use super::draft::GOAL;
use super::trial::Trial;
use super::tried::Harm;
use crate::report::check::limits::Limits;
use crate::report::check::{Method, Run, property_as_subject};

pub(super) const AT_MASTERS: &str = "S21";
pub(super) const AT_REPLICAS: &str = "S22";

/// The greatest number of states of one world.
const MAX_STATES: usize = 100_000;

/// What reads return while slots move and nothing fails.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Reads {
    /// Whether reads at masters are linearizable (S21).
    pub at_masters: ReadCheck,
    /// Whether reads at replicas miss no key (S22). `None` if no source or target has a replica.
    pub at_replicas: Option<ReadCheck>,
}

/// The worst result of one property of reads in the worlds of a plan.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ReadCheck {
    /// The code of the property.
    pub property: &'static str,
    /// What the searches have shown.
    pub outcome: ReadOutcome,
    /// The wrong read, or the reason why the outcome is unknown.
    pub detail: Option<String>,
    /// The steps that lead to the wrong read.
    pub steps: Vec<String>,
}

/// What searches have shown about a property of reads. Later values are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ReadOutcome {
    /// It holds in all orders of events.
    Holds,
    /// A search has no result.
    Unknown,
    /// Some run has a wrong read.
    Violated,
}

impl ReadCheck {
    /// Searches worlds up to the first wrong read. Returns `None` if there is no world.
    pub(super) fn search(
        property: &'static str,
        trials: &mut dyn Iterator<Item = Trial>,
        until: Instant,
    ) -> Option<Self> {
        let mut known = Vec::new();
        let mut results = Vec::new();
        for trial in trials {
            if known.contains(&trial.scenario) {
                continue;
            }
            let result = Self::search_one(property, &trial, until);
            let is_too_late = result.outcome == ReadOutcome::Unknown && Instant::now() >= until;
            if result.outcome == ReadOutcome::Violated || is_too_late {
                return Some(result);
            }
            known.push(trial.scenario);
            results.push(result);
        }
        results.into_iter().max_by_key(|result| result.outcome)
    }

    fn search_one(property: &'static str, trial: &Trial, until: Instant) -> Self {
        let result = |outcome, detail| Self { property, outcome, detail, steps: Vec::new() };
        let unknown = |why: String| result(ReadOutcome::Unknown, Some(why));
        let time = Some(until.saturating_duration_since(Instant::now()));
        let limits = Limits { time, states: Some(MAX_STATES), first_violation: true, ..Limits::default() };
        let run = match Run::new(&trial.scenario, &[], Method::threads(1), &limits, |_| ()) {
            Ok(run) => run,
            Err(why) => return unknown(format!("the plan's world is wrong: {why}")),
        };
        if let Some(story) = run.findings.violation(property) {
            let complaint = trial.words.tell(&story.complaint);
            return Self {
                steps: trial.words.steps(story),
                ..result(ReadOutcome::Violated, Some(complaint))
            };
        }
        let has_moved = run.findings.result(GOAL).is_some_and(|goal| goal.steps.is_some());
        match run.findings.evidence {
            Evidence::Explored if has_moved && run.findings.violations.is_empty() => {
                result(ReadOutcome::Holds, None)
            }
            Evidence::Explored => unknown("a world shows nothing about the change".into()),
            _ => unknown(format!("the search was {}", run.evidence_in_words())),
        }
    }

    fn in_words(&self, good: &str, bad: &str) -> String {
        match self.outcome {
            ReadOutcome::Holds => good.into(),
            ReadOutcome::Unknown => "were not judged".into(),
            ReadOutcome::Violated => format!("{bad} ({})", self.property),
        }
    }
}

impl Reads {
    /// Withdraws what holds for two shards alone if a larger world harms a key without a fault.
    pub(super) fn beside(mut self, without_faults: Harm) -> Self {
        for check in [&mut self.at_masters].into_iter().chain(&mut self.at_replicas) {
            if check.outcome == ReadOutcome::Holds && without_faults > Harm::Untidy {
                check.outcome = ReadOutcome::Unknown;
                check.detail = Some(format!("in another world of this plan, {}", without_faults.sentence()));
            }
        }
        self
    }

    /// Returns both results in one sentence.
    pub(super) fn summary(&self) -> String {
        let masters = self.at_masters.in_words("are current", "CAN BE STALE");
        let replicas = self.at_replicas.as_ref().map(|check| {
            format!(", and reads at replicas {}", check.in_words("miss no key", "CAN MISS KEYS"))
        });
        format!("Without a fault, reads at masters {masters}{}.", replicas.unwrap_or_default())
    }

    /// Returns the summary, and the steps to each wrong read.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.summary()];
        for check in [&self.at_masters].into_iter().chain(&self.at_replicas) {
            let subject = property_as_subject(check.property);
            lines.extend(check.detail.iter().map(|detail| format!("    About {subject}: {detail}.")));
            lines.extend((1..).zip(&check.steps).map(|(n, step)| format!("    {n:>3}  {step}")));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_not_called_current_beside_a_lost_key() {
        let at_masters =
            ReadCheck { property: AT_MASTERS, outcome: ReadOutcome::Holds, detail: None, steps: Vec::new() };
        let reads = Reads { at_masters, at_replicas: None };
        let outcomes =
            [Harm::Untidy, Harm::KeyLost].map(|harm| reads.clone().beside(harm).at_masters.outcome);
        assert_eq!(outcomes, [ReadOutcome::Holds, ReadOutcome::Unknown]);
    }
}

//! The whole result of a plan: its answer, the rules behind it, and what the nodes have reported.
//! `slotproof plan` and `slotproof cluster` print their verdict from it, so that they cannot differ.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use super::Answer;
use super::comparison::Comparison;
use super::handover::Theorem;
use super::server::RulesUsed;
use super::trial::{Harm, Tried};

/// The answer to a plan, with all that an operator must know to rely on it.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// What the worlds have shown.
    #[serde(flatten)]
    pub answer: Answer,
    /// The verdict, in one line.
    pub verdict: String,
    /// Each harm that the change can do, the worst first.
    pub harms: Vec<Harm>,
    /// The rules that the worlds have used for each server.
    pub rules: Vec<RulesUsed>,
    /// Dangers that do not stop the change, and assumptions that stand in for missing answers.
    pub warnings: Vec<String>,
    /// Checks that have no result because a node did not answer a request.
    pub unchecked: Vec<String>,
    /// The way in which slots move, and how it compares with the other one. `None` if no slots move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<Comparison>,
    /// What the verdict rests on. If the parts of the change differ, it is the weakest kind.
    pub evidence: Evidence,
    /// The theorem of the hand-over with its assumptions. `None` if no slots move by hand-over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub theorem: Option<Theorem>,
}

/// The kind of evidence for a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Evidence {
    /// The theorem of the hand-over applies to this cluster.
    Proved,
    /// Small worlds were explored to their ends.
    Explored,
    /// The search of a world is not complete.
    CutOff,
    /// An assumption of the theorem fails, or cannot be read.
    None,
    /// No search was cut off, but a world was searched only in some of its orders.
    Sampled,
}

/// What was found out beside the worlds. Each text is a sentence without its full stop.
#[derive(Clone, Debug, Default)]
pub(super) struct Notes {
    /// Reasons for which the change is refused.
    pub(super) obstacles: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) unchecked: Vec<String>,
    /// Results that need no world, such as losses that are known from real servers.
    pub(super) losses: Vec<Tried>,
    /// Additions to [`Answer::not_tried`].
    pub(super) not_tried: Vec<String>,
    /// The conditions that a verdict SAFE names.
    pub(super) conditions: Vec<String>,
    /// Whether a replica may replace a master of a hand-over, which loses the writes that it lacks.
    pub(super) may_fail_over: bool,
    pub(super) rules: BTreeSet<RulesUsed>,
    pub(super) theorem: Option<Theorem>,
}

impl Report {
    pub(super) fn new(mut answer: Answer, mut notes: Notes) -> Self {
        answer.trials.append(&mut notes.losses);
        answer.judge();
        answer.not_tried.append(&mut notes.not_tried);
        if notes.rules.iter().any(|used| !used.exact) {
            answer
                .not_tried
                .push("the ways in which a server differs from the rules that stand in for it".into());
        }
        let verdict = answer.headline(&notes);
        let evidence = match &notes.theorem {
            Some(theorem) if !theorem.applies => Evidence::None,
            Some(_) if !answer.has_worlds() => Evidence::Proved,
            _ if answer.complete && answer.trials.iter().any(Tried::is_only_sampled) => Evidence::Sampled,
            _ if answer.complete => Evidence::Explored,
            _ => Evidence::CutOff,
        };
        Self {
            evidence,
            theorem: notes.theorem,
            verdict,
            harms: answer.harms(),
            answer,
            rules: notes.rules.into_iter().collect(),
            warnings: notes.warnings,
            unchecked: notes.unchecked,
            migration: None,
        }
    }

    /// Whether all worlds were explored completely, the theorem applies to each hand-over, and all checks have a result.
    pub fn is_complete(&self) -> bool {
        self.answer.complete && self.unchecked.is_empty()
    }

    /// Returns the lines that follow the verdict.
    fn remarks(&self) -> Vec<String> {
        let ways = self.migration.iter().flat_map(Comparison::lines);
        let rules = ways.chain(self.rules.iter().map(ToString::to_string));
        let warnings = self.warnings.iter().map(|text| format!("[WARNING] {text}."));
        let unchecked = self.unchecked.iter().map(|text| format!("[WARNING] It is not known {text}."));
        let theorem = self.theorem.iter().flat_map(Theorem::lines);
        rules.chain(theorem).chain(self.answer.restart_warning()).chain(warnings).chain(unchecked).collect()
    }

    /// Returns the report without the steps of its counterexamples and the sizes of its worlds.
    pub(super) fn briefly(&self) -> String {
        let mark = if self.answer.safe && self.is_complete() { "[OK]" } else { "[WARNING]" };
        let first = format!("{mark} {}{}", self.verdict, self.answer.causes());
        [vec![first], self.remarks(), vec![self.answer.left_out()]].concat().join("\n")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.answer.write(f, &self.verdict, &self.remarks())
    }
}

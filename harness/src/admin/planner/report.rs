//! The whole result of a plan: its answer, the rules behind it, and what the nodes have reported.
//! `slotproof plan` and `slotproof cluster` print their verdict from it, so that they cannot differ.

use std::fmt;

use serde::Serialize;

use super::Answer;
use super::comparison::{Comparison, Loss, Outcome};
use super::estimate::Estimate;
use super::evidence::{Conditions, Evidence, Totals};
use super::notes::{GUARANTEE, Notes, SPLIT};
use super::reads::Reads;
use super::risks::Risks;
use super::rules_used::RulesUsed;
use super::strategy::Strategy;
use super::theorem::Theorem;
use super::tried::{Harm, Tried};
use crate::admin::manager::{Event, EventKind, SavedViews};
use crate::report::check::limits::Limit;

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
    /// The risks, by what an operator can do about them.
    pub risks: Risks,
    /// Whether `slotproof cluster` asks before it moves these slots or replaces this node, because of
    /// what a crash can do. With `--yes` it then needs `--accept-crashes`.
    pub needs_accept_crashes: bool,
    /// The size and the time of the change. `None` if no slots move, and for saved views.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimate: Option<Estimate>,
    /// The rules that the worlds have used for each server.
    pub rules: Vec<RulesUsed>,
    /// Dangers that do not stop the change, and assumptions that stand in for missing answers.
    pub warnings: Vec<String>,
    /// Checks that have no result because a node did not answer a request.
    pub unchecked: Vec<String>,
    /// What saved views cannot tell. It is empty for a live cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cannot_tell: Vec<String>,
    /// The way in which slots move, and how it compares with the other one. `None` if no slots move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<Comparison>,
    /// What reads return while slots move and nothing fails. The verdict does not depend on it.
    /// `None` if no slots move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads: Option<Reads>,
    /// What the verdict rests on. If the parts of the change differ, it is the weakest kind.
    pub evidence: Evidence,
    /// How far its worlds were searched.
    pub worlds: Totals,
    /// The conditions of all its worlds together.
    #[serde(flatten)]
    pub conditions: Conditions,
    /// The theorem of the hand-over with its assumptions. `None` if no slots move by hand-over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub theorem: Option<Theorem>,
    /// Whether the shards that change are linearizable, and stay so.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub linearizable: bool,
    /// Whether the slots move key by key, with the guards for Valkey and Redis.
    #[serde(skip)]
    pub(super) is_guarded: bool,
    /// Whether they move key by key between linearizable shards.
    #[serde(skip)]
    pub(super) is_split: bool,
    /// The steps and the time of a change that moves no slots.
    #[serde(skip)]
    pub(super) outline: Vec<String>,
    /// The conditions of a verdict SAFE, apart from what a restart keeps.
    #[serde(skip)]
    pub(super) provisos: Vec<String>,
}

impl Report {
    pub(super) fn new(mut answer: Answer, mut notes: Notes) -> Self {
        answer.trials.append(&mut notes.losses);
        answer.judge();
        answer.complete &= notes.cannot_tell.is_empty();
        answer.not_tried.append(&mut notes.not_tried);
        if notes.rules.iter().any(|used| !used.exact) {
            answer
                .not_tried
                .push("the differences between a server and the rules that stand in for it".into());
        }
        notes.warnings.extend(notes.exposure.warnings(answer.faults));
        let linearizable = notes.has_guarantee();
        if notes.exposure.has_views()
            && answer.trials.iter().flat_map(|it| &it.world).any(|it| !it.linearizable)
        {
            answer
                .not_tried
                .push("the ballots of linearizable shards: these worlds follow the ordinary rules".into());
        }
        if let Some(nodes) = notes.exposure.sole_member().filter(|_| answer.faults.crashes > 0) {
            notes.conditions.push(format!("no permanent failure hits {nodes} before a replica is a member"));
        }
        let (verdict, worlds) = (answer.headline(&notes), Totals::of(&answer.searches()));
        let evidence = match &notes.theorem {
            Some(theorem) if !theorem.applies => Evidence::None,
            _ if answer.trials.iter().any(Tried::shows_nothing) => Evidence::None,
            _ if worlds.cut_off > 0 || answer.trials.iter().any(|it| it.stopped_by.is_some()) => {
                Evidence::CutOff
            }
            _ if answer.only_sampled() > 0 => Evidence::Sampled,
            Some(_) if !answer.has_worlds() => Evidence::Proved,
            None if linearizable && !answer.has_worlds() => Evidence::Proved,
            _ => Evidence::Explored,
        };
        notes.conditions.extend(notes.evicts.then(|| "no full node evicts keys".into()));
        Self {
            linearizable,
            is_guarded: false,
            is_split: false,
            outline: Vec::new(),
            provisos: notes.conditions,
            evidence,
            worlds,
            conditions: answer.conditions(),
            theorem: notes.theorem,
            verdict,
            harms: answer.harms(),
            risks: Risks::of(&answer, &notes.exposure),
            needs_accept_crashes: answer.worst_of_search() >= Harm::Unreachable
                || answer.trials.iter().any(|it| !it.complete),
            estimate: None,
            answer,
            rules: notes.rules.into_iter().collect(),
            warnings: notes.warnings,
            unchecked: notes.unchecked,
            cannot_tell: notes.cannot_tell,
            migration: None,
            reads: None,
        }
    }

    /// Whether [`Answer::complete`] is true, and all checks have a result.
    pub fn is_complete(&self) -> bool {
        self.answer.complete && self.unchecked.is_empty()
    }

    /// Whether the time limit has cut a search off, so that more time may change the verdict.
    pub fn needs_more_time(&self) -> bool {
        self.answer.trials.iter().any(|tried| tried.stopped_by == Some(Limit::Time))
    }

    /// Returns what a comparison needs of the plan of one way.
    pub(super) fn outcome(&self, way: Strategy) -> Outcome {
        let answer = &self.answer;
        let mut all: Vec<_> = answer.of_change().filter(|tried| tried.harm() > Harm::Untidy).collect();
        all.sort_by_key(|tried| std::cmp::Reverse(tried.harm()));
        let mut losses: Vec<Loss> = Vec::new();
        for tried in all {
            if losses.iter().all(|known| known.fault != tried.fault) {
                losses.push(Loss { fault: tried.fault.clone(), harm: tried.harm() });
            }
        }
        Outcome {
            way,
            verdict: self.verdict.clone(),
            safe: answer.safe,
            complete: self.is_complete(),
            evidence: self.evidence,
            worlds: self.worlds,
            without_faults: answer.without_faults,
            with_faults: answer.with_faults,
            of_search: answer.worst_of_search(),
            losses,
            not_tried: answer.not_tried.clone(),
        }
    }

    /// Returns the lines that explain a condition of the verdict. They stand directly below it.
    pub(super) fn limits_of_verdict(&self) -> impl Iterator<Item = Event> {
        let unchecked = self.unchecked.iter().map(|text| Event::warning(format!("It is not known {text}.")));
        SavedViews::caveat(&self.cannot_tell).into_iter().map(Event::note).chain(unchecked)
    }

    pub(super) fn warning_events(&self) -> impl Iterator<Item = Event> {
        self.warnings.iter().map(|text| Event::warning(format!("{text}.")))
    }

    /// Returns what the theorems of linearizable shards say about the change.
    pub(super) fn guarantee(&self) -> impl Iterator<Item = String> {
        self.linearizable
            .then_some(GUARANTEE)
            .into_iter()
            .chain(self.is_split.then_some(SPLIT))
            .map(String::from)
    }

    /// Returns the lines that follow the verdict.
    fn remarks(&self) -> Vec<Event> {
        let ways = self.migration.iter().flat_map(Comparison::lines);
        let rules = ways.chain(self.rules.iter().map(ToString::to_string)).chain(self.answer.basis());
        let theorem = self.theorem.iter().flat_map(Theorem::lines).chain(self.guarantee());
        let reads = self.reads.iter().flat_map(Reads::lines);
        let risks =
            self.risks.lines(&self.answer, false).into_iter().chain(self.estimate.map(|it| it.to_string()));
        let notes = risks.chain(reads).chain(rules).chain(theorem).map(Event::note);
        self.limits_of_verdict().chain(notes).chain(self.warning_events()).collect()
    }

    /// Returns the report without the steps of its counterexamples and the sizes of its worlds.
    pub(super) fn briefly(&self) -> Vec<Event> {
        let kind = if self.answer.safe && self.is_complete() { EventKind::Ok } else { EventKind::Warning };
        let first = Event::new(kind, format!("{}{}", self.verdict, self.answer.causes()));
        [vec![first], self.remarks(), vec![Event::note(self.answer.left_out())]].concat()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.answer.write(f, &self.verdict, &Vec::from_iter(self.remarks().iter().map(Event::to_string)))
    }
}

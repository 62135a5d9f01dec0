//! The result of a search of a world. The library, the tool and the generated pages all print this one.

use std::collections::BTreeMap;
use std::fmt;

use super::judged::{Judged, Standing};
use super::unasked::ReadResult;
use crate::check::explore::{Report, Verdict};
use crate::check::meanings::property_as_subject;
use crate::check::questions::Asks;
use crate::check::scenario::{Assumption, Evidence, Scenario};
use crate::check::world::{Story, World};
use crate::compact::Gather;

/// What a verdict says if replicas ask for votes, and none of them ever wins.
const NONE_ELECTED: &str = "a replica that wins an election. It needs the votes of more than half of the masters \
                              with slots, and masters that are down count too";

/// What a search of a world has found, and what it has left out. `Display` prints it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Findings {
    /// The result in one word. It does not depend on the results that the scenario expects. A sample
    /// without a violation has [`Verdict::Verified`] too, so also look at `evidence`.
    pub verdict: Verdict,
    /// The number of different states.
    pub states: usize,
    /// The shortest counterexample of each violated property.
    pub violations: Vec<Story>,
    /// The other properties. They hold only if `evidence` is [`Evidence::Explored`].
    pub not_violated: Vec<String>,
    /// The names of the bounds and limits that have cut the search off.
    pub cut_off_by: Vec<String>,
    /// What no run has tried, each as a sentence.
    pub not_tried: Vec<String>,
    /// What the search shows about the properties that are not violated.
    pub evidence: Evidence,
    /// The options that make the world a sample.
    pub sampled_by: Vec<&'static str>,
    /// The result of each property, and then of each question.
    pub results: Vec<Judged>,
    /// The results of [`World::read_properties`], if the search had them. `verdict` ignores them.
    pub reads: Vec<ReadResult>,
    /// The differences between the key `untried` of the scenario and what no run has tried.
    pub untried: Vec<String>,
    /// Whether the search has ended without trying a part of the scenario that `untried` does not excuse.
    pub has_untried_part: bool,
    /// The parts that a whole search has not tried, excused or not, as in [`World::untried`].
    pub untried_parts: BTreeMap<String, String>,
    /// The results of [`World::unlisted_properties`].
    pub(crate) unlisted: BTreeMap<String, Standing>,
    /// Those of them whose violation a further election would end.
    pub(crate) unlisted_lack_election: Vec<&'static str>,
    /// Whether a replica has won an election in some run.
    pub(crate) has_winner: bool,
    /// What the bounds and the choices of the scenario leave out, as far as a result depends on it.
    pub beyond_bounds: Vec<String>,
    /// The conditions of each result without a violation: those of options, and then each [`Assumption`]
    /// of the environment that applies.
    pub assumes: Vec<String>,
    /// The ways in which real servers may not follow the rules of this world.
    pub about_rules: Vec<String>,
    /// Whether some run lost a write that S6m excuses.
    pub excused_writes: bool,
}

impl World {
    /// Judges the report of the one search that this world has had. That search must have judged
    /// [`World::all_properties`].
    pub fn findings(&self, report: &Report<Self>) -> Findings {
        let (scenario, is_whole) = (&self.scenario, report.complete());
        let evidence = if is_whole { scenario.best_evidence() } else { Evidence::CutOff };
        // These are read first, because the choice of a counterexample takes steps beyond the budgets.
        let (untried, left_out) = if is_whole { self.left_out(report) } else { Default::default() };
        let (mut advice, excused_writes) = (self.advice_on_bounds(report), self.excused_writes());
        let has_winner = self.has_winner();

        let results = self.judged(report, evidence, excused_writes);
        advice.extend(results.iter().filter(|it| it.lacks_election).map(|it| further_election(it, is_whole)));
        let reads = self.read_results(report, evidence, excused_writes);
        let has_claim = results.iter().any(|it| it.is_listed && it.standing != Standing::Found)
            || reads.iter().any(|it| matches!(it.standing, Standing::NotFound(_)));
        let standing = |name: &str| (name.into(), Standing::of(report, name, evidence));
        let lacks_election = |name: &&str| {
            self.telling_counterexample(report, name)
                .is_some_and(|run| self.is_due_to_spent_elections(name, run))
        };
        let choices = if is_whole { scenario.other_choices() } else { Vec::new() };
        let mut findings = Findings {
            verdict: if is_whole { Verdict::Verified } else { Verdict::CutOff },
            states: report.states,
            violations: Vec::new(),
            not_violated: Vec::new(),
            cut_off_by: report.bounds.iter().map(ToString::to_string).collect(),
            not_tried: advice.iter().chain(untried.values()).chain(&left_out).cloned().collect(),
            evidence,
            sampled_by: scenario.sampled_by(),
            results,
            reads,
            untried: if is_whole { differences(scenario, &untried) } else { Vec::new() },
            has_untried_part: untried.keys().any(|name| !scenario.untried.contains(name)),
            untried_parts: untried,
            unlisted: self.unlisted_names().map(standing).into_map(),
            unlisted_lack_election: self.unlisted_names().filter(lacks_election).collect(),
            has_winner,
            beyond_bounds: left_out.into_iter().chain(choices).filter(|_| has_claim).chain(advice).collect(),
            assumes: scenario.assumes(),
            about_rules: scenario.about_rules(),
            excused_writes,
        };
        self.list_violations(&mut findings);
        findings
    }

    /// Returns what the scenario has and no run has tried, and what is beyond its bounds.
    fn left_out(&self, report: &Report<Self>) -> (BTreeMap<String, String>, Vec<String>) {
        let mut untried = self.untried();
        // A search of sets has no depth.
        if report.depth == 1 || report.depth == 0 && report.states <= self.initial.len() {
            let what = "nothing happens in any run: the world needs an operator, a client or a fault";
            untried.insert("events".into(), what.into());
        }
        let mut beyond = Vec::from_iter(self.untried_of_rule());
        beyond.extend(self.scenario.beyond_bounds(&untried));
        if self.elections_fail() && !["L4", "S3"].iter().any(|property| untried.contains_key(*property)) {
            beyond.push(NONE_ELECTED.into());
        }
        beyond.extend(self.assumed_connections());
        (untried, beyond)
    }

    fn list_violations(&self, findings: &mut Findings) {
        for property in self.all_properties() {
            let name = property.name();
            match (findings.result(name).and_then(|it| it.story.clone()), self.asks_for_example(name)) {
                (Some(story), false) => {
                    findings.violations.push(story);
                    findings.verdict = Verdict::Violated;
                }
                (None, false) => findings.not_violated.push(name.into()),
                (Some(_), true) => {}
                (None, true) => findings.not_tried.push(Findings::unreached(name)),
            }
        }
    }

    /// Returns whether this is the name of a question whose state is no violation.
    pub(in crate::check::world) fn asks_for_example(&self, name: &str) -> bool {
        self.questions.iter().any(|q| q.name == name && q.asks == Asks::Reach && q.expected != Some(false))
    }
}

/// Names a result that only the spent budget causes. A real replica would ask for votes again.
fn further_election(Judged { name, asks, .. }: &Judged, is_whole: bool) -> String {
    let result = if asks.is_some() {
        format!("`{name}` happens")
    } else {
        format!("{} is violated", property_as_subject(name))
    };
    let others = if is_whole { ", and so does one in every other such run" } else { "" };
    format!(
        "a further election: {result} only because the budget `more_elections` is spent. A replica waits \
         for its next election at the end{others}. With one more the run can end well, so raise the budget"
    )
}

/// Lists the differences between what no run has tried and the key `untried` of the scenario.
fn differences(scenario: &Scenario, found: &BTreeMap<String, String>) -> Vec<String> {
    let wanted = &scenario.untried;
    let missing = found.iter().filter(|(name, _)| !wanted.contains(*name));
    let tried = wanted.iter().filter(|name| !found.contains_key(*name));
    let cause = |name: &str| scenario.slot_without_owner(name).map(|why| format!(": {why}"));
    missing
        .map(|(name, what)| {
            let cause = cause(name).unwrap_or_default();
            format!("{what}{cause} (if that is wanted, the file says untried = [{name:?}])")
        })
        .chain(
            tried.map(|name| {
                format!("the file says untried = [{name:?}], but nothing of this name is untried")
            }),
        )
        .collect()
}

fn labelled(assumes: &[String], about_rules: &[String]) -> Vec<(&'static str, String)> {
    let lines = assumes.chunk_by(|a, b| Assumption::begins(a) == Assumption::begins(b));
    lines
        .map(|line| ("ASSUMED", line.join("; ")))
        .chain(about_rules.iter().map(|text| ("RULES", text.clone())))
        .collect()
}

impl Scenario {
    /// Returns the [`Findings::conditions`] of each search of this world.
    pub fn conditions(&self) -> Vec<(&'static str, String)> {
        labelled(&self.assumes(), &self.about_rules())
    }

    fn assumes(&self) -> Vec<String> {
        let settles =
            self.settles().then(|| "an operator can wait until no message is under way (`settle`)".into());
        let moves = self.changes_addresses().then(|| {
            "a node gets a new address when no message is under way, and clients find it there (`NEW-ADDRESS`)".into()
        });
        let wakes = self.has_any_long_pauses().then(|| {
            "pauses outlast the node timeout, and running replicas answer in time after them (`long_pauses`)".into()
        });
        let pauses = (0..self.nodes.len()).any(|node| self.pauses_reads(node));
        let pauses = pauses.then(|| "a pause holds reads too, as in no real server (`pauses_reads`)".into());
        let of_options = self
            .option_rows()
            .filter_map(|row| row.assumed)
            .chain(settles)
            .chain(moves)
            .chain(wakes)
            .chain(pauses);
        of_options.chain(Assumption::of(self).map(ToString::to_string)).collect()
    }
}

impl Findings {
    /// Returns the sentence of `not_tried` for a question without a run.
    pub(crate) fn unreached(question: &str) -> String {
        format!("no run reaches the state of the question `{question}`")
    }

    /// Returns the result of the property or question with this name.
    pub fn result(&self, name: &str) -> Option<&Judged> {
        self.results.iter().find(|it| it.name == name)
    }

    /// Returns the evidence with its cause, such as `sampled (schedules)`.
    pub fn evidence_in_words(&self) -> String {
        match self.evidence {
            Evidence::Explored => self.evidence.to_string(),
            Evidence::Sampled => format!("{} ({})", self.evidence, self.sampled_by.join(", ")),
            Evidence::CutOff => format!("{} ({})", self.evidence, self.cut_off_by.join(", ")),
        }
    }

    /// Returns what the results rest on, as lines with their labels.
    pub fn conditions(&self) -> Vec<(&'static str, String)> {
        labelled(&self.assumes, &self.about_rules)
    }

    /// Returns the shortest counterexample of a property, if it is violated.
    pub fn violation(&self, property: &str) -> Option<&Story> {
        self.violations.iter().find(|story| story.property == property)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.verdict, self.evidence) {
            (Verdict::Verified, Evidence::Sampled) => write!(f, "No violation found")?,
            (verdict, _) => write!(f, "{verdict:?}")?,
        }
        write!(f, ": {} states, {}", self.states, self.evidence_in_words())?;
        writeln!(f)?;
        for result in self.not_violated.iter().filter_map(|name| self.result(name)) {
            writeln!(f, "{}: {}", result.in_words(), result.title())?;
        }
        for result in &self.reads {
            writeln!(f, "READS: {result}")?;
        }
        for text in &self.not_tried {
            writeln!(f, "NOT TRIED: {text}")?;
        }
        for (label, text) in self.conditions() {
            writeln!(f, "{label}: {text}")?;
        }
        for story in &self.violations {
            if self.result(&story.property).is_some_and(|result| result.asks.is_some()) {
                write!(f, "must not happen and does: {}\n{}", story.property, story.steps())?;
                continue;
            }
            let why = if story.complaint.is_empty() { "this state is reached" } else { &story.complaint };
            write!(f, "{} is violated: {why}\n{}", property_as_subject(&story.property), story.steps())?;
        }
        Ok(())
    }
}

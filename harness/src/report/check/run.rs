//! One search of a scenario, and its result.

use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

use serde::Serialize;
use slotproof_model::check::explore::{Division, Mesh, Reduction, Report};
use slotproof_model::check::scenario::{Evidence, Scenario, ScenarioError};
use slotproof_model::check::world::{Findings, Judged, ReadResult, Standing, World};

use super::hunter::Hunter;
use super::limits::{Limit, Limits};
use super::stages::{Adapted, Stage, Stages};
use super::watch::Watch;
use super::{Answer, Checked, News, OnDisk, Property, memory};

/// How a world is searched. All fields combine.
#[derive(Default)]
#[non_exhaustive]
pub struct Method<'a> {
    /// The number of threads in this process. 0 counts as 1.
    pub threads: usize,
    /// What this process keeps on the disk.
    pub disk: OnDisk,
    /// The connections to the other processes that share the search. Each gets the result.
    pub mesh: Option<&'a mut dyn Mesh>,
    /// Whether the partial-order reduction is applied.
    pub is_reduced: bool,
    /// Whether the search is one side of a comparison, and so judges [`World::unlisted_properties`] too.
    pub is_compared: bool,
    /// Whether the search judges [`World::read_properties`] too.
    pub judges_reads: bool,
    /// Whether a large search takes turns with a [hunt](slotproof_model::check::search::Hunt). It has no effect with
    /// a mesh, the reduction or a comparison.
    pub hunts: bool,
    /// Whether a large search begins again with the reductions that keep its verdicts, or as sets. It needs
    /// `hunts`, and has no effect with a checkpoint or with steps that are left out.
    pub adapts: bool,
}

/// How a result compares with what its scenario expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// Each result is known, and is the expected one.
    AsExpected,
    /// A result is another one, or a part of the scenario was never tried.
    NotAsExpected,
    /// The search has reached a bound of the scenario.
    CutOff,
    /// A limit has ended the search before anything unexpected was found.
    NotFinished,
}

/// The result of a search. Each output of the tool is made from it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Run {
    /// What was searched.
    pub scenario: Scenario,
    /// What was found, and what was left out.
    pub findings: Findings,
    /// How that compares with what the scenario expects.
    pub status: Status,
    /// The limit that has ended the search, if one did.
    pub stopped_by: Option<Limit>,
    /// The same in the words of the JSON, with the figures of the search.
    pub checked: Checked,
    /// How the states were divided, with [`Method::mesh`].
    pub division: Option<Division>,
    /// The passes of [`Method::is_reduced`].
    pub reduction: Option<Reduction>,
    /// The properties and questions whose runs a hunt has found. Shorter runs may exist.
    pub hunted: Vec<String>,
    /// What [`Method::adapts`] has done. Shorter runs may exist if it has done anything.
    pub adapted: Adapted,
}

impl Method<'_> {
    /// Returns the method of one process that keeps everything in memory.
    pub fn threads(threads: usize) -> Self {
        Self { threads, ..Self::default() }
    }
}

impl Run {
    /// Searches a scenario without the steps that have one of the texts `without`, and reports its progress
    /// to `tell`.
    ///
    /// # Errors
    /// If the scenario is wrong, a checkpoint or another process fails, or memory is limited on a system
    /// that does not report its use.
    pub fn new(
        scenario: &Scenario,
        without: &[String],
        mut method: Method<'_>,
        limits: &Limits,
        mut tell: impl FnMut(News<'_>),
    ) -> Result<Self, ScenarioError> {
        can_watch(limits)?;
        forget_peak_memory();
        let world = World::new(scenario.clone()).map(|it| Box::new(it.without(without.to_vec())))?;
        let (storage, watched) = method.disk.divide(limits);
        // States that were asked for are all found at some moment. What must hold is known at the end.
        let only_reach = !method.is_compared
            && scenario.expect.is_empty()
            && scenario.never.is_empty()
            && !scenario.reach.is_empty();
        let watch = Watch::new(&watched, only_reach.then_some(scenario.reach.len()), &mut tell);
        let hunts = method.hunts && method.mesh.is_none() && !method.is_reduced && !method.is_compared;
        let hunter = hunts.then(|| Hunter::new(&world, without, limits)).transpose()?.map(RefCell::new);
        method.adapts &= without.is_empty();
        let is_divided = method.mesh.is_some();
        let (stage, adapted) =
            Stages { method, storage, limits, watch: &watch, hunter: hunter.as_ref() }.run(world)?;
        let Stage { world, report, mut findings } = stage;
        let division = is_divided.then(|| report.division.clone());
        let took = watch.took();
        let stopped_by = (!report.finished()).then(|| {
            let is_violated = limits.first_violation && !report.bounds.contains("states");
            let elsewhere = division.as_ref().and_then(|it| it.stopped_by).map(|_| Limit::Interrupted);
            let reached = report.shortage.as_ref().map(|_| Limit::Memory).or(watch.reached()).or(elsewhere);
            reached.unwrap_or(if is_violated { Limit::FirstViolation } else { Limit::States })
        });
        let hunted = hunter.map(|it| it.into_inner().add_to(&mut findings)).unwrap_or_default();
        if !without.is_empty() && report.complete() {
            findings.untried.push(format!("--without leaves nothing out: no step has the text {without:?}"));
        }
        let shortage = report.shortage.iter().map(|why| format!("the other states, because {why}"));
        findings.beyond_bounds.splice(..0, shortage);
        let status = Status::of(&findings, &report, stopped_by);
        let checked = checked(&world, &report, &findings, (status, stopped_by), took);
        Ok(Self {
            scenario: scenario.clone(),
            findings,
            status,
            stopped_by,
            checked,
            division,
            reduction: report.reduction,
            hunted,
            adapted,
        })
    }

    /// Returns the evidence with its cause, such as `cut off (--max-time)`.
    pub fn evidence_in_words(&self) -> String {
        match self.stopped_by {
            // Each result is a run that was found, so the other states could not change it.
            Some(limit @ Limit::Answered) => limit.to_string(),
            Some(limit) => format!("{} ({limit})", self.findings.evidence),
            None => self.findings.evidence_in_words(),
        }
    }

    /// Returns the listed properties under their words, the violated ones first. No group is empty.
    pub fn groups(&self) -> Vec<(&'static str, Vec<&Judged>)> {
        let group = |standing: Standing| {
            let properties = self.findings.results.iter().filter(|it| it.is_listed && it.asks.is_none());
            (standing.word(None), properties.filter(|it| it.standing == standing).collect::<Vec<_>>())
        };
        let all = [Standing::Found, Standing::NotFound(self.findings.evidence), Standing::NotJudged];
        all.map(group).into_iter().filter(|(_, members)| !members.is_empty()).collect()
    }

    /// Returns the name of a result: what goes wrong if its property is violated, and otherwise what it asks.
    pub fn title(result: &Judged) -> String {
        let is_violation = result.standing == Standing::Found && result.asks.is_none();
        if is_violation { super::violation_in_words(&result.name) } else { result.title() }
    }

    /// Returns the lines about reads and about what was hunted, not tried, assumed and excused, with labels.
    pub fn notes(&self) -> Vec<(&'static str, String)> {
        let Findings { untried, beyond_bounds, excused_writes, .. } = &self.findings;
        let untried = untried.iter().chain(beyond_bounds).map(|text| ("NOT TRIED", text.clone()));
        let lost = "in some runs a write was lost because its master was replaced before the replica had it";
        let excused = excused_writes.then(|| ("EXCUSED", lost.into()));
        let reads = self.findings.reads.iter().map(|result| ("READS", result.to_string()));
        let hunted = self.hunted.iter().filter_map(|name| self.findings.result(name)).map(|it| {
            (
                "HUNTED",
                format!(
                    "a random walk has found the run for \"{}\", so a shorter one may exist",
                    Self::title(it)
                ),
            )
        });
        self.adapted
            .notes(self.findings.results.iter().any(|it| it.story.is_some()))
            .chain(hunted)
            .chain(reads)
            .chain(untried)
            .chain(self.findings.conditions())
            .chain(excused)
            .collect()
    }
}

impl Status {
    fn of(findings: &Findings, report: &Report<World>, stopped_by: Option<Limit>) -> Self {
        let is_expected = report.quiescent_not_bottom.is_none()
            && findings.untried.is_empty()
            && findings.results.iter().all(|it| it.is_expected);
        match stopped_by {
            None if findings.evidence == Evidence::CutOff => Self::CutOff,
            _ if !is_expected => Self::NotAsExpected,
            None | Some(Limit::Answered) => Self::AsExpected,
            Some(_) => Self::NotFinished,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AsExpected => "as expected",
            Self::NotAsExpected => "not as expected",
            Self::CutOff => "cut off",
            Self::NotFinished => "not finished",
        })
    }
}

fn checked(
    world: &World,
    report: &Report<World>,
    findings: &Findings,
    (status, stopped_by): (Status, Option<Limit>),
    took: Duration,
) -> Checked {
    let scenario = world.scenario();
    let listed = findings.results.iter().filter(|it| it.is_listed);
    let (properties, answers): (Vec<_>, Vec<_>) = listed.partition(|it| it.asks.is_none());
    Checked {
        scenario: scenario.name.clone(),
        rules: scenario.rules.clone(),
        changed_rules: scenario.rules_in_words().split_once(", ").map(|(_, changes)| changes.into()),
        states: findings.states,
        depth: report.depth,
        complete_depth: report.complete_depth,
        stale_headers: scenario.stale_headers,
        complete: findings.evidence != Evidence::CutOff,
        bounds: findings.cut_off_by.clone(),
        seconds: took.as_secs_f64(),
        rss_bytes: memory("VmHWM:"),
        verdict: status.to_string(),
        stopped_by: stopped_by.map(|limit| limit.to_string()),
        properties: properties.into_iter().map(Property::new).collect(),
        questions: world.questions().iter().zip(answers).map(|(asked, it)| Answer::new(asked, it)).collect(),
        larger_bottoms: report.bottoms.larger.len(),
        untried: findings.untried.clone(),
        beyond_bounds: findings.beyond_bounds.clone(),
        excused_writes: findings.excused_writes,
    }
}

impl Serialize for Run {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Fields<'a> {
            #[serde(flatten)]
            checked: &'a Checked,
            evidence: &'a Evidence,
            sampled_by: &'a [&'a str],
            assumes: &'a [String],
            about_rules: &'a [String],
            reads: &'a [ReadResult],
            hunted: &'a [String],
            #[serde(flatten)]
            adapted: &'a Adapted,
            #[serde(skip_serializing_if = "Option::is_none")]
            partial_order: &'a Option<Reduction>,
        }
        let Findings { evidence, sampled_by, assumes, about_rules, reads, .. } = &self.findings;
        let (checked, partial_order) = (&self.checked, &self.reduction);
        Fields {
            checked,
            evidence,
            sampled_by,
            assumes,
            about_rules,
            reads,
            hunted: &self.hunted,
            adapted: &self.adapted,
            partial_order,
        }
        .serialize(to)
    }
}

fn can_watch(limits: &Limits) -> Result<(), ScenarioError> {
    if limits.memory.is_some() && memory("VmRSS:") == 0 {
        return Err(ScenarioError("this system does not tell how much memory a process has".into()));
    }
    Ok(())
}

/// Resets the peak memory that `VmHWM` reports. Where the system cannot do that, `VmHWM` covers the
/// whole life of the process.
fn forget_peak_memory() {
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}

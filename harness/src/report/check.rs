//! Explores scenarios completely or up to a limit, and compares the results with the expectations.

mod answers;
mod disk;
pub mod limits;
mod spent;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use slotproof_model::check::explore::{
    Counterexample, Division, Explorer, Mesh, Report, Shortage, Spread, Verdict,
};
use slotproof_model::check::scenario::{Expect, Scenario, ScenarioError};
use slotproof_model::check::world::{PartialOrder, Reduction, Story, World};

pub use answers::Answer;
pub use disk::OnDisk;
use limits::{Limit, Limits};
pub use watch::News;
use watch::Watch;

/// The result of exploring a scenario.
#[derive(Clone, Debug, Serialize)]
pub struct Checked {
    /// The name of the scenario.
    pub scenario: String,
    /// The rules of the protocol that were used.
    pub rules: String,
    /// The switches and the nodes that differ from these rules, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_rules: Option<String>,
    /// The number of different states.
    pub states: usize,
    /// The greatest distance of a state from the start, in steps.
    pub depth: usize,
    /// The greatest depth up to which every state was expanded.
    pub complete_depth: usize,
    /// The number of outdated heartbeats that may be on their way at once.
    #[serde(flatten, serialize_with = "under_both_names")]
    pub stale_headers: u8,
    /// Whether all states were explored, without a limit or a bound that cut any off.
    pub complete: bool,
    /// The bounds of the scenario that cut states off.
    pub bounds: Vec<String>,
    /// Wall-clock seconds.
    pub seconds: f64,
    /// The greatest resident memory of the process during the search, in bytes.
    pub rss_bytes: u64,
    /// `as expected`, `not as expected` or `cut off`; `not finished` if a limit ended the search
    /// before anything unexpected was found.
    pub verdict: String,
    /// The limit that ended the search, if one did.
    pub stopped_by: Option<String>,
    /// Each property that was checked.
    pub properties: Vec<Property>,
    /// The scenario's own questions, `[[reach]]` and `[[never]]`.
    pub questions: Vec<Answer>,
    /// The number of sets of several states which a run never leaves once it is in them. At most 16
    /// are counted.
    pub larger_bottoms: usize,
    /// Differences between the key `untried` of the scenario and what no run has tried, each as a
    /// sentence.
    pub untried: Vec<String>,
    /// What no run has tried because of a bound of the scenario, each as a sentence that also says
    /// how to try it. If nothing was found to hold, the list has only the bounds that have cut the
    /// search off or have caused a violation.
    pub beyond_bounds: Vec<String>,
    /// Whether some run lost an acknowledged write that S6m excuses, because the master was
    /// replaced before its replica had the write.
    pub excused_writes: bool,
}

/// Writes `stale_headers`, and also `d`, which is its name in version 1 of the scenario language.
fn under_both_names<S: serde::Serializer>(stale_headers: &u8, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map([("stale_headers", stale_headers), ("d", stale_headers)])
}

/// The result for one property.
#[derive(Clone, Debug, Serialize)]
pub struct Property {
    /// `S1`, `L2`, ...
    pub name: String,
    /// `holds` or `violated`. If a limit ended the search, `not violated yet`, or `not judged` for
    /// a property of states at rest.
    pub outcome: String,
    /// Whether the scenario expects this outcome. Also true if the outcome is still open.
    pub expected: bool,
    /// Steps of the shortest counterexample.
    pub steps: Option<usize>,
    /// What is wrong at the end of the counterexample, as a sentence.
    pub complaint: Option<String>,
    /// An earlier property that the same run violates, if there is one.
    pub same_run_as: Option<String>,
    /// The steps of the counterexample. `None` if an earlier property has the same steps.
    #[serde(skip)]
    pub story: Option<Story>,
}

impl Checked {
    /// Returns the names of the violated properties and `[[never]]` questions.
    pub fn violated(&self) -> impl Iterator<Item = &str> {
        let properties = self.properties.iter().filter(|p| p.outcome == "violated").map(|p| p.name.as_str());
        properties.chain(self.questions.iter().filter(|q| q.answer == "violated").map(|q| q.name.as_str()))
    }

    /// Returns the number of steps up to which all runs were checked. The start has the depth 1.
    pub fn complete_steps(&self) -> usize {
        self.complete_depth.saturating_sub(1)
    }

    /// Whether all states were explored and the results are those that the scenario expects.
    pub fn as_expected(&self) -> bool {
        self.verdict == "as expected"
    }

    /// Whether everything is known that was asked: no limit has ended the search too early.
    pub fn is_finished(&self) -> bool {
        self.stopped_by.as_ref().is_none_or(|limit| limit == limits::ANSWERED)
    }
}

/// Explores a scenario completely or up to a limit, and reports its progress to `tell`.
///
/// # Errors
/// If the scenario is wrong, or if memory is limited on a system that does not report its use.
pub fn check(
    scenario: &Scenario,
    without: &[String],
    threads: usize,
    limits: &Limits,
    tell: impl FnMut(News<'_>),
) -> Result<Checked, ScenarioError> {
    check_with(scenario, without, threads, limits, &OnDisk::default(), tell)
}

/// Is like [`check`], for a search that may use the disk.
///
/// # Errors
/// Also if a checkpoint is refused or cannot be written.
pub fn check_with(
    scenario: &Scenario,
    without: &[String],
    threads: usize,
    limits: &Limits,
    disk: &OnDisk,
    tell: impl FnMut(News<'_>),
) -> Result<Checked, ScenarioError> {
    can_watch(limits)?;
    let (storage, watched) = disk.divide(limits);
    check_by(scenario, without, &watched, tell, |explorer| {
        let (report, shortage) =
            World::explored_with(explorer, threads, &storage).map_err(|e| ScenarioError(e.to_string()))?;
        Ok((report, None, shortage))
    })
}

/// Is like [`check`], for one of several processes that share the search. Each gets the result.
///
/// # Errors
/// Like [`check`] and [`World::explored_together`].
pub fn check_together(
    scenario: &Scenario,
    without: &[String],
    mesh: &mut dyn Mesh,
    settings: &Spread,
    limits: &Limits,
    tell: impl FnMut(News<'_>),
) -> Result<(Checked, Division), ScenarioError> {
    can_watch(limits)?;
    let mut division = None;
    let checked = check_by(scenario, without, limits, tell, |explorer| {
        let result = World::explored_together(explorer, mesh, settings);
        let (report, divided) = result.map_err(|e| ScenarioError(e.to_string()))?;
        Ok((report, division.insert(divided).stopped_by.map(|_| Limit::Interrupted), None))
    })?;
    Ok((checked, division.expect("a search that has ended well was divided")))
}

/// Is like [`check`], with the partial-order reduction.
///
/// # Errors
/// Like [`check`].
pub fn check_reduced(
    scenario: &Scenario,
    threads: usize,
    limits: &Limits,
    tell: impl FnMut(News<'_>),
) -> Result<(Checked, Reduction), ScenarioError> {
    can_watch(limits)?;
    let (mut settings, mut reduction) = (PartialOrder::default(), Reduction::default());
    settings.threads = threads;
    let checked = check_by(scenario, &[], limits, tell, |explorer| {
        let report;
        (report, reduction) = World::explored_reduced(explorer, &settings);
        Ok((report, None, None))
    })?;
    Ok((checked, reduction))
}

fn can_watch(limits: &Limits) -> Result<(), ScenarioError> {
    if limits.memory.is_some() && memory("VmRSS:") == 0 {
        return Err(ScenarioError("this system does not tell how much memory a process has".into()));
    }
    Ok(())
}

/// A report, the limit at which another process has ended the search, and what the search has lacked.
type Searched = (Report<World>, Option<Limit>, Option<Shortage>);

/// Explores a scenario with `search`.
fn check_by(
    scenario: &Scenario,
    without: &[String],
    limits: &Limits,
    tell: impl FnMut(News<'_>),
    search: impl FnOnce(Explorer<'_, World>) -> Result<Searched, ScenarioError>,
) -> Result<Checked, ScenarioError> {
    forget_peak_memory();
    let world = World::new(scenario.clone())?.without(without.to_vec());
    // States that were asked for are all found at some moment. What must hold is known at the end.
    let only_reach = scenario.expect.is_empty() && scenario.never.is_empty() && !scenario.reach.is_empty();
    let watch = Watch::new(limits, only_reach.then_some(scenario.reach.len()), tell);
    let properties = world.all_properties();
    let asked: BTreeSet<String> = properties.iter().map(|property| property.name().into()).collect();
    let mut explorer = Explorer::new(&world)
        .properties(properties)
        .properties(world.properties_with_elections_left())
        .on_progress(|at| watch.progress(at))
        .on_violation(|property, steps| {
            if asked.contains(property) {
                watch.violation(property, steps);
            }
        });
    if let Some(states) = limits.states {
        explorer = explorer.max_states(states);
    }
    if limits.first_violation {
        explorer = explorer.stop_at_violation();
    }
    let (report, elsewhere, shortage) = search(explorer)?;
    let mut checked = told(&world, &report, watch.took());
    if !without.is_empty() && report.complete() {
        checked.untried.push(format!("--without leaves nothing out: no step has the text {without:?}"));
        checked.verdict = "not as expected".into();
    }
    if !report.finished() {
        let violated = limits.first_violation && !report.bounds.contains("states");
        let other = if violated { Limit::FirstViolation } else { Limit::States };
        let reached = shortage.as_ref().map(|_| Limit::Memory).or(watch.reached()).or(elsewhere);
        limits::correct(&mut checked, &report, reached.unwrap_or(other));
        checked.beyond_bounds.extend(shortage.map(|why| format!("the other states, because {why}")));
    }
    checked.beyond_bounds.extend(world.advice_on_bounds(&report));
    spent::name_violations(&mut checked, &world, &report);
    Ok(checked)
}

/// What a verdict says if replicas ask for votes, and none of them ever wins.
const NONE_ELECTED: &str = "a replica that wins an election. It needs the votes of more than half of the masters \
                              with slots, and masters that are down count too";

fn told(world: &World, report: &Report<World>, took: Duration) -> Checked {
    let scenario = world.scenario();
    // These are read first, because the choice of a counterexample takes steps beyond the budgets.
    let mut found = if report.complete() { world.untried() } else { BTreeMap::new() };
    let (excused_writes, elections_fail) = (world.excused_writes(), world.elections_fail());
    let assumed_connections = world.assumed_connections();
    let mut runs: Vec<(&str, &Counterexample<World>)> = Vec::new();
    let mut properties = Vec::new();
    for (name, expect) in world.expectations(report) {
        let violated = world.telling_counterexample(report, name);
        let same = violated.and_then(|c| runs.iter().find(|(_, other)| c.is_same_run(other)));
        let same_run_as = same.map(|(name, _)| (*name).to_string());
        runs.extend(violated.map(|c| (name, c)));
        let story = violated.map(|c| world.story(name, c));
        properties.push(Property {
            name: name.into(),
            outcome: match violated {
                Some(_) => "violated",
                None if report.complete() => "holds",
                None => "not violated yet",
            }
            .into(),
            expected: violated.is_some() == (expect == Expect::Violated),
            steps: violated.map(|c| c.path.steps.len()),
            complaint: story.as_ref().map(|story| story.complaint.clone()),
            story: story.filter(|_| same_run_as.is_none()),
            same_run_as,
        });
    }
    let questions = answers::answers(world, report, excused_writes);
    if report.complete() && report.depth <= 1 {
        let what = "nothing happens in any run: the world needs an operator, a client or a fault";
        found.insert("events".into(), what.into());
    }
    let untried = if report.complete() { differences(scenario, &found) } else { Vec::new() };
    let is_proof = properties.iter().any(|p| p.outcome == "holds")
        || questions.iter().any(|q| ["no", "holds"].contains(&q.answer.as_str()));
    let mut beyond_bounds = if is_proof { scenario.beyond_bounds(&found) } else { Vec::new() };
    let is_said = ["L4", "S3"].iter().any(|property| found.contains_key(*property));
    if is_proof && elections_fail && !is_said {
        beyond_bounds.push(NONE_ELECTED.into());
    }
    beyond_bounds.extend(assumed_connections.filter(|_| is_proof));
    let complete = report.complete() && report.verdict() != Verdict::CutOff;
    let verdict = match (
        complete,
        report.quiescent_not_bottom.is_none()
            && untried.is_empty()
            && properties.iter().all(|p| p.expected)
            && questions.iter().all(|q| q.expected),
    ) {
        (false, _) => "cut off",
        (true, true) => "as expected",
        (true, false) => "not as expected",
    };
    Checked {
        scenario: scenario.name.clone(),
        rules: scenario.rules.clone(),
        changed_rules: scenario.rules_in_words().split_once(", ").map(|(_, changes)| changes.into()),
        states: report.states,
        depth: report.depth,
        complete_depth: report.complete_depth,
        stale_headers: scenario.stale_headers,
        complete,
        bounds: report.bounds.iter().map(ToString::to_string).collect(),
        seconds: took.as_secs_f64(),
        rss_bytes: memory("VmHWM:"),
        verdict: verdict.into(),
        stopped_by: None,
        properties,
        questions,
        larger_bottoms: report.bottoms.larger.len(),
        untried,
        beyond_bounds,
        excused_writes,
    }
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

/// Resets the peak memory that `VmHWM` reports. Where the system cannot do that, `VmHWM` covers the
/// whole life of the process.
fn forget_peak_memory() {
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}

/// Returns the resident memory of this process in bytes (`VmRSS:`), or its greatest value
/// (`VmHWM:`). Returns 0 if the system does not report it.
fn memory(which: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|l| l.strip_prefix(which));
    line.and_then(|l| l.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0) * 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_holds_if_steps_are_left_out() {
        let scenario = Scenario::built_in("abort-during-ask").expect("it ships");
        let without =
            |text: &str| check(&scenario, &[text.into()], 1, &Limits::default(), |_| ()).expect("a world");
        let cut = without("follows its ASK");
        assert!(cut.properties.iter().all(|p| p.outcome == "not violated yet"), "{:?}", cut.properties);
        let mistyped = without("folows its ASK");
        assert!(!mistyped.as_expected() && mistyped.untried[0].contains("no step has the text"));
    }

    #[test]
    fn a_question_about_a_fault_that_cannot_happen_is_no_proof() {
        for state in ["A.down && B.serves(k)", "A.sees(B).fail", "A.paused", "A.disk_full"] {
            let text = format!("like = 'abort-during-ask'\n[[never]]\nstate = '{state}'");
            let scenario = Scenario::parse(&text).expect("a scenario");
            let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("a world");
            assert!(
                !checked.as_expected() && checked.untried[0].contains("[faults]"),
                "{:?}",
                checked.untried
            );
        }
    }

    #[test]
    fn a_client_that_no_node_serves_is_named_with_the_cause() {
        let scenario = Scenario::parse("like = 'abort-during-ask'\nslots = 4").expect("a scenario");
        let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
        let found = checked.untried.join("\n");
        assert!(found.contains("client 1 never changes a key: no node owns slot 3 at the start"), "{found}");
        assert!(found.contains("untried = [\"client 1\"]"), "{found}");
    }

    #[test]
    fn a_world_in_which_nothing_happens_is_not_as_expected() {
        let checked = |head: &str| {
            let text = format!(
                "name = 'x'\nfamily = 'gossip'\nabout = 'y'\nslots = 2\nstale_headers = 0\n{head}\n\
                 node = [{{ name = 'A', epoch = 1, slots = [0] }}, {{ name = 'B', epoch = 2, slots = [1] }}]\n\
                 [expect]\nS1 = 'holds'"
            );
            let scenario = Scenario::parse(&text).expect("a scenario");
            check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs")
        };
        let still = checked("");
        assert_eq!((still.states, still.as_expected()), (1, false));
        assert!(still.untried[0].contains("nothing happens in any run"), "{:?}", still.untried);
        assert!(checked("untried = ['events']").as_expected());
        let wrong = checked("untried = ['events', 'crash']").untried;
        assert!(wrong[0].contains("nothing of this name is untried"), "{wrong:?}");
        let crashes = checked("faults = { crashes = 1 }");
        assert!(crashes.as_expected(), "{:?}", crashes.untried);
    }

    /// A greater budget for elections changes nothing if no run spends the one that there is.
    #[test]
    fn a_budget_that_is_never_spent_is_not_to_be_raised() {
        let text = "like = 'failover-takeover'\n[faults]\nmore_elections = 1";
        let scenario = Scenario::parse(text).expect("a scenario");
        let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
        assert!(checked.untried.iter().any(|what| what.contains("`more_elections` is never spent")));
        assert!(!checked.beyond_bounds.join("\n").contains("elections"), "{:?}", checked.beyond_bounds);
    }

    /// The majority is counted with the failed master, so one of two masters is none.
    #[test]
    fn an_election_that_no_replica_can_win_is_named() {
        let beyond = |slots: &str| {
            let failed = "believes = [{ node = 'A', flag = 'fail' }]";
            let text = format!(
                "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 1\n\
                 node = [{{ name = 'A', epoch = 1, slots = [0], down = true }}, \
                 {{ name = 'B', epoch = 2, slots = [1], {failed} }}, \
                 {{ name = 'C', epoch = 3, slots = [{slots}], {failed} }}, \
                 {{ name = 'R', replica_of = 'A', {failed} }}]\n\
                 [options]\nknown_failures = true\ngossip = false\n[faults]\nmore_elections = 0\n\
                 [[reach]]\nstate = 'R.is_master'\n[[never]]\nstate = 'B.down'"
            );
            let scenario = Scenario::parse(&text).expect("a scenario");
            check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs").beyond_bounds.join("\n")
        };
        assert!(beyond("").contains("masters that are down count too"), "{}", beyond(""));
        assert!(!beyond("2").contains("masters that are down"), "{}", beyond("2"));
    }

    /// A violation is certain whatever the bounds are. What holds may be violated beyond them.
    #[test]
    fn a_proof_names_the_bounds_that_it_depends_on() {
        let beyond = |text: &str, limits: &Limits| {
            let scenario = Scenario::parse(text).expect("a scenario");
            check(&scenario, &[], 1, limits, |_| ()).expect("it runs").beyond_bounds.join("\n")
        };
        let late = "like = 'gossip-collision-2'\nstale_headers = 0";
        let found = beyond(late, &Limits::default());
        assert!(found.contains("`--sweep stale_headers=0..1`"), "{found}");
        assert_eq!(beyond("like = 'gossip-collision-2'\nstale_headers = 1", &Limits::default()), "");
        let only_violated = format!("{late}\n[[never]]\nstate = 'A.up'");
        let mut scenario = Scenario::parse(&only_violated).expect("a scenario");
        scenario.expect.clear();
        let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
        assert_eq!(checked.beyond_bounds, [""; 0]);
        assert_eq!(beyond(late, &Limits { states: Some(1), ..Limits::default() }), "");
    }
}

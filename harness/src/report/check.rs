//! Explores scenarios completely or up to a limit, and compares the results with the expectations.

mod answers;
mod disk;
mod hunter;
pub mod limits;
mod run;
mod stages;
mod watch;

use serde::Serialize;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::{Judged, Story};

pub use answers::Answer;
pub use disk::OnDisk;
use limits::Limits;
pub use run::{Method, Run, Status};
pub use slotproof_model::check::meanings::{property_as_subject, property_in_words, violation_in_words};
pub use stages::Adapted;
pub use watch::News;

/// The result of exploring a scenario, in the words of its JSON.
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
    /// The greatest distance of a state from the start, in steps. It is 0 after a search of sets.
    pub depth: usize,
    /// The greatest depth up to which every state was expanded.
    pub complete_depth: usize,
    /// The number of outdated heartbeats that may be on their way at once.
    #[serde(flatten, serialize_with = "under_both_names")]
    pub stale_headers: u8,
    /// Whether no limit and no bound has cut states off. This is true of a sample too.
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
    /// `holds` or `violated`. If only some orders were searched, `holds in the sample`. If a limit ended
    /// the search, `not violated yet`, or `not judged` for a property of states at rest.
    pub outcome: String,
    /// Whether the scenario expects this outcome. Also true if the outcome is still open.
    pub expected: bool,
    /// Steps of the counterexample. It is a shortest one, unless [`Run::hunted`] names it, or the search
    /// has had `reductions` or was one of sets.
    pub steps: Option<usize>,
    /// What is wrong at the end of the counterexample, as a sentence.
    pub complaint: Option<String>,
    /// An earlier property that the same run violates, if there is one.
    pub same_run_as: Option<String>,
    /// The steps of the counterexample. `None` if an earlier property has the same steps.
    #[serde(skip)]
    pub story: Option<Story>,
}

impl Property {
    fn new(result: &Judged) -> Self {
        // The complaint about L4 names the budget already.
        let is_spent = result.lacks_election && result.name != "L4";
        let spent = if is_spent { " (only because the budget `more_elections` is spent)" } else { "" };
        Self {
            name: result.name.clone(),
            outcome: result.word().into(),
            expected: result.is_expected,
            steps: result.steps,
            complaint: result.story.as_ref().map(|story| format!("{}{spent}", story.complaint)),
            same_run_as: result.same_run_as.clone(),
            story: result.story.clone().filter(|_| result.same_run_as.is_none()),
        }
    }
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
    Ok(Run::new(scenario, without, Method::threads(threads), limits, tell)?.checked)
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

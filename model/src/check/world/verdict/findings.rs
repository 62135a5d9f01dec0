//! Explores a world in one call, for a test in another crate.

use std::fmt;

use crate::check::explore::{Explorer, Verdict};
use crate::check::questions::Asks;
use crate::check::world::{Story, World};

/// The result of [`World::check`]. `Display` prints all of it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Findings {
    /// The result in one word. It does not depend on the results that the scenario expects.
    pub verdict: Verdict,
    /// The number of different states.
    pub states: usize,
    /// The shortest counterexample of each violated property.
    pub violations: Vec<Story>,
    /// The other properties. They hold only if `cut_off_by` is empty.
    pub not_violated: Vec<String>,
    /// The names of the bounds and limits that have cut the search off.
    pub cut_off_by: Vec<String>,
    /// What no run has tried, each as a sentence.
    pub not_tried: Vec<String>,
}

impl World {
    /// Explores this world in one thread, and judges [`World::all_properties`]. A search that finds
    /// more than `max_states` states is cut off.
    pub fn check(&self, max_states: usize) -> Findings {
        let properties = self.all_properties();
        let names: Vec<String> = properties.iter().map(|property| property.name().into()).collect();
        let search = Explorer::new(self).properties(properties).max_states(max_states);
        let report = Self::explored(search.properties(self.properties_with_elections_left()), 1);
        // This is read first, because the choice of a counterexample takes steps beyond the budgets.
        let mut not_tried = self.advice_on_bounds(&report);
        if report.complete() {
            let untried = self.untried();
            not_tried.extend(untried.values().cloned());
            not_tried.extend(self.untried_of_rule());
            not_tried.extend(self.scenario.beyond_bounds(&untried));
            not_tried.extend(self.assumed_connections());
        }
        let (mut violations, mut not_violated) = (Vec::new(), Vec::new());
        for name in names {
            match (self.telling_counterexample(&report, &name), self.asks_for_example(&name)) {
                (Some(found), false) => violations.push(self.story(&name, found)),
                (None, false) => not_violated.push(name),
                (Some(_), true) => {}
                (None, true) => not_tried.push(format!("no run reaches the state of the question `{name}`")),
            }
        }
        let verdict = match (violations.is_empty(), report.complete()) {
            (false, _) => Verdict::Violated,
            (true, true) => Verdict::Verified,
            (true, false) => Verdict::CutOff,
        };
        let cut_off_by = report.bounds.iter().map(ToString::to_string).collect();
        Findings { verdict, states: report.states, violations, not_violated, cut_off_by, not_tried }
    }

    /// Returns whether this is the name of a question whose state is no violation.
    pub(in crate::check::world) fn asks_for_example(&self, name: &str) -> bool {
        self.questions.iter().any(|q| q.name == name && q.asks == Asks::Reach && q.expected != Some(false))
    }
}

impl Findings {
    /// Returns the shortest counterexample of a property, if it is violated.
    pub fn violation(&self, property: &str) -> Option<&Story> {
        self.violations.iter().find(|story| story.property == property)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {} states", self.verdict, self.states)?;
        let outcome = if self.cut_off_by.is_empty() { "holds" } else { "not violated yet" };
        for (what, names) in [("CUT OFF by", &self.cut_off_by), (outcome, &self.not_violated)] {
            if !names.is_empty() {
                write!(f, "; {what}: {}", names.join(", "))?;
            }
        }
        writeln!(f)?;
        for text in &self.not_tried {
            writeln!(f, "NOT TRIED: {text}")?;
        }
        for story in &self.violations {
            let why = if story.complaint.is_empty() { "this state is reached" } else { &story.complaint };
            write!(f, "{} is violated: {why}\n{}", story.property, story.steps())?;
        }
        Ok(())
    }
}

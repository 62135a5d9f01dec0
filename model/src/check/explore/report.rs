//! The report of a run, and how it is printed.

use std::collections::BTreeSet;
use std::fmt;

use super::search::is_finished;
use super::{Division, Explorable, Shortage, StepKind};

/// The result of a search. If several processes share the search, each gets all of it.
pub struct Report<M: Explorable> {
    /// The number of unique states.
    pub states: usize,
    /// The number of initial states and of steps within the boundary, including steps that change
    /// nothing (Stateright's `state_count`).
    pub generated: u64,
    /// The number of levels of the breadth-first search, which is the number of states on the
    /// longest of all shortest paths (Stateright's `max_depth` with one thread).
    pub depth: usize,
    /// The last level whose states were all stored and expanded. No shorter path is left to
    /// explore. It equals `depth`, unless the run was stopped or reached the limit of states.
    pub complete_depth: usize,
    /// The names of the capacities that were reached. It is empty if the run is complete.
    pub bounds: BTreeSet<&'static str>,
    /// The result of each property, in the order in which the properties were added.
    pub findings: Vec<Finding<M>>,
    /// The shortest path whose last step is a fair step from a quiescent state to another state.
    /// Such a step is an error of the model.
    pub quiescent_not_bottom: Option<Path<M>>,
    /// The bottom components of the fair graph.
    pub bottoms: Bottoms<M>,
    /// What some process has lacked, if this has stopped the search.
    pub shortage: Option<Shortage>,
    /// The work of each process.
    pub division: Division,
    /// The passes of the partial-order reduction, if it was asked for.
    pub reduction: Option<Reduction>,
}

/// How a search with the partial-order reduction went.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Reduction {
    /// The number of states of each pass.
    pub passes: Vec<usize>,
    /// The reason, if the report is that of a search without the reduction.
    pub not_applied: Option<&'static str>,
}

/// The result of one property.
pub struct Finding<M: Explorable> {
    /// The name of the property.
    pub name: String,
    /// The result.
    pub outcome: Outcome<M>,
}

/// Whether a property holds.
pub enum Outcome<M: Explorable> {
    /// Nothing that was explored violates the property. Only a complete run verifies it.
    Holds,
    /// The property is judged only where runs end. No such place violates it so far, but the search
    /// did not come to its end.
    NotJudged,
    /// The property is violated.
    Violated(Counterexample<M>),
}

/// How a property is violated.
pub struct Counterexample<M: Explorable> {
    /// A shortest path: to a bad state, to the end of a bad step, or to the nearest bad state of a
    /// bottom component.
    pub path: Path<M>,
    /// A shortest cycle of fair steps from the end of `path` back to it. It exists if the bad state
    /// is in a bottom component that has several states.
    pub lasso: Option<Path<M>>,
}

/// The bottom strongly connected components of the fair graph. A component is not judged if one of
/// its states was not expanded, or has a fair step that reached a capacity.
pub struct Bottoms<M: Explorable> {
    /// The number of components that are one quiescent state.
    pub quiescent: usize,
    /// The number of components that are one state which is not quiescent. Something still has to
    /// happen there, but no fair step leads to another state.
    pub stuck: usize,
    /// A shortest path to the nearest stuck state.
    pub nearest_stuck: Option<Path<M>>,
    /// Components that have several states, the nearest first.
    pub larger: Vec<LargerBottom<M>>,
    /// The number of components with several states that are not in `larger`.
    pub larger_left_out: usize,
    /// The number of bottom components that were not judged.
    pub unjudged: usize,
}

impl<M: Explorable> Bottoms<M> {
    pub(crate) fn none() -> Self {
        Self {
            quiescent: 0,
            stuck: 0,
            nearest_stuck: None,
            larger: Vec::new(),
            larger_left_out: 0,
            unjudged: 0,
        }
    }
}

/// A bottom component that has several states.
pub struct LargerBottom<M: Explorable> {
    /// The number of its states.
    pub size: usize,
    /// A shortest path to the nearest of its states.
    pub path: Path<M>,
}

/// The result of a run in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Everything was explored, and every property holds.
    Verified,
    /// A property is violated, or a fair step leaves a quiescent state.
    Violated,
    /// Nothing that was explored violates a property, but a capacity was reached.
    CutOff,
}

/// A sequence of steps from an initial state. A cycle begins in any state.
pub struct Path<M: Explorable> {
    /// The first state.
    pub start: M::State,
    /// The steps, in order.
    pub steps: Vec<PathStep<M>>,
}

/// One step of a [`Path`].
pub struct PathStep<M: Explorable> {
    /// The action that makes the step.
    pub action: M::Action,
    /// The role of the step in liveness.
    pub kind: StepKind,
    /// The state after the step.
    pub state: M::State,
}

impl<M: Explorable> Report<M> {
    /// Returns a report that has only these results, for a search that has no levels.
    pub(in crate::check) fn of(findings: Vec<Finding<M>>) -> Self {
        Self {
            states: 0,
            generated: 0,
            depth: 0,
            complete_depth: 0,
            bounds: BTreeSet::new(),
            findings,
            quiescent_not_bottom: None,
            bottoms: Bottoms::none(),
            shortage: None,
            division: Division::default(),
            reduction: None,
        }
    }

    /// Returns whether everything was explored: no capacity was reached.
    pub fn complete(&self) -> bool {
        self.bounds.is_empty()
    }

    /// Returns whether the run came to its end: it was not stopped, and all states could be stored.
    pub fn finished(&self) -> bool {
        is_finished(&self.bounds)
    }

    /// Returns the result in one word.
    pub fn verdict(&self) -> Verdict {
        let violated = |finding: &Finding<M>| matches!(finding.outcome, Outcome::Violated(_));
        if self.quiescent_not_bottom.is_some() || self.findings.iter().any(violated) {
            Verdict::Violated
        } else if self.complete() {
            Verdict::Verified
        } else {
            Verdict::CutOff
        }
    }

    /// Returns the result of the property with this name.
    pub fn outcome(&self, name: &str) -> Option<&Outcome<M>> {
        self.findings.iter().find(|finding| finding.name == name).map(|finding| &finding.outcome)
    }

    /// Returns the counterexample of the property with this name, if it is violated.
    pub fn counterexample(&self, name: &str) -> Option<&Counterexample<M>> {
        match self.outcome(name)? {
            Outcome::Holds | Outcome::NotJudged => None,
            Outcome::Violated(found) => Some(found),
        }
    }
}

impl<M: Explorable> Report<M> {
    /// Returns the numbers, the result of each property, and every counterexample as numbered
    /// steps, for printing.
    pub fn display<'a>(&'a self, model: &'a M) -> impl fmt::Display + 'a {
        Shown(move |f: &mut fmt::Formatter<'_>| self.print(model, f))
    }

    fn print(&self, model: &M, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:?}: {} states, {} generated, depth {}",
            self.verdict(),
            self.states,
            self.generated,
            self.depth
        )?;
        if !self.complete() {
            writeln!(f, "cut off by: {}", self.bounds.iter().copied().collect::<Vec<_>>().join(", "))?;
        }
        let Bottoms { quiescent, stuck, larger, larger_left_out, unjudged, .. } = &self.bottoms;
        let several = larger.len() + larger_left_out;
        write!(
            f,
            "bottoms: {quiescent} quiescent, {stuck} stuck, {several} of several states, {unjudged} not judged"
        )?;
        writeln!(f)?;
        for finding in &self.findings {
            match &finding.outcome {
                Outcome::Holds if self.complete() => writeln!(f, "{}: holds", finding.name)?,
                Outcome::Holds => writeln!(f, "{}: not violated yet", finding.name)?,
                Outcome::NotJudged => writeln!(f, "{}: not judged", finding.name)?,
                Outcome::Violated(found) => {
                    write!(f, "{}: violated\n{}", finding.name, found.display(model))?
                }
            }
        }
        if let Some(path) = &self.quiescent_not_bottom {
            write!(f, "the last step leaves a quiescent state:\n{}", path.display(model))?;
        }
        if let Some(path) = &self.bottoms.nearest_stuck {
            write!(f, "stuck:\n{}", path.display(model))?;
        }
        for bottom in larger {
            write!(f, "a bottom of {} states:\n{}", bottom.size, bottom.path.display(model))?;
        }
        Ok(())
    }
}

impl<M: Explorable> Counterexample<M> {
    /// Returns whether both counterexamples have the same states in the same order, and the same
    /// cycle at the end.
    pub(crate) fn is_same_run(&self, other: &Self) -> bool {
        let same = |a: &Path<M>, b: &Path<M>| {
            a.start == b.start
                && a.steps.len() == b.steps.len()
                && a.steps.iter().zip(&b.steps).all(|(a, b)| a.state == b.state)
        };
        let lasso = match (&self.lasso, &other.lasso) {
            (Some(a), Some(b)) => same(a, b),
            (None, None) => true,
            _ => false,
        };
        lasso && same(&self.path, &other.path)
    }

    /// Returns the counterexample as numbered steps, for printing.
    pub fn display<'a>(&'a self, model: &'a M) -> impl fmt::Display + 'a {
        Shown(move |f: &mut fmt::Formatter<'_>| self.print(model, f))
    }

    fn print(&self, model: &M, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.print(model, f)?;
        if let Some(lasso) = &self.lasso {
            let first = self.path.steps.len();
            writeln!(f, "then for ever:")?;
            lasso.print_steps(model, first, f)?;
            writeln!(f, "which is the state after step {first}.")?;
        }
        Ok(())
    }
}

impl<M: Explorable> Path<M> {
    /// Returns the last state.
    pub fn end(&self) -> &M::State {
        self.steps.last().map_or(&self.start, |step| &step.state)
    }

    /// Returns the actions, in order.
    pub fn actions(&self) -> Vec<M::Action> {
        self.steps.iter().map(|step| step.action.clone()).collect()
    }

    /// Returns the path as numbered steps, for printing. Each step has the lines of
    /// [`Explorable::format_state`] that it changed.
    pub fn display<'a>(&'a self, model: &'a M) -> impl fmt::Display + 'a {
        Shown(move |f: &mut fmt::Formatter<'_>| self.print(model, f))
    }

    fn print(&self, model: &M, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>4}  start", 0)?;
        for line in model.format_state(&self.start).lines() {
            writeln!(f, "      {line}")?;
        }
        self.print_steps(model, 0, f)
    }

    /// Prints the steps, numbered from `before + 1`.
    fn print_steps(&self, model: &M, before: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous = model.format_state(&self.start);
        let mut from = &self.start;
        for (index, step) in self.steps.iter().enumerate() {
            let fault = if step.kind == StepKind::Fault { "  (fault)" } else { "" };
            writeln!(f, "{:>4}  {}{fault}", before + index + 1, model.tell_step(from, &step.action))?;
            let state = model.format_state(&step.state);
            for line in state.lines().filter(|line| !previous.lines().any(|old| old == *line)) {
                writeln!(f, "      {line}")?;
            }
            previous = state;
            from = &step.state;
        }
        Ok(())
    }
}

/// Prints with a closure.
struct Shown<F>(F);

impl<F: Fn(&mut fmt::Formatter<'_>) -> fmt::Result> fmt::Display for Shown<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.0)(f)
    }
}

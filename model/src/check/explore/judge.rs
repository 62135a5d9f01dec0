//! Turns a finished search into a report. It judges the bottom components, and finds the shortest
//! paths.

use std::collections::{HashMap, VecDeque};
use std::iter::successors;

use super::bottom::for_each_bottom;
use super::property::Test;
use super::report::{Bottoms, Counterexample, Finding, LargerBottom, Outcome, Path, PathStep, Report};
use super::search::{Search, is_finished};
use super::{Explorable, StepKind};

/// The results for the bottom components, with states as numbers.
#[derive(Default)]
struct Numbers {
    quiescent: usize,
    stuck: usize,
    nearest_stuck: Option<u32>,
    /// The nearest state and the size of each component that has several states.
    larger: Vec<(u32, usize)>,
    unjudged: usize,
    /// For each property, the nearest state of a bottom component that violates it, and the size of
    /// the component.
    bad: Vec<Option<(u32, usize)>>,
}

impl<M: Explorable> Search<'_, M> {
    pub(super) fn report(self) -> Report<M> {
        let bottoms = self.judge_bottoms();
        let findings = (0..self.properties.len())
            .map(|property| Finding {
                name: self.properties[property].name.clone(),
                outcome: self.outcome(property, bottoms.bad[property]),
            })
            .collect();
        let examples = bottoms.larger.len().min(self.explorer.larger_bottoms);
        Report {
            states: self.store.len(),
            generated: self.generated,
            depth: self.depth,
            complete_depth: self.complete_depth,
            findings,
            quiescent_not_bottom: self
                .quiescent_not_bottom
                .map(|(state, action)| self.path_through(state, action)),
            bottoms: Bottoms {
                quiescent: bottoms.quiescent,
                stuck: bottoms.stuck,
                nearest_stuck: bottoms.nearest_stuck.map(|number| self.path_to(number)),
                larger: bottoms.larger[..examples]
                    .iter()
                    .map(|&(number, size)| LargerBottom { size, path: self.path_to(number) })
                    .collect(),
                larger_left_out: bottoms.larger.len() - examples,
                unjudged: bottoms.unjudged,
            },
            bounds: self.bounds,
        }
    }

    pub(super) fn state(&self, number: u32) -> M::State {
        self.explorer.model.load(&self.parts, self.store.get(number))
    }

    /// Returns a state to which a fair step leads from this one.
    fn onward(&self, number: u32) -> Option<u32> {
        let expanded = number < self.expanded;
        expanded.then(|| self.onward.get(number).halves()[0])?.checked_sub(1)
    }

    /// Returns the other states to which fair steps lead from this one, in ascending order. They
    /// are not stored, so the steps are computed again.
    fn fair_targets(&self, number: u32, memory: &mut M::Memory) -> Vec<u32> {
        let mut targets = Vec::new();
        if self.onward(number).is_some() {
            let from = self.store.get(number);
            self.explorer.model.successors(&self.parts, memory, from, &mut |successor| {
                let fair = successor.taken.to.filter(|_| successor.taken.kind == StepKind::Fair);
                targets.extend(fair.and_then(|to| self.store.find(to)).filter(|&target| target != number));
            });
        }
        targets.sort_unstable();
        targets.dedup();
        targets
    }

    fn judge_bottoms(&self) -> Numbers {
        // The search has judged the components that are one state.
        let of_end = |property: usize| self.failures[property].filter(|_| self.is_of_ends(property));
        let bad = (0..self.failures.len()).map(|property| of_end(property).map(|failure| (failure.state, 1)));
        let mut found = Numbers { bad: bad.collect(), ..Numbers::default() };
        let mut memory = M::Memory::default();
        let onward = |number| self.onward(number);
        let targets = |number| self.fair_targets(number, &mut memory);
        for_each_bottom(self.store.len(), onward, targets, |members| {
            if members.iter().any(|&member| self.is_open(member)) {
                found.unjudged += 1;
                return;
            }
            if let [member] = *members {
                if self.explorer.model.is_quiescent(&self.state(member), false) {
                    found.quiescent += 1;
                } else {
                    found.stuck += 1;
                    found.nearest_stuck = Some(found.nearest_stuck.map_or(member, |old| old.min(member)));
                }
                return;
            }
            for &member in members {
                self.judge_in_larger(member, members.len(), &mut found.bad);
            }
            let nearest = members.iter().fold(u32::MAX, |nearest, &member| nearest.min(member));
            found.larger.push((nearest, members.len()));
        });
        found.larger.sort_unstable();
        found
    }

    /// Judges a state of a component that has several.
    fn judge_in_larger(&self, number: u32, size: usize, bad: &mut [Option<(u32, usize)>]) {
        let state = self.state(number);
        for (property, bad) in self.properties.iter().zip(bad) {
            if let Test::EventuallyAlways(test) = &property.test
                && bad.is_none_or(|(nearest, _)| number < nearest)
                && !test(self.explorer.model, &state)
            {
                *bad = Some((number, size));
            }
        }
    }

    /// Returns whether a property is judged only in bottom components.
    fn is_of_ends(&self, property: usize) -> bool {
        matches!(self.properties[property].test, Test::EventuallyAlways(_))
    }

    /// Returns whether some fair steps of the state may be unknown.
    fn is_open(&self, number: u32) -> bool {
        number >= self.expanded || self.open.binary_search(&number).is_ok()
    }

    fn outcome(&self, property: usize, bad_in_the_end: Option<(u32, usize)>) -> Outcome<M> {
        let at_the_end = self.is_of_ends(property);
        if let Some(failure) = self.failures[property].filter(|_| !at_the_end) {
            let path = match failure.action {
                None => self.path_to(failure.state),
                Some(action) => self.path_through(failure.state, action),
            };
            return Outcome::Violated(Counterexample { path, lasso: None });
        }
        match bad_in_the_end {
            None if at_the_end && !is_finished(&self.bounds) => Outcome::NotJudged,
            None => Outcome::Holds,
            Some((number, size)) => Outcome::Violated(Counterexample {
                path: self.path_to(number),
                lasso: (size > 1).then(|| self.cycle_through(number)),
            }),
        }
    }

    /// Returns a shortest path to a state.
    fn path_to(&self, number: u32) -> Path<M> {
        let parent = |number: &u32| self.parents.get(*number);
        let mut numbers: Vec<u32> = successors(Some(number), parent).collect();
        numbers.reverse();
        self.path_along(&numbers, false)
    }

    /// Returns a shortest path to a state, followed by the step whose action has this index.
    fn path_through(&self, number: u32, action: usize) -> Path<M> {
        let mut path = self.path_to(number);
        let mut actions = Vec::new();
        self.explorer.model.actions(path.end(), &mut actions);
        let action = actions.swap_remove(action);
        let taken = self.explorer.model.take(path.end(), &action);
        if let Some(state) = taken.to {
            path.steps.push(PathStep { action, kind: taken.kind, state });
        }
        path
    }

    /// Returns the path along these states. With `fair_only` it has only fair steps.
    fn path_along(&self, numbers: &[u32], fair_only: bool) -> Path<M> {
        let steps = numbers.windows(2).map(|pair| self.step_between(pair[0], pair[1], fair_only)).collect();
        Path { start: self.state(numbers[0]), steps }
    }

    /// Returns the first step that leads from one state to the other. The search has found such a
    /// step before. A model that does not offer it again breaks the contract of [`Explorable`].
    fn step_between(&self, from: u32, to: u32, fair_only: bool) -> PathStep<M> {
        let (from, to) = (self.state(from), self.state(to));
        let mut actions = Vec::new();
        self.explorer.model.actions(&from, &mut actions);
        for action in actions {
            let taken = self.explorer.model.take(&from, &action);
            if taken.to.as_ref() == Some(&to) && (taken.kind == StepKind::Fair || !fair_only) {
                return PathStep { action, kind: taken.kind, state: to };
            }
        }
        panic!("the model does not repeat its step from {from:?} to {to:?}");
    }

    /// Returns a shortest cycle of fair steps through a state of a bottom component that has
    /// several states.
    fn cycle_through(&self, number: u32) -> Path<M> {
        let mut memory = M::Memory::default();
        let mut reached_from = HashMap::new();
        let mut queue = VecDeque::from([number]);
        let mut last = number;
        'search: while let Some(from) = queue.pop_front() {
            for to in self.fair_targets(from, &mut memory) {
                if to == number {
                    last = from;
                    break 'search;
                }
                reached_from.entry(to).or_insert_with(|| {
                    queue.push_back(to);
                    from
                });
            }
        }
        let mut numbers = vec![number, last];
        while last != number {
            last = reached_from[&last];
            numbers.push(last);
        }
        numbers.reverse();
        self.path_along(&numbers, true)
    }
}

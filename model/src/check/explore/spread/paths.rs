//! Makes the report of a shared search. The processes find each path together, from its end to its
//! start, and each of them gets all of its states.

use std::collections::{HashMap, VecDeque};
use std::io;

use super::Travels;
use super::bottoms::Larger;
use super::levels::Ending;
use super::share::{CHUNK, Origin, Place, Share};
use crate::check::explore::expand::Context;
use crate::check::explore::{
    Bottoms, Counterexample, Finding, LargerBottom, Outcome, Pair, Path, PathStep, Report, StepKind, Test,
};

fn not_repeated() -> io::Error {
    io::Error::other("the model does not repeat a step that the search has taken")
}

impl<M: Travels> Share<'_, M> {
    pub(super) fn report(&mut self, ending: &Ending, larger: &Larger) -> io::Result<Report<M>> {
        let found = &ending.total.found;
        let mut findings = Vec::new();
        for (index, &failure) in found.failures.iter().enumerate() {
            let in_larger = larger.bad.get(index).copied().flatten();
            let outcome = match (failure.into_iter().chain(in_larger).min(), &self.properties[index].test) {
                (None, Test::EventuallyAlways(_)) if ending.bound.is_some() => Outcome::NotJudged,
                (None, _) => Outcome::Holds,
                (Some(place), Test::EachStep(_)) => Outcome::Violated(Counterexample {
                    path: self.path_through(place, Some(index))?,
                    lasso: None,
                }),
                (Some(place), _) => {
                    let states = self.states_to(place)?;
                    let cycle = states.last().filter(|_| Some(place) == in_larger);
                    let lasso = cycle.map(|&state| self.cycle_through(state)).transpose()?;
                    Outcome::Violated(Counterexample { path: self.path_along(&states, false)?, lasso })
                }
            };
            findings.push(Finding { name: self.properties[index].name().into(), outcome });
        }
        let mut examples = Vec::new();
        for &(place, size) in larger.all.iter().take(self.explorer.larger_bottoms) {
            examples.push(LargerBottom { size, path: self.path_to(place)? });
        }
        // A report has static names. These few bytes are never freed.
        let bounds = found.bounds.iter().map(|name| &*name.clone().leak());
        Ok(Report {
            states: ending.total.states,
            generated: found.generated,
            depth: ending.depth,
            complete_depth: ending.complete_depth,
            bounds: bounds.chain(ending.bound).collect(),
            findings,
            quiescent_not_bottom: found
                .quiescent_not_bottom
                .map(|at| self.path_through(at, None))
                .transpose()?,
            bottoms: Bottoms {
                quiescent: found.quiescent,
                stuck: found.stuck,
                nearest_stuck: found.nearest_stuck.map(|place| self.path_to(place)).transpose()?,
                larger_left_out: larger.all.len() - examples.len(),
                larger: examples,
                unjudged: found.unjudged + larger.unjudged + ending.total.frontier,
            },
        })
    }

    /// Returns the states of a shortest path.
    fn states_to(&mut self, end: Place) -> io::Result<Vec<Pair>> {
        let mut states = Vec::new();
        // The next state of the path, if this process owns it.
        let mut own = (end.process == self.post.process).then_some(end.number);
        for level in (1..=end.level).rev() {
            let to_all = own.map(|number| self.store.get(number)).into_iter().cycle();
            let arrived = self.trade((0..self.post.processes).zip(to_all))?.concat();
            let [state] = arrived[..] else { return Err(not_repeated()) };
            states.push(state);
            if level > 1 {
                let origin = own.and_then(|number| {
                    self.origins[..self.origins.partition_point(|origin| origin.first <= number)]
                        .last()
                        .copied()
                });
                let origin =
                    self.post.gather(&origin)?.into_iter().flatten().next().ok_or_else(not_repeated)?;
                let is_here = usize::from(origin.process) == self.post.process;
                own = is_here.then(|| self.parent(state, origin)).transpose()?;
            }
        }
        states.reverse();
        Ok(states)
    }

    /// Returns the first state of a chunk that has a step to this one.
    fn parent(&mut self, state: Pair, origin: Origin) -> io::Result<u32> {
        let mut chunk = (origin.chunk..self.store.len() as u32).take(CHUNK);
        let leads_there = |&number: &u32| {
            let mut is_found = false;
            self.model.successors(&self.parts, &mut self.memories[0], self.store.get(number), &mut |step| {
                is_found |= step.taken.to == Some(state);
            });
            is_found
        };
        chunk.find(leads_there).ok_or_else(not_repeated)
    }

    fn path_to(&mut self, end: Place) -> io::Result<Path<M>> {
        let states = self.states_to(end)?;
        self.path_along(&states, false)
    }

    /// Returns a shortest path to a state, followed by its first step that violates a property.
    /// Without a property it is the first fair step that leaves a quiescent state. The step is found
    /// again here, because its position may differ between the representatives of a state.
    fn path_through(&mut self, end: Place, property: Option<usize>) -> io::Result<Path<M>> {
        let mut path = self.path_to(end)?;
        let pending: Vec<bool> = (0..self.properties.len()).map(|index| Some(index) == property).collect();
        let context = Context {
            model: self.model,
            properties: &self.properties,
            pending: &pending,
            parts: &self.parts,
        };
        let result = context.expand(&[(0, self.model.store(&self.parts, path.end()))], &mut self.memories[0]);
        let index = match property {
            Some(_) => result.failures.first().and_then(|failure| failure.action),
            None => result.quiescent_not_bottom.map(|(_, action)| action),
        };
        let step = index.and_then(|index| self.steps_of(path.end()).nth(index)?);
        path.steps.push(step.ok_or_else(not_repeated)?);
        Ok(path)
    }

    /// Returns the step for each action of a state, or `None` if it leads nowhere.
    fn steps_of(&self, from: &M::State) -> impl Iterator<Item = Option<PathStep<M>>> {
        let mut actions = Vec::new();
        self.model.actions(from, &mut actions);
        actions.into_iter().map(move |action| {
            let taken = self.model.take(from, &action);
            Some(PathStep { action, kind: taken.kind, state: taken.to? })
        })
    }

    /// Returns the path along these states. With `fair_only` it has only fair steps.
    fn path_along(&self, states: &[Pair], fair_only: bool) -> io::Result<Path<M>> {
        let mut states = states.iter().map(|&state| self.model.load(&self.parts, state));
        let mut path = Path { start: states.next().ok_or_else(not_repeated)?, steps: Vec::new() };
        for to in states {
            let fits = |step: &PathStep<M>| step.state == to && (step.kind == StepKind::Fair || !fair_only);
            let step = self.steps_of(path.end()).flatten().find(fits);
            path.steps.push(step.ok_or_else(not_repeated)?);
        }
        Ok(path)
    }

    /// Returns a shortest cycle of fair steps through a state of a larger bottom component.
    fn cycle_through(&mut self, start: Pair) -> io::Result<Path<M>> {
        let (mut reached_from, mut queue, mut targets) =
            (HashMap::new(), VecDeque::from([start]), Vec::new());
        while !reached_from.contains_key(&start) {
            let from = queue.pop_front().ok_or_else(not_repeated)?;
            self.fair_targets(from, &mut targets);
            for &to in &targets {
                reached_from.entry(to).or_insert_with(|| {
                    queue.push_back(to);
                    from
                });
            }
        }
        let (mut states, mut last) = (vec![start], reached_from[&start]);
        while last != start {
            states.push(last);
            last = reached_from[&last];
        }
        states.push(start);
        states.reverse();
        self.path_along(&states, true)
    }
}

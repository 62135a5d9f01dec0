//! Finds the paths of a report. Processes find each path together, from its end to its start, and each of
//! them gets all of its states.

use std::collections::{HashMap, VecDeque};
use std::io;

use super::expand::Context;
use super::found::Place;
use super::search::Search;
use super::spread::CHUNK;
use super::{Explorable, Pair, Path, PathStep, StepKind};
use crate::compact::sort_by_key;

fn not_repeated() -> io::Error {
    io::Error::other("the model does not repeat a step that the search has taken")
}

impl<M: Explorable> Search<'_, M> {
    /// Returns the states of a shortest path.
    fn states_to(&mut self, end: Place) -> io::Result<Vec<Pair>> {
        let mut states = Vec::new();
        // The next state of the path, if this process owns it.
        let mut next = (end.process == self.process).then_some(end.number);
        loop {
            let (mut own, mut origin) = (Vec::new(), None);
            while let Some(number) = next {
                own.push(self.store.get(number));
                let behind = self.origins.partition_point(|it| it.states.end <= number);
                origin = self.origins.get(behind).filter(|it| it.states.contains(&number)).cloned();
                next = self.parents.get(number).filter(|_| origin.is_none());
            }
            states.extend(self.trade(vec![own; self.processes])?.concat());
            let Some(origin) = self.gather(origin)?.into_iter().flatten().next() else { break };
            if usize::from(origin.process) == self.process {
                next = Some(
                    states
                        .last()
                        .and_then(|&state| self.parent(state, origin.chunk))
                        .ok_or_else(not_repeated)?,
                );
            }
        }
        states.reverse();
        Ok(states)
    }

    /// Returns the first state of a chunk that has a step to this one.
    fn parent(&mut self, state: Pair, chunk: u32) -> Option<u32> {
        (chunk..self.expanded).take(CHUNK).find(|&number| {
            let (from, mut is_found) = (self.store.get(number), false);
            self.explorer.model.successors(&self.parts, &mut self.memories[0], from, &mut |step| {
                is_found |= step.taken.to == Some(state);
            });
            is_found
        })
    }

    pub(super) fn path_to(&mut self, end: Place) -> io::Result<Path<M>> {
        let states = self.states_to(end)?;
        self.path_along(&states, false)
    }

    /// Returns a shortest path to a state, followed by its first step that violates a property.
    /// Without a property it is the first fair step that leaves a quiescent state. The step is found
    /// again here, because its position may differ between the representatives of a state.
    pub(super) fn path_through(&mut self, end: Place, property: Option<usize>) -> io::Result<Path<M>> {
        let mut path = self.path_to(end)?;
        let pending: Vec<bool> = (0..self.properties.len()).map(|index| Some(index) == property).collect();
        let context = Context {
            model: self.explorer.model,
            properties: &self.properties,
            pending: &pending,
            parts: &self.parts,
        };
        let result =
            context.expand(&[(0, self.explorer.model.store(&self.parts, path.end()))], &mut self.memories[0]);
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
        self.explorer.model.actions(from, &mut actions);
        actions.into_iter().map(move |action| {
            let taken = self.explorer.model.take(from, &action);
            Some(PathStep { action, kind: taken.kind, state: taken.to? })
        })
    }

    /// Returns the path along these states. With `fair_only` it has only fair steps.
    fn path_along(&self, states: &[Pair], fair_only: bool) -> io::Result<Path<M>> {
        let mut states = states.iter().map(|&state| self.explorer.model.load(&self.parts, state));
        let mut path = Path { start: states.next().ok_or_else(not_repeated)?, steps: Vec::new() };
        for to in states {
            let fits = |step: &PathStep<M>| step.state == to && (step.kind == StepKind::Fair || !fair_only);
            let step = self.steps_of(path.end()).flatten().find(fits);
            path.steps.push(step.ok_or_else(not_repeated)?);
        }
        Ok(path)
    }

    /// Returns a shortest cycle of fair steps through a state of a larger bottom component.
    pub(super) fn cycle_through(&self, start: &M::State) -> io::Result<Path<M>> {
        let (start, mut memory) = (self.explorer.model.store(&self.parts, start), M::Memory::default());
        let (mut reached_from, mut queue, mut targets) =
            (HashMap::new(), VecDeque::from([start]), Vec::new());
        while !reached_from.contains_key(&start) {
            let from = queue.pop_front().ok_or_else(not_repeated)?;
            self.fair_targets(from, &mut memory, &mut targets);
            // Of equally short cycles, one process shows that with the nearest states.
            if self.peers.is_none() {
                sort_by_key(&mut targets, |&to| self.store.find(to));
            }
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

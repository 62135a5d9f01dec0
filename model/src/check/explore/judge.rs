//! Turns a search into a report. It judges the bottom components.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use super::bottom::for_each_bottom;
use super::found::{Place, keep_nearest};
use super::property::Test;
use super::report::{Bottoms, Counterexample, Finding, LargerBottom, Outcome, Report};
use super::search::{STATES, STOPPED, Search, Stop, is_finished};
use super::{Explorable, Pair, StepKind};

/// The results for the bottom components, of one process or of all.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Ends {
    quiescent: usize,
    stuck: usize,
    nearest_stuck: Option<Place>,
    /// The nearest state and the size of each component that has several states.
    larger: Vec<(Place, usize)>,
    pub(super) unjudged: usize,
    /// For each property, the nearest state of a larger component that violates it.
    bad: Vec<Option<Place>>,
}

impl Ends {
    fn add(mut self, other: Self) -> Self {
        self.quiescent += other.quiescent;
        self.stuck += other.stuck;
        keep_nearest(&mut self.nearest_stuck, other.nearest_stuck);
        self.larger.extend(other.larger);
        self.unjudged += other.unjudged;
        self.bad.iter_mut().zip(other.bad).for_each(|(own, other)| keep_nearest(own, other));
        self
    }
}

impl<M: Explorable> Search<'_, M> {
    pub(super) fn report(&mut self, resumed_at: Option<usize>) -> io::Result<Report<M>> {
        let (ends, bounds) = (self.judge_bottoms()?, self.bounds());
        let (mut findings, mut larger) = (Vec::new(), Vec::new());
        for (index, &in_larger) in ends.bad.iter().enumerate() {
            let outcome = self.outcome(index, in_larger, is_finished(&bounds))?;
            findings.push(Finding { name: self.properties[index].name.clone(), outcome });
        }
        for &(place, size) in ends.larger.iter().take(self.explorer.larger_bottoms) {
            larger.push(LargerBottom { size, path: self.path_to(place)? });
        }
        if let Some(mut visit) = self.explorer.visitor.take() {
            (0..self.store.len() as u32).for_each(|number| visit(&self.state(number)));
        }
        let not_bottom = self.total.found.quiescent_not_bottom;
        Ok(Report {
            states: self.total.states,
            generated: self.total.found.generated,
            depth: self.level_ends.len(),
            complete_depth: self.complete_depth,
            bounds,
            findings,
            quiescent_not_bottom: not_bottom.map(|place| self.path_through(place, None)).transpose()?,
            bottoms: Bottoms {
                quiescent: ends.quiescent,
                stuck: ends.stuck,
                nearest_stuck: ends.nearest_stuck.map(|place| self.path_to(place)).transpose()?,
                larger_left_out: ends.larger.len() - larger.len(),
                larger,
                unjudged: ends.unjudged,
            },
            shortage: self.stopped.as_ref().and_then(|(_, why)| why.shortage()),
            // This is the last round of the processes, so it comes after all paths.
            division: self.division(resumed_at)?,
            reduction: None,
        })
    }

    fn bounds(&self) -> BTreeSet<&'static str> {
        let of_model = self.total.found.bounds.iter().map(|name| match name {
            Cow::Borrowed(name) => *name,
            // A report has static names. These few bytes are never freed.
            Cow::Owned(name) => name.clone().leak(),
        });
        let stopped =
            self.stopped.as_ref().map(|(_, why)| if *why == Stop::States { STATES } else { STOPPED });
        of_model.chain(stopped).chain(self.total.is_full.then_some(STATES)).collect()
    }

    fn outcome(
        &mut self,
        index: usize,
        in_larger: Option<Place>,
        is_finished: bool,
    ) -> io::Result<Outcome<M>> {
        let failure = self.total.found.failures[index].map(|(place, _)| place);
        let nearest = failure.into_iter().chain(in_larger).min();
        let path = match (nearest, &self.properties[index].test) {
            (None, Test::EventuallyAlways(_)) if !is_finished => return Ok(Outcome::NotJudged),
            (None, _) => return Ok(Outcome::Holds),
            (Some(place), Test::EachStep(_)) => self.path_through(place, Some(index))?,
            (Some(place), _) => self.path_to(place)?,
        };
        let lasso = (nearest == in_larger).then(|| self.cycle_through(path.end())).transpose()?;
        Ok(Outcome::Violated(Counterexample { path, lasso }))
    }

    pub(super) fn state(&self, number: u32) -> M::State {
        self.explorer.model.load(&self.parts, self.store.get(number))
    }

    /// Returns the process and the number of another state to which a fair step leads from this one.
    #[inline]
    pub(super) fn onward(&self, number: u32) -> Option<(usize, u32)> {
        let [to, process] = (number < self.expanded).then(|| self.onward.get(number).halves())?;
        Some((process as usize, to.checked_sub(1)?))
    }

    /// Sets `targets` to the other states to which fair steps lead from this one. They are not stored, so
    /// the steps are computed again. Returns whether a fair step has reached a capacity.
    pub(super) fn fair_targets(&self, from: Pair, memory: &mut M::Memory, targets: &mut Vec<Pair>) -> bool {
        if M::memory_bytes(memory) > self.cache_budget() {
            M::forget(memory);
        }
        let mut is_open = false;
        targets.clear();
        self.explorer.model.successors(&self.parts, memory, from, &mut |step| {
            if step.taken.kind == StepKind::Fair {
                is_open |= step.taken.cut_off.is_some();
                targets.extend(step.taken.to.filter(|&to| to != from));
            }
        });
        is_open
    }

    fn judge_bottoms(&mut self) -> io::Result<Ends> {
        let mut ends = Ends { bad: vec![None; self.properties.len()], ..Ends::default() };
        self.memories.truncate(1);
        if self.peers.is_some() {
            let single = (0..self.store.len() as u32).filter(|&number| self.onward(number).is_none());
            single.for_each(|number| self.judge_bottom(&[number], &mut ends));
            if is_finished(&self.bounds()) {
                self.judge_shared_bottoms(&mut ends)?;
            }
        } else {
            let (mut memory, mut states) = (std::mem::take(&mut self.memories[0]), Vec::new());
            let targets = |number| {
                self.fair_targets(self.store.get(number), &mut memory, &mut states);
                let mut targets: Vec<u32> = states.iter().filter_map(|&to| self.store.find(to)).collect();
                targets.sort_unstable();
                targets.dedup();
                targets
            };
            let onward = |number| self.onward(number).map(|(_, to)| to);
            for_each_bottom(self.store.len(), onward, targets, |members| {
                self.judge_bottom(members, &mut ends)
            });
        }
        let mut ends = self.gather(ends)?.into_iter().reduce(Ends::add).unwrap_or_default();
        ends.larger.sort_unstable();
        Ok(ends)
    }

    /// Judges a component of this process's states. The properties of a single state were judged when it
    /// was expanded.
    fn judge_bottom(&self, members: &[u32], ends: &mut Ends) {
        let is_open = |number: &u32| *number >= self.expanded || self.open.binary_search(number).is_ok();
        match *members {
            _ if members.iter().any(is_open) => ends.unjudged += 1,
            [member] if self.explorer.model.is_quiescent(&self.state(member), false) => ends.quiescent += 1,
            [member] => {
                ends.stuck += 1;
                keep_nearest(&mut ends.nearest_stuck, Some(self.place(member)));
            }
            _ => self.judge_larger(members.iter().map(|&it| (self.store.get(it), self.place(it))), ends),
        }
    }

    /// Judges a component that has several states.
    pub(super) fn judge_larger(&self, members: impl Iterator<Item = (Pair, Place)>, ends: &mut Ends) {
        let (model, mut nearest, mut size) = (self.explorer.model, None, 0);
        for (member, place) in members {
            keep_nearest(&mut nearest, Some(place));
            size += 1;
            let state = model.load(&self.parts, member);
            for (property, bad) in self.properties.iter().zip(&mut ends.bad) {
                if let Test::EventuallyAlways(test) = &property.test
                    && bad.is_none_or(|nearest| place < nearest)
                    && !test(model, &state)
                {
                    *bad = Some(place);
                }
            }
        }
        ends.larger.extend(nearest.map(|place| (place, size)));
    }
}

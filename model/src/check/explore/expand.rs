//! Expands states. This part of the search only reads shared data, so several threads can run it.

use std::collections::BTreeSet;
use std::ops::Range;

use super::parts::{Pair, Parts};
use super::property::{Property, StepTest, Test};
use super::{Explorable, StepKind, Successor};

/// The data that an expansion reads.
pub(super) struct Context<'a, M: Explorable> {
    pub(super) model: &'a M,
    pub(super) properties: &'a [Property<M>],
    /// For each property, whether it is still to be judged.
    pub(super) pending: &'a [bool],
    pub(super) parts: &'a Parts,
}

/// The result of expanding some states.
#[derive(Default)]
pub(super) struct Expanded {
    /// For each state, its part of `targets`.
    pub(super) places: Vec<Range<usize>>,
    /// The other states to which steps lead.
    pub(super) targets: Vec<Pair>,
    /// For each target, whether the step to it is fair.
    pub(super) fair: Vec<bool>,
    /// The number of steps within the boundary.
    pub(super) generated: u64,
    /// The first failure of each property, in no special order.
    pub(super) failures: Vec<Failure>,
    /// The names of the capacities that were reached.
    pub(super) bounds: BTreeSet<&'static str>,
    /// States with a fair step that reached a capacity.
    pub(super) open: Vec<u32>,
    /// The first quiescent state that has a fair step to another state, and the index of the step's
    /// action.
    pub(super) quiescent_not_bottom: Option<(u32, usize)>,
}

/// A property that does not hold in `state`, or for the step from `state` whose action has this
/// index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Failure {
    pub(super) property: usize,
    pub(super) state: u32,
    pub(super) action: Option<usize>,
}

/// A step that may violate a property of steps.
struct Suspect<M: Explorable> {
    from: (u32, Pair),
    /// The position of the step among the steps of its state.
    index: usize,
    action: M::Action,
    to: Pair,
    /// The properties that the step may violate, as bits.
    of: u8,
}

/// Stores a state, and checks that it can be loaded again. A model whose encoding loses something
/// would merge different states.
pub(super) fn store_exactly<M: Explorable>(model: &M, parts: &Parts, state: &M::State) -> Pair {
    let pair = model.store(parts, state);
    let loaded = model.load(parts, pair);
    assert!(loaded == *state, "encoding lost something: {state:?} came back as {loaded:?}");
    pair
}

impl<M: Explorable> Context<'_, M> {
    /// Expands states, which are given with their numbers in ascending order.
    pub(super) fn expand(&self, states: &[(u32, Pair)], memory: &mut M::Memory) -> Expanded {
        let mut out = Expanded { places: vec![0..0; states.len()], ..Expanded::default() };
        let mut pending = self.pending.to_vec();
        self.judge_each_state(states, &mut pending, &mut out);
        // States that share a part are expanded one after the other. What the model remembers of
        // that part is then still in the processor's cache.
        let mut order: Vec<(u64, usize)> =
            states.iter().enumerate().map(|(at, (_, state))| (state.by_first(), at)).collect();
        order.sort_unstable_by_key(|&(state, _)| state);
        let (mut suspects, mut ends) = (Vec::new(), Vec::new());
        let wanted = self.judged_of_steps(&pending);
        for (_, at) in order {
            let start = out.targets.len();
            let is_end = self.take_steps(states[at], memory, wanted, &mut suspects, &mut out);
            ends.extend(is_end.then_some(at));
            out.places[at] = start..out.targets.len();
        }
        out.targets.shrink_to_fit();
        suspects.sort_unstable_by_key(|suspect: &Suspect<M>| (suspect.from.0, suspect.index));
        self.judge_steps(&suspects, &mut pending, &mut out);
        ends.sort_unstable();
        for at in ends {
            self.judge_state(states[at], true, &mut pending, &mut out);
        }
        out
    }

    fn load(&self, state: Pair) -> M::State {
        self.model.load(self.parts, state)
    }

    /// Judges states by the properties of all states, in the order of their numbers.
    fn judge_each_state(&self, states: &[(u32, Pair)], pending: &mut [bool], out: &mut Expanded) {
        let open = self.properties.iter().zip(self.pending).filter(|(_, is_pending)| **is_pending);
        let always = open.filter(|(property, _)| matches!(property.test, Test::Always(_)));
        let Some(reads_second_part) = always.map(|(property, _)| property.reads_second_part).max() else {
            return;
        };
        // A cache of the first parts that were judged. A collision only repeats a judgement.
        let mut judged = vec![None; states.len()];
        for &state in states {
            let [first, _] = state.1.halves();
            if reads_second_part || judged[first as usize % states.len()].replace(first) != Some(first) {
                self.judge_state(state, false, pending, out);
            }
        }
    }

    /// Judges a state by the properties of all states, or by those of states at which a run ends.
    fn judge_state(
        &self,
        (number, state): (u32, Pair),
        is_end: bool,
        pending: &mut [bool],
        out: &mut Expanded,
    ) {
        let mut loaded = None;
        for (index, property) in self.properties.iter().enumerate() {
            let test = match &property.test {
                Test::Always(test) if !is_end => test,
                Test::EventuallyAlways(test) if is_end => test,
                _ => continue,
            };
            if pending[index] && !test(self.model, loaded.get_or_insert_with(|| self.load(state))) {
                pending[index] = false;
                out.failures.push(Failure { property: index, state: number, action: None });
            }
        }
    }

    /// Takes all steps of a state. Returns whether a run may end there: no fair step leads to
    /// another state, and none reached a capacity. Such a state is a bottom component by itself.
    /// `wanted` has the bits of [`Successor::suspect`] that are still to be judged.
    fn take_steps(
        &self,
        (number, from): (u32, Pair),
        memory: &mut M::Memory,
        wanted: u8,
        suspects: &mut Vec<Suspect<M>>,
        out: &mut Expanded,
    ) -> bool {
        let mut fair_way_out = None;
        let (mut index, mut open) = (0, false);
        self.model.successors(self.parts, memory, from, &mut |successor| {
            let Successor { action, taken, times, suspect } = successor;
            let fair = taken.kind == StepKind::Fair;
            if let Some(bound) = taken.cut_off {
                out.bounds.insert(bound);
                open |= fair;
            }
            if let Some(to) = taken.to {
                out.generated += u64::from(times);
                if suspect & wanted != 0 {
                    suspects.push(Suspect { from: (number, from), index, action, to, of: suspect });
                }
                if to != from {
                    out.targets.push(to);
                    out.fair.push(fair);
                    if fair && fair_way_out.is_none() {
                        fair_way_out = Some(index);
                    }
                }
            }
            index += 1;
        });
        if open {
            out.open.push(number);
        }
        if let Some(action) = fair_way_out
            && !M::RESTS_WITHOUT_STEPS
            && out.quiescent_not_bottom.is_none_or(|(first, _)| number < first)
            && self.model.is_quiescent(&self.load(from), true)
        {
            out.quiescent_not_bottom = Some((number, action));
        }
        fair_way_out.is_none() && !open
    }

    /// Returns the bits that the remaining properties of steps have to judge.
    fn judged_of_steps(&self, pending: &[bool]) -> u8 {
        let all = self.properties.iter().zip(pending);
        let of_steps =
            all.filter(|(property, pending)| **pending && matches!(property.test, Test::EachStep(_)));
        of_steps.fold(0, |bits, (property, _)| bits | property.judges)
    }

    /// Judges the steps that may violate a property, in the order of their states.
    fn judge_steps(&self, suspects: &[Suspect<M>], pending: &mut [bool], out: &mut Expanded) {
        for of_state in suspects.chunk_by(|a, b| a.from == b.from) {
            let mut from = None;
            for suspect in of_state {
                let mut to = None;
                for (property_index, property) in self.properties.iter().enumerate() {
                    if !pending[property_index] || property.judges & suspect.of == 0 {
                        continue;
                    }
                    let Test::EachStep(test) = &property.test else { continue };
                    let from = from.get_or_insert_with(|| self.load(suspect.from.1));
                    let to = to.get_or_insert_with(|| self.load(suspect.to));
                    if !test(self.model, from, &suspect.action, to) {
                        pending[property_index] = false;
                        let action = self.first_failing(from, test).or(Some(suspect.index));
                        out.failures.push(Failure {
                            property: property_index,
                            state: suspect.from.0,
                            action,
                        });
                    }
                }
            }
        }
    }

    /// Returns the index of the first step of a state that violates a property.
    fn first_failing(&self, from: &M::State, test: &StepTest<M>) -> Option<usize> {
        let (mut index, mut found) = (0, None);
        self.model.for_each_step(from, &mut |action, taken| {
            if found.is_none() && taken.to.is_some_and(|to| !test(self.model, from, &action, to)) {
                found = Some(index);
            }
            index += 1;
        });
        found
    }
}

//! The properties of a world in the form that Stateright's checkers take.
//!
//! Stateright judges only states, and its `eventually` is wrong on cycles. So each property becomes
//! an `always` of states:
//! - A property of steps holds in a state if it holds for every step from there.
//! - A property at rest holds in a state that is in no bottom component of the fair graph.
//! - [`COMPLETE`] holds in a state if no bound cuts off a step from there.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, OnceLock, PoisonError};

use stateright::{Expectation, Model};

use crate::check::explore::{Property, StepKind, Test};
use crate::check::world::{World, WorldState};

/// The name of the Stateright property that a world violates if one of its bounds cuts a run off.
/// Without it, such a search would look like a proof.
pub const COMPLETE: &str = "no bound cuts a run off";

/// What a world keeps for Stateright's checkers.
#[derive(Default)]
pub(in crate::check::world) struct ForStateright {
    properties: OnceLock<Vec<(&'static str, Property<World>)>>,
    /// The fingerprints of states that are known to be in no bottom component that is judged.
    transient: Mutex<HashSet<u64>>,
    fingerprints: RandomState,
}

/// A model whose states are those of a world.
pub(in crate::check::world) trait OfWorld: Model {
    fn parts<'a>(&'a self, state: &'a Self::State) -> (&'a World, &'a WorldState);
}

impl OfWorld for World {
    fn parts<'a>(&'a self, state: &'a WorldState) -> (&'a World, &'a WorldState) {
        (self, state)
    }
}

/// The name under which all properties are reported that come after the first [`NAMED`].
const FURTHER: &str = "further properties";
const NAMED: usize = 48;

/// Returns the properties of a world for Stateright.
pub(in crate::check::world) fn properties<M: OfWorld>(world: &World) -> Vec<stateright::Property<M>> {
    // A condition of Stateright is a plain function, so there is one for each position.
    macro_rules! by_position {
        ($($position:literal)*) => {
            [$(|model, state| condition(model.parts(state), $position)),*]
        };
    }
    type Condition<M> = fn(&M, &<M as Model>::State) -> bool;
    let conditions: [Condition<M>; NAMED] = by_position!(
        0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23
        24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47
    );
    let listed = world.listed_for_stateright();
    let named = listed.iter().zip(conditions).map(|(&(name, _), condition)| {
        let is_example = world.asks_for_example(name);
        let expectation = if is_example { Expectation::Sometimes } else { Expectation::Always };
        stateright::Property { expectation, name, condition }
    });
    let mut all: Vec<stateright::Property<M>> = named.collect();
    if listed.len() > NAMED {
        all.push(stateright::Property::always(FURTHER, |model: &M, state| {
            let (world, s) = model.parts(state);
            let mut further = world.listed_for_stateright()[NAMED..].iter();
            further.all(|(name, property)| world.asks_for_example(name) || world.holds_in(property, s))
        }));
    }
    all.push(stateright::Property::always(COMPLETE, |model: &M, state| {
        let (world, s) = model.parts(state);
        world.expand(s).iter().all(|(_, taken)| taken.cut_off.is_none())
    }));
    all
}

/// Returns whether the property at a position holds, or whether the example that it asks for is found.
fn condition((world, s): (&World, &WorldState), position: usize) -> bool {
    let (name, property) = &world.listed_for_stateright()[position];
    world.holds_in(property, s) != world.asks_for_example(name)
}

/// Returns a name that lives as long as the process, as Stateright needs it. Each name is stored once.
fn for_good(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let name = names.get(name).copied().unwrap_or_else(|| String::from(name).leak());
    names.insert(name);
    name
}

impl World {
    fn listed_for_stateright(&self) -> &[(&'static str, Property<Self>)] {
        let listed = || self.all_properties().into_iter().map(|p| (for_good(p.name()), p)).collect();
        self.for_stateright.properties.get_or_init(listed)
    }

    fn holds_in(&self, property: &Property<Self>, s: &WorldState) -> bool {
        match &property.test {
            Test::Always(test) => test(self, s),
            Test::EachStep(test) => {
                let steps = self.expand(s);
                steps.iter().all(|(step, taken)| taken.to.as_ref().is_none_or(|to| test(self, s, step, to)))
            }
            Test::EventuallyAlways(test) => test(self, s) || !self.is_in_bottom(s),
        }
    }

    /// Returns the other states to which fair steps lead, or `None` if a bound cuts off such a step.
    fn fair_targets(&self, s: &WorldState) -> Option<Vec<WorldState>> {
        let steps = self.expand(s);
        let fair = || steps.iter().map(|(_, taken)| taken).filter(|taken| taken.kind == StepKind::Fair);
        let targets = fair().filter_map(|taken| taken.to.clone()).filter(|to| to != s);
        fair().all(|taken| taken.cut_off.is_none()).then(|| targets.collect())
    }

    /// Returns whether fair steps lead back to a state from wherever they lead. Nearly always a few
    /// steps end in a state at rest, or in one from which they are known to end so.
    fn is_in_bottom(&self, start: &WorldState) -> bool {
        let ForStateright { transient, fingerprints, .. } = &self.for_stateright;
        let transient = || transient.lock().unwrap_or_else(PoisonError::into_inner);
        let mut numbers = HashMap::from([(start.clone(), 0)]);
        // For each state that was found: its fingerprint, and the states with a step to it.
        let mut found: Vec<(u64, Vec<usize>)> = vec![(fingerprints.hash_one(start), Vec::new())];
        let mut open = vec![(0, start.clone())];
        while let Some((number, state)) = open.pop() {
            let is_known = transient().contains(&found[number].0);
            let targets = if is_known { None } else { self.fair_targets(&state) };
            let Some(targets) = targets.filter(|targets| number == 0 || !targets.is_empty()) else {
                let mut later = number;
                while later != 0 {
                    later = found[later].1[0];
                    transient().insert(found[later].0);
                }
                return false;
            };
            for target in targets {
                let to = *numbers.entry(target).or_insert_with_key(|target| {
                    open.push((found.len(), target.clone()));
                    found.push((fingerprints.hash_one(target), Vec::new()));
                    found.len() - 1
                });
                found[to].1.push(number);
            }
        }
        let (mut lead_back, mut open) = (HashSet::from([0]), vec![0]);
        while let Some(number) = open.pop() {
            open.extend(found[number].1.iter().filter(|&&from| lead_back.insert(from)));
        }
        lead_back.len() == found.len()
    }
}

//! Remembers the states in which walks have met something new, so that later walks can begin there.
//!
//! A loss often needs several unlikely events in a row, such as a crash within a pause and then a write.
//! From a landmark a walk has to hit only the next one.

use std::collections::HashMap;

use super::order::digest;
use crate::check::environment::methods::*;
use crate::check::explore::{Path, PathStep};
use crate::check::random::Random;
use crate::check::world::{World, WorldState};
use crate::types::slot::Slot;

/// One in this number of walks begins at the start of the world.
const FROM_START: u64 = 6;
/// Another walk begins at the least visited of this number of random landmarks.
const CANDIDATES: usize = 3;

/// The way to a state: the position of an initial state, and a digest of each step.
#[derive(Clone)]
pub(super) struct Trail {
    start: usize,
    steps: Vec<u64>,
}

impl Trail {
    pub(super) fn len(&self) -> usize {
        self.steps.len()
    }

    /// Finds the steps again among all steps of their states.
    pub(super) fn to_path(&self, world: &World) -> Option<Path<World>> {
        let mut path = Path { start: world.initial[self.start].clone(), steps: Vec::new() };
        for &wanted in &self.steps {
            let all = world.expand(path.end());
            let mut steps = all.iter().filter_map(|(action, it)| {
                Some(PathStep { action: *action, kind: it.kind, state: it.to.clone()? })
            });
            path.steps.push(steps.find(|step| digest_of(step) == wanted)?);
        }
        Some(path)
    }

    /// Returns the trail of a path from an initial state.
    pub(super) fn of(world: &World, path: &Path<World>) -> Self {
        let start = world.initial.iter().position(|it| *it == path.start).unwrap_or_default();
        Self { start, steps: path.steps.iter().map(digest_of).collect() }
    }
}

fn digest_of(step: &PathStep<World>) -> u64 {
    digest((step.action.what, step.action.wrong, step.kind, &step.state))
}

/// The nearest known state with some feature.
struct Landmark {
    trail: Trail,
    state: WorldState,
    visits: usize,
}

/// What a feature describes. Each aspect gets the same share of the walks, however many features it has.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Aspect {
    /// Which nodes claim and serve, and how far scripts and faults have come.
    Service,
    /// Where the copies of the keys are.
    Copies,
    /// Both together, with the roles and pauses of the nodes.
    Whole,
    /// What one node believes about the slot of a key.
    View,
}

#[derive(Default)]
pub(super) struct Landmarks {
    by_aspect: [Vec<Landmark>; 4],
    positions: HashMap<(Aspect, u64), usize>,
}

impl Landmarks {
    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }

    /// Returns the state at which the next walk begins, with the way to it.
    pub(super) fn choose_start(&mut self, world: &World, random: &mut Random) -> (Trail, WorldState) {
        let aspect = random.index(self.by_aspect.len());
        let all = &mut self.by_aspect[aspect];
        let count = if all.is_empty() || random.below(FROM_START) == 0 { 0 } else { CANDIDATES };
        let candidates = (0..count).map(|_| random.index(all.len()));
        // More can still happen in a near state, so distance counts against a landmark too.
        let Some(chosen) = candidates.min_by_key(|&n| all[n].visits * all[n].trail.len()) else {
            let start = random.index(world.initial.len());
            return (Trail { start, steps: Vec::new() }, world.initial[start].clone());
        };
        let landmark = &mut all[chosen];
        landmark.visits += 1;
        (landmark.trail.clone(), landmark.state.clone())
    }

    /// Notes the features of a walk that has begun at the end of a trail.
    pub(super) fn add_along(&mut self, world: &World, trail: &Trail, walk: &Path<World>) {
        let mut trail = trail.clone();
        let mut before = features(world, &walk.start);
        for step in &walk.steps {
            trail.steps.push(digest_of(step));
            let now = features(world, &step.state);
            for (&feature, _) in now.iter().zip(&before).filter(|(now, before)| now != before) {
                let here = |visits| Landmark { trail: trail.clone(), state: step.state.clone(), visits };
                let all = &mut self.by_aspect[feature.0 as usize];
                let position = *self.positions.entry(feature).or_insert(all.len());
                match all.get_mut(position) {
                    None => all.push(here(1)),
                    Some(known) if trail.len() <= known.trail.len() => *known = here(known.visits + 1),
                    Some(known) => known.visits += 1,
                }
            }
            before = now;
        }
    }
}

fn features(world: &World, s: &WorldState) -> Vec<(Aspect, u64)> {
    let facts = |node: usize| world.contents.facts(s.nodes[node].state);
    let of_nodes =
        |part: &dyn Fn(usize) -> u64| (0..world.shape.nodes).fold(0, |sum, n| digest((sum, part(n))));
    let claims = of_nodes(&|n| facts(n).own);
    let serving = of_nodes(&|n| {
        (0..world.shape.keys).filter(|&key| s.runs(n) && world.serves(s, n, key)).count() as u64
    });
    let roles = of_nodes(&|n| {
        digest((s.nodes[n].life as u8, facts(n).replica_of, facts(n).writes_paused, facts(n).writes_stopped))
    });
    let service = digest((claims, serving, s.operators.map(|it| (it.at, it.phase as u8)), s.budgets));
    let copies = digest((claims, s.keys.map(|key| (key.written, key.memory))));
    let redirects = s.redirects.map(|it| it.map(|it| it.to));
    let whole = digest((service, copies, roles, redirects, s.transfers.len()));
    let mut all = vec![(Aspect::Service, service), (Aspect::Copies, copies), (Aspect::Whole, whole)];
    for node in 0..world.shape.nodes {
        let state = &facts(node).state;
        for slot in world.scenario.keys.iter().map(|key| Slot::new(key.slot)) {
            let owner = state.owner(slot).map(|it| (it.id, it.config_epoch));
            let marks = (state.importing().contains_key(&slot), state.not_claiming().contains(slot));
            all.push((Aspect::View, digest((claims, node, slot, owner, marks))));
        }
    }
    all
}

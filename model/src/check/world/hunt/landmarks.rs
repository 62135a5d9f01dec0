//! Remembers the states in which walks have met something new, so that later walks can begin there.
//!
//! A loss often needs several unlikely events in a row, such as a crash within a pause and then a write.
//! From a landmark a walk has to hit only the next one.

use std::collections::HashMap;

use super::order::digest;
use crate::check::explore::{Path, PathStep};
use crate::check::random::Random;
use crate::check::world::{World, WorldState};
use crate::types::slot::Slot;

/// One in this number of walks begins at the start of the world.
const FROM_START: u64 = 4;
/// Another walk begins at the least visited of this number of random landmarks.
const CANDIDATES: usize = 8;

/// The way to a state: the position of an initial state, and of each step among those of its state.
#[derive(Clone)]
pub(super) struct Trail {
    start: usize,
    steps: Vec<u16>,
}

impl Trail {
    pub(super) fn len(&self) -> usize {
        self.steps.len()
    }

    pub(super) fn to_path(&self, world: &World) -> Path<World> {
        let mut path = Path { start: world.initial[self.start].clone(), steps: Vec::new() };
        for &index in &self.steps {
            let (action, taken) = world.expand(path.end())[usize::from(index)].clone();
            let state = taken.to.expect("a walk has taken this step");
            path.steps.push(PathStep { action, kind: taken.kind, state });
        }
        path
    }
}

/// The nearest known state with some feature.
struct Landmark {
    trail: Trail,
    state: WorldState,
    visits: usize,
}

#[derive(Default)]
pub(super) struct Landmarks {
    all: Vec<Landmark>,
    by_feature: HashMap<u64, usize>,
}

impl Landmarks {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns the state at which the next walk begins, with the way to it.
    pub(super) fn choose_start(&mut self, world: &World, random: &mut Random) -> (Trail, WorldState) {
        let count = if self.all.is_empty() || random.below(FROM_START) == 0 { 0 } else { CANDIDATES };
        let candidates = (0..count).map(|_| random.index(self.all.len()));
        // More can still happen in a near state, so distance counts against a landmark too.
        let Some(chosen) = candidates.min_by_key(|&n| self.all[n].visits * self.all[n].trail.len()) else {
            let start = random.index(world.initial.len());
            return (Trail { start, steps: Vec::new() }, world.initial[start].clone());
        };
        let landmark = &mut self.all[chosen];
        landmark.visits += 1;
        (landmark.trail.clone(), landmark.state.clone())
    }

    /// Notes the features of a walk that has begun at the end of a trail.
    pub(super) fn add_along(&mut self, world: &World, trail: &Trail, walk: &Path<World>) {
        let mut trail = trail.clone();
        let mut before = features(world, &walk.start);
        for step in &walk.steps {
            trail.steps.push(step.action.index);
            let now = features(world, &step.state);
            for &feature in now.iter().filter(|it| !before.contains(it)) {
                let here = |visits| Landmark { trail: trail.clone(), state: step.state.clone(), visits };
                let number = *self.by_feature.entry(feature).or_insert(self.all.len());
                match self.all.get_mut(number) {
                    None => self.all.push(here(1)),
                    Some(known) if trail.len() <= known.trail.len() => *known = here(known.visits + 1),
                    Some(known) => known.visits += 1,
                }
            }
            before = now;
        }
    }
}

/// Returns the features of a state: who has the slots and the keys, and what each node believes about the
/// slots of the keys.
fn features(world: &World, s: &WorldState) -> Vec<u64> {
    let cells = &s.nodes[..world.shape.nodes];
    let claims = cells.iter().fold(0, |sum, cell| digest((sum, world.contents.facts(cell.state).own)));
    let roles = cells.iter().fold(0, |sum, cell| {
        let facts = world.contents.facts(cell.state);
        digest((sum, cell.life as u8, facts.replica_of, facts.writes_paused, facts.writes_stopped))
    });
    let keys = s.keys.map(|key| (key.written, key.memory));
    let scripts = s.operators.map(|it| (it.at, it.phase as u8));
    let redirects = s.redirects.map(|it| it.map(|it| it.to));
    let mut all = vec![digest((claims, roles, keys, scripts, redirects, s.budgets, s.transfers.len()))];
    for (node, cell) in cells.iter().enumerate() {
        let state = &world.contents.facts(cell.state).state;
        for slot in world.scenario.keys.iter().map(|key| Slot::new(key.slot)) {
            let owner = state.owner(slot).map(|it| (it.id, it.config_epoch));
            let marks = (state.importing().contains_key(&slot), state.not_claiming().contains(slot));
            all.push(digest((claims, node, slot, owner, marks)));
        }
    }
    all
}

//! Finds all states. Each frame has the set of its locals. A frame is saturated with its own steps, and then its
//! other steps add to other frames.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::diagram::{EMPTY, Set};
use super::learn::{Group, Tree};
use super::parts::{MAX_LEVELS, Parts};
use super::pulse::Pulse;
use super::relation::{Engine, Need};
use super::{Map, Unfinished};
use crate::check::explore::{Explorable, Property, StepKind, Test};
use crate::check::scenario::MAX_NODES;
use crate::check::world::World;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::edit::Bound;
use crate::check::world::store::reads::Reading;

/// What the steps of a relation have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Leads {
        to: u32,
        is_fair: bool,
    },
    IsCut {
        bound: &'static str,
        is_fair: bool,
    },
    /// They spend this budget.
    Spends(u8),
    /// They violate the property of steps with this number.
    Violates {
        property: usize,
        need: Need,
    },
}

/// The states that differ only in their locals.
pub(super) struct Frame {
    pub(super) rest: Rest,
    /// For each node, what the normal form of its local depends on.
    pub(super) settings: [u32; MAX_NODES],
    pub(super) reached: Set,
    /// The number of states when the steps were last taken.
    count: u64,
    /// The states whose fair steps are known to lead to a judged end.
    pub(super) ending: Set,
    /// What is known of each group.
    pub(super) trees: Vec<Tree>,
    pub(super) relations: BTreeMap<Purpose, Set>,
}

impl Frame {
    /// Returns the frames to which steps may lead, each with whether they are fair, and with their relation.
    pub(super) fn ways(&self) -> Vec<(u32, bool, Set)> {
        let way = |(purpose, &relation): (&Purpose, &Set)| match *purpose {
            Purpose::Leads { to, is_fair } => Some((to, is_fair, relation)),
            _ => None,
        };
        self.relations.iter().filter_map(way).collect()
    }

    pub(super) fn relation(&self, to: u32, is_fair: bool) -> Set {
        self.relations.get(&Purpose::Leads { to, is_fair }).copied().unwrap_or(EMPTY)
    }
}

/// The greatest number of entries by which the diagrams grow before the unused ones are freed.
const MAX_GARBAGE: usize = 20_000_000;

pub(super) struct Search<'a> {
    pub(super) world: &'a World,
    pub(super) properties: &'a [Arc<Property<World>>],
    pub(super) engine: Engine<'a>,
    pub(super) groups: Vec<Group>,
    pub(super) frames: Vec<Frame>,
    frame_numbers: Map<Vec<u8>, u32>,
    /// The frames with states whose steps are not taken yet.
    pub(super) waiting: BTreeSet<u32>,
    /// The steps that were learned and are in no relation yet, each with its change at each level.
    pub(super) new_steps: Vec<(Purpose, [u32; MAX_LEVELS])>,
    /// For each property, the states that show its violation. A run has to reach the first one.
    pub(super) violations: Vec<Option<Vec<WorldState>>>,
    pub(super) bounds: BTreeSet<&'static str>,
    /// A seeded mistake: these reads are not noted.
    pub(super) is_overlooked: fn(Reading) -> bool,
    /// By how many entries the diagrams may grow before the unused ones are freed, and the size at which that is.
    pub(super) garbage: usize,
    pub(super) next_collection: usize,
}

impl<'a> Search<'a> {
    pub(super) fn new(world: &'a World, properties: &'a [Arc<Property<World>>], pulse: Pulse<'a>) -> Self {
        let (mut groups, garbage) = (world.groups(), MAX_GARBAGE.min(pulse.max_bytes / 150));
        for (n, property) in
            properties.iter().enumerate().filter(|(_, it)| matches!(it.test, Test::Always(_)))
        {
            let nodes = if property.at_node.is_some() { world.shape.nodes } else { 1 };
            groups.extend((0..nodes).map(|node| Group::Property(n, node)));
        }
        Self {
            world,
            properties,
            engine: Engine::new(world, pulse),
            groups,
            frames: Vec::new(),
            frame_numbers: Map::default(),
            waiting: BTreeSet::new(),
            new_steps: Vec::new(),
            violations: vec![None; properties.len()],
            bounds: BTreeSet::new(),
            is_overlooked: |_| false,
            garbage,
            next_collection: garbage,
        }
    }

    pub(super) fn frame(&self, number: u32) -> &Frame {
        &self.frames[number as usize]
    }

    pub(super) fn frame_mut(&mut self, number: u32) -> &mut Frame {
        &mut self.frames[number as usize]
    }

    pub(super) fn frame_number(&mut self, rest: Rest) -> u32 {
        let mut bytes = Vec::with_capacity(64);
        rest.encode(self.world.shape, &mut bytes);
        *self.frame_numbers.entry(bytes).or_insert_with(|| {
            let mut settings = [0; MAX_NODES];
            (0..self.world.shape.nodes)
                .for_each(|node| settings[node] = self.engine.parts.setting(&rest, node));
            self.engine.pulse.other_bytes += 3 * size_of::<Frame>() + self.groups.len() * size_of::<Tree>();
            let (trees, relations) = Default::default();
            self.frames.push(Frame {
                rest,
                settings,
                reached: EMPTY,
                count: 0,
                ending: EMPTY,
                trees,
                relations,
            });
            self.frames.len() as u32 - 1
        })
    }

    pub(super) fn state(&self, frame: u32, locals: &[u32]) -> WorldState {
        self.engine.parts.join(&self.frame(frame).rest, locals)
    }

    /// Returns the frame and the locals of a state.
    pub(super) fn split(&mut self, state: &WorldState) -> (u32, Vec<u32>) {
        (self.frame_number(Parts::frame(state.rest.clone())), self.engine.parts.split(state))
    }

    /// Returns the first or the last state of a set.
    pub(super) fn example(&self, frame: u32, set: Set, is_last: bool) -> WorldState {
        let mut locals = Vec::new();
        self.engine.all.complete(set, is_last, &mut locals);
        self.state(frame, &locals)
    }

    /// Ends a piece of work. Only the sets of the frames stay valid.
    pub(super) fn pause(&mut self) -> Result<(), Unfinished> {
        self.engine.pulse.waiting = self.waiting.len();
        self.engine.must_end();
        let restless = self.engine.parts.is_restless.then_some(Unfinished::Restless);
        self.engine.pulse.unfinished.or(restless).map_or(Ok(()), Err)?;
        if self.engine.size() > self.next_collection {
            self.engine.keep_only(|keep| {
                for frame in &mut self.frames {
                    [&mut frame.reached, &mut frame.ending].into_iter().for_each(&mut *keep);
                    frame.relations.values_mut().for_each(&mut *keep);
                    frame.trees.iter_mut().for_each(|tree| tree.keep(keep));
                }
            });
            self.next_collection = self.engine.size() + self.garbage;
        }
        Ok(())
    }

    /// Returns the next waiting frame after this one, in a round through all frames.
    pub(super) fn next_waiting(&mut self, last: u32, is_backwards: bool) -> Option<u32> {
        let next = match is_backwards {
            false => self.waiting.range(last + 1..).next().or(self.waiting.first()),
            true => self.waiting.range(..last).next_back().or(self.waiting.last()),
        };
        let next = *next?;
        self.waiting.take(&next)
    }

    pub(super) fn reach_all(&mut self) -> Result<(), Unfinished> {
        for state in &self.world.initial {
            let (frame, locals) = self.split(state);
            let mut normal = state.clone();
            self.world.normalise(&mut normal);
            self.engine.parts.is_restless |= normal != *state;
            let set = self.engine.all.of_vector(&locals);
            self.add(frame, set);
        }
        let mut frame = 0;
        while let Some(next) = self.next_waiting(frame, false) {
            frame = next;
            self.expand(frame)?;
        }
        Ok(())
    }

    fn add(&mut self, frame: u32, set: Set) {
        let all = self.engine.all.union(self.frame(frame).reached, set);
        if std::mem::replace(&mut self.frame_mut(frame).reached, all) != all {
            self.waiting.insert(frame);
        }
    }

    fn expand(&mut self, frame: u32) -> Result<(), Unfinished> {
        let (room, mut learned) = (self.engine.room, false);
        loop {
            let [fair, other] = [true, false].map(|is_fair| self.frame(frame).relation(frame, is_fair));
            let (relation, before) = (self.engine.all.union(fair, other), self.frame(frame).reached);
            let reached = self.engine.saturate(before, relation, room);
            self.frame_mut(frame).reached = reached;
            if learned && reached == before {
                break;
            }
            let count = self.engine.all.count(reached);
            let more = count - std::mem::replace(&mut self.frame_mut(frame).count, count);
            self.engine.pulse.states = self.engine.pulse.states.saturating_add(more);
            self.pause()?;
            learned = true;
            if !self.learn(frame) {
                break;
            }
        }
        let reached = self.frame(frame).reached;
        for (purpose, relation) in self.frame(frame).relations.clone() {
            let need = match purpose {
                Purpose::Leads { to, .. } => {
                    if to != frame {
                        let image = self.engine.image(reached, relation, room);
                        self.add(to, image);
                    }
                    if !self.engine.parts.may_overflow {
                        continue;
                    }
                    Need::Overflow
                }
                Purpose::IsCut { .. } | Purpose::Spends(_) => Need::Nothing,
                Purpose::Violates { need, .. } => need,
            };
            let states = self.engine.enabled(reached, relation, need, room);
            if states != EMPTY {
                self.note(purpose, self.example(frame, states, false))?;
            }
        }
        self.pause()?;
        self.compare_steps(frame)
    }

    /// Notes that a state has a step of this purpose. One that leads somewhere overfills a link.
    fn note(&mut self, purpose: Purpose, state: WorldState) -> Result<(), Unfinished> {
        match purpose {
            Purpose::Leads { .. } => drop(self.bounds.insert(Bound::Link.name())),
            Purpose::IsCut { bound, .. } => drop(self.bounds.insert(bound)),
            Purpose::Spends(budget) => self.world.tried.budget_spent(budget.into()),
            Purpose::Violates { property, .. } => {
                if let (Test::EachStep(holds), None) =
                    (&self.properties[property].test, &self.violations[property])
                {
                    let mut after = None;
                    self.world.for_each_step(&state, &mut |step, taken| {
                        let wrong = taken.to.filter(|to| !holds(self.world, &state, &step, to));
                        after = after.take().or(wrong.cloned());
                    });
                    self.violations[property] = Some(vec![state, after.ok_or(Unfinished::Differs)?]);
                }
            }
        }
        Ok(())
    }

    /// Compares the relations with the real steps of one state. A difference is a bug of this search: some
    /// step has read more than was noted.
    fn compare_steps(&mut self, frame: u32) -> Result<(), Unfinished> {
        let state = self.example(frame, self.frame(frame).reached, true);
        let is_same = self.has_same_steps(&state);
        self.pause()?;
        if is_same { Ok(()) } else { Err(Unfinished::Differs) }
    }

    /// Returns whether the relations lead from a state exactly where its real steps do.
    pub(super) fn has_same_steps(&mut self, state: &WorldState) -> bool {
        let ((frame, locals), mut real, mut learned) = (self.split(state), BTreeSet::new(), BTreeSet::new());
        self.world.for_each_step(state, &mut |_, taken| {
            let is_fair = taken.kind == StepKind::Fair;
            real.extend(taken.to.filter(|to| *to != state).map(|to| (self.split(to), is_fair)));
        });
        let set = self.engine.all.of_vector(&locals);
        for (to, is_fair, relation) in self.frame(frame).ways() {
            let image = self.engine.image(set, relation, self.engine.room);
            let others = self
                .engine
                .all
                .vectors(image, usize::MAX)
                .into_iter()
                .filter(|it| to != frame || *it != locals);
            learned.extend(others.map(|locals| ((to, locals), is_fair)));
        }
        real == learned
    }
}

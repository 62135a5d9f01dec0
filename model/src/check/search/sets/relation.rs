//! Applies relations to sets of states.
//!
//! A set has a [local](super::parts) at each level. A *relation* is a diagram too: each of its vectors has a
//! [`Change`](super::parts::Change) at each level, and stands for a step.
//!
//! `room` is the number of stale headers that the remaining levels may have.

use std::ops::Range;

use super::Map;
use super::diagram::{Call, Diagrams, EMPTY, END, Edge, Operation, Set};
use super::parts::{Aspect, Change, Levels, NONE, OVERFLOW, Parts, SAME};
use super::pulse::Pulse;
use crate::check::world::World;

/// An aspect of the local at one level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Variable {
    pub(super) level: u8,
    pub(super) aspect: Aspect,
}

impl Variable {
    fn below(self) -> Self {
        Self { level: self.level - 1, ..self }
    }
}

/// What a step has to do, so that it counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Nothing,
    /// It changes some local.
    Change,
    /// It overfills a link, and so is cut off.
    Overflow,
    /// Like `Nothing`, for the levels below an overflow.
    Conditions,
}

pub(super) struct Engine<'w> {
    pub(super) all: Diagrams,
    pub(super) parts: Parts<'w>,
    nodes: u8,
    /// The number of stale headers in a whole state.
    pub(super) room: u8,
    /// The greatest number of a relation that changes nothing. These relations are made first.
    last_identity: Set,
    /// The first changes of a relation, sorted by the core that they need.
    by_core: Map<Set, Box<[(u32, Edge)]>>,
    /// What the first changes of a relation make of a local, each with the rest of the relation.
    fired: Map<u64, Range<u32>>,
    results: Vec<Edge>,
    pub(super) pulse: Pulse<'w>,
}

impl<'w> Engine<'w> {
    pub(super) fn new(world: &'w World, pulse: Pulse<'w>) -> Self {
        let mut all = Diagrams::new();
        Self {
            last_identity: all.of_vector(&vec![SAME; Levels::of(world).count()]),
            all,
            parts: Parts::new(world),
            nodes: world.shape.nodes as u8,
            room: world.scenario.stale_headers,
            by_core: Map::default(),
            fired: Map::default(),
            results: Vec::new(),
            pulse,
        }
    }

    /// Returns whether the search has to end. All results may lack states from then on.
    #[inline]
    pub(super) fn must_end(&mut self) -> bool {
        if self.pulse.is_due(self.all.operations) {
            let bytes =
                self.all.bytes() + self.parts.bytes() + 48 * self.fired.len() + 24 * self.results.len();
            self.pulse.report(self.all.operations, bytes);
        }
        self.pulse.unfinished.is_some()
    }

    /// Returns the number of entries that a collection may free.
    pub(super) fn size(&self) -> usize {
        self.all.size() + self.fired.len() + self.results.len()
    }

    /// Frees all diagrams but those that `kept` passes on, which get new numbers.
    pub(super) fn keep_only(&mut self, kept: impl FnOnce(&mut dyn FnMut(&mut Set))) {
        (self.by_core, self.fired, self.results) = Default::default();
        let (old, mut copies) = (std::mem::replace(&mut self.all, Diagrams::new()), Vec::new());
        self.all.operations = old.operations;
        self.all.copy(&old, self.last_identity, &mut copies);
        kept(&mut |set| *set = self.all.copy(&old, *set, &mut copies));
    }

    fn is_identity(&self, relation: Set) -> bool {
        relation <= self.last_identity
    }

    /// Returns the places in `results` of what the first changes of a relation make of a local.
    #[inline]
    fn fire(&mut self, relation: Set, local: u32) -> Range<usize> {
        let key = u64::from(relation) << 32 | u64::from(local);
        let known = self.fired.get(&key).cloned().unwrap_or_else(|| {
            let mut edges = self.results_of(relation, local);
            let start = self.results.len() as u32;
            self.results.append(self.all.merged(&mut edges));
            self.fired.insert(key, start..self.results.len() as u32);
            start..self.results.len() as u32
        });
        known.start as usize..known.end as usize
    }

    fn results_of(&mut self, relation: Set, local: u32) -> Vec<Edge> {
        let (core, mut changes) = (self.parts.local(local).core, Vec::new());
        if core == NONE {
            changes.extend_from_slice(self.all.edges(relation));
        } else {
            let sorted = self.by_core.entry(relation).or_insert_with(|| {
                let with_core = |edge: &Edge| (self.parts.changes.get(edge.value).core, *edge);
                let mut changes = Vec::from_iter(self.all.edges(relation).iter().map(with_core));
                changes.sort_unstable();
                changes.into()
            });
            for core in [core, NONE] {
                let first = sorted.partition_point(|it| it.0 < core);
                changes.extend(sorted[first..].iter().take_while(|it| it.0 == core).map(|it| it.1));
            }
        }
        let (mut edges, mut locals) = (Vec::new(), Vec::new());
        for change in changes {
            let listener = self.parts.apply(change.value, local, &mut locals);
            let rest = listener.map_or(change.rest, |listener| self.heard(change.rest, listener, self.nodes));
            edges.extend(locals.drain(..).map(|value| Edge { value, rest }));
        }
        edges
    }

    /// Returns a relation in which a listener brings the queues of the first levels to their normal form.
    fn heard(&mut self, relation: Set, listener: u32, levels: u8) -> Set {
        if levels == 0 {
            return relation;
        }
        let call = Call::new(Operation::Heard, levels, [relation, listener, 0]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let edges = self.all.places(relation).map(|at| {
            let Edge { value, rest } = self.all.edge(at);
            let value = self.parts.changes.id(Change { normal: listener, ..*self.parts.changes.get(value) });
            Edge { value, rest: self.heard(rest, listener, levels - 1) }
        });
        let edges = edges.collect();
        let heard = self.all.make(edges);
        self.all.remember(call, heard)
    }

    /// Returns the room that a local leaves to the levels below it.
    #[inline]
    fn room_after(&self, local: u32, room: u8) -> Option<u8> {
        (local != OVERFLOW).then(|| room.checked_sub(self.parts.local(local).parked))?
    }

    /// Replaces what follows each first local of a set.
    fn map(&mut self, set: Set, mut rest: impl FnMut(&mut Self, Edge) -> Set) -> Set {
        let edges = self.all.places(set).map(|at| {
            let edge = self.all.edge(at);
            Edge { rest: rest(self, edge), ..edge }
        });
        let edges = edges.collect();
        self.all.make(edges)
    }

    /// Returns the states to which one step leads.
    pub(super) fn image(&mut self, set: Set, relation: Set, room: u8) -> Set {
        if set == EMPTY || relation == EMPTY || self.must_end() {
            return EMPTY;
        }
        if set == END || self.is_identity(relation) && room == self.room {
            return set;
        }
        let call = Call::new(Operation::Image, room, [set, relation, 0]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let mut edges = Vec::new();
        self.all.places(set).for_each(|at| self.follow(self.all.edge(at), relation, room, &mut edges));
        let image = self.all.make(edges);
        self.all.remember(call, image)
    }

    fn follow(&mut self, from: Edge, relation: Set, room: u8, edges: &mut Vec<Edge>) {
        for at in self.fire(relation, from.value) {
            let Edge { value, rest } = self.results[at];
            if let Some(room) = self.room_after(value, room) {
                edges.push(Edge { value, rest: self.image(from.rest, rest, room) });
            }
        }
    }

    /// Splits a relation into the steps that need or change the first local, and the rests of the others.
    fn by_level(&mut self, relation: Set) -> (Set, Set) {
        let lower = self.all.after(relation, SAME);
        if lower == EMPTY {
            return (relation, lower);
        }
        let own = self.all.edges(relation)[1..].to_vec();
        (self.all.make(own), lower)
    }

    /// Returns the states to which any number of steps lead. The lower levels reach their fixed points first,
    /// which keeps the diagrams small.
    pub(super) fn saturate(&mut self, start: Set, relation: Set, room: u8) -> Set {
        if start <= END || self.is_identity(relation) {
            return start;
        }
        let call = Call::new(Operation::Saturate, room, [start, relation, 0]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let ((own, lower), mut set, mut done) = (self.by_level(relation), start, EMPTY);
        while set != done && !self.must_end() {
            set = self.map(set, |it, Edge { value, rest }| match it.all.after(done, value) == rest {
                true => rest,
                false => it.saturate(rest, lower, room - it.parts.local(value).parked),
            });
            let mut edges = Vec::new();
            for at in self.all.places(set).filter(|_| own != EMPTY) {
                let edge = self.all.edge(at);
                if self.all.after(done, edge.value) != edge.rest {
                    self.follow(edge, own, room, &mut edges);
                }
            }
            let new = self.all.make(edges);
            (done, set) = (set, self.all.union(set, new));
        }
        self.all.remember(Call::new(Operation::Saturate, room, [set, relation, 0]), set);
        self.all.remember(call, set)
    }

    /// Returns the states of a set that have a step which meets a need.
    pub(super) fn enabled(&mut self, set: Set, relation: Set, need: Need, room: u8) -> Set {
        if set == EMPTY || relation == EMPTY || self.must_end() {
            return EMPTY;
        }
        if self.is_identity(relation) && (set == END || room == self.room) {
            return if matches!(need, Need::Nothing | Need::Conditions) { set } else { EMPTY };
        }
        let call = Call::new(Operation::Enabled, room, [set, relation, need as u32]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let found = self.map(set, |it, from| {
            let mut found = EMPTY;
            for at in it.fire(relation, from.value) {
                let Edge { value, rest } = it.results[at];
                let (need, room) = match (need, it.room_after(value, room)) {
                    (Need::Overflow, _) if value == OVERFLOW => (Need::Conditions, room),
                    (Need::Overflow | Need::Conditions, _) => (need, room),
                    (_, None) => continue,
                    (_, Some(room)) => (if value == from.value { need } else { Need::Nothing }, room),
                };
                let more = it.enabled(from.rest, rest, need, room);
                found = it.all.union(found, more);
                if found == from.rest {
                    break;
                }
            }
            found
        });
        self.all.remember(call, found)
    }

    /// Returns the states of a set from which one step leads to one of `targets`.
    pub(super) fn sources(&mut self, set: Set, relation: Set, targets: Set) -> Set {
        if set == EMPTY || relation == EMPTY || targets == EMPTY || self.must_end() {
            return EMPTY;
        }
        if set == targets && self.is_identity(relation) {
            return set;
        }
        let call = Call::new(Operation::Sources, 0, [set, relation, targets]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let found = self.map(set, |it, from| it.sources_after(from, relation, targets, EMPTY));
        self.all.remember(call, found)
    }

    /// Adds to `found` what follows one local in the [sources](Self::sources).
    fn sources_after(&mut self, from: Edge, relation: Set, targets: Set, mut found: Set) -> Set {
        if found == from.rest || relation == EMPTY {
            return found;
        }
        for at in self.fire(relation, from.value) {
            let Edge { value, rest } = self.results[at];
            let more = self.sources(from.rest, rest, self.all.after(targets, value));
            found = self.all.union(found, more);
            if found == from.rest {
                break;
            }
        }
        found
    }

    /// Returns the states of a set from which any number of steps within it lead to `targets`, which are a
    /// part of it.
    pub(super) fn ancestors(&mut self, set: Set, relation: Set, targets: Set) -> Set {
        if targets == EMPTY || targets == set || self.is_identity(relation) {
            return targets;
        }
        let call = Call::new(Operation::Ancestors, 0, [set, relation, targets]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let ((own, lower), mut found, mut done) = (self.by_level(relation), targets, EMPTY);
        while found != done && found != set && !self.must_end() {
            let before = found;
            found = self.map(set, |it, from| {
                let rest = it.sources_after(from, own, before, it.all.after(before, from.value));
                it.ancestors(from.rest, lower, rest)
            });
            done = before;
        }
        self.all.remember(call, found)
    }

    /// Returns the values that a variable has in a set, as a set of vectors of length 1.
    pub(super) fn values(&mut self, set: Set, variable: Variable) -> Set {
        let call = Call::new(Operation::Values, variable.level, [set, variable.aspect.number(), 0]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let values = if variable.level == 0 {
            let value =
                |edge: &Edge| Edge { value: self.parts.value(edge.value, variable.aspect), rest: END };
            let edges = self.all.edges(set).iter().map(value).collect();
            self.all.make(edges)
        } else {
            self.all.places(set).fold(EMPTY, |values, at| {
                let more = self.values(self.all.edge(at).rest, variable.below());
                self.all.union(values, more)
            })
        };
        self.all.remember(call, values)
    }

    /// Returns the states of a set in which a variable has this value.
    pub(super) fn restrict(&mut self, set: Set, variable: Variable, value: u32) -> Set {
        let values = self.values(set, variable);
        if self.all.after(values, value) == EMPTY {
            return EMPTY;
        }
        if self.all.edges(values).len() == 1 {
            return set;
        }
        let call = Call::new(Operation::Restrict, variable.level, [set, variable.aspect.number(), value]);
        if let Some(known) = self.all.known(call) {
            return known;
        }
        let part = self.map(set, |it, edge| match variable.level {
            0 if it.parts.value(edge.value, variable.aspect) == value => edge.rest,
            0 => EMPTY,
            _ => it.restrict(edge.rest, variable.below(), value),
        });
        self.all.remember(call, part)
    }

    /// Finds a state of a set for each of these values of a variable, and removes the value from the list.
    pub(super) fn examples(
        &mut self,
        set: Set,
        variable: Variable,
        wanted: &mut Vec<u32>,
        start: &mut Vec<u32>,
        found: &mut Vec<Vec<u32>>,
    ) {
        for at in self.all.places(set) {
            if wanted.is_empty() {
                return;
            }
            let edge = self.all.edge(at);
            start.push(edge.value);
            if variable.level > 0 {
                let values = self.values(edge.rest, variable.below());
                if self.all.edges(values).iter().any(|it| wanted.binary_search(&it.value).is_ok()) {
                    self.examples(edge.rest, variable.below(), wanted, start, found);
                }
            } else if let Ok(at) = wanted.binary_search(&self.parts.value(edge.value, variable.aspect)) {
                wanted.remove(at);
                let mut example = start.clone();
                self.all.complete(edge.rest, false, &mut example);
                found.push(example);
            }
            start.pop();
        }
    }
}

//! Learns the relations of a frame, by taking the real steps of examples.
//!
//! The steps are divided into [groups](Group). What a group does in one state, it does in all states that agree
//! in the frame and in what it has read of the locals. So each group has a tree of the variables that it reads,
//! and is run once for each leaf that the reached states have.

use super::diagram::{EMPTY, END, Edge, Set};
use super::parts::{Aspect, Change, Levels, MAX_LEVELS, NONE, Parts, SAME, core_of};
use super::relation::{Need, Variable};
use super::search::{Purpose, Search};
use crate::check::explore::{StepKind, Test};
use crate::check::world::links::{source, target};
use crate::check::world::state::WorldState;
use crate::check::world::store::edit::{Bound, Next, Only};
use crate::check::world::store::messages::Messages;
use crate::check::world::store::reads::Reading;
use crate::check::world::{Events, FirstNews, Happening, Section, Sink, Step, World};

/// Steps that are found together.
#[derive(Clone, Copy, Debug)]
pub(super) enum Group {
    Heartbeats(u8),
    Arrival(u8),
    Losses(u8),
    /// The arrivals at a node of FAILs that are kept as bits.
    Fails(usize),
    /// A section, with the node whose steps are wanted if it has such steps.
    Own(Section, usize),
    /// The calls from one node to another.
    Calls(usize, usize),
    /// The property of all states with this number, at one node if it can be judged so. It has no steps.
    Property(usize, usize),
}

impl World {
    /// Returns groups that together have all steps.
    pub(super) fn groups(&self) -> Vec<Group> {
        let (nodes, mut all) = (0..self.shape.nodes, Vec::new());
        all.extend(nodes.clone().flat_map(|from| self.links_of(from)).map(Group::Heartbeats));
        for link in nodes.clone().flat_map(|from| self.links_of(from).chain([Self::own_link(from)])) {
            all.push(Group::Arrival(link));
            all.extend(self.shape.faults.then_some(Group::Losses(link)));
        }
        all.extend(nodes.filter(|_| self.shape.fails).map(Group::Fails));
        for section in self.sections() {
            let nodes = if section.is_of_nodes() { self.shape.nodes } else { 1 };
            match section {
                Section::Calls => all.extend((0..nodes * nodes).map(|n| Group::Calls(n / nodes, n % nodes))),
                _ => all.extend((0..nodes).map(|node| Group::Own(section, node))),
            }
        }
        all
    }

    fn own_link(node: usize) -> u8 {
        crate::check::world::links::link(node, node, false)
    }

    /// Finds the steps of a group. Returns what it has read of the messages, with its level.
    fn moves_of(
        &self,
        group: Group,
        levels: Levels,
        s: &WorldState,
        steps: &mut Events<'_>,
    ) -> Option<(usize, Aspect)> {
        match group {
            Group::Heartbeats(link) if self.may_send(s, link) => {
                self.heartbeats(s, link, &FirstNews::default(), steps)
            }
            Group::Arrival(link) => {
                s.messages.first(link).into_iter().for_each(|item| self.arrives(s, *item, steps));
                return Some((levels.queue(source(link), target(link)), Aspect::First(link)));
            }
            Group::Losses(link) if self.may_lose(s, source(link), target(link)) => {
                self.losses(s, link, s.messages.on_link(link).count() as u8, steps);
                return Some((levels.queue(source(link), target(link)), Aspect::Count(link)));
            }
            Group::Fails(node) => {
                let bits = s.messages.fail_bits().filter(|(to, _)| usize::from(*to) == node);
                bits.for_each(|(to, subject)| self.fail_arrives(s, to, subject, steps));
                return Some((levels.queue(node, node), Aspect::Fails));
            }
            Group::Own(section, node) => {
                if section.is_of_nodes() {
                    steps.nodes = node..node + 1;
                    // The steps of a node compare its files without a look at its content.
                    if section == Section::Nodes {
                        self.contents.watch.note(s.nodes[node].state, Reading::All);
                    }
                }
                self.moves_in(section, s, steps);
            }
            Group::Calls(from, to) => {
                (steps.nodes, steps.peers) = (from..from + 1, to..to + 1);
                self.moves_in(Section::Calls, s, steps);
            }
            Group::Heartbeats(_) | Group::Losses(_) | Group::Property(..) => {}
        }
        None
    }
}

/// What is known of a group, in the states that have the values on the way to this tree.
#[derive(Default)]
pub(super) enum Tree {
    #[default]
    Unknown,
    /// The group reads nothing more, and its steps are learned.
    Learned,
    Reads(Box<Fork>),
}

pub(super) struct Fork {
    variable: Variable,
    /// The set that was learned last.
    seen: Set,
    /// The values after which the group is learned.
    learned: Set,
    /// The values after which it reads more, in their order.
    deeper: Vec<(u32, Tree)>,
}

impl Tree {
    /// Returns the tree of a group that has read these values.
    fn of(reads: &[(Variable, u32)], search: &mut Search<'_>) -> Self {
        let Some((&(variable, value), more)) = reads.split_first() else { return Self::Learned };
        search.engine.pulse.other_bytes += size_of::<Fork>() + size_of::<(u32, Self)>();
        let (learned, deeper) = match Self::of(more, search) {
            Self::Learned => (search.engine.all.of_vector(&[value]), Vec::new()),
            tree => (EMPTY, vec![(value, tree)]),
        };
        Self::Reads(Box::new(Fork { variable, seen: EMPTY, learned, deeper }))
    }

    /// Passes on the sets that must stay when the others are freed.
    pub(super) fn keep(&mut self, keep: &mut dyn FnMut(&mut Set)) {
        if let Self::Reads(fork) = self {
            fork.seen = EMPTY;
            keep(&mut fork.learned);
            fork.deeper.iter_mut().for_each(|(_, tree)| tree.keep(keep));
        }
    }
}

/// A group in a frame, and the values that it is known to read on the way to a tree.
struct Place {
    frame: u32,
    group: Group,
    reads: Vec<(Variable, u32)>,
}

/// A step of an example, before its edit is applied.
struct Found {
    event: Happening,
    bound: Result<(), Bound>,
    next: Next,
    /// The properties of steps that it violates.
    violated: Vec<usize>,
}

impl Search<'_> {
    /// Learns all steps of the reached states of a frame. Returns whether one of them is new.
    pub(super) fn learn(&mut self, frame: u32) -> bool {
        let (set, mut trees) = (self.frame(frame).reached, std::mem::take(&mut self.frame_mut(frame).trees));
        trees.resize_with(self.groups.len(), Tree::default);
        for (at, tree) in trees.iter_mut().enumerate() {
            self.grow(tree, set, &mut Place { frame, group: self.groups[at], reads: Vec::new() });
        }
        self.frame_mut(frame).trees = trees;
        let (mut steps, mut is_new) = (std::mem::take(&mut self.new_steps), false);
        steps.sort_unstable();
        for same in steps.chunk_by(|a, b| a.0 == b.0) {
            let vectors = Vec::from_iter(same.iter().map(|(_, changes)| changes));
            let more = self.engine.all.of_sorted(&vectors, 0..self.engine.parts.levels.count());
            let known = self.frames[frame as usize].relations.entry(same[0].0).or_default();
            let all = self.engine.all.union(*known, more);
            is_new |= std::mem::replace(known, all) != all;
        }
        is_new
    }

    fn grow(&mut self, tree: &mut Tree, set: Set, place: &mut Place) {
        if matches!(tree, Tree::Unknown) {
            let mut example = Vec::new();
            self.engine.all.complete(set, false, &mut example);
            *tree = self.run(&example, place);
        }
        let Tree::Reads(fork) = tree else { return };
        let is_decided = matches!(place.group, Group::Property(n, _) if self.violations[n].is_some());
        if std::mem::replace(&mut fork.seen, set) == set || is_decided || self.engine.must_end() {
            return;
        }
        let (variable, values) = (fork.variable, self.engine.values(set, fork.variable));
        let open = self.engine.all.minus(values, fork.learned);
        let open = Vec::from_iter(self.engine.all.edges(open).iter().map(|edge| edge.value));
        let position = |fork: &Fork, value: u32| fork.deeper.binary_search_by_key(&value, |it| it.0);

        let mut new = Vec::from_iter(open.iter().copied().filter(|&value| position(fork, value).is_err()));
        let (mut examples, mut learned) = (Vec::new(), Vec::new());
        self.engine.examples(set, variable, &mut new, &mut Vec::new(), &mut examples);
        for example in examples {
            let value = self.engine.parts.value(example[usize::from(variable.level)], variable.aspect);
            place.reads.push((variable, value));
            match (self.run(&example, place), position(fork, value)) {
                (Tree::Learned, _) => learned.push(Edge { value, rest: END }),
                (tree, Ok(at) | Err(at)) => fork.deeper.insert(at, (value, tree)),
            }
            place.reads.pop();
        }
        let learned = self.engine.all.make(learned);
        fork.learned = self.engine.all.union(fork.learned, learned);

        for value in open {
            let Ok(at) = position(fork, value) else { continue };
            let part = self.engine.restrict(set, variable, value);
            place.reads.push((variable, value));
            self.grow(&mut fork.deeper[at].1, part, place);
            place.reads.pop();
        }
    }

    /// Runs a group in one state, and notes its steps. Returns the tree of what else it has read.
    fn run(&mut self, example: &[u32], place: &Place) -> Tree {
        self.engine.pulse.runs += 1;
        let (world, levels, state) = (self.world, self.engine.parts.levels, self.state(place.frame, example));
        let (mut found, mut of_queue, mut is_violated) = (Vec::new(), None, false);
        let contents = world.contents.watch.reads_of(|| {
            let mut note = |event, bound, next: &Next| {
                found.push(Found { event, bound, next: next.clone(), violated: Vec::new() });
            };
            of_queue = world.moves_of(
                place.group,
                levels,
                &state,
                &mut Events::new(world, &state, Sink::Sets(&mut note)),
            );
            found.iter_mut().for_each(|step| self.judge_step(&state, step));
            if let Group::Property(n, node) = place.group
                && let Test::Always(holds) = &self.properties[n].test
            {
                let at_node = self.properties[n].at_node.as_ref();
                is_violated =
                    !at_node.map_or_else(|| holds(world, &state), |holds| holds(world, &state, node));
            }
        });
        if let (true, Group::Property(n, _)) = (is_violated, place.group) {
            self.violations[n].get_or_insert_with(|| vec![state.clone()]);
        }

        let cells = &state.nodes[..world.shape.nodes];
        let of_contents = contents.into_iter().filter(|it| !(self.is_overlooked)(it.1));
        let of_contents = of_contents.filter_map(|(content, reading)| {
            let aspect = match reading {
                Reading::Outline => Aspect::Outline,
                Reading::Header => Aspect::Header,
                Reading::Answer(query) => Aspect::Answer(self.engine.parts.queries.id(query)),
                Reading::All => Aspect::Core,
            };
            // Any other content is a constant, or was computed from one that is read.
            Some((levels.core(cells.iter().position(|cell| cell.state == content)?), aspect))
        });
        let is_written =
            |&node: &usize| found.iter().any(|it| core_of(it.next.nodes[node]) != core_of(cells[node]));
        let written = (0..cells.len()).filter(is_written).map(|node| (levels.core(node), Aspect::Core));
        let mut reads = place.reads.clone();
        for (level, aspect) in of_queue.into_iter().chain(of_contents).chain(written) {
            let variable = Variable { level: level as u8, aspect };
            let is_implied = |known: Variable| {
                let is_of_core = matches!(aspect, Aspect::Outline | Aspect::Header | Aspect::Answer(_));
                known == variable || is_of_core && known == Variable { aspect: Aspect::Core, ..variable }
            };
            if !reads.iter().any(|(known, _)| is_implied(*known)) {
                reads.push((variable, self.engine.parts.value(example[level], aspect)));
            }
        }
        found.into_iter().for_each(|step| self.note_step(place, &state, &reads, step));
        Tree::of(&reads[place.reads.len()..], self)
    }

    /// Judges a step by the properties of steps.
    fn judge_step(&self, from: &WorldState, found: &mut Found) {
        let (what, _, wrong) = found.event;
        for (n, property) in self.properties.iter().enumerate().filter(|(_, it)| it.judges & wrong != 0) {
            if let (Test::EachStep(holds), Ok(()), None) = (&property.test, found.bound, &self.violations[n])
            {
                let to = WorldState { rest: found.next.rest.clone(), messages: Messages::default() };
                if !holds(self.world, from, &Step { index: 0, what, wrong }, &to) {
                    found.violated.push(n);
                }
            }
        }
    }

    /// Adds a step to the relations of its frame, for all states with these values.
    fn note_step(&mut self, place: &Place, from: &WorldState, reads: &[(Variable, u32)], found: Found) {
        let Found { event: (_, kind, wrong), bound, next: Next { rest, mut edit, spent }, violated } = found;
        let mut changes = [Change::SAME; MAX_LEVELS];
        for &(Variable { level, aspect }, value) in reads {
            let change = &mut changes[usize::from(level)];
            match aspect {
                Aspect::Outline => change.outline = value,
                Aspect::Header => change.header = value,
                Aspect::Answer(query) => {
                    change.answers = self.engine.parts.with_answer(change.answers, query, value)
                }
                // It implies the others, so none of them follows it.
                Aspect::Core => *change = Change { core: value, ..Change::SAME },
                _ => change.of_queue = Some((aspect, value)),
            }
        }
        if let Group::Heartbeats(link) = place.group {
            edit.only.push(Only::Free(link));
        }
        let (levels, is_fair, nodes) =
            (self.engine.parts.levels, kind == StepKind::Fair, 0..self.world.shape.nodes);
        let (mut purposes, mut to) = (Vec::from_iter(spent.map(Purpose::Spends)), place.frame);
        if let Err(bound) = bound {
            purposes.push(Purpose::IsCut { bound: bound.name(), is_fair });
        } else {
            for node in nodes.clone().filter(|&node| core_of(rest.nodes[node]) != core_of(from.nodes[node])) {
                changes[levels.core(node)].new_core = self.engine.parts.core_local(core_of(rest.nodes[node]));
            }
            let frame = Parts::frame(rest);
            if frame != self.frame(place.frame).rest {
                to = self.frame_number(frame);
            }
            // A step that changes nothing is no step, unless a promise asks for a change.
            let need =
                if to != place.frame || self.world.is_omission(wrong) { Need::Nothing } else { Need::Change };
            purposes.push(Purpose::Leads { to, is_fair });
            purposes.extend(violated.into_iter().map(|property| Purpose::Violates { property, need }));
        }
        let [before, after] = [place.frame, to].map(|frame| self.frame(frame).settings);
        for edits in self.engine.parts.split_edit(edit).iter() {
            let mut changes = changes;
            changes.iter_mut().zip(edits).for_each(|(change, &edit)| change.edit = edit);
            for node in nodes.clone() {
                // A node's queues can only be brought to their normal form from the level of its core.
                let has_messages = changes[levels.queues(node)].iter().any(|it| *it != Change::SAME);
                let core = &mut changes[levels.core(node)];
                if has_messages || core.new_core != NONE || before[node] != after[node] {
                    core.normal = after[node];
                }
            }
            let numbers =
                changes.map(|it| if it == Change::SAME { SAME } else { self.engine.parts.changes.id(it) });
            self.new_steps.extend(purposes.iter().map(|&purpose| (purpose, numbers)));
        }
    }
}

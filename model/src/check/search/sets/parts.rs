//! Splits a state into *locals* and the *frame*, which is all the rest. A step changes each local by itself.
//!
//! Each node has a level for its *core*, which is its content with its `nodes.conf`. Below it is a level for the
//! *queue* of messages from each node.

use std::ops::Range;
use std::rc::Rc;

use super::Map;
use crate::check::explore::{Interner, Mix, Table};
use crate::check::scenario::MAX_NODES;
use crate::check::world::links::{source, target};
use crate::check::world::state::{Cell, KeyCell, Label, Rest, Stage, TransferCell, WorldState};
use crate::check::world::store::edit::Edit;
use crate::check::world::store::messages::Messages;
use crate::check::world::store::reads::{Outline, Query};
use crate::check::world::{Answer, World};

/// Stands for no number.
pub(super) const NONE: u32 = u32::MAX;

/// The content of a node, and what its `nodes.conf` has and has durably.
pub(super) type Core = [u32; 3];

pub(super) fn core_of(cell: Cell) -> Core {
    [cell.state, cell.saved, cell.synced]
}

fn with_core(cell: &mut Cell, core: Core) {
    [cell.state, cell.saved, cell.synced] = core;
}

/// The greatest number of levels.
pub(super) const MAX_LEVELS: usize = MAX_NODES * (MAX_NODES + 1);

/// The order of the levels. The nodes of a shard are neighbours, because their states depend most on each other.
#[derive(Clone, Copy)]
pub(super) struct Levels {
    nodes: usize,
    ranks: [usize; MAX_NODES],
}

impl Levels {
    pub(super) fn of(world: &World) -> Self {
        let (scenario, nodes) = (&world.scenario, world.shape.nodes);
        let key = |node: usize| (scenario.position(scenario.shard_of(node)).unwrap_or(node), node);
        let rank = |node: usize| (0..nodes).filter(|&other| node < nodes && key(other) < key(node)).count();
        Self { nodes, ranks: core::array::from_fn(rank) }
    }

    pub(super) fn count(self) -> usize {
        self.nodes * (self.nodes + 1)
    }

    pub(super) fn core(self, node: usize) -> usize {
        self.ranks[node] * (self.nodes + 1)
    }

    pub(super) fn queue(self, from: usize, to: usize) -> usize {
        self.core(to) + 1 + self.ranks[from]
    }

    /// Returns the levels of the queues to a node.
    pub(super) fn queues(self, to: usize) -> Range<usize> {
        self.core(to) + 1..self.core(to) + 1 + self.nodes
    }
}

/// Something that a step can read of a local.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Aspect {
    Outline,
    Header,
    /// The answer to the query with this number.
    Answer(u32),
    Core,
    /// The next message of a link.
    First(u8),
    /// The number of messages on a link.
    Count(u8),
    /// The FAILs that are kept as bits.
    Fails,
}

impl Aspect {
    /// Returns a number that no other aspect has.
    pub(super) fn number(self) -> u32 {
        match self {
            Self::Outline => 0,
            Self::Header => 1,
            Self::Core => 2,
            Self::Fails => 3,
            Self::Answer(query) => (3 << 8) + query,
            Self::First(link) => 1 << 8 | u32::from(link),
            Self::Count(link) => 2 << 8 | u32::from(link),
        }
    }
}

/// A core or a queue. The fields of the other are [`NONE`].
#[derive(Clone, Copy)]
pub(super) struct Local {
    pub(super) core: u32,
    outline: u32,
    header: u32,
    queue: u32,
    /// The number of its stale headers.
    pub(super) parked: u8,
}

/// What a step needs of one local, and does to it. A field that does not apply is [`NONE`].
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Change {
    pub(super) core: u32,
    pub(super) outline: u32,
    pub(super) header: u32,
    /// A list of queries with their answers.
    pub(super) answers: u32,
    pub(super) of_queue: Option<(Aspect, u32)>,
    /// The local that takes the place of a core.
    pub(super) new_core: u32,
    pub(super) edit: u32,
    /// What brings the result to its normal form: a setting for a core, and a listener for a queue.
    pub(super) normal: u32,
}

impl Change {
    /// It needs nothing and does nothing. Its number is [`SAME`].
    pub(super) const SAME: Self = Self {
        core: NONE,
        outline: NONE,
        header: NONE,
        answers: NONE,
        of_queue: None,
        new_core: NONE,
        edit: NONE,
        normal: NONE,
    };
}

pub(super) const SAME: u32 = 0;
/// Stands for the result of a change that overfills a link.
pub(super) const OVERFLOW: u32 = u32::MAX;

/// The numbers of all parts.
pub(super) struct Parts<'w> {
    world: &'w World,
    pub(super) levels: Levels,
    locals: Vec<Local>,
    cores: Vec<Core>,
    core_locals: Map<Core, u32>,
    outlines: Interner<Outline, Mix>,
    pub(super) queries: Interner<Query, Mix>,
    answers: Interner<Answer<'w>, Mix>,
    /// The answer to each query, by the numbers of the query and of a content.
    answered: Table<(u32, u32), u32, Mix>,
    /// Lists of answers, each as a query with its answer and the number of the rest of the list.
    answer_lists: Interner<[u32; 3], Mix>,
    queues: Vec<Messages>,
    queue_locals: Map<Vec<u8>, u32>,
    items: Interner<u64, Mix>,
    pub(super) changes: Interner<Change, Mix>,
    edits: Interner<Edit, Mix>,
    /// The alternatives of each edit, each with its part at each level.
    split_edits: Map<Edit, Rc<[[u32; MAX_LEVELS]]>>,
    /// The *settings*: a node, and all of a frame that the normal forms of its locals depend on.
    settings: Vec<(usize, Rest)>,
    setting_numbers: Map<Vec<u8>, u32>,
    /// The *listeners*: a setting and a core, each with the normal form of that core.
    listeners: Table<(u32, u32), u32, Mix>,
    edited: Map<(u32, u32), Vec<u32>>,
    normal_queues: Map<(u32, u32), u32>,
    /// Whether a local would change again in the next step of any node. Sets do not follow such a world.
    pub(super) is_restless: bool,
    /// Whether some change has had the result [`OVERFLOW`].
    pub(super) may_overflow: bool,
}

impl<'w> Parts<'w> {
    pub(super) fn new(world: &'w World) -> Self {
        let changes = Interner::new();
        changes.id(Change::SAME);
        Self {
            world,
            levels: Levels::of(world),
            locals: Vec::new(),
            cores: Vec::new(),
            core_locals: Map::default(),
            outlines: Interner::new(),
            queries: Interner::new(),
            answers: Interner::new(),
            answered: Table::new(),
            answer_lists: Interner::new(),
            queues: Vec::new(),
            queue_locals: Map::default(),
            items: Interner::new(),
            changes,
            edits: Interner::new(),
            split_edits: Map::default(),
            settings: Vec::new(),
            setting_numbers: Map::default(),
            listeners: Table::new(),
            edited: Map::default(),
            normal_queues: Map::default(),
            is_restless: false,
            may_overflow: false,
        }
    }

    /// Estimates the memory of the tables that grow.
    pub(super) fn bytes(&self) -> usize {
        let entries = self.listeners.len() + self.changes.len() + self.edited.len();
        300 * self.locals.len()
            + 80 * entries
            + 24 * (self.normal_queues.len() + self.answered.len() + self.answer_lists.len())
    }

    #[inline]
    pub(super) fn local(&self, number: u32) -> Local {
        self.locals[number as usize]
    }

    pub(super) fn core_local(&mut self, core: Core) -> u32 {
        *self.core_locals.entry(core).or_insert_with(|| {
            let (contents, [content, ..]) = (&self.world.contents, core);
            let (outline, header) =
                (self.outlines.id(contents.outline(content).clone()), contents.header(content));
            self.locals.push(Local {
                core: self.cores.len() as u32,
                outline,
                header,
                queue: NONE,
                parked: 0,
            });
            self.cores.push(core);
            self.locals.len() as u32 - 1
        })
    }

    fn queue_local(&mut self, messages: &Messages) -> u32 {
        let mut bytes = Vec::new();
        messages.encode(&mut bytes);
        *self.queue_locals.entry(bytes).or_insert_with(|| {
            let (queue, parked) = (self.queues.len() as u32, messages.parked() as u8);
            self.locals.push(Local { core: NONE, outline: NONE, header: NONE, queue, parked });
            self.queues.push(messages.clone());
            self.locals.len() as u32 - 1
        })
    }

    fn core(&self, local: u32) -> Core {
        self.cores[self.local(local).core as usize]
    }

    #[inline]
    fn queue(&self, local: u32) -> &Messages {
        &self.queues[self.local(local).queue as usize]
    }

    /// Returns the frame of a state.
    pub(super) fn frame(mut rest: Rest) -> Rest {
        rest.nodes.iter_mut().for_each(|cell| with_core(cell, Core::default()));
        rest
    }

    /// Returns the locals of a state.
    pub(super) fn split(&mut self, state: &WorldState) -> Vec<u32> {
        let (nodes, mut locals) = (0..self.world.shape.nodes, vec![NONE; self.levels.count()]);
        for to in nodes.clone() {
            locals[self.levels.core(to)] = self.core_local(core_of(state.nodes[to]));
            for from in nodes.clone() {
                let mut queue = Messages::default();
                let items =
                    state.messages.iter().filter(|it| (source(it.link), target(it.link)) == (from, to));
                items.for_each(|item| queue.push(*item));
                queue.fails[to] = if from == to { state.messages.fails[to] } else { 0 };
                locals[self.levels.queue(from, to)] = self.queue_local(&queue);
            }
        }
        locals
    }

    pub(super) fn join(&self, frame: &Rest, locals: &[u32]) -> WorldState {
        let mut state = WorldState { rest: frame.clone(), messages: Messages::default() };
        for node in 0..self.world.shape.nodes {
            with_core(&mut state.nodes[node], self.core(locals[self.levels.core(node)]));
            for queue in locals[self.levels.queues(node)].iter().map(|&local| self.queue(local)) {
                queue.iter().for_each(|item| state.messages.push(*item));
                state.messages.fails[node] |= queue.fails[node];
            }
        }
        state
    }

    /// Returns a number that is equal for two locals of a level exactly if this aspect is.
    #[inline]
    pub(super) fn value(&self, local: u32, aspect: Aspect) -> u32 {
        match aspect {
            Aspect::Outline => self.local(local).outline,
            Aspect::Header => self.local(local).header,
            Aspect::Answer(query) => *self.answered.answer((query, self.core(local)[0]), |&(_, content)| {
                self.answers.id(self.world.answer(content, *self.queries.get(query)))
            }),
            Aspect::Core => self.local(local).core,
            Aspect::First(link) => {
                self.queue(local).first(link).map_or(0, |it| 1 + self.items.id(it.packed()))
            }
            Aspect::Count(link) => self.queue(local).on_link(link).count() as u32,
            Aspect::Fails => self.queue(local).fails.iter().fold(0, |all, bits| all | u32::from(*bits)),
        }
    }

    /// Returns a list of answers with a further one.
    pub(super) fn with_answer(&self, list: u32, query: u32, answer: u32) -> u32 {
        self.answer_lists.id([query, answer, list])
    }

    fn has_answers(&self, local: u32, list: u32) -> bool {
        list == NONE || {
            let [query, answer, rest] = *self.answer_lists.get(list);
            self.value(local, Aspect::Answer(query)) == answer && self.has_answers(local, rest)
        }
    }

    /// Returns the alternatives of an edit, each with the number of its part at each level.
    pub(super) fn split_edit(&mut self, edit: Edit) -> Rc<[[u32; MAX_LEVELS]]> {
        let (levels, nodes) = (self.levels, 0..self.world.shape.nodes);
        let split = |edit: &Edit| {
            let mut parts = [NONE; MAX_LEVELS];
            for (from, to) in nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to))) {
                let part = Some(edit.between(from, to)).filter(|part| !part.is_nothing());
                parts[levels.queue(from, to)] = part.map_or(NONE, |part| self.edits.id(part));
            }
            parts
        };
        Rc::clone(
            self.split_edits
                .entry(edit)
                .or_insert_with_key(|it| it.alternatives().iter().map(split).collect()),
        )
    }

    /// Returns the number of all that [`World::normalise`] reads of a frame, for one node. The fewer settings
    /// there are, the more frames share their results.
    pub(super) fn setting(&mut self, frame: &Rest, node: usize) -> u32 {
        let Rest { nodes, budgets, cut_out, cut_in, cut_links, partitions, .. } = *frame;
        let mut read = Rest { nodes, budgets, cut_out, cut_in, cut_links, partitions, ..Rest::default() };
        let has = |key: &KeyCell| key.memory[node] != Label::None;
        let keys = read.keys.iter_mut().zip(&frame.keys).filter(|(_, key)| has(key));
        keys.for_each(|(key, _)| key.memory[node] = Label::Latest);
        if frame.blocked(node) {
            read.transfers.push(TransferCell {
                from: node as u8,
                stage: Stage::Sent,
                ..TransferCell::default()
            });
        }
        let mut bytes = vec![node as u8];
        read.encode(self.world.shape, &mut bytes);
        *self.setting_numbers.entry(bytes).or_insert_with(|| {
            // The other nodes need some content, which does not matter.
            let first = &self.world.initial[0].nodes;
            read.nodes.iter_mut().zip(first).for_each(|(cell, first)| with_core(cell, core_of(*first)));
            self.settings.push((node, read));
            self.settings.len() as u32 - 1
        })
    }

    /// Appends the locals that a change makes of one. There is none if the change is not possible. For a core,
    /// it returns the listener that brings the node's queues to their normal form.
    pub(super) fn apply(&mut self, change: u32, from: u32, results: &mut Vec<u32>) -> Option<u32> {
        let (change, local) = (*self.changes.get(change), self.local(from));
        let needs =
            [(change.core, local.core), (change.outline, local.outline), (change.header, local.header)];
        if needs.iter().any(|&(needed, value)| needed != NONE && needed != value)
            || change.of_queue.is_some_and(|(aspect, value)| self.value(from, aspect) != value)
            || !self.has_answers(from, change.answers)
        {
            return None;
        }
        if local.core != NONE {
            let core = if change.new_core == NONE { from } else { change.new_core };
            let listener = (change.normal != NONE).then(|| self.listener(change.normal, core));
            results.push(listener.map_or(core, |it| self.listeners.entry(it).1));
            return listener;
        }
        let start = results.len();
        match change.edit {
            NONE => results.push(from),
            edit => results.extend_from_slice(self.edited(edit, from)),
        }
        for result in results[start..].iter_mut().filter(|it| **it != OVERFLOW && change.normal != NONE) {
            *result = self.normal_queue(change.normal, *result);
        }
        None
    }

    fn edited(&mut self, edit: u32, local: u32) -> &[u32] {
        if !self.edited.contains_key(&(edit, local)) {
            let mut all = Vec::new();
            self.edits.get(edit).apply(self.queue(local), self.world.room(), &mut |it| all.push(it));
            self.may_overflow |= all.iter().any(Result::is_err);
            let all = all.iter().map(|it| it.as_ref().map_or(OVERFLOW, |it| self.queue_local(it))).collect();
            self.edited.insert((edit, local), all);
        }
        &self.edited[&(edit, local)]
    }

    /// Returns the normal forms of a core and of messages to its node.
    fn normalised(&self, (setting, core): (u32, u32), messages: Messages) -> (Core, Messages) {
        let (node, rest) = &self.settings[setting as usize];
        let mut state = WorldState { rest: rest.clone(), messages };
        with_core(&mut state.nodes[*node], self.core(core));
        self.world.normalise(&mut state);
        (core_of(state.nodes[*node]), state.messages)
    }

    fn listener(&mut self, setting: u32, core: u32) -> u32 {
        self.listeners.find(&(setting, core)).unwrap_or_else(|| {
            let normal = self.core_local(self.normalised((setting, core), Messages::default()).0);
            self.is_restless |=
                self.normalised((setting, normal), Messages::default()).0 != self.core(normal);
            self.listeners.number((setting, core), |_| normal)
        })
    }

    fn normal_queue(&mut self, listener: u32, local: u32) -> u32 {
        if self.queue(local).is_empty() {
            return local;
        }
        if let Some(&known) = self.normal_queues.get(&(listener, local)) {
            return known;
        }
        let ((setting, core), normal_core) = *self.listeners.entry(listener);
        let (_, messages) = self.normalised((setting, core), self.queue(local).clone());
        self.is_restless |=
            normal_core != core && self.normalised((setting, normal_core), messages.clone()).1 != messages;
        let normal = self.queue_local(&messages);
        self.normal_queues.insert((listener, local), normal);
        normal
    }
}

//! One pass of a reduced search. It delivers inert messages in the step that makes them inert, and notes
//! what the nodes become.

use std::io;

use super::futures::{Futures, Local};
use super::inert::{Delivery, Judge};
use crate::check::explore::{Diversion, Interner, Mix, Pair, Parts};
use crate::check::scenario::{FaultKind, link_bit};
use crate::check::search::travel::{Read, Written};
use crate::check::world::World;
use crate::check::world::links::{link, source, target};
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::memo::{Answers, Column};
use crate::check::world::store::messages::{Item, Messages};
use crate::check::world::store::parts::number_of_messages;
use crate::check::world::store::tables::{Kind, Renumber};

/// What a pass has noted for its correction. Other processes and a resumed search need all of it.
#[derive(serde::Serialize, serde::Deserialize)]
struct Lists {
    changes: Vec<(Local, Local)>,
    assumptions: Vec<Delivery>,
    broadcasts: Vec<(Item, u32)>,
}

impl Lists {
    fn renumbered(mut self, new: Renumber<'_>) -> Self {
        for (from, to) in &mut self.changes {
            (from.state, to.state) = (new(Kind::Node, from.state), new(Kind::Node, to.state));
        }
        for Delivery { item, sender, receiver, .. } in &mut self.assumptions {
            item.renumber(new);
            (sender.state, receiver.state) = (new(Kind::Node, sender.state), new(Kind::Node, receiver.state));
        }
        for (pong, sender) in &mut self.broadcasts {
            pong.renumber(new);
            *sender = new(Kind::Node, *sender);
        }
        self
    }
}

/// All that a pass reads of a state besides its messages.
#[derive(PartialEq, Eq, Hash)]
struct View {
    nodes: Vec<Local>,
    /// The ordered pairs of nodes between which a message and its answer can arrive now, as bits of [`link_bit`].
    ready: u64,
}

pub(super) struct Pass<'w> {
    world: &'w World,
    judge: Judge<'w>,
    views: Interner<View, Mix>,
    changes: Interner<(Local, Local), Mix>,
}

/// What a thread remembers of a pass.
#[derive(Default)]
pub(super) struct Memory {
    /// The number of the view of each rest.
    views: Column<u32>,
    /// The pairs of views whose changes are noted.
    noted: Answers<u32, ()>,
    /// The messages that stay, by the numbers of the view and of the messages.
    left: Answers<u32, u32>,
}

impl<'w> Pass<'w> {
    pub(super) fn new(world: &'w World, futures: Futures) -> Self {
        Self { world, judge: Judge::new(world, futures), views: Interner::new(), changes: Interner::new() }
    }

    /// Returns the pass that has to follow this finished one, if a message that it has taken for inert has an
    /// effect in a future that it has found.
    pub(super) fn correction(&self) -> Option<Self> {
        let mut futures = self.judge.futures.clone();
        self.changes.entries().for_each(|&((from, to), ())| futures.add(from, to));
        let judge = Judge::new(self.world, futures);
        let is_right = self.judge.assumptions().all(|delivery| judge.is_inert(delivery));
        (!is_right).then(|| Self::new(self.world, judge.futures))
    }

    fn view(&self, s: &Rest) -> View {
        let (world, nodes) = (self.world, 0..self.world.shape.nodes);
        // A connection breaks only while it carries a message, so any message enables that step.
        let may_break =
            world.accounts.iter().zip(s.budgets).any(|(it, left)| it.kind == FaultKind::Reset && left > 0);
        let mut ready = 0;
        for from in
            nodes.clone().filter(|&from| !may_break && (s.runs(from) || s.nodes[from].life.has_ended()))
        {
            for to in nodes.clone().filter(|&to| s.runs(to) && world.open_both(s, from, to)) {
                ready |= link_bit(from, to);
            }
        }
        View { nodes: nodes.map(|node| Local::of(s, node)).collect(), ready }
    }

    #[inline]
    fn view_of(&self, parts: &Parts, memory: &mut Memory, state: Pair) -> u32 {
        let [rest, _] = state.halves();
        memory.views.get(rest).unwrap_or_else(|| {
            let view = self.views.id(self.view(&self.world.state_of(parts, state)));
            memory.views.set(rest, view);
            view
        })
    }

    /// Delivers the inert messages that are next on their links, and their answers. Each delivery is a fair step
    /// of the world, so a pass takes only runs of the world, even if it judges wrongly.
    fn deliver(&self, view: &View, WorldState { rest, messages }: &mut WorldState) {
        loop {
            let Some(link) =
                messages.firsts().find(|it| self.arrives(view, messages, **it)).map(|it| it.link)
            else {
                return;
            };
            messages.pop(link);
            while messages.first(link).is_some_and(|next| self.world.tells_nothing(rest, *next)) {
                messages.pop(link);
            }
        }
    }

    fn arrives(&self, view: &View, messages: &Messages, item: Item) -> bool {
        let (from, to) = (source(item.link), target(item.link));
        let (forth, back) = (link(from, to, false), link(to, from, false));
        view.ready & link_bit(from, to) != 0
            && self.judge.is_inert(Delivery {
                item: Item { twice: false, ..item },
                sender: view.nodes[from],
                receiver: view.nodes[to],
                may_be_answered: messages.first(back).is_none(),
                pong_waits: messages.iter().any(|it| it.is_pong() && [forth, back].contains(&it.link)),
            })
    }
}

impl Diversion<World> for Pass<'_> {
    type Memory = Memory;

    fn name(&self) -> String {
        let (changes, broadcasts) = (self.judge.futures.changes(), self.judge.broadcasts.len());
        format!("the partial-order reduction with {changes} known changes and {broadcasts} broadcasts")
    }

    fn memory_bytes(memory: &Memory) -> usize {
        memory.views.bytes() + memory.noted.bytes() + memory.left.bytes()
    }

    fn write_lists(&self, written: &mut Written, lens: &mut Vec<usize>, out: &mut Vec<u8>) {
        lens.resize(3, 0);
        let lists = Lists {
            changes: self.changes.entries().skip(lens[0]).map(|it| it.0).collect(),
            assumptions: self.judge.assumptions().skip(lens[1]).collect(),
            broadcasts: self.world.contents.broadcasts.entries().skip(lens[2]).map(|it| it.0).collect(),
        };
        let more = [lists.changes.len(), lists.assumptions.len(), lists.broadcasts.len()];
        lens.iter_mut().zip(more).for_each(|(len, more)| *len += more);
        self.world.write_value(written, out, |new| {
            postcard::to_vec(&lists.renumbered(new)).expect("numbers can be written")
        });
    }

    fn read_lists(&self, read: &mut Read, input: &mut &[u8]) -> io::Result<()> {
        let lists = self.world.read_value(read, input, |bytes, new| {
            postcard::from_bytes(bytes).map(|it: Lists| it.renumbered(new))
        });
        let Lists { changes, assumptions, broadcasts } = lists?.map_err(io::Error::other)?;
        for change in changes {
            self.changes.id(change);
        }
        for broadcast in broadcasts {
            self.world.contents.broadcasts.id(broadcast);
        }
        // The judge notes each delivery that it is asked about.
        let agrees = assumptions.into_iter().all(|delivery| self.judge.is_inert(delivery));
        agrees.then_some(()).ok_or_else(|| io::Error::other("two runs of a pass disagree on a message"))
    }

    fn state(&self, mut to: WorldState) -> Option<WorldState> {
        self.deliver(&self.view(&to), &mut to);
        Some(to)
    }

    fn pair(&self, parts: &Parts, memory: &mut Memory, from: Pair, to: Pair) -> Option<Pair> {
        let (before, after) = (self.view_of(parts, memory, from), self.view_of(parts, memory, to));
        if before != after && memory.noted.get((before, after)).is_none() {
            memory.noted.insert((before, after), ());
            let pairs = self.views.get(before).nodes.iter().zip(&self.views.get(after).nodes);
            for (&old, &new) in pairs.filter(|(old, new)| old != new) {
                self.changes.id((old, new));
            }
        }
        let [rest, messages] = to.halves();
        let left = memory.left.get((after, messages)).unwrap_or_else(|| {
            let mut state = self.world.state_of(parts, to);
            self.deliver(self.views.get(after), &mut state);
            let left = number_of_messages(parts, &state.messages);
            memory.left.insert((after, messages), left);
            left
        });
        Some(Pair::new(rest, left))
    }
}

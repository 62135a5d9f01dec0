//! One pass of a reduced search. It delivers inert messages in the step that makes them inert, and notes
//! what the nodes become.

use super::futures::{Futures, Local};
use super::inert::{Delivery, Judge};
use crate::check::explore::{Diversion, Interner, Mix, Pair, Parts};
use crate::check::scenario::{FaultKind, link_bit};
use crate::check::world::World;
use crate::check::world::events::links::{link, source, target};
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::memo::{Answers, Column};
use crate::check::world::store::messages::{Item, Messages};
use crate::check::world::store::successors::number_of_messages;

/// The greatest size of the answers that a thread remembers.
const MAX_BYTES: usize = 128 << 20;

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
            if memory.left.bytes() + memory.noted.bytes() > MAX_BYTES {
                *memory = Memory::default();
            }
            let mut state = self.world.state_of(parts, to);
            self.deliver(self.views.get(after), &mut state);
            let left = number_of_messages(parts, &state.messages);
            memory.left.insert((after, messages), left);
            left
        });
        Some(Pair::new(rest, left))
    }
}

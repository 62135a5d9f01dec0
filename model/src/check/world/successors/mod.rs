//! Finds the steps of a state. Many states share what is found.
//!
//! A state is a pair of numbers: one stands for the messages under way, and one for everything
//! else, which is called the *rest*. Steps are computed for a rest alone, or for a rest and one
//! message that arrives. They are remembered as a list of events. Each event says what the rest
//! becomes, and how the messages change. Thousands of states share each list. If some nodes are
//! exchangeable, they are put in order after the step.

mod direct;
mod instant;
mod scheduled;
pub(super) mod sections;

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::ops::Range;

use super::events::sink::{Event, Events, HeartbeatLink, Hop, NOTHING, Sink};
use super::store::edit::Bound;
use super::store::memo::{Answers, Column};
use super::store::messages::{Item, Messages};
use super::store::parts::{messages_of, number_of_messages};
use crate::check::explore::{Mix, Pair, Parts, StepKind, Taken};
use crate::check::old_phrases::contains_any;
use crate::check::scenario::MAX_NODES;
use crate::check::world::events::calls::FirstNews;
use crate::check::world::links::target;
use crate::check::world::reduce::outdated::Listener;
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::{LEFT_OUT, Move, World};

/// Stands for the results of an edit that is not possible.
const IMPOSSIBLE: u32 = u32::MAX;
/// These bits tell the keys of losses and of FAILs from [`Item::packed`].
const LOSS: u64 = 1 << 30;
const FAIL: u64 = 1 << 31;

/// The number of each node's [`Listener`].
type Audience = [u32; MAX_NODES];

/// What a thread remembers of earlier states. All of it can be computed again.
#[derive(Default)]
pub struct Memory {
    events: Vec<Event>,
    /// The events of each rest, and whether messages may be lost in it.
    of_rest: Column<(u32, u32, bool)>,
    /// The events of a rest with an arriving message, with losses on a link, or with a FAIL that is kept
    /// as a bit.
    of_message: Answers<u64, (u32, u32)>,
    firsts: Vec<First>,
    /// The first message of each link, by the number of the messages under way.
    of_messages: Column<(u32, u32)>,
    after: Vec<After>,
    /// The first result of applying an edit to messages, by both numbers.
    edited: Answers<u32, u32>,
    listeners: HashMap<Listener, u32, BuildHasherDefault<Mix>>,
    /// The audience of each rest. It is found only when a message is next that may tell its receiver
    /// nothing.
    audiences: Column<Audience>,
    /// Whether a message tells its receiver nothing new, by the listener and the message.
    known_messages: Answers<u64, bool>,
    /// The messages without the first one of a link.
    popped: Answers<u32, u32>,
    /// Each rest with exchangeable nodes in order, and the ways that lead to this order.
    ordered: Column<(u32, u32)>,
    /// The messages after these ways, by the numbers of the messages and of the ways.
    renamed: Answers<u32, u32>,
    /// The numbers of states whose rest was remembered (`shared`) and was new (`alone`).
    shared: u64,
    alone: u64,
}

/// The message that is next on its link.
#[derive(Clone, Copy)]
struct First {
    item: Item,
    /// The number of messages on the link.
    count: u8,
}

/// The messages after a step.
#[derive(Clone, Copy)]
struct After {
    /// The number of the messages, unless a bound forbids the step. A `Result` would be larger.
    messages: u32,
    bound: Option<Bound>,
    /// Whether the edit has no further result.
    is_last: bool,
    /// The next message of some link may tell its receiver nothing.
    may_shrink: bool,
}

impl Memory {
    /// The greatest size, however large the budget of a search is.
    const MAX_BYTES: usize = 512 << 20;

    /// When this number of rests was new, more states must have had a remembered one. Otherwise
    /// remembering takes longer than it saves.
    const ENOUGH: u64 = 1 << 16;

    fn is_no_help(&self) -> bool {
        self.alone > Self::ENOUGH && self.alone > self.shared
    }

    pub(crate) fn bytes(&self) -> usize {
        let lists = size_of_val(&*self.events) + size_of_val(&*self.firsts) + size_of_val(&*self.after);
        let of_rests =
            self.of_rest.bytes() + self.of_message.bytes() + self.audiences.bytes() + self.ordered.bytes();
        let of_messages =
            self.of_messages.bytes() + self.edited.bytes() + self.popped.bytes() + self.renamed.bytes();
        let of_listeners =
            self.listeners.capacity() * size_of::<(Listener, u32)>() + self.known_messages.bytes();
        lists + of_rests + of_messages + of_listeners
    }

    /// Forgets all but whether remembering helps. The lists keep their room, because lists that grow again
    /// leave gaps in the heap.
    pub(crate) fn forget(&mut self) {
        let Self { mut events, mut firsts, mut after, shared, alone, .. } = std::mem::take(self);
        events.clear();
        firsts.clear();
        after.clear();
        *self = Self { events, firsts, after, shared, alone, ..Self::default() };
    }
}

impl World {
    /// Returns whether a step is one of those that are left out ([`World::without`]).
    pub(crate) fn is_left_out(&self, from: &WorldState, what: Move) -> bool {
        !self.left_out.is_empty() && contains_any(self.tell(from, what), &self.left_out)
    }

    /// Finds all steps of a state. Their order depends on the state alone.
    pub(crate) fn hops(
        &self,
        parts: &Parts,
        memory: &mut Memory,
        from: Pair,
        visit: &mut impl FnMut(Hop<Pair>),
    ) {
        if self.shape.ranks_steps() || memory.is_no_help() {
            let (state, [_, messages]) = (self.state_of(parts, from), from.halves());
            let mut bytes = Vec::with_capacity(64);
            return self.hops_directly(&state, &mut |hop| {
                visit(hop.map(|to| {
                    let same = to.messages == state.messages;
                    let messages = if same { messages } else { number_of_messages(parts, &to.messages) };
                    Pair::new(self.number_of_rest(parts, &to.rest, &mut bytes), messages)
                }));
            });
        }
        if memory.bytes() > Memory::MAX_BYTES {
            memory.forget();
        }
        let [rest, messages] = from.halves();
        let mut way = Way { world: self, parts, memory, from, may_shrink: false, messages: None, visit };
        let firsts = way.firsts(messages);
        way.may_shrink =
            way.memory.firsts[places(&firsts)].iter().any(|first| self.may_be_left_out(first.item));
        let (own, may_lose) = way.events_of_rest(rest);
        let mut at = own.start;
        for first in firsts.clone() {
            let item = way.memory.firsts[first as usize].item;
            at = way.follow_heartbeats(at..own.end, HeartbeatLink::new(item.link));
            let arrival = way.events_with(rest, item.packed(), |s, events| self.arrives(s, item, events));
            way.follow_all(arrival);
        }
        at = way.follow_heartbeats(at..own.end, HeartbeatLink::NONE);
        for first in firsts.filter(|_| may_lose) {
            let First { item: Item { link, .. }, count } = way.memory.firsts[first as usize];
            let key = LOSS | u64::from(link) << 8 | u64::from(count);
            let losses = way.events_with(rest, key, |s, events| self.losses(s, link, count, events));
            way.follow_all(losses);
        }
        if self.shape.fails {
            for (to, subject) in messages_of(parts, messages).fail_bits() {
                let key = FAIL | u64::from(to) << 8 | u64::from(subject);
                let arrival =
                    way.events_with(rest, key, |s, events| self.fail_arrives(s, to, subject, events));
                way.follow_all(arrival);
            }
        }
        way.follow_all(at..own.end);
    }
}

/// Merges equal events into one. Events that may violate a property are not merged.
fn merge_equal(events: &mut Vec<Event>, start: usize) {
    let mut end = start;
    for at in start..events.len() {
        let event = events[at];
        let does_the_same = |other: &&mut Event| {
            // Most events already differ in the rest, which is compared quickly.
            other.to == event.to
                && other.wrong == 0
                && other.times < u8::MAX
                && Event { what: event.what, times: 1, ..**other } == event
        };
        if let Some(first) = events[start..end].iter_mut().find(does_the_same) {
            first.times += 1;
        } else {
            events[end] = event;
            end += 1;
        }
    }
    events.truncate(end);
}

fn places(range: &Range<u32>) -> Range<usize> {
    range.start as usize..range.end as usize
}

/// The state whose steps are found at the moment.
struct Way<'a, V> {
    world: &'a World,
    parts: &'a Parts,
    memory: &'a mut Memory,
    from: Pair,
    /// The next message of some link may tell its receiver nothing.
    may_shrink: bool,
    /// The messages of the state, once they are decoded.
    messages: Option<Messages>,
    visit: &'a mut V,
}

impl<V: FnMut(Hop<Pair>)> Way<'_, V> {
    /// Follows the heartbeats on links ahead of the link `busy`, and returns where the next events
    /// begin. On `busy` itself a message waits, so no heartbeat can arrive there, unless headers
    /// are queued like other messages.
    fn follow_heartbeats(&mut self, events: Range<u32>, busy: HeartbeatLink) -> u32 {
        let queues = self.world.scenario.options.queues.is_some();
        for at in events.clone() {
            let event = self.memory.events[at as usize];
            if event.link.is_none() || event.link > busy {
                return at;
            }
            if event.link < busy || queues {
                self.follow(event);
            }
        }
        events.end
    }

    fn follow_all(&mut self, events: Range<u32>) {
        for at in events {
            self.follow(self.memory.events[at as usize]);
        }
    }

    fn follow(&mut self, event: Event) {
        let [_, messages] = self.from.halves();
        if event.edit == NOTHING {
            return self
                .take(event, After { messages, bound: None, is_last: true, may_shrink: self.may_shrink });
        }
        let known = self.memory.edited.get((messages, event.edit));
        let mut at = known.unwrap_or_else(|| self.edit(event.edit));
        while at != IMPOSSIBLE {
            let after = self.memory.after[at as usize];
            self.take(event, after);
            at = if after.is_last { IMPOSSIBLE } else { at + 1 };
        }
    }

    fn take(&mut self, mut event: Event, after: After) {
        let to = match (event.to, after.bound.map_or(Ok(after.messages), Err)) {
            (Ok(rest), Ok(messages)) => {
                let messages = if after.may_shrink { self.hear(event, messages) } else { messages };
                Ok(Pair::new(rest, messages))
            }
            (Err(bound), _) | (_, Err(bound)) => Err(bound),
        };
        if to == Ok(self.from) {
            if !self.world.is_omission(event.wrong) {
                return;
            }
            event.kind = StepKind::Neither;
        }
        if let Some(budget) = event.spent {
            self.world.tried.budget_spent(budget.into());
        }
        let taken = match to {
            Ok(_) if self.is_left_out(event.what) => Taken::cut_off(event.kind, LEFT_OUT),
            Ok(to) => Taken::to(event.kind, self.in_order(to)),
            Err(bound) => Taken::cut_off(event.kind, bound.name()),
        };
        (self.visit)(Hop { what: event.what, wrong: event.wrong, times: event.times, taken });
    }

    /// Puts the exchangeable nodes of a state in order.
    fn in_order(&mut self, state: Pair) -> Pair {
        let (world, parts) = (self.world, self.parts);
        let Some(symmetry) = &world.symmetry else { return state };
        let [rest, messages] = state.halves();
        let (rest, ways) = self.memory.ordered.get(rest).unwrap_or_else(|| {
            let (ordered, ways) = symmetry.rest_in_order(&world.contents, &world.rest(parts, rest));
            let found = (world.number_of_rest(parts, &ordered, &mut Vec::with_capacity(64)), ways);
            self.memory.ordered.set(rest, found);
            found
        });
        if ways == Symmetry::NO_CHANGE {
            return Pair::new(rest, messages);
        }
        let messages = self.memory.renamed.get((messages, ways)).unwrap_or_else(|| {
            let before = messages_of(parts, messages);
            let found =
                number_of_messages(parts, &symmetry.messages_in_order(&world.contents, &before, ways));
            self.memory.renamed.insert((messages, ways), found);
            found
        });
        Pair::new(rest, messages)
    }

    fn is_left_out(&self, what: Move) -> bool {
        let is_asked = !self.world.left_out.is_empty();
        is_asked && self.world.is_left_out(&self.world.state_of(self.parts, self.from), what)
    }

    /// Returns the events that need no message, and whether messages may be lost.
    fn events_of_rest(&mut self, number: u32) -> (Range<u32>, bool) {
        if let Some((start, end, may_lose)) = self.memory.of_rest.get(number) {
            self.memory.shared += 1;
            return (start..end, may_lose);
        }
        self.memory.alone += 1;
        let (world, nodes, mut may_lose) = (self.world, 0..self.world.shape.nodes, false);
        let found = self.find(number, |rest, events| {
            let first = FirstNews::default();
            world.links_in_use(rest).for_each(|link| world.heartbeats(rest, link, &first, events));
            world.own_moves(rest, events);
            may_lose = world.shape.faults
                && nodes.clone().any(|from| nodes.clone().any(|to| world.may_lose(rest, from, to)));
        });
        self.memory.of_rest.set(number, (found.start, found.end, may_lose));
        (found, may_lose)
    }

    /// Returns the events of a rest that depend on the messages only through this key.
    #[inline]
    fn events_with(
        &mut self,
        number: u32,
        key: u64,
        moves: impl FnOnce(&Rest, &mut Events<'_>),
    ) -> Range<u32> {
        if let Some((start, end)) = self.memory.of_message.get((number, key)) {
            return start..end;
        }
        let found = self.find(number, moves);
        self.memory.of_message.insert((number, key), (found.start, found.end));
        found
    }

    fn find(&mut self, number: u32, moves: impl FnOnce(&Rest, &mut Events<'_>)) -> Range<u32> {
        let (world, parts) = (self.world, self.parts);
        let start = self.memory.events.len() as u32;
        let rest = world.rest(parts, number);
        let sink = Sink::List(parts, &mut self.memory.events);
        moves(&rest, &mut Events { bytes: Vec::with_capacity(64), ..Events::new(world, &rest, sink) });
        if world.left_out.is_empty() && !world.own.judges_steps() {
            merge_equal(&mut self.memory.events, start as usize);
        }
        start..self.memory.events.len() as u32
    }

    /// Applies an edit to the messages of the state, and returns where its results begin.
    #[inline(never)]
    fn edit(&mut self, edit: u32) -> u32 {
        let (world, parts, [_, number]) = (self.world, self.parts, self.from.halves());
        let (start, all) = (self.memory.after.len(), &mut self.memory.after);
        let before = self.messages.get_or_insert_with(|| messages_of(parts, number));
        world.contents.edits.get(edit).apply(before, world.room(), &mut |after| {
            let may_shrink =
                after.as_ref().is_ok_and(|it| it.firsts().any(|item| world.may_be_left_out(*item)));
            let messages = after
                .as_ref()
                .map_or(0, |it| if it == before { number } else { number_of_messages(parts, it) });
            all.push(After { messages, bound: after.err(), is_last: false, may_shrink });
        });
        let found = all[start..].last_mut().map_or(IMPOSSIBLE, |last| {
            last.is_last = true;
            start as u32
        });
        self.memory.edited.insert((number, edit), found);
        found
    }

    /// Returns the first message of each link.
    fn firsts(&mut self, number: u32) -> Range<u32> {
        if let Some((start, end)) = self.memory.of_messages.get(number) {
            return start..end;
        }
        let messages = messages_of(self.parts, number);
        let start = self.memory.firsts.len() as u32;
        self.memory.firsts.extend(
            messages.firsts().map(|&item| First { item, count: messages.on_link(item.link).count() as u8 }),
        );
        let found = start..self.memory.firsts.len() as u32;
        self.memory.of_messages.set(number, (found.start, found.end));
        found
    }

    /// Removes the broadcast PONGs that are next on their link and tell their receiver nothing.
    /// Each of them arrives at once.
    ///
    /// So such a PONG can no longer arrive later, when it might tell something again. No behaviour
    /// is lost: a heartbeat with this header can still arrive while the sender's header stays the
    /// same. After that a stale header can, up to the bound `stale_headers`.
    fn hear(&mut self, event: Event, mut messages: u32) -> u32 {
        let audience = self.audience_of(event.hearing);
        let [own, _] = self.from.halves();
        // If the messages and the audience stay the same, no further PONG has to be delivered.
        if event.edit == NOTHING && audience == self.audience_of(own) {
            return messages;
        }
        'again: loop {
            for at in self.firsts(messages) {
                let item = self.memory.firsts[at as usize].item;
                if self.world.may_be_left_out(item)
                    && self.knows(event.hearing, audience[target(item.link)], item)
                {
                    messages = self.without_first(messages, item.link);
                    continue 'again;
                }
            }
            return messages;
        }
    }

    #[inline]
    fn audience_of(&mut self, rest: u32) -> Audience {
        self.memory.audiences.get(rest).unwrap_or_else(|| self.find_audience(rest))
    }

    #[inline(never)]
    fn find_audience(&mut self, number: u32) -> Audience {
        let (rest, mut audience) = (self.world.rest(self.parts, number), Audience::default());
        for (node, listener) in audience.iter_mut().enumerate().take(self.world.shape.nodes) {
            let next = self.memory.listeners.len() as u32;
            *listener = *self.memory.listeners.entry(rest.listener(node)).or_insert(next);
        }
        self.memory.audiences.set(number, audience);
        audience
    }

    fn without_first(&mut self, messages: u32, link: u8) -> u32 {
        self.memory.popped.get((messages, link.into())).unwrap_or_else(|| {
            let mut left = messages_of(self.parts, messages);
            left.pop(link);
            let left = number_of_messages(self.parts, &left);
            self.memory.popped.insert((messages, link.into()), left);
            left
        })
    }

    #[inline]
    fn knows(&mut self, rest: u32, listener: u32, item: Item) -> bool {
        self.memory.known_messages.get((listener, item.packed())).unwrap_or_else(|| {
            let knows = self.world.tells_nothing(&self.world.rest(self.parts, rest), item);
            self.memory.known_messages.insert((listener, item.packed()), knows);
            knows
        })
    }
}

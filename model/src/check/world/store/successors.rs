//! Finds the steps of a state. Many states share what is found.
//!
//! A state is a pair of numbers: one stands for the messages under way, and one for everything
//! else, which is called the *rest*. Steps are computed for a rest alone, or for a rest and one
//! message that arrives. They are remembered as a list of events. Each event says what the rest
//! becomes, and how the messages change. Thousands of states share each list. If some nodes are
//! exchangeable, they are put in order after the step.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::ops::Range;

use super::direct::{self, Direct};
use super::edit::{Bound, Edit, Next, Only, Room};
use super::memo::{Answers, Column};
use super::messages::{Item, Messages};
use crate::check::explore::{Mix, Pair, Parts, StepKind, Taken};
use crate::check::old_phrases::contains_any;
use crate::check::scenario::MAX_NODES;
use crate::check::world::events::calls::FirstNews;
use crate::check::world::events::links::target;
use crate::check::world::reduce::outdated::Listener;
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::shell::BREAKS_PROMISE;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::{LEFT_OUT, Move, World};

/// The parts of a state, as [`Parts`] numbers them.
pub(crate) const REST: usize = 0;
pub(crate) const MESSAGES: usize = 1;

/// A step that is possible in all states with the same rest, or with the same rest and the same
/// arriving message.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Event {
    what: Move,
    kind: StepKind,
    /// The properties that the step violates: see [`crate::check::world::Step`].
    wrong: u8,
    /// The fault budget that pays for the step.
    spent: Option<u8>,
    /// The rest after the step, or the bound that forbids the step.
    to: Result<u32, Bound>,
    /// The number of the rest after the step, with the reports that no later step reads. It
    /// decides which broadcast PONGs arrive in the same step.
    hearing: u32,
    /// The change of the messages: a number of [`super::contents::Contents::edits`].
    edit: u32,
    /// The number of equal events. Only the first of them is listed.
    times: u8,
    link: HeartbeatLink,
}

/// The link on which a heartbeat arrives. The heartbeat arrives only if no message is ahead of it.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) struct HeartbeatLink(u8);

impl HeartbeatLink {
    /// The link of an event that is not the arrival of a heartbeat. It is greater than all links.
    /// An `Option` could make each event larger.
    pub(crate) const NONE: Self = Self(u8::MAX);

    pub(crate) fn new(link: u8) -> Self {
        Self(link)
    }

    fn is_none(self) -> bool {
        self == Self::NONE
    }
}

/// Receives the possible steps as they are found.
pub(crate) struct Events<'a> {
    pub(crate) world: &'a World,
    /// The state whose steps are found.
    pub(crate) from: &'a Rest,
    pub(crate) sink: Sink<'a>,
    /// The properties that the next events violate.
    pub(crate) wrong: u8,
    /// Whether the next events can happen only if no message is under way.
    pub(crate) needs_silence: bool,
    /// The link of the next events, if they are heartbeats.
    pub(crate) link: HeartbeatLink,
    /// A buffer for encodings.
    pub(crate) bytes: Vec<u8>,
    /// The nodes whose own steps are wanted.
    pub(crate) nodes: Range<usize>,
    /// The nodes to which the wanted calls go.
    pub(crate) peers: Range<usize>,
}

impl<'a> Events<'a> {
    pub(crate) fn new(world: &'a World, from: &'a Rest, sink: Sink<'a>) -> Self {
        let (link, nodes) = (HeartbeatLink::NONE, 0..world.shape.nodes);
        Self {
            world,
            from,
            sink,
            wrong: 0,
            needs_silence: false,
            link,
            bytes: Vec::new(),
            peers: nodes.clone(),
            nodes,
        }
    }

    /// Adds a step.
    pub(crate) fn add(&mut self, what: Move, kind: StepKind, next: &mut Next) {
        if self.world.shape.streams && self.world.shards(next).is_beyond {
            return self.cut(what, kind, Bound::Offset, next);
        }
        if self.world.shape.jobs && self.world.traffic(next).is_beyond(self.world.shape.streams) {
            return self.cut(what, kind, Bound::Traffic, next);
        }
        next.tidy(self.world.shape);
        if self.world.shape.wakings {
            self.world.end_wakings(next);
        }
        if self.world.shape.asks_epochs {
            self.world.tend_epoch_waits(Some(self.from), next);
        }
        if self.needs_silence {
            next.only(Only::Silence);
        }
        let (world, wrong) = (self.world, self.wrong);
        let parts = match &mut self.sink {
            Sink::State(state) => return state.take(world, (what, kind, wrong), next),
            Sink::Sets(visit) => return visit((what, kind, wrong), Ok(()), next),
            Sink::List(parts, _) => *parts,
        };
        let nodes = next.nodes;
        world.leave_out_unread(next);
        let to = world.number_of_rest(parts, next, &mut self.bytes);
        let hearing = if next.nodes.iter().zip(&nodes).all(|(now, before)| now.state == before.state) {
            to
        } else {
            world.number_of_rest(parts, &Rest { nodes, ..next.rest.clone() }, &mut self.bytes)
        };
        self.push(what, kind, Ok(to), hearing, next);
    }

    /// Adds a step that a bound of the world forbids.
    pub(crate) fn cut(&mut self, what: Move, kind: StepKind, bound: Bound, next: &Next) {
        let edit = Edit { only: next.edit.only.clone(), ..Edit::default() };
        let mut next = Next { edit, ..next.clone() };
        if self.needs_silence {
            next.only(Only::Silence);
        }
        match &mut self.sink {
            Sink::State(state) => state.cut(self.world, (what, kind, self.wrong), bound, &next),
            Sink::Sets(visit) => visit((what, kind, self.wrong), Err(bound), &next),
            Sink::List(..) => self.push(what, kind, Err(bound), 0, &next),
        }
    }

    fn push(&mut self, what: Move, kind: StepKind, to: Result<u32, Bound>, hearing: u32, next: &Next) {
        let (wrong, link) = (self.wrong, self.link);
        let Sink::List(_, all) = &mut self.sink else { return };
        let (edits, edit) = (&self.world.contents.edits, &next.edit);
        let edit = if edit.is_nothing() {
            NOTHING
        } else {
            edits.known(edit).unwrap_or_else(|| edits.id(edit.clone()))
        };
        all.push(Event { what, kind, wrong, spent: next.spent, to, hearing, edit, times: 1, link });
    }
}

/// The receiver of the events.
pub(crate) enum Sink<'a> {
    /// The events are listed for all states with the same rest.
    List(&'a Parts, &'a mut Vec<Event>),
    /// The events are the steps of one state.
    State(Direct<'a>),
    /// The events are passed on before their edits are applied, and before anything unread is left out.
    Sets(&'a mut Learner<'a>),
}

/// Gets an event, the bound that forbids it, and its result.
pub(crate) type Learner<'a> = dyn FnMut(direct::Event, Result<(), Bound>, &Next) + 'a;

/// Stands for the edit that changes nothing.
const NOTHING: u32 = u32::MAX;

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

/// A step of a state.
pub(crate) struct Hop<S> {
    pub(crate) what: Move,
    pub(crate) wrong: u8,
    /// The number of equal steps: they have the same kind, violate the same properties and lead to
    /// the same state.
    pub(crate) times: u8,
    pub(crate) taken: Taken<S>,
}

impl<S> Hop<S> {
    /// Changes the form of the state that the step leads to.
    pub(crate) fn map<T>(self, f: impl FnOnce(S) -> T) -> Hop<T> {
        let Taken { to, kind, cut_off } = self.taken;
        Hop {
            what: self.what,
            wrong: self.wrong,
            times: self.times,
            taken: Taken { to: to.map(f), kind, cut_off },
        }
    }
}

impl World {
    /// Returns whether a search must judge a step although it changes nothing, because a node may have broken a
    /// promise by that. Such a step is never fair, so it does not keep a world from coming to rest.
    #[inline]
    pub(crate) fn is_omission(&self, wrong: u8) -> bool {
        wrong & BREAKS_PROMISE != 0 && !self.contents.promises.is_empty()
    }

    /// Returns the pair of numbers that stands for a state.
    pub(crate) fn pair_of(&self, parts: &Parts, state: &WorldState) -> Pair {
        Pair::new(
            self.number_of_rest(parts, &state.rest, &mut Vec::new()),
            number_of_messages(parts, &state.messages),
        )
    }

    /// Returns the state with this pair of numbers.
    pub(crate) fn state_of(&self, parts: &Parts, pair: Pair) -> WorldState {
        let [rest, messages] = pair.halves();
        WorldState { rest: self.rest(parts, rest), messages: messages_of(parts, messages) }
    }

    /// Returns the greatest numbers of messages that may be under way.
    pub(crate) fn room(&self) -> Room {
        Room { parked: self.scenario.stale_headers.into(), link: self.scenario.options.link_capacity.into() }
    }

    /// Returns whether a step is one of those that are left out ([`World::without`]).
    pub(crate) fn is_left_out(&self, from: &WorldState, what: Move) -> bool {
        !self.left_out.is_empty() && contains_any(self.tell(from, what), &self.left_out)
    }

    fn rest(&self, parts: &Parts, number: u32) -> Rest {
        Rest::decode(parts.get(REST, number), self.shape)
    }

    /// Returns the number of a rest. A new encoding is decoded as a test, because an encoding that
    /// loses something would merge different states.
    fn number_of_rest(&self, parts: &Parts, rest: &Rest, bytes: &mut Vec<u8>) -> u32 {
        bytes.clear();
        rest.encode(self.shape, bytes);
        parts.known(REST, bytes).unwrap_or_else(|| {
            let read = Rest::decode(bytes, self.shape);
            assert!(read == *rest, "encoding lost something: {rest:?} came back as {read:?}");
            parts.number(REST, bytes)
        })
    }

    /// Finds all steps of a state. Their order depends on the state alone.
    pub(crate) fn hops(
        &self,
        parts: &Parts,
        memory: &mut Memory,
        from: Pair,
        visit: &mut impl FnMut(Hop<Pair>),
    ) {
        if self.shape.schedules || memory.is_no_help() {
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

pub(crate) fn number_of_messages(parts: &Parts, messages: &Messages) -> u32 {
    let mut bytes = Vec::with_capacity(64);
    messages.encode(&mut bytes);
    parts.known(MESSAGES, &bytes).unwrap_or_else(|| {
        let read = Messages::decode(&bytes);
        assert!(read == *messages, "encoding lost something: {messages:?} came back as {read:?}");
        parts.number(MESSAGES, &bytes)
    })
}

fn messages_of(parts: &Parts, number: u32) -> Messages {
    Messages::decode(parts.get(MESSAGES, number))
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

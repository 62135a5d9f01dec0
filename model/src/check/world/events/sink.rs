//! Receives the steps that the other files of this folder find. It lists them for all states with the same
//! *rest*, which is all of a state but its messages. Or it takes them in one state, or passes them on.

use std::cell::Cell;
use std::ops::Range;

use crate::check::explore::{Parts, StepKind, Taken};
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::sample::schedule::Rank;
use crate::check::world::shell::BREAKS_PROMISE;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::edit::{Bound, Edit, Next, Only, Room};
use crate::check::world::{Doing, Move, World};

/// A step that is possible in all states with the same rest, or with the same rest and the same
/// arriving message.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Event {
    pub(crate) what: Move,
    pub(crate) kind: StepKind,
    /// The properties that the step violates: see [`crate::check::world::Step`].
    pub(crate) wrong: u8,
    /// The fault budget that pays for the step.
    pub(crate) spent: Option<u8>,
    /// The rest after the step, or the bound that forbids the step.
    pub(crate) to: Result<u32, Bound>,
    /// The number of the rest after the step, with the reports that no later step reads. It
    /// decides which broadcast PONGs arrive in the same step.
    pub(crate) hearing: u32,
    /// The change of the messages: a number of `Contents::edits`.
    pub(crate) edit: u32,
    /// The number of equal events. Only the first of them is listed.
    pub(crate) times: u8,
    pub(crate) link: HeartbeatLink,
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

    pub(crate) fn is_none(self) -> bool {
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
        if self.world.shape.views {
            self.world.tend_gates(self.from, next, what);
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
pub(crate) type Learner<'a> = dyn FnMut(Happening, Result<(), Bound>, &Next) + 'a;

/// Stands for the edit that changes nothing.
pub(crate) const NOTHING: u32 = u32::MAX;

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

/// A state whose steps are passed on as they are found.
pub(crate) struct Direct<'a> {
    pub(crate) from: &'a WorldState,
    pub(crate) symmetry: Option<&'a Symmetry>,
    /// The best rank among the steps that were found so far, under a schedule.
    pub(crate) first: &'a Cell<Option<Rank>>,
    /// Says which steps are worth computing. Without it, all are.
    pub(crate) is_wanted: Option<&'a dyn Fn(Doing) -> bool>,
    pub(crate) visit: &'a mut dyn FnMut(Hop<&WorldState>),
}

/// What happens, what it is worth for liveness, and the properties that it violates.
pub(crate) type Happening = (Move, StepKind, u8);

impl Events<'_> {
    /// Whether a step need not be computed, because a walk will not take it.
    #[inline]
    pub(crate) fn is_unwanted(&self, doing: Doing) -> bool {
        matches!(&self.sink, Sink::State(Direct { is_wanted: Some(is_wanted), .. }) if !is_wanted(doing))
    }
}

impl Direct<'_> {
    /// Takes a step, once for each result that the messages under way may have.
    pub(crate) fn take(&mut self, world: &World, event: Happening, next: &mut Next) {
        let spent = next.spent;
        if next.edit.is_nothing() {
            let (rest, messages) = (std::mem::take(&mut next.rest), self.from.messages.clone());
            return self.arrive(world, event, spent, WorldState { rest, messages });
        }
        next.edit.apply(&self.from.messages, world.room(), &mut |after| match after {
            Ok(messages) => {
                let to = WorldState { rest: next.rest.clone(), messages };
                self.arrive(world, event, spent, to);
            }
            Err(bound) => self.hand_over(world, event, spent, Err(bound)),
        });
    }

    /// Reports a step that a bound of the world forbids, if the messages allow the step at all.
    pub(crate) fn cut(&mut self, world: &World, event: Happening, bound: Bound, next: &Next) {
        let mut is_possible = false;
        next.edit.apply(&self.from.messages, world.room(), &mut |_| is_possible = true);
        if is_possible {
            self.hand_over(world, event, next.spent, Err(bound));
        }
    }

    fn arrive(&mut self, world: &World, event: Happening, spent: Option<u8>, mut to: WorldState) {
        world.normalise(&mut to);
        if to == *self.from {
            let (what, _, wrong) = event;
            if world.is_omission(wrong) {
                self.hand_over(world, (what, StepKind::Neither, wrong), spent, Ok(&to));
            }
            return;
        }
        if let Some(symmetry) = self.symmetry {
            symmetry.put_in_order(&world.contents, &mut to);
        }
        self.hand_over(world, event, spent, Ok(&to));
    }

    fn hand_over(
        &mut self,
        world: &World,
        (what, kind, wrong): Happening,
        spent: Option<u8>,
        to: Result<&WorldState, Bound>,
    ) {
        if let Some(budget) = spent {
            world.tried.budget_spent(budget.into());
        }
        let taken = match to {
            Ok(to) => Taken::to(kind, to),
            Err(bound) => Taken::cut_off(kind, bound.name()),
        };
        (self.visit)(Hop { what, wrong, times: 1, taken });
    }
}

impl World {
    /// Ends a step: the messages arrive that tell nothing, and what no step reads is left out.
    #[inline]
    pub(crate) fn normalise(&self, state: &mut WorldState) {
        loop {
            let known = state.messages.firsts().find(|item| self.tells_nothing(state, **item)).copied();
            let Some(pong) = known else { break };
            state.messages.pop(pong.link);
        }
        self.leave_out_unread(state);
    }

    /// Returns whether a search must judge a step although it changes nothing, because a node may have broken a
    /// promise by that. Such a step is never fair, so it does not keep a world from coming to rest.
    #[inline]
    pub(crate) fn is_omission(&self, wrong: u8) -> bool {
        wrong & BREAKS_PROMISE != 0 && !self.contents.promises.is_empty()
    }

    /// Returns the greatest numbers of messages that may be under way.
    pub(crate) fn room(&self) -> Room {
        Room { parked: self.scenario.stale_headers.into(), link: self.scenario.options.link_capacity.into() }
    }
}

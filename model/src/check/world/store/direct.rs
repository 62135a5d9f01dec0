//! Finds the steps of one state without remembering them. This is faster for worlds whose states
//! have little in common. The order is the same as that of the remembered steps (`events.rs`).

use std::cell::Cell;

use super::edit::{Bound, Next};
use super::successors::{Events, Hop, Sink};
use crate::check::explore::{StepKind, Taken};
use crate::check::world::events::calls::FirstNews;
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::sample::schedule::Rank;
use crate::check::world::state::WorldState;
use crate::check::world::{Doing, LEFT_OUT, Move, World};

/// A state whose steps are passed on as they are found.
pub(crate) struct Direct<'a> {
    from: &'a WorldState,
    symmetry: Option<&'a Symmetry>,
    /// The best rank among the steps that were found so far, under a schedule.
    pub(crate) first: &'a Cell<Option<Rank>>,
    /// Says which steps are worth computing. Without it, all are.
    is_wanted: Option<&'a dyn Fn(Doing) -> bool>,
    visit: &'a mut dyn FnMut(Hop<&WorldState>),
}

/// What happens, what it is worth for liveness, and the properties that it violates.
pub(crate) type Event = (Move, StepKind, u8);

impl World {
    /// Finds all steps of a state, and remembers nothing.
    pub(crate) fn hops_directly(&self, from: &WorldState, visit: &mut dyn FnMut(Hop<&WorldState>)) {
        if self.shape.schedules {
            self.scheduled_hops(from, visit)
        } else {
            self.all_hops(from, &Cell::new(None), visit)
        }
    }

    /// Like [`Self::hops_directly`], without regard to a schedule.
    pub(crate) fn all_hops(
        &self,
        from: &WorldState,
        first: &Cell<Option<Rank>>,
        visit: &mut dyn FnMut(Hop<&WorldState>),
    ) {
        self.hops_under(self.symmetry.as_ref(), from, first, visit);
    }

    /// Like [`Self::all_hops`]. Without `symmetry`, no nodes change places after a step.
    pub(in crate::check::world) fn hops_under(
        &self,
        symmetry: Option<&Symmetry>,
        from: &WorldState,
        first: &Cell<Option<Rank>>,
        visit: &mut dyn FnMut(Hop<&WorldState>),
    ) {
        self.hops_into(Direct { from, symmetry, first, is_wanted: None, visit });
    }

    /// Like [`Self::hops_directly`], but it may leave out the steps that are not wanted. One question
    /// stands for all heartbeats on a link.
    pub(crate) fn wanted_hops(
        &self,
        from: &WorldState,
        is_wanted: &dyn Fn(Doing) -> bool,
        visit: &mut dyn FnMut(Hop<&WorldState>),
    ) {
        // A schedule has to see all steps to choose its own.
        if self.shape.schedules {
            return self.scheduled_hops(from, visit);
        }
        let symmetry = self.symmetry.as_ref();
        self.hops_into(Direct { from, symmetry, first: &Cell::new(None), is_wanted: Some(is_wanted), visit });
    }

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

    fn hops_into<'a>(&'a self, direct: Direct<'a>) {
        let from = direct.from;
        let mut events = Events::new(self, from, Sink::State(direct));
        let queues = self.scenario.options.queues.is_some();
        let (mut links, first) = (self.links_in_use(from).peekable(), FirstNews::default());
        for item in from.messages.firsts() {
            while let Some(link) = links.next_if(|&link| link <= item.link) {
                if link < item.link || queues {
                    self.heartbeats(from, link, &first, &mut events);
                }
            }
            self.arrives(from, *item, &mut events);
        }
        links.for_each(|link| self.heartbeats(from, link, &first, &mut events));
        for item in from.messages.firsts().filter(|_| self.shape.faults) {
            let count = from.messages.on_link(item.link).count() as u8;
            self.losses(from, item.link, count, &mut events);
        }
        for (to, subject) in from.messages.fail_bits() {
            self.fail_arrives(from, to, subject, &mut events);
        }
        self.own_moves(from, &mut events);
    }
}

impl Events<'_> {
    /// Whether a step need not be computed, because a walk will not take it.
    #[inline]
    pub(crate) fn is_unwanted(&self, doing: Doing) -> bool {
        matches!(&self.sink, Sink::State(Direct { is_wanted: Some(is_wanted), .. }) if !is_wanted(doing))
    }
}

impl Direct<'_> {
    /// Takes a step, once for each result that the messages under way may have.
    pub(crate) fn take(&mut self, world: &World, event: Event, next: &mut Next) {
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
    pub(crate) fn cut(&mut self, world: &World, event: Event, bound: Bound, next: &Next) {
        let mut is_possible = false;
        next.edit.apply(&self.from.messages, world.room(), &mut |_| is_possible = true);
        if is_possible {
            self.hand_over(world, event, next.spent, Err(bound));
        }
    }

    fn arrive(&mut self, world: &World, event: Event, spent: Option<u8>, mut to: WorldState) {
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
        (what, kind, wrong): Event,
        spent: Option<u8>,
        to: Result<&WorldState, Bound>,
    ) {
        if let Some(budget) = spent {
            world.tried.budget_spent(budget.into());
        }
        let taken = match to {
            Ok(_) if world.is_left_out(self.from, what) => Taken::cut_off(kind, LEFT_OUT),
            Ok(to) => Taken::to(kind, to),
            Err(bound) => Taken::cut_off(kind, bound.name()),
        };
        (self.visit)(Hop { what, wrong, times: 1, taken });
    }
}

//! Finds the steps of one state without remembering them. This is faster for worlds whose states
//! have little in common. The order is the same as that of the remembered steps (`mod.rs`).

use std::cell::Cell;

use crate::check::explore::Taken;
use crate::check::world::events::calls::FirstNews;
use crate::check::world::events::sink::{Direct, Events, Hop, Sink};
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::sample::schedule::Rank;
use crate::check::world::state::WorldState;
use crate::check::world::{Doing, LEFT_OUT, World};

impl World {
    /// Finds all steps of a state, and remembers nothing.
    pub(crate) fn hops_directly(&self, from: &WorldState, visit: &mut dyn FnMut(Hop<&WorldState>)) {
        if self.shape.views {
            self.hops_with_views(from, visit)
        } else if self.shape.schedules {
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
        self.hops_into(Direct { from, symmetry, first, is_wanted: None, visit }, &|it| {
            self.all_moves(from, it)
        });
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
        if self.shape.ranks_steps() {
            return self.hops_directly(from, visit);
        }
        let symmetry = self.symmetry.as_ref();
        let direct = Direct { from, symmetry, first: &Cell::new(None), is_wanted: Some(is_wanted), visit };
        self.hops_into(direct, &|events| self.all_moves(from, events));
    }

    /// Takes the steps that `find` adds, and cuts those off that are [left out](World::without).
    pub(super) fn hops_into<'a>(&'a self, direct: Direct<'a>, find: &dyn Fn(&mut Events<'_>)) {
        if self.left_out.is_empty() {
            return find(&mut Events::new(self, direct.from, Sink::State(direct)));
        }
        let Direct { from, symmetry, first, is_wanted, visit } = direct;
        let visit = &mut |mut hop: Hop<&WorldState>| {
            if hop.taken.to.is_some() && self.is_left_out(from, hop.what) {
                hop.taken = Taken::cut_off(hop.taken.kind, LEFT_OUT);
            }
            visit(hop);
        };
        find(&mut Events::new(self, from, Sink::State(Direct { from, symmetry, first, is_wanted, visit })));
    }

    fn all_moves(&self, from: &WorldState, events: &mut Events<'_>) {
        self.bus_moves(from, events);
        self.own_moves(from, events);
    }

    /// Finds the steps in which a heartbeat or a message of the bus arrives, or is lost.
    pub(super) fn bus_moves(&self, from: &WorldState, events: &mut Events<'_>) {
        let queues = self.scenario.options.queues.is_some();
        let (mut links, first) = (self.links_in_use(from).peekable(), FirstNews::default());
        for item in from.messages.firsts() {
            while let Some(link) = links.next_if(|&link| link <= item.link) {
                if link < item.link || queues {
                    self.heartbeats(from, link, &first, events);
                }
            }
            self.arrives(from, *item, events);
        }
        links.for_each(|link| self.heartbeats(from, link, &first, events));
        for item in from.messages.firsts().filter(|_| self.shape.faults) {
            let count = from.messages.on_link(item.link).count() as u8;
            self.losses(from, item.link, count, events);
        }
        for (to, subject) in from.messages.fail_bits() {
            self.fail_arrives(from, to, subject, events);
        }
    }
}

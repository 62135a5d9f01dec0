//! Finds the steps of a state in a linearizable world. A reply leaves as soon as it may, and so does each step of
//! the kinds in the option `instant`. The time limits of the views end only when the nodes have nothing else to do.

use std::cell::Cell;

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{Instant, node_id};
use crate::check::world::events::gate::GateStep;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::sink::{Direct, Events, Hop};
use crate::check::world::events::streams::DataStep;
use crate::check::world::links::{source, target};
use crate::check::world::sample::schedule::Class;
use crate::check::world::state::{Life, Rest};
use crate::check::world::{Doing, Move, World, WorldState};
use crate::input::Timer;
use crate::views::{Call, Input};

impl World {
    pub(super) fn hops_with_views(&self, from: &WorldState, visit: &mut dyn FnMut(Hop<&WorldState>)) {
        let instant = match self.gates(from).leads_to {
            Some(_) => Instant::BEFORE_START,
            None => &self.scenario.options.instant,
        };
        // A schedule shows only its first step, so none can be left out.
        let keeps_order = instant.contains(&Instant::Heartbeats) && !self.shape.schedules;
        let visit = &mut |hop: Hop<&WorldState>| {
            if !(keeps_order && self.overtakes_call(from, hop.what)) {
                visit(hop);
            }
        };
        let mut kinds = std::iter::once(None).chain(instant.iter().copied().map(Some));
        if kinds.any(|kind| self.takes_at_once(from, kind, visit)) {
            return;
        }
        let mut is_busy = false;
        let watching = &mut |hop: Hop<&WorldState>| {
            is_busy = is_busy || self.comes_before_limits(from, &hop);
            visit(hop);
        };
        match self.shape.schedules {
            true => self.scheduled_hops(from, watching),
            false => self.all_hops(from, &Cell::new(None), watching),
        }
        if !is_busy {
            let direct = Direct { from, symmetry: None, first: &Cell::new(None), is_wanted: None, visit };
            self.hops_into(direct, &|events| self.view_limits(from, events));
        }
    }

    /// Passes on the first step of this kind, or without a kind the first that always comes at once. Returns
    /// whether there is one.
    fn takes_at_once(
        &self,
        from: &WorldState,
        kind: Option<Instant>,
        visit: &mut dyn FnMut(Hop<&WorldState>),
    ) -> bool {
        let is_taken = Cell::new(false);
        let is_wanted = |(what, how): Doing| {
            !is_taken.get()
                && how == StepKind::Fair
                && kind.is_none_or(|kind| self.is_of_kind(from, what, kind))
        };
        let visit = &mut |hop: Hop<&WorldState>| {
            if is_wanted((hop.what, hop.taken.kind)) && !is_idle(from, &hop) {
                is_taken.set(true);
                visit(hop);
            }
        };
        let direct =
            Direct { from, symmetry: None, first: &Cell::new(None), is_wanted: Some(&is_wanted), visit };
        self.hops_into(direct, &|events| {
            match kind {
                None => self.reply_moves(from, events),
                Some(Instant::Calls) => self.call_moves(from, events),
                Some(Instant::Heartbeats) => self.bus_moves(from, events),
                Some(Instant::Restarts) => self.start_moves(from, events),
                Some(_) => {}
            }
            for node in (0..self.shape.nodes).filter(|&node| from.runs(node)).take_while(|_| !is_taken.get())
            {
                self.moves_of_kind(from, node, kind, events);
            }
        });
        is_taken.get()
    }

    fn moves_of_kind(&self, s: &Rest, node: usize, kind: Option<Instant>, events: &mut Events<'_>) {
        match kind {
            None => self.report_moves(s, node, events),
            Some(Instant::Marks) => self.mark_moves(s, node, events),
            Some(Instant::Names) => self.name_moves(s, node, events),
            Some(Instant::Files) => self.file_moves(s, node, events),
            Some(Instant::Links) if self.entries_ahead(s, node).is_some() => {}
            Some(Instant::Streams) if self.entries_ahead(s, node).is_none_or(<[_]>::is_empty) => {}
            Some(Instant::Links | Instant::Streams) => self.replica_moves(s, node, events),
            Some(Instant::Acks) => self.ack_moves(s, node, events),
            Some(Instant::Calls) => self.repetition_moves(s, node, events),
            Some(Instant::Heartbeats) => self.status_moves(s, node, events),
            Some(Instant::Outsiders) if self.core(s, node).is_master() => self.ack_moves(s, node, events),
            Some(Instant::Outsiders) if !self.core(s, node).is_member() => {
                self.data_moves(s, node, events);
                self.name_moves(s, node, events);
            }
            Some(Instant::Outsiders | Instant::Restarts) => {}
        }
    }

    fn start_moves(&self, s: &Rest, events: &mut Events<'_>) {
        for node in 0..self.shape.nodes {
            let timers = &self.contents.facts(s.nodes[node].state).timers;
            if s.nodes[node].life == Life::Down {
                self.restart(s, node, events);
            } else if s.runs(node) && timers.contains(&Timer::StartupDelay) {
                events.nodes = node..node + 1;
                self.node_moves(s, events);
            }
        }
    }

    fn is_of_kind(&self, s: &Rest, what: Move, kind: Instant) -> bool {
        match (kind, what) {
            (Instant::Outsiders, Move::Gate { node, step: GateStep::Hears(from) }) => {
                let gate = &self.keeper(s, node.into()).gate;
                !self.core(s, from.into()).is_member() && !gate.has_member(node_id(from.into()))
            }
            (Instant::Heartbeats, _) if self.overtakes_call(s, what) => false,
            (Instant::Outsiders, _) | (Instant::Restarts, Move::Restart { .. }) => true,
            (Instant::Restarts, Move::Timer { node, timer }) => {
                self.contents.facts(s.nodes[usize::from(node)].state).timers[usize::from(timer)]
                    == Timer::StartupDelay
            }
            _ => self.instant_kind(what) == Some(kind),
        }
    }

    /// Whether a message of the bus would arrive before an earlier call between the same nodes. If such a message
    /// took no time, no master would ever be deposed without knowing it.
    fn overtakes_call(&self, s: &Rest, what: Move) -> bool {
        let (from, to) = match what {
            Move::Heartbeat { from, to, .. } => (from.into(), to.into()),
            Move::Parked { link, .. } | Move::Message { link, .. } => (source(link), target(link)),
            _ => return false,
        };
        self.has_call_between(s, from, to)
    }

    fn instant_kind(&self, what: Move) -> Option<Instant> {
        Some(match (what, self.view_input_of(what)) {
            (Move::Gate { step: GateStep::Marks, .. }, _) | (_, Some(Input::Passed(_))) => Instant::Marks,
            (_, Some(Input::Named(_) | Input::Boot(_))) => Instant::Names,
            (Move::Data { step: DataStep::Repeats, .. }, _) => Instant::Streams,
            (Move::Data { step, .. }, _) if step.is_of_files() => Instant::Files,
            (Move::Data { .. }, _) => Instant::Links,
            (Move::Gate { step: GateStep::Hears(_), .. }, _) => Instant::Acks,
            (Move::Heartbeat { .. } | Move::Parked { .. } | Move::Message { .. }, _)
            | (_, Some(Input::Called(_, Call::Status { .. } | Call::Resets))) => Instant::Heartbeats,
            (Move::Job(JobStep::Gets(_)), _) => Instant::Calls,
            _ => return None,
        })
    }

    /// Whether a step takes less time than each time limit. A suspicion takes longer than most of them. But a
    /// schedule shows only its first step, which may hide a quicker one.
    fn comes_before_limits(&self, from: &WorldState, hop: &Hop<&WorldState>) -> bool {
        let class = || self.lane_of(from, hop.what, hop.taken.kind).map(|lane| lane.class);
        hop.taken.kind == StepKind::Fair
            && !is_idle(from, hop)
            && match class() {
                None | Some(Class::End) => false,
                Some(Class::Suspicion) => self.shape.schedules,
                Some(Class::Timer) => self.shape.schedules || matches!(hop.what, Move::Job(_)),
                Some(_) => true,
            }
    }
}

/// A heartbeat that only causes an answer can come again and again, and would starve all other steps.
fn is_idle(from: &WorldState, hop: &Hop<&WorldState>) -> bool {
    matches!(hop.what, Move::Heartbeat { .. }) && hop.taken.to.is_some_and(|to| to.rest == from.rest)
}

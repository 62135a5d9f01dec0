//! Keeps those steps of a state that its schedule allows. `sample/schedule.rs` ranks them.

use std::cell::Cell;

use crate::check::explore::{StepKind, Taken};
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::sink::Hop;
use crate::check::world::sample::schedule::{Class, LAST, Rank};
use crate::check::world::{Move, World, WorldState};

impl World {
    /// Passes on the steps that the schedule of a state allows.
    pub(crate) fn scheduled_hops(&self, from: &WorldState, visit: &mut dyn FnMut(Hop<&WorldState>)) {
        let first = Cell::new(None);
        let mut chosen: Vec<Hop<WorldState>> = Vec::new();
        let mut retries: Vec<(Rank, Hop<WorldState>)> = Vec::new();
        let mut has_fair_step = false;
        self.all_hops(from, &first, &mut |hop| {
            if self.is_omission(hop.wrong) && hop.taken.to == Some(from) {
                return visit(hop);
            }
            let is_retry = matches!(hop.what, Move::Job(JobStep::Retries { .. }));
            has_fair_step |= hop.taken.kind == StepKind::Fair && !is_retry;
            if matches!((hop.taken.kind, hop.what), (StepKind::Neither, Move::Timer { .. })) {
                // A report that expires would be renewed, and expire again.
                return;
            }
            let Some(lane) = self.lane_of(from, hop.what, hop.taken.kind) else { return visit(hop) };
            // A heartbeat that only causes an answer can come again and again, and would starve other lanes.
            let is_idle =
                lane.class == Class::Heartbeat && hop.taken.to.is_some_and(|to| to.rest == from.rest);
            let Some(rank) = (if is_idle { Some(LAST) } else { lane.rank(from.schedule) }) else { return };
            // Redis retries an import without end. A retry has its turn, but the next lane may move instead.
            if is_retry {
                return retries.push((rank, hop.map(Clone::clone)));
            }
            if first.get().is_none_or(|first| rank < first) {
                first.set(Some(rank));
                chosen.clear();
            }
            // Heartbeats that differ in their gossip follow one another.
            let is_first_of_lane = lane.class != Class::Heartbeat
                || is_idle
                || chosen.first().is_none_or(|it| it.what == hop.what);
            if first.get() == Some(rank) && is_first_of_lane {
                chosen.push(hop.map(Clone::clone));
            }
        });
        let first = first.get().unwrap_or(LAST);
        // A retry that has its turn needs no stand-in. One would end its loop, which real nodes may never leave.
        has_fair_step |= retries.iter().any(|(rank, _)| *rank > first);
        chosen.extend(retries.into_iter().filter(|(rank, _)| *rank <= first).map(|(_, hop)| hop));
        for Hop { what, wrong, times, taken } in chosen {
            // An optional step may stand in the place of a fair one, and the world is not at rest then.
            let kind = if has_fair_step { StepKind::Fair } else { taken.kind };
            let taken = Taken { to: taken.to.as_ref(), kind, cut_off: taken.cut_off };
            visit(Hop { what, wrong, times, taken });
        }
    }
}

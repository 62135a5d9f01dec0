//! Lost PINGs on a connection that stays open (hazard H39 in `docs/reference/hazards.md`). From then on the
//! connection carries neither PING nor PONG, until its owner closes it.

use super::faults::OVER;
use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::events::sink::Events;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::Removal;
use crate::check::world::{Move, World};

impl World {
    /// Finds the steps in which a PING or its PONG is lost, and those in which the sender opens the
    /// connection again. By the rules of Redis it does so only if it has heard nothing from the
    /// peer for some time. If the peer still sends, clocks decide whether there is such a time, so
    /// the step may happen or not.
    pub(crate) fn unanswered(&self, s: &Rest, steps: &mut Events<'_>) {
        for from in (0..self.shape.nodes).filter(|&n| s.runs(n)) {
            for to in (0..self.shape.nodes).filter(|&to| to != from) {
                let loss = FaultKind::LostPing.on(from, to);
                let mut next = s.next();
                if s.ping_lost(from, to) {
                    let rules = &self.contents.configs[from].rules;
                    let drops = rules.drops_connection(true, !self.is_heard(s, to, from));
                    let kind = if drops { StepKind::Fair } else { StepKind::Neither };
                    next.set_ping_lost(from, to, false);
                    self.connection(from, to).into_iter().for_each(|l| next.remove(Removal::Behind(l, 0)));
                    steps.add(Move::Fault(loss.then(OVER)), kind, &mut next);
                } else if self.pings(s, from, to) {
                    for mut next in self.spend_on_link(s, FaultKind::LostPing, from, to) {
                        next.set_ping_lost(from, to, true);
                        steps.add(Move::Fault(loss), StepKind::Fault, &mut next);
                    }
                }
            }
        }
    }

    fn pings(&self, s: &Rest, from: usize, to: usize) -> bool {
        self.contents.outline(s.nodes[from].state).knows >> to & 1 == 1
    }

    /// Returns whether the PINGs of one node keep reaching another.
    fn is_heard(&self, s: &Rest, from: usize, at: usize) -> bool {
        let up = s.nodes[from].life == Life::Up;
        up && self.pings(s, from, at) && self.open_both(s, from, at) && !s.ping_lost(from, at)
    }
}

//! The steps in which a script stops a node or starts it again, as in a rolling update.

use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, ProcessCommand};
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::successors::Events;
use crate::check::world::{Move, World};

impl World {
    /// Finds the steps of an operator whose next line is STOP or START.
    pub(super) fn process_moves(
        &self,
        s: &Rest,
        who: usize,
        (node, command): (usize, ProcessCommand),
        steps: &mut Events<'_>,
    ) {
        let what = Move::Process { operator: who as u8, node: node as u8, command };
        let mut next = s.next();
        self.goes_to(&mut next, who, self.scripts[who].place(usize::from(s.operators[who].at) + 1));
        let life = &mut next.nodes[node].life;
        match (command, *life) {
            (ProcessCommand::Stop, Life::Up | Life::Paused) => {
                return self.crash(next, node, FaultKind::Crash, (what, StepKind::Fair), steps);
            }
            (ProcessCommand::Stop, Life::Down | Life::Absent) => *life = Life::Stopped,
            // The node loads its files and joins in later steps, as after a crash.
            (ProcessCommand::Start, Life::Stopped) => *life = Life::Down,
            (ProcessCommand::Stop, Life::Stopped | Life::Dead) | (ProcessCommand::Start, _) => {}
        }
        steps.add(what, StepKind::Fair, &mut next);
    }
}

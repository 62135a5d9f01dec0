//! FAIL messages as bits, for worlds with the option `fail_bits`. A node that marks another FAIL
//! tells all nodes. With five voters, a dozen equal messages are on their way. Here one bit for
//! each receiver and subject says that such a message is on its way. It has no order among other
//! messages, and no number: there may always be another one.

use crate::check::explore::StepKind;
use crate::check::scenario::node_id;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{In, Sent};
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Next, Removal};
use crate::check::world::{Move, World};
use crate::message::Body;

impl World {
    /// Returns the subject of a message, if it is a FAIL.
    fn fail_about(&self, id: u32) -> Option<usize> {
        match self.contents.messages.get(id).body {
            Body::Fail(who) => (0..self.shape.nodes).find(|&i| node_id(i) == who),
            _ => None,
        }
    }

    /// Records the FAILs among the messages that a node sends, and returns the other messages.
    pub(crate) fn take_fails(&self, next: &mut Next, sent: &[Sent]) -> Vec<Sent> {
        let mut rest = Vec::new();
        for message in sent {
            let subject = match *message {
                Sent::Message { id, .. } => self.fail_about(id),
                _ => None,
            };
            let (Sent::Message { to, .. }, Some(subject)) = (*message, subject) else {
                rest.push(*message);
                continue;
            };
            let to = usize::from(to);
            let own = to == subject && !self.scenario.options.fail_to_subject;
            if own || to >= self.shape.nodes || !matches!(next.nodes[to].life, Life::Up | Life::Paused) {
                continue;
            }
            next.edit.fails[to] |= 1 << subject;
        }
        rest
    }

    /// Finds the steps in which a FAIL about `subject` arrives at a node. While any node is paused,
    /// down or cut off, the FAIL may also be lost.
    pub(crate) fn fail_arrives(&self, s: &Rest, node: u8, subject: u8, steps: &mut Events<'_>) {
        let calm = s.cut_links == 0
            && s.cut_in == 0
            && s.cut_out == 0
            && s.nodes[..self.shape.nodes].iter().all(|c| c.life == Life::Up);
        let to = usize::from(node);
        let mut gone = s.next();
        gone.remove(Removal::Fail(node, subject));
        if s.runs(to) && s.cut_in >> to & 1 == 0 {
            let (what, input) = (|stays| Move::Fail { node, subject, stays }, In::Fail(subject));
            self.take_step(gone.clone(), to, input, (what(false), StepKind::Fair), steps);
            self.take_step(s.next(), to, input, (what(true), StepKind::Neither), steps);
        }
        if !calm {
            steps.add(Move::LoseFail { node, subject }, StepKind::Neither, &mut gone);
        }
    }
}

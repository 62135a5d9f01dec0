//! Holds the output of clients until the commit point meets its requirement, and then sends it.
//!
//! Each reply that a request or a wait produces passes [`Server::hold_output`], and all output leaves
//! behind [`Control::release_output`].

use std::collections::VecDeque;
use std::io;
use std::task::Poll;

use slotproof_model::shard::commit::{CommitPoint, Requirement};
use slotproof_model::views::Gate;

use super::{Close, Control, Place, Server};

/// The clients whose output waits for the commit point.
#[derive(Debug, Default)]
pub(crate) struct Commit {
    /// Each has one entry for each requirement, in their order. It may have gone.
    pub(super) waiting: VecDeque<(Requirement, Place)>,
    /// The commit point at which they were last looked at.
    point: CommitPoint,
    /// What a linearizable shard has confirmed.
    pub(crate) gate: Gate,
}

impl Control {
    #[inline]
    fn commit_point(&self) -> CommitPoint {
        CommitPoint::new(&self.aof.facts(), self.commit.gate.passed(), self.standstill.holds_writes)
    }

    /// Whether output that shows data may have to wait, although its client has written nothing.
    #[inline]
    pub(super) fn may_hold_reads(&self) -> bool {
        self.aof.syncs_always() || self.commit.gate.holds_output()
    }

    /// Returns what the append-only file needs before output may show the data as it is now.
    fn needs_of_read(&self) -> Requirement {
        let seen = self.aof.group_of_last_write(self.propagation.has_changes());
        Requirement { seen, ..Requirement::default() }
    }

    /// Adds the next mark of a linearizable shard to what a client's output needs.
    #[inline]
    fn with_mark(&mut self, client: Place, needs: Requirement) -> Requirement {
        let session = &self.clients[client];
        if !self.commit.gate.holds_output() || session.is_peer() {
            return needs;
        }
        let is_write = session.outbox.answers_write;
        Requirement { mark: self.next_mark(is_write), is_write, ..needs }
    }

    /// Whether a reply that shows the data may leave at once.
    pub(super) fn may_show_data(&self) -> bool {
        !self.may_hold_reads()
            || !self.commit.gate.holds_output() && self.commit_point().meets(&self.needs_of_read())
    }

    /// Gives a requirement to the output of a client that shows data and has none.
    #[inline]
    fn judge_output(&mut self, client: Place) {
        if let Some(from) = self.clients[client].outbox.take_unjudged()
            && self.may_hold_reads()
            && !self.clients[client].is_peer()
        {
            let needs = self.with_mark(client, self.needs_of_read());
            self.hold(client, from, needs);
        }
    }

    /// Returns whether the output waits, and has not waited for as much before.
    fn hold(&mut self, client: Place, from: usize, needs: Requirement) -> bool {
        let is_new = !self.commit_point().meets(&needs) && self.clients[client].outbox.hold(from, needs);
        if is_new {
            self.commit.waiting.push_back((needs, client));
        }
        is_new
    }

    /// Ends the waits of a client's output that are over.
    #[inline]
    pub(crate) fn release_output(&mut self, client: Place) {
        if self.clients[client].outbox.has_waits() {
            self.judge_output(client);
            let point = self.commit_point();
            self.clients[client].outbox.release(&point);
        }
    }

    /// Closes the clients whose output waits for the commit point, because it will never meet them.
    pub(crate) fn drop_held_output(&mut self) {
        for (_, client) in std::mem::take(&mut self.commit.waiting) {
            if self.clients.get(client).is_some_and(|session| session.outbox.has_waits()) {
                self.clients[client].kill();
            }
        }
    }
}

impl Server<'_> {
    /// Holds back a client's output from byte `from` of its unsent output on, until it is safe. `before` is
    /// how many requests had been propagated before its commands ran.
    pub(crate) fn hold_output(&mut self, client: Place, from: usize, before: u64) {
        let control = &mut *self.control;
        if control.aof.gathers() && control.propagation.requests() != before {
            let written = control.aof.group_of_last_write(control.propagation.has_writes());
            let session = &mut control.clients[client];
            session.last_group = written;
            let waits = session.inflow.as_ref().is_none_or(|inflow| inflow.waits_for_file);
            // The write is the last one, so its reply needs no second requirement as a read.
            let needs = Requirement { written, seen: written, ..Requirement::default() };
            let needs = control.with_mark(client, needs);
            if waits && control.hold(client, from, needs) {
                control.aof.note_waiter(written);
            }
        }
        control.judge_output(client);
        self.hold_answer(client, from);
    }

    /// Sends the output that the commit point meets now.
    pub(crate) fn send_committed(&mut self) {
        if self.control.commit.gate.has_view() {
            self.advance_gate();
        }
        let point = self.control.commit_point();
        // The output of a running script's client is lent.
        if self.is_within_request() || std::mem::replace(&mut self.control.commit.point, point) == point {
            return;
        }
        let mut waiting = std::mem::take(&mut self.control.commit.waiting);
        waiting.retain(|(needs, client)| {
            let is_met = point.meets(needs);
            if is_met {
                self.send_released(*client);
            }
            !is_met
        });
        waiting.append(&mut self.control.commit.waiting);
        self.control.commit.waiting = waiting;
    }

    /// Sends a client's output directly, because waking its task would take longer. The task is
    /// woken if the socket does not take everything, or if there is more to do for the client.
    pub(crate) fn send_released(&mut self, client: Place) {
        let Some(session) = self.control.clients.get(client) else { return };
        let is_simple = session.close == Close::Open && session.queued_input == 0;
        let stream = session.stream.clone().filter(|_| is_simple);
        let is_sent = stream.is_some_and(|stream| {
            let mut stream = stream.borrow_mut();
            let write = |bytes: &[u8]| match stream.try_write(bytes) {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
                written => Poll::Ready(written),
            };
            self.send_output(client, write).is_ok()
        });
        let outbox = &self.control.clients[client].outbox;
        if !is_sent || outbox.unsent() > 0 {
            outbox.wake.notify_one();
        }
    }
}

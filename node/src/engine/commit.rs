//! Holds the output of clients until the commit point meets its requirement, and then sends it.
//!
//! Each reply that a request or a wait produces passes [`Server::hold_output`], and all output leaves
//! behind [`Control::release_output`].

use std::io;
use std::task::Poll;

use slotproof_model::shard::commit::{CommitPoint, Requirement};
use slotproof_model::views::Gate;

use super::outbox::GivenUp;
use super::{Close, Control, Place, Server};
use crate::trace::GateEvent;

/// The clients whose output waits for the commit point.
#[derive(Debug, Default)]
pub(crate) struct Commit {
    /// Each has one entry, with its id. It may have gone.
    waiting: Vec<(Place, u64)>,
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
        let session = &mut self.clients[client];
        let is_write = std::mem::take(&mut session.outbox.has_change);
        if !self.commit.gate.holds_output() || session.is_peer() {
            return needs;
        }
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
        if needs.mark > 0 {
            let (session, Requirement { mark, is_write, .. }) = (&self.clients[client], needs);
            self.trace.gate(|| GateEvent::Holds {
                client: session.id,
                from: session.outbox.position(from),
                mark,
                is_write,
            });
        }
        let is_new = !self.commit_point().meets(&needs) && self.clients[client].outbox.hold(from, needs);
        let session = &mut self.clients[client];
        if is_new && !std::mem::replace(&mut session.outbox.is_listed, true) {
            self.commit.waiting.push((client, session.id));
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

    /// Returns the clients whose output may wait for the commit point.
    pub(super) fn waiting_clients(&self) -> impl Iterator<Item = Place> {
        let is_there =
            |(client, id): &&(Place, u64)| self.clients.get(*client).is_some_and(|it| it.id == *id);
        self.commit.waiting.iter().filter(is_there).map(|(client, _)| *client)
    }

    /// Gives up all output that waits for the commit point, because it will never meet them.
    pub(crate) fn drop_held_output(&mut self) {
        for client in Vec::from_iter(self.waiting_clients()) {
            self.release_output(client);
            if self.clients[client].outbox.has_waits() {
                self.give_up_output(client);
            }
        }
    }

    /// Replaces the held replies of a client by errors. Its connection stays if possible, because clients
    /// repeat their requests after a closed one.
    pub(crate) fn give_up_output(&mut self, client: Place) {
        let session = &mut self.clients[client];
        if session.is_peer() {
            return session.kill();
        }
        let given_up = session.outbox.give_up();
        if !session.outbox.has_waits() && self.commit.gate.has_view() {
            self.trace.gate(|| GateEvent::Replaced { client: session.id });
        }
        match given_up {
            GivenUp::Answered => {}
            GivenUp::LostMessages if session.close != Close::Now => {
                session.close = Close::AfterReply;
                self.end_subscriptions(client);
            }
            GivenUp::LostMessages | GivenUp::Broken => session.kill(),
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
        let outbox = &mut self.control.clients[client].outbox;
        outbox.has_change = false;
        if outbox.is_condemned() {
            self.control.give_up_output(client);
        }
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
        waiting.retain(|&(client, id)| {
            let Some(session) = self.control.clients.get(client).filter(|it| it.id == id) else {
                return false;
            };
            if session.outbox.first_need().is_none_or(|needs| point.meets(needs)) {
                self.send_released(client);
            }
            let outbox = &mut self.control.clients[client].outbox;
            outbox.is_listed = outbox.first_need().is_some();
            outbox.is_listed
        });
        waiting.append(&mut self.control.commit.waiting);
        self.control.commit.waiting = waiting;
    }

    /// Sends a client's output directly, because waking its task would take longer. The task is
    /// woken if the socket does not take everything, or if there is more to do for the client.
    pub(crate) fn send_released(&mut self, client: Place) {
        let Some(session) = self.control.clients.get(client) else { return };
        let is_simple = session.close == Close::Open && session.queued_input == 0;
        let is_sent = is_simple && self.send_now(client);
        let outbox = &self.control.clients[client].outbox;
        if !is_sent || outbox.unsent() > 0 {
            outbox.wake.notify_one();
        }
    }

    /// Sends as much of a client's output as its socket takes. Returns false if it has none that works.
    pub(crate) fn send_now(&mut self, client: Place) -> bool {
        self.control.clients[client].stream.clone().is_some_and(|stream| {
            let mut stream = stream.borrow_mut();
            let write = |bytes: &[u8]| match stream.try_write(bytes) {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
                written => Poll::Ready(written),
            };
            self.send_output(client, write).is_ok()
        })
    }
}

//! Drives the [gate](slotproof_model::views::Gate) of a linearizable shard: it writes the marks, and ends the
//! connections whose output will never pass.

use std::rc::Rc;

use slotproof_model::views::{Duty, Ticket};
use tokio::sync::Notify;

use super::{Command, Control, Server};
use crate::data::Overdue;
use crate::resp::Args;

/// What the engine and the task of the views have for each other.
#[derive(Debug, Default)]
pub(crate) struct ViewWork {
    /// Wakes that task.
    pub(crate) wake: Rc<Notify>,
    /// Whether it looks at each confirmation.
    pub(crate) is_urgent: bool,
    /// What the core awaits, each with its mark.
    tickets: Vec<(u64, Ticket)>,
    /// Whether this replica has repeated more than it has confirmed.
    pub(crate) is_unconfirmed: bool,
    /// Whether a peer knows of newer files than this node has loaded.
    pub(crate) has_old_files: bool,
}

impl Control {
    /// Returns the mark for all that has run until now. The task that writes the file writes it after the round.
    pub(super) fn next_mark(&mut self, is_write: bool) -> u64 {
        if !self.commit.gate.is_due() {
            self.aof.wake();
        }
        self.commit.gate.next_mark(is_write)
    }

    /// Gives the gate the result of a step of the core, before any effect of that step.
    pub(crate) fn set_duty(&mut self, duty: Duty) {
        if self.commit.gate.has_duty(&duty) {
            return;
        }
        let mut gate = self.commit.gate.clone();
        if gate.set_duty(duty) {
            self.close_held_connections("I am not the master any more");
            self.views.tickets.clear();
        }
        self.commit.gate = gate;
        self.aof.wake();
        self.wake_master_link();
    }

    /// Closes the connections whose output waits for the gate. An error would say that nothing has happened.
    pub(crate) fn close_held_connections(&mut self, why: &str) {
        let mut count = 0;
        for client in self.clients.places() {
            self.release_output(client);
            let session = &mut self.clients[client];
            if session.outbox.awaits_gate() && session.close != super::Close::Now {
                session.outbox.condemn();
                session.kill();
                count += 1;
            }
        }
        self.commit.waiting.retain(|(needs, _)| needs.mark == 0);
        if count > 0 {
            self.log
                .warning(&format!("I close {count} connections with unconfirmed replies, because {why}."));
        }
    }

    /// Returns the oldest mark for which the output of a client waits.
    pub(crate) fn oldest_held_mark(&self) -> Option<u64> {
        self.commit.waiting.iter().map(|(needs, _)| needs.mark).find(|mark| *mark > 0)
    }

    /// Has the core told when a new mark has passed.
    pub(crate) fn await_gate(&mut self, ticket: Ticket) {
        let mark = self.next_mark(false);
        self.views.tickets.push((mark, ticket));
        self.views.wake.notify_one();
    }

    /// Returns the tickets whose marks have passed.
    pub(crate) fn take_passed_tickets(&mut self) -> Vec<Ticket> {
        let (passed, _) = self.commit.gate.passed();
        self.views.tickets.extract_if(.., |(mark, _)| *mark <= passed).map(|(_, ticket)| ticket).collect()
    }
}

impl Server<'_> {
    /// Writes a mark if output waits for one. It must not tear a transaction, and a master that has stopped its
    /// writes for a successor adds nothing to its stream.
    pub(crate) fn write_due_mark(&mut self) {
        let control = &*self.control;
        let may_write = control.loading.is_none() && !control.replication.awaits_successor();
        if control.commit.gate.is_due() && may_write && !self.is_within_request() {
            self.hand_over();
            let (before, group) = (self.control.replication_offset(), self.control.aof.last_group());
            if self.control.commit.gate.has_other_members() {
                self.ask_for_offsets();
            }
            self.control.commit.gate.write_mark(before, group);
        }
    }

    /// Lets the marks pass that all members have confirmed.
    pub(super) fn advance_gate(&mut self) {
        self.write_due_mark();
        let control = &mut *self.control;
        let (log, least) = (control.aof.facts(), control.least_replicas());
        control.commit.gate.advance(&log, least);
        if control.views.is_urgent || !control.views.tickets.is_empty() || log.may_lack_writes {
            control.views.wake.notify_one();
        }
    }

    /// Deletes what has expired of the keys that a command names.
    pub(super) fn expire_named_keys(&mut self, command: &Command, args: Args<'_>) {
        let (now, db) = (self.data.now_ms, &mut self.data.dbs[0]);
        if (db.expires() > 0 || db.has_due_fields(now)) && command.takes_real_keys() {
            for key in command.keys(args) {
                db.get_or_expire(key, now);
                db.expire_all_fields(key, now);
            }
        }
    }

    /// Whether a command would miss something that has expired, and that a pause keeps from being deleted.
    pub(super) fn meets_undeleted_key(&self, command: &Command, args: Args<'_>) -> bool {
        let (now, db) = (self.data.now_ms, &self.data.dbs[0]);
        db.overdue() == Overdue::Hidden && command.keys(args).any(|key| db.has_expired_part(key, now))
    }
}

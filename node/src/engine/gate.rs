//! Drives the [gate](slotproof_model::views::Gate) of a linearizable shard: it writes the marks, gives up the
//! output that does not pass, and refuses the requests that the node must not serve.

use std::collections::BTreeMap;
use std::rc::Rc;

use slotproof_model::pace::CRON_MS;
use slotproof_model::shard::commit::{Impact, ReadLease, Reading};
use slotproof_model::views::{Confirmation, Confirmer, Ticket, Watch};
use slotproof_model::{NodeId, NodeState, Route, key_slot};
use tokio::sync::Notify;

use super::moves::ping_text;
use super::{Command, Control, Flag, Place, Server};
use crate::config::key;
use crate::data::Overdue;
use crate::resp::{Args, OwnedArgs};
use crate::trace::GateEvent;

/// The error of a replica that shows no data. Cluster clients look for the master after it.
pub(super) const HIDDEN: &str =
    "-MASTERDOWN This replica may lack acknowledged writes, or have lost ones. Ask the master of its shard";
/// A PING of the stream that begins with this text grants a lease: to a node, from a time, until a time.
const LEASE: &str = "slotproof-lease ";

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
    /// The last mark for which replies have waited as long as they may.
    overdue_mark: u64,
    /// Until this Unix time in milliseconds writes wait, because a replica is about to take over.
    pub(super) drains_until_ms: i64,
    /// Whether the node has told its clients to drop their caches, and still has a reason for that.
    has_emptied_caches: bool,
    /// Until when this replica may show data.
    pub(crate) lease: ReadLease,
    /// The members that have asked this master for a lease, each with its mark and its time.
    lease_requests: BTreeMap<NodeId, (u64, i64)>,
    /// The end of CLIENT PAUSE, as Unix time in milliseconds. The server's own pauses do not count.
    pub(crate) operator_pauses_until_ms: i64,
}

impl Control {
    /// Returns the mark for all that has run until now. The task that writes the file writes it after the round.
    pub(super) fn next_mark(&mut self, is_write: bool) -> u64 {
        if !self.commit.gate.is_due() {
            self.aof.wake();
            self.trace.gate(|| GateEvent::Asks { is_write });
        }
        self.commit.gate.next_mark(is_write)
    }

    /// Gives the gate the result of a step of the core, before any effect of that step.
    pub(crate) fn set_duty(&mut self, core: &NodeState, is_saved: bool) {
        let duty = core.duty(is_saved);
        if self.commit.gate.has_duty(&duty) {
            return;
        }
        let mut gate = self.commit.gate.clone();
        let is_deposed = gate.set_duty(duty);
        if is_deposed {
            self.give_up_at_gate(u64::MAX, true, "I am not the master any more");
            self.views.tickets.clear();
        }
        if is_deposed || self.commit.gate.holds_output() != gate.holds_output() {
            self.splits.table.restart();
            self.splits.batches.clear();
        }
        self.commit.gate = gate;
        self.trace.gate(|| GateEvent::Duty { is_saved, is_deposed });
        self.aof.wake();
        self.wake_master_link();
    }

    /// Notes the acknowledgement of a node that reads the stream.
    pub(crate) fn hear_confirmation(&mut self, node: NodeId, confirmation: Confirmation) {
        self.trace.gate(|| GateEvent::Hears(node, confirmation));
        self.commit.gate.hear(node, confirmation);
    }

    /// Notes that a node has stopped reading the stream.
    pub(super) fn forget_reader(&mut self, node: NodeId) {
        if self.commit.gate.has_view() {
            self.trace.gate(|| GateEvent::Forgets(node));
            self.commit.gate.forget(node);
        }
    }

    /// Lets a replica confirm the stream up to an offset. Returns whether the confirmation has changed.
    pub(crate) fn advance_confirmer(&self, confirmer: &mut Confirmer, offset: i64) -> bool {
        let (log, group) = (self.aof.facts(), self.aof.last_group());
        let before = self.trace.is_on().then(|| confirmer.clone());
        if before == Some(Confirmer::default()) {
            self.trace.gate(|| GateEvent::Connects);
        }
        let is_news = confirmer.advance(&self.commit.gate, &log, group, offset);
        if before.is_some_and(|it| it != *confirmer) {
            self.trace.gate(|| GateEvent::Confirms {
                log,
                group,
                offset,
                confirmation: confirmer.confirmation(),
            });
        }
        is_news
    }

    /// Gives up the output that waits for a mark up to `last`. A client that waits only for messages would
    /// lose its connection, so it goes on waiting unless `with_messages` is set.
    pub(crate) fn give_up_at_gate(&mut self, last: u64, with_messages: bool, why: &str) {
        let mut count = 0;
        for client in self.clients.places() {
            self.release_output(client);
            let outbox = &self.clients[client].outbox;
            let is_due = outbox.awaits_gate() && outbox.awaited_mark().unwrap_or(u64::MAX) <= last;
            if is_due && (with_messages || !outbox.holds_only_messages()) {
                self.give_up_output(client);
                count += 1;
            }
        }
        if count > 0 {
            self.log.warning(&format!("I give up the unconfirmed output of {count} clients, because {why}."));
        }
    }

    /// Notes the last overdue mark, and gives errors to the replies that wait for it or an earlier one.
    pub(crate) fn note_overdue_mark(&mut self, mark: u64) {
        self.views.overdue_mark = mark;
        if self.oldest_held_mark().is_some_and(|oldest| oldest <= mark) {
            self.give_up_at_gate(mark, false, "the members of my shard have not confirmed it in time");
        }
    }

    /// Whether an overdue mark has not passed. A write would only be in doubt then.
    #[inline]
    pub(super) fn is_gate_stuck(&self) -> bool {
        self.commit.gate.passed().0 < self.views.overdue_mark
    }

    /// Returns the oldest mark for which the output of a client waits.
    pub(crate) fn oldest_held_mark(&self) -> Option<u64> {
        self.waiting_clients().filter_map(|client| self.clients[client].outbox.awaited_mark()).min()
    }

    /// Notes that a replica has asked for a lease at this time of its own clock.
    pub(crate) fn note_lease_request(&mut self, node: NodeId, asked_ms: i64) {
        if self.commit.gate.has_member(node) && !self.views.lease_requests.contains_key(&node) {
            let mark = self.next_mark(false);
            self.views.lease_requests.insert(node, (mark, asked_ms));
        }
    }

    /// Whether a client's request would show the data of a replica of a linearizable shard.
    #[inline]
    pub(super) fn reads_at_member(&self, client: Place, command: &Command) -> bool {
        let shows_data = || match self.clients[client].multi.as_ref().filter(|_| command.has(Flag::IsExec)) {
            Some(multi) => multi.queue.iter().any(|(command, _)| command.uses_data()),
            None => command.uses_data(),
        };
        self.commit.gate.needs_lease() && !self.clients[client].repeats && shows_data()
    }

    /// Returns the error for a request that would show the data of a replica that hides it.
    #[cold]
    pub(super) fn refusal_of_hidden(&self, client: Place, command: &Command, args: Args<'_>) -> String {
        let session = &self.clients[client];
        let redirection = self.routes.as_ref().zip(command.keys(args).next()).and_then(|(routes, key)| {
            let route = Route::Moved(key_slot(key), routes.owner(key_slot(key))?.id);
            routes.error_text(route, session.is_at_main_port(&self.config))
        });
        redirection.map_or(HIDDEN.into(), |text| format!("-{text}"))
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
    /// Whether a planned failover has to wait, because it would leave writes in doubt. New writes wait
    /// meanwhile, for as long as the replica repeats its request.
    pub(crate) fn drains_before_failover(&mut self) -> bool {
        let control = &mut *self.control;
        let holds_write = |client: Place| {
            let outbox = &control.clients[client].outbox;
            outbox.awaits_gate() && outbox.held_impact() > Some(Impact::None)
        };
        let drains = control.waiting_clients().any(holds_write);
        control.views.drains_until_ms =
            if drains { self.data.now_ms.saturating_add_unsigned(5 * CRON_MS) } else { 0 };
        drains
    }

    /// Returns what this node does with a read, as far as it is a replica. It renews its lease if it `has_readers`.
    pub(super) fn reading(&mut self, has_readers: bool) -> Reading {
        let (control, now) = (&mut *self.control, self.data.now_ms);
        let hides_data = control.commit.gate.hides_data(control.reads_stream());
        if hides_data || !control.commit.gate.needs_lease() {
            control.views.lease = ReadLease::default();
            return if hides_data { Reading::Refused } else { Reading::Runs };
        }
        if control.views.lease.asks(now, has_readers) {
            control.replication.note_ack_request();
            control.wake_master_link();
        }
        control.views.lease.reading(now)
    }

    /// Handles a request of the master that grants a lease. Returns false for any other request.
    pub(super) fn take_lease(&mut self, request: Args<'_>) -> bool {
        let Some(text) = ping_text(request).and_then(|it| it.strip_prefix(LEASE.as_bytes())) else {
            return false;
        };
        let me = self.control.cluster.as_ref().and_then(|cluster| cluster.name());
        if let [node, from, until] = Vec::from_iter(String::from_utf8_lossy(text).split(' '))[..]
            && me.is_some_and(|me| me.as_str() == node)
            && let (Ok(from), Ok(until)) = (from.parse(), until.parse())
            && self.control.views.lease.take_grant(self.data.now_ms, from..until)
        {
            self.control.views.has_emptied_caches = false;
            self.wake_postponed();
        }
        true
    }

    /// Invalidates all that clients have cached when this node stops serving, because it hears of no more
    /// writes. Clients that wait for keys of a replica stop waiting.
    pub(crate) fn warn_readers(&mut self) {
        let reading = self.reading(self.control.tracking.is_on() || !self.control.queues.is_empty());
        let control = &mut *self.control;
        let has_stopped = control.routes.as_ref().is_some_and(|routes| routes.own_stop().is_some());
        let is_due = has_stopped || control.is_gate_stuck() || reading != Reading::Runs;
        if !std::mem::replace(&mut control.views.has_emptied_caches, is_due) && is_due {
            self.invalidate_all();
        }
        if reading == Reading::Refused && self.control.replication.master().is_some() {
            self.refuse_key_waits(HIDDEN);
        }
    }

    /// Whether the gate may add to the stream. It must not tear a transaction, and a master that has stopped its
    /// writes for a successor adds nothing.
    pub(super) fn may_extend_stream(&self) -> bool {
        self.control.loading.is_none()
            && !self.control.replication.awaits_successor()
            && !self.is_within_request()
    }

    /// Writes a mark if output waits for one.
    pub(crate) fn write_due_mark(&mut self) {
        if self.control.commit.gate.is_due() && self.may_extend_stream() {
            self.hand_over();
            let (before, group) = (self.control.replication_offset(), self.control.aof.last_group());
            if self.control.commit.gate.has_other_members() {
                self.ask_for_offsets();
            }
            self.control.commit.gate.write_mark(before, group);
            self.control.trace.gate(|| GateEvent::Marks { before, group });
        }
    }

    /// Answers the requests for leases whose marks have passed.
    fn grant_leases(&mut self) {
        let Control { views, commit, config, propagation, .. } = &mut *self.control;
        let length = Watch::lease_ms(config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs());
        let passed = views.lease_requests.extract_if(.., |_, (mark, _)| *mark <= commit.gate.passed().0);
        for (node, (_, from)) in passed.filter(|(node, _)| commit.gate.may_grant_lease(*node)) {
            let text = format!("{LEASE}{node} {from} {}", from.saturating_add_unsigned(length));
            propagation.add_for_replicas(OwnedArgs::new(["PING", &text]).args());
        }
        self.hand_over();
    }

    /// Lets the marks pass that all members have confirmed.
    pub(super) fn advance_gate(&mut self) {
        self.write_due_mark();
        let control = &mut *self.control;
        let (log, least) = (control.aof.facts(), control.least_replicas());
        let before = control.trace.is_on().then(|| control.commit.gate.clone());
        control.commit.gate.advance(&log, least);
        if before.is_some_and(|it| it != control.commit.gate) {
            control.trace.gate(|| GateEvent::Advances { log, least, passed: control.commit.gate.passed() });
        }
        if control.views.is_urgent || !control.views.tickets.is_empty() || log.may_lack_writes {
            control.views.wake.notify_one();
        }
        if control.splits.batches.front().is_some_and(|(mark, _)| *mark <= control.commit.gate.passed().0) {
            control.splits.wake.notify_one();
        }
        if !control.views.lease_requests.is_empty() && !control.stopping && self.may_extend_stream() {
            self.grant_leases();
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

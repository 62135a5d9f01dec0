//! The shell of the decision of a hand-over: it carries calls over the bus, and gives the records their
//! time. The records themselves are saved with nodes.conf.

use std::collections::BTreeMap;

use slotproof_model::migration::{Call, Handover, JobInput, JobName, Outcome};
use slotproof_model::{Body, Link, Message, NodeId, Peer, To, views, wire};

use super::bus::clocks::Millis;
use super::{Cluster, roll};
use crate::engine::Server;
use crate::persistence::Waiter;
use crate::shard::CurrentData;
use crate::storage::Barrier;
use crate::trace::{Event, frame_hash};

/// The shortest time between two lines in the log about calls that are dropped.
const WARNING_GAP_MS: Millis = 10_000;
/// After a small move, a record waits this long for a snapshot that the node saves anyway.
const IDLE_MS: Millis = 300_000;
/// If this number of records waits, the node saves at once.
const MOST_IDLE: usize = 16;
/// If no record has changed for this time, their questions come only once in this time.
const QUIET_MS: Millis = 1000;

/// What the shell keeps for the records of hand-overs.
#[derive(Debug, Default)]
pub(super) struct Records {
    /// The records without an outcome.
    undecided: BTreeMap<JobName, Undecided>,
    /// For each record on which this node has acted: the data that its files need before the record may go,
    /// and since when.
    closed: BTreeMap<JobName, (Barrier, Millis)>,
    /// The records that the files do not need, since when these are the same, and when they have last asked.
    ready: Vec<(JobName, bool)>,
    ready_since: Millis,
    asked: Millis,
    /// The origin of the data that these barriers cover.
    origin: Option<CurrentData>,
    warned: Option<Millis>,
}

#[derive(Clone, Copy, Debug)]
struct Undecided {
    overdue_at: Millis,
    /// How often the outcome has been overdue.
    rounds: u32,
}

/// Whether this frame of the bus is a call, or claims to be one.
pub(super) fn is_call(frame: &[u8]) -> bool {
    let is_module =
        wire::packet_type(frame).and_then(|it| wire::TYPE_NAMES.get(usize::from(it))) == Some(&"module");
    is_module
        && wire::decode(frame)
            .is_ok_and(|it| call_in(&it).is_some() || super::splits::piece_in(&it.body).is_some())
}

fn is_chosen_view(call: &JobInput) -> bool {
    matches!(call, JobInput::View(views::Input::Called(_, views::Call::Chosen(_))))
}

/// Returns the input for a call about a hand-over or a view, or `None` for any other message.
pub(super) fn call_in(message: &Message) -> Option<Result<JobInput, &'static str>> {
    let from = message.header.sender;
    let of_view = |call| JobInput::View(views::Input::Called(from, call));
    let of_handover =
        Call::from_body(&message.body).map(|call| call.map(|call| JobInput::Called { from, call }));
    of_handover.or_else(|| Some(views::Call::from_body(&message.body)?.map(of_view)))
}

impl Cluster {
    /// Sends a call, unless the peer has not greeted. Its leader repeats a call that is lost.
    pub(super) fn send_call(&mut self, to: NodeId, body: Body) {
        let message = Message { header: self.core.header(&self.config), body };
        self.send(To::SameLink, message, self.greeted_link(&to));
    }

    /// Whether a connection belongs to the node that a message names as its sender.
    pub(super) fn is_from(&self, at: Link, from: NodeId) -> bool {
        let is_tied = matches!(at, Link::Outbound(id) | Link::Inbound(Some(id)) if id == from);
        is_tied && self.core.speaker(at, &from, &self.config.rules) == Some(from)
    }

    /// Handles a call that has arrived in `frame`. It counts only on a connection that belongs to its
    /// sender, so neither a stranger nor a second node with a known name can vote.
    pub(super) fn receive_call(
        &mut self,
        server: &mut Server<'_>,
        (number, at): (u64, Link),
        (from, frame): (NodeId, &[u8]),
        call: Result<JobInput, &str>,
    ) {
        let is_known = self.is_from(at, from);
        if !is_known && matches!(call, Ok(JobInput::View(_))) {
            // A node tells its views to each peer, also to one that is just meeting it.
            return;
        }
        match call
            .and_then(|call| is_known.then_some(call).ok_or("a call of a hand-over from an unknown node"))
        {
            Err(why) => self.warn_of_call(number, why),
            // A vote that can't be saved must not be given. A deposed master must still hear of its successor.
            Ok(call) if self.unsaved.is_some() && !is_chosen_view(&call) => {}
            Ok(call) => {
                self.traced(|t| t.write(Event::Received { link: number, from, frame: frame_hash(frame) }));
                match call {
                    JobInput::View(call) => {
                        server.control.views.wake.notify_one();
                        self.view_input(server, call);
                    }
                    call => _ = self.job_input(server, call),
                }
            }
        }
    }

    fn warn_of_call(&mut self, number: u64, why: &str) {
        let now = self.now();
        if self.records.warned.is_none_or(|then| now - then >= WARNING_GAP_MS) {
            self.records.warned = Some(now);
            let ip = self.links.get(number).map_or("", |link| &link.from_ip);
            self.log.warning(&format!("Dropped on the cluster bus, from {ip}: {why}"));
        }
    }

    /// Runs in each cron: fires what is overdue, repeats calls, and asks whether records can go.
    pub(super) fn tend_records(&mut self, server: &mut Server<'_>) {
        self.watch_undecided(server);
        self.report_to_master(server);
        if self.core.handovers().iter().any(|record| record.is_open() || record.outcome().is_none()) {
            self.job_input(server, JobInput::Repeat);
        }
        server.control.saves.journals.retain(|job| self.core.needs_journal(job));
        let ready = self.records_in_files(server);
        if self.rests(&ready) || ready.is_empty() || self.unsaved.is_some() {
            return;
        }
        if ready.len() == self.core.handovers().len() {
            self.job_input(server, JobInput::Tidy);
        } else {
            for job in ready {
                self.job_input(server, JobInput::TidyUp(job));
            }
        }
    }

    /// Whether the questions of these records are left out in this cron. They may wait minutes for the
    /// snapshot of another node.
    fn rests(&mut self, ready: &[JobName]) -> bool {
        let ready = self.core.handovers().iter().filter(|it| ready.contains(&it.terms().job));
        let (ready, now) = (Vec::from_iter(ready.map(|it| (it.terms().job, it.is_open()))), self.now());
        let records = &mut self.records;
        if records.ready != ready {
            (records.ready, records.ready_since) = (ready, now);
        }
        let rests = now - records.ready_since > QUIET_MS && now - records.asked < QUIET_MS;
        if !rests {
            records.asked = now;
        }
        rests
    }

    /// Whether the records begin a snapshot. They do if that costs about as much as their moves, or if they
    /// could get in the way of a later move.
    fn is_snapshot_due(&self, server: &Server<'_>) -> bool {
        /// A snapshot is cheap if it has at most this number of keys for each moved one, and a few more.
        const KEYS_FOR_MOVED: usize = 4;
        const FEW_KEYS: usize = 100;
        let (closed, keys) = (&self.records.closed, &server.data.dbs[0]);
        let terms =
            || self.core.handovers().iter().map(Handover::terms).filter(|it| closed.contains_key(&it.job));
        let arrived: usize = terms().flat_map(|it| it.slots.iter()).map(|slot| keys.slot_len(slot)).sum();
        let is_as_named = |shard: &[NodeId]| {
            let is_member = |it: &Peer| !it.is_fail() && Some(&it.master.unwrap_or(it.id)) == shard.first();
            shard.iter().all(|id| self.core.peer(id).is_some_and(is_member))
        };
        keys.len() <= KEYS_FOR_MOVED * (arrived + server.control.moves.left_keys) + FEW_KEYS
            || closed.len() >= MOST_IDLE
            || closed.values().any(|(_, since)| self.now() - since >= IDLE_MS)
            || !terms().all(|it| is_as_named(&it.source) && is_as_named(&it.target))
            || self.core.has_returning_slot()
    }

    /// Returns the records that a start from the data files would not need. Each has a barrier of its
    /// own, so later jobs do not delay it.
    fn records_in_files(&mut self, server: &mut Server<'_>) -> Vec<JobName> {
        let (mut before, origin) = (std::mem::take(&mut self.records.closed), server.control.current_data());
        if std::mem::replace(&mut self.records.origin, origin) != origin {
            before.clear();
        }
        let mut ready = Vec::new();
        for record in self.core.handovers() {
            let job = record.terms().job;
            if record.side().is_none() || record.is_open() {
                // The core forgets no open record.
                ready.push(job);
            } else if origin.is_some() {
                let waits = before.remove(&job).unwrap_or_else(|| (server.barrier(), self.now()));
                self.records.closed.insert(job, waits);
            }
        }
        if self.core.handovers().iter().all(|record| record.side().is_none()) {
            server.control.moves.left_keys = 0;
        }
        let waiter = if self.is_snapshot_due(server) { Waiter::Record } else { Waiter::IdleRecord };
        for (job, (barrier, _)) in &mut self.records.closed {
            // The log has the reason of a failure.
            if server.reach_barrier(barrier, waiter) == Ok(true) {
                ready.push(*job);
            }
        }
        ready
    }

    fn watch_undecided(&mut self, server: &mut Server<'_>) {
        let (now, mut overdue) = (self.now(), Vec::new());
        let mut before = std::mem::take(&mut self.records.undecided);
        for record in self.core.handovers() {
            let (job, patience) = (record.terms().job, record.patience_ms(self.node_timeout));
            let overdue_at = now + patience + roll() as u64 % (patience / 2 + 1);
            let mut watch = before.remove(&job).unwrap_or(Undecided { overdue_at, rounds: 0 });
            if let Some(outcome) = record.outcome() {
                if watch.rounds > 0 {
                    let end = if outcome == Outcome::Stayed { "stay" } else { "move" };
                    self.log.notice(&format!("Hand-over {job} is decided: the slots {end}."));
                }
                continue;
            }
            if watch.overdue_at <= now {
                watch = Undecided { overdue_at, rounds: watch.rounds.saturating_add(1) };
                overdue.push(job);
                // The first time usually ends the wait. Later lines become rarer.
                if watch.rounds > 1 && watch.rounds.is_power_of_two() && record.is_open() {
                    self.log.warning(&self.doubt(record));
                }
            }
            self.records.undecided.insert(job, watch);
        }
        for job in overdue {
            self.job_input(server, JobInput::Overdue(job));
        }
    }

    /// Returns the line that tells an operator why a hand-over is not decided.
    fn doubt(&self, record: &Handover) -> String {
        let terms = record.terms();
        let answers =
            |id: &NodeId| self.core.peer(id).is_some_and(|peer| !peer.is_pfail() && !peer.is_fail());
        let silent: Vec<String> = terms.voters().filter(|id| !answers(id)).map(|id| id.to_string()).collect();
        format!(
            "Hand-over {} of {} slots is not decided, and their clients wait. It needs {} of its {} \
             voters, with room on their disks. Out of reach: {}. If a majority has failed permanently, \
             CLUSTER CANCELSLOTMIGRATIONS FORCE decides without it, and may lose writes.",
            terms.job,
            terms.slots.len(),
            terms.majority(),
            terms.voters().count(),
            if silent.is_empty() { "none".into() } else { silent.join(", ") },
        )
    }
}

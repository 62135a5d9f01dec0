//! The shell of atomic slot migrations: it executes the effects of jobs.
//!
//! | file | what it does |
//! |---|---|
//! | `commands.rs` | the subcommands of CLUSTER, and the log of jobs |
//! | `export.rs` | the connection of a source |
//! | `snapshot.rs` | the keys of the slots as blocks or requests |
//! | `attend.rs` | timers and acknowledgements |
//! | `waits.rs` | the waits of a hand-over, with `probes.rs` for the lag and `replicas.rs` for the shard |
//! | `counters.rs` | the fields of INFO |
//!
//! The stream of an import arrives on the connection of a client, and the engine executes it. After
//! each step the engine learns which slots are hidden, held or forwarded.

mod attend;
mod commands;
mod counters;
mod export;
mod probes;
mod replicas;
mod snapshot;
mod waits;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use slotproof_model::migration::{
    End, Job, JobEffect, JobInput, JobName, JobTimer, Message, Notice, Role, Stage,
};
use slotproof_model::pace::{GRANTED_MS, PAUSE_MS};
use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};
use tokio::task::{AbortHandle, spawn_local};

use super::Cluster;
use super::bus::clocks::Millis;
use super::bus::tasks::Node;
use crate::engine::{Close, Inflow, Outflow, Place, Server, Shared};
use crate::resp::{OwnedArgs, write_request};
use commands::Entry;
pub(super) use commands::{command, input_of};
use counters::{Counted, Counters};
use snapshot::SlotSnapshot;
use waits::Waits;

/// How many ended jobs CLUSTER GETSLOTMIGRATIONS shows.
const MOST_ENDED: usize = 1000;

/// The request with which a target offers to take blocks. A source that has none ignores it.
const TAKES_BLOCKS: [&str; 4] = ["CLUSTER", "SYNCSLOTS", "CAPA", "BLOCKS"];

/// What the shell keeps for the jobs.
#[derive(Default)]
pub(super) struct Transfers {
    open: BTreeMap<JobName, Transfer>,
    /// The jobs that have ended, the newest last.
    ended: VecDeque<Entry>,
    /// How many jobs there have been.
    count: u64,
    counters: Counters,
    /// The client whose first message the running step handles.
    opener: Option<Place>,
    /// The slots that the keyspace holds.
    held: Option<SlotSet>,
    /// The node, for the tasks of exports. It is set when the node joins its cluster.
    node: Weak<RefCell<Cluster>>,
}

/// What the shell keeps for one job.
struct Transfer {
    entry: Entry,
    counted: Counted,
    /// When the other side was last heard, and when it last got an acknowledgement.
    heard: Millis,
    acknowledged: Millis,
    pause_ends: Option<Millis>,
    /// Why the job fails, if the shell knows more than the core.
    reason: Option<String>,
    /// At a source: the task of the connection, and the snapshot while it is sent.
    task: Option<AbortHandle>,
    snapshot: Option<SlotSnapshot>,
    /// At a target: the id of the source's client, and how many requests and further bytes had come
    /// from it at the last look.
    client: Option<(u64, [usize; 2])>,
    waits: Waits,
}

/// Starts the work for jobs. The imports that the files have named become jobs.
pub(super) fn start(shared: &Shared, node: &Node, server: &mut Server<'_>) {
    let mut cluster = node.borrow_mut();
    cluster.transfers.node = Rc::downgrade(node);
    let imports = std::mem::take(&mut server.control.moves.imports);
    if !imports.is_empty() {
        cluster.job_input(server, JobInput::Loaded(imports));
    }
    spawn_local(attend::run(Rc::clone(shared), Rc::clone(node), Rc::clone(&server.control.moves.wake)));
}

/// Returns the slots that are in any of these sets, or `None` if there are none.
fn union<'s>(sets: impl Iterator<Item = &'s SlotSet>) -> Option<SlotSet> {
    let both = |a: SlotSet, b: SlotSet| {
        SlotSet::from_words(a.words().iter().zip(b.words()).map(|(a, b)| a | b).collect())
    };
    sets.cloned().reduce(both)
}

impl Cluster {
    /// Handles an input that the engine has for the jobs.
    pub(super) fn engine_input(&mut self, server: &mut Server<'_>, input: JobInput) {
        if self.transfers.node.strong_count() == 0 {
            // The node has not joined. It has copied the data of its replica.
            if let JobInput::Loaded(imports) = input {
                server.control.moves.imports = imports;
            }
            return;
        }
        let is_idle = self.core.jobs().is_empty() && self.core.handovers().is_empty();
        match input {
            JobInput::Received { job, message } => self.received(server, job, message),
            JobInput::DataRefused(job) => {
                let reason = self.inflow(server, &job).and_then(|inflow| inflow.refusal.take());
                self.fail(server, JobInput::DataRefused(job), job, reason);
            }
            JobInput::FromMaster(Notice::Importing { job, .. }) if self.core.job(&job).is_none() => {
                self.job_input(server, input);
                self.begin_journal(server, job);
            }
            JobInput::FromMaster(Notice::Handover(ref terms)) => {
                server.finish_journal(terms.job);
                self.job_input(server, input);
            }
            JobInput::Flushed if is_idle => {}
            JobInput::Loaded(imports) if imports.is_empty() && is_idle => {}
            input => drop(self.job_input(server, input)),
        }
    }

    /// Handles a message of a stream.
    fn received(&mut self, server: &mut Server<'_>, job: JobName, message: Message) {
        self.end_late_pause(server, job);
        let now = self.now();
        let Some(transfer) = self.transfers.open.get_mut(&job) else { return };
        transfer.heard = now;
        if message == Message::Ack {
            transfer.entry.acknowledged_s = server.data.now_ms / 1000;
        }
        let stage = transfer.entry.job.stage;
        let agrees_on_valkey = stage == Stage::WaitingForAck && message != Message::HandOver;
        let ends_data = matches!(message, Message::Paused | Message::Frozen { .. });
        if ends_data {
            // Its fsync runs while the step saves the record.
            server.finish_journal(job);
        }
        self.job_input(server, JobInput::Received { job, message });
        let has_moved_on = self.core.job(&job).is_some_and(|job| job.stage != stage);
        if has_moved_on && stage == Stage::WaitingForAck && !agrees_on_valkey {
            self.begin_journal(server, job);
        }
        if let Some(inflow) = self.inflow(server, &job).filter(|_| has_moved_on) {
            inflow.takes_data |= stage == Stage::WaitingForAck;
            inflow.takes_data &= !ends_data;
            inflow.waits_for_file |= agrees_on_valkey;
        }
    }

    /// Begins the journal of an import. A second copy has no freeze at which a journal would end.
    fn begin_journal(&self, server: &mut Server<'_>, name: JobName) {
        if let Some(job) = self.core.job(&name).filter(|_| !self.core.is_second_copy(&name)) {
            server.begin_journal(name, job.slots.clone());
        }
    }

    /// Gives an input that makes a job fail. `reason` replaces the text of the core.
    fn fail(&mut self, server: &mut Server<'_>, input: JobInput, job: JobName, reason: Option<String>) {
        if let Some(transfer) = self.transfers.open.get_mut(&job) {
            transfer.reason = transfer.reason.take().or(reason);
        }
        self.job_input(server, input);
        // After the decision has begun, a job goes on without its connection.
        self.close_stream(server, job);
    }

    /// Fires the time limit of a pause if it is over.
    fn end_late_pause(&mut self, server: &mut Server<'_>, job: JobName) {
        let now = self.now();
        let transfer = self.transfers.open.get_mut(&job);
        if transfer.and_then(|transfer| transfer.pause_ends.take_if(|end| *end <= now)).is_some() {
            self.job_input(server, JobInput::Timer { job, timer: JobTimer::Pause });
        }
    }

    fn client_of(&self, server: &Server<'_>, job: &JobName) -> Option<Place> {
        server.control.clients.find(self.transfers.open.get(job)?.client?.0)
    }

    fn inflow<'s>(&self, server: &'s mut Server<'_>, job: &JobName) -> Option<&'s mut Inflow> {
        let client = self.client_of(server, job)?;
        server.control.clients[client].inflow.as_deref_mut()
    }

    /// Whether a job moves this slot away, or has done so in the running step.
    pub(super) fn is_exported(&self, slot: Slot) -> bool {
        let mut jobs = self.transfers.open.values().map(|transfer| &transfer.entry.job);
        jobs.any(|job| job.role == Role::Source && job.slots.contains(slot))
    }

    /// Ends a step: executes its effects for jobs, and shows the engine the result.
    pub(super) fn run_job_effects(&mut self, server: &mut Server<'_>) {
        let Transfers { open, held, .. } = &self.transfers;
        let was_idle = open.is_empty() && held.is_none();
        let is_idle = self.core.jobs().is_empty() && self.core.gives_full_copies();
        if was_idle && is_idle && self.job_queue.effects.is_empty() {
            return;
        }
        self.note_jobs(server);
        self.note_failures(server);
        let has_effects = !self.job_queue.effects.is_empty();
        while let Some(effect) = self.job_queue.effects.pop_front() {
            self.job_effect(server, effect);
        }
        // A full copy ends an import, and can begin it again under its name.
        self.note_jobs(server);
        self.report_to_master(server);
        self.publish_jobs(server);
        self.publish_records(server);
        // A transaction or a script hands its writes over when it is complete.
        if has_effects && !server.is_within_request() {
            server.hand_over();
        }
    }

    /// Adds the jobs that have begun, and notes the stages of the others.
    fn note_jobs(&mut self, server: &Server<'_>) {
        let (now, now_s) = (self.now(), server.data.now_ms / 1000);
        let Transfers { open, count, .. } = &mut self.transfers;
        for job in self.core.jobs() {
            let transfer = open.entry(job.name).or_insert_with(|| {
                *count += 1;
                Transfer {
                    entry: Entry::new(*count, job, self.core.me(), now_s),
                    counted: Counted::default(),
                    heard: now,
                    acknowledged: now,
                    pause_ends: None,
                    reason: None,
                    task: None,
                    snapshot: None,
                    client: None,
                    waits: Waits::default(),
                }
            });
            if transfer.entry.job != *job {
                transfer.entry.update(job, now_s);
                transfer.waits.current = None;
            }
        }
    }

    /// Notes why hand-overs have failed in this step, before their connections are closed. The reason for
    /// which frozen slots stay is known at the target, so the source goes on reading for a moment.
    fn note_failures(&mut self, server: &Server<'_>) {
        for effect in &self.job_queue.effects {
            let JobEffect::Ended { job, end: End::Failed, message } = effect else { continue };
            let transfer = self.transfers.open.get_mut(&job.name);
            let Some(transfer) = transfer.filter(|it| job.is_handover && it.reason.is_none()) else {
                continue;
            };
            transfer.entry.job.is_handover = true;
            transfer.reason = Some(message.to_string());
            if let Some(outflow) =
                server.control.moves.outflows.get(&job.name).filter(|_| job.stage == Stage::Frozen)
            {
                transfer.task = None;
                outflow.wake.notify_one();
            }
        }
    }

    /// Tells the engine what the jobs need, and wakes their tasks.
    fn publish_jobs(&mut self, server: &mut Server<'_>) {
        let (jobs, mine) = (self.core.jobs(), &self.core.myself().slots);
        let imported = union(jobs.iter().filter(|job| job.role != Role::Source).map(|job| &job.slots));
        let foreign = |slots: SlotSet| {
            SlotSet::from_words(slots.words().iter().zip(mine.words()).map(|(a, b)| a & !b).collect())
        };
        server.keyspace().set_hidden(imported.map(foreign));
        let moves = &mut server.control.moves;
        moves.imports = self.core.job_notices();
        moves.may_drop_import =
            jobs.iter().any(|job| job.role == Role::Target && job.is_handover && job.may_give_up());
        moves.spares_keys |= moves.may_drop_import;
        server.propagate_dropped();
        for (name, outflow) in &mut server.control.moves.outflows {
            let job = self.core.job(name).filter(|job| job.forwards_writes());
            outflow.has_groups |= job.is_some_and(|job| job.is_handover);
            let snapshot = self.transfers.open.get(name).and_then(|transfer| transfer.snapshot.as_ref());
            outflow.slots = job.map(|job| snapshot.map_or(&job.slots, SlotSnapshot::begun).clone());
            outflow.wake.notify_one();
        }
        server.propagate_to_exports(jobs.iter().any(Job::forwards_writes));
        server.control.moves.wake.notify_one();
    }

    /// Tells the engine what the records of hand-overs forbid. Clients of released slots try again.
    fn publish_records(&mut self, server: &mut Server<'_>) {
        let mut held = SlotSet::new(SLOTS);
        let open = self.core.handovers().iter().filter(|record| record.is_open());
        for slot in open.flat_map(|record| record.terms().slots.iter()) {
            if server.control.routes.as_ref().is_some_and(|routes| routes.holds(slot)) {
                held.insert(slot);
            }
        }
        for Transfer { counted, entry, .. } in self.transfers.open.values_mut() {
            let is_held = entry.job.slots.iter().next().is_some_and(|slot| held.contains(slot));
            self.transfers.counters.note(counted, &entry.job, is_held);
        }
        let held = (!held.is_empty()).then_some(held);
        if held != self.transfers.held {
            server.keyspace().set_held(held.clone());
            self.transfers.held = held;
            server.wake_postponed();
        }
    }

    fn job_effect(&mut self, server: &mut Server<'_>, effect: JobEffect) {
        let now = self.now();
        match effect {
            JobEffect::Connect { job, to } => self.open_stream(server, job, to),
            JobEffect::Accept(name) => {
                if let (Some(client), Some(transfer)) =
                    (self.transfers.opener, self.transfers.open.get_mut(&name))
                {
                    let session = &mut server.control.clients[client];
                    session.inflow = Some(Box::new(Inflow::new(name, transfer.entry.job.slots.clone())));
                    transfer.client = Some((session.id, [0; 2]));
                }
            }
            JobEffect::Refuse(text) => {
                if let Some(client) = self.transfers.opener {
                    server.send(client, format!("-ERR {text}\r\n").as_bytes());
                }
            }
            JobEffect::Send { job, message } => self.send_message(server, job, &message),
            JobEffect::SendSnapshot { job, slots } => {
                let in_batches =
                    self.core.job(&job).is_some_and(|it| it.is_handover && !self.core.is_second_copy(&job));
                if let Some(transfer) = self.transfers.open.get_mut(&job) {
                    transfer.snapshot = Some(SlotSnapshot::start(server, slots, in_batches));
                }
            }
            JobEffect::Close(job) => self.close_stream(server, job),
            JobEffect::PauseWrites(pauses) => server.pause_for_job(pauses),
            JobEffect::Arm { job, timer: JobTimer::Pause } => {
                self.transfers.open.entry(job).and_modify(|it| it.pause_ends = Some(now + PAUSE_MS));
            }
            JobEffect::ExtendPause(job) => {
                let later = Some(now + GRANTED_MS);
                self.transfers.open.entry(job).and_modify(|it| it.pause_ends = it.pause_ends.max(later));
            }
            JobEffect::DeleteKeys(slots) => {
                for slot in slots.iter() {
                    server.let_slot_leave(slot);
                }
            }
            JobEffect::TellReplicas(notice) => server.propagate_notice(&notice),
            JobEffect::Ended { job, end, message } => self.end_transfer(server, &job, end, &message),
            // No rules of a node have Redis's jobs or Valkey's assertions.
            other => {
                self.log.warning(&format!("A slot migration asks for what this node can't do: {other:?}"))
            }
        }
    }

    fn open_stream(&mut self, server: &mut Server<'_>, job: JobName, to: NodeId) {
        let (Some(shared), Some(node)) = (server.control.this.upgrade(), self.transfers.node.upgrade())
        else {
            return;
        };
        let address = self.core.peer(&to).map(|peer| peer.address.clone()).unwrap_or_default();
        let outflow = Outflow::new(server.control);
        let task = spawn_local(export::run(shared, node, job, address, Rc::clone(&outflow.wake)));
        server.control.moves.outflows.insert(job, outflow);
        self.transfers.open.entry(job).and_modify(|transfer| transfer.task = Some(task.abort_handle()));
    }

    fn send_message(&self, server: &mut Server<'_>, job: JobName, message: &Message) {
        match (message.words(job), self.client_of(server, &job)) {
            (Some(words), _) => self.send_words(server, job, &words),
            (None, Some(client)) if *message == Message::Offered => {
                let mut reply = b"+OK handover\r\n".to_vec();
                // Only a Slotproof node, which greets on the bus, is known to expect anything behind the reply.
                let source = self.core.job(&job).and_then(|job| job.peer);
                if source.is_some_and(|id| self.greeted_link(&id).is_some())
                    && server.control.knows_blocks()
                    && server.control.clients[client].has_all_rights()
                {
                    write_request(&mut reply, TAKES_BLOCKS.iter());
                }
                server.send(client, &reply);
            }
            (None, Some(client)) => server.send(client, b"+OK\r\n"),
            (None, None) => {}
        }
    }

    /// Sends CLUSTER SYNCSLOTS with these words to the other side.
    fn send_words(&self, server: &mut Server<'_>, job: JobName, words: &[String]) {
        let request =
            OwnedArgs::new(["CLUSTER", "SYNCSLOTS"].into_iter().chain(words.iter().map(String::as_str)));
        if let Some(client) = self.client_of(server, &job) {
            let mut bytes = Vec::new();
            write_request(&mut bytes, request.args().iter());
            return server.send(client, &bytes);
        }
        // The deletions of expired keys come before the message.
        server.propagate_dropped();
        if let Some(outflow) = server.control.moves.outflows.get_mut(&job) {
            outflow.push(request.args());
        }
    }

    /// Returns the name and the address of the other side of a job.
    fn describe_peer(&self, job: JobName) -> String {
        self.core.job(&job).and_then(|job| job.peer).map(|id| self.describe(id)).unwrap_or_default()
    }

    fn close_stream(&mut self, server: &mut Server<'_>, job: JobName) {
        let client = self.client_of(server, &job);
        server.control.moves.outflows.remove(&job);
        server.control.saves.journals.open.remove(&job);
        let Some(transfer) = self.transfers.open.get_mut(&job) else { return };
        transfer.client = None;
        transfer.task.take().inspect(|task| task.abort());
        if let Some(snapshot) = transfer.snapshot.take() {
            snapshot.end(server);
        }
        if let Some(client) = client {
            let session = &mut server.control.clients[client];
            // Valkey would take the reason for a command.
            if let Some(reason) = transfer.reason.as_ref().filter(|_| transfer.entry.job.is_handover) {
                let reason = reason.replace(char::is_control, " ");
                session.outbox.send(format!("-ERR {reason}\r\n").as_bytes());
            }
            if session.close == Close::Open {
                session.close = Close::AfterReply;
            }
            session.outbox.wake.notify_one();
        }
    }

    fn end_transfer(&mut self, server: &mut Server<'_>, job: &Job, end: End, message: &str) {
        self.close_stream(server, job.name);
        let Some(Transfer { mut entry, reason, counted, .. }) = self.transfers.open.remove(&job.name) else {
            return;
        };
        self.transfers.counters.note_end(counted, job, end);
        entry.update(job, server.data.now_ms / 1000);
        entry.end = Some((end, reason.filter(|_| end == End::Failed).unwrap_or_else(|| message.to_owned())));
        match end {
            End::Failed => self.log.warning(&entry.summary()),
            _ => self.log.notice(&entry.summary()),
        }
        if self.transfers.ended.len() == MOST_ENDED {
            self.transfers.ended.pop_front();
        }
        self.transfers.ended.push_back(entry);
    }
}

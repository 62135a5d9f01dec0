//! Gives times to replication and data files. Each entry and each full copy takes one packet. A replica
//! notices the end of its connection at once.

use super::data::Report;
use super::faults::Kind;
use super::host::host;
use super::run::{Cargo, Run};
use super::settings::{MILLI, Micros};
use crate::check::environment::methods::*;
use crate::check::environment::replication::start::Exit;
use crate::check::environment::replication::sync::Psync;
use crate::check::environment::replication::{Dump, Entry, Files};
use crate::compact::sort_by_key;
use crate::input::{Input, Timer};
use crate::migration::JobInput;
use crate::protocol::election::Validity;
use crate::protocol::manual_failover::ManualFailover;
use crate::shard::Limit;
use crate::shard::admission::Admission;
use crate::shard::confirmation::{Phase, Subject, Verdict};
use crate::types::id::NodeId;
use crate::vocabulary::own_slots::OwnSlots;

/// The default of `repl-ping-replica-period`.
const PING_PERIOD_MS: u64 = 10_000;
/// How many entries a backlog keeps.
const BACKLOG: usize = 256;

/// What is on its way to a replica.
#[derive(Clone, Copy)]
pub(super) struct Transit {
    /// The number of its connection.
    stream: u64,
    /// How many of its unread entries have been sent.
    sent: usize,
    arrival: Micros,
}

impl Run<'_> {
    /// Connects each replica that has the data of its running master, and gives files to the nodes that may
    /// start again.
    pub(super) fn begin_streams(&mut self) {
        let master = |at: usize| host().node_named(self, &self.nodes[at].core.myself().master?);
        let masters: Vec<Option<usize>> = (0..self.nodes.len()).map(master).collect();
        let mut order: Vec<usize> = (0..masters.len()).collect();
        sort_by_key(&mut order, |&at| {
            std::iter::successors(masters[at], |&it| masters[it]).take(masters.len()).count()
        });
        for &at in &order {
            host().first_sync(self, at, masters[at]);
            let (keys, is_outdated) = (self.nodes[at].data.keys.clone(), self.nodes[at].core.is_outdated());
            if let Some(master) = masters[at].filter(|it| is_outdated || keys != self.nodes[*it].data.keys) {
                let older = Dump { keys, offset: 0, ..host().serve(self, master) };
                host().take_dump(self, at, &older);
                host().link_down(self, at);
                self.nodes[at].data.history.is_too_old = is_outdated;
            }
        }
        for at in order {
            let ends =
                |kind| matches!(kind, Kind::Crash(it) | Kind::Absence(it) | Kind::Power(it) if it == at);
            if self.nodes[at].is_dead {
                host().lose_memory(self, at, Exit::Death);
            } else if self.nodes[at].config.rules.import_assertions_abort && !self.plan.operators.is_empty()
                || self.plan.faults.iter().any(|fault| ends(fault.kind))
            {
                let files = Files::new(host().current_file(self, at, Vec::new()), masters.len());
                self.nodes[at].data.history.files = Some(Box::new(files));
            }
            let Some(master) = host().source(self, at) else { continue };
            if self.setup.world.is_some() {
                // The world says what the replica knows. The report of its master is on its way.
                self.input(master, Input::ReplicaJoined);
            } else if self.nodes[master].config.rules.replicas_know_open_slots {
                self.input(at, Input::MasterSlots(Box::new(self.nodes[master].core.own_slots())));
            }
        }
    }

    /// Executes [`Effect::Replicate`](crate::Effect).
    pub(super) fn follow(&mut self, at: usize, master: Option<NodeId>) {
        let master = master.and_then(|id| self.position(&id));
        host().follow(self, at, master);
        if let Some(master) = master.filter(|_| self.setup.world.is_none()) {
            self.nodes[at].shard = self.nodes[master].shard;
        }
    }

    /// Runs in each cron: files catch up once a second, and a replica without a stream connects.
    pub(super) fn tend_stream(&mut self, at: usize) {
        self.nodes[at].data.history.shorten_backlog(BACKLOG);
        if self.nodes[at].crons.is_multiple_of(10) {
            host().fsync(self, at);
            host().report_files(self, at);
        }
        let Some(master) = self.nodes[at].data.history.master else { return };
        if !self.nodes[master].runs() || !host().is_open(self, at, master) {
            return;
        }
        if self.feeds[at].is_none() {
            let Some(answer) = host().connect(self, at, master) else { return };
            if answer == Psync::Full {
                self.ship_to_replica(at, Some(Box::new(self.nodes[master].core.own_slots())));
            }
            self.report_replication(master);
        }
        self.nodes[at].data.last_contact = self.now;
    }

    /// Ends the saves that a node waits for.
    pub(super) fn tend_files(&mut self, at: usize) {
        if self.nodes[at].data.history.files.as_ref().is_some_and(|it| it.has_unsynced_journal()) {
            host().fsync(self, at);
        }
        host().watch_files(self, at);
        if host().must_save(self, at) {
            host().save(self, at, self.nodes[at].core.job_notices());
            host().watch_files(self, at);
        }
    }

    /// Writes a report into the stream of a master.
    pub(super) fn propagate(&mut self, at: usize, report: Report) {
        host().propagate(self, at, Entry::Report(report));
        self.nodes[at].data.last_move = self.nodes[at].data.offset();
    }

    /// Sends the entries that are new in the connections of replicas.
    pub(super) fn ship_entries(&mut self) {
        for at in 0..self.feeds.len() {
            let Some(unread) = self.feeds[at].as_ref().map(|feed| feed.unread.len()) else {
                self.transits[at] = None;
                continue;
            };
            (self.transits[at].map_or(0, |it| it.sent)..unread).for_each(|_| self.ship_to_replica(at, None));
        }
    }

    /// Sends the next entry, or with the slots of the master a full copy.
    fn ship_to_replica(&mut self, at: usize, slots: Option<Box<OwnSlots>>) {
        let Some(source) = host().source(self, at) else { return };
        let mut transit =
            self.transits[at].unwrap_or_else(|| Transit { stream: self.next_serial(), sent: 0, arrival: 0 });
        transit.sent += usize::from(slots.is_none());
        transit.arrival = self.ship((source, at), transit.arrival, Cargo::Stream(transit.stream, slots));
        self.transits[at] = Some(transit);
    }

    /// Gives a replica an input from the stream of its master, which only Valkey tells from a client's.
    fn repeat_input(&mut self, at: usize, input: Input) {
        let tells_apart = self.nodes[at].config.rules.setslot_is_replicated;
        self.input(at, if tells_apart { Input::FromMaster(Box::new(input)) } else { input });
    }

    pub(super) fn entry_arrives(&mut self, at: usize, stream: u64, slots: Option<Box<OwnSlots>>) {
        let Some(transit) = self.transits[at].as_mut().filter(|it| it.stream == stream) else { return };
        transit.sent -= usize::from(slots.is_none());
        let entry = if slots.is_some() { None } else { host().repeat(self, at) };
        slots.into_iter().for_each(|slots| self.copy_arrives(at, slots));
        match entry {
            Some(Entry::Report(Report::Slots(slots))) => drop(self.input(at, Input::MasterSlots(slots))),
            Some(Entry::Report(Report::Command(input))) => self.repeat_input(at, input),
            Some(Entry::Notice(notice)) => drop(self.input(at, Input::Job(JobInput::FromMaster(notice)))),
            Some(Entry::Change(_) | Entry::Trim(_) | Entry::Mark(_)) | None => {}
        }
        if self.nodes[at].core.manual_failover() != ManualFailover::None {
            self.report_replication(at);
        }
    }

    fn copy_arrives(&mut self, at: usize, slots: Box<OwnSlots>) {
        let notices = self.nodes[at].data.history.dump.as_ref().map_or(Vec::new(), |it| it.notices.clone());
        host().drop_data(self, at);
        host().load_dump(self, at);
        self.judge.note_change(self.now);
        self.tell(|run| format!("{} has a full copy of the data of {}", run.name(at), slots.node));
        self.input(at, Input::Job(JobInput::Loaded(notices)));
        if self.nodes[at].config.rules.setslot_is_replicated {
            self.repeat_input(at, Input::MasterSlots(slots));
        }
        self.tend_files(at);
    }

    /// Lets a node that starts ask its peers once. Returns whether it may join.
    pub(super) fn is_admitted(&mut self, at: usize) -> bool {
        let data = &mut self.nodes[at].data;
        let waited = self.now - *data.started_at.get_or_insert(self.now);
        data.history.is_late = waited >= Limit::Late.millis(self.settings.node_timeout_ms) * MILLI;
        let (inquiry, admission) = host().inquire(self, at);
        if let Admission::Copy(name) = admission
            && let Some(replica) = host().copy_replica(self, at, &inquiry, name)
        {
            self.tell(|run| format!("{} copies the data of its replica {}", run.name(at), run.name(replica)));
        }
        if admission == Admission::Join {
            host().meet_replicas(self, at, &inquiry);
        }
        admission == Admission::Join
    }

    /// Tells the core how new the data of its node is, if that has changed.
    pub(super) fn report_replication(&mut self, at: usize) {
        let clock = self.clock();
        if self.nodes[at].timers.take(Timer::ManualFailoverEnds, clock) {
            self.input(at, Input::Timer(Timer::ManualFailoverEnds));
        }
        let factor = self.setup.world.as_ref().map_or(10, |world| world.scenario.validity_factor(at));
        let validity = Validity {
            factor,
            node_timeout_ms: self.settings.node_timeout_ms,
            ping_period_ms: PING_PERIOD_MS,
        };
        let silent_ms = (self.now - self.nodes[at].data.last_contact) / MILLI;
        if let Some(input) = host().news_of_data(self, at, validity, silent_ms) {
            self.nodes[at].data.history.has_joined = false;
            self.input(at, input);
        }
    }

    pub(super) fn is_linked(&self, at: usize) -> bool {
        host().online(self, at).is_some()
    }

    /// Whether a replica is connected to a master, and has its stream up to `offset`. A later history may
    /// have lower offsets, so all of a stream is enough. `u64::MAX` stands for a future entry.
    pub(super) fn has_stream(&self, replica: usize, master: usize, offset: u64) -> bool {
        let offset = if offset == u64::MAX { offset } else { offset.min(self.nodes[master].data.offset()) };
        host().online(self, replica).is_some_and(|feed| feed.source == master)
            && self.nodes[replica].data.offset() >= offset
    }

    /// Whether a master may send a reply that relies on its stream up to `offset`.
    pub(super) fn is_confirmed(&self, at: usize, subject: Subject, offset: u64) -> bool {
        let describe = |(replica, is_fail)| (is_fail, self.has_stream(replica, at, offset));
        host().held_reply(self, at, (subject, Phase::Due), describe) == Verdict::Send
    }

    /// Whether all replicas that are connected to a master have its stream up to `offset`.
    pub(super) fn all_have(&self, at: usize, offset: u64) -> bool {
        (0..self.nodes.len()).all(|it| host().source(self, it) != Some(at) || self.has_stream(it, at, offset))
    }
}

//! The keys that a run follows, and the streams in which masters send them to their replicas.
//!
//! A value is a number that no other write has. A write is durable at once, and a replica that connects
//! always takes a full copy, which takes one packet.

use std::collections::BTreeMap;

use super::run::{Cargo, Run, Step};
use super::settings::{MILLI, Micros};
use crate::check::properties::{Copy, KeyView};
use crate::config::Keyspace;
use crate::input::{Input, Timer};
use crate::migration::{JobInput, Notice};
use crate::protocol::election::Validity;
use crate::protocol::manual_failover::ManualFailover;
use crate::protocol::own_slots::OwnSlots;
use crate::shard::confirmation::may_confirm;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// The default of `repl-ping-replica-period`.
const PING_PERIOD_MS: u64 = 10_000;

/// A copy of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Value {
    pub(super) slot: Slot,
    pub(super) version: u64,
    /// Whether a node has written it that was not legitimate for the slot.
    pub(super) is_foreign: bool,
}

/// What clients were told of a key: the version of its last write, or `None` after a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Truth(pub(super) Option<u64>);

impl Truth {
    pub(super) fn new(key: &KeyView) -> Self {
        Self(key.written.then_some(Data::FIRST_VERSION))
    }

    pub(super) fn of(copy: Option<&Value>) -> Self {
        Self(copy.map(|value| value.version))
    }

    pub(super) fn label(self, value: &Value) -> Copy {
        match self.0 == Some(value.version) {
            true => Copy::Latest,
            false if value.is_foreign => Copy::Foreign,
            false => Copy::Old,
        }
    }
}

/// An entry of a replication stream.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    Key(usize, Option<Value>),
    Slots(Box<OwnSlots>),
    /// A SETSLOT that the replicas of Valkey execute before their master.
    Command(Input),
    Notice(Notice),
    /// The first entry of a stream.
    Copy {
        keys: BTreeMap<usize, Value>,
        notices: Vec<Notice>,
        slots: Box<OwnSlots>,
    },
    /// The last entry of a stream.
    Closed,
}

/// A stream as its master has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Feed {
    replica: usize,
    stream: u64,
    arrival: Micros,
}

/// The keys of a node, and its part in replication.
#[derive(Debug, Default)]
pub(super) struct Data {
    pub(super) keys: BTreeMap<usize, Value>,
    pub(super) offset: u64,
    /// The offset of the last entry that has moved a key or has opened a slot.
    pub(super) last_move: u64,
    /// Whether the node has not had the data of its shard since it has started or joined it.
    pub(super) lacks_data: bool,
    /// The node that it replicates.
    pub(super) master: Option<usize>,
    /// The number of the stream that it reads, and whether the copy has arrived.
    source: Option<(u64, bool)>,
    /// When it last had a stream from a running master.
    last_contact: Micros,
    feeds: Vec<Feed>,
}

impl Data {
    pub(super) const FIRST_VERSION: u64 = 1;

    pub(super) fn new(keys: &[KeyView], at: usize) -> Self {
        let value = |(number, key): (usize, &KeyView)| {
            let copy = key.copies[at]?;
            let version = if copy == Copy::Latest { Self::FIRST_VERSION } else { 0 };
            Some((number, Value { slot: key.slot, version, is_foreign: copy == Copy::Foreign }))
        };
        Self { keys: keys.iter().enumerate().filter_map(value).collect(), offset: 1, ..Self::default() }
    }

    pub(super) fn is_linked(&self) -> bool {
        self.source.is_some_and(|(_, has_copy)| has_copy)
    }
}

impl Keyspace for Data {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.keys.values().filter(|value| value.slot == slot).count() as u64
    }

    fn total_keys(&self) -> u64 {
        self.keys.len() as u64
    }
}

impl Run<'_> {
    /// Connects a replica at the start, if it has the data of its running master.
    pub(super) fn begin_stream(&mut self, at: usize) {
        let Some(master) = self.nodes[at].core.myself().master.and_then(|id| self.position(&id)) else {
            return;
        };
        let lacks_data = self.nodes[at].core.is_outdated();
        (self.nodes[at].data.master, self.nodes[at].data.lacks_data) = (Some(master), lacks_data);
        let (replica, source) = (&self.nodes[at], &self.nodes[master]);
        if replica.runs() && source.runs() && !lacks_data && replica.data.keys == source.data.keys {
            let stream = self.next_serial();
            self.nodes[at].data.source = Some((stream, true));
            self.nodes[master].data.feeds.push(Feed { replica: at, stream, arrival: 0 });
            if self.setup.world.is_none() && self.nodes[master].config.rules.replicas_know_open_slots {
                let slots = Box::new(self.nodes[master].core.own_slots());
                self.input(at, Input::MasterSlots(slots));
            } else if self.setup.world.is_some() {
                // The world says what the replica knows. The report of its master is on its way.
                self.input(master, Input::ReplicaJoined);
            }
        }
    }

    /// Executes [`Effect::Replicate`](crate::Effect).
    pub(super) fn follow(&mut self, at: usize, master: Option<NodeId>) {
        let master = master.and_then(|id| self.position(&id));
        if master != self.nodes[at].data.master {
            self.lose_stream(at);
            self.close_feeds(at);
            self.nodes[at].data.master = master;
            self.nodes[at].data.lacks_data &= master.is_some();
            self.nodes[at].data.last_contact = self.now;
        }
        if let Some(master) = master.filter(|_| self.setup.world.is_none()) {
            self.nodes[at].shard = self.nodes[master].shard;
        }
    }

    pub(super) fn lose_stream(&mut self, at: usize) {
        self.nodes[at].data.source = None;
        if let Some(master) = self.nodes[at].data.master {
            self.nodes[master].data.feeds.retain(|feed| feed.replica != at);
        }
    }

    pub(super) fn close_feeds(&mut self, at: usize) {
        self.feed(at, &Entry::Closed);
        self.nodes[at].data.feeds.clear();
    }

    /// Runs in each cron: a replica without a stream asks its master for a copy.
    pub(super) fn tend_stream(&mut self, at: usize) {
        let Some(master) = self.nodes[at].data.master else { return };
        if !self.nodes[master].runs() || self.is_cut(at, master) || self.is_cut(master, at) {
            return;
        }
        let source = &self.nodes[master];
        if self.nodes[at].data.source.is_some() {
            self.nodes[at].data.last_contact = self.now;
        } else if source.core.gives_full_copies() && (source.data.master.is_none() || source.data.is_linked())
        {
            let (keys, notices) = (source.data.keys.clone(), source.core.job_notices());
            let (copy, offset) =
                (Entry::Copy { keys, notices, slots: source.core.own_slots().into() }, source.data.offset);
            let stream = self.next_serial();
            let arrival = self.ship((master, at), 0, Cargo::Stream(stream, offset, copy));
            self.nodes[at].data.source = Some((stream, false));
            self.nodes[master].data.feeds.push(Feed { replica: at, stream, arrival });
            self.input(master, Input::ReplicaJoined);
        }
    }

    /// Writes an entry into the stream of a master.
    pub(super) fn propagate(&mut self, at: usize, entry: &Entry) {
        let data = &mut self.nodes[at].data;
        if data.master.is_none() {
            data.offset += 1;
            data.last_move =
                if matches!(entry, Entry::Key(_, Some(_))) { data.last_move } else { data.offset };
            self.feed(at, entry);
        }
    }

    fn feed(&mut self, at: usize, entry: &Entry) {
        for number in 0..self.nodes[at].data.feeds.len() {
            let (feed, offset) = (self.nodes[at].data.feeds[number], self.nodes[at].data.offset);
            let cargo = Cargo::Stream(feed.stream, offset, entry.clone());
            self.nodes[at].data.feeds[number].arrival = self.ship((at, feed.replica), feed.arrival, cargo);
        }
    }

    pub(super) fn entry_arrives(&mut self, at: usize, (stream, offset): (u64, u64), entry: Entry) {
        if self.nodes[at].data.source.is_none_or(|(mine, _)| mine != stream) {
            return;
        }
        if !matches!(entry, Entry::Copy { .. } | Entry::Closed) {
            self.nodes[at].data.offset = offset;
            self.feed(at, &entry);
        }
        match entry {
            Entry::Key(key, value) => self.store(at, key, value),
            Entry::Slots(slots) => drop(self.input(at, Input::MasterSlots(slots))),
            Entry::Command(input) => drop(self.step(at, Step::FromMaster(input), None)),
            Entry::Notice(notice) => drop(self.step(at, Step::Job(JobInput::FromMaster(notice)), None)),
            Entry::Closed => self.lose_stream(at),
            Entry::Copy { keys, notices, slots } => {
                self.close_feeds(at);
                let data = &mut self.nodes[at].data;
                (data.keys, data.offset, data.lacks_data, data.source) =
                    (keys, offset, false, Some((stream, true)));
                data.last_contact = self.now;
                self.judge.note_change(self.now);
                self.tell(|run| format!("{} has a full copy of the data of {}", run.name(at), slots.node));
                if self.nodes[at].config.rules.setslot_is_replicated {
                    self.step(at, Step::FromMaster(Input::MasterSlots(slots)), None);
                }
                self.step(at, Step::Job(JobInput::Loaded(notices)), None);
            }
        }
        if self.nodes[at].core.manual_failover() != ManualFailover::None {
            self.report_replication(at);
        }
    }

    /// Tells the core how new the data of its node is, if that has changed.
    pub(super) fn report_replication(&mut self, at: usize) {
        let clock = self.clock();
        if self.nodes[at].timers.take(Timer::ManualFailoverEnds, clock) {
            self.input(at, Input::Timer(Timer::ManualFailoverEnds));
        }
        let (node, node_timeout_ms) = (&self.nodes[at], self.settings.node_timeout_ms);
        let validity =
            Validity { factor: self.validity_factor(), node_timeout_ms, ping_period_ms: PING_PERIOD_MS };
        let is_old = validity.is_outdated((self.now - node.data.last_contact) / MILLI);
        let waits = !node.data.is_linked() && node.core.failover_needs_link(&node.config.rules);
        let (offset, outdated) =
            (node.data.offset, node.data.master.is_some() && (node.data.lacks_data || is_old || waits));
        if node.core.myself().offset != offset || node.core.is_outdated() != outdated {
            self.input(at, Input::Replicated { offset, outdated });
        }
    }

    pub(super) fn validity_factor(&self) -> u64 {
        self.setup.world.as_ref().map_or(10, |world| world.scenario.options.replica_validity_factor)
    }

    /// Returns how many replicas a master waits for, and how many of them have its stream up to `offset`.
    pub(super) fn acknowledgements(&mut self, at: usize, offset: u64) -> (usize, usize) {
        let core = &self.nodes[at].core;
        let awaited = core.peers().iter().filter(|p| p.master == Some(core.me()) && !p.is_fail()).count();
        let has_it = |feed: &&Feed| {
            let data = &self.nodes[feed.replica].data;
            data.is_linked() && data.offset >= offset
        };
        (awaited, self.nodes[at].data.feeds.iter().filter(has_it).count())
    }

    /// Whether a master may send a reply that relies on its stream up to `offset`.
    pub(super) fn is_confirmed(&mut self, at: usize, offset: u64) -> bool {
        let (awaited, informed) = self.acknowledgements(at, offset);
        may_confirm(&self.nodes[at].config.rules, awaited, informed)
    }

    /// Whether all replicas that are connected to a master have its stream up to `offset`.
    pub(super) fn all_have(&mut self, at: usize, offset: u64) -> bool {
        self.acknowledgements(at, offset).1 == self.nodes[at].data.feeds.len()
    }

    fn store(&mut self, at: usize, key: usize, value: Option<Value>) {
        match value {
            Some(value) => self.nodes[at].data.keys.insert(key, value),
            None => self.nodes[at].data.keys.remove(&key),
        };
        self.judge.has_news = true;
    }

    /// Changes a key at a master, and sends the change to its replicas and to the targets of its jobs.
    pub(super) fn write(&mut self, at: usize, key: usize, value: Option<Value>) {
        self.store(at, key, value);
        self.propagate(at, &Entry::Key(key, value));
        self.forward(at, key, value);
    }

    /// Deletes the keys of some slots.
    pub(super) fn delete_keys(&mut self, at: usize, is_chosen: impl Fn(Slot) -> bool, tells_replicas: bool) {
        let keys = self.nodes[at].data.keys.iter().filter(|(_, value)| is_chosen(value.slot));
        for key in keys.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.tell(|run| format!("{} deletes its copy of {}", run.name(at), run.plan.keys[key].name));
            self.store(at, key, None);
            if tells_replicas {
                self.propagate(at, &Entry::Key(key, None));
            }
        }
    }

    /// Executes [`Effect::DropKeys`](crate::Effect).
    pub(super) fn drop_keys(&mut self, at: usize, slot: Slot) {
        let before = self.key_views();
        self.delete_keys(at, |it| it == slot, self.nodes[at].config.rules.lost_keys_stay_deleted);
        self.judge_deletion(at, slot, before);
    }

    /// Counts the acknowledged writes that a replica lacks when it replaces its master. Replication is
    /// asynchronous, so S6m excuses them, unless the master had stopped all writes for this replica.
    pub(super) fn excuse_lag(&mut self, at: usize, master: usize) {
        let (replica, master) = (&self.nodes[at], &self.nodes[master]);
        let is_agreed = master.runs() && master.core.successor() == Some(replica.core.me());
        let excuses = !is_agreed && !self.setup.properties.contains_key("S6");
        let mut lost = Vec::new();
        for (key, (truth, spec)) in self.truths.iter_mut().zip(&self.plan.keys).enumerate() {
            let is_taken = replica.core.myself().slots.contains(spec.slot)
                || master.core.importing().contains_key(&spec.slot);
            let (there, here) =
                (Truth::of(master.data.keys.get(&key)), Truth::of(replica.data.keys.get(&key)));
            // The first version was there before the run, so no lag explains its loss.
            if is_taken && there == *truth && here != there && there.0 != Some(Data::FIRST_VERSION) {
                *truth = if excuses { here } else { *truth };
                lost.push(key);
            }
        }
        self.meter.lost_writes += lost.len() as u64;
        for key in lost {
            self.tell(|run| format!("{} lacks the last change of {}", run.name(at), run.plan.keys[key].name));
        }
    }
}

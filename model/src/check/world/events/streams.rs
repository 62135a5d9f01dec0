//! The replication streams of a world that has the table `[streams]`: what a master adds to its
//! stream, and what a node tells its core about its data. The steps of replicas are in `sync.rs`, and
//! those of data files in `files.rs`.
//!
//! These files only move data. [`Lineage`](crate::shard::Lineage) takes each decision, and gets the
//! events that a real node gives it. A world differs from real nodes in three ways:
//! - An entry has one offset, and a stream has no PINGs. Reports of slots are its only entries that
//!   change no data.
//! - A replica acknowledges an entry in the step in which it repeats it. A reply that waits for this
//!   leaves in a later step, so the time of the acknowledgement makes no difference.
//! - The core hears of a new offset at once. A real node tells it before each timer, and ten times a
//!   second.

use crate::check::explore::StepKind;
use crate::check::scenario::StreamSpec;
use crate::check::world::shell::{In, Outcome};
use crate::check::world::state::{KeyCell, Label, Rest};
use crate::check::world::store::data::{Entry, Link, Write, Writes};
use crate::check::world::store::successors::Events;
use crate::check::world::{Move, World};
use crate::protocol::election::Validity;
use crate::shard::{self, Event, Seed};
use crate::types::slot::Slot;

/// The properties that read which writes are confirmed.
const CONFIRMED: [&str; 2] = ["S18", "S19"];

/// A step of one node in a world with streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DataStep {
    /// The core hears of a new offset or of a new replica, and reacts with a message.
    TellsCore,
    /// A master reports the slots that a waiting SETSLOT NODE gives it, or takes that report back.
    Announces,
    /// A replica connects to this node, and continues its stream.
    Continues(u8),
    /// A replica connects to this node, which begins a dump.
    BeginsDump(u8),
    /// A replica has received a dump, and drops its data.
    DropsData,
    /// A replica has loaded a dump.
    LoadsDump,
    /// A replica repeats the next entry.
    Repeats,
    /// The connection of a replica ends after `repl-timeout`.
    TimesOut,
    /// A node saves a snapshot, or ends the rewrite of its append-only file.
    Saves,
    /// The append-only file becomes durable.
    Syncs,
    /// The other nodes hear how far the files of a node go.
    ReportsFiles,
    /// A node that starts has waited for silent peers for as long as it may.
    IsLate,
    /// A master that starts copies the data of this replica.
    Copies(u8),
}

impl DataStep {
    pub(crate) fn at(self, node: usize) -> Move {
        Move::Data { node: node as u8, step: self }
    }
}

impl World {
    /// Returns the table `[streams]`.
    pub(crate) fn stream_spec(&self) -> &StreamSpec {
        self.scenario.streams.as_ref().expect("only a world with streams has data")
    }

    /// Finds the steps in which a running node moves data.
    pub(crate) fn data_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if let Some(input) = self.news_for_core(s, node) {
            let mut next = s.next();
            self.change_data(&mut next, node, |data| data.has_joined = false);
            self.take_step(next, node, input, (DataStep::TellsCore.at(node), StepKind::Fair), steps);
        }
        self.announces(s, node, steps);
        self.link_moves(s, node, steps);
        self.file_moves(s, node, steps);
    }

    /// Returns the input that the core of a node handles in a step. Properties of steps judge it.
    pub(crate) fn input_of_data_step(&self, s: &Rest, node: usize, step: DataStep) -> Option<In> {
        match step {
            DataStep::TellsCore => self.news_for_core(s, node),
            DataStep::Repeats => match self.entries_ahead(s, node)?.first()? {
                Entry::Slots(report) => Some(In::MasterSlots(*report)),
                Entry::Write(_) => None,
            },
            _ => None,
        }
    }

    /// Gives an event to the lineage of a node, and does what it asks for.
    pub(crate) fn drive(&self, s: &mut Rest, node: usize, event: Event) -> shard::Outcome {
        let outcome = self.change_data(s, node, |data| {
            let before = data.stream;
            let outcome = data.lineage.step(&mut data.stream, event);
            if data.stream != before {
                data.backlog.clear();
            }
            outcome
        });
        if outcome == shard::Outcome::DisconnectReplicas {
            self.disconnect_replicas(s, node);
        }
        outcome
    }

    /// Like [`Self::drive`], for an event that may begin a history.
    pub(crate) fn drive_with_seed(&self, s: &mut Rest, node: usize, event: impl FnOnce(Seed) -> Event) {
        let before = self.data(s, node).lineage.history();
        let seed = self.seed(s, node);
        self.drive(s, node, event(seed));
        let after = self.data(s, node).lineage.history();
        if after.id() != before.id() {
            self.change_data(s, node, |data| data.ids += 1);
            self.change_shards(s, |all| all.clock = all.clock.and(all.clock.max(after.time())));
        }
    }

    /// Returns the clock and the random bits for the next id of a node.
    pub(crate) fn seed(&self, s: &Rest, node: usize) -> Seed {
        let now = self.shards(s).clock.map_or(1, |latest| latest + 1);
        Seed::new(now, u128::from(self.data(s, node).ids + 1) << 8 | node as u128)
    }

    /// Executes the effects of a node's step that concern its data.
    pub(crate) fn execute_for_data(&self, s: &mut Rest, node: usize, outcome: &Outcome) {
        if let Some(master) = outcome.replicates.filter(|master| *master != self.data(s, node).master) {
            // A dump that is loaded is given up too.
            self.change_data(s, node, |data| {
                (data.master, data.link, data.announcement) = (master, Link::Down, None);
            });
            match master {
                Some(_) => drop(self.drive(s, node, Event::Follows)),
                None => self.drive_with_seed(s, node, Event::Promoted),
            }
        }
        if outcome.joins_shard {
            self.drive(s, node, Event::JoinedShard);
        }
        let is_told = outcome.flushes || self.contents.configs[node].rules.lost_keys_stay_deleted;
        for (key, spec) in self.scenario.keys.iter().enumerate() {
            let is_dropped = outcome.flushes || outcome.drops >> spec.slot & 1 == 1;
            if is_dropped && self.shards(s).value(self.data(s, node).writes, key) != Label::None {
                let write = self.new_write(s, node, key, Label::None);
                write.filter(|_| is_told).into_iter().for_each(|write| self.propagate(s, node, write));
            }
        }
        if outcome.tells_replicas {
            self.report_slots(s, node, self.contents.own_slots_of(outcome.to), false);
        }
        self.tell_core(s, node);
    }

    /// Returns whether the budget `writes` allows another write or deletion of a client.
    pub(crate) fn may_write(&self, s: &Rest) -> bool {
        (!self.shape.streams || self.shards(s).requests_left > 0)
            && (!self.shape.jobs || self.traffic(s).writes_left > 0)
    }

    /// Pays for a write or deletion of a client. At a legitimate node it makes all values of the key old.
    pub(crate) fn note_request(&self, s: &mut Rest, key: usize, is_legitimate: bool) {
        self.change_shards(s, |all| {
            all.requests_left -= 1;
            let values =
                all.writes.iter_mut().filter(|it| usize::from(it.key) == key && it.label != Label::None);
            values.filter(|_| is_legitimate).for_each(|write| write.label = Label::Old);
        });
    }

    /// Lets a node write or delete a key: in its memory, its stream and its append-only file.
    pub(crate) fn write(&self, s: &mut Rest, node: usize, key: usize, label: Label) {
        if label == Label::None && s.keys[key].memory[node] == Label::None {
            return;
        }
        s.keys[key].memory[node] = label;
        if let Some(write) = self.new_write(s, node, key, label) {
            self.propagate(s, node, write);
            self.tell_core(s, node);
        }
    }

    /// Numbers a write, and adds it to the memory of a node. `None` means that no number is left.
    fn new_write(&self, s: &mut Rest, node: usize, key: usize, label: Label) -> Option<Entry> {
        let number = self.shards(s).writes.len();
        if number == Writes::BITS as usize {
            self.change_shards(s, |all| all.is_beyond = true);
            return None;
        }
        let entry = Entry::Write(number as u8);
        self.change_shards(s, |all| all.writes.push(Write { key: key as u8, label }));
        self.change_data(s, node, |data| data.writes |= entry.writes());
        Some(entry)
    }

    fn propagate(&self, s: &mut Rest, node: usize, write: Entry) {
        let data = self.data(s, node);
        if data.master.is_none() {
            self.drive(s, node, Event::Writes);
            match data.stream.backlog_start {
                Some(_) => self.extend_stream(s, node, write),
                None => self.change_data(s, node, |data| data.stream.changes += 1),
            }
        }
        self.append_to_file(s, node, write.writes());
    }

    pub(crate) fn extend_stream(&self, s: &mut Rest, node: usize, entry: Entry) {
        if self.data(s, node).stream.offset >= self.stream_spec().offset_capacity.into() {
            return self.change_shards(s, |all| all.is_beyond = true);
        }
        self.change_data(s, node, |data| {
            data.stream.offset += 1;
            data.backlog.push(entry);
        });
    }

    fn report_slots(&self, s: &mut Rest, node: usize, report: u32, is_announcement: bool) {
        self.change_data(s, node, |data| data.announcement = is_announcement.then_some(report));
        if self.data(s, node).stream.backlog_start.is_some() {
            self.extend_stream(s, node, Entry::Slots(report));
        }
    }

    /// Finds the step in which a master announces the slots that the next command of an operator gives
    /// it. If no such command waits any more, the master reports its real slots again.
    fn announces(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let announcement = |who| match self.told_before(s, who) {
            Some((master, In::MasterSlots(report))) if master == node => Some(report),
            _ => None,
        };
        let wanted: Vec<u32> = (0..self.shape.operators).filter_map(announcement).collect();
        let mut next = s.next();
        match (self.data(s, node).announcement, wanted.first()) {
            (None, Some(&report)) => self.report_slots(&mut next, node, report, true),
            (Some(report), _) if !wanted.contains(&report) => {
                self.change_data(&mut next, node, |data| (data.announcement, data.has_joined) = (None, true));
            }
            _ => return,
        }
        self.tell_core(&mut next, node);
        steps.add(DataStep::Announces.at(node), StepKind::Fair, &mut next);
    }

    /// Returns what the core of a node has not heard yet about its data.
    fn news_for_core(&self, s: &Rest, node: usize) -> Option<In> {
        let (data, core) = (self.data(s, node), &self.contents.facts(s.nodes[node].state).state);
        if data.has_joined {
            return Some(In::ReplicaJoined);
        }
        // The age of the data is 0 or has no bound, so the durations do not matter.
        let factor = self.scenario.validity_factor(node);
        let validity = Validity { factor, node_timeout_ms: 0, ping_period_ms: 0 };
        let outdated = data.lineage.is_outdated(validity, if data.is_too_old { u64::MAX } else { 0 })
            || data.lineage.waits_for_link(core, &self.contents.configs[node].rules);
        let offset = data.lineage.announced_offset(data.stream.offset);
        let is_news = (offset, outdated) != (core.myself().offset, core.is_outdated());
        is_news.then_some(In::Replicated { offset: offset as u32, outdated })
    }

    /// Tells the core of a running node what it has not heard yet. If the core would react with a message,
    /// this is left to a step of its own, which the properties of steps can judge.
    pub(crate) fn tell_core(&self, s: &mut Rest, node: usize) {
        let Some(input) = self.news_for_core(s, node).filter(|_| s.runs(node)) else { return };
        let outcome = self.contents.step(s.actor(node), input);
        if outcome.sent.is_empty() && outcome.ballot.is_none() && outcome.wrong == 0 && !outcome.epoch_beyond
        {
            if input == In::ReplicaJoined {
                self.change_data(s, node, |data| data.has_joined = false);
            }
            // These inputs delete no key and close no connection, so the messages stay as they are.
            let mut next = s.next();
            self.land(&mut next, node, outcome);
            *s = next.rest;
        }
    }

    /// Sets the keys in the memory of a node to what its writes give.
    pub(crate) fn refresh_keys(&self, s: &mut Rest, node: usize) {
        let (all, writes) = (self.shards(s), self.data(s, node).writes);
        (0..self.shape.keys).for_each(|key| s.keys[key].memory[node] = all.value(writes, key));
    }

    /// Makes the value at a promoted replica the latest one, for each key whose last write S6m has
    /// excused. `before` are the keys before that.
    pub(crate) fn excuse_writes(&self, s: &mut Rest, node: usize, before: &[KeyCell]) {
        for key in (0..self.shape.keys).filter(|&key| s.keys[key] != before[key]).collect::<Vec<_>>() {
            let kept = self.shards(s).last_write(self.data(s, node).writes, key);
            self.change_shards(s, |all| {
                let values = all.writes.iter_mut().enumerate().filter(|(_, it)| usize::from(it.key) == key);
                for (number, write) in values.filter(|(_, it)| it.label != Label::None) {
                    if kept == Some(number) {
                        write.label = Label::Latest;
                    } else if write.label == Label::Latest {
                        write.label = Label::Old;
                    }
                }
            });
            for other in (0..self.shape.nodes).filter(|&n| !s.nodes[n].life.has_ended()).collect::<Vec<_>>() {
                self.refresh_keys(s, other);
            }
        }
    }

    /// Notes that these writes of a master are confirmed, as far as the master is legitimate for them.
    pub(crate) fn confirm(&self, s: &mut Rest, master: usize, writes: Writes) {
        let is_asked = CONFIRMED.iter().any(|name| self.scenario.expect.contains_key(*name));
        let all = self.shards(s);
        let counts = |(number, write): &(usize, &Write)| {
            let slot = Slot::new(self.scenario.keys[usize::from(write.key)].slot);
            writes >> number & 1 == 1
                && write.label != Label::Foreign
                && self.legitimate(s, slot) == Some(master)
        };
        if is_asked && writes & !all.confirmed != 0 {
            let new =
                all.writes.iter().enumerate().filter(counts).fold(0, |set, (number, _)| set | 1 << number);
            self.change_shards(s, |all| all.confirmed |= new);
            CONFIRMED.iter().filter(|_| new != 0).for_each(|name| self.tried.property_tested(name));
        }
    }
}

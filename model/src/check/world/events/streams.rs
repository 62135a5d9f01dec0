//! What the steps of a node do to its data, and what its core hears of that data. In a world with
//! `[streams]` the core hears of a new offset at once. A real node tells it before each timer, and ten times
//! a second.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{In, Outcome};
use crate::check::world::state::{Label, Rest};
use crate::check::world::store::data::Entry;
use crate::check::world::{Move, World};
use crate::input::Input;
use crate::protocol::election::Validity;
use crate::shard::Event;
use crate::types::slot::Slot;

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
    /// The append-only file gets the writes in its buffer.
    Writes,
    /// The append-only file becomes durable, or the journal of an import.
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

    pub(crate) fn is_of_files(self) -> bool {
        matches!(self, Self::Saves | Self::Writes | Self::Syncs | Self::ReportsFiles)
    }
}

impl World {
    /// Finds the steps in which a running node moves data.
    pub(crate) fn data_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if !self.shape.streams {
            return self.replica_moves(s, node, steps);
        }
        if let Some(input) = self.news_for_core(s, node) {
            let mut next = s.next();
            self.change_data(&mut next, node, |data| data.has_joined = false);
            self.take_step(next, node, input, (DataStep::TellsCore.at(node), StepKind::Fair), steps);
        }
        self.announces(s, node, steps);
        self.replica_moves(s, node, steps);
        self.file_moves(s, node, steps);
        self.reads_open_slots(s, node, steps);
    }

    /// Executes the effects of a node's step that concern its data.
    pub(crate) fn execute_for_data(&self, s: &mut Rest, node: usize, outcome: &Outcome) {
        if let Some(master) = outcome.replicates {
            self.follow(s, node, master.map(usize::from));
        }
        if outcome.joins_shard {
            self.drive(s, node, Event::JoinedShard);
        }
        if outcome.flushes || outcome.drops != 0 {
            let is_dropped = |slot: Slot| outcome.flushes || outcome.drops >> slot.index() & 1 == 1;
            let is_told = outcome.flushes || self.contents.configs[node].rules.lost_keys_stay_deleted;
            self.delete_keys(s, node, &is_dropped, is_told);
            // A disk may have a key that the memory lacks.
            let keys = s.keys.iter_mut().zip(&self.scenario.keys);
            let dropped = keys.filter(|(_, spec)| is_told && is_dropped(Slot::new(spec.slot)));
            dropped.for_each(|(key, _)| key.disk[node] = Label::None);
        }
        if outcome.tells_replicas && self.shape.streams {
            self.report_slots(s, node, self.contents.own_slots_of(outcome.to), false);
        }
        if !outcome.jobs.is_empty() {
            self.execute_job_effects(s, node, &outcome.jobs);
            self.send_calls(s, node, &outcome.jobs);
        }
        self.tell_core(s, node);
    }

    fn report_slots(&self, s: &mut Rest, node: usize, report: u32, is_announcement: bool) {
        self.change_data(s, node, |data| data.announcement = is_announcement.then_some(report));
        self.propagate(s, node, Entry::Report(report));
    }

    /// Finds the step in which a master announces the slots that the next command of an operator gives
    /// it. If no such command waits any more, the master reports its real slots again.
    fn announces(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let announcement = |who| match self.told_before(s, who) {
            Some((master, _, In::MasterSlots(report))) if master == node => Some(report),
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
    pub(crate) fn news_for_core(&self, s: &Rest, node: usize) -> Option<In> {
        // The age of the data is 0 or has no bound, so the durations do not matter.
        let factor = self.scenario.validity_factor(node);
        let validity = Validity { factor, node_timeout_ms: 0, ping_period_ms: 0 };
        Some(match self.news_of_data(s, node, validity, 0)? {
            Input::Replicated { offset, outdated } => In::Replicated { offset: offset as u32, outdated },
            _ => In::ReplicaJoined,
        })
    }

    /// Tells the core of a running node what it has not heard yet. If the core would react with a message,
    /// this is left to a step of its own, which the properties of steps can judge.
    pub(crate) fn tell_core_quietly(&self, s: &mut Rest, node: usize) {
        let Some(input) = self.news_for_core(s, node).filter(|_| s.runs(node)) else { return };
        let outcome = self.contents.step(s.actor(node), input);
        if outcome.sent.is_empty()
            && outcome.ballot.is_none()
            && outcome.wrong == 0
            && !outcome.epoch_beyond
            && !outcome.aborts()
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
}

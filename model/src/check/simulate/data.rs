//! The keys that a run follows. A value is a number that no other write has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::host::host;
use super::run::Run;
use super::settings::Micros;
use crate::check::environment::host::Keys;
use crate::check::environment::methods::*;
use crate::check::environment::replication;
use crate::check::properties::{Copy, KeyView};
use crate::compact::Gather;
use crate::config::{Config, Keyspace};
use crate::input::Input;
use crate::shard::{Lineage, Seed};
use crate::types::slot::Slot;
use crate::vocabulary::own_slots::OwnSlots;

/// A copy of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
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

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Followed;

impl Keys for Followed {
    type Value = Option<Value>;
    type Change = (usize, Option<Value>);
    type Image = BTreeMap<usize, Value>;
    type Report = Report;

    fn add(image: &mut Self::Image, (key, value): Self::Change) {
        match value {
            Some(value) => image.insert(key, value),
            None => image.remove(&key),
        };
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Report {
    Slots(Box<OwnSlots>),
    /// A SETSLOT that the replicas of Valkey execute before their master.
    Command(Input),
}

/// The keys of a node, and its part in replication.
#[derive(Debug)]
pub(super) struct Data {
    /// The keys that its process has, or had when it ended.
    pub(super) keys: BTreeMap<usize, Value>,
    pub(super) history: replication::Data<Followed>,
    /// The offset of the last entry that has moved a key or has opened a slot.
    pub(super) last_move: u64,
    /// When it last had a stream from a running master.
    pub(super) last_contact: Micros,
    /// When its process began, until it joins the cluster.
    pub(super) started_at: Option<Micros>,
}

impl Data {
    pub(super) const FIRST_VERSION: u64 = 1;

    pub(super) fn new(keys: &[KeyView], at: usize, config: &Config) -> Self {
        let value = |(number, key): (usize, &KeyView)| {
            let copy = key.copies[at]?;
            let version = if copy == Copy::Latest { Self::FIRST_VERSION } else { 0 };
            Some((number, Value { slot: key.slot, version, is_foreign: copy == Copy::Foreign }))
        };
        let keys: BTreeMap<usize, Value> = keys.iter().enumerate().filter_map(value).into_map();
        let mut history =
            replication::Data::new(Lineage::new(Seed::new(1, at as u128)).with_mutation(config.mutation));
        // The keys of the start count as one entry.
        (history.keys, history.stream.offset) = (keys.clone(), 1);
        Self { keys, history, last_move: 0, last_contact: 0, started_at: None }
    }

    pub(super) fn offset(&self) -> u64 {
        self.history.stream.offset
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
    /// Changes a key at a master, and sends the change to its replicas and to the targets of its jobs.
    pub(super) fn write(&mut self, at: usize, key: usize, value: Option<Value>) {
        host().write(self, at, key, value, false);
        if value.is_none() {
            self.nodes[at].data.last_move = self.nodes[at].data.offset();
        }
    }

    /// Deletes the keys of some slots.
    pub(super) fn delete_keys(&mut self, at: usize, is_chosen: impl Fn(Slot) -> bool, tells_replicas: bool) {
        self.tell_deletion(at, &is_chosen);
        host().delete_keys(self, at, &is_chosen, tells_replicas);
    }

    pub(super) fn tell_deletion(&mut self, at: usize, is_chosen: &dyn Fn(Slot) -> bool) {
        for key in host().keys_in(self, at, is_chosen) {
            self.tell(|run| format!("{} deletes its copy of {}", run.name(at), run.plan.keys[key].name));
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
        let excuses = !is_agreed && host().excuses_lag(self);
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

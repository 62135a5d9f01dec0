//! Sends the checks of a guarded move [ahead](crate::admin::reshard::ahead), so that each group of
//! them takes one round trip.
//!
//! A replica may be asked at the same time as its master. If it has the offset that the master shows,
//! it has all that the master had then. Otherwise it is asked again.

use std::time::{Duration, Instant};

use slotproof_model::{NodeId, SavedNode};

use crate::admin::client::info::Info;
use crate::admin::manager::Move;
use crate::admin::reshard::Operator;
use crate::admin::reshard::ahead::EPOCHS;

/// How long replies serve the next slot. The observer can wait between two slots.
const FRESH: Duration = Duration::from_millis(100);

fn position() -> Vec<&'static str> {
    Info::request(&["replication"])
}

impl Operator {
    /// Asks what [`Self::wait_for_all_replicas`] needs, after this number of further views.
    pub(super) fn ask_ahead_of_wait(&mut self, master: NodeId, views: usize) {
        let known = self.guard.replicas.iter().chain(&self.guard.source.replicas);
        let replicas = Vec::from_iter(known.filter(|node| node.master == Some(master)).cloned());
        let mut requests = vec![vec!["CLUSTER", "NODES"]; 1 + views];
        requests.extend((!replicas.is_empty()).then(position));
        self.ask_ahead(&master, &requests);
        self.ask_replicas_ahead(&replicas);
    }

    /// Asks what the waits before a further slot of the same masters need.
    pub(super) fn ask_ahead_of_slot(&mut self, it: &Move) {
        for (master, views) in [(it.from, 0), (it.to, 1)] {
            self.ask_ahead(&master, &[Info::request(&["server"])]);
            self.ask_ahead_of_wait(master, views);
        }
    }

    /// Asks what the waits after a slot and before the next one need. Both masters have closed the
    /// slot, and what the other masters are told changes nothing for which these waits look.
    pub(in crate::admin::reshard) fn ask_ahead_between_slots(&mut self, it: &Move) {
        if self.guard.has_next_slot && self.guard.has_replicas() {
            if self.guard.departure.is_some() {
                self.ask_ahead_of_wait(it.from, 0);
            }
            self.ask_ahead_of_slot(it);
            self.guard.next_slot_asked = Some(Instant::now());
        }
    }

    /// Forgets all replies, unless they were just asked for the next slot. Returns whether they stay.
    pub(in crate::admin::reshard) fn keep_only_next_slot(&mut self) -> bool {
        let are_fresh = self.guard.next_slot_asked.is_some_and(|at| at.elapsed() < FRESH);
        if !are_fresh {
            self.forget_ahead();
        }
        are_fresh
    }

    /// Asks what the first batch of an open slot needs.
    pub(in crate::admin::reshard) fn ask_ahead_of_keys(&mut self, it: &Move) {
        // Old copies are deleted first, which changes what the source lists.
        if !self.guard.departed.is_tracked() {
            let readers = [&self.guard.source.replicas, &self.guard.replicas];
            let positions = vec![position(); readers.iter().filter(|it| !it.is_empty()).count()];
            self.ask_ahead(&it.to, &positions);
            self.ask_source_ahead(it);
        }
    }

    /// Asks whether a batch that has just left is replicated, and what the next batch or stage needs.
    pub(super) fn ask_ahead_after_batch(&mut self, it: &Move) {
        self.ask_ahead(&it.to, &[position(), EPOCHS.into()]);
        self.ask_ahead(&it.from, &[EPOCHS.into()]);
        self.ask_source_ahead(it);
        let replicas = [self.guard.replicas.clone(), self.guard.source.replicas.clone()].concat();
        self.ask_replicas_ahead(&replicas);
        for master in self.guard.with_maxmemory(it) {
            self.ask_ahead(&master, &[Info::request(&["memory"])]);
        }
    }

    fn ask_source_ahead(&mut self, it: &Move) {
        let (slot, batch) = (it.slot.to_string(), self.batch().to_string());
        let mut requests = Vec::from_iter((!self.guard.source.replicas.is_empty()).then(position));
        requests.push(vec!["CLUSTER", "GETKEYSINSLOT", &slot, &batch]);
        self.ask_ahead(&it.from, &requests);
    }

    fn ask_replicas_ahead(&mut self, replicas: &[SavedNode]) {
        for node in replicas {
            self.guard.watched.get_mut(&node.id).into_iter().for_each(|peer| peer.ask_ahead(&[position()]));
        }
    }
}

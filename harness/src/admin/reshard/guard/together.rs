//! Sends the checks of a guarded move [ahead](crate::admin::reshard::ahead), so that each group of
//! them takes one round trip.
//!
//! A replica may be asked at the same time as its master. If it has the offset that the master shows,
//! it has all that the master had then. Otherwise it is asked again.

use slotproof_model::{NodeId, SavedNode};

use crate::admin::observe::Reading;
use crate::admin::reshard::{Move, Operator};

fn position() -> Vec<&'static str> {
    Reading::request(&["replication"])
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

    /// Asks whether a batch that has just left is replicated, and what the next one needs.
    pub(super) fn ask_ahead_after_batch(&mut self, it: &Move) {
        self.ask_ahead(&it.to, &[position()]);
        self.ask_source_ahead(it);
        let replicas = [self.guard.replicas.clone(), self.guard.source.replicas.clone()].concat();
        self.ask_replicas_ahead(&replicas);
        for master in self.guard.with_maxmemory(it) {
            self.ask_ahead(&master, &[Reading::request(&["memory"])]);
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

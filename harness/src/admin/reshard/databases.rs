//! The databases beside 0 that a cluster of Valkey 9 can have. A slot has keys in each of them, and
//! Valkey deletes those that are left when the slot gets its new owner.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use slotproof_model::NodeId;
use slotproof_model::rules::Product;

use super::{Move, Operator, Peer};
use crate::admin::observe::Reading;

impl Peer {
    /// Returns 0, and each other database that is known to have keys.
    pub(crate) fn databases(&mut self) -> io::Result<Vec<u32>> {
        let mut all = vec![0];
        if self.may_have_databases() {
            let info = Reading::take_sections(self, &["keyspace"])?.info;
            all.extend(info.iter().flat_map(|info| info.further_databases()));
        }
        Ok(all)
    }

    /// Sends the requests of `work` to a database.
    pub(crate) fn in_database<T>(
        &mut self,
        database: u32,
        work: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
        let before = self.database();
        let ended = self.select(database).and_then(|()| work(self));
        self.return_to(before);
        ended
    }

    /// Adds up the keys of slots that `count` finds in each database.
    pub(super) fn count_in_each_database(
        &mut self,
        count: impl Fn(&mut Self) -> io::Result<BTreeMap<u16, usize>>,
    ) -> io::Result<BTreeMap<u16, usize>> {
        let mut held: BTreeMap<u16, usize> = BTreeMap::new();
        for database in self.databases()? {
            for (slot, keys) in self.in_database(database, &count)? {
                held.entry(slot).and_modify(|sum| *sum = sum.saturating_add(keys)).or_insert(keys);
            }
        }
        Ok(held)
    }

    /// Fails unless the node has a database in which `source` has keys.
    pub(crate) fn require_database(&mut self, database: u32, source: &str) -> io::Result<()> {
        self.in_database(database, |_| Ok(())).map_err(|e| match self.is_connected() {
            true => io::Error::other(format!(
                "{source} has keys in database {database}, which another node of the move refuses ({e}). Each slot can \
                 get keys there, so all nodes of the target's shard need Valkey 9 with enough cluster-databases, and your user needs +select"
            )),
            false => e,
        })
    }
}

impl Operator {
    /// Calls `work` for each database in which the source has keys, with both masters in that database.
    /// A source that migrates the slot creates no key of it, so one pass finds all keys.
    pub(super) fn in_each_database(
        &mut self,
        it: &Move,
        mut work: impl FnMut(&mut Self) -> io::Result<ControlFlow<()>>,
    ) -> io::Result<ControlFlow<()>> {
        if work(self)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        for database in self.further_databases(&it.from)? {
            self.guard.enter_database(database);
            let selected = [it.from, it.to].iter().try_for_each(|id| self.master(id)?.select(database));
            let ended = selected.and_then(|()| work(self));
            self.guard.enter_database(0);
            self.masters.values_mut().for_each(|master| master.return_to(0));
            if ended?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the databases other than 0 in which a source has keys.
    pub(super) fn further_databases(&mut self, source: &NodeId) -> io::Result<Vec<u32>> {
        let can_have = match self.has_databases.get(source) {
            Some(known) => *known,
            None => can_have_databases(self.master(source)?)?,
        };
        self.has_databases.insert(*source, can_have);
        let mut used = if can_have { self.master(source)?.used_databases()? } else { Vec::new() };
        used.retain(|database| *database > 0);
        Ok(used)
    }

    /// Fails before a slot opens if the target lacks a database that the source uses.
    pub(super) fn require_databases(&mut self, it: &Move) -> io::Result<()> {
        let Some(&last) = self.further_databases(&it.from)?.last() else { return Ok(()) };
        let source = self.master(&it.from)?.address();
        self.master(&it.to)?.require_database(last, &source)
    }

    /// Fails if a key is left, because it has changed its database during the pass over them.
    pub(super) fn require_empty_source(&mut self, source: &NodeId, group: &[Move]) -> io::Result<()> {
        if self.has_databases.get(source) == Some(&false) {
            return Ok(());
        }
        let slots = Vec::from_iter(group.iter().map(|it| it.slot));
        let (is_plain, master) = (self.further_databases(source)?.is_empty(), self.master(source)?);
        match is_plain || master.keys_in_slots(&slots)?.is_empty() {
            true => Ok(()),
            false => Err(master.wrong("CLUSTER COUNTKEYSINSLOT", &"it has new keys of an open slot")),
        }
    }
}

/// Only Valkey 9 has further databases in a cluster, and their number is fixed at its start.
fn can_have_databases(master: &mut Peer) -> io::Result<bool> {
    let version = Reading::take_sections(master, &["server"])?.version();
    let is_valkey_9 = matches!(version, Some((Product::Valkey, [major, ..])) if major >= 9);
    Ok(is_valkey_9 && master.directive("cluster-databases")?.as_deref() != Some("1"))
}

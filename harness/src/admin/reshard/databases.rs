//! Moves the keys of each database. A cluster of Valkey 9 can have several, and Valkey deletes the keys
//! that are left when their slot gets its new owner.

use std::ops::ControlFlow;

use slotproof_model::NodeId;
use slotproof_model::rules::Product;

use super::Operator;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::observe::Reading;

impl Operator {
    /// Calls `work` for each database in which the source has keys, with both masters in that database.
    /// A source that migrates the slot creates no key of it, so one pass finds all keys.
    pub(super) fn in_each_database(
        &mut self,
        it: &Move,
        mut work: impl FnMut(&mut Self) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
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
    pub(super) fn further_databases(&mut self, source: &NodeId) -> Result<Vec<u32>> {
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
    pub(super) fn require_databases(&mut self, it: &Move) -> Result<()> {
        let Some(&last) = self.further_databases(&it.from)?.last() else { return Ok(()) };
        let source = self.master(&it.from)?.address();
        self.master(&it.to)?.require_database(last, &source)
    }

    /// Fails if a key is left, because it has changed its database during the pass over them.
    pub(super) fn require_empty_source(&mut self, source: &NodeId, group: &[Move]) -> Result<()> {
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
fn can_have_databases(master: &mut Peer) -> Result<bool> {
    let version = Reading::take_sections(master, &["server"])?.version();
    let is_valkey_9 = matches!(version, Some((Product::Valkey, [major, ..])) if major >= 9);
    Ok(is_valkey_9 && master.directive("cluster-databases")?.as_deref() != Some("1"))
}

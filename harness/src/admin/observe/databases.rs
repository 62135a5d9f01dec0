//! The databases beside 0 that a cluster of Valkey 9 can have. A slot has keys in each of them.

use std::collections::BTreeMap;

use super::Reading;
use crate::admin::client::Peer;
use crate::admin::{Result, failed};

impl Peer {
    /// Returns 0, and each other database that is known to have keys.
    pub(crate) fn databases(&mut self) -> Result<Vec<u32>> {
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
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before = self.database();
        let ended = self.select(database).and_then(|()| work(self));
        self.return_to(before);
        ended
    }

    /// Adds up the keys of slots that `count` finds in each database.
    pub(super) fn count_in_each_database(
        &mut self,
        count: impl Fn(&mut Self) -> Result<BTreeMap<u16, usize>>,
    ) -> Result<BTreeMap<u16, usize>> {
        let mut held: BTreeMap<u16, usize> = BTreeMap::new();
        for database in self.databases()? {
            for (slot, keys) in self.in_database(database, &count)? {
                held.entry(slot).and_modify(|sum| *sum = sum.saturating_add(keys)).or_insert(keys);
            }
        }
        Ok(held)
    }

    /// Fails unless the node has a database in which `source` has keys.
    pub(crate) fn require_database(&mut self, database: u32, source: &str) -> Result<()> {
        self.in_database(database, |_| Ok(())).map_err(|e| match self.is_connected() {
            true => failed(format!(
                "{source} has keys in database {database}, which another node of the move refuses ({e}). Each slot can \
                 get keys there, so all nodes of the target's shard need Valkey 9 with enough cluster-databases, and your user needs +select"
            )),
            false => e,
        })
    }
}

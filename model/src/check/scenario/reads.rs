//! What a scenario needs for the properties of reads.

use super::{Initially, Scenario};
use crate::vocabulary::command::Command;

pub(crate) const S21: &str = "S21";
pub(crate) const S22: &str = "S22";

/// The properties of reads.
pub(crate) const OF_READS: [&str; 2] = [S21, S22];

impl Scenario {
    /// Returns what this world lacks for a property of reads.
    pub(crate) fn lacks_for_reads(&self, property: &str) -> Option<&'static str> {
        match property {
            S21 | S22 if self.keys.is_empty() => Some("a key: add a table [[key]]"),
            S22 if !self.has_any_replica() => Some("a replica: give a node the key `replica_of`"),
            S22 if self.lasting_keys().is_empty() => Some(
                "a key that exists at the start and that no client deletes: use [[client]] with \
                 `does = [\"write\"]`",
            ),
            _ => None,
        }
    }

    pub(crate) fn has_any_replica(&self) -> bool {
        self.nodes.iter().any(|node| node.replica_of.is_some())
            || self
                .commands()
                .any(|command| matches!(command, Command::Replicate(_) | Command::ReplicateNoOne))
    }

    /// Returns the keys that have existed since the start in each state in which they exist. For
    /// any other key, nil at a replica may be an old answer, and a state does not show that.
    pub(crate) fn lasting_keys(&self) -> Vec<usize> {
        let clients = self.all_clients().unwrap_or_default();
        let has_one_change = self.has_jobs() && self.streams.is_none() && self.options.migration_writes <= 1;
        let is_deletable =
            |key: usize| clients.iter().any(|it| it.conduct.deletes && it.keys >> key & 1 == 1);
        (0..self.keys.len())
            .filter(|&key| self.keys[key].exists == Initially::Yes && (has_one_change || !is_deletable(key)))
            .collect()
    }
}

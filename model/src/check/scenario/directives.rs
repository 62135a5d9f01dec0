//! The tables `[[directives]]`, which give some nodes other settings than the rest of a world.

use serde::{Deserialize, Serialize};

use super::{Scenario, ScenarioError};
use crate::config::Config;
use crate::rules::Product;

/// Directives of some nodes. A later table overrides an earlier one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DirectiveSpec {
    /// The nodes that have these directives.
    pub nodes: Vec<String>,
    /// The directive `cluster-allow-replica-migration`. The default is the value in `[options]`.
    pub allow_replica_migration: Option<bool>,
    /// The directive `cluster-require-full-coverage`. The default is the value in `[options]`.
    pub require_full_coverage: Option<bool>,
    /// The directive `cluster-replica-validity-factor`. The default is the value in `[options]`.
    pub replica_validity_factor: Option<u64>,
    /// The directive `cluster-migration-barrier`. The default is 1.
    pub migration_barrier: Option<u64>,
    /// The directive `cluster-allow-reads-when-down`. The default is false.
    pub allow_reads_when_down: Option<bool>,
    /// The directive `cluster-start-asks-peers`. False turns off the rule of this name for these nodes.
    /// The default is true.
    pub start_asks_peers: Option<bool>,
    /// Each pause of these nodes lasts for longer than the node timeout, so a hardened master holds its
    /// writes afterwards. The default is false: a pause may be too short for that, even if peers notice it.
    /// Assumed: a replica that runs and can be reached answers within the time that its master gives it.
    pub long_pauses: Option<bool>,
    /// These nodes hold reads for as long as they pause writes, in an atomic migration or a manual
    /// failover. No server does that: the key tries a fix for stale reads. The default is false.
    pub pauses_reads: Option<bool>,
    /// A vote of these nodes may leave before it is saved, as in Redis and Valkey if other output waits on
    /// the connection. A crash before the node's next step then loses it. Hardened nodes ignore the key.
    /// The default is false.
    pub votes_leave_early: Option<bool>,
    /// The directive `cluster-config-save-behavior best-effort`: with `full_disks`, these nodes go on as if
    /// they had saved `nodes.conf`. Only Valkey since 9.1 has it, and other nodes ignore the key. The default
    /// is false.
    pub best_effort_saves: Option<bool>,
    /// These nodes have a settled start, as all nodes have with `settled = true` above the first table. The
    /// default is false.
    pub settled: Option<bool>,
    /// False starts these nodes with `cluster-linearizable no`, in a world that has that key.
    pub linearizable: Option<bool>,
}

impl Scenario {
    /// Returns `cluster-allow-replica-migration` of the node at this position.
    pub fn allows_replica_migration(&self, node: usize) -> bool {
        self.directive(node, |it| it.allow_replica_migration).unwrap_or(self.options.allow_replica_migration)
    }

    /// Returns whether a node stops serving while some slot is not served.
    pub fn requires_full_coverage(&self, node: usize) -> bool {
        self.directive(node, |it| it.require_full_coverage).unwrap_or(self.options.require_full_coverage)
    }

    pub(crate) fn validity_factor(&self, node: usize) -> u64 {
        self.directive(node, |it| it.replica_validity_factor).unwrap_or(self.options.replica_validity_factor)
    }

    /// Returns this world with a settled start, as `settled = true` in its file does. A node for which
    /// `[[directives]]` has that key keeps its value.
    #[must_use]
    pub fn with_settled_start(mut self) -> Self {
        let nodes = self.nodes.iter().map(|node| node.name.clone()).collect();
        self.directives.insert(0, DirectiveSpec { nodes, settled: Some(true), ..DirectiveSpec::default() });
        self
    }

    pub(crate) fn is_settled(&self, node: usize) -> bool {
        self.directive(node, |it| it.settled) == Some(true)
    }

    pub(crate) fn has_long_pauses(&self, node: usize) -> bool {
        self.directive(node, |it| it.long_pauses) == Some(true)
    }

    pub(crate) fn votes_leave_early(&self, node: usize) -> bool {
        self.directive(node, |it| it.votes_leave_early) == Some(true) && self.release_of(node).is_some()
    }

    /// Whether a replica goes on dialling an address of its master that gossip has replaced, as one of Redis does.
    /// Only a world with `START NEW-ADDRESS` follows that.
    pub(crate) fn keeps_dialling(&self, node: usize) -> bool {
        self.changes_addresses() && matches!(self.release_of(node), Some((Product::Redis, _)))
    }

    pub(crate) fn has_best_effort_saves(&self, node: usize) -> bool {
        self.directive(node, |it| it.best_effort_saves) == Some(true) && self.knows_best_effort_saves(node)
    }

    pub(super) fn knows_best_effort_saves(&self, node: usize) -> bool {
        matches!(self.release_of(node), Some((Product::Valkey, version)) if version >= [9, 1, 0])
    }

    pub(crate) fn pauses_reads(&self, node: usize) -> bool {
        self.directive(node, |it| it.pauses_reads) == Some(true)
    }

    pub(crate) fn has_any_long_pauses(&self) -> bool {
        (0..self.nodes.len()).any(|node| self.has_long_pauses(node))
    }

    /// Returns the configuration with the directives of the node at this position.
    pub(crate) fn with_directives(&self, node: usize, mut config: Config) -> Config {
        config.allow_replica_migration = self.allows_replica_migration(node);
        config.require_full_coverage = self.requires_full_coverage(node);
        config.migration_barrier =
            self.directive(node, |it| it.migration_barrier).unwrap_or(config.migration_barrier);
        config.allow_reads_when_down = self.directive(node, |it| it.allow_reads_when_down) == Some(true);
        config.rules.start_asks_peers &= self.directive(node, |it| it.start_asks_peers) != Some(false);
        config
    }

    pub(super) fn check_directives(&self) -> Result<(), ScenarioError> {
        for name in self.directives.iter().flat_map(|table| &table.nodes) {
            self.position(name)
                .map_err(|ScenarioError(why)| ScenarioError(format!("[[directives]]: {why}")))?;
        }
        // A stale header does not say which PING it answers, and samples skip PONGs without news.
        let has_each_pong = self.stale_headers == 0
            && self.also_with.is_empty()
            && self.options.queues.is_none()
            && self.sampled_by().is_empty();
        let fits = has_each_pong && self.symmetric.is_empty() && !self.options.pauses_below_timeout;
        if !fits && self.has_any_long_pauses() {
            let text = "`long_pauses` wants `stale_headers = 0`, and no `also_with`, `symmetric`, \
                        `pauses_below_timeout` or option that samples";
            return Err(ScenarioError(text.into()));
        }
        for group in &self.symmetric {
            let is_split = |table: &DirectiveSpec| {
                group.iter().any(|name| table.nodes.contains(name))
                    && !group.iter().all(|name| table.nodes.contains(name))
            };
            if self.directives.iter().any(is_split) {
                let text = "`symmetric`: a table [[directives]] must name all nodes of a group, or none";
                return Err(ScenarioError(text.into()));
            }
        }
        Ok(())
    }

    pub(super) fn directive<T>(&self, node: usize, value: impl Fn(&DirectiveSpec) -> Option<T>) -> Option<T> {
        let name = &self.nodes.get(node)?.name;
        self.directives.iter().rev().filter(|table| table.nodes.contains(name)).find_map(value)
    }
}

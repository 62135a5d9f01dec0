//! The table `[streams]`, with which a world gets replication streams and data files.

use serde::{Deserialize, Serialize};

use super::{Scenario, ScenarioError, ScriptStep};
use crate::shard::durability::Fsync;

/// Replication streams and data files. Each write is one entry of a stream, and has one offset.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct StreamSpec {
    /// How many writes and deletions the clients may do in one run, all together. A MIGRATE that is
    /// repeated after its time limit counts too, and so does a read with `cluster-linearizable`. The default is 1.
    pub writes: u8,
    /// The data files of all nodes. With `append-only`, which is the default, a file gets each write
    /// at once, and is made durable later. With `snapshot`, a node may save its data at any moment, or
    /// never. With `none`, a node starts without data.
    pub files: DataFiles,
    /// A master makes its append-only file durable with each write, as a Slotproof node does without the
    /// directive `appendfsync`. Without this key all nodes have `appendfsync everysec`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub masters_sync: bool,
    /// All nodes have `appendfsync always`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub all_sync: bool,
    /// The replicas of a master that is down ask for votes in the order of their delays, so their
    /// offsets decide. This assumes that all nodes hear of the failure, and that the replicas hear each
    /// other, before the first delay expires. Without this key the delays may end in any order.
    pub ranks_decide: bool,
    /// All clocks are set back to a time before the first history. Without this key they agree, and a
    /// later history has a later time.
    pub clocks_set_back: bool,
    /// The greatest offset. A search that reaches it is reported as cut off, and so is one with more
    /// than 32 writes. The default is 30.
    pub offset_capacity: u8,
}

/// The files in which nodes keep their data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(rename_all = "kebab-case")]
pub enum DataFiles {
    /// `appendonly yes` with `appendfsync everysec`.
    #[default]
    AppendOnly,
    /// RDB files.
    Snapshot,
    /// No file.
    None,
}

impl Default for StreamSpec {
    fn default() -> Self {
        Self {
            writes: 1,
            files: DataFiles::default(),
            masters_sync: false,
            all_sync: false,
            ranks_decide: false,
            clocks_set_back: false,
            offset_capacity: 30,
        }
    }
}

impl StreamSpec {
    /// Returns the directive `appendfsync` of all nodes, if they have it.
    pub(crate) fn appendfsync(&self) -> Option<Fsync> {
        match self.all_sync {
            true => Some(Fsync::Always),
            false => (!self.masters_sync).then_some(Fsync::EverySecond),
        }
    }
}

impl Scenario {
    /// Refuses keys that a world with streams cannot honour.
    pub(super) fn check_streams(&self) -> Result<(), ScenarioError> {
        let Some(streams) = &self.streams else { return Ok(()) };
        let wrong = |what: &str| Err(ScenarioError(format!("`streams` wants {what}")));
        if !self.symmetric.is_empty() {
            return wrong("no `symmetric`, because a history has the name of its node");
        }
        if self.nodes.iter().any(|node| node.manual_failover.is_some()) {
            return wrong("no `manual_failover` at the start: let an operator send FAILOVER");
        }
        if !self.faults.taken_addresses.is_empty() {
            return wrong("no `taken_addresses`: `address_of` in `believes` leads a replica to another node");
        }
        if streams.ranks_decide && self.options.votes_split_again {
            return wrong("only one of `ranks_decide` and `votes_split_again`");
        }
        if (streams.masters_sync || streams.all_sync) && streams.files != DataFiles::AppendOnly {
            return wrong("append-only files for `masters_sync` and `all_sync`");
        }
        if streams.files == DataFiles::None && self.nodes.iter().any(|node| node.old_backup) {
            return wrong("files for an `old_backup`");
        }
        match (0..self.nodes.len()).find(|&node| self.depth_of(node).is_none()) {
            Some(node) => {
                wrong(&format!("a master above {:?}, which follows a circle", self.nodes[node].name))
            }
            None => Ok(()),
        }
    }

    /// Returns what this world lacks to judge a property of streams.
    pub(super) fn lacks_for_streams(&self, property: &str) -> Option<&'static str> {
        let moves_keys = || {
            let all = self
                .operators
                .iter()
                .flat_map(|o| [&o.script].into_iter().chain(&o.resume).chain(&o.recover));
            let mut steps = all.filter_map(|script| self.script(script).ok()).flatten();
            steps.any(|step| matches!(step, ScriptStep::Move { .. }))
        };
        match property {
            "S17" | "S18" | "S19" | "L8" if self.streams.is_none() => Some("streams: add a table [streams]"),
            "S17" | "S18" | "S19" if self.keys.is_empty() => Some("a key: add a table [[key]]"),
            "S18" | "S19" if moves_keys() || self.has_jobs() => Some(
                "keys that stay in their shard: with MOVE, ask whether only replication lag loses writes (S6m)",
            ),
            _ => None,
        }
    }

    /// Returns the position of the node that a node follows at the start.
    pub(crate) fn master_of(&self, node: usize) -> Option<usize> {
        self.position(self.nodes[node].replica_of.as_ref()?).ok()
    }

    /// Returns how many nodes are above a node at the start, or `None` if replicas form a circle.
    pub(crate) fn depth_of(&self, node: usize) -> Option<usize> {
        let above = std::iter::successors(self.master_of(node), |&master| self.master_of(master));
        Some(above.take(self.nodes.len()).count()).filter(|depth| *depth < self.nodes.len())
    }
}

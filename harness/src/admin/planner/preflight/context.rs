//! What all checks read, and how they word their results.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use super::keys::Keys;
use crate::admin::manager::{Survey, counted};
use crate::admin::planner::notes::Notes;
use crate::admin::planner::snapshot::{Facts, Node, Snapshot};

/// The greatest number of obstacles that an error names.
const MAX_OBSTACLES: usize = 10;

/// The results of checks that hold for only one way to move slots.
#[derive(Debug, Default)]
pub(in crate::admin::planner) struct ByWay {
    pub(in crate::admin::planner) key_by_key: Notes,
    pub(in crate::admin::planner) atomic: Notes,
}

/// The checks of one change.
pub(super) struct Preflight<'a> {
    pub(super) survey: &'a mut Survey,
    pub(super) snapshot: &'a Snapshot,
    pub(super) facts: &'a Facts,
    pub(super) notes: &'a mut Notes,
    /// The version of the dumps that each node writes, as far as it was asked.
    pub(super) versions: BTreeMap<NodeId, Option<u16>>,
}

/// The keys that move from one master to another.
pub(super) struct Transfer<'a> {
    pub(super) source: &'a Node,
    pub(super) target: &'a Node,
    pub(super) keys: Keys,
    /// The node timeout of the source, if it is known.
    pub(super) node_timeout: Option<Duration>,
}

impl Preflight<'_> {
    /// Returns a field of INFO as a number, if the node reports it.
    pub(super) fn number(&self, node: &Node, name: &str) -> Option<u64> {
        self.facts.field(&node.id, name)?.parse().ok()
    }
}

/// Returns an error with this first line, if there are obstacles.
pub(super) fn refuse_because(headline: &str, obstacles: &[String]) -> io::Result<()> {
    if obstacles.is_empty() {
        return Ok(());
    }
    let mut text = headline.to_string();
    obstacles.iter().take(MAX_OBSTACLES).for_each(|obstacle| text += &format!("\n    - {obstacle}."));
    if obstacles.len() > MAX_OBSTACLES {
        text += &format!("\n    - and {}.", counted(obstacles.len() - MAX_OBSTACLES, "other obstacle"));
    }
    Err(io::Error::other(text))
}

/// Returns a number of bytes for people.
pub(super) fn bytes(n: u64) -> String {
    match n {
        0..1_000_000 => format!("{} kB", n.div_ceil(1000)),
        _ => format!("{}.{} MB", n / 1_000_000, n / 100_000 % 10),
    }
}

/// Returns the name of a key for a message.
pub(super) fn key_name(key: &[u8]) -> String {
    format!("\"{}\"", crate::admin::reshard::short(&key[..key.len().min(1000)].escape_ascii().to_string()))
}

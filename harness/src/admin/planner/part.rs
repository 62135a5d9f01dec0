//! A part of a change, and the ways in which it can be made.

use slotproof_model::recipe::Atomic;

use super::exposure::{HARDEN, HARDENED_NODE};
use super::faults::Faults;
use super::snapshot::Snapshot;
use super::strategy::Tool;
use super::trial::Trial;

/// How a change is made.
#[derive(Clone, Debug, Default)]
pub(super) struct Way {
    pub(super) tool: Tool,
    /// The atomic migration that moves the slots. With `None` they move key by key.
    pub(super) atomic: Option<Atomic>,
    /// The target of the slots takes a new epoch first.
    pub(super) bump_first: bool,
    /// No replica may replace its master meanwhile.
    pub(super) no_failover: bool,
    /// The master stops all writes before a replica replaces it.
    pub(super) agreed: bool,
    /// Whether the nodes that join, leave or fail over stand in the order of their roles.
    pub(super) by_role: bool,
    /// The rules for all nodes. `None` leaves each node its own rules.
    pub(super) rules: Option<&'static str>,
    /// The command with which an operator takes this way, if it removes a risk without adding another.
    pub(super) command: Option<String>,
}

/// One part of a change, for which worlds are explored.
pub(super) trait Part {
    /// Describes the part as a sentence.
    fn sentence(&self, snapshot: &Snapshot) -> String;

    /// Returns its worlds. Their number, order and faults must not depend on `way`.
    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial>;

    /// Returns other ways to do it, each with a sentence that tells an operator what to do.
    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)>;

    /// Returns what its worlds leave out of late heartbeats and slow replicas.
    fn delays_left_out(&self, _: &Snapshot, _: &Way) -> Vec<&'static str> {
        vec!["a slow replica"]
    }

    /// Returns what its worlds leave out, if this number of crashes may happen.
    fn left_out(&self, snapshot: &Snapshot, crashes: u8, way: &Way) -> Vec<&'static str>;
}

/// Proposes the hardened rules, if all nodes are Slotproof nodes and some have other rules.
pub(super) fn hardened(snapshot: &Snapshot, way: &Way) -> Option<(String, Way)> {
    let own = snapshot.nodes.iter().all(|n| n.server.is_slotproof());
    let some = snapshot.nodes.iter().any(|n| n.server.can_be_hardened());
    (own && some).then(|| {
        (
            HARDEN.to_string(),
            Way { rules: Some("hardened"), command: Some(HARDENED_NODE.into()), ..way.clone() },
        )
    })
}

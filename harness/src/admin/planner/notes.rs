//! What the checks of the live cluster add to a plan.

use std::collections::BTreeSet;

use super::exposure::Exposure;
use super::rules_used::RulesUsed;
use super::theorem::Theorem;
use super::tried::Tried;

/// What was found out beside the worlds. Each text is a sentence without its full stop.
#[derive(Clone, Debug, Default)]
pub(super) struct Notes {
    /// Reasons for which the change is refused.
    pub(super) obstacles: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) unchecked: Vec<String>,
    /// What saved views cannot tell. It is empty for a live cluster.
    pub(super) cannot_tell: Vec<String>,
    /// Results that need no world, such as losses that are known from real servers.
    pub(super) losses: Vec<Tried>,
    /// Additions to [`Answer::not_tried`](super::Answer::not_tried).
    pub(super) not_tried: Vec<String>,
    /// The conditions that a verdict SAFE names.
    pub(super) conditions: Vec<String>,
    /// Whether a replica may replace a master of a hand-over, which loses the writes that it lacks.
    pub(super) may_fail_over: bool,
    /// Whether a source or a target can evict keys because of the move.
    pub(super) evicts: bool,
    pub(super) exposure: Exposure,
    pub(super) rules: BTreeSet<RulesUsed>,
    pub(super) theorem: Option<Theorem>,
    /// Whether the change gives the guarantee of a linearizable shard up.
    pub(super) takes_over: bool,
}

/// What a plan says about a change of linearizable shards.
pub(super) const GUARANTEE: &str = "The shards are linearizable: by the theorem of their views (slotproof prove), no \
    crash, partition or failover loses an acknowledged write. A shard without a running member stops.";

/// What it adds for a move key by key.
pub(super) const SPLIT: &str = "By the theorem of the split, each key has one server throughout the move, also if that \
    is aborted. A repair then gathers the keys.";

impl Notes {
    pub(super) fn has_guarantee(&self) -> bool {
        self.exposure.is_linearizable() && !self.takes_over
    }

    /// Adds the notes of one way to move slots to those of the cluster. It names each field, so that no
    /// condition of a verdict is left behind.
    pub(super) fn and(self, way: Self) -> Self {
        Self {
            obstacles: [self.obstacles, way.obstacles].concat(),
            warnings: [self.warnings, way.warnings].concat(),
            unchecked: [self.unchecked, way.unchecked].concat(),
            cannot_tell: [self.cannot_tell, way.cannot_tell].concat(),
            losses: [self.losses, way.losses].concat(),
            not_tried: [self.not_tried, way.not_tried].concat(),
            conditions: [self.conditions, way.conditions].concat(),
            may_fail_over: self.may_fail_over || way.may_fail_over,
            evicts: self.evicts || way.evicts,
            exposure: self.exposure,
            rules: &self.rules | &way.rules,
            theorem: way.theorem.or(self.theorem),
            takes_over: self.takes_over || way.takes_over,
        }
    }
}

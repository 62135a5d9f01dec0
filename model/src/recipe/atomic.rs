//! The move of slots by the atomic migration of a server. The operator starts a job with one command,
//! and the two masters do the rest.

use super::Wait;
use crate::rules::{Product, Rules, Version};
use crate::types::id::NodeId;

/// An atomic migration. That of Redis works with no other kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Atomic {
    /// `CLUSTER MIGRATESLOTS`, since Valkey 9.0.
    Valkey,
    /// `CLUSTER MIGRATION IMPORT`, since Redis 8.4.
    Redis,
    /// The hand-over between Slotproof nodes, which has the commands of Valkey. A majority decides where
    /// the slots are. With a Valkey node as its peer, such a node uses [`Self::Valkey`].
    HandOver,
}

impl Atomic {
    /// Returns the atomic migration of a version of a server, if it has one.
    pub fn of(product: Product, version: Version) -> Option<Self> {
        let rules = Rules::of(product, version).rules;
        rules.exports_slots.then_some(Self::Valkey).or(rules.imports_slots.then_some(Self::Redis))
    }

    /// Returns the migration that a master with this one and a master with `other` use together.
    pub fn with(self, other: Self) -> Option<Self> {
        match (self, other) {
            _ if self == other => Some(self),
            (Self::Redis, _) | (_, Self::Redis) => None,
            _ => Some(Self::Valkey),
        }
    }

    /// Returns its name: `valkey`, `redis` or `handover`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Valkey => "valkey",
            Self::Redis => "redis",
            Self::HandOver => "handover",
        }
    }

    /// Returns the master that gets the commands which start, show and cancel a job.
    pub fn asks(self, from: NodeId, to: NodeId) -> NodeId {
        match self {
            Self::Valkey | Self::HandOver => from,
            Self::Redis => to,
        }
    }

    /// Returns what `slotproof cluster` waits for before it starts a job. No message of a job carries an
    /// epoch, so the claim of a target that does not know the epoch of the source can lose.
    pub fn preparation(self, from: NodeId, to: NodeId) -> Wait {
        Wait::Epochs { from, to }
    }

    /// Returns the words after CLUSTER that start a job, with spaces between them. `bounds` has the first
    /// and the last slot of each range, and `target` is the name of the target.
    pub fn start(self, bounds: &str, target: &str) -> String {
        match self {
            Self::Valkey | Self::HandOver => format!("MIGRATESLOTS SLOTSRANGE {bounds} NODE {target}"),
            Self::Redis => format!("MIGRATION IMPORT {bounds}"),
        }
    }
}

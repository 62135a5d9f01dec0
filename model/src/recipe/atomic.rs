//! The move of slots by the atomic migration of a server. The operator starts a job with one command,
//! and the two masters do the rest.

use super::Wait;
use crate::rules::{Product, Rules, Version};
use crate::types::id::NodeId;

/// An atomic migration. The two kinds do not work with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Atomic {
    /// `CLUSTER MIGRATESLOTS`, since Valkey 9.0.
    Valkey,
    /// `CLUSTER MIGRATION IMPORT`, since Redis 8.4.
    Redis,
}

impl Atomic {
    /// Returns the atomic migration of a version of a server, if it has one.
    pub fn of(product: Product, version: Version) -> Option<Self> {
        let rules = Rules::of(product, version).rules;
        rules.exports_slots.then_some(Self::Valkey).or(rules.imports_slots.then_some(Self::Redis))
    }

    /// Returns the master that gets the commands which start, show and cancel a job.
    pub fn asks(self, from: NodeId, to: NodeId) -> NodeId {
        match self {
            Self::Valkey => from,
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
            Self::Valkey => format!("MIGRATESLOTS SLOTSRANGE {bounds} NODE {target}"),
            Self::Redis => format!("MIGRATION IMPORT {bounds}"),
        }
    }
}

//! What a plan is asked: the change, and the limits of its search.

use std::num::NonZeroU32;
use std::time::Duration;

use super::accepted::AcceptedRisks;
use super::faults::Faults;
use super::strategy::{Strategy, Tool};
use crate::admin::manager::{self, Add, Rebalance, Reshard};

/// A change that is planned.
#[derive(Clone, Debug)]
pub enum Change {
    /// Slots move to one master.
    Reshard(Reshard),
    /// Slots are distributed by weight.
    Rebalance(Rebalance),
    /// A node joins.
    AddNode(Add),
    /// The node with this name leaves.
    DelNode(String),
    /// The replica at the entry replaces its master.
    Failover(manager::Way),
}

/// What is explored, and for how long.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How often each kind of fault may happen in one run.
    pub faults: Faults,
    /// The tool that sends the commands.
    pub by: Tool,
    /// The time limit for all searches together.
    pub time: Duration,
}

/// The terms on which slots move. Begin with the default or with a [`Strategy`], and set fields.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct MoveTerms {
    /// The way in which they move.
    pub strategy: Strategy,
    /// The greatest number of keys that move in a second.
    pub max_rate: Option<NonZeroU32>,
    /// Whether a target may evict keys to make room.
    pub accept_evictions: bool,
    /// The other risks that do not stop the move.
    pub accepted: AcceptedRisks,
}

impl From<Strategy> for MoveTerms {
    fn from(strategy: Strategy) -> Self {
        Self { strategy, ..Self::default() }
    }
}

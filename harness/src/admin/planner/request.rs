//! What a plan is asked: the change, and the limits of its search.

use std::time::Duration;

use super::faults::Faults;
use super::strategy::By;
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
    pub by: By,
    /// The time limit for all searches together.
    pub time: Duration,
}

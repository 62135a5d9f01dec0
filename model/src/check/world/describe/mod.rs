//! Describes one step or one state: in words, as facts, and as deeds that real nodes can repeat. `story/`
//! puts these together for a run.

mod data;
pub(super) mod data_deeds;
pub(super) mod deeds;
pub(super) mod facts;
pub(super) mod handover;
pub(super) mod job_deeds;
mod jobs;
pub(super) mod print;
pub(super) mod views;

/// A message between two nodes, by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrow {
    /// The node that sent it.
    pub from: usize,
    /// The node that receives it.
    pub to: usize,
    /// The node that opened the connection.
    pub opener: usize,
    /// Whether it is the connection of a MIGRATE, a job or a replica, and not of the cluster bus.
    pub is_migrate: bool,
}

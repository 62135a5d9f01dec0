//! Each command that changes a cluster. They share one contract:
//!
//! 1. `run` claims the shards, and notes the history of each node.
//! 2. The command checks the state that it is about to make, and may [plan](super::planner) its steps.
//! 3. Only `destroy` sends a step that empties a node, after a fresh reading.
//! 4. Only `finish` reports success, if the model grants it.

mod add_node;
mod added;
mod answered;
mod atomic;
mod blacklist;
mod claim;
mod create;
mod del_node;
mod destroy;
mod failover;
pub(crate) mod fingerprint;
mod finish;
mod fix;
mod found_jobs;
mod gate;
mod halfway;
mod heal;
mod kept;
mod misplaced;
mod moves;
mod newer_replicas;
mod owners;
mod promote;
mod rebuild;
mod replace;
mod run;
mod slots;
mod snapshots;
mod tally;
mod told;
mod views;
mod watch;

pub use add_node::add_node;
pub use create::{Create, create};
pub use del_node::del_node;
pub use destroy::MemberOptions;
pub use failover::failover;
pub(crate) use finish::change;
pub use fix::{FixOptions, fix};
pub use moves::{move_slots, rebalance, reshard};
pub(crate) use replace::digest::{Reading, read_keys};
pub(crate) use replace::follow::synchronise;
pub use replace::{ReplaceOptions, replace};
pub(crate) use run::Run;

//! The commands that explore a change before they make it: `reshard`, `rebalance`, `replace` and `fix`.
//!
//! They stand above [`planner`](super::planner), which explores the steps, and above
//! [`manager`](super::manager), which surveys the cluster and has the commands that need no plan.

mod add_node;
mod atomic;
mod blacklist;
mod create;
mod del_node;
mod failover;
mod fix;
mod found_jobs;
mod gate;
mod halfway;
mod kept;
mod misplaced;
mod moves;
mod owners;
mod planned_repair;
mod promote;
mod replace;
mod slots;
mod strategy;
mod watch;

pub use add_node::add_node;
pub use create::{Create, create};
pub use del_node::del_node;
pub use failover::failover;
pub use fix::{Fix, FixOptions, fix, fix_with};
pub use moves::{move_slots, rebalance, rebalance_with, reshard, reshard_with};
pub use planned_repair::carry_out;
pub use replace::{ReplaceOptions, replace};
pub(crate) use replace::{digest::read_keys, follow::synchronise};
pub use strategy::MigrationOptions;

//! The commands that explore a change before they make it: `reshard`, `rebalance` and `fix`.
//!
//! They stand above [`planner`](super::planner), which explores the steps, and above
//! [`manager`](super::manager), which surveys the cluster and has the commands that need no plan.

mod fix;
mod halfway;
mod misplaced;
mod moves;
mod slots;

pub use fix::{Fix, FixOptions, fix, fix_with};
pub use moves::{rebalance, reshard};

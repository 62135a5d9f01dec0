//! What a node reports about itself. `check`, audits, readiness, plans and commands judge the same
//! [`Reading`], so they cannot disagree about what "linked", "loading" or "full" means.
//!
//! **Unknown is not no.** An accessor returns `None` if the node has not told, and its caller
//! decides what follows. Nothing here changes a node.

mod commands;
pub(crate) mod compare;
mod databases;
mod files;
mod keys;
mod login;
mod memory;
pub(crate) mod probes;
mod reading;
mod replication;
pub(crate) mod route;
pub(crate) mod scan;
mod sizes;
mod views;
mod withheld;

pub(crate) use commands::{Commands, count_redirections, count_writes, described};
pub(crate) use files::{Fsync, Policy};
pub(crate) use login::{Login, login_obstacle};
pub(crate) use memory::Memory;
pub(crate) use reading::Reading;
pub(crate) use replication::Link;
pub(crate) use sizes::{Checked, LargeKeys, Size};

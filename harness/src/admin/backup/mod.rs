//! `backup` saves a cluster in a directory, and `restore` fills a cluster from one.
//!
//! Both may be ended at any moment. They hold one batch of keys in memory, except while the node's loader
//! reads the files of a server.

mod compare;
mod contents;
mod file;
mod folders;
mod kinds;
mod layout;
mod load;
mod manifest;
mod memory;
mod misplaced;
mod newer;
mod owners;
mod plain;
mod progress;
mod replicas;
mod restore;
mod save;
mod spare;
mod target;
mod write;

pub use restore::{RestoreOptions, restore};
pub use save::backup;

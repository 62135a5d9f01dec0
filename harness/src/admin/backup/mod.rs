//! `backup` saves a cluster in a directory, and `restore` fills a cluster from one.
//!
//! Both hold one batch of keys in memory, and may be ended at any moment.

mod compare;
mod contents;
mod file;
mod layout;
mod manifest;
mod plain;
mod progress;
mod restore;
mod save;
mod target;
mod write;

pub use restore::{RestoreOptions, restore};
pub use save::backup;

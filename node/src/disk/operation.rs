//! What a node tells the test that watches its disk. The tests include this file by its path.
//!
//! Each operation has a connection of its own. The node sends the length of a [`Request`] in 8 bytes,
//! and the request. The test answers 1 to allow it, 0 for EIO, or 2 for EINVAL. If it is allowed, the node
//! sends 1 after its success.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The variable of the environment that names the Unix socket of the test.
pub(crate) const VARIABLE: &str = "SLOTPROOF_DISK_WATCHER";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) process: u32,
    /// The working directory.
    pub(crate) dir: PathBuf,
    pub(crate) operation: Operation,
}

/// An open file or directory is named by the number of its inode.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Operation {
    /// May create a file or a directory, or empty a file.
    Create(PathBuf),
    Write {
        inode: u64,
        at: u64,
        bytes: Vec<u8>,
    },
    SetLen {
        inode: u64,
        len: u64,
    },
    SetModified(u64),
    Sync(u64),
    Rename(PathBuf, PathBuf),
    Exchange(PathBuf, PathBuf),
    Link(PathBuf, PathBuf),
    Remove(PathBuf),
    /// A frame leaves on the cluster bus.
    Send(Vec<u8>),
}

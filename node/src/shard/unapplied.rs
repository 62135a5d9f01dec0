//! Remembers a write of the master that this replica lacks. `engine/unapplied.rs` says what follows from it.

use std::path::PathBuf;
use std::time::SystemTime;

use super::Replication;

/// Whether the data, or the files, lack a write of a master.
#[derive(Debug, Default)]
pub(crate) struct Unapplied {
    /// Present while the data lacks a write: the first such command, and its error.
    pub(crate) reason: Option<String>,
    pub(crate) file: Record,
    /// The name of that file. It is fixed at the start, as are the files that a start loads.
    pub(crate) path: PathBuf,
}

/// The state of the file with the reason.
#[derive(Debug, Default, PartialEq)]
pub(crate) enum Record {
    #[default]
    Absent,
    /// It could not be written yet.
    Due,
    Written,
    /// A dump has replaced the data. The RDB file had this identity then.
    Obsolete(Option<(u64, SystemTime)>),
}

impl Replication {
    /// Returns the first write of the master that the data of this replica lacks, with its error.
    pub(crate) fn unapplied_write(&self) -> Option<&str> {
        self.unapplied.reason.as_deref()
    }

    /// Returns the error for a request that would promote this replica or copy its data, if the data
    /// lacks a write.
    pub(crate) fn incomplete_error(&self) -> Option<String> {
        let Unapplied { reason, path, .. } = &self.unapplied;
        Some(format!(
            "This replica lacks a write of its master ({}). Restart it to copy the master again. To accept the \
             loss, remove {} before that start",
            reason.as_ref()?,
            path.display()
        ))
    }
}

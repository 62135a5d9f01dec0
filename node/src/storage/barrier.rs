//! Tells when the data of some moment is in the files that a start would load, and brings it there.
//!
//! A barrier covers both kinds of files, because an operator can change the kind while it is awaited.

use std::time::Duration;

use super::appending::AofBarrier;
use crate::config::key;
use crate::engine::{Control, Server};
use crate::persistence::Waiter;

/// The data of some moment.
#[derive(Debug)]
pub(crate) struct Barrier {
    aof: AofBarrier,
    /// The number of the first save that has this data.
    save: u64,
}

/// The files from which a start would load the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataFiles {
    Aof,
    Snapshot,
    None,
}

impl DataFiles {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Aof => "aof",
            Self::Snapshot => "snapshot",
            Self::None => "none",
        }
    }
}

impl Control {
    pub(crate) fn data_files(&self) -> DataFiles {
        match () {
            () if self.aof.is_on() => DataFiles::Aof,
            () if self.has_snapshots() => DataFiles::Snapshot,
            () => DataFiles::None,
        }
    }
}

impl Server<'_> {
    /// Returns the barrier behind all changes until now.
    pub(crate) fn barrier(&mut self) -> Barrier {
        Barrier { aof: self.aof_barrier(), save: self.control.saves.next_number() }
    }

    /// Adds the writes until now to what the append-only file needs. No further snapshot is needed.
    pub(crate) fn extend_barrier(&mut self, barrier: &mut Barrier) {
        barrier.aof = self.aof_barrier();
    }

    /// Returns whether the data of a barrier is durable, and begins the fsync or the save that it needs.
    /// The error says why the files can't be written. A later call tries again.
    pub(crate) fn reach_barrier(&mut self, barrier: &mut Barrier, waiter: Waiter) -> Result<bool, String> {
        let stall = Duration::from_secs(self.control.config.int(key::REPL_TIMEOUT).unsigned_abs());
        match self.control.data_files() {
            DataFiles::Aof => self
                .reach_aof_barrier(&barrier.aof, stall)
                .map_err(|why| format!("The append-only file can't be written: {why}")),
            DataFiles::Snapshot => self
                .reach_save(barrier.save, waiter, stall)
                .map_err(|why| format!("The snapshot can't be saved: {why}")),
            DataFiles::None => Ok(true),
        }
    }
}

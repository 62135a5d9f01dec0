//! Reads, writes and replaces the files that hold the data set. Threads do this, so that clients
//! never wait for a disk.
//!
//! `aof`, `reading`, `writing` and `locks` handle the files. The other modules connect them with
//! the engine: `saving` and `dump` write snapshots, `appending` appends the writes, and `loading`,
//! `rdb_load` and `reload` load the data set. `keeping` protects the files whose data is not in use.

pub mod aof;
mod appending;
mod barrier;
pub(crate) mod dump;
mod journal;
mod keeping;
mod leftovers;
mod loading;
mod locks;
pub(crate) mod rdb_load;
mod reading;
mod reload;
pub(crate) mod saving;
mod scheduling;
mod sealing;
pub(crate) mod version;
mod writing;

pub(crate) use appending::Aof;
pub(crate) use appending::{
    Requests, RewriteOutcome, convert_files, load_aof, load_aof_parts, write_gathered,
};
pub(crate) use barrier::{Barrier, DataFiles, Waiter};
pub(crate) use dump::RawStep;
pub use dump::{Dump, DumpStep};
pub(crate) use journal::{Journals, load_found_journals, load_journals};
pub use loading::Loading;
pub(crate) use loading::load_rdb;
pub(crate) use loading::{LOADING, load_at_start};
pub(crate) use locks::{InUse, NameLocks};
pub(crate) use rdb_load::StreamPosition;
pub use rdb_load::{LoadRules, LoadStep, Loaded, RdbLoad};
pub(crate) use reading::FileReader;
pub(crate) use reload::ReloadRules;
pub(crate) use saving::Saves;
pub(crate) use sealing::Sealing;
pub(crate) use writing::{FileWriter, Replacement, WriteError};

use crate::data::{Garbage, ValueRef};
use crate::memory;

/// Returns short requests that create a key which does not exist yet. [`aof::AofReader`] splits them.
/// `expiry` is a Unix time in milliseconds.
pub fn requests_for_key(key: &[u8], value: ValueRef<'_>, expiry: Option<i64>) -> Vec<u8> {
    let mut requests = Requests::in_database(0);
    requests.key(0, key, value, expiry);
    requests.take()
}

/// Reports to the main thread how much memory another thread has allocated and freed.
#[derive(Debug)]
pub(crate) struct Account<'g> {
    garbage: &'g Garbage,
    reported: isize,
}

impl<'g> Account<'g> {
    /// Begins to count the memory of the calling thread.
    pub(crate) fn new(garbage: &'g Garbage) -> Self {
        Self { garbage, reported: memory::balance() }
    }

    /// Reports the change since the last call.
    pub(crate) fn report(&mut self) {
        let now = memory::balance();
        self.garbage.report(now - std::mem::replace(&mut self.reported, now));
    }
}

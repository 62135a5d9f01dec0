//! The files that hold the data set, and what a server knows of them. Threads read, write and replace them,
//! so that clients never wait for a disk.
//!
//! `aof`, `reading`, `writing` and `locks` handle the files, and `dump` encodes the keys. `appending`,
//! `saving`, `journal`, `keeping` and `loading` have the state that the engine holds. Nothing here knows the
//! engine: `storage` decides when a file is written or loaded.

pub mod aof;
pub(crate) mod appending;
pub(crate) mod dump;
pub(crate) mod journal;
pub(crate) mod keeping;
pub(crate) mod loading;
mod locks;
mod reading;
pub(crate) mod saving;
pub(crate) mod scheduling;
mod sealing;
pub(crate) mod version;
mod writing;

use crate::data::{Garbage, ValueRef};
use crate::memory;

pub(crate) use appending::{Aof, Requests};
pub(crate) use dump::RawStep;
pub use dump::{Dump, DumpStep};
pub(crate) use journal::Journals;
pub(crate) use loading::{Loaded, Loading, StreamPosition};
pub(crate) use locks::{InUse, NameLocks};
pub(crate) use reading::FileReader;
pub(crate) use saving::{Saves, Waiter};
pub(crate) use sealing::Sealing;
pub(crate) use writing::{FileWriter, Replacement, WriteError};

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

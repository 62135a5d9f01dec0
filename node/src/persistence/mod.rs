//! Reads, writes and replaces the files that hold the data set. Threads do this, so that clients
//! never wait for a disk. Nothing here needs the engine.

pub mod aof;
mod locks;
mod reading;
pub(crate) mod version;
mod writing;

pub(crate) use locks::{InUse, NameLocks};
pub use reading::FileReader;
pub use writing::{FileWriter, Replacement, WriteError};

use crate::data::Garbage;
use crate::memory;

/// Reports to the main thread how much memory another thread has allocated and freed.
#[derive(Debug)]
pub struct Account<'g> {
    garbage: &'g Garbage,
    reported: isize,
}

impl<'g> Account<'g> {
    /// Begins to count the memory of the calling thread.
    pub fn new(garbage: &'g Garbage) -> Self {
        Self { garbage, reported: memory::balance() }
    }

    /// Reports the change since the last call.
    pub fn report(&mut self) {
        let now = memory::balance();
        self.garbage.report(now - std::mem::replace(&mut self.reported, now));
    }
}

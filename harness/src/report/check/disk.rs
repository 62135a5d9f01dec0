//! What a search keeps on the disk.

use std::path::PathBuf;

use slotproof_model::check::explore::Storage;

use super::limits::Limits;
use super::memory;

/// What a search keeps on the disk. By default it keeps nothing there.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct OnDisk {
    /// Whether states go to the disk at [`Limits::memory`], so that the search can go on.
    pub states: bool,
    /// The folder into which a checkpoint is written after each level.
    pub checkpoint: Option<PathBuf>,
    /// Whether the search goes on from the checkpoint in that folder.
    pub resume: bool,
}

impl OnDisk {
    /// Returns the settings of the explorer, and the limits that are left to be watched.
    pub(super) fn divide(&self, limits: &Limits) -> (Storage, Limits) {
        let (mut storage, mut limits) = (Storage::default(), limits.clone());
        (storage.checkpoint, storage.resume) = (self.checkpoint.clone(), self.resume);
        let resident: fn() -> u64 = || memory("VmRSS:");
        storage.memory = limits.memory.take_if(|_| self.states).map(|most| (most, resident));
        (storage, limits)
    }
}

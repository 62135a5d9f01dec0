//! The options of `slotproof check` that say what a search keeps on the disk.

use std::path::PathBuf;

use clap::Args;
use slotproof::report::check::OnDisk;
use slotproof_model::check::scenario::ScenarioError;

#[derive(Args, Debug)]
pub(super) struct DiskOptions {
    /// Stop at --max-memory, and move no states to the disk.
    #[arg(long, requires = "max_memory")]
    no_disk: bool,
    /// Write a checkpoint into this directory after each level of the search, and when it is stopped.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["all", "list", "compare", "sweep"])]
    checkpoint: Option<PathBuf>,
    /// Go on from the checkpoint that --checkpoint names.
    #[arg(long, requires = "checkpoint")]
    resume: bool,
}

impl DiskOptions {
    pub(super) fn on_disk(&self) -> OnDisk {
        let mut disk = OnDisk::default();
        (disk.states, disk.checkpoint, disk.resume) = (!self.no_disk, self.checkpoint.clone(), self.resume);
        disk
    }

    /// Refuses a checkpoint for several worlds.
    pub(super) fn fit(&self, scenarios: usize) -> Result<(), ScenarioError> {
        if self.checkpoint.is_some() && scenarios != 1 {
            return Err(ScenarioError("--checkpoint is for one world: name exactly one".into()));
        }
        Ok(())
    }
}

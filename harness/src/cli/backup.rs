//! The arguments of `slotproof cluster backup` and `restore`.

use std::path::PathBuf;

use clap::Args;
use slotproof::admin::Result;
use slotproof::admin::backup::{RestoreOptions, backup, restore};
use slotproof::admin::client::Access;
use slotproof::admin::manager::Console;

use super::changes::{SlotList, slot_ranges};
use super::entry::NoQuestion;

#[derive(Args, Debug)]
pub(super) struct Backup {
    /// A node of the cluster: host:port, or a URL such as rediss://user:password@host:port.
    #[arg(value_name = "HOST:PORT")]
    entry: String,
    /// Directory of the backup. For a restore it may also have copies of data directories, dumps or
    /// append-only files, or be one such file.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    _yes: NoQuestion,
}

#[derive(Args, Debug)]
pub(super) struct Restore {
    #[command(flatten)]
    backup: Backup,
    /// Leave out the keys that a file has of another master's slots, even if no other file has them.
    #[arg(long)]
    skip_misplaced: bool,
    /// Restore such keys if no other file has them. A key that a client has deleted after its move comes back.
    #[arg(long, conflicts_with = "skip_misplaced")]
    take_misplaced: bool,
    /// Restore streams without their idempotent producers. An XADD with IDMP that a client repeats after the
    /// restore then adds its entry again.
    #[arg(long)]
    skip_producers: bool,
    /// Restore only these slots, such as those of a lost shard: 0-5460. The other slots go on serving.
    #[arg(long, value_name = "RANGES", value_parser = slot_ranges)]
    ranges: Option<SlotList>,
    /// Let the keys stay that the restored slots have, and add only the missing ones. A key that a client
    /// has deleted since the backup comes back.
    #[arg(long)]
    keep_existing: bool,
    /// Restore only the append-only files in the directory (yes), or only its dumps (no). By default a
    /// server's append-only files count, unless its dump is known to be newer.
    #[arg(long, value_name = "yes|no", value_parser = ["yes", "no"])]
    appendonly: Option<String>,
}

impl Backup {
    pub(super) fn run(&self, console: &mut dyn Console, access: &Access) -> Result<()> {
        backup(console, &self.entry, access, &self.directory)
    }
}

impl Restore {
    pub(super) fn run(&self, console: &mut dyn Console, access: &Access) -> Result<()> {
        let mut options = RestoreOptions::default();
        options.skip_misplaced = self.skip_misplaced;
        options.take_misplaced = self.take_misplaced;
        options.skip_producers = self.skip_producers;
        options.slots = self.ranges.clone().map(|list| list.0);
        options.keep_existing = self.keep_existing;
        options.appendonly = self.appendonly.as_ref().map(|word| word == "yes");
        restore(console, &self.backup.entry, access, &self.backup.directory, &options)
    }
}

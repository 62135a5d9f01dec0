//! The data files in a world with streams, and a new node at the address of a dead one. A replay can force
//! these steps only with [data lines](super::data).

use std::path::{Path, PathBuf};
use std::{fs, io};

use slotproof_model::check::scenario::{DataFiles, Scenario};
use slotproof_model::check::world::{DataDeed, StreamProgress};

use super::player::Player;
use super::stage::Stage;
use super::{Trouble, time};

/// Returns the files in which the nodes of a world keep their data.
pub(super) fn data_files(scenario: &Scenario) -> DataFiles {
    scenario.streams.as_ref().map_or(DataFiles::AppendOnly, |streams| streams.files)
}

impl Stage<'_> {
    /// Makes the data of a node durable, if its world knows data that is not. A power failure brings
    /// back the copy of the append-only files that is taken here.
    pub(super) fn save_data(&self, node: usize) -> Result<(), Trouble> {
        let scenario = self.world.scenario();
        match data_files(scenario) {
            DataFiles::Snapshot =>
            // A node refuses while it still writes the dump for a replica.
            {
                time::wait("the node saves its data", || Ok(self.text(node, &["SAVE"]).is_ok()))
            }
            DataFiles::AppendOnly if scenario.streams.is_some() => {
                let [written, durable] = self.append_only_files(node);
                Ok(copy_directory(&written, &durable)?)
            }
            _ => Ok(()),
        }
    }

    /// Takes from a node that has ended what its next start must not find.
    pub(super) fn lose_data(&self, node: usize, power: bool) -> io::Result<()> {
        let [written, durable] = self.append_only_files(node);
        if data_files(self.world.scenario()) == DataFiles::None {
            // A replica has stored the dump of its master.
            absent(fs::remove_file(self.cluster.nodes[node].dir.join("dump.rdb")))?;
        }
        if power && durable.exists() { copy_directory(&durable, &written) } else { Ok(()) }
    }

    fn append_only_files(&self, node: usize) -> [PathBuf; 2] {
        ["appendonlydir", "durable"].map(|name| self.cluster.nodes[node].dir.join(name))
    }
}

impl Player<'_> {
    /// Makes a step happen that has no deed of its own.
    pub(super) fn act_on_data(&mut self, n: usize) -> Result<(), Trouble> {
        let world = self.stage.world;
        match world.data_deed(&self.steps[n]) {
            // A real replica drops its data and loads the dump at once.
            Some(DataDeed::Reads { node }) => {
                let [before, after] = [n, n + 1].map(|at| world.stream_progress(self.states[at], node));
                if after != Some(StreamProgress::Behind) && before != Some(StreamProgress::Loads) {
                    self.copies(n, node)?;
                }
            }
            Some(DataDeed::Saves { node }) => self.stage.save_data(node)?,
            Some(DataDeed::TakesAddress { node }) => {
                let old = &mut self.stage.cluster.nodes[node];
                fs::remove_dir_all(&old.dir)?;
                fs::create_dir(&old.dir)?;
                old.restart()?;
            }
            Some(DataDeed::HearsNewNode { node, peer }) => self.hears_wrong_name(node, peer)?,
            Some(DataDeed::CopiesNewNode { node, peer }) => self.stage.sync(node, peer)?,
            _ => {}
        }
        Ok(())
    }
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    absent(fs::remove_dir_all(to))?;
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Accepts that a file which was to be removed is not there.
fn absent(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|e| if e.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(e) })
}

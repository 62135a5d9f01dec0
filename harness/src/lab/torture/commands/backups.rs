//! Reads the keys of a backup. A server loads each file, so no reader of the tool is trusted.

use std::path::Path;
use std::{fs, io};

use super::keys::{Key, Keys};
use super::starts::wait;
use crate::lab::cluster::{Cluster, Program};
use crate::lab::torture::changes::Harm;

/// The folder of a backup, within the directory of a run.
pub(super) const FOLDER: &str = "backup";
const MAX_FILES: usize = 32;

/// Returns the keys that no `*.rdb` in `folder` has as they were when the program began, or later.
pub(super) fn unsaved(folder: &Path, server: &Program, keys: &Keys) -> io::Result<Vec<(Key, Harm)>> {
    // A program that has removed the folder has saved nothing.
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let dumps = paths.filter(|path| path.is_file() && path.extension().is_some_and(|it| it == "rdb"));
    let mut readers = Cluster::new(&["--cluster-enabled", "no"], false)?;
    let mut loaded = Vec::new();
    for (position, dump) in dumps.take(MAX_FILES).enumerate() {
        readers.add_stopped(server)?;
        let reader = &mut readers.nodes[position];
        fs::copy(dump, reader.dir.join("dump.rdb"))?;
        // A server ends at a damaged file, which then counts as empty.
        if reader.restart().is_ok() && wait("a dump", || reader.ask("DBSIZE").map(|_| true)).is_ok() {
            loaded.push(reader.connect()?);
        }
    }
    keys.read_copies(&mut loaded)
}

//! The name of the copy that the append-only file has ([`slotproof_model::views`]). It stands in a file beside
//! the manifest, so that it goes with the directory.

use std::io;
use std::path::PathBuf;

use super::{Control, Fsync, Server};
use crate::config::key;
use crate::disk::{self, File};
use crate::persistence::aof::Directory;

fn path_in(directory: &Directory) -> PathBuf {
    directory.path_of(&[&directory.file[..], b".copy"].concat())
}

/// Removes the name, because the files that had it are gone, or get no further writes.
pub(super) fn forget_name(directory: &Directory) -> io::Result<()> {
    let path = path_in(directory);
    if path.exists() { disk::remove_file(&path).and_then(|()| disk::sync_directory(&path)) } else { Ok(()) }
}

impl Control {
    /// Whether the append-only file has had a name, and was not turned off since.
    pub(crate) fn has_named_aof(&self) -> bool {
        let (directory, file) =
            (self.config.bytes(key::APPENDDIRNAME), self.config.bytes(key::APPENDFILENAME));
        path_in(&Directory::new(directory, file)).exists()
    }
}

impl Server<'_> {
    /// Stores a new name durably.
    pub(crate) fn name_aof(&mut self, copy: u64) -> io::Result<()> {
        let directory = self.control.aof.directory(&self.control.config);
        disk::replace_file(&path_in(&directory), format!("{copy:x}\n").as_bytes())
    }

    /// Makes the loaded files durable, because the process before may have ended without an fsync. Returns
    /// their name.
    pub(crate) fn loaded_name(&mut self) -> Option<u64> {
        let aof = &self.control.aof;
        let directory = aof.directory.as_ref().filter(|_| aof.is_on())?;
        let text = std::fs::read_to_string(path_in(directory)).ok()?;
        for part in aof.manifest.parts() {
            File::open(&directory.path_of(&part.name)).and_then(|file| file.sync_all()).ok()?;
        }
        u64::from_str_radix(text.trim_end(), 16).ok()
    }

    /// Whether each write has its fsync before it counts as written.
    pub(crate) fn syncs_each_write(&self) -> bool {
        self.control.aof.fsync == Fsync::Always && !self.control.config.yes(key::NO_APPENDFSYNC_ON_REWRITE)
    }

    /// Makes all writes durable, and returns whether a start would load them.
    pub(crate) fn make_aof_durable(&mut self) -> bool {
        self.finish_writing();
        let aof = &self.control.aof;
        aof.target.as_ref().is_some_and(|target| target.file.sync(target.len).is_ok())
            && aof.facts().is_whole()
    }

    /// Switches the append-only file on, because a linearizable shard needs it. The log says why if that fails.
    pub(crate) fn require_aof(&mut self) -> bool {
        let is_on = self.control.aof.is_on() || self.begin_aof(self.is_within_request());
        if is_on {
            self.control.config.put(key::APPENDONLY, b"yes");
        }
        is_on
    }
}

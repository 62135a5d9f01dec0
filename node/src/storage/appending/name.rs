//! The name of the copy that the data files have ([`slotproof_model::views`]). It stands in a file beside
//! the manifest, so that it goes with the directory. A snapshot has one only from a shutdown to the next start.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use slotproof_model::shard::durability::Fsync;

use crate::config::key;
use crate::disk::{self, File};
use crate::engine::{Control, Server};
use crate::persistence::aof::Directory;
use crate::persistence::appending::Naming;

fn path_in(directory: &Directory) -> PathBuf {
    directory.path_of(&[&directory.file[..], b".copy"].concat())
}

/// The name stands here from before a start cuts the end of the file off until the views have heard of that.
/// So a crash in between does not make the file look whole, and a full disk does not prevent the note.
fn path_of_cut(directory: &Directory) -> PathBuf {
    directory.path_of(&[&directory.file[..], b".copy-cut"].concat())
}

fn move_name(from: &Path, to: &Path) -> io::Result<()> {
    if from.exists() { disk::rename(from, to).and_then(|()| disk::sync_directory(to)) } else { Ok(()) }
}

fn remove(path: &Path) -> io::Result<()> {
    if path.exists() { disk::remove_file(path).and_then(|()| disk::sync_directory(path)) } else { Ok(()) }
}

/// Removes the name, because the files that had it are gone, or get no further writes.
pub(super) fn forget_name(directory: &Directory) -> io::Result<()> {
    remove(&path_in(directory)).and_then(|()| remove(&path_of_cut(directory)))
}

fn parse(name: &str) -> Option<u64> {
    u64::from_str_radix(name.trim_end(), 16).ok()
}

impl Control {
    /// Notes durably that the end of the file is about to be cut off.
    pub(super) fn note_cut(&self) -> io::Result<()> {
        self.aof.directory.iter().try_for_each(|it| move_name(&path_in(it), &path_of_cut(it)))
    }

    /// Removes what only the start needed. Files that will lack the next write lose the name.
    pub(crate) fn forget_loaded_copy(&self) -> io::Result<()> {
        self.aof.directory.iter().try_for_each(|it| move_name(&path_of_cut(it), &path_in(it)))?;
        let (directory, file) =
            (self.config.bytes(key::APPENDDIRNAME), self.config.bytes(key::APPENDFILENAME));
        let path = path_in(&Directory::new(directory, file));
        let has_my_name = |text: String| parse(&text) == Some(self.aof.naming.loaded);
        if !self.aof.is_on() && std::fs::read_to_string(&path).is_ok_and(has_my_name) {
            remove(&path)?;
        }
        remove(&self.path_beside_snapshot())
    }

    fn path_beside_snapshot(&self) -> PathBuf {
        self.snapshot_path().with_added_extension("copy")
    }

    /// Returns the size and the time of the snapshot, which tell it from another one.
    fn stamp_of_snapshot(&self) -> io::Result<String> {
        self.snapshot_path().metadata().map(|it| format!("{} {}", it.len(), it.mtime()))
    }

    fn name_of_snapshot(&self) -> Option<u64> {
        let text = std::fs::read_to_string(self.path_beside_snapshot()).ok()?;
        let (name, stamp) = text.trim_end().split_once(' ')?;
        parse(name).filter(|_| self.stamp_of_snapshot().is_ok_and(|it| it == stamp))
    }

    /// Makes the loaded files durable, because the process before may have ended without an fsync. Returns
    /// their name, and whether they were cut.
    fn name_of_aof(&self) -> Option<(u64, bool)> {
        let directory = self.aof.directory.as_ref()?;
        let is_cut = path_of_cut(directory).exists();
        let text = std::fs::read_to_string(if is_cut { path_of_cut(directory) } else { path_in(directory) });
        let name = parse(&text.ok()?)?;
        for part in self.aof.manifest.parts() {
            File::open(&directory.path_of(&part.name)).and_then(|file| file.sync_all()).ok()?;
        }
        Some((name, is_cut))
    }
}

impl Server<'_> {
    /// Reads the name of the loaded files, before a conversion replaces them.
    pub(crate) fn note_loaded_copy(&mut self) {
        // Whatever follows the last mark, this copy has confirmed none of it.
        let reach = self.own_data(false).loaded.or(self.control.aof.naming.reach);
        let control = &mut *self.control;
        let (loaded, is_cut) = match control.aof.is_on() {
            true => control.name_of_aof().unwrap_or_default(),
            false => (control.name_of_snapshot().unwrap_or(0), false),
        };
        let filed = if control.aof.is_on() { loaded } else { 0 };
        control.aof.naming = Naming { loaded, reach, is_cut, filed, saved_at_end: None };
    }

    /// Whether the append-only file has all data, and lacks this name.
    pub(crate) fn aof_lacks_name(&self, copy: u64) -> bool {
        let log = self.control.aof.facts();
        log.is_whole() && log.before_dump.is_none() && self.control.aof.naming.filed != copy
    }

    /// Stores a name durably, if the append-only file is on. That file first gets all writes, because the copy
    /// may have confirmed them from memory.
    pub(crate) fn name_aof(&mut self, copy: u64) -> io::Result<()> {
        if !self.control.aof.is_on() {
            return Ok(());
        }
        if !self.make_aof_durable() || self.control.aof.unwritten() > 0 {
            return Err(io::Error::other("it lacks writes"));
        }
        let directory = self.control.aof.directory(&self.control.config);
        disk::replace_file(&path_in(&directory), format!("{copy:x}\n").as_bytes())?;
        self.control.aof.naming.filed = copy;
        Ok(())
    }

    /// Returns whether the next start will find all data of this ending server under the name of its copy.
    pub(crate) fn leave_named_files(&mut self, copy: u64) -> bool {
        // That start may load either file.
        let control = &*self.control;
        let name = |stamp| {
            disk::replace_file(&control.path_beside_snapshot(), format!("{copy:x} {stamp}\n").as_bytes())
        };
        let has_snapshot = control.aof.naming.saved_at_end == Some(self.data.changes())
            && control.stamp_of_snapshot().and_then(name).is_ok();
        match self.control.aof.is_on() {
            true => self.make_aof_durable() && (!self.aof_lacks_name(copy) || self.name_aof(copy).is_ok()),
            false => has_snapshot,
        }
    }

    /// Whether each write has its fsync before it counts as written.
    pub(crate) fn syncs_each_write(&self) -> bool {
        self.control.aof.fsync == Fsync::Always && !self.control.config.yes(key::NO_APPENDFSYNC_ON_REWRITE)
    }

    /// Whether that would be so if this node were a master.
    pub(crate) fn syncs_as_master(&self) -> bool {
        let config = &self.control.config;
        !matches!(config.bytes(key::APPENDFSYNC), b"everysec" | b"no")
            && !config.yes(key::NO_APPENDFSYNC_ON_REWRITE)
    }

    /// Makes all writes durable, and returns whether a start would load them.
    pub(crate) fn make_aof_durable(&mut self) -> bool {
        self.finish_writing();
        let aof = &mut self.control.aof;
        let Some(target) = aof.target.as_mut().filter(|it| it.file.sync(it.len).is_ok()) else {
            return false;
        };
        (target.synced, aof.reached.durable) = (target.len, aof.reached.written);
        aof.facts().is_whole()
    }
}

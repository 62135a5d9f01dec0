//! The directory of the append-only file. Its files are written so that they can be loaded after a
//! crash at any moment.

use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use super::{BadManifest, Manifest};
use crate::disk::{self, File};
use crate::persistence::{InUse, NameLocks};

/// The directory with the files.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    /// `appendfilename`: the names of all files begin with it.
    pub file: Vec<u8>,
}

/// Returns the text of a system error, without its number.
pub(crate) fn reason(e: &io::Error) -> String {
    let text = e.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

/// The path of a file in a directory.
fn within(directory: &Path, name: &[u8]) -> PathBuf {
    directory.join(OsStr::from_bytes(name))
}

impl Directory {
    /// Names the directory `name` in the working directory. Later changes of the working directory
    /// do not affect it.
    pub(crate) fn new(name: &[u8], file: &[u8]) -> Self {
        let path = Path::new(OsStr::from_bytes(name));
        Self { path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()), file: file.to_vec() }
    }

    /// The path of one of the files.
    pub(crate) fn path_of(&self, name: &[u8]) -> PathBuf {
        within(&self.path, name)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the file that is loaded first.
    pub(crate) fn first_file(&self, manifest: &Manifest) -> Option<PathBuf> {
        manifest.parts().next().map(|part| self.path_of(&part.name))
    }

    /// Returns all regular files in the directory.
    pub(crate) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let paths = fs::read_dir(&self.path)?.map(|entry| entry.map(|it| it.path()));
        paths.filter(|path| path.as_ref().map_or(true, |it| it.is_file())).collect()
    }

    /// Returns the files that are named like a base or an incremental file, and are not in the manifest.
    pub(crate) fn unlisted(&self, manifest: &Manifest) -> io::Result<Vec<PathBuf>> {
        let mut files = self.files()?;
        files.retain(|path| {
            let name = path.file_name().unwrap_or_default().as_bytes();
            name.strip_prefix(&self.file[..]).is_some_and(|rest| rest.starts_with(b"."))
                && [b".base.rdb", b".base.aof", b".incr.aof"].iter().any(|end| name.ends_with(*end))
                && !manifest.parts().chain(&manifest.history).any(|part| part.name == name)
        });
        Ok(files)
    }

    /// The path of a file beside the directory: older versions of Redis have their single file
    /// there, and a rewrite writes its temporary file there.
    pub(crate) fn beside(&self, name: &[u8]) -> PathBuf {
        self.path.with_file_name(OsStr::from_bytes(name))
    }

    /// Creates the directory if it is missing.
    pub(crate) fn create(&self) -> Result<(), String> {
        let created = match disk::create_dir(&self.path) {
            // Otherwise the directory could be lost in a power failure.
            Ok(()) => self.path.parent().map_or(Ok(()), disk::sync_names),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => match self.path.is_dir() {
                true => Ok(()),
                false => Err(io::Error::from(io::ErrorKind::NotADirectory)),
            },
            created => created,
        };
        created.map_err(|e| {
            format!("Can't open or create append-only dir {}: {}", self.path.display(), reason(&e))
        })
    }

    /// Reads the manifest, which is empty if there is no file. The error consists of lines for the
    /// log.
    pub(crate) fn read_manifest(&self) -> Result<Manifest, Vec<String>> {
        let path = self.path_of(&[&self.file, &b".manifest"[..]].concat());
        match fs::read(&path) {
            Ok(content) => Manifest::parse(&content).map_err(|BadManifest { line, why }| {
                let mut lines = vec!["*** FATAL AOF MANIFEST FILE ERROR ***".to_owned()];
                if let Some((number, text)) = line {
                    lines.push(format!("Reading the manifest file, at line {number}"));
                    lines.push(format!(">>> '{text}'"));
                }
                lines.push(why.to_owned());
                lines
            }),
            // If the directory cannot be used at all, the first write to it reports that.
            Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(Manifest::default())
            }
            Err(e) => Err(vec![format!(
                "Fatal error: can't open the AOF manifest file {} for reading: {}",
                path.display(),
                reason(&e)
            )]),
        }
    }

    /// Replaces the manifest durably. After an error a start may find the old one or the new one.
    pub(crate) fn save(&self, manifest: &Manifest) -> Result<(), String> {
        self.replace(manifest).and_then(|()| self.keep())
    }

    /// Replaces the manifest. A power failure may undo that until [`Self::keep`] has succeeded. After an
    /// error the old one stays.
    pub(crate) fn replace(&self, manifest: &Manifest) -> Result<(), String> {
        let name = [&self.file, &b".manifest"[..]].concat();
        let temporary = self.path_of(&[b"temp-", &name[..]].concat());
        let content = manifest.render();
        // A new part replaces no file of its name, so it gets the mode of the manifest.
        let before = self.read_manifest().unwrap_or_default();
        for part in manifest.parts().filter(|part| before.parts().all(|old| old.name != part.name)) {
            disk::keep_mode(&self.path_of(&part.name), &self.path_of(&name));
        }
        let written = File::create(&temporary).and_then(|mut file| {
            file.write_all(&content)?;
            file.sync_all()?;
            disk::rename(&temporary, &self.path_of(&name))
        });
        written.map_err(|e| {
            let _ = disk::remove_file(&temporary);
            format!("Error trying to write the AOF manifest file {}: {}", name.escape_ascii(), reason(&e))
        })
    }

    /// Makes the manifest durable that is there already. This needs no free space. The process before
    /// may have ended between replacing it and its last fsync.
    pub(crate) fn keep(&self) -> Result<(), String> {
        self.sync()
            .map_err(|e| format!("Fail to fsync AOF directory {}: {}", self.path.display(), reason(&e)))
    }

    /// Creates the directory if it is missing, and keeps other servers out of it.
    pub(crate) fn lock(&self, locks: &mut NameLocks) -> Result<(), String> {
        self.create()?;
        // All servers lock this name, whatever their files are called.
        let name = self.path_of(b"manifest");
        locks.keep_only(&[&name]);
        locks.lock(&name).map_err(|InUse| {
            format!(
                "Another server uses the append-only directory {}. Give each server its own dir or appenddirname",
                self.path.display()
            )
        })
    }

    /// Whether another server writes these files.
    pub(crate) fn is_in_use(&self, locks: &NameLocks) -> bool {
        locks.is_in_use(&self.path_of(b"manifest"))
    }

    /// Makes the names of the files in the directory durable.
    fn sync(&self) -> io::Result<()> {
        disk::sync_names(&self.path)
    }

    /// Opens a file for requests. With `is_new`, an existing file is emptied.
    pub(crate) fn open(&self, name: &[u8], is_new: bool) -> Result<AppendedFile, String> {
        let path = self.path_of(name);
        let opened = File::open_with(&path, OpenOptions::new().write(true).create(true).truncate(is_new));
        let synced = opened.and_then(|file| {
            // The last process may have ended before its last fsync. Or the file was just emptied, and
            // its old content must not come back.
            file.sync_all()?;
            if is_new {
                // Otherwise a manifest that names the file could reach the disk before that name.
                self.sync()?;
                // The fsync after the creation of the directory may have failed.
                disk::sync_directory(&self.path)?;
            }
            AppendedFile::new(file, path)
        });
        synced.map_err(|e| format!("Can't open the append-only file {}: {}", name.escape_ascii(), reason(&e)))
    }

    /// Takes over the single file of an older version of Redis, if there is one and nothing newer.
    /// After a crash in between, the next start completes the work. Returns whether there was such
    /// a file.
    pub(crate) fn upgrade(&self, manifest: &mut Manifest) -> Result<bool, String> {
        let (old, new) = (self.beside(&self.file), self.path_of(&self.file));
        let is_interrupted = manifest.incremental.is_empty()
            && manifest.base.as_ref().is_some_and(|base| base.name == self.file)
            && !new.exists();
        if !old.is_file() || !(manifest.is_empty() || is_interrupted) {
            return Ok(false);
        }
        self.create()?;
        manifest.upgrade(&self.file);
        self.save(manifest)?;
        let moved = disk::rename(&old, &new).and_then(|()| self.sync());
        moved.map_err(|e| {
            let (file, dir) = (self.file.escape_ascii(), self.path.display());
            format!("Error trying to move the old AOF file {file} into dir {dir}: {}", reason(&e))
        })?;
        Ok(true)
    }
}

/// A file that several threads append groups of requests to, each group at its own offset.
///
/// The threads write one after the other, and then call fsync at the same time. So the file never
/// has a gap: everything before a group has been written when the fsync of the group begins.
#[derive(Debug)]
pub(crate) struct AppendedFile {
    file: File,
    path: PathBuf,
    /// The offset of the next group, or `None` after a failure.
    end: Mutex<Option<u64>>,
    /// Notified when `end` has changed.
    moved: Condvar,
    lacks_writes: AtomicBool,
    durable_len: AtomicU64,
}

impl AppendedFile {
    /// Takes a file that is durable.
    fn new(file: File, path: PathBuf) -> io::Result<Self> {
        let len = file.metadata()?.len();
        let (end, moved) = (Mutex::new(Some(len)), Condvar::new());
        Ok(Self { file, path, end, moved, lacks_writes: AtomicBool::new(false), durable_len: len.into() })
    }

    /// Returns the size of the file, in bytes.
    pub(crate) fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Writes a group when all groups before it are written, and makes it durable if `sync` is set.
    /// If writing fails, no part of the group stays in the file, and the groups after it fail too.
    pub(crate) fn write(&self, at: u64, group: &[u8], sync: bool) -> io::Result<()> {
        let own = sync.then(|| self.open_again());
        let mut end = self.end();
        while end.is_some_and(|end| end != at) {
            end = self.moved.wait(end).unwrap_or_else(PoisonError::into_inner);
        }
        if end.is_none() {
            return Err(io::Error::other("an earlier write has failed"));
        }
        let written = self.file.write_all_at(group, at);
        if written.is_err() {
            // If this fails too, the next attempt overwrites the rest.
            let _ = self.file.set_len(at);
        }
        *end = written.as_ref().ok().map(|()| at + group.len() as u64);
        drop(end);
        self.moved.notify_all();
        written?;
        own.map_or(Ok(()), |own| self.make_durable(own, at + group.len() as u64))
    }

    /// Makes the file durable, at least up to a length in bytes.
    pub(crate) fn sync(&self, length: u64) -> io::Result<()> {
        self.make_durable(self.open_again(), length)
    }

    /// Continues after a failure: the next group is written at this offset. No other thread may be
    /// writing.
    pub(crate) fn go_on_at(&self, at: u64) {
        *self.end() = Some(at);
    }

    /// Whether the disk may lack writes, because an fsync has failed.
    pub(crate) fn lacks_writes(&self) -> bool {
        self.lacks_writes.load(Ordering::Relaxed)
    }

    /// Returns how many bytes from the start are durable. After a failed fsync this grows no more.
    pub(crate) fn durable_len(&self) -> u64 {
        self.durable_len.load(Ordering::Relaxed)
    }

    /// Opens the file for one fsync. The system reports only once for each descriptor that it could
    /// not write some data, and all threads that wait for this data have to know.
    fn open_again(&self) -> Option<File> {
        File::open(&self.path).ok()
    }

    /// Calls fsync for a descriptor of the caller. Somebody may have removed the file, and then there
    /// is none.
    fn make_durable(&self, own: Option<File>, len: u64) -> io::Result<()> {
        let synced = own.as_ref().unwrap_or(&self.file).sync_data();
        if synced.is_err() {
            // The system may have dropped this data.
            self.lacks_writes.store(true, Ordering::Relaxed);
        } else if !self.lacks_writes() {
            self.durable_len.fetch_max(len, Ordering::Relaxed);
        }
        synced
    }

    fn end(&self) -> MutexGuard<'_, Option<u64>> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_failed_fsync_may_lose_writes() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = Directory::new(dir.path().as_os_str().as_bytes(), b"a");
        let (file, path) = (directory.open(b"file", true).expect("a file"), directory.path_of(b"file"));
        file.write(0, b"one", true).expect("written");
        assert!(!file.lacks_writes());
        // fsync fails for this device.
        fs::remove_file(&path).expect("removed");
        symlink("/dev/null", &path).expect("a link");
        file.write(3, b"two", true).expect_err("no fsync");
        assert!(file.lacks_writes());
    }
}

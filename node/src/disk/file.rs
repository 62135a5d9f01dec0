//! An open file that may be changed.

use std::fs::{self, Metadata, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::SystemTime;

use super::{Operation, count_sync, open_private, watched};

/// Wraps [`fs::File`], and has its methods. It never gives the descriptor away.
#[derive(Debug)]
pub(crate) struct File(fs::File);

impl File {
    /// Opens a file or a directory for reading and for fsync.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        fs::File::open(path).map(Self)
    }

    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Self::open_with(path, OpenOptions::new().write(true).create(true).truncate(true))
    }

    /// Opens a file with any options but `append`: each write has a known offset.
    pub(crate) fn open_with(path: &Path, options: &OpenOptions) -> io::Result<Self> {
        watched(&|| Operation::Create(path.into()), || open_private(path, options).map(Self))
    }

    pub(crate) fn write_all_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        watched(&|| Operation::Write { inode: self.inode(), at, bytes: bytes.into() }, || {
            self.0.write_all_at(bytes, at)
        })
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        watched(&|| Operation::SetLen { inode: self.inode(), len }, || self.0.set_len(len))
    }

    pub(crate) fn set_modified(&self, time: SystemTime) -> io::Result<()> {
        watched(&|| Operation::SetModified(self.inode()), || self.0.set_modified(time))
    }

    pub(crate) fn sync_all(&self) -> io::Result<()> {
        watched(&|| Operation::Sync(self.inode()), || self.0.sync_all()).inspect(|()| count_sync())
    }

    pub(crate) fn sync_data(&self) -> io::Result<()> {
        watched(&|| Operation::Sync(self.inode()), || self.0.sync_data()).inspect(|()| count_sync())
    }

    pub(crate) fn metadata(&self) -> io::Result<Metadata> {
        self.0.metadata()
    }

    pub(crate) fn read_exact_at(&self, bytes: &mut [u8], at: u64) -> io::Result<()> {
        self.0.read_exact_at(bytes, at)
    }

    pub(crate) fn lock(&self) -> io::Result<()> {
        self.0.lock()
    }

    pub(crate) fn try_lock(&self) -> Result<(), TryLockError> {
        self.0.try_lock()
    }

    /// Tells the system that it need not keep the part of the file in memory that is on disk.
    pub(crate) fn leave_cache(&self) {
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&self.0, 0, None, rustix::fs::Advice::DontNeed);
    }

    fn inode(&self) -> u64 {
        self.0.metadata().map_or(0, |about| about.ino())
    }
}

impl Read for File {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes)
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let at = || (&self.0).stream_position().unwrap_or(0);
        let describe = || Operation::Write { inode: self.inode(), at: at(), bytes: bytes.into() };
        watched(&describe, || (&self.0).write_all(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

//! Keeps two servers from writing one file.
//!
//! A data file is replaced as a whole and may not exist yet, so its *name* is locked: one byte of its
//! directory, at an offset that is the checksum of the name. Such a lock needs no file and no free
//! space, holds between containers, and ends with its process.
//!
//! Where the system has no such locks, every name counts as free.

use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use crate::rdb::crc64;

/// Another server has locked the name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InUse;

/// The names that this server has locked.
#[derive(Debug, Default)]
pub(crate) struct NameLocks(Vec<(Name, File)>);

/// A name in a directory, whatever path leads there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Name {
    device: u64,
    inode: u64,
    offset: i64,
}

impl Name {
    /// Also returns the open directory. `None` means that it cannot be opened.
    fn of(path: &Path) -> Option<(Self, File)> {
        let parent = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
        // With the dot, only a directory is opened.
        let directory = File::open(parent.join(".")).ok()?;
        let about = directory.metadata().ok()?;
        let offset = i64::try_from(crc64(0, path.file_name()?.as_bytes()) >> 2).ok()?;
        Some((Self { device: about.dev(), inode: about.ino(), offset }, directory))
    }
}

impl NameLocks {
    /// Locks the last part of a path, unless this server has done so already.
    pub(crate) fn lock(&mut self, path: &Path) -> Result<(), InUse> {
        let Some((name, directory)) = Name::of(path) else { return Ok(()) };
        if self.0.iter().any(|(held, _)| *held == name) {
            return Ok(());
        }
        wait_for_turn(&directory);
        // A directory allows only shared locks. So each server locks first, and then looks for others.
        system::share(&directory, name.offset);
        if system::is_shared_by_other(&directory, name.offset) {
            return Err(InUse);
        }
        let _ = directory.unlock();
        self.0.push((name, directory));
        Ok(())
    }

    /// Whether another server has locked the last part of a path.
    pub(crate) fn is_in_use(&self, path: &Path) -> bool {
        Name::of(path).is_some_and(|(name, directory)| {
            self.0.iter().all(|(held, _)| *held != name)
                && system::is_shared_by_other(&directory, name.offset)
        })
    }

    /// Unlocks all names but these.
    pub(crate) fn keep_only(&mut self, paths: &[&Path]) {
        let kept: Vec<Name> = paths.iter().filter_map(|path| Some(Name::of(path)?.0)).collect();
        self.0.retain(|(name, _)| kept.contains(name));
    }
}

/// Lets servers that start at one moment take turns, so that they do not both give up. The wait is
/// short, because any program may lock the whole directory for long.
fn wait_for_turn(directory: &File) {
    const TRIES: usize = 50;
    for _ in 0..TRIES {
        if !matches!(directory.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Locks of open file descriptions. Unlike those of a process, they outlast the closing of another
/// descriptor of the directory. Neither the standard library nor rustix has them.
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
#[allow(unsafe_code)]
mod system {
    use std::fs::File;
    use std::os::fd::AsRawFd;

    use libc::{F_OFD_GETLK, F_OFD_SETLK, F_RDLCK, F_UNLCK, F_WRLCK, SEEK_SET, c_int, c_short, flock};

    pub(super) fn share(directory: &File, offset: i64) {
        call(directory, F_OFD_SETLK, F_RDLCK, offset);
    }

    pub(super) fn is_shared_by_other(directory: &File, offset: i64) -> bool {
        call(directory, F_OFD_GETLK, F_WRLCK, offset).is_some_and(|found| found != F_UNLCK)
    }

    /// Runs a command for the lock of one byte. Returns the type of lock that the system answers.
    fn call(directory: &File, command: c_int, kind: c_int, offset: i64) -> Option<c_int> {
        let (l_type, l_whence) = (kind as c_short, SEEK_SET as c_short);
        let mut lock = flock { l_type, l_whence, l_start: offset, l_len: 1, l_pid: 0 };
        // SAFETY: the descriptor is open, and both commands take a pointer to one `flock`, which they
        // use only during the call.
        let result = unsafe { libc::fcntl(directory.as_raw_fd(), command, &raw mut lock) };
        (result == 0).then_some(lock.l_type.into())
    }
}

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
mod system {
    use std::fs::File;

    pub(super) fn share(_: &File, _: i64) {}

    fn is_shared_by_other(_: &File, _: i64) -> bool {
        false
    }
}

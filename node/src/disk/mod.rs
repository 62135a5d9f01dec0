//! Every operation that changes a data file or a cluster file, or makes it survive a power failure.
//!
//! `clippy.toml` forbids these operations in all other modules. Those may read files.
#![allow(clippy::disallowed_methods)]

mod file;
mod modes;
mod operation;
mod watcher;

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

use rustix::io::Errno;

pub(crate) use file::File;
pub(crate) use modes::{keep_mode, make_private, open_private};
use operation::Operation;
use watcher::watched;
pub(crate) use watcher::{boot_number, note_sent};

/// The warning about the first directory that could not be synced.
static UNSYNCED: OnceLock<String> = OnceLock::new();

static SYNCS: AtomicU64 = AtomicU64::new(0);

fn count_sync() {
    SYNCS.fetch_add(1, Ordering::Relaxed);
}

/// Returns how many fsyncs of files and directories have succeeded in this process.
pub(crate) fn syncs() -> u64 {
    SYNCS.load(Ordering::Relaxed)
}

/// Whether an error means that there is no room for a write.
pub(crate) fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull)
}

/// Makes the directory of a file durable: the names in it survive a power failure.
pub(crate) fn sync_directory(file: &Path) -> io::Result<()> {
    let directory = file.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    sync_names(directory)
}

/// Makes the names in a directory durable. It is no error if the file system has no fsync for
/// directories, because nothing could be saved there otherwise.
pub(crate) fn sync_names(directory: &Path) -> io::Result<()> {
    match File::open(directory)?.sync_all() {
        Err(e) if matches!(Errno::from_io_error(&e), Some(Errno::INVAL | Errno::BADF)) => {
            UNSYNCED.get_or_init(|| {
                format!(
                    "The file system of {} has no fsync for directories: {e}. I go on without it, so a power \
                     failure may lose new files or bring old ones back",
                    std::path::absolute(directory).as_deref().unwrap_or(directory).display()
                )
            });
            Ok(())
        }
        synced => synced,
    }
}

/// Calls `warn` once in the life of the process, after [`sync_names`] has had no effect in any thread.
pub(crate) fn report_unsynced(warn: impl FnOnce(&str)) {
    static REPORTED: Once = Once::new();
    if let Some(text) = UNSYNCED.get() {
        REPORTED.call_once(|| warn(text));
    }
}

/// Replaces a file as a whole, so that it is never seen half written. The new content is on disk
/// before it replaces the old one.
pub(crate) fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(format!(".tmp-{}", std::process::id()));
    let temporary = path.with_file_name(name);
    let written = (|| {
        let mut file = File::create(&temporary)?;
        file.write_all(content)?;
        file.sync_all()?;
        rename(&temporary, path)?;
        sync_directory(path)
    })();
    if written.is_err() {
        let _ = remove_file(&temporary);
    }
    written
}

/// Replaces the content of a file in place, which works on a full disk. A crash may tear it.
pub(crate) fn overwrite(path: &Path, content: &[u8]) -> io::Result<File> {
    let mut file = File::open_with(path, OpenOptions::new().write(true).create(true).truncate(false))?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)?;
    Ok(file)
}

/// Renames a file, which takes over the mode of the one that it replaces.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    keep_mode(from, to);
    watched(&|| Operation::Rename(from.into(), to.into()), || fs::rename(from, to))
}

/// Exchanges the names of two files, and gives the first one the mode of the second. Not every file system supports this.
#[cfg(any(target_os = "linux", target_vendor = "apple"))]
pub(crate) fn exchange(a: &Path, b: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};

    keep_mode(a, b);
    watched(&|| Operation::Exchange(a.into(), b.into()), || {
        Ok(renameat_with(CWD, a, CWD, b, RenameFlags::EXCHANGE)?)
    })
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
pub(crate) fn exchange(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn hard_link(from: &Path, to: &Path) -> io::Result<()> {
    make_private(from);
    watched(&|| Operation::Link(from.into(), to.into()), || fs::hard_link(from, to))
}

pub(crate) fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    watched(&|| Operation::Remove(path.as_ref().into()), || fs::remove_file(&path))
}

pub(crate) fn create_dir(path: &Path) -> io::Result<()> {
    watched(&|| Operation::Create(path.into()), || DirBuilder::new().mode(modes::NEW_DIRECTORY).create(path))
}

pub(crate) fn remove_dir_all(path: &Path) -> io::Result<()> {
    watched(&|| Operation::Remove(path.into()), || fs::remove_dir_all(path))
}

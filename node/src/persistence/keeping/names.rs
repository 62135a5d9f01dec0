//! Gives files a second name, `NAME.kept-N`, under which no server loads, writes or removes them.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::disk::sync_directory;

/// Returns the first such name that is free.
fn free_name(path: &Path) -> PathBuf {
    let numbered = |number: u64| {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".kept-{number}"));
        PathBuf::from(name)
    };
    let taken = (1..).take_while(|number| fs::symlink_metadata(numbered(*number)).is_ok()).count();
    numbered(taken as u64 + 1)
}

/// Copies a file from an offset on. After an error there is no copy.
fn copy(from: &Path, offset: u64, to: &Path) -> io::Result<()> {
    let (mut source, mut target) = (File::open(from)?, File::create_new(to)?);
    let copied = (|| {
        target.set_permissions(source.metadata()?.permissions())?;
        source.seek(SeekFrom::Start(offset))?;
        io::copy(&mut source, &mut target)?;
        target.sync_all()
    })();
    copied.inspect_err(|_| drop(fs::remove_file(to)))
}

/// Makes a hard link, or a copy where the system refuses that.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|_| copy(from, 0, to))?;
    sync_directory(to)
}

/// Keeps a file that is about to lose its name. Returns the new name, which begins with `stem`.
pub(super) fn keep_file(path: &Path, stem: &Path) -> io::Result<PathBuf> {
    let kept = free_name(stem);
    link(path, &kept).map(|()| kept)
}

/// Keeps some files of a directory in a new directory beside it, and returns that.
pub(super) fn keep_files(directory: &Path, files: &[PathBuf]) -> io::Result<PathBuf> {
    let kept = free_name(directory);
    fs::create_dir(&kept)?;
    let linked =
        files.iter().try_for_each(|file| link(file, &kept.join(file.file_name().unwrap_or_default())));
    linked.and_then(|()| sync_directory(&kept)).inspect_err(|_| drop(fs::remove_dir_all(&kept)))?;
    Ok(kept)
}

/// Keeps the bytes of an append-only file from an offset on, beside its directory.
pub(crate) fn keep_end(path: &Path, offset: u64) -> io::Result<PathBuf> {
    let beside = path.parent().unwrap_or(path).with_file_name(path.file_name().unwrap_or_default());
    let kept = free_name(&beside.with_extension("end"));
    copy(path, offset, &kept)?;
    sync_directory(&kept).map(|()| kept)
}

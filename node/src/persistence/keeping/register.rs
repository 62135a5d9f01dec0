//! Which data files a server may replace, and which of them it has written itself. The second part is
//! stored, so that the next start can tell a file that an operator has put in place.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::persistence::version;

/// The greatest number of files that are remembered. A forgotten file is kept.
const MAX_FILES: usize = 64;
const MAX_STORED_BYTES: u64 = 16 << 10;

/// The size of a file, and the time of its last write. Renaming the file changes neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp(u64, i64, i64);

impl Stamp {
    /// Returns `None` if no data is lost with this name: it is free, or is no regular file.
    pub(super) fn of(path: &Path) -> Option<Self> {
        let about = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some(Self(about.len(), about.mtime(), about.mtime_nsec()))
    }
}

/// Whether a name is that of a regular file that is not empty.
pub(super) fn has_content(path: &Path) -> bool {
    Stamp::of(path).is_some_and(|Stamp(bytes, ..)| bytes > 0)
}

/// Where a file comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// It was there at a start, and is not known to be this server's work.
    Found,
    /// This server has written it.
    Written,
    /// This server has written it while the append-only file had all its data too.
    Logged,
}

impl Source {
    fn line(self, Stamp(bytes, seconds, nanos): Stamp) -> String {
        let name = match self {
            Self::Found => "found",
            Self::Written => "written",
            Self::Logged => "logged",
        };
        format!("{name} {bytes} {seconds}.{nanos:09}\n")
    }
}

/// A data file. The first file of an append-only directory stands for all files there.
#[derive(Clone, Debug)]
pub(super) struct Known {
    pub(super) path: PathBuf,
    pub(super) stamp: Stamp,
    pub(super) source: Source,
    pub(super) is_replaceable: bool,
}

impl Known {
    pub(super) fn is_there(&self) -> bool {
        Stamp::of(&self.path) == Some(self.stamp)
    }
}

/// The data files that a server knows.
#[derive(Debug, Default)]
pub(super) struct Register {
    files: Vec<Known>,
    path: PathBuf,
    /// What an earlier process has stored.
    earlier: Option<String>,
}

impl Register {
    /// Reads the stored part. A missing or damaged one only makes the server keep more files.
    pub(super) fn read(path: PathBuf) -> Result<Self, String> {
        let mut text = String::new();
        let _ = File::open(&path).and_then(|file| file.take(MAX_STORED_BYTES).read_to_string(&mut text));
        version::check_line(text.as_bytes())
            .map_err(|later| format!("Can't use {}: {later}", path.display()))?;
        Ok(Self { files: Vec::new(), path, earlier: text.starts_with(&version::line()).then_some(text) })
    }

    /// Returns where a file comes from, or `None` if it was put there since an earlier process ran.
    pub(super) fn source(&self, stamp: Stamp) -> Option<Source> {
        let Some(earlier) = &self.earlier else { return Some(Source::Found) };
        [Source::Found, Source::Written, Source::Logged]
            .into_iter()
            .find(|it| earlier.contains(&it.line(stamp)))
    }

    /// Adds a file, or changes what is known of it.
    pub(super) fn note(&mut self, file: Known) {
        self.files.retain(|it| (&it.path, it.stamp) != (&file.path, file.stamp) && it.is_there());
        self.files.drain(..self.files.len().saturating_sub(MAX_FILES - 1));
        self.files.push(file);
    }

    /// Whether the file with this name may be destroyed.
    pub(super) fn is_replaceable(&self, path: &Path) -> bool {
        Stamp::of(path).is_none_or(|stamp| self.files.iter().any(|it| it.stamp == stamp && it.is_replaceable))
    }

    /// Writes the stored part, and returns its file. It is written in place, which works on a full disk.
    pub(super) fn store(&self) -> io::Result<File> {
        let lines: String = self.files.iter().map(|it| it.source.line(it.stamp)).collect();
        let text = format!("{}\n{lines}", version::line());
        let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(&self.path)?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        Ok(file)
    }
}

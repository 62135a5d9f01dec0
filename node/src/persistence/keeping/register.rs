//! Which data files a server may replace, and which of them it has written itself. The second part is
//! stored, so that the next start can tell a file that an operator has put in place.

use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use slotproof_model::shard::durability::Promise;
use slotproof_model::shard::keeping::{Content, Fate, Source, fate};

use crate::disk::{self, File};
use crate::persistence::aof::{Directory, Manifest};
use crate::persistence::version;

/// The greatest number of files that are remembered. A forgotten file is kept.
const MAX_FILES: usize = 64;
const MAX_STORED_BYTES: u64 = 16 << 10;

/// The size of a file, and the time of its last write. Renaming the file changes neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp(u64, i64, i64);

impl Stamp {
    /// Returns `None` if no data is lost with this name: it is free, or is no regular file.
    pub(crate) fn of(path: &Path) -> Option<Self> {
        let about = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some(Self(about.len(), about.mtime(), about.mtime_nsec()))
    }

    /// Returns the time of the last write, as Unix time in seconds.
    pub(crate) fn seconds(self) -> i64 {
        self.1
    }

    pub(crate) fn is_after(self, other: Self) -> bool {
        (self.1, self.2) > (other.1, other.2)
    }

    /// Returns one stamp for all append-only files of a manifest: their total size, and the latest time.
    pub(crate) fn of_log(directory: &Directory, manifest: &Manifest) -> Option<Self> {
        let mut stamps = manifest.parts().map(|part| Self::of(&directory.path_of(&part.name)));
        let first = stamps.next()??;
        stamps.try_fold(first, |all, next| {
            let next = next?;
            let (seconds, nanos) = (all.1, all.2).max((next.1, next.2));
            Some(Self(all.0.saturating_add(next.0), seconds, nanos))
        })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(bytes, seconds, nanos) = self;
        write!(f, "{bytes} {seconds}.{nanos:09}")
    }
}

/// Whether a name is that of a regular file that is not empty.
pub(crate) fn has_content(path: &Path) -> bool {
    Stamp::of(path).is_some_and(|Stamp(bytes, ..)| bytes > 0)
}

/// Returns the line of a file in the stored part.
fn line(source: Source, stamp: Stamp) -> String {
    let name = match source {
        Source::Written => "written",
        Source::Logged => "logged",
        _ => "found",
    };
    format!("{name} {stamp}\n")
}

/// Returns the line which says that a snapshot has all writes of the append-only files.
fn covering_line(snapshot: Stamp, log: Stamp) -> String {
    format!("covers {snapshot} {log}\n")
}

/// Returns the line which says that a snapshot is newer than the append-only files. It may lack their writes.
fn following_line(snapshot: Stamp, log: Stamp) -> String {
    format!("follows {snapshot} {log}\n")
}

fn promising_line(promise: Promise) -> String {
    match promise {
        Promise::Nothing => String::new(),
        Promise::UntilReboot(boot) => format!("complete {boot}\n"),
        Promise::Always => "complete always\n".to_owned(),
    }
}

/// A data file. The first file of an append-only directory stands for all files there.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) path: PathBuf,
    pub(crate) stamp: Stamp,
    pub(crate) source: Source,
    pub(crate) fate: Fate,
    /// The append-only files that this snapshot has made outdated.
    pub(crate) covers: Option<Stamp>,
    /// The append-only files that were there when this snapshot was begun or loaded.
    pub(crate) follows: Option<Stamp>,
}

impl Known {
    /// Notes what has become of its content. A file that has to be kept no longer counts as this server's.
    pub(crate) fn note(&mut self, content: Content) {
        self.fate = self.fate.max(fate(Some(self.source), content));
        if self.fate == Fate::Keep {
            self.source = Source::Found;
        }
    }

    pub(crate) fn is_there(&self) -> bool {
        Stamp::of(&self.path) == Some(self.stamp)
    }
}

/// The data files that a server knows.
#[derive(Debug, Default)]
pub(crate) struct Register {
    files: Vec<Known>,
    path: PathBuf,
    /// What an earlier process has stored.
    earlier: Option<String>,
    /// The promise that is stored.
    pub(crate) promise: Promise,
}

impl Register {
    /// Reads the stored part. A missing or damaged one only makes the server keep more files.
    pub(crate) fn read(path: PathBuf) -> Result<Self, String> {
        let mut text = String::new();
        let _ = File::open(&path).and_then(|file| file.take(MAX_STORED_BYTES).read_to_string(&mut text));
        version::check_line(text.as_bytes())
            .map_err(|later| format!("Can't use {}: {later}", path.display()))?;
        Ok(Self { path, earlier: text.starts_with(&version::line()).then_some(text), ..Self::default() })
    }

    /// Takes over the promise of the earlier process, if that still holds.
    pub(crate) fn check_promise(&mut self, boot: u32, is_cut: bool) {
        let is_stored =
            |it: &Promise| self.earlier.as_ref().is_some_and(|text| text.contains(&promising_line(*it)));
        let stored = [Promise::Always, Promise::UntilReboot(boot)].into_iter().find(is_stored);
        self.promise = stored.filter(|it| it.holds(boot, is_cut)).unwrap_or_default();
    }

    /// Returns where a file comes from, or `None` if it was put there since an earlier process ran.
    pub(crate) fn source(&self, stamp: Stamp) -> Option<Source> {
        let Some(earlier) = &self.earlier else { return Some(Source::Found) };
        [Source::Found, Source::Written, Source::Logged]
            .into_iter()
            .find(|it| earlier.contains(&line(*it, stamp)))
    }

    /// Whether an earlier process has written this snapshot after all writes of these append-only files.
    pub(crate) fn covers(&self, snapshot: Stamp, log: Stamp) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| earlier.contains(&covering_line(snapshot, log)))
    }

    /// Whether an earlier process has begun or loaded this snapshot after the last write to these append-only files.
    pub(crate) fn follows(&self, snapshot: Stamp, log: Stamp) -> bool {
        self.covers(snapshot, log)
            || self.earlier.as_ref().is_some_and(|earlier| earlier.contains(&following_line(snapshot, log)))
    }

    pub(crate) fn files_mut(&mut self) -> impl Iterator<Item = &mut Known> {
        self.files.iter_mut()
    }

    /// Adds a file, or changes what is known of it.
    pub(crate) fn note(&mut self, file: Known) {
        self.files.retain(|it| (&it.path, it.stamp) != (&file.path, file.stamp) && it.is_there());
        self.files.drain(..self.files.len().saturating_sub(MAX_FILES - 1));
        self.files.push(file);
    }

    /// Returns what happens to the file with this name when it loses that name.
    pub(crate) fn fate(&self, path: &Path) -> Fate {
        let Some(stamp) = Stamp::of(path) else { return Fate::Replace };
        let known = self.files.iter().filter(|it| it.stamp == stamp).map(|it| it.fate).min();
        known.unwrap_or(fate(None, Content::NotLoaded))
    }

    /// Writes the stored part, and returns its file. It is written in place, which works on a full disk.
    pub(crate) fn store(&self) -> io::Result<File> {
        let covering = self.files.iter().filter_map(|it| match it.covers {
            Some(log) => Some(covering_line(it.stamp, log)),
            None => Some(following_line(it.stamp, it.follows?)),
        });
        let lines: String = covering.chain(self.files.iter().map(|it| line(it.source, it.stamp))).collect();
        let text = format!("{}\n{}{lines}", version::line(), promising_line(self.promise));
        disk::overwrite(&self.path, text.as_bytes())
    }
}

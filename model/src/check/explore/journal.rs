//! The files of one process's checkpoint. Each level has a file, which only grows. `manifest` says how much
//! of each is valid and has its checksum, and is replaced in one step. So a process may be killed at any
//! moment. No file is ever deleted.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crc32fast::Hasher;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const LEVEL: &str = "level-";
const MANIFEST: &str = "manifest";
const NEXT_MANIFEST: &str = "manifest.new";
/// A manifest has this line, the build, a [`Manifest`] and the checksum of all that.
const FIRST_LINE: &[u8] = b"slotproof checkpoint\n";
/// No more of a manifest is read.
const MANIFEST_BYTES: u64 = 64 << 20;

/// What a search explores. Its processes and its checkpoints have the same values.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::check) struct Identity {
    /// The name of the model, for messages.
    pub(in crate::check) name: String,
    /// A complete description of the model.
    pub(in crate::check) model: String,
    /// The other settings on which the results depend, each in words.
    pub(in crate::check) options: Vec<String>,
}

impl Identity {
    pub(super) fn of_digest(digest: u64) -> Self {
        Self {
            name: format!("that with the digest {digest:x}"),
            model: digest.to_string(),
            options: Vec::new(),
        }
    }

    /// Says how another one differs from this one, if it does.
    pub(super) fn difference(&self, theirs: &Self) -> Option<String> {
        if theirs.model != self.model {
            let how = if theirs.name == self.name { ", with other keys or bounds" } else { "" };
            return Some(format!("is of another world: {}{how}", theirs.name));
        }
        let (theirs, ours) =
            theirs.options.iter().zip(&self.options).find(|(theirs, ours)| theirs != ours)?;
        Some(format!("has other options: it has {theirs}, and this search has {ours}"))
    }
}

/// What a search expects to find in its folder.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Start {
    Begin,
    Resume,
    /// It resumes a checkpoint if there is one.
    Either,
}

/// A moment from which a search can go on.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Commit {
    /// A random number for each start of the processes.
    pub(super) run: u64,
    /// The level whose file was written last, and the valid length and the checksum of that file.
    level: usize,
    len: u64,
    checksum: u32,
}

#[derive(Serialize, Deserialize)]
struct Manifest {
    identity: Identity,
    /// The number of the process, and that of all processes.
    place: (usize, usize),
    commits: Vec<Commit>,
}

/// An open checkpoint.
pub(super) struct Journal {
    folder: PathBuf,
    /// The open folder, whose lock keeps other searches out. Some systems have neither.
    handle: Option<File>,
    manifest: Manifest,
}

/// The records that the next commit adds.
pub(super) struct Draft<'a> {
    journal: &'a mut Journal,
    file: File,
    commit: Commit,
}

impl Journal {
    /// Opens a folder, and checks all files of a checkpoint that is resumed. No file is changed.
    pub(super) fn open(
        folder: &Path,
        identity: Identity,
        place: (usize, usize),
        start: Start,
    ) -> io::Result<Self> {
        if start != Start::Resume {
            fs::create_dir_all(folder).map_err(|e| unwritable(folder, &e))?;
        }
        let handle = File::open(folder).ok();
        if let Some(Err(TryLockError::WouldBlock)) = handle.as_ref().map(File::try_lock) {
            return Err(refused(folder, "is in use by another search"));
        }
        let mut journal = Self {
            folder: folder.into(),
            handle,
            manifest: Manifest { identity, place, commits: Vec::new() },
        };
        let names = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.file_name());
        let level =
            names.filter_map(|name| name.into_string().ok()).filter(|name| name.starts_with(LEVEL)).min();
        match (start, folder.join(MANIFEST).exists(), level) {
            (Start::Begin, true, _) => Err(refused(folder, "exists already: resume it, or delete it")),
            (Start::Begin, _, Some(name)) => {
                Err(refused(folder, format_args!("cannot be written: `{name}` is another file")))
            }
            (_, true, _) => journal.check().map(|()| journal),
            (_, _, Some(_)) => {
                Err(refused(folder, format_args!("is damaged, or of another build: `{MANIFEST}` is missing")))
            }
            (Start::Resume, ..) if folder.join("process-0").exists() => {
                Err(refused(folder, "is of several processes: resume it with as many"))
            }
            (Start::Resume, ..) if place.1 > 1 && folder.with_file_name(MANIFEST).exists() => {
                Err(refused(&folder.with_file_name(""), "is of one process: resume it with one"))
            }
            (Start::Resume, ..) => {
                Err(io::Error::other(format!("there is no checkpoint in {}", folder.display())))
            }
            _ => Ok(journal),
        }
    }

    /// Reads the manifest, if it is that of this search, and compares the other files with it.
    fn check(&mut self) -> io::Result<()> {
        let folder = &self.folder;
        let mut bytes = Vec::new();
        File::open(folder.join(MANIFEST))
            .and_then(|file| file.take(MANIFEST_BYTES).read_to_end(&mut bytes))
            .map_err(|e| damaged(folder, format_args!("`{MANIFEST}` cannot be read: {e}")))?;
        let wrong = || damaged(folder, format_args!("`{MANIFEST}` has a wrong checksum"));
        let whole = bytes.split_last_chunk().filter(|(all, sum)| crc32fast::hash(all).to_le_bytes() == **sum);
        let bytes = whole.and_then(|(all, _)| all.strip_prefix(FIRST_LINE)).ok_or_else(wrong)?;
        let Some(bytes) = bytes.strip_prefix(&build()?) else {
            return Err(refused(folder, "is of another build: only the program that wrote it can resume it"));
        };
        let manifest: Manifest = postcard::from_bytes(bytes).map_err(|_| wrong())?;
        if let Some(how) = self.manifest.identity.difference(&manifest.identity) {
            return Err(refused(folder, how));
        }
        if manifest.place != self.manifest.place {
            let what =
                if manifest.place.1 == self.manifest.place.1 { "process" } else { "number of processes" };
            return Err(refused(folder, format_args!("is of another {what}")));
        }
        self.manifest = manifest;
        for commit in self.last_of_levels() {
            let how = match self.valid_bytes(commit).and_then(checksum) {
                Err(e) if e.kind() == io::ErrorKind::NotFound => "is missing".into(),
                Err(e) => format!("cannot be read: {e}"),
                Ok((len, _)) if len < commit.len => format!("has {len} of {} bytes", commit.len),
                Ok((_, sum)) if sum != commit.checksum => "has a wrong checksum".into(),
                Ok(_) => continue,
            };
            return Err(damaged(folder, format_args!("`{LEVEL}{}` {how}", commit.level)));
        }
        Ok(())
    }

    /// Returns the commits so far. The next commit replaces those that are removed from the list.
    pub(super) fn commits(&mut self) -> &mut Vec<Commit> {
        &mut self.manifest.commits
    }

    fn last_of_levels(&self) -> impl Iterator<Item = &Commit> {
        self.manifest.commits.chunk_by(|a, b| a.level == b.level).filter_map(<[_]>::last)
    }

    fn path(&self, level: usize) -> PathBuf {
        self.folder.join(format!("{LEVEL}{level}"))
    }

    fn valid_bytes(&self, commit: &Commit) -> io::Result<io::Take<BufReader<File>>> {
        Ok(BufReader::new(File::open(self.path(commit.level))?).take(commit.len))
    }

    /// Passes on the records of all commits.
    pub(super) fn read<R: DeserializeOwned>(
        &self,
        visit: &mut dyn FnMut(R) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut len, mut bytes) = ([0; 8], Vec::new());
        for commit in self.last_of_levels() {
            let mut records = self.valid_bytes(commit)?;
            while records.limit() > 0 {
                records.read_exact(&mut len)?;
                bytes.clear();
                (&mut records).take(u64::from_le_bytes(len)).read_to_end(&mut bytes)?;
                visit(postcard::from_bytes(&bytes).map_err(io::Error::other)?)?;
            }
        }
        Ok(())
    }

    /// Begins a commit in the file of a level, behind the last commit there.
    pub(super) fn draft(&mut self, run: u64, level: usize) -> io::Result<Draft<'_>> {
        let last = self.manifest.commits.last().filter(|last| last.level == level);
        let (len, checksum) = last.map_or((0, 0), |last| (last.len, last.checksum));
        let file = File::options().append(true).create(true).open(self.path(level));
        let file = file
            .and_then(|file| file.set_len(len).map(|()| file))
            .map_err(|e| unwritable(&self.folder, &e))?;
        Ok(Draft { journal: self, file, commit: Commit { run, level, len, checksum } })
    }

    /// Makes the list of commits durable.
    pub(super) fn write_manifest(&self) -> io::Result<()> {
        let sync_names = || self.handle.as_ref().map_or(Ok(()), File::sync_all);
        let replace = || {
            let mut bytes = [FIRST_LINE, &build()?].concat();
            postcard::to_extend(&self.manifest, &mut bytes).map_err(io::Error::other)?;
            bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
            let mut next = File::create(self.folder.join(NEXT_MANIFEST))?;
            next.write_all(&bytes)?;
            next.sync_data()?;
            sync_names()?;
            fs::rename(self.folder.join(NEXT_MANIFEST), self.folder.join(MANIFEST))?;
            sync_names()
        };
        replace().map_err(|e| unwritable(&self.folder, &e))
    }
}

impl Draft<'_> {
    pub(super) fn append(&mut self, record: &impl Serialize) -> io::Result<()> {
        let folder = &self.journal.folder;
        let mut bytes = vec![0; 8];
        postcard::to_extend(record, &mut bytes).map_err(|e| unwritable(folder, &e))?;
        let len = bytes.len() as u64;
        bytes[..8].copy_from_slice(&(len - 8).to_le_bytes());
        let mut sum = Hasher::new_with_initial(self.commit.checksum);
        sum.update(&bytes);
        (self.commit.len, self.commit.checksum) = (self.commit.len + len, sum.finalize());
        self.file.write_all(&bytes).map_err(|e| unwritable(folder, &e))
    }

    /// Makes all records durable and valid.
    pub(super) fn commit(self) -> io::Result<()> {
        self.file.sync_data().map_err(|e| unwritable(&self.journal.folder, &e))?;
        self.journal.manifest.commits.push(self.commit);
        self.journal.write_manifest()
    }
}

pub(super) fn refused(folder: &Path, why: impl Display) -> io::Error {
    io::Error::other(format!("the checkpoint in {} {why}", folder.display()))
}

fn damaged(folder: &Path, how: impl Display) -> io::Error {
    refused(folder, format_args!("is damaged: {how}"))
}

fn unwritable(folder: &Path, error: &dyn Display) -> io::Error {
    let earlier = if folder.join(MANIFEST).exists() { ". The last complete one can be resumed" } else { "" };
    refused(folder, format_args!("cannot be written: {error}{earlier}"))
}

/// Returns the length and the checksum of all bytes.
fn checksum(mut from: impl Read) -> io::Result<(u64, u32)> {
    let (mut len, mut sum, mut bytes) = (0, Hasher::new(), Vec::new());
    while (&mut from).take(1 << 18).read_to_end(&mut bytes)? > 0 {
        sum.update(&bytes);
        len += bytes.len() as u64;
        bytes.clear();
    }
    Ok((len, sum.finalize()))
}

/// Returns the length and the checksum of the program that runs.
pub(super) fn build() -> io::Result<[u8; 12]> {
    static BUILD: OnceLock<Result<[u8; 12], String>> = OnceLock::new();
    let read = || -> io::Result<[u8; 12]> {
        // The first is the program that runs even if its file was replaced.
        let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
        let (len, sum) = checksum(file)?;
        let mut build = [0; 12];
        build[..8].copy_from_slice(&len.to_le_bytes());
        build[8..].copy_from_slice(&sum.to_le_bytes());
        Ok(build)
    };
    let unknown = |e| format!("a checkpoint names its build, and this program cannot be read: {e}");
    BUILD.get_or_init(|| read().map_err(unknown)).clone().map_err(io::Error::other)
}

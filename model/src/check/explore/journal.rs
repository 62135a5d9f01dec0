//! The files of a checkpoint. `journal` only grows. `manifest` says how much of it is valid and has
//! its checksum, and is replaced in one step. So a process may be killed at any moment.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crc32fast::Hasher;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::storage::StorageError;

const JOURNAL: &str = "journal";
const MANIFEST: &str = "manifest";
const NEXT_MANIFEST: &str = "manifest.new";
/// A manifest has this line, the build, a [`Manifest`] and the checksum of all that.
const FIRST_LINE: &[u8] = b"slotproof checkpoint\n";
/// No more of a manifest is read.
const MANIFEST_BYTES: u64 = 64 << 20;

/// What a search explores. It goes on only from a checkpoint with the same values.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::check) struct Identity {
    /// The name of the model, for messages.
    pub(in crate::check) name: String,
    /// A complete description of the model.
    pub(in crate::check) model: String,
    /// The other settings on which the results depend, each in words.
    pub(in crate::check) options: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Manifest {
    identity: Identity,
    len: u64,
    checksum: u32,
}

/// The open files of a checkpoint. No other search can use them meanwhile.
pub(super) struct Journal {
    folder: PathBuf,
    file: File,
    identity: Identity,
    build: [u8; 12],
    len: u64,
    checksum: Hasher,
}

impl Journal {
    /// Begins a checkpoint in a folder that has none.
    pub(super) fn create(folder: &Path, identity: Identity) -> Result<Self, StorageError> {
        let exists = || refused(folder, "exists already: resume it, or delete it");
        if folder.join(MANIFEST).exists() {
            return Err(exists());
        }
        fs::create_dir_all(folder).map_err(|e| unwritable(folder, &e))?;
        let mut journal = Self::lock(folder, identity, true)?;
        if folder.join(MANIFEST).exists() {
            return Err(exists());
        }
        // A journal without a manifest is left by a search that was killed at once. Another file of
        // that name is not ours to overwrite.
        let mut start = Vec::new();
        let read = (&journal.file).take(FIRST_LINE.len() as u64).read_to_end(&mut start);
        if read.is_err() || !FIRST_LINE.starts_with(&start) {
            return Err(refused(folder, format_args!("cannot be written: `{JOURNAL}` is another file")));
        }
        journal.cut()?;
        journal.write(FIRST_LINE)?;
        Ok(journal)
    }

    /// Opens a checkpoint. After its checksums are found right, each record is passed to `visit`.
    /// Nothing is changed if it is refused.
    pub(super) fn resume<R: DeserializeOwned>(
        folder: &Path,
        identity: Identity,
        visit: &mut dyn FnMut(R) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        if !folder.join(MANIFEST).exists() {
            return Err(StorageError(format!("there is no checkpoint in {}", folder.display())));
        }
        let mut journal = Self::lock(folder, identity, false)?;
        let manifest = journal.manifest()?;
        let unreadable = |e: io::Error| damaged(folder, format_args!("`{JOURNAL}` cannot be read: {e}"));
        (journal.len, journal.checksum) = checksum((&journal.file).take(manifest.len)).map_err(unreadable)?;
        if journal.len < manifest.len {
            return Err(damaged(
                folder,
                format_args!("`{JOURNAL}` has {} of {} bytes", journal.len, manifest.len),
            ));
        }
        if journal.checksum.clone().finalize() != manifest.checksum {
            return Err(damaged(folder, format_args!("`{JOURNAL}` has a wrong checksum")));
        }
        let start = journal.file.seek(SeekFrom::Start(FIRST_LINE.len() as u64)).map_err(unreadable)?;
        let mut records = BufReader::new(&journal.file).take(manifest.len.saturating_sub(start));
        let (mut len, mut bytes) = ([0; 8], Vec::new());
        while records.limit() > 0 {
            records.read_exact(&mut len).map_err(unreadable)?;
            bytes.clear();
            (&mut records).take(u64::from_le_bytes(len)).read_to_end(&mut bytes).map_err(unreadable)?;
            visit(postcard::from_bytes(&bytes).map_err(|e| unreadable(io::Error::other(e)))?)?;
        }
        journal.cut()?;
        Ok(journal)
    }

    fn lock(folder: &Path, identity: Identity, create: bool) -> Result<Self, StorageError> {
        let file =
            File::options().read(true).write(true).create(create).truncate(false).open(folder.join(JOURNAL));
        let file = file.map_err(|e| match e.kind() {
            io::ErrorKind::NotFound if !create => damaged(folder, format_args!("`{JOURNAL}` is missing")),
            _ => unwritable(folder, &e),
        })?;
        // A file system without locks is used without one.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(refused(folder, "is in use by another search"));
        }
        Ok(Self { folder: folder.into(), file, identity, build: build()?, len: 0, checksum: Hasher::new() })
    }

    /// Reads the manifest, if it is that of this search.
    fn manifest(&self) -> Result<Manifest, StorageError> {
        let folder = &self.folder;
        let mut bytes = Vec::new();
        File::open(folder.join(MANIFEST))
            .and_then(|file| file.take(MANIFEST_BYTES).read_to_end(&mut bytes))
            .map_err(|e| damaged(folder, format_args!("`{MANIFEST}` cannot be read: {e}")))?;
        let wrong = || damaged(folder, format_args!("`{MANIFEST}` has a wrong checksum"));
        let whole = bytes.split_last_chunk().filter(|(all, sum)| crc32fast::hash(all).to_le_bytes() == **sum);
        let bytes = whole.and_then(|(all, _)| all.strip_prefix(FIRST_LINE)).ok_or_else(wrong)?;
        let Some(bytes) = bytes.strip_prefix(&self.build) else {
            return Err(refused(folder, "is of another build: only the program that wrote it can resume it"));
        };
        let manifest: Manifest = postcard::from_bytes(bytes).map_err(|_| wrong())?;
        let (theirs, ours) = (&manifest.identity, &self.identity);
        if theirs.model != ours.model {
            let how = if theirs.name == ours.name { ", with other keys or bounds" } else { "" };
            return Err(refused(folder, format_args!("is of another world: {}{how}", theirs.name)));
        }
        match theirs.options.iter().zip(&ours.options).find(|(theirs, ours)| theirs != ours) {
            Some((theirs, ours)) => Err(refused(
                folder,
                format_args!("has other options: it has {theirs}, and this search has {ours}"),
            )),
            None => Ok(manifest),
        }
    }

    /// Removes what was written after the last manifest.
    fn cut(&mut self) -> Result<(), StorageError> {
        let cut = self.file.set_len(self.len).and_then(|()| self.file.seek(SeekFrom::Start(self.len)));
        cut.map(drop).map_err(|e| unwritable(&self.folder, &e))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.file.write_all(bytes).map_err(|e| unwritable(&self.folder, &e))?;
        self.checksum.update(bytes);
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Appends a record. It counts from the next [`Self::commit`] on.
    pub(super) fn append(&mut self, record: &impl Serialize) -> Result<(), StorageError> {
        let mut bytes = postcard::to_extend(record, vec![0; 8]).map_err(|e| unwritable(&self.folder, &e))?;
        let len = bytes.len() as u64 - 8;
        bytes[..8].copy_from_slice(&len.to_le_bytes());
        self.write(&bytes)
    }

    /// Makes all records durable and valid.
    pub(super) fn commit(&mut self) -> Result<(), StorageError> {
        let checksum = self.checksum.clone().finalize();
        let manifest = Manifest { identity: self.identity.clone(), len: self.len, checksum };
        let replace = || {
            let start = [FIRST_LINE, &self.build].concat();
            let mut bytes = postcard::to_extend(&manifest, start).map_err(io::Error::other)?;
            bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
            self.file.sync_data()?;
            let mut next = File::create(self.folder.join(NEXT_MANIFEST))?;
            next.write_all(&bytes)?;
            next.sync_data()?;
            // If a power failure undoes this, the earlier manifest is still right.
            fs::rename(self.folder.join(NEXT_MANIFEST), self.folder.join(MANIFEST))
        };
        replace().map_err(|e| unwritable(&self.folder, &e))
    }
}

pub(super) fn refused(folder: &Path, why: impl Display) -> StorageError {
    StorageError(format!("the checkpoint in {} {why}", folder.display()))
}

pub(super) fn damaged(folder: &Path, how: impl Display) -> StorageError {
    refused(folder, format_args!("is damaged: {how}"))
}

fn unwritable(folder: &Path, error: &dyn Display) -> StorageError {
    let earlier = if folder.join(MANIFEST).exists() { ". The last complete one can be resumed" } else { "" };
    refused(folder, format_args!("cannot be written: {error}{earlier}"))
}

/// Returns the length and the checksum of all bytes.
fn checksum(mut from: impl Read) -> io::Result<(u64, Hasher)> {
    let (mut len, mut sum, mut bytes) = (0, Hasher::new(), Vec::new());
    while (&mut from).take(1 << 18).read_to_end(&mut bytes)? > 0 {
        sum.update(&bytes);
        len += bytes.len() as u64;
        bytes.clear();
    }
    Ok((len, sum))
}

/// Returns the length and the checksum of the program that runs.
pub(super) fn build() -> Result<[u8; 12], StorageError> {
    static BUILD: OnceLock<Result<[u8; 12], StorageError>> = OnceLock::new();
    let read = || -> io::Result<[u8; 12]> {
        // The first is the program that runs even if its file was replaced.
        let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
        let (len, sum) = checksum(file)?;
        let mut build = [0; 12];
        build[..8].copy_from_slice(&len.to_le_bytes());
        build[8..].copy_from_slice(&sum.finalize().to_le_bytes());
        Ok(build)
    };
    let unknown =
        |e| StorageError(format!("a checkpoint names its build, and this program cannot be read: {e}"));
    BUILD.get_or_init(|| read().map_err(unknown)).clone()
}

//! The journal of an import: all its writes, at a node of the target's shard that has snapshots.
//!
//! A hand-over waits for the journals in place of snapshots, so it writes only the keys that move.
//! [`slotproof_model::shard::journal`] decides when a start loads a journal, and when a snapshot replaces it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use slotproof_model::migration::{JobName, Notice};
use slotproof_model::shard::journal;
use slotproof_model::{Progress, Slot, SlotSet};

use super::{FileWriter, Replacement, version};
use crate::config::{Config, key};
use crate::data::Garbage;
use crate::disk;
use crate::rdb::crc64;
use crate::resp::{Args, write_request};

/// A journal of version 1 has only the writes that follow a snapshot with the import. One of version 2 has no blocks.
pub(crate) const VERSION: u64 = 3;
/// The thread gets about this number of bytes at once.
const PIECE: usize = 64 * 1024;
/// The import of a target waits while more bytes than this are not written.
const AHEAD: usize = 4 * 1024 * 1024;
/// A replica can't make its master wait. With more unwritten bytes it gives its journal up, and saves a snapshot.
const MOST_UNWRITTEN: usize = 256 * 1024 * 1024;
const UNFINISHED: &str = ".part";

/// The files of all journals. Each stands beside its snapshot, and is named after it.
#[derive(Debug, Default)]
pub(crate) struct Journals {
    /// The imports whose journals this start may load.
    pub(crate) recorded: Vec<(JobName, SlotSet)>,
    pub(crate) known: journal::Known,
    /// What a snapshot covers if it begins now. Only a cluster node says that.
    pub(crate) covered: Option<journal::Covered>,
    /// What the last loaded snapshot covers, if it says that. Absent if none was loaded.
    pub(crate) loaded: Option<Option<journal::Covered>>,
    pub(crate) files: BTreeMap<JobName, PathBuf>,
    /// Those that are being written.
    pub(crate) open: BTreeMap<JobName, Journal>,
}

impl Journals {
    /// Finds the journals of earlier processes, and removes the unfinished ones.
    pub(crate) fn find(&mut self, config: &Config) {
        self.files.extend(files_with(config, ""));
        for (_, path) in files_with(config, UNFINISHED) {
            let _ = disk::remove_file(path);
        }
    }

    /// Opens the journal of an import. If its thread cannot be started, the import has none.
    pub(crate) fn begin(&mut self, job: JobName, slots: SlotSet, config: &Config, garbage: &Arc<Garbage>) {
        let [path, temporary] = ["", UNFINISHED].map(|end| path_of(job, config, end));
        let file =
            Replacement { temporary, path: path.clone(), incremental_fsync: true, turn: Arc::default() };
        if let Ok(writer) = FileWriter::start(file, garbage) {
            writer.leave_cache();
            self.files.insert(job, path.clone());
            self.open.insert(job, Journal { slots, path, writer, ready: first_line(VERSION), crc: Some(0) });
        }
    }

    /// Adds a write to the journals that have its slot.
    pub(crate) fn add(&mut self, slot: Slot, request: Args<'_>) {
        self.open.retain(|_, journal| !journal.slots.contains(slot) || journal.add(request));
    }

    /// Returns an import whose keys the loaded snapshot lacks, and that has no journal either.
    pub(crate) fn missing(&self, imports: &[Notice]) -> Option<JobName> {
        let covered = self.loaded.clone().unwrap_or_else(|| Some(journal::Covered::default()));
        self.known.missing(covered.as_ref(), imports, |job| self.files.contains_key(job))
    }

    /// Returns the journals that a snapshot with these imports replaces, if it is written to `dbfilename`.
    pub(crate) fn replaced_by(&self, imports: &[Notice], config: &Config) -> Vec<JobName> {
        let beside = self.files.iter().filter(|(job, path)| **path == path_of(**job, config, ""));
        beside.map(|(job, _)| *job).filter(|job| journal::is_replaced(*job, imports)).collect()
    }

    /// Removes the files of all other jobs. After a failure the next start tries again.
    pub(crate) fn retain(&mut self, is_needed: impl Fn(&JobName) -> bool) {
        self.files.iter().filter(|(job, _)| !is_needed(job)).for_each(|(_, path)| remove(path));
        self.files.retain(|job, _| is_needed(job));
    }
}

/// A journal that is being written. It leaves no file unless it is finished.
#[derive(Debug)]
pub(crate) struct Journal {
    slots: SlotSet,
    path: PathBuf,
    writer: FileWriter,
    ready: Vec<u8>,
    /// The checksum so far. Absent as soon as it is written.
    crc: Option<u64>,
}

impl Journal {
    /// Adds a write. Returns false if too many earlier ones wait for the disk.
    fn add(&mut self, request: Args<'_>) -> bool {
        let has_room = self.writer.unwritten() <= MOST_UNWRITTEN || self.writer.has_ended();
        write_request(&mut self.ready, request.iter());
        if self.ready.len() >= PIECE {
            self.write_ready();
        }
        has_room
    }

    /// Whether further writes have to wait for the disk.
    pub(crate) fn falls_behind(&self) -> bool {
        self.writer.unwritten() > AHEAD && !self.writer.has_ended()
    }

    /// Begins an fsync of the writes so far, so that little is left for the freeze.
    pub(crate) fn sync(&mut self) {
        self.write_ready();
        self.writer.sync();
    }

    /// Whether the journal has the last write.
    pub(crate) fn is_whole(&self) -> bool {
        self.crc.is_none()
    }

    /// Whether the whole journal is on disk, or else all writes before the last [`Self::sync`].
    pub(crate) fn is_on_disk(&self, job: JobName, config: &Config) -> Result<bool, String> {
        let is_done = if self.is_whole() { self.writer.has_ended() } else { self.writer.is_synced() };
        let is_moved = self.path != path_of(job, config, "");
        match self.writer.failure().or(is_moved.then(|| "dir or dbfilename has changed".to_owned())) {
            Some(why) => Err(format!("The journal of the import can't be written: {why}")),
            None => Ok(is_done),
        }
    }

    pub(crate) fn finish(&mut self, end: Progress) {
        self.ready.extend(end_line(end));
        self.write_ready();
        if let Some(crc) = self.crc.take() {
            self.writer.write(last_line(crc));
            self.writer.begin_to_finish();
        }
    }

    fn write_ready(&mut self) {
        let piece = std::mem::replace(&mut self.ready, Vec::with_capacity(2 * PIECE));
        if let Some(crc) = &mut self.crc {
            *crc = crc64(*crc, &piece);
            self.writer.write(piece);
        }
    }
}

impl Drop for Journal {
    /// A job that ends first needs no file, and nothing would remove one that appears later.
    fn drop(&mut self) {
        self.writer.cancel();
    }
}

/// Removes a file at once. Its blocks are freed when it is closed, which another thread waits for.
fn remove(path: &Path) {
    if let Ok(file) = std::fs::File::open(path)
        && disk::remove_file(path).is_ok()
    {
        let _ = std::thread::Builder::new().spawn(move || drop(file));
    }
}

/// Returns the directory of the journals, and the start of their names.
pub(crate) fn place(config: &Config) -> (PathBuf, String) {
    (std::env::current_dir().unwrap_or_default(), format!("{}.import-", config.text(key::DBFILENAME)))
}

/// Returns the files of journals whose names have this end.
pub(crate) fn files_with(config: &Config, end: &str) -> Vec<(JobName, PathBuf)> {
    let (directory, prefix) = place(config);
    let job = |name: &str| JobName::parse(name.strip_prefix(&prefix)?.strip_suffix(end)?.as_bytes());
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((job(entry.file_name().to_str()?)?, entry.path()))).collect()
}

fn path_of(job: JobName, config: &Config, end: &str) -> PathBuf {
    let (directory, prefix) = place(config);
    directory.join(format!("{prefix}{job}{end}"))
}

pub(crate) fn first_line(number: u64) -> Vec<u8> {
    format!("{}{number}\r\n", version::LINE_START).into_bytes()
}

pub(crate) fn end_line(end: Progress) -> Vec<u8> {
    format!("#end {:016x} {:016x}\r\n", end.history, end.offset).into_bytes()
}

pub(crate) fn last_line(crc: u64) -> Vec<u8> {
    format!("#crc64 {crc:016x}\r\n").into_bytes()
}

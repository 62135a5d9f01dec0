//! The journal of an import: the writes that follow the snapshot of a target without an append-only file.
//!
//! The first write to a key stands behind the value that the key had. So the journal gives the same result
//! on any later snapshot of the import, also on that of a replica, and when it is repeated.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use slotproof_model::migration::JobName;
use slotproof_model::{SlotSet, key_slot};

use super::aof::AofReader;
use super::{FileWriter, Replacement, Requests, version};
use crate::config::{Config, key};
use crate::data::Garbage;
use crate::disk;
use crate::engine::{Data, Place, Server};
use crate::rdb::crc64;
use crate::resp::{Args, OwnedArgs, Reply};

/// The thread gets about this number of bytes at once.
const PIECE: usize = 64 * 1024;
/// The import waits while more bytes than this are not written, so little is left for the freeze.
const AHEAD: usize = 1024 * 1024;
const UNFINISHED: &str = ".part";

/// The files of all journals. Each stands beside its snapshot, and is named after it.
#[derive(Debug, Default)]
pub(crate) struct Journals {
    files: BTreeMap<JobName, PathBuf>,
    /// Those that are being written.
    pub(crate) open: BTreeMap<JobName, Journal>,
}

impl Journals {
    /// Finds the journals of earlier processes, and removes the unfinished ones.
    pub(crate) fn find(config: &Config) -> Self {
        let (directory, prefix) = place(config);
        let mut files = BTreeMap::new();
        for entry in std::fs::read_dir(&directory).into_iter().flatten().flatten() {
            let name = entry.file_name().into_string().unwrap_or_default();
            let job =
                |suffix: &str| JobName::parse(name.strip_prefix(&prefix)?.strip_suffix(suffix)?.as_bytes());
            files.extend(job("").map(|job| (job, entry.path())));
            if job(UNFINISHED).is_some() {
                let _ = disk::remove_file(entry.path());
            }
        }
        Self { files, open: BTreeMap::new() }
    }

    pub(crate) fn begin(
        &mut self,
        job: JobName,
        config: &Config,
        garbage: &Arc<Garbage>,
    ) -> Result<(), String> {
        let [path, temporary] = ["", UNFINISHED].map(|end| path_of(job, config, end));
        self.files.insert(job, path.clone());
        let file = Replacement { temporary, path, incremental_fsync: true, turn: Arc::default() };
        let writer = FileWriter::start(file, garbage).map_err(|e| cannot_write(&e))?;
        let mut journal = Journal { writer, ready: Requests::default(), keys: HashSet::new(), crc: Some(0) };
        journal.write(format!("{}\r\n", version::line()).into_bytes());
        self.open.insert(job, journal);
        Ok(())
    }

    /// Returns whether the journal of a job is as far as it has to be: on disk, if it `is_whole`.
    pub(crate) fn is_ready(&mut self, job: JobName, config: &Config, is_whole: bool) -> Result<bool, String> {
        let Some(journal) = self.open.get_mut(&job) else { return Ok(true) };
        if self.files.get(&job) != Some(&path_of(job, config, "")) {
            return Err(cannot_write(&"dir or dbfilename has changed"));
        }
        if is_whole { journal.finish() } else { journal.check().map(|()| true) }
    }

    /// Returns the requests of a job's journal, if it has one.
    fn read(&self, job: JobName) -> Result<Option<AofReader>, String> {
        let Some(path) = self.files.get(&job).filter(|path| path.exists()) else { return Ok(None) };
        let bytes = std::fs::read(path).map_err(|e| e.to_string())?;
        version::check_line(&bytes).map_err(|later| later.to_string())?;
        let (requests, end) = bytes.split_at(bytes.len().saturating_sub(last_line(0).len()));
        if end != last_line(crc64(0, requests)) {
            return Err("its checksum is wrong".to_owned());
        }
        let mut reader = AofReader::new(0, i64::try_from(requests.len()).unwrap_or(i64::MAX));
        reader.feed(requests);
        Ok(Some(reader))
    }

    /// Removes the files of all other jobs. After a failure the next start tries again.
    pub(crate) fn retain(&mut self, is_needed: impl Fn(&JobName) -> bool) {
        for (_, path) in self.files.iter().filter(|(job, _)| !is_needed(job)) {
            let path = path.clone();
            let _ = std::thread::Builder::new().spawn(move || disk::remove_file(&path));
        }
        self.files.retain(|job, _| is_needed(job));
    }
}

/// A journal that is being written. It leaves no file unless it is finished.
#[derive(Debug)]
pub(crate) struct Journal {
    writer: FileWriter,
    ready: Requests,
    /// The keys whose value follows from the journal alone.
    keys: HashSet<Box<[u8]>>,
    /// The checksum so far. Absent as soon as it is written.
    crc: Option<u64>,
}

impl Journal {
    /// Adds a write that is about to run.
    pub(crate) fn add<'k>(&mut self, request: Args<'_>, keys: impl Iterator<Item = &'k [u8]>, data: &Data) {
        let replaces = ["del", "unlink", "mset"].iter().any(|name| request.is(0, name))
            || request.is(0, "set") && (request.len() == 3 || request.len() == 5 && request.is(3, "pxat"));
        for key in keys {
            if self.keys.insert(key.into()) && !replaces {
                self.ready.request(OwnedArgs::new([b"DEL", key]).args());
                if let Some((value, expiry)) = data.dbs[0].get_even_expired(key) {
                    self.ready.whole_key(key, value, expiry, &data.encoding_limits);
                }
            }
        }
        self.ready.request(request);
        if self.ready.ready() >= PIECE {
            self.write_ready();
        }
    }

    /// Whether further writes have to wait for the disk.
    pub(crate) fn falls_behind(&self) -> bool {
        self.writer.unwritten() > AHEAD && !self.writer.has_ended()
    }

    /// Fails if the file can't be written.
    fn check(&self) -> Result<(), String> {
        self.writer.failure().map_or(Ok(()), |why| Err(cannot_write(&why)))
    }

    /// Ends the journal after the last write. Returns whether all writes are on disk.
    fn finish(&mut self) -> Result<bool, String> {
        if self.keys.is_empty() {
            return Ok(true);
        }
        self.write_ready();
        if let Some(crc) = self.crc.take() {
            self.writer.write(last_line(crc));
            self.writer.begin_to_finish();
        }
        let has_ended = self.writer.has_ended();
        self.check().map(|()| has_ended)
    }

    fn write_ready(&mut self) {
        let piece = self.ready.take();
        self.write(piece);
    }

    fn write(&mut self, piece: Vec<u8>) {
        if let Some(crc) = &mut self.crc {
            *crc = crc64(*crc, &piece);
            self.writer.write(piece);
        }
    }
}

impl Server<'_> {
    /// Repeats the journal of an import for these slots. Replicas get it as one transaction, because a part
    /// of it would undo writes that they have.
    pub(crate) fn repeat_journal(&mut self, job: JobName, slots: &SlotSet) -> Result<(), String> {
        let result = self.load_journal(job, slots);
        if let (Err(_), Some(path)) = (&result, self.control.saves.journals.files.get(&job).cloned())
            && !self.control.keep_journal(&path)
        {
            self.control.saves.journals.files.remove(&job);
        }
        result
    }

    fn load_journal(&mut self, job: JobName, slots: &SlotSet) -> Result<(), String> {
        let Some(journal) = self.control.saves.journals.read(job)? else { return Ok(()) };
        self.control.log.notice(&format!("Loading the journal of hand-over {job}"));
        let (client, first) =
            (self.register_repeater(format!("journal:{job}")), self.control.propagation.mark());
        let mut reply = self.control.clients[client].outbox.lend();
        // This runs within a step of the cluster, so no command may call it.
        let cluster = self.control.cluster.take();
        let result = self.run_journal(client, &mut reply, journal, slots);
        self.control.cluster = cluster;
        if !self.is_within_request() {
            self.control.propagation.group(first);
        }
        self.control.clients[client].outbox.take_back(reply);
        self.forget(client);
        self.control.clients.remove(client);
        result
    }

    fn run_journal(
        &mut self,
        client: Place,
        reply: &mut Reply,
        mut journal: AofReader,
        slots: &SlotSet,
    ) -> Result<(), String> {
        let mut result = Ok(());
        while journal.read().map_err(|damage| damage.to_string())? {
            let request = journal.request();
            let command = self.control.commands.lookup(request).filter(|it| it.fits(request.len()));
            let command = command.ok_or("it has an unknown command")?;
            if command.keys(request).next().is_some_and(|key| slots.contains(key_slot(key))) {
                result = result.and(self.run_imported(client, reply, command, request));
            }
        }
        result
    }
}

/// Returns the directory of the journals, and the start of their names.
fn place(config: &Config) -> (PathBuf, String) {
    (std::env::current_dir().unwrap_or_default(), format!("{}.import-", config.text(key::DBFILENAME)))
}

fn path_of(job: JobName, config: &Config, end: &str) -> PathBuf {
    let (directory, prefix) = place(config);
    directory.join(format!("{prefix}{job}{end}"))
}

fn last_line(crc: u64) -> Vec<u8> {
    format!("#crc64 {crc:016x}\r\n").into_bytes()
}

fn cannot_write(why: &dyn std::fmt::Display) -> String {
    format!("The journal of the import can't be written: {why}")
}

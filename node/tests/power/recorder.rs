//! Watches the disks of some nodes. It puts their operations in one order, and lets one of them fail.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{Read, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use slotproof_model::{Message, wire};

use super::disk::{Disk, Moment};
use super::operation::{Operation, Request, VARIABLE};
use crate::support::TestServer;
use crate::support::folder::Folder;

/// The disk is this slow, so that a reply which does not wait for an fsync overtakes it.
const FSYNC_TIME: Duration = Duration::from_millis(2);

/// What goes wrong before the power fails. Writes and fsyncs are counted together, from 0.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Fault {
    #[default]
    None,
    /// This write or fsync fails. A write leaves its first half.
    Error(usize),
    /// The process is killed before this write or fsync.
    Kill(usize),
    /// A seeded fault: no fsync is done for the files or directories with this text in their name.
    NoFsync(&'static str),
    /// The fsync of each path that this function accepts gives EINVAL.
    InvalidFsync(fn(&Path) -> bool),
}

#[derive(Default)]
pub(crate) struct Record {
    pub(super) disks: BTreeMap<PathBuf, Disk>,
    /// A line for each operation on a disk.
    pub(super) log: Vec<String>,
    pub(super) sent: Vec<(Moment, Message)>,
    /// The numbers of the writes that a reply has called durable.
    pub(super) confirmed: Vec<(Moment, usize)>,
    pub(super) fault: Fault,
    /// If present, only the operations in this directory are counted. The order among nodes differs from run
    /// to run, so a common count would miss some operations.
    pub(super) victim: Option<PathBuf>,
    /// The first moment at which the power may fail.
    pub(super) first: Moment,
    pub(super) has_struck: bool,
    counted: usize,
    pub(crate) fsyncs: usize,
    is_over: bool,
}

pub(crate) struct Recorder {
    record: Arc<Mutex<Record>>,
    folder: Folder,
}

impl Recorder {
    pub(crate) fn new(fault: Fault) -> Self {
        let recorder = Self { record: Arc::default(), folder: Folder::empty() };
        recorder.begin(fault);
        let listener = UnixListener::bind(recorder.variable().1).expect("a socket");
        let record = Arc::clone(&recorder.record);
        std::thread::spawn(move || {
            let is_needed = |_: &UnixStream| record.lock().is_ok_and(|it| !it.is_over);
            for node in listener.incoming().flatten().take_while(is_needed) {
                let record = Arc::clone(&record);
                std::thread::spawn(move || serve(node, &record));
            }
        });
        recorder
    }

    /// Returns the variable of the environment with which a node is watched.
    pub(crate) fn variable(&self) -> (&'static str, PathBuf) {
        (VARIABLE, self.folder.path("socket"))
    }

    /// Starts a watched server. If the fault ends the start, the next start has to succeed.
    pub(super) fn start(&self, folder: &Folder, options: &str) -> TestServer {
        let export = format!("export {VARIABLE}='{}';", self.variable().1.display());
        let start = || folder.try_start(&export, options);
        let again = |said| if self.record().has_struck { start() } else { Err(said) };
        start().or_else(again).unwrap_or_else(|said| panic!("{said}"))
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("the recorder works")
    }

    /// Leaves all operations until now alone: neither the fault nor a power failure strikes them.
    pub(super) fn begin(&self, fault: Fault) {
        let record = &mut *self.record();
        (record.fault, record.first, record.counted) = (fault, record.log.len(), 0);
    }

    /// Notes that the writes up to this number have to survive from now on.
    pub(super) fn confirm(&self, write: usize) {
        let record = &mut *self.record();
        record.confirmed.push((record.log.len(), write));
    }

    pub(crate) fn durable_len(&self, file: &Path) -> u64 {
        self.record().disks.values().map(|disk| disk.durable_len(file) as u64).sum()
    }

    /// Ends the record while the nodes run.
    pub(super) fn finish(self) -> Record {
        let mut record = self.record();
        record.disks.values().for_each(Disk::assert_is_complete);
        std::mem::replace(&mut *record, Record { is_over: true, ..Record::default() })
    }

    /// Leaves only what is durable in the directories. Their nodes have ended.
    pub(crate) fn cut_power(self) {
        let record = &mut *self.record();
        record.is_over = true;
        for (root, disk) in &mut record.disks {
            let [durable, ..] = disk.extremes(record.log.len());
            disk.build(&durable, root);
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.record.lock().into_iter().for_each(|mut record| record.is_over = true);
        // This ends the thread that listens.
        let _ = UnixStream::connect(self.variable().1);
    }
}

/// Serves one operation. The record is locked while it runs.
fn serve(mut node: UnixStream, record: &Mutex<Record>) -> Option<()> {
    let mut len = [0; 8];
    node.read_exact(&mut len).ok()?;
    let mut bytes = vec![0; u64::from_le_bytes(len) as usize];
    node.read_exact(&mut bytes).ok()?;
    let Request { process, dir, operation } = postcard::from_bytes(&bytes).expect("a request");
    let (begun, is_fsync) = (record.lock().ok()?.log.len(), matches!(operation, Operation::Sync(_)));
    if is_fsync {
        std::thread::sleep(FSYNC_TIME);
    }
    let mut guard = record.lock().ok().filter(|it| !it.is_over)?;
    let record = &mut *guard;
    let counts = record.victim.as_ref().is_none_or(|victim| *victim == dir);
    let disk = record.disks.entry(dir.clone()).or_insert_with(|| Disk::new(&dir));
    let path = |inode: &u64| disk.path(*inode).unwrap_or_default();
    let (verb, path) = match &operation {
        Operation::Send(frame) => {
            record.sent.push((record.log.len(), wire::decode(frame).expect("a message")));
            return None;
        }
        Operation::Write { inode, at, bytes } => (format!("Write({at}, {})", bytes.len()), path(inode)),
        Operation::Sync(inode) | Operation::SetModified(inode) | Operation::SetLen { inode, .. } => {
            (format!("{operation:?}"), path(inode))
        }
        _ => (format!("{operation:?}"), dir),
    };
    let (line, now) = (format!("{verb} {}", path.display()), record.log.len() + 1);
    let number =
        (counts && (is_fsync || matches!(operation, Operation::Write { .. }))).then_some(record.counted);
    record.counted += usize::from(number.is_some());
    record.fsyncs += usize::from(is_fsync);
    match (record.fault, operation) {
        (Fault::Kill(at), _) if number == Some(at) => {
            kill_process(Pid::from_raw(process as i32)?, Signal::KILL).expect("a signal");
            let _ = node.read_exact(&mut [0]);
        }
        (Fault::InvalidFsync(strikes), _) if is_fsync && strikes(&path) => return node.write_all(&[2]).ok(),
        (Fault::Error(at), Operation::Sync(inode)) if number == Some(at) => disk.forget(inode),
        (Fault::Error(nth), Operation::Write { inode, at, mut bytes }) if number == Some(nth) => {
            bytes.truncate(bytes.len() / 2);
            if OpenOptions::new().write(true).open(path).and_then(|it| it.write_all_at(&bytes, at)).is_ok() {
                disk.record(Operation::Write { inode, at, bytes }, begun, now);
            }
        }
        (fault, operation) => {
            node.write_all(&[1]).and_then(|()| node.read_exact(&mut [0])).ok()?;
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if !matches!(fault, Fault::NoFsync(text) if is_fsync && name.contains(text)) {
                disk.record(operation, begun, now);
                record.log.push(line);
            }
            return Some(());
        }
    }
    record.log.push(format!("FAILS: {line}"));
    (record.has_struck, record.first) = (true, now);
    node.write_all(&[0]).ok()
}

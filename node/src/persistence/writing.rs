//! Replaces a file in a thread of its own. The new content is written to a temporary file, which
//! replaces the old file when all of it is on disk. So at any moment there is either the old file
//! or the new one, and it is complete.

use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;

use super::Account;
use super::scheduling::Yielding;
use crate::data::{Garbage, SetAside};
use crate::disk::{self, File, sync_directory};
use crate::rdb::{Piece, Sealer};

/// With incremental fsync, the number of bytes between two calls of fsync, as in Redis.
const BETWEEN_SYNCS: usize = 4 * 1024 * 1024;

/// What is written, and how.
#[derive(Clone, Debug)]
pub(crate) struct Replacement {
    /// The file that is written first.
    pub(crate) temporary: PathBuf,
    /// The file whose place it takes.
    pub path: PathBuf,
    /// Whether fsync is called while the content is written, and not only at the end.
    pub(crate) incremental_fsync: bool,
    /// Threads that use the same temporary file share this lock, and so work one after the other.
    pub(crate) turn: Arc<Mutex<()>>,
}

/// Why a file was not written.
#[derive(Debug)]
pub(crate) struct WriteError {
    /// The step that failed, with the word of Redis's log.
    pub step: &'static str,
    /// The error of the system.
    pub(crate) error: io::Error,
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}): {}", self.step, self.error)
    }
}

impl std::error::Error for WriteError {}

enum Order {
    Write(Piece, SetAside),
    SealWith(Sealer),
    GiveWay,
    LeaveCache,
    Sync,
    Finish,
    GiveUp,
}

/// A handle on a thread that writes a file. If all handles are dropped before
/// [`FileWriter::finish`], the old file stays.
#[derive(Clone, Debug)]
pub(crate) struct FileWriter {
    orders: Sender<Order>,
    progress: Arc<Progress>,
    accounts: Arc<Garbage>,
}

/// The progress of the thread.
#[derive(Debug, Default)]
struct Progress {
    /// Bytes that are not written yet.
    unwritten: AtomicUsize,
    written: AtomicU64,
    /// How many calls of [`FileWriter::sync`] have not had their fsync.
    owed_syncs: AtomicUsize,
    /// Whether the file must not be replaced any more.
    unwanted: AtomicBool,
    result: Mutex<Option<Result<(), WriteError>>>,
    /// Whether the result is there.
    ended: AtomicBool,
    /// Notified when there is less to write, and at the end.
    changed: Notify,
}

impl FileWriter {
    /// Starts the thread, which reports its use of memory to `accounts`.
    pub(crate) fn start(replacement: Replacement, accounts: &Arc<Garbage>) -> io::Result<Self> {
        Self::start_with(replacement, accounts, disk::rename)
    }

    /// Like [`Self::start`]. The thread calls `rename` to put the new file in its place.
    pub(crate) fn start_with(
        replacement: Replacement,
        accounts: &Arc<Garbage>,
        rename: impl Fn(&Path, &Path) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let (orders, received) = channel();
        let progress = Arc::new(Progress::default());
        let (garbage, seen) = (Arc::clone(accounts), Arc::clone(&progress));
        std::thread::Builder::new().name("write-file".into()).spawn(move || {
            let turn = replacement.turn.lock().unwrap_or_else(PoisonError::into_inner);
            let mut account = Account::new(&garbage);
            let written = write(&replacement, &received, &seen, &mut account, &rename);
            if !matches!(written, Ok(true)) {
                let _ = disk::remove_file(&replacement.temporary);
            }
            // This frees the bytes that have not been written.
            drop(received);
            account.report();
            let given_up = || WriteError { step: "cancel", error: io::ErrorKind::Interrupted.into() };
            let result = written.and_then(|is_whole| is_whole.then_some(()).ok_or_else(given_up));
            *seen.result.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
            drop(turn);
            seen.ended.store(true, Ordering::Release);
            seen.changed.notify_one();
        })?;
        Ok(Self { orders, progress, accounts: Arc::clone(accounts) })
    }

    /// Gives the thread the next part of the content. If the thread has failed,
    /// [`FileWriter::finish`] says why.
    pub(crate) fn write(&self, bytes: Vec<u8>) {
        self.write_piece(bytes.into());
    }

    /// Lets the thread seal all further content.
    pub(crate) fn seal_with(&self, sealer: Sealer) {
        self.give_way();
        let _ = self.orders.send(Order::SealWith(sealer));
    }

    /// Lets the thread give way to those that serve clients.
    pub(crate) fn give_way(&self) {
        let _ = self.orders.send(Order::GiveWay);
    }

    /// Lets the content leave the system's cache after each incremental fsync, because nothing will read it soon.
    pub(super) fn leave_cache(&self) {
        let _ = self.orders.send(Order::LeaveCache);
    }

    /// Like [`FileWriter::write`], after [`FileWriter::seal_with`].
    pub(crate) fn write_piece(&self, piece: Piece) {
        self.progress.unwritten.fetch_add(piece.len(), Ordering::Relaxed);
        let aside = self.accounts.unevictable.set_aside(piece.memory());
        let _ = self.orders.send(Order::Write(piece, aside));
    }

    /// Returns the size that the file has so far.
    pub(crate) fn written(&self) -> u64 {
        self.progress.written.load(Ordering::Relaxed)
    }

    /// How many bytes are not written yet.
    pub(crate) fn unwritten(&self) -> usize {
        self.progress.unwritten.load(Ordering::Relaxed)
    }

    /// Lets the thread bring the content so far to disk, still under its temporary name.
    pub(super) fn sync(&self) {
        self.progress.owed_syncs.fetch_add(1, Ordering::Relaxed);
        let _ = self.orders.send(Order::Sync);
    }

    /// Whether each call of [`FileWriter::sync`] has had its effect.
    pub(super) fn is_synced(&self) -> bool {
        self.progress.owed_syncs.load(Ordering::Relaxed) == 0
    }

    /// Whether the thread has ended. Before [`FileWriter::finish`] this means that it has failed.
    pub(crate) fn has_ended(&self) -> bool {
        self.progress.ended.load(Ordering::Acquire)
    }

    /// Waits until the thread has written something, or has ended. Only one task may wait.
    pub(crate) async fn progress(&self) {
        self.progress.changed.notified().await;
    }

    /// Returns why the thread has failed, if it has.
    pub(super) fn failure(&self) -> Option<String> {
        let result = self.progress.result.lock().unwrap_or_else(PoisonError::into_inner);
        result.as_ref()?.as_ref().err().map(|failure| failure.error.to_string())
    }

    /// Like [`FileWriter::finish`], but does not wait.
    pub(super) fn begin_to_finish(&self) {
        let _ = self.orders.send(Order::Finish);
    }

    /// Brings the content to disk, and replaces the old file.
    pub(crate) async fn finish(&self) -> Result<(), WriteError> {
        self.begin_to_finish();
        while !self.has_ended() {
            self.progress().await;
        }
        let result = self.progress.result.lock().unwrap_or_else(PoisonError::into_inner).take();
        result.unwrap_or_else(|| Err(WriteError { step: "thread", error: io::Error::other("it has ended") }))
    }

    /// Cancels the work. The old file stays, unless it is being replaced at this moment.
    pub(crate) fn cancel(&self) {
        self.progress.unwanted.store(true, Ordering::Release);
        let _ = self.orders.send(Order::GiveUp);
    }
}

/// Writes the content that arrives. Returns false if the file was not replaced because the work was
/// cancelled.
fn write(
    replacement: &Replacement,
    orders: &Receiver<Order>,
    progress: &Progress,
    account: &mut Account<'_>,
    rename: &dyn Fn(&Path, &Path) -> io::Result<()>,
) -> Result<bool, WriteError> {
    let at = |step| move |error| WriteError { step, error };
    let is_unwanted = || progress.unwanted.load(Ordering::Acquire);
    if is_unwanted() {
        return Ok(false);
    }
    let mut file = File::create(&replacement.temporary).map_err(at("open"))?;
    let (mut unsynced, mut sealer, mut stays_cached) = (0, Sealer::default(), true);
    let mut yielding: Option<Yielding> = None;
    loop {
        match orders.recv() {
            Ok(Order::SealWith(given)) => sealer = given,
            Ok(Order::GiveWay) => yielding = yielding.or_else(|| Some(Yielding::as_helper())),
            Ok(Order::LeaveCache) => stays_cached = false,
            Ok(Order::Write(piece, aside)) => {
                let (given, bytes) = (piece.len(), sealer.seal(piece));
                let written = file.write_all(&bytes);
                let len = bytes.len();
                drop(bytes);
                account.report();
                drop(aside);
                progress.written.fetch_add(len as u64, Ordering::Relaxed);
                progress.unwritten.fetch_sub(given, Ordering::Relaxed);
                progress.changed.notify_one();
                written.map_err(at("write"))?;
                yielding.iter_mut().for_each(Yielding::give_way);
                unsynced += len;
                if replacement.incremental_fsync && unsynced >= BETWEEN_SYNCS {
                    file.sync_data().map_err(at("fsync"))?;
                    unsynced = 0;
                    if !stays_cached {
                        file.leave_cache();
                    }
                }
            }
            Ok(Order::Sync) => {
                if std::mem::take(&mut unsynced) > 0 {
                    file.sync_data().map_err(at("fsync"))?;
                }
                progress.owed_syncs.fetch_sub(1, Ordering::Relaxed);
            }
            Ok(Order::Finish) => break,
            Ok(Order::GiveUp) | Err(_) => return Ok(false),
        }
        if is_unwanted() {
            return Ok(false);
        }
    }
    file.sync_all().map_err(at("fsync"))?;
    if is_unwanted() {
        return Ok(false);
    }
    rename(&replacement.temporary, &replacement.path).map_err(at("rename"))?;
    sync_directory(&replacement.path).map_err(at("fsyncFileDir"))?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        runtime.block_on(future)
    }

    /// Starts threads that replace `file` in a directory.
    fn starter(dir: &Path) -> impl Fn() -> FileWriter {
        let replacement = Replacement {
            temporary: dir.join("temp"),
            path: dir.join("file"),
            incremental_fsync: true,
            turn: Arc::default(),
        };
        move || FileWriter::start(replacement.clone(), &Arc::default()).expect("a thread starts")
    }

    #[test]
    fn a_file_is_replaced_as_a_whole_or_not_at_all() {
        let dir = tempfile::tempdir().expect("a directory");
        let start = starter(dir.path());
        let files = || std::fs::read_dir(dir.path()).expect("a directory").count();
        let content = || std::fs::read(dir.path().join("file")).expect("the file");
        let writer = start();
        writer.write(b"one ".to_vec());
        writer.write(vec![b'x'; BETWEEN_SYNCS]);
        assert!(run(writer.finish()).is_ok());
        assert_eq!((content().len(), files(), writer.unwritten()), (4 + BETWEEN_SYNCS, 1, 0));
        // A writer that is cancelled leaves nothing to the next one, which uses the same temporary
        // file.
        let (given_up, writer) = (start(), start());
        given_up.write(b"two".to_vec());
        writer.write(b"three".to_vec());
        given_up.cancel();
        assert!(run(writer.finish()).is_ok());
        assert_eq!(run(given_up.finish()).expect_err("given up").step, "cancel");
        assert_eq!((content(), files()), (b"three".to_vec(), 1));
    }

    #[test]
    fn a_failed_write_is_reported_and_changes_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let start = starter(dir.path());
        std::fs::create_dir(dir.path().join("temp")).expect("a directory");
        let writer = start();
        writer.write(vec![0; 10]);
        assert_eq!(run(writer.finish()).expect_err("no file").step, "open");
        std::fs::remove_dir(dir.path().join("temp")).expect("removed");
        std::fs::create_dir(dir.path().join("file")).expect("a directory");
        assert_eq!(run(start().finish()).expect_err("no file").step, "rename");
        assert!(!dir.path().join("temp").exists());
    }
}

//! Groups of writes on their way to the file.

use std::io;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use slotproof_model::Progress;

use super::{Aof, Fsync, Reached, State};
use crate::persistence::aof::{AppendedFile, Directory, Manifest, reason};

/// At most this number of threads call fsync at the same time for `always`.
const FLIGHTS: usize = 4;
/// An fsync that takes less time than this is short. A group of writes waits at most this long for
/// more clients to join it.
pub(crate) const SHORT_FSYNC: Duration = Duration::from_millis(1);
/// A buffer that is larger than this is freed, in bytes.
const KEPT_CAPACITY: usize = 4 * 1024 * 1024;

/// The file that writes go to.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) file: Arc<AppendedFile>,
    /// How many bytes are known to be written.
    pub(crate) len: u64,
    /// How many bytes from the start are durable.
    pub(crate) synced: u64,
}

impl Target {
    /// Returns how many of the written bytes may not be durable.
    pub(super) fn unsynced(&self) -> u64 {
        self.len.saturating_sub(self.file.durable_len())
    }
}

/// A group of writes on its way to the file.
#[derive(Debug)]
pub(crate) struct Flight {
    group: u64,
    at: u64,
    len: usize,
    /// The size of the buffer that holds it.
    capacity: usize,
    /// Whether fsync is called for it.
    sync: bool,
    /// How far the file goes with it, if it ends with the last mark.
    progress: Option<Progress>,
    begun: Instant,
    /// Present when a thread is done: the bytes of the group, and the result.
    done: Option<(Vec<u8>, io::Result<()>)>,
}

/// The group that a thread writes next, without a detour through the main thread.
#[derive(Debug, Default)]
pub(crate) struct Handoff(Mutex<Next>);

#[derive(Debug, Default)]
struct Next {
    /// How many threads write. Each of them checks for a next group before it ends.
    threads: usize,
    /// The last group. It grows until a thread takes it.
    ready: Option<Work>,
}

impl Handoff {
    fn lock(&self) -> MutexGuard<'_, Next> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that another thread begins to write.
    pub(crate) fn add_thread(&self) {
        self.lock().threads += 1;
    }

    /// Whether a group waits for a thread.
    pub(crate) fn has_next(&self) -> bool {
        self.lock().ready.is_some()
    }

    /// Returns the next group for a thread that is done with one. Without a next group the thread
    /// ends.
    pub(crate) fn next(&self) -> Option<Work> {
        let mut next = self.lock();
        let work = next.ready.take();
        next.threads -= usize::from(work.is_none());
        work
    }
}

/// What a thread does for the file.
#[derive(Debug)]
pub(crate) enum Work {
    /// Writes a group.
    Write { to: Arc<AppendedFile>, at: u64, bytes: Vec<u8>, sync: bool },
    /// Ends one incremental file and begins the next.
    Open { old: Option<(Arc<AppendedFile>, u64)>, directory: Directory, manifest: Manifest, save: bool },
    /// Makes a file durable to which nothing more is written.
    Close { old: Arc<AppendedFile>, len: u64 },
}

/// The result of a piece of [`Work`].
#[derive(Debug)]
pub(crate) enum Done {
    Written {
        at: u64,
        bytes: Vec<u8>,
        took: Duration,
        result: io::Result<()>,
    },
    Opened {
        manifest: Manifest,
        result: Result<AppendedFile, String>,
    },
    Closed {
        result: io::Result<()>,
    },
    /// The result of an fsync beside the writes.
    Synced {
        file: Arc<AppendedFile>,
        len: u64,
        result: io::Result<()>,
    },
}

impl Work {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Write { to, at, bytes, sync } => {
                let begun = Instant::now();
                let result = to.write(at, &bytes, sync);
                Done::Written { at, bytes, took: begun.elapsed(), result }
            }
            Self::Open { old, directory, manifest, save } => {
                let result = open_next(old, &directory, &manifest, save);
                Done::Opened { manifest, result }
            }
            Self::Close { old, len } => Done::Closed { result: old.sync(len) },
        }
    }
}

/// Opens the last file of a manifest, empty, and saves the manifest if writes count from now on.
fn open_next(
    old: Option<(Arc<AppendedFile>, u64)>,
    directory: &Directory,
    manifest: &Manifest,
    save: bool,
) -> Result<AppendedFile, String> {
    if let Some((old, len)) = old {
        // Otherwise, after a power failure, the next file could be complete and this one not.
        old.sync(len).map_err(|e| format!("Fail to fsync the AOF file: {}", reason(&e)))?;
    }
    let name = manifest.incremental.last().map(|part| part.name.clone()).unwrap_or_default();
    let file = directory.open(&name, true)?;
    if save {
        directory.save(manifest)?;
    }
    Ok(file)
}

impl Aof {
    /// Returns how many bytes are on their way to the file.
    pub(super) fn flying(&self) -> usize {
        match (self.flights.front(), self.flights.back()) {
            (Some(first), Some(last)) => (last.at - first.at) as usize + last.len,
            _ => 0,
        }
    }

    /// Returns the memory of all buffers, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let flights = self.flights.iter().map(|flight| flight.capacity);
        self.gathered.capacity() + self.spare.capacity() + flights.sum::<usize>()
    }

    /// Whether it is worth waiting for more writes to join the current group while no other is on its
    /// way. Clients that have just got their replies often write again at once. If an fsync is short,
    /// one fsync should serve all of them. If it is long, a part of the clients is enough, because
    /// several fsyncs run at the same time.
    pub(crate) fn is_growing(&self) -> bool {
        if self.fsync != Fsync::Always || self.gathered.is_empty() || !self.flights.is_empty() {
            return false;
        }
        let Some((clients, when)) = self.released else { return false };
        let enough = if self.fsync_time < SHORT_FSYNC { clients } else { clients.div_ceil(FLIGHTS) };
        let ready = self.waiting.iter().rev().take_while(|group| **group == self.group).count();
        ready < enough && when.elapsed() < SHORT_FSYNC
    }

    /// Leaves the gathered writes to the threads that are writing. If these take long, it returns
    /// the writes for another thread.
    fn next_flight(&mut self, no_fsync: bool) -> Option<Work> {
        let handoff = Arc::clone(&self.handoff);
        let mut next = handoff.lock();
        if let (Some(Work::Write { bytes, sync, .. }), Some(last)) =
            (&mut next.ready, self.flights.back_mut())
        {
            if !self.gathered.is_empty() {
                bytes.append(&mut self.gathered);
                *sync |= !no_fsync;
                (last.group, last.len, last.sync) = (self.group, bytes.len(), *sync);
                last.capacity = bytes.capacity();
                last.progress = Some(self.reached.gathered);
                self.group += 1;
            }
        } else if !self.gathered.is_empty() {
            next.ready = self.take_group(self.gathered.len(), no_fsync);
        }
        let is_late = self.flights.back().is_some_and(|last| last.begun.elapsed() >= SHORT_FSYNC);
        if next.threads == 0 || is_late && next.threads < FLIGHTS { next.ready.take() } else { None }
    }

    /// Takes the first `end` bytes of the gathered writes as a group.
    fn take_group(&mut self, end: usize, no_fsync: bool) -> Option<Work> {
        let target = self.target.as_ref()?;
        let rest = match end == self.gathered.len() {
            true => mem::take(&mut self.spare),
            false => self.gathered.split_off(end),
        };
        let bytes = mem::replace(&mut self.gathered, rest);
        let group = match &mut self.cut {
            Some((end, group)) => {
                *end = 0;
                *group
            }
            None => {
                self.group += 1;
                self.group - 1
            }
        };
        let at = self.flights.back().map_or(target.len, |last| last.at + last.len as u64);
        // A master that has become a replica may still owe replies.
        let owes_replies = !self.waiting.is_empty();
        let sync = Fsync::of(self.directive, self.is_master || owes_replies) == Fsync::Always && !no_fsync;
        let (len, capacity, begun) = (bytes.len(), bytes.capacity(), Instant::now());
        let progress = self.gathered.is_empty().then_some(self.reached.gathered);
        self.flights.push_back(Flight { group, at, len, capacity, sync, progress, begun, done: None });
        Some(Work::Write { to: Arc::clone(&target.file), at, bytes, sync })
    }

    /// Returns the next piece of work, if there is any.
    pub(crate) fn next_work(&mut self, no_fsync: bool) -> Option<Work> {
        let waits = self.failure.as_ref().is_some_and(|failure| Instant::now() < failure.retry);
        let has_failed = self.flights.iter().any(|flight| matches!(flight.done, Some((_, Err(_)))));
        if self.is_changing || waits || has_failed {
            return None;
        }
        if self.fsync == Fsync::Always && !self.flights.is_empty() && self.cut.is_none() {
            return self.next_flight(no_fsync);
        }
        if !self.flights.is_empty() {
            return None;
        }
        let end = self.cut.map_or(self.gathered.len(), |(end, _)| end);
        if end > 0 && self.target.is_some() {
            return self.take_group(end, no_fsync);
        }
        let old = self.target.as_ref().map(|target| (Arc::clone(&target.file), target.len));
        let work = if self.cut.is_some() {
            let (directory, mut manifest) = (self.directory.clone()?, self.manifest.clone());
            manifest.add_incremental(&directory.file);
            Work::Open { old, directory, manifest, save: self.state == State::On }
        } else {
            let (old, len) = old.filter(|_| self.state == State::Ending)?;
            Work::Close { old, len }
        };
        self.is_changing = true;
        Some(work)
    }

    /// Notes that a thread is done with the group at this offset. After a failure, all groups that are
    /// not acknowledged have to be written again, once all threads are done. Returns the failure then.
    pub(crate) fn written(&mut self, at: u64, bytes: Vec<u8>, result: io::Result<()>) -> Option<String> {
        if let Some(flight) = self.flights.iter_mut().find(|flight| flight.at == at) {
            flight.done = Some((bytes, result));
        }
        // Without a file the writes are not needed any more.
        let is_needed = self.target.is_some();
        while let Some(Flight { done: Some((_, result)), .. }) = self.flights.front()
            && (result.is_ok() || !is_needed)
            && let Some(Flight { group, len, sync, progress, done: Some((mut bytes, _)), .. }) =
                self.flights.pop_front()
        {
            self.synced_group = self.facts().durable().unwrap_or(self.synced_group);
            self.kept = self.kept.max(group);
            if let Some(target) = &mut self.target {
                target.len += len as u64;
                self.size += len as u64;
                self.reached.written = progress.unwrap_or(self.reached.written);
                if sync {
                    target.synced = target.len;
                    self.reached.durable = self.reached.written;
                }
            }
            bytes.clear();
            if bytes.capacity() <= KEPT_CAPACITY {
                self.spare = bytes;
            }
        }
        let Some(Flight { done: Some((_, Err(e))), .. }) = self.flights.front() else { return None };
        let why = reason(e);
        if self.flights.iter().any(|flight| flight.done.is_none()) {
            return None;
        }
        let mut again = Vec::new();
        self.flights.drain(..).filter_map(|flight| flight.done).for_each(|(bytes, _)| again.extend(bytes));
        if let Some((end, _)) = &mut self.cut {
            *end += again.len();
        }
        again.append(&mut self.gathered);
        self.gathered = again;
        if let Some(target) = &self.target {
            target.file.go_on_at(target.len);
        }
        Some(why)
    }

    /// Refuses writes until the file has been rewritten, if a failed fsync may have lost some.
    pub(crate) fn check_after_fsync(&mut self, why: &str) {
        if self.target.as_ref().is_some_and(|target| target.file.lacks_writes()) {
            (self.fsync_failure, self.scheduled) = (Some(why.to_owned()), true);
        }
    }

    /// Drops the gathered writes, because they are not needed any more, and releases all replies
    /// that wait for them.
    pub(crate) fn forget_writes(&mut self) {
        self.gathered.clear();
        self.cut = None;
        (self.target, self.failure) = (None, None);
        self.reached = Reached::default();
        self.flights.iter_mut().for_each(|flight| flight.progress = None);
        self.kept = self.group;
        self.group += 1;
        self.ring.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;

    use super::*;

    /// Takes the next group for a thread, and writes it.
    fn write(aof: &mut Aof, bytes: &[u8]) -> (u64, Vec<u8>, io::Result<()>) {
        aof.gathered.extend(bytes);
        let work = aof.next_work(false).or_else(|| aof.handoff.next()).expect("a group");
        let Done::Written { at, bytes, result, .. } = work.run() else { panic!("no group") };
        (at, bytes, result)
    }

    #[test]
    fn after_a_failure_no_later_group_is_acknowledged_before_all_are_written_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = Directory::new(dir.path().as_os_str().as_bytes(), b"a");
        let file = Arc::new(directory.open(b"file", true).expect("a file"));
        let mut aof =
            Aof { fsync: Fsync::Always, target: Some(Target { file, len: 0, synced: 0 }), ..Aof::default() };
        aof.handoff.add_thread();
        let [first, second, third, fourth] = [b"1 ", b"2 ", b"3 ", b"4 "].map(|bytes| write(&mut aof, bytes));
        assert_eq!(aof.flying(), 8);
        assert_eq!(aof.written(third.0, third.1, third.2), None);
        assert_eq!(aof.kept, 0, "the first group is not durable yet");
        assert_eq!(aof.written(first.0, first.1, first.2), None);
        assert_eq!(aof.kept, 1);
        assert_eq!(aof.written(second.0, second.1, Err(io::Error::other("no fsync"))), None);
        aof.gathered.extend(b"5 ");
        assert!(aof.next_work(false).is_none(), "a thread still writes");
        assert_eq!(aof.written(fourth.0, fourth.1, fourth.2), Some("no fsync".to_owned()));
        assert_eq!((aof.kept, &aof.gathered[..]), (1, &b"2 3 4 5 "[..]));
        let (at, bytes, result) = write(&mut aof, b"6 ");
        assert_eq!((at, aof.written(at, bytes, result)), (2, None));
        let target = aof.target.as_ref().expect("a file");
        assert_eq!((aof.kept, target.len, target.synced), (aof.group - 1, 12, 12));
        assert_eq!(std::fs::read(directory.path_of(b"file")).expect("the file"), b"1 2 3 4 5 6 ");
    }
}

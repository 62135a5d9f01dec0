//! The running save, and the results of earlier ones.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use slotproof_model::Progress;
use slotproof_model::migration::JobName;

use super::keeping::Keeper;
use super::{Dump, FileWriter, Journals, NameLocks};
use crate::observe::unix_micros;
use crate::resp::parse_i64;

/// After a failure, save points and scheduled saves wait for this number of seconds.
pub(crate) const RETRY_SECONDS: i64 = 5;

/// The running save, and the results of earlier ones.
#[derive(Debug)]
pub(crate) struct Saves {
    pub(crate) running: Option<Running>,
    /// Whether BGSAVE has to begin as soon as possible.
    pub(crate) scheduled: bool,
    /// How many saves have begun. This is also the number of the running save.
    pub(crate) last_number: u64,
    pub(crate) results: Results,
    /// How many changes there had been when the data was last saved.
    pub(crate) saved_changes: u64,
    /// The file that `dir` and `dbfilename` named at the start. The next start will probably load it,
    /// also if an operator has changed them meanwhile to make a backup.
    pub(crate) first_path: PathBuf,
    /// How far the data in that file goes at least.
    pub(crate) progress: Progress,
    /// Whether the last background save failed.
    pub(crate) failed: bool,
    /// When the data was last saved, as Unix time in seconds. The start counts as a save.
    pub(crate) saved_unix: i64,
    /// When a save last began.
    pub(crate) tried_unix: i64,
    /// How long the last background save took.
    pub(crate) took_seconds: Option<i64>,
    /// How many bytes were copied for that save because they were about to change.
    pub(crate) last_copied: usize,
    /// Threads that write the temporary file work one after the other.
    pub(crate) turn: Arc<Mutex<()>>,
    /// The files that no other server may write.
    pub(crate) locks: NameLocks,
    /// The imports that the snapshot may lack.
    pub(crate) journals: Journals,
    pub(crate) keeper: Keeper,
}

impl Default for Saves {
    fn default() -> Self {
        Self {
            running: None,
            scheduled: false,
            last_number: 0,
            results: Results::default(),
            saved_changes: 0,
            first_path: PathBuf::new(),
            progress: Progress::default(),
            failed: false,
            saved_unix: unix_micros() / 1_000_000,
            tried_unix: 0,
            took_seconds: None,
            last_copied: 0,
            turn: Arc::default(),
            locks: NameLocks::default(),
            journals: Journals::default(),
            keeper: Keeper::default(),
        }
    }
}

/// A save that is under way.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) number: u64,
    /// Whether it is a background save: BGSAVE or a save point.
    pub(crate) in_background: bool,
    /// Present if a barrier has begun it.
    pub(crate) waiter: Option<Waiter>,
    pub(crate) started_unix: i64,
    /// When it began, and when it last made a piece ready.
    pub(crate) begun: Instant,
    pub(crate) advanced: Instant,
    /// How many changes there had been when it began.
    pub(crate) changes: u64,
    /// How far its data goes, if it writes [`Saves::first_path`].
    pub(crate) progress: Option<Progress>,
    /// The journals that it replaces.
    pub(crate) journals: Vec<JobName>,
    /// Whether it writes another file than `dbfilename`.
    pub(crate) is_aside: bool,
    /// The ids of clients that wait for its end.
    pub(crate) waiting: Vec<u64>,
    pub(crate) dump: Dump,
    pub(crate) writer: FileWriter,
    /// The directory of the file.
    pub(crate) place: PathBuf,
    /// The break that `rdb-key-save-delay` asks for after each key.
    pub(crate) delay: Duration,
    /// The end of its pause of writes, while the disk is too slow for them.
    pub(crate) pauses_until_ms: Option<i64>,
}

/// What waits for a barrier. A later variant is more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Waiter {
    /// A record that begins no save, and waits for the next one.
    IdleRecord,
    Record,
    Import,
}

/// How the saves to `dbfilename` have ended.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// The number of the last save that is on disk.
    pub(crate) saved: u64,
    /// The number of the last save that has failed, and the reason.
    pub(crate) failed: Option<(u64, String)>,
    /// Before this time only the first attempt of an import begins a save.
    pub(crate) pause_ends: Option<Instant>,
}

impl Results {
    /// Notes a success. The pause keeps records from using the disk for more than half of the time.
    pub(crate) fn note_saved(&mut self, number: u64, took: Duration) {
        (self.saved, self.pause_ends) = (number, Some(Instant::now() + took));
    }

    pub(crate) fn note_failed(&mut self, number: u64, why: String) {
        self.failed = Some((number, why));
        self.pause_ends = Some(Instant::now() + Duration::from_secs(RETRY_SECONDS.unsigned_abs()));
    }
}

impl Saves {
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number + 1
    }
}

/// The save points of the directive `save`: seconds, and changes.
pub(crate) fn save_points(value: &[u8]) -> Vec<(i64, u64)> {
    let words: Vec<&[u8]> = value.split(|&b| b == b' ').collect();
    let pair = |pair: &[&[u8]; 2]| Some((parse_i64(pair[0])?, u64::try_from(parse_i64(pair[1])?).ok()?));
    words.as_chunks::<2>().0.iter().filter_map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::save_points;

    #[test]
    fn save_points_are_pairs() {
        assert_eq!(save_points(b"3600 1 300 100"), [(3600, 1), (300, 100)]);
        assert_eq!(save_points(b""), []);
    }
}

//! A dump of the whole data set as an RDB file, written while clients are served.
//!
//! The file shows the databases at one moment (see [`crate::data::SnapshotSink`]). Only two things
//! wait in memory: the next piece, and data that had to be copied early because it was about to
//! change. If they take more than `most` bytes, the dump ends.
//!
//! The server only encodes the keys. Another thread compresses them and computes the checksum ([`Sealer`]).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::Requests;
use super::scheduling::{Rests, ShortSlices};
use crate::data::{
    Garbage, Keyspace, Outline, Progress, SetAside, SnapshotSink, UseNote, ValuePart, ValueRef,
};
use crate::rdb::{Piece, RdbFile, Sealer};

/// A piece has about this number of bytes at most.
pub(crate) const PIECE: usize = 64 * 1024;
/// The shortest and the longest time for a piece. Within these limits it takes half of the time
/// that has passed since the last piece. So a client that sends one request after the other hardly
/// waits, and a busy server still spends up to a third of its time on the dump.
const SHORTEST_TURN: Duration = Duration::from_micros(100);
const LONGEST_TURN: Duration = Duration::from_millis(1);

/// If the snapshot keeps more bytes than this of large collections, these come before other keys.
const MOST_KEPT: usize = 16 * 1024 * 1024;

/// A dump that is being written.
#[derive(Debug)]
pub struct Dump {
    /// The number of its snapshot.
    id: u64,
    output: Arc<Mutex<Output>>,
    /// The databases that are not written yet, the next one last.
    left: Vec<usize>,
    /// How many keys there were when it began.
    total: u64,
    rests: Rests,
    _slices: ShortSlices,
}

/// The result of one step of a dump.
#[derive(Debug, PartialEq, Eq)]
pub enum DumpStep {
    /// The next piece; more follows.
    More(Vec<u8>),
    /// The last piece.
    Done(Vec<u8>),
    /// The rest of the dump is lost: too many keys changed at once, or the dump was ended.
    Lost,
}

/// Like [`DumpStep`], for a dump whose pieces a [`Sealer`] gets.
pub(crate) enum RawStep {
    /// More follows. The piece is absent while it is not worth a thread's time.
    More(Option<Piece>),
    Done(Piece),
    Lost,
}

impl Dump {
    /// Begins the snapshot with the number `id` in all databases. With `began`, which is the current time, the
    /// file says how keys were used. `wake` is notified if the dump is cut.
    pub(crate) fn start(
        id: u64,
        dbs: &mut [Keyspace],
        file: Form,
        began: Option<i64>,
        garbage: &Garbage,
        wake: Arc<Notify>,
    ) -> Self {
        let output = Output {
            file,
            untaken: 0,
            most: usize::MAX,
            cut: false,
            keys: 0,
            taken_keys: 0,
            piece_keys: u64::MAX,
            taken: Instant::now(),
            until: Instant::now(),
            looked: 0,
            asked: false,
            copied: 0,
            kept: 0,
            aside: garbage.unevictable.set_aside(0),
            wake,
        };
        let output = Arc::new(Mutex::new(output));
        let (mut left, mut total) = (Vec::new(), 0);
        for (number, db) in dbs.iter_mut().enumerate().filter(|(_, db)| !db.is_empty()) {
            left.insert(0, number);
            total += db.len() as u64;
            lock(&output).file.sizes(number, db.len(), db.expires());
            let to = Database { number, output: Arc::clone(&output) };
            db.start_snapshot(id, Arc::new(Mutex::new(to)), began);
        }
        Self { id, output, left, total, rests: Rests::new(), _slices: ShortSlices::new() }
    }

    /// Writes the next piece.
    pub fn go_on(&mut self, dbs: &mut [Keyspace]) -> DumpStep {
        match self.take_turn(dbs) {
            Progress::More => DumpStep::More(lock(&self.output).end_turn(Form::take)),
            Progress::Done => DumpStep::Done(lock(&self.output).end_turn(Form::take)),
            Progress::Lost => DumpStep::Lost,
        }
    }

    /// Like [`Self::go_on`], after [`Self::seal_later`].
    pub(crate) fn encode(&mut self, dbs: &mut [Keyspace]) -> RawStep {
        let progress = self.take_turn(dbs);
        let mut output = lock(&self.output);
        let is_due = output.file.ready() >= PIECE || output.piece_keys != u64::MAX;
        match progress {
            Progress::More => RawStep::More(output.end_turn(|file| is_due.then(|| file.take_piece()))),
            Progress::Done => RawStep::Done(output.end_turn(Form::take_piece)),
            Progress::Lost => RawStep::Lost,
        }
    }

    /// Writes keys for one turn.
    fn take_turn(&mut self, dbs: &mut [Keyspace]) -> Progress {
        {
            let mut output = lock(&self.output);
            let now = Instant::now();
            let turn = (now - output.taken) / 2;
            let turn = if self.rests.begin_turn(turn <= SHORTEST_TURN) { SHORTEST_TURN } else { turn };
            (output.asked, output.until) = (true, now + turn.clamp(SHORTEST_TURN, LONGEST_TURN));
        }
        while let Some(&number) = self.left.last() {
            // SWAPDB may have given the keys to another database. A value that was begun comes first.
            let within_value = lock(&self.output).file.is_within_value();
            let has = |number: &usize| dbs[*number].has_snapshot(self.id, within_value);
            let number = Some(number).filter(has).or_else(|| (0..dbs.len()).find(has));
            let progress = number.map(|number| dbs[number].go_on_with_snapshot(self.id));
            match progress.unwrap_or(Progress::Lost) {
                Progress::More => return Progress::More,
                Progress::Done => drop(self.left.pop()),
                Progress::Lost => {
                    self.end(dbs);
                    return Progress::Lost;
                }
            }
        }
        let mut output = lock(&self.output);
        if output.file.ready() > PIECE {
            return Progress::More;
        }
        output.file.finish();
        Progress::Done
    }

    /// Ends the dump before it is done.
    pub fn end(&self, dbs: &mut [Keyspace]) {
        dbs.iter_mut().for_each(|db| db.end_snapshot(self.id));
    }

    /// Leaves the compression and the checksum to the result. The pieces then come from [`Self::encode`].
    pub(crate) fn seal_later(&self) -> Sealer {
        match &mut lock(&self.output).file {
            Form::Rdb(file) => file.seal_later(),
            Form::Requests(_) => Sealer::default(),
        }
    }

    /// Returns the break that has to follow a turn with so many keys: their `rdb-key-save-delay`, or a rest. The
    /// server has run this number of `commands`.
    pub(crate) fn pause(&mut self, delay: Duration, keys: u64, commands: u64) -> Duration {
        delay.saturating_mul(u32::try_from(keys).unwrap_or(u32::MAX)).max(self.rests.due(commands))
    }

    /// Returns how many bytes wait in memory: those that are ready and not taken yet, and those that
    /// were copied early.
    pub(crate) fn ready(&self) -> usize {
        lock(&self.output).held()
    }

    /// Whether more bytes were ready than may wait. The rest of the dump is lost then.
    pub(crate) fn is_cut(&self) -> bool {
        lock(&self.output).cut
    }

    /// Returns how many keys are written, and how many the whole dump has.
    pub fn keys(&self) -> (u64, u64) {
        (lock(&self.output).keys, self.total)
    }

    /// Returns how many keys are in the pieces that were taken. Keys that were written early count
    /// for the next piece, so they do not shorten the breaks of `rdb-key-save-delay`.
    pub(crate) fn taken_keys(&self) -> u64 {
        lock(&self.output).taken_keys
    }

    /// Returns how many bytes were copied early because clients were about to change them. The
    /// copy-on-write of a forked process would have copied this data.
    pub fn copied(&self) -> usize {
        lock(&self.output).copied
    }

    /// Limits a piece to this number of keys. Keys that have to be written early do not count.
    pub fn limit_keys(&self, keys: u64) {
        lock(&self.output).piece_keys = keys.max(1);
    }

    /// Makes the pieces short if a break of this length has to follow each key. So INFO shows steady
    /// progress.
    pub(crate) fn expect_breaks(&self, delay: Duration) {
        const BREAK: Duration = Duration::from_millis(10);
        if !delay.is_zero() {
            self.limit_keys(u64::try_from(BREAK.as_nanos() / delay.as_nanos()).unwrap_or(u64::MAX));
        }
    }

    /// Notes that `untaken` bytes of earlier pieces are still in memory. Together with the ready
    /// bytes there may be `most` bytes.
    pub(crate) fn bound(&self, untaken: usize, most: usize) {
        let mut output = lock(&self.output);
        (output.untaken, output.most) = (untaken, most);
    }
}

/// The form in which the keys are written.
#[derive(Debug)]
pub(crate) enum Form {
    Rdb(RdbFile),
    /// Requests that create the keys.
    Requests(Requests),
}

impl Form {
    pub(crate) fn library(&mut self, text: &[u8]) {
        match self {
            Self::Rdb(file) => file.library(text),
            Self::Requests(file) => file.library(text),
        }
    }

    fn sizes(&mut self, db: usize, keys: usize, expires: usize) {
        if let Self::Rdb(file) = self {
            file.sizes(db, keys, expires);
        }
    }

    fn key(
        &mut self,
        db: usize,
        key: &[u8],
        value: ValueRef<'_>,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        match self {
            Self::Rdb(file) => file.key(db, key, value, expiry, used),
            Self::Requests(file) => file.key(db, key, value, expiry),
        }
    }

    fn start_value(
        &mut self,
        db: usize,
        key: &[u8],
        outline: Outline,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        match self {
            Self::Rdb(file) => file.start_value(db, key, outline, expiry, used),
            Self::Requests(file) => file.start_value(db, key, outline, expiry),
        }
    }

    fn add_part(&mut self, part: ValuePart<'_>) {
        match self {
            Self::Rdb(file) => file.add_part(part),
            Self::Requests(file) => file.add_part(part),
        }
    }

    fn end_value(&mut self) {
        match self {
            Self::Rdb(file) => file.end_value(),
            Self::Requests(file) => file.end_value(),
        }
    }

    fn is_within_value(&self) -> bool {
        match self {
            Self::Rdb(file) => file.is_within_value(),
            Self::Requests(file) => file.is_within_value(),
        }
    }

    fn finish(&mut self) {
        if let Self::Rdb(file) = self {
            file.finish();
        }
    }

    /// Returns how many bytes are in memory, whether they are ready or not.
    fn held(&self) -> usize {
        match self {
            Self::Rdb(file) => file.held(),
            Self::Requests(file) => file.ready(),
        }
    }

    fn memory(&self) -> usize {
        match self {
            Self::Rdb(file) => file.memory(),
            Self::Requests(file) => file.memory(),
        }
    }

    fn ready(&self) -> usize {
        match self {
            Self::Rdb(file) => file.ready(),
            Self::Requests(file) => file.ready(),
        }
    }

    fn take(&mut self) -> Vec<u8> {
        match self {
            Self::Rdb(file) => file.take(),
            Self::Requests(file) => file.take(),
        }
    }

    fn take_piece(&mut self) -> Piece {
        match self {
            Self::Rdb(file) => file.take_piece(PIECE + PIECE / 4),
            Self::Requests(file) => file.take().into(),
        }
    }
}

/// The bytes that are ready, and their limits.
#[derive(Debug)]
struct Output {
    file: Form,
    /// Bytes of earlier pieces that are still in memory.
    untaken: usize,
    /// The limit for `untaken` and the ready bytes together.
    most: usize,
    cut: bool,
    /// The number of keys that are written.
    keys: u64,
    /// The value of `keys` when the last piece was taken, and how many more keys the next one may
    /// have.
    taken_keys: u64,
    piece_keys: u64,
    /// When the last piece was taken, and when the next one has to end.
    taken: Instant,
    until: Instant,
    /// How many bytes were ready when the clock last showed that there was time left.
    looked: usize,
    /// Whether the next piece is being written. Otherwise a key is written because it is about to
    /// change.
    asked: bool,
    /// How many bytes were copied because they were about to change.
    copied: usize,
    /// How many bytes the snapshot has copied and not handed over yet.
    kept: usize,
    /// The memory of the buffers and of the copies.
    aside: SetAside,
    /// Notified when the dump is cut.
    wake: Arc<Notify>,
}

impl Output {
    /// Returns how many bytes wait in memory, without earlier pieces.
    fn held(&self) -> usize {
        self.file.held() + self.kept
    }

    /// Lets `f` write to the file, unless the dump is lost.
    fn write(&mut self, f: impl FnOnce(&mut Form)) {
        if self.cut {
            return;
        }
        let before = self.file.held();
        f(&mut self.file);
        if !self.asked {
            self.copied += self.file.held() - before;
        }
        self.check();
    }

    /// Ends the dump if too much waits in memory.
    fn check(&mut self) {
        if !self.cut && self.untaken + self.held() > self.most {
            self.cut = true;
            // The dump is lost, so its bytes are not needed.
            self.file = Form::Requests(Requests::default());
            self.wake.notify_one();
        }
        self.weigh();
    }

    fn weigh(&mut self) {
        self.aside.resize(self.file.memory() + self.kept);
    }

    /// Ends a turn, and lets `take` get its result.
    fn end_turn<T>(&mut self, take: impl FnOnce(&mut Form) -> T) -> T {
        (self.asked, self.taken) = (false, Instant::now());
        self.taken_keys = self.keys;
        let piece = take(&mut self.file);
        self.weigh();
        piece
    }
}

/// Only one thread at a time uses the output, so this lock never waits.
fn lock(output: &Mutex<Output>) -> MutexGuard<'_, Output> {
    output.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes the keys of a database.
#[derive(Debug)]
struct Database {
    number: usize,
    output: Arc<Mutex<Output>>,
}

impl SnapshotSink for Database {
    fn add_key(&mut self, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>, used: Option<UseNote>) {
        let mut output = lock(&self.output);
        output.keys += 1;
        output.write(|file| file.key(self.number, key, value, expiry, used));
    }

    fn start_value(&mut self, key: &[u8], outline: Outline, expiry: Option<i64>, used: Option<UseNote>) {
        let mut output = lock(&self.output);
        output.keys += 1;
        output.write(|file| file.start_value(self.number, key, outline, expiry, used));
    }

    fn add_part(&mut self, part: ValuePart<'_>) {
        lock(&self.output).write(|file| file.add_part(part));
    }

    fn start_expiring_hash(
        &mut self,
        key: &[u8],
        len: usize,
        earliest: i64,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        let mut output = lock(&self.output);
        output.keys += 1;
        output.write(|file| match file {
            Form::Rdb(file) => file.start_expiring_hash(self.number, key, (len, earliest), expiry, used),
            Form::Requests(file) => file.start_value(self.number, key, Outline::Hash(len), expiry),
        });
    }

    fn add_expiring_field(&mut self, field: &[u8], value: &[u8], when: i64) {
        lock(&self.output).write(|file| match file {
            Form::Rdb(file) => file.add_field(field, value, Some(when)),
            Form::Requests(file) => file.add_field(field, value, Some(when)),
        });
    }

    fn end_value(&mut self) {
        lock(&self.output).write(Form::end_value);
    }

    fn note_kept(&mut self, more: isize) {
        let mut output = lock(&self.output);
        output.kept = output.kept.saturating_add_signed(more);
        output.copied = output.copied.saturating_add_signed(more.max(0));
        output.check();
    }

    fn wants_kept(&self) -> bool {
        lock(&self.output).kept > MOST_KEPT
    }

    fn is_full(&self) -> bool {
        /// A reading of the clock takes longer than a small key, so it comes once in this number of bytes.
        const BETWEEN_LOOKS: usize = 2048;
        let mut output = lock(&self.output);
        let ready = output.file.ready();
        let looks = ready.abs_diff(output.looked) >= BETWEEN_LOOKS || output.file.is_within_value();
        if looks && Instant::now() >= output.until {
            return true;
        }
        if looks {
            output.looked = ready;
        }
        ready >= PIECE || output.keys - output.taken_keys >= output.piece_keys
    }

    fn is_cut(&self) -> bool {
        lock(&self.output).cut
    }
}

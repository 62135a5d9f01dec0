//! A dump of the whole data set as an RDB file, written while clients are served.
//!
//! The file shows the databases at one moment (see [`crate::data::SnapshotSink`]). Only two things
//! wait in memory: the next piece, and data that had to be copied early because it was about to
//! change. If they take more than `most` bytes, the dump ends.
//!
//! The server only encodes the keys. Another thread compresses them and computes the checksum ([`Sealer`]).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use slotproof_model::shard::journal::Covered;
use tokio::sync::Notify;

use super::appending::Requests;
use super::scheduling::{Rests, ShortSlices};
use crate::config::key;
use crate::data::{Outline, Progress, SetAside, SnapshotSink, UseNote, ValuePart, ValueRef};
use crate::engine::{REDIS_VERSION, Server, notice_request, notice_text};
use crate::observe::unix_micros;
use crate::persistence::version;
use crate::rdb::{Dialect, IMPORT_FIELD, Piece, RdbFile, Sealer};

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
    /// Leaves the compression and the checksum to the result. The pieces then come from [`Server::encode_dump`].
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
enum Form {
    Rdb(RdbFile),
    /// Requests that create the keys.
    Requests(Requests),
}

impl Form {
    fn library(&mut self, text: &[u8]) {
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

impl Server<'_> {
    /// Begins a dump of the current data. `fields` are added to the usual fields of an RDB file.
    /// `wake` is notified if the dump is cut.
    pub fn start_dump(&mut self, fields: &[(&str, &[u8])], wake: Arc<Notify>) -> Dump {
        self.start_dump_in(Dialect::default(), fields, wake)
    }

    /// Returns the form of a dump for a reader of this dialect, or `None` if every server reads the dump.
    pub(crate) fn dialect_of_dump(&self, reader: Dialect) -> Option<Dialect> {
        let dbs = &self.data.dbs;
        let for_producers = dbs.iter().any(|db| db.has_producers()).then_some(Dialect::Redis8);
        for_producers.or(dbs.iter().any(|db| db.expiring_hashes() > 0).then_some(reader))
    }

    /// Like [`Server::start_dump`], with the form that hashes with expiring fields get.
    pub(crate) fn start_dump_in(
        &mut self,
        dialect: Dialect,
        fields: &[(&str, &[u8])],
        wake: Arc<Notify>,
    ) -> Dump {
        let position = self.stream_fields();
        let dialect = self.dialect_of_dump(dialect);
        let control = &*self.control;
        let yes = |key| control.config.yes(key);
        let mut file = RdbFile::in_dialect(
            dialect,
            yes(key::RDBCOMPRESSION),
            yes(key::RDBCHECKSUM),
            self.data.encoding_limits,
        );
        file.field("redis-ver", REDIS_VERSION.as_bytes());
        file.field("redis-bits", usize::BITS.to_string().as_bytes());
        file.field("ctime", (unix_micros() / 1_000_000).to_string().as_bytes());
        file.field("used-mem", control.used_memory().to_string().as_bytes());
        let mut names = position.iter().map(|(name, _)| *name).chain(fields.iter().map(|(name, _)| *name));
        let covered = control.saves.journals.covered.as_ref();
        if names.any(version::covers_field) || !control.moves.imports.is_empty() || covered.is_some() {
            file.field(version::FIELD, version::VERSION.to_string().as_bytes());
        }
        position.iter().for_each(|(name, value)| file.field(name, value));
        fields.iter().for_each(|(name, value)| file.field(name, value));
        control.moves.imports.iter().for_each(|notice| file.field(IMPORT_FIELD, &notice_text(notice)));
        covered.iter().for_each(|covered| file.field(Covered::FIELD, covered.text().as_bytes()));
        self.start_snapshots(Form::Rdb(file), wake)
    }

    /// Begins a dump that consists of requests, as in an append-only file.
    pub fn start_dump_as_requests(&mut self) -> Dump {
        let stamps = self.control.config.yes(key::AOF_TIMESTAMP_ENABLED);
        let mut file = Requests::new(stamps.then_some(self.data.now_ms / 1000));
        self.control.moves.imports.iter().for_each(|notice| file.request(notice_request(notice).args()));
        self.start_snapshots(Form::Requests(file), Arc::default())
    }

    fn start_snapshots(&mut self, mut file: Form, wake: Arc<Notify>) -> Dump {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        control.scripts.libraries.iter().for_each(|library| file.library(&library.text));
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
            aside: control.garbage.unevictable.set_aside(0),
            wake,
        };
        let output = Arc::new(Mutex::new(output));
        // As in Redis, the file says how keys were used if the eviction policy needs that.
        let policy = control.config.bytes(key::MAXMEMORY_POLICY);
        let began = (policy.ends_with(b"lru") || policy.ends_with(b"lfu")).then_some(now);
        control.dumps += 1;
        let (id, mut left, mut total) = (control.dumps, Vec::new(), 0);
        for (number, db) in self.data.dbs.iter_mut().enumerate().filter(|(_, db)| !db.is_empty()) {
            left.insert(0, number);
            total += db.len() as u64;
            lock(&output).file.sizes(number, db.len(), db.expires());
            let to = Database { number, output: Arc::clone(&output) };
            db.start_snapshot(id, Arc::new(Mutex::new(to)), began);
        }
        Dump { id, output, left, total, rests: Rests::new(), _slices: ShortSlices::new() }
    }

    /// Writes the next piece of a dump.
    pub fn go_on_with_dump(&mut self, dump: &mut Dump) -> DumpStep {
        match self.take_turn(dump) {
            Progress::More => DumpStep::More(lock(&dump.output).end_turn(Form::take)),
            Progress::Done => DumpStep::Done(lock(&dump.output).end_turn(Form::take)),
            Progress::Lost => DumpStep::Lost,
        }
    }

    /// Like [`Server::go_on_with_dump`], after [`Dump::seal_later`].
    pub(crate) fn encode_dump(&mut self, dump: &mut Dump) -> RawStep {
        let progress = self.take_turn(dump);
        let mut output = lock(&dump.output);
        let is_due = output.file.ready() >= PIECE || output.piece_keys != u64::MAX;
        match progress {
            Progress::More => RawStep::More(output.end_turn(|file| is_due.then(|| file.take_piece()))),
            Progress::Done => RawStep::Done(output.end_turn(Form::take_piece)),
            Progress::Lost => RawStep::Lost,
        }
    }

    /// Writes keys for one turn.
    fn take_turn(&mut self, dump: &mut Dump) -> Progress {
        {
            let mut output = lock(&dump.output);
            let now = Instant::now();
            let turn = (now - output.taken) / 2;
            let turn = if dump.rests.begin_turn(turn <= SHORTEST_TURN) { SHORTEST_TURN } else { turn };
            (output.asked, output.until) = (true, now + turn.clamp(SHORTEST_TURN, LONGEST_TURN));
        }
        while let Some(&number) = dump.left.last() {
            // SWAPDB may have given the keys to another database. A value that was begun comes first.
            let within_value = lock(&dump.output).file.is_within_value();
            let has = |number: &usize| self.data.dbs[*number].has_snapshot(dump.id, within_value);
            let number = Some(number).filter(has).or_else(|| (0..self.data.dbs.len()).find(has));
            let progress = number.map(|number| self.data.dbs[number].go_on_with_snapshot(dump.id));
            match progress.unwrap_or(Progress::Lost) {
                Progress::More => return Progress::More,
                Progress::Done => drop(dump.left.pop()),
                Progress::Lost => {
                    self.end_dump(dump);
                    return Progress::Lost;
                }
            }
        }
        let mut output = lock(&dump.output);
        if output.file.ready() > PIECE {
            return Progress::More;
        }
        output.file.finish();
        Progress::Done
    }

    /// Ends a dump before it is done.
    pub fn end_dump(&mut self, dump: &Dump) {
        self.data.dbs.iter_mut().for_each(|db| db.end_snapshot(dump.id));
    }
}

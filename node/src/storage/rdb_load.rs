//! Loads an RDB file into the databases, slice by slice, while it arrives.
//!
//! [`RdbLoad`] takes the file in pieces, which can come from a disk or from the connection to a
//! master. [`super::load_rdb`] feeds it from a disk.

use std::time::{Duration, Instant};

use slotproof_model::SLOTS;
use slotproof_model::migration::Notice;
use slotproof_model::shard::journal::Covered;
use slotproof_model::shard::{Event, FilePlace, Origin, Start};

use crate::config::key;
use crate::data::containers::record::Content;
use crate::data::{HashedKey, NewKey, Overdue, has_expired};
use crate::engine::{Server, parse_notice, parse_records};
use crate::observe::{Level, unix_micros};
use crate::persistence::scheduling::Yielding;
use crate::persistence::{Loaded, StreamPosition, version};
use crate::rdb::{BadFile, IMPORT_FIELD, Item, RdbReader, SLOTS_FIELD, SPLITS_FIELD};

/// How a file is loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadRules {
    /// Expired keys are loaded too, because a later DEL removes them. That applies to the base of
    /// an append-only file and to the dump of a master.
    pub keeps_overdue: bool,
    /// A key replaces one that is there already. Without this, such a key is an error.
    pub replaces: bool,
    /// The server continues the replication stream at the position that the file names.
    pub resumes_stream: bool,
    /// The file is read and checked, and nothing is put into the databases.
    pub only_checks: bool,
}

/// The result of one slice of loading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadStep {
    /// There is more to do at once.
    More,
    /// The next entry is not complete: more of the file is needed.
    NeedsInput,
    /// `key-load-delay` asks for a break of this length.
    Delayed(Duration),
    /// The file is whole, and all of it is loaded.
    Done,
}

/// An RDB file that is being loaded.
#[derive(Debug)]
pub struct RdbLoad {
    reader: RdbReader,
    rules: LoadRules,
    loaded: Loaded,
    /// Keys that were left out because their values have no elements.
    empty: u64,
    id: Option<String>,
    offset: Option<i64>,
    db: Option<usize>,
    /// With which data the master has started, if this is its dump.
    pub(crate) start: Option<Start>,
    /// The imports that were open when the file was written.
    pub(crate) imports: Vec<Notice>,
    /// The slots of the master that has given this full copy.
    pub(crate) slots: Option<Vec<u8>>,
    /// The records of split slots.
    pub(crate) records: Option<slotproof_model::split::Records>,
    covered: Option<Covered>,
    yielding: Option<Yielding>,
}

impl RdbLoad {
    /// Begins a file.
    pub fn new(server: &Server<'_>, rules: LoadRules) -> Self {
        let checksum = server.control.config.yes(key::RDBCHECKSUM);
        let max_value = server.control.offline.as_ref().map_or(usize::MAX, |it| it.max_memory / 2);
        let reader = RdbReader::new(server.data.encoding_limits, checksum).with_max_value(max_value);
        Self {
            reader,
            rules,
            loaded: Loaded::default(),
            empty: 0,
            id: None,
            offset: None,
            db: None,
            start: None,
            imports: Vec::new(),
            slots: None,
            records: None,
            covered: None,
            yielding: None,
        }
    }

    /// Lets this load give way to other threads, such as that of a master on the same host.
    pub(crate) fn give_way(&mut self) {
        self.yielding = Some(Yielding::new());
    }

    /// Takes more of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.reader.feed(bytes);
    }

    /// Loads the entries that have arrived, for about a millisecond. The error says why the file
    /// cannot be loaded, and where.
    pub fn go_on(&mut self, server: &mut Server<'_>) -> Result<LoadStep, BadFile> {
        if !self.rules.keeps_overdue {
            return self.work(server);
        }
        server.while_repeating(|server| self.work(server))
    }

    fn work(&mut self, server: &mut Server<'_>) -> Result<LoadStep, BadFile> {
        /// The clock is read after this number of bytes.
        const BETWEEN_LOOKS: u64 = 4096;
        const TURN: Duration = Duration::from_millis(1);
        let begun = Instant::now();
        let (first, mut looked) = (self.reader.offset(), self.reader.offset());
        // A check loads no keys, so it has no delay.
        let delay = match self.rules.only_checks {
            true => Duration::ZERO,
            false => delay(server.control.config.int(key::KEY_LOAD_DELAY)),
        };
        let mut owed = Duration::ZERO;
        let step = loop {
            let offset = self.reader.offset();
            let item = match delay.is_zero() && self.load_small_keys(server)? {
                true => Some(Item::Slice),
                false => self.reader.read_item()?,
            };
            let Some(item) = item else { break LoadStep::NeedsInput };
            match item {
                Item::Field { name, value } if *name == *version::FIELD.as_bytes() => {
                    version::check(&value).map_err(|later| BadFile { offset, why: later.to_string() })?;
                }
                Item::Field { name, value } if *name == *SPLITS_FIELD.as_bytes() => {
                    self.records =
                        Some(parse_records(&value).map_err(|why| BadFile { offset, why: why.into() })?);
                }
                Item::Field { name, value } => self.field(server, &name, &value),
                Item::End => {
                    if !self.rules.only_checks {
                        server.control.saves.journals.loaded = Some(self.covered.take());
                    }
                    break LoadStep::Done;
                }
                Item::Empty { key } => self.skip(server, &key),
                Item::Slice => {}
                item => {
                    let bad = |why| BadFile { offset, why };
                    server.load_item(item, &mut self.loaded, self.rules).map_err(bad)?;
                    server.control.require_offline_room().map_err(bad)?;
                    owed += delay;
                }
            }
            if owed >= TURN {
                break LoadStep::Delayed(owed);
            }
            if self.reader.offset() - looked >= BETWEEN_LOOKS {
                looked = self.reader.offset();
                self.yielding.iter_mut().for_each(Yielding::give_way);
                if begun.elapsed() >= TURN {
                    break LoadStep::More;
                }
            }
        };
        if self.rules.resumes_stream {
            server.hand_over();
        }
        // Loaded keys cause no keyspace events.
        server.data.dbs.iter_mut().for_each(|db| drop(db.take_events()));
        if let Some(loading) = &mut server.control.loading {
            loading.loaded_bytes += self.reader.offset() - first;
        }
        server.control.last_load = self.loaded;
        Ok(step)
    }

    /// Loads the small keys that come next. Returns whether there were any.
    fn load_small_keys(&mut self, server: &mut Server<'_>) -> Result<bool, BadFile> {
        let (db, keys, ends) = self.reader.small_keys();
        if let Some(db) = server.data.dbs.get_mut(db).filter(|_| !self.rules.only_checks) {
            db.reserve(&keys);
        }
        let (first, mut len) = (self.reader.offset(), 0);
        for (key, end) in keys.into_iter().zip(ends) {
            let bad = |why| BadFile { offset: first + len as u64, why };
            server.load_key(db, key, &mut self.loaded, self.rules).map_err(bad)?;
            server.control.require_offline_room().map_err(bad)?;
            len = end;
        }
        self.reader.consume(len);
        Ok(len > 0)
    }

    fn skip(&mut self, server: &Server<'_>, key: &[u8]) {
        /// The log names this number of empty keys. Further ones are only counted.
        const LOGGED: u64 = 10;
        self.empty += 1;
        if self.empty <= LOGGED {
            let key = key.escape_ascii();
            server.control.log.warning(&format!("rdbLoadObject skipping empty key: {key}"));
        }
    }

    fn field(&mut self, server: &mut Server<'_>, name: &[u8], value: &[u8]) {
        let (log, text) = (&server.control.log, value.escape_ascii().to_string());
        let number = text.parse::<i64>().ok();
        match name.to_ascii_lowercase().as_slice() {
            b"redis-ver" => log.notice(&format!("Loading RDB produced by version {text}")),
            b"ctime" => {
                let age = unix_micros() / 1_000_000 - number.unwrap_or(0);
                log.notice(&format!("RDB age {} seconds", age.max(0)));
            }
            b"used-mem" => {
                let bytes = number.unwrap_or(0);
                log.notice(&format!("RDB memory usage when created {:.2} Mb", bytes as f64 / 1_048_576.0));
                if let Some(loading) = &mut server.control.loading {
                    loading.used_memory = bytes.unsigned_abs();
                }
            }
            b"aof-preamble" if number.is_some_and(|n| n != 0) => log.notice("RDB has an AOF tail"),
            b"aof-base" if number.is_some_and(|n| n != 0) => log.notice("RDB is base AOF"),
            b"repl-id" if text.len() == 40 => self.id = Some(text),
            b"repl-offset" => {
                self.offset = number;
                if self.rules.resumes_stream
                    && let Some(position) = self.position()
                {
                    server.resume_stream(&position);
                }
            }
            b"repl-stream-db" => self.db = number.and_then(|db| usize::try_from(db).ok()),
            _ if name == Origin::FIELD.as_bytes() && self.rules.resumes_stream => {
                server.lineage_step(Event::Loaded(FilePlace::Mark(Origin::parse(value).unwrap_or_default())));
            }
            _ if name == Start::FIELD.as_bytes() => self.start = Start::parse(value),
            _ if name == Covered::FIELD.as_bytes() => self.covered = Covered::parse(value),
            _ if name == SLOTS_FIELD.as_bytes() => self.slots = Some(value.to_vec()),
            _ if name == IMPORT_FIELD.as_bytes() => {
                self.imports.extend(parse_notice(value).filter(|_| self.imports.len() < usize::from(SLOTS)));
            }
            b"redis-bits" | b"aof-preamble" | b"aof-base" | b"repl-id" | b"lua" => {}
            [b'%', ..] => log.notice(&format!("RDB '{}': {text}", name.escape_ascii())),
            _ => {
                let name = name.escape_ascii();
                log.line(Level::Debug, &format!("Unrecognized RDB AUX field: '{name}'"));
            }
        }
    }

    /// What the log says when the file is loaded.
    pub(crate) fn summary(&self) -> String {
        let Loaded { keys, expired } = self.loaded;
        let empty = match self.empty {
            0 => String::new(),
            empty => format!(", empty keys skipped: {empty}"),
        };
        format!("Done loading RDB, keys loaded: {keys}, keys expired: {expired}{empty}.")
    }

    /// The position in a stream of replication that the file names, if it does.
    pub(crate) fn position(&self) -> Option<StreamPosition> {
        Some(StreamPosition { id: self.id.clone()?, offset: self.offset?, db: self.db? })
    }

    /// How many bytes of the file have been loaded.
    pub(crate) fn offset(&self) -> u64 {
        self.reader.offset()
    }

    /// Returns the bytes after the end of the RDB file. An old append-only file may begin with an
    /// RDB file, and requests follow it.
    pub(crate) fn rest(&self) -> &[u8] {
        self.reader.rest()
    }
}

/// The time that `key-load-delay` and `rdb-key-save-delay` ask for. A negative number -n stands for
/// the shortest sleep at every n-th key (debug.c `debugDelay`).
pub(crate) fn delay(micros: i64) -> Duration {
    const SHORTEST_SLEEP_NS: u64 = 50_000;
    match micros {
        0.. => Duration::from_micros(micros.unsigned_abs()),
        _ => Duration::from_nanos(SHORTEST_SLEEP_NS / micros.unsigned_abs()),
    }
}

impl Server<'_> {
    fn load_item(&mut self, item: Item, loaded: &mut Loaded, rules: LoadRules) -> Result<(), String> {
        if let Item::Library { text } = &item
            && !rules.only_checks
        {
            let loaded = self.load_library(text, rules.replaces, true);
            return loaded.map(drop).map_err(|e| format!("Failed creating the library: {e}"));
        }
        let Item::Key { db, key, value, expiry, used } = item else { return Ok(()) };
        let (hashed, content) = (HashedKey::new(&key), Content::Value(value));
        self.load_key(db, NewKey { key: key.into(), hashed, content, expiry, used }, loaded, rules)
    }

    #[inline]
    fn load_key(
        &mut self,
        number: usize,
        new: NewKey<'_>,
        loaded: &mut Loaded,
        rules: LoadRules,
    ) -> Result<(), String> {
        let (now, databases) = (self.data.now_ms, self.data.dbs.len());
        let Some(db) = self.data.dbs.get_mut(number) else {
            return Err(format!("The file has keys of database {number}, and there are only {databases}"));
        };
        let is_overdue =
            new.expiry.is_some_and(|when| has_expired(when, now)) && db.overdue() == Overdue::Dropped;
        if rules.only_checks || is_overdue {
            if !rules.only_checks && rules.resumes_stream {
                // Replicas that continue with the stream may have this key, so they need a DEL.
                self.propagate_dropped_key(number, &new.key);
            }
            if let Content::Value(value) = new.content {
                // A file can have many values that take less time to free than a thread takes to wake.
                const FREED_AT_ONCE: usize = 4096;
                let is_lazy = value.pieces() > FREED_AT_ONCE;
                self.control.garbage.throw(value, is_lazy);
            }
            loaded.expired += u64::from(!rules.only_checks);
            return Ok(());
        }
        if !rules.replaces && db.has(&new) {
            return Err(format!("The key '{}' stands twice in the file", new.key.escape_ascii()));
        }
        db.store(new, now);
        loaded.keys += 1;
        Ok(())
    }
}

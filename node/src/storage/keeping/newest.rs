//! Finds out which of the data files is the newest, and whether it has all acknowledged writes.

use std::io::Read;
use std::path::Path;

use slotproof_model::shard::durability::Promise;
use slotproof_model::shard::keeping::{Fate, Source};
use slotproof_model::shard::newest::{Found, Kind};

use crate::config::key;
use crate::data::EncodingLimits;
use crate::disk::{File, boot_number};
use crate::engine::{Control, Server};
use crate::persistence::StreamPosition;
use crate::persistence::aof::Directory;
use crate::persistence::journal::files_with;
use crate::persistence::keeping::lock;
use crate::persistence::keeping::register::{Register, Stamp};
use crate::rdb::{Item, RdbReader};
use crate::resp::parse_i64;

/// The fields of an RDB file are within this number of bytes.
const HEAD_BYTES: u64 = 4096;

/// Returns a field at the start of an RDB file.
fn field_of(path: &Path, wanted: &str) -> Option<Vec<u8>> {
    let (mut head, mut reader) = (Vec::new(), RdbReader::new(EncodingLimits::default(), false));
    File::open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head)).ok()?;
    reader.feed(&head);
    while let Ok(Some(Item::Field { name, value })) = reader.read_item() {
        if *name == *wanted.as_bytes() {
            return Some(value.to_vec());
        }
    }
    None
}

/// Returns when an RDB file was begun, as Unix time in seconds. A copy keeps this time.
fn begun_unix(path: &Path) -> Option<i64> {
    parse_i64(&field_of(path, "ctime")?)
}

fn position_of(path: &Path) -> Option<StreamPosition> {
    let number = |name| parse_i64(&field_of(path, name)?);
    let id = String::from_utf8(field_of(path, "repl-id")?).ok().filter(|id| id.len() == 40)?;
    Some(StreamPosition {
        id,
        offset: number("repl-offset")?,
        db: number("repl-stream-db")?.try_into().ok()?,
    })
}

impl Control {
    /// Reads the register, and returns the files that this start loads. Beside them is the position in the
    /// replication stream that the snapshot names, if it has the data of the append-only file. An error ends the start.
    pub(in crate::storage) fn newest_files(&mut self) -> Result<(Kind, Option<StreamPosition>), String> {
        let (place, name) = (std::env::current_dir().unwrap_or_default(), self.config.text(key::DBFILENAME));
        let (path, register) = (place.join(&*name), Register::read(place.join(format!("{name}.own")))?);
        let wanted = if self.config.yes(key::APPENDONLY) { Kind::Log } else { Kind::Snapshot };
        let directory =
            Directory::new(self.config.bytes(key::APPENDDIRNAME), self.config.bytes(key::APPENDFILENAME));
        let newest = match find_log(&directory).filter(|_| !directory.is_in_use(&self.aof.locks)) {
            // Loading says what is wrong with these files.
            Some(None) => (wanted, None),
            log => {
                self.saves.keeper.has_log = log.is_some();
                let found = self.found_files(&register, &path, log.flatten());
                let kind = found.newest(self.config.is_given(key::APPENDONLY).then_some(wanted));
                (kind, found.have_same_data().then(|| position_of(&path)).flatten())
            }
        };
        lock(&self.saves.keeper.shared).register = register;
        Ok(newest)
    }

    fn found_files(&self, register: &Register, path: &Path, log: Option<Log>) -> Found {
        let (mut found, snapshot) = (Found::default(), Stamp::of(path));
        let all = log.map(|it| it.all);
        // A link to a snapshot has no stamp.
        found.snapshot =
            path.exists().then(|| snapshot.map_or(Some(Source::Found), |it| register.source(it)));
        found.log = log.map(|it| match register.source(it.first) {
            Some(Source::Written) if it.has_had_appends => Some(Source::Logged),
            source => source,
        });
        if let Some((snapshot, log)) = snapshot.zip(all) {
            found.snapshot_follows = register.follows(snapshot, log);
            // A file that seems older than its content shows that a copy has set the times back.
            found.snapshot_is_later = begun_unix(path)
                .is_some_and(|begun| begun > log.seconds() && snapshot.seconds() + 1 >= begun);
        }
        let journals = files_with(&self.config, "");
        found.journal_is_later = journals
            .iter()
            .filter_map(|(_, path)| Stamp::of(path))
            .any(|journal| all.is_none_or(|log| journal.is_after(log)));
        found
    }

    /// Notes that the append-only file has become whole, so that no snapshot of this server is newer.
    pub(in crate::storage) fn note_logged_snapshot(&mut self) {
        let keeper = &self.saves.keeper;
        let in_use = keeper.loaded.as_ref().filter(|_| !keeper.has_dropped_loaded).map(|it| it.stamp);
        let snapshot = Stamp::of(&self.snapshot_path());
        for file in lock(&keeper.shared).register.files_mut().filter(|it| Some(it.stamp) == snapshot) {
            if file.fate == Fate::Replace || Some(file.stamp) == in_use {
                (file.source, file.covers, file.follows) = (Source::Logged, None, None);
            }
        }
        self.store_register();
    }

    /// Whether this starting master waits for its replicas, because its files may lack acknowledged writes.
    pub(crate) fn awaits_replicas(&self) -> bool {
        let has_all_writes = lock(&self.saves.keeper.shared).register.promise != Promise::Nothing;
        self.config.yes(key::CLUSTER_START_ASKS_PEERS)
            && self.replication.lineage().awaits_replicas(has_all_writes)
    }

    /// Stores what the files of a cluster node promise, if that has changed.
    fn store_promise(&mut self, promise: Promise) {
        if !self.cluster.as_ref().is_some_and(|cluster| cluster.has_joined()) {
            return;
        }
        let register = &mut lock(&self.saves.keeper.shared).register;
        let before = std::mem::replace(&mut register.promise, promise);
        if before != promise && register.store().and_then(|file| file.sync_data()).is_err() {
            // The cron tries again.
            register.promise = before;
        }
    }

    /// Notes that the server ends, and that its files durably have all its data.
    pub(crate) fn note_saved_end(&mut self) {
        self.store_promise(Promise::Always);
    }
}

impl Server<'_> {
    /// Stores what the append-only file promises now.
    pub(crate) fn renew_promise(&mut self) {
        let promise = Promise::of(&self.control.aof.facts(), self.syncs_each_write(), boot_number());
        if !self.control.stopping {
            self.control.store_promise(promise);
        }
    }
}

/// The append-only files that a start has found.
#[derive(Clone, Copy)]
struct Log {
    first: Stamp,
    all: Stamp,
    /// False if a single rewrite has made them, with `appendonly no`.
    has_had_appends: bool,
}

/// The outer value is absent if there are no append-only files, and the inner one if some are missing or their
/// manifest is damaged.
fn find_log(directory: &Directory) -> Option<Option<Log>> {
    let Ok(manifest) = directory.read_manifest() else { return Some(None) };
    let Some(first) = directory.first_file(&manifest) else {
        let single = Stamp::of(&directory.beside(&directory.file))?;
        return Some(Some(Log { first: single, all: single, has_had_appends: true }));
    };
    let stamps = Stamp::of(&first).zip(Stamp::of_log(directory, &manifest));
    Some(stamps.map(|(first, all)| Log { first, all, has_had_appends: !manifest.incremental.is_empty() }))
}

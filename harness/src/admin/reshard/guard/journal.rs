//! The journal of a guarded move, and its files, from which `fix` restores keys after the operator has ended.
//!
//! An *early* file has the values that were read just before a batch. The journal itself has those that have
//! left, and replaces that file only when the batch is late.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use slotproof_model::NodeId;

use crate::admin::resp::MAX_REPLY;
use crate::input::read_bytes;

const MAGIC: &[u8] = b"slotproof journal 1\n";
/// This format has the number of a database before the rest. Keys of database 0 keep the first one.
const MAGIC_WITH_DATABASE: &[u8] = b"slotproof journal 2\n";
/// A journal has the values of one reply, and the names of their keys.
const MAX_BYTES: usize = 2 * MAX_REPLY;
const EXTENSION: &str = "journal";
const EARLY: &str = "early";
pub(super) const KEPT: &str = "kept";

/// The keys that have left a source, and that the replicas of the target may lack. A saved journal without keys
/// is about the shard of the source instead: see `old_copies`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Journal {
    pub(super) slot: u16,
    /// The target, and then its replicas.
    pub(super) shard: Vec<NodeId>,
    /// The replication stream of the target, and an offset behind the keys if that is known.
    pub(super) history: String,
    pub(super) end: Option<u64>,
    pub(super) entries: Vec<Entry>,
    #[serde(skip)]
    pub(super) database: u32,
    #[serde(skip)]
    pub(super) file: Option<PathBuf>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) key: ByteBuf,
    /// The result of DUMP, which has its own checksum.
    pub(super) payload: ByteBuf,
    /// By the clock of this program.
    pub(super) expires_at_ms: Option<u64>,
}

pub(super) fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64)
}

pub(super) fn directory() -> io::Result<PathBuf> {
    let named = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let state = named.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    state.map(|path| path.join("slotproof")).ok_or_else(|| io::Error::other("set XDG_STATE_HOME"))
}

/// Fails unless a file can be written to that directory.
pub(super) fn try_directory() -> io::Result<()> {
    let directory = directory()?;
    std::fs::create_dir_all(&directory)?;
    tempfile::tempfile_in(directory)?.write_all(MAGIC)
}

/// Returns the files of journals and the early files, of any cluster.
pub(super) fn saved() -> Vec<PathBuf> {
    [files(EXTENSION), files(EARLY)].concat()
}

pub(super) fn files(extension: &str) -> Vec<PathBuf> {
    let entries = directory().and_then(std::fs::read_dir).into_iter().flatten().flatten();
    entries.map(|it| it.path()).filter(|path| path.extension().is_some_and(|it| it == extension)).collect()
}

/// Whether an earlier run has left a journal, for any cluster.
pub(crate) fn has_saved_journals() -> bool {
    !saved().is_empty()
}

impl Journal {
    pub(super) fn new(slot: u16, shard: Vec<NodeId>, history: String) -> Self {
        Self { slot, shard, history, end: None, entries: Vec::new(), database: 0, file: None }
    }

    pub(super) fn is_departure(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn is_early(&self) -> bool {
        self.file.as_ref().and_then(|path| path.extension()).is_some_and(|it| it == EARLY)
    }

    /// Writes the journal to a file that only this user can read, in the place of its older one.
    pub(super) fn save(&mut self, directory: &Path) -> io::Result<()> {
        self.write(directory, EXTENSION)
    }

    /// Like [`Self::save`], for the values of a batch that has not left yet.
    pub(super) fn save_early(&mut self, directory: &Path) -> io::Result<()> {
        self.write(directory, EARLY)
    }

    fn write(&mut self, directory: &Path, extension: &str) -> io::Result<()> {
        std::fs::create_dir_all(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        let (magic, bytes) = match self.database {
            0 => (MAGIC, postcard::to_vec(self)),
            database => (MAGIC_WITH_DATABASE, postcard::to_vec(&(database, &*self))),
        };
        file.write_all(magic)?;
        file.write_all(&bytes.map_err(io::Error::other)?)?;
        file.as_file().sync_all()?;
        let name = format!("slot-{}-{}-{}.{extension}", self.slot, now_ms(), std::process::id());
        let path = self.file.clone().unwrap_or_else(|| directory.join(name));
        file.persist(&path)?;
        self.file = Some(path);
        File::open(directory)?.sync_all()
    }

    /// Moves the keys to a file that is [restored only on request](super::kept).
    pub(super) fn keep(&mut self, directory: &Path) -> io::Result<()> {
        self.save(directory)?;
        let path = self.file.take().unwrap_or_default();
        std::fs::rename(&path, path.with_extension(KEPT))?;
        self.clear()
    }

    pub(super) fn load(path: &Path) -> io::Result<Self> {
        let bytes = read_bytes(path, MAX_BYTES)?;
        let read = match bytes.strip_prefix(MAGIC_WITH_DATABASE) {
            Some(rest) => postcard::from_bytes(rest).ok().map(|(database, it)| Self { database, ..it }),
            None => bytes.strip_prefix(MAGIC).and_then(|rest| postcard::from_bytes::<Self>(rest).ok()),
        };
        let whole = read.filter(|it| it.slot < slotproof_model::SLOTS);
        let journal = whole.ok_or_else(|| io::Error::other("it is damaged, or of a later version"))?;
        Ok(Self { file: Some(path.into()), ..journal })
    }

    /// Forgets the keys.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        (self.entries, self.end) = (Vec::new(), None);
        match self.file.take().map(std::fs::remove_file) {
            Some(Err(e)) if e.kind() != io::ErrorKind::NotFound => Err(e),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_file_opens() -> io::Result<()> {
        [0, 300].into_iter().try_for_each(opens_only_whole)
    }

    /// A reshard of Valkey 9.1 has left this file. It was killed while the replica of the target was paused.
    #[test]
    fn the_released_journal_of_another_database_opens() -> io::Result<()> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/0.1.2");
        let journal = Journal::load(&folder.join("database-3.journal"))?;
        assert_eq!(
            (journal.database, journal.slot, journal.shard.len(), journal.history.len()),
            (3, 15495, 2, 40)
        );
        let [entry] = &journal.entries[..] else { panic!("{journal:?}") };
        assert_eq!((&entry.key[..], &entry.payload[..7]), (&b"{a}text"[..], &b"\0\x05hello"[..]));
        assert_eq!((journal.end, entry.expires_at_ms), (Some(294), Some(4_102_444_800_004)));
        Ok(())
    }

    fn opens_only_whole(database: u32) -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let entries =
            vec![Entry { key: ByteBuf::from("k"), payload: ByteBuf::from("v"), expires_at_ms: Some(9) }];
        let shard = vec![NodeId::from_seed(1)];
        let mut journal =
            Journal { slot: 7, shard, history: "h".into(), end: Some(3), entries, database, file: None };
        journal.save(dir.path())?;
        let path = journal.file.clone().expect("it is saved");
        assert_eq!(Journal::load(&path)?, journal);
        let bytes = std::fs::read(&path)?;
        for length in 0..bytes.len() {
            std::fs::write(&path, &bytes[..length])?;
            assert!(Journal::load(&path).is_err(), "{length}");
        }
        journal.clear()?;
        assert!(!path.exists());
        Ok(())
    }
}

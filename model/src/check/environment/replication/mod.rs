//! Replication and data files. These files only move data: [`crate::shard`] and the core take each
//! decision, and get the events that a real node gives them.
//!
//! Unlike in a real node, each entry of a stream has one offset, and a stream has no PINGs. A replica
//! acknowledges an entry in the moment in which it repeats it.

pub(crate) mod files;
pub(crate) mod held;
mod journals;
pub(crate) mod start;
pub(crate) mod stream;
pub(crate) mod sync;
pub(crate) mod waits;

use serde::{Deserialize, Serialize};

use self::journals::Journal;
use self::waits::Barrier;
use super::host::Keys;
use crate::check::scenario::DataFiles;
use crate::migration::Notice;
use crate::shard::{FilePlace, Lineage, OwnWrites, Start, Stream};
use crate::types::files::{FileReport, Progress};
use crate::types::slot::SlotSet;

/// How much a host keeps of replication. Each setting adds to the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// A replica that connects takes a full copy in one step, and its connection ends with that. Each
    /// write is durable at once.
    Copies,
    /// The connection stays, as a [`Feed`].
    Queues,
    /// Each node has its [`Data`], with files of this kind. A replica can continue a stream, and a full
    /// copy takes three steps.
    Histories(DataFiles),
}

/// The connection of a replica with the node from which it gets its data.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Feed<K: Keys> {
    pub(crate) source: usize,
    /// The entries that the replica has not repeated, the oldest first. They are lost with the connection.
    pub(crate) unread: Vec<Entry<K>>,
    /// How many of them are older than the connection. They are counted only if a record waits for them.
    missed: usize,
}

/// An entry of a replication stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) enum Entry<K: Keys> {
    Change(K::Change),
    /// TRIMSLOTS. With histories, the deletion of each key takes its place.
    Trim(SlotSet),
    Notice(Notice),
    Report(K::Report),
    /// A mark of the gate. Where a specification needs that, it has a change that stands for a read.
    Mark(Option<K::Change>),
}

/// The history and the files of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Data<K: Keys> {
    pub(crate) lineage: Lineage,
    pub(crate) stream: Stream,
    pub(crate) own_writes: OwnWrites,
    /// The last entries of the stream. The last one has the offset of `stream`.
    pub(crate) backlog: Vec<Entry<K>>,
    /// The keys in its memory. A node that is down has those that it will load.
    pub(crate) keys: K::Image,
    /// The imports that belong to these keys, while the node is down.
    pub(crate) imports: Vec<Notice>,
    /// The node that the last effect `Replicate` has named.
    pub(crate) master: Option<usize>,
    /// The full copy that it receives or loads.
    pub(crate) dump: Option<Box<Dump<K>>>,
    /// Whether its master has been silent for longer than `cluster-replica-validity-factor` allows.
    pub(crate) is_too_old: bool,
    /// Whether a replica has begun to read its stream, and the core does not know that yet.
    pub(crate) has_joined: bool,
    /// Its last report, if that announces a SETSLOT NODE which waits.
    pub(crate) announcement: Option<K::Report>,
    /// Whether it is down, and its time to wait for silent peers is over.
    pub(crate) is_late: bool,
    /// Whether it is down, and [waits for its replicas](Lineage::awaits_replicas).
    pub(crate) awaits_replicas: bool,
    /// How many ids it has made. The random part of the next one follows from this.
    pub(crate) ids: u32,
    /// The keys in its `dump.rdb.before-sync`.
    pub(crate) set_aside: K::Image,
    /// Absent if the node cannot start again, because nothing reads its files then.
    pub(crate) files: Option<Box<Files<K>>>,
}

/// The data of a node at the moment at which it has answered PSYNC.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Dump<K: Keys> {
    pub(crate) id: String,
    pub(crate) offset: u64,
    pub(crate) keys: K::Image,
    pub(crate) notices: Vec<Notice>,
    pub(crate) start: Option<Start>,
    /// Whether the replica has dropped its old data. It goes on loading if the connection ends.
    pub(crate) is_loading: bool,
}

/// The data files of a node, and what it has told of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Files<K: Keys> {
    /// What a start loads.
    pub(crate) written: File<K>,
    /// What a start loads after a power failure.
    pub(crate) durable: File<K>,
    /// What that would be with the writes in the buffer, if the host has one.
    pub(crate) buffered: Option<File<K>>,
    /// The number of writes of this process, if the host has a buffer. Each is a group of its own.
    pub(crate) groups: u8,
    /// Whether the append-only file gets no writes, until a rewrite replaces it.
    pub(crate) is_rewriting: bool,
    /// The old files that an operator restores at the next crash (`old_backup`).
    pub(crate) backup: Option<File<K>>,
    /// The number of this start of the machine.
    pub(crate) boot: u32,
    /// The last report that each other node has got, by its position.
    pub(crate) reports: Vec<FileReport>,
    pub(crate) barriers: Vec<Barrier>,
    pub(crate) journals: Vec<Journal<K>>,
}

/// The content of a data file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct File<K: Keys> {
    pub(crate) keys: K::Image,
    /// The open imports of Valkey and of the hand-over. Redis names none.
    pub(crate) imports: Vec<Notice>,
    pub(crate) place: FilePlace,
    pub(crate) progress: Progress,
    /// The last of [`Files::groups`] that it has.
    pub(crate) group: u8,
}

impl<K: Keys> Entry<K> {
    /// Whether it changes the data, so that files keep it.
    fn is_write(&self) -> bool {
        match self {
            Self::Change(_) | Self::Trim(_) => true,
            Self::Notice(notice) => notice.is_for_files(),
            Self::Report(_) | Self::Mark(_) => false,
        }
    }
}

impl<K: Keys> Data<K> {
    /// Returns the data of a process that has just begun.
    pub(crate) fn new(lineage: Lineage) -> Self {
        Self {
            lineage,
            stream: Stream::default(),
            own_writes: OwnWrites::default(),
            backlog: Vec::new(),
            keys: K::Image::default(),
            imports: Vec::new(),
            master: None,
            dump: None,
            is_too_old: false,
            has_joined: false,
            announcement: None,
            is_late: false,
            awaits_replicas: false,
            ids: 0,
            set_aside: K::Image::default(),
            files: None,
        }
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.dump.as_ref().is_some_and(|dump| dump.is_loading)
    }

    /// Returns the entries after an offset, or `None` if the backlog does not have that offset.
    pub(crate) fn entries_after(&self, offset: u64) -> Option<&[Entry<K>]> {
        let count = usize::try_from(self.stream.offset.checked_sub(offset)?).ok()?;
        self.backlog.get(self.backlog.len().checked_sub(count)?..)
    }

    /// Drops all but the last entries of the backlog.
    pub(crate) fn shorten_backlog(&mut self, kept: usize) {
        if let Some(dropped) = self.backlog.len().checked_sub(kept) {
            self.backlog.drain(..dropped);
            self.stream.backlog_start = self.stream.backlog_start.and(Some(self.stream.offset - kept as u64));
        }
    }

    /// Returns whether a source answers the PSYNC of this replica with CONTINUE.
    pub(crate) fn may_continue(&self, source: &Self) -> bool {
        let (id, offset) = self.lineage.request(self.stream.offset);
        source.lineage.continuation(&source.stream, id.as_bytes(), offset).is_ok()
    }
}

impl<K: Keys> Files<K> {
    /// Returns durable files, of which none of these nodes has heard.
    pub(crate) fn new(written: File<K>, nodes: usize) -> Self {
        let (reports, barriers, journals) = (vec![FileReport::default(); nodes], Vec::new(), Vec::new());
        Self {
            durable: written.clone(),
            written,
            buffered: None,
            groups: 0,
            is_rewriting: false,
            backup: None,
            boot: 1,
            reports,
            barriers,
            journals,
        }
    }
}

/// Returns those notices of a full copy that a file keeps.
pub(crate) fn imports_of(mut notices: Vec<Notice>) -> Vec<Notice> {
    notices.retain(Notice::is_for_files);
    notices
}

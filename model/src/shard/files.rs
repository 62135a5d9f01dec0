//! The place that a data file names, and what a node promises about its files.

use super::lineage::{Lineage, Stream};
use super::origin::{Origin, progress};
use crate::protocol::step::mutation;
use crate::types::files::{FileReport, Progress};
use crate::types::id::NODE_ID_LEN;

/// What a data file says about its place in a history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum FilePlace {
    /// A snapshot, or the append-only file of a master, names a place at which the stream can continue.
    Stream {
        /// The replication id.
        id: String,
        /// The offset.
        offset: u64,
    },
    /// The file can only be compared with other data: it is the append-only file of a replica, or a file of a
    /// server without a stream.
    Mark(Origin),
}

/// What follows the last mark of an append-only file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// Nothing.
    Empty,
    /// A part of a group of writes, whose own mark a crash has cut off.
    Torn,
    /// Writes of a process that writes no marks, such as redis-server.
    Foreign,
}

impl FilePlace {
    /// Returns the place of an append-only file with this last mark.
    ///
    /// A torn group was never durable, so the file goes as far as the mark, and a replica that is beyond the
    /// mark may replace it. No stream continues there, because the data has more writes than the mark says.
    pub fn of_log(mark: Origin, tail: Tail) -> Self {
        match (mark, tail) {
            (_, Tail::Foreign) => Self::Mark(Origin::Unknown),
            (Origin::At { id, offset }, Tail::Empty) if id.len() == NODE_ID_LEN => {
                Self::Stream { id, offset }
            }
            (mark, _) => Self::Mark(mark),
        }
    }

    /// Returns the place as far as it can be compared with other data.
    pub fn origin(&self) -> Origin {
        match self {
            Self::Stream { id, offset } => Origin::At { id: id.clone(), offset: *offset },
            Self::Mark(origin) => origin.clone(),
        }
    }
}

impl Lineage {
    /// Returns the place that a snapshot of the current data names.
    pub fn snapshot_place(&self, stream: &Stream) -> FilePlace {
        // The first id says nothing, so a replica that has started from a mark passes that mark on.
        let is_at_mark = self.history.is_first() && matches!(self.origin, Origin::At { .. });
        // No start may continue the stream after data that lacks some of it.
        if self.resumes() && !self.lacks_write && !is_at_mark || self.writes_stream(stream) {
            return FilePlace::Stream { id: self.history.id().to_owned(), offset: stream.offset };
        }
        let origin = self.mark(stream).map(|(id, offset)| Origin::At { id: id.to_owned(), offset });
        FilePlace::Mark(origin.unwrap_or_default())
    }

    /// Returns the line that ends a group of writes in the append-only file. After a crash, a master continues
    /// its stream there. Otherwise its replicas would need a dump, and could be elected with old data meanwhile.
    ///
    /// - **Source**: none, Redis sends a dump after each start from an append-only file
    /// - **Worlds**: `shard-restart-append-only`, `shard-restart-power`
    /// - **Seeded faults**: `MarksNextWrite` (S17)
    pub fn log_mark(&self, stream: &Stream) -> Option<Vec<u8>> {
        let (id, offset) = self.mark(stream)?;
        Some(match self.writes_stream(stream) && !self.history.is_first() {
            true => Origin::stream_mark(id, offset + u64::from(mutation!(self, MarksNextWrite))),
            false => Origin::mark(id, offset),
        })
    }

    /// Returns the id and the offset of a mark ([`Origin::mark`]) for the current data.
    ///
    /// A master without replicas has no stream whose offset could grow, so it counts its changes. No
    /// replica ever sees that history, because a stream begins with a new id.
    pub fn mark(&self, stream: &Stream) -> Option<(&str, u64)> {
        let (id, offset) = self.place(stream.offset)?;
        let counts = self.following.is_none() && stream.backlog_start.is_none() && !self.history.is_first();
        Some((id, offset.saturating_add(if counts { stream.changes } else { 0 })))
    }

    /// Returns how far the data goes. A copy has the last write if its own value is at least this. The
    /// stream of a master also grows by PINGs, which must not make a file or a replica seem old.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `shard-old-backup`
    /// - **Seeded faults**: `PromisesNoWrite` (S18)
    pub fn progress(&self, stream: &Stream) -> Progress {
        if mutation!(self, PromisesNoWrite) {
            return Progress::default();
        }
        let now = self.mark(stream).and_then(|(id, offset)| progress(id, offset)).unwrap_or_default();
        if self.writes_stream(stream) { self.written.min(now) } else { now }
    }

    /// Whether this node, which has not joined, waits for each replica that is down. A master does so unless a
    /// stored `Promise` shows that its files have each acknowledged write.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `shard-restart-both`, `shard-silent-replica`, `shard-master-syncs`
    /// - **Seeded faults**: `JoinsWithoutReplica` (S18)
    pub fn awaits_replicas(&self, has_all_writes: bool) -> bool {
        self.following.is_none() && !has_all_writes && !mutation!(self, JoinsWithoutReplica)
    }

    /// Returns where the data comes from, as long as this node has not joined the cluster.
    pub fn origin(&self, has_keys: bool) -> Origin {
        match &self.origin {
            // An earlier start without files has left an empty append-only file.
            Origin::Unknown if !has_keys => Origin::Empty,
            origin => origin.clone(),
        }
    }

    /// Returns how far the data goes, as long as this node has not joined the cluster. `None` means that
    /// its files do not say that. `log_has_writes` says whether it has loaded an append-only file with writes.
    pub fn loaded_progress(&self, has_keys: bool, log_has_writes: bool) -> Option<Progress> {
        match self.origin(has_keys) {
            // All keys were deleted, and a power failure has cost the file its last mark.
            Origin::Empty if log_has_writes => None,
            origin => origin.progress(),
        }
    }
}

/// Returns what a node promises about the files that it would load at a start.
///
/// Each value is a [`Lineage::progress`] from the time when that data went into the file. `snapshot` is that
/// of the last complete snapshot. `log` is present if a start would load the append-only file instead: how
/// far it is written, and how far it is durable. `boot` is as in [`FileReport::boot`].
pub fn file_report(snapshot: Progress, log: Option<(Progress, Progress)>, boot: u32) -> FileReport {
    let (written, durable) = log.unwrap_or((snapshot, snapshot));
    match written.history {
        // Data of an unsigned history can't be compared.
        0 => FileReport::default(),
        _ => FileReport { written, durable: durable.min(written), boot },
    }
}

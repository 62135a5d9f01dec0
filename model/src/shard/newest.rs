//! Which data files a start loads if it finds both a snapshot and an append-only file.
//!
//! `appendonly` says which kind a server writes from now on. It does not say which kind has the latest
//! writes, because it may have changed since, in the configuration or by CONFIG SET. So a server loads the
//! newest of its own files, and converts them. The directive decides only about files of unknown age.

use super::keeping::Source;

/// A kind of data files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The RDB file, with the journals of its imports.
    Snapshot,
    /// The append-only file.
    Log,
}

/// What a start has found. A file without a [`Source`] was put in place while the server was down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Found {
    /// Present if there is a snapshot.
    pub snapshot: Option<Option<Source>>,
    /// Present if there is an append-only file.
    pub log: Option<Option<Source>>,
    /// Whether this server has begun or loaded the snapshot after the last write to the append-only file.
    pub snapshot_follows: bool,
    /// Whether the time within the snapshot is after the last change of the append-only file.
    pub snapshot_is_later: bool,
    /// Whether the journal of an import was written after that change.
    pub journal_is_later: bool,
}

impl Found {
    /// Whether both kinds of files have the same data. Then the place that the snapshot names in the
    /// replication stream is that of the append-only file too, and the stream can continue there.
    pub fn have_same_data(&self) -> bool {
        self.snapshot == Some(Some(Source::Logged)) && self.snapshot_follows && !self.journal_is_later
    }

    /// Returns the files to load. `directive` is the value of `appendonly`, if the configuration has one.
    pub fn newest(&self, directive: Option<Kind>) -> Kind {
        use Source::{Logged, Written};
        let wanted = directive.unwrap_or(Kind::Log);
        let (snapshot, log) = match (self.snapshot, self.log) {
            // Only the journal has the keys of that import.
            (_, Some(Some(Logged))) if self.journal_is_later => return Kind::Snapshot,
            (Some(snapshot), Some(log)) => (snapshot, log),
            (Some(_), None) => return Kind::Snapshot,
            (None, Some(_)) => return Kind::Log,
            (None, None) if self.journal_is_later => return Kind::Snapshot,
            (None, None) => return wanted,
        };
        match (snapshot, log) {
            // No conversion is needed.
            _ if self.have_same_data() => wanted,
            _ if self.snapshot_follows => Kind::Snapshot,
            (Some(Written), _) if self.snapshot_is_later => Kind::Snapshot,
            // A rewrite with `appendonly no` may have begun before the snapshot, and ended after it.
            (Some(Logged | Written), Some(Written)) => wanted,
            (Some(Logged | Written), Some(_)) => Kind::Log,
            _ if directive.is_some() => wanted,
            // An operator restores a snapshot.
            (None, Some(_)) => Kind::Snapshot,
            (Some(_), None) => Kind::Log,
            _ if self.snapshot_is_later => Kind::Snapshot,
            _ => Kind::Log,
        }
    }
}

//! What a server knows of a load of its data set.

/// What is being loaded, as INFO shows it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Loading {
    /// When loading began, as Unix time in seconds.
    pub(crate) started_unix: i64,
    /// The size of all files together, in bytes; 0 if it is not known.
    pub(crate) total_bytes: u64,
    /// How many bytes of the files are loaded.
    pub(crate) loaded_bytes: u64,
    /// The memory in use when the file was written, in bytes; 0 if it is not known.
    pub(crate) used_memory: u64,
    /// Whether clients are served from the old data meanwhile.
    pub(crate) is_async: bool,
    /// Whether all is loaded, and the node waits for a first other node of its cluster. To clients and
    /// peers it is then a node whose cluster is down, so that nodes can be started one after the other.
    pub(crate) is_alone: bool,
}

/// What was loaded so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loaded {
    /// Keys that are in the databases now.
    pub keys: u64,
    /// Keys that were left out because they had expired.
    pub expired: u64,
}

/// The position in a replication stream to which the data of a file belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StreamPosition {
    /// The replication id (`repl-id`).
    pub id: String,
    /// The offset (`repl-offset`).
    pub offset: i64,
    /// The database that is selected in the stream (`repl-stream-db`).
    pub(crate) db: usize,
}

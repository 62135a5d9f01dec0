//! The place in the history at which the data was saved that a server has loaded at its start.
//!
//! A master compares it with what its replicas have. An RDB file names its place. In an append-only
//! file, a cluster node writes a *mark* after each group of writes. It is an annotation, which Redis
//! skips.

use super::history::Signature;
use crate::types::files::Progress;

/// How a mark begins. The start of the replication id and the offset follow.
const MARK: &[u8] = b"#AT:";
/// How many digits of the replication id a mark has. There may be a mark for each write, so it is short.
const ID_DIGITS: usize = Signature::DIGITS;
/// Fewer digits than this do not tell histories apart.
const LEAST_DIGITS: usize = 12;

/// Where the loaded data comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Origin {
    /// No file names a place, and there are no keys.
    Empty,
    /// No file names a place.
    #[default]
    Unknown,
    /// The data contains the writes of a history up to an offset, and no others.
    At {
        /// The replication id, or its first digits.
        id: String,
        /// The offset.
        offset: u64,
    },
}

impl Origin {
    /// The field of an RDB file that has a mark, if there was no stream whose place it could name.
    pub const FIELD: &str = "slotproof-place";

    /// Returns the line that marks a place.
    pub fn mark(id: &str, offset: u64) -> Vec<u8> {
        [MARK, format!("{id:.ID_DIGITS$}:{offset}\r\n").as_bytes()].concat()
    }

    /// Returns the line that marks a place at which the stream can continue. It has the whole id.
    pub(crate) fn stream_mark(id: &str, offset: u64) -> Vec<u8> {
        [MARK, format!("{id}:{offset}\r\n").as_bytes()].concat()
    }

    /// Reads a mark.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let (id, offset) = std::str::from_utf8(line.strip_prefix(MARK)?).ok()?.trim_end().split_once(':')?;
        (id.len() >= LEAST_DIGITS).then_some(Self::At { id: id.to_owned(), offset: offset.parse().ok()? })
    }

    /// Returns the replication id, or an empty text if there is none.
    pub fn id(&self) -> &str {
        if let Self::At { id, .. } = self { id } else { "" }
    }

    /// Returns how far the data goes, if that can be compared with other data.
    pub fn progress(&self) -> Option<Progress> {
        match self {
            Self::Empty => Some(Progress::default()),
            Self::Unknown => None,
            Self::At { id, offset } => progress(id, *offset),
        }
    }

    /// Compares the files of the master with the name `me` and the data of its replica. If the replica
    /// has later writes, it returns how far they go.
    pub fn newer_data(&self, me: &str, replica: &ReplicaData<'_>) -> Option<Progress> {
        let theirs = Signature::of(replica.id);
        let is_newer = match self {
            Self::Empty => replica.has_keys,
            Self::Unknown => false,
            Self::At { id, offset } => {
                // Either id may come from a mark, which has only the first digits.
                let is_mine = |other: &str| other.starts_with(id) || id.starts_with(other);
                let has_all = is_mine(replica.id)
                    || replica.second.is_some_and(|(second, end)| is_mine(second) && end > *offset);
                // A history that this node has begun after its files were written shows that they are old.
                // That of another node shows nothing: this one may have replaced it since.
                let both = Signature::of(id).zip(theirs);
                match has_all {
                    true => replica.offset > *offset,
                    false => both.is_some_and(|(mine, it)| it.time > mine.time && me.starts_with(it.name)),
                }
            }
        };
        is_newer.then(|| replica.progress())
    }
}

/// Returns how far data goes that is at this place. `None` means that no cluster node has signed the id.
pub fn progress(id: &str, offset: u64) -> Option<Progress> {
    Signature::of(id).map(|signature| Progress { history: signature.time, offset })
}

/// Whether one node has begun the histories with these ids, and `first` before `second`. Then a file of one
/// server that names `first` was written before one that names `second`.
pub fn is_earlier_history(first: &str, second: &str) -> bool {
    let both = Signature::of(first).zip(Signature::of(second));
    both.is_some_and(|(first, second)| first.name == second.name && first.time < second.time)
}

/// How far the data of a replica goes.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaData<'a> {
    /// The replication id, or its first digits.
    pub id: &'a str,
    /// The offset after the last write.
    pub offset: u64,
    /// The former id, and the first offset that does not belong to it.
    pub second: Option<(&'a str, u64)>,
    /// Whether it has any keys.
    pub has_keys: bool,
}

impl<'a> ReplicaData<'a> {
    /// Reads INFO of a replica. `None` means that it has no data of its shard.
    ///
    /// The offset of a replica also grows by PINGs, so only that of its last write counts. A
    /// redis-server does not tell that offset, and may seem to have more data than it has.
    pub fn from_info(info: &'a str) -> Option<Self> {
        Self::from_fields(|name| info_field(info, name))
    }

    /// Like [`Self::from_info`], with a function that returns the value of a field.
    pub fn from_fields(field: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        let id = |name| field(name).map(|id| Some(id).filter(|id| id.len() >= LEAST_DIGITS));
        let number = |name| field(name)?.parse::<u64>().ok();
        Some(Self {
            id: id("slave_data_replid").or_else(|| id("master_replid"))??,
            offset: number("slave_last_write_offset").or_else(|| number("slave_repl_offset"))?,
            second: id("master_replid2").flatten().zip(number("second_repl_offset")),
            has_keys: field("db0").is_some(),
        })
    }

    /// Returns the value by which copies of the data of one shard are ordered. The ids of Redis have no
    /// order, so there only the offset counts.
    pub fn progress(&self) -> Progress {
        progress(self.id, self.offset).unwrap_or(Progress { history: 0, offset: self.offset })
    }

    /// Whether the ids and offsets show that this copy is not older than the other one. Redis and Valkey take
    /// a random id when they start from an append-only file, so their offsets alone do not show that.
    pub fn is_known_to_follow(&self, other: &Self) -> bool {
        let is_other = |id: &str| id.starts_with(other.id) || other.id.starts_with(id);
        let signed = progress(self.id, self.offset).zip(progress(other.id, other.offset));
        match self.second {
            _ if is_other(self.id) => self.offset >= other.offset,
            // A master that has started from old files has branched off before the last writes.
            Some((id, end)) if is_other(id) => end > other.offset,
            // A replica takes a later id before it gets the writes that it has missed.
            _ => signed.is_some_and(|(own, its)| own >= its) && self.offset >= other.offset,
        }
    }

    /// Returns the replica that becomes the master of a shard that has none. Each comes with its name, its
    /// number of keys, and its data if that belongs to the shard.
    ///
    /// The greatest [progress](Self::progress) counts, as for a master that copies a replica. But a replica
    /// without keys comes last, because it may have copied a master that had lost its files.
    pub fn newest<N: Ord>(replicas: impl IntoIterator<Item = (N, usize, Option<Self>)>) -> Option<N> {
        let rank = |(name, keys, data): (N, usize, Option<Self>)| {
            (keys > 0, data.map(|it| it.progress()), keys, name)
        };
        replicas.into_iter().map(rank).max().map(|(.., name)| name)
    }
}

/// A [`ReplicaData`] that owns its ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HeldData {
    id: String,
    offset: u64,
    second: Option<(String, u64)>,
    has_keys: bool,
}

impl HeldData {
    /// Returns the borrowed form.
    pub fn get(&self) -> ReplicaData<'_> {
        let second = self.second.as_ref().map(|(id, end)| (&id[..], *end));
        ReplicaData { id: &self.id, offset: self.offset, second, has_keys: self.has_keys }
    }
}

impl From<ReplicaData<'_>> for HeldData {
    fn from(ReplicaData { id, offset, second, has_keys }: ReplicaData<'_>) -> Self {
        Self { id: id.to_owned(), offset, second: second.map(|(id, end)| (id.to_owned(), end)), has_keys }
    }
}

/// With which data a master has joined the cluster, or has replaced its own master. It tells this in each
/// dump, so that a replica with newer data can save that first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Start {
    /// The first history that it has begun.
    pub id: String,
    /// Where its data came from.
    pub origin: Origin,
}

impl Start {
    /// The field of an RDB file that has this.
    pub const FIELD: &'static str = "slotproof-start";

    /// Returns the value of that field.
    pub fn text(&self) -> Vec<u8> {
        let origin = match &self.origin {
            Origin::Empty => b"empty".to_vec(),
            Origin::Unknown => Vec::new(),
            Origin::At { id, offset } => Origin::mark(id, *offset),
        };
        [self.id.as_bytes(), b" ", origin.trim_ascii_end()].concat()
    }

    /// Reads the value of that field.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (id, origin) = std::str::from_utf8(text).ok()?.split_once(' ')?;
        let origin = if origin == "empty" { Origin::Empty } else { Origin::parse(origin.as_bytes())? };
        Some(Self { id: id.to_owned(), origin })
    }

    /// Whether a replica has writes from before this start, which the master has not loaded.
    pub fn lacks(&self, replica: &ReplicaData<'_>) -> bool {
        Signature::of(&self.id).is_some_and(|start| {
            let is_older = Signature::of(replica.id).is_none_or(|theirs| theirs.time < start.time);
            is_older && self.origin.newer_data(start.name, replica).is_some()
        })
    }
}

/// Returns the value of a field in a text of INFO.
pub fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

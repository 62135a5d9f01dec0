//! The data of the nodes in a world with streams. A state names all of it by one number.
//!
//! The writes of a run are numbered, so a copy of the data is a set of writes. Its value of a key is
//! that of its last write of the key. Offsets and histories are those of [`crate::shard`]. They are
//! kept apart from the sets, so that a property can compare what a node says with what it has.

use crate::check::explore::Interner;
use crate::check::scenario::MAX_NODES;
use crate::check::world::World;
use crate::check::world::state::{Label, Rest};
use crate::shard::{FilePlace, Lineage, Start, Stream};
use crate::types::files::{FileReport, Progress};

/// A set of writes, as bits by their positions in [`Shards::writes`].
pub(crate) type Writes = u32;

/// A write or a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Write {
    pub(crate) key: u8,
    /// What its value is worth by now. It is [`Label::None`] for a deletion.
    pub(crate) label: Label,
}

/// The data of all nodes at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Shards {
    /// The number of each node's [`Data`].
    pub(super) data: [u32; MAX_NODES],
    /// All writes so far, in their order.
    pub(crate) writes: Vec<Write>,
    /// The writes that S18 and S19 ask for.
    pub(crate) confirmed: Writes,
    /// How many more writes and deletions clients may do.
    pub(crate) requests_left: u8,
    /// The time of the latest history. Absent if the clocks are set back.
    pub(crate) clock: Option<u64>,
    /// Whether a step has gone beyond the greatest offset or number of writes. Such a step is cut off.
    pub(crate) is_beyond: bool,
}

/// What a node has, and what it is connected with.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Data {
    pub(crate) lineage: Lineage,
    pub(crate) stream: Stream,
    /// The last entries of the stream. The last one has the offset of `stream`.
    pub(crate) backlog: Vec<Entry>,
    /// The writes in its memory. A node that is down has those that it will load.
    pub(crate) writes: Writes,
    /// The node that the last effect `Replicate` has named.
    pub(crate) master: Option<u8>,
    pub(crate) link: Link,
    /// Whether its master has been silent for longer than `cluster-replica-validity-factor` allows.
    pub(crate) is_too_old: bool,
    /// Whether a replica has begun to read its stream, and the core does not know that yet.
    pub(crate) has_joined: bool,
    /// Present if its last report of slots announces a SETSLOT NODE that waits: the number of the report.
    pub(crate) announcement: Option<u32>,
    /// Whether it is down, and its time to wait for silent peers is over.
    pub(crate) is_late: bool,
    /// How many ids it has made. The random part of the next one follows from this.
    pub(crate) ids: u32,
    /// The writes in its `dump.rdb.before-sync`.
    pub(crate) set_aside: Writes,
    /// Absent if the node cannot start again, because nothing reads its files then.
    pub(crate) files: Option<Box<Files>>,
}

/// An entry of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Entry {
    /// The write with this number.
    Write(u8),
    /// The report of a master about its slots, by its number. It has an offset, and changes no data.
    Slots(u32),
}

/// The connection of a replica with the node from which it gets its data.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Link {
    Down,
    /// A dump of this node is under way. The replica still has its old data.
    Receives(u8, Box<Dump>),
    /// The replica has dropped its old data, and loads a dump from its disk. It goes on with that if
    /// the connection ends. The node is absent then.
    Loads(Option<u8>, Box<Dump>),
    /// The replica repeats the stream of this node.
    Up(u8),
}

/// The data of a node at the moment at which it has answered PSYNC.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Dump {
    pub(crate) id: String,
    pub(crate) offset: u64,
    pub(crate) writes: Writes,
    pub(crate) start: Option<Start>,
}

/// The data files of a node, and what it has told of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Files {
    /// What a start loads.
    pub(crate) written: File,
    /// What a start loads after a power failure.
    pub(crate) durable: File,
    /// Whether the append-only file gets no writes, until a rewrite replaces it.
    pub(crate) is_rewriting: bool,
    /// The old files that an operator restores at the next crash (`old_backup`).
    pub(crate) backup: Option<File>,
    /// The number of this start of the machine.
    pub(crate) boot: u32,
    /// The last report that each other node has got, by its position.
    pub(crate) reports: Vec<FileReport>,
}

/// The content of a data file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct File {
    pub(crate) writes: Writes,
    pub(crate) place: FilePlace,
    pub(crate) progress: Progress,
}

/// Each different value that a search has met, with its number.
pub(crate) struct DataStore {
    pub(super) shards: Interner<Shards>,
    pub(super) data: Interner<Data>,
}

impl DataStore {
    pub(crate) fn new() -> Self {
        Self { shards: Interner::new(), data: Interner::new() }
    }
}

impl Shards {
    /// Returns the number of the last write of a key in a set.
    pub(crate) fn last_write(&self, writes: Writes, key: usize) -> Option<usize> {
        let is_it = |n: &usize| writes >> n & 1 == 1 && usize::from(self.writes[*n].key) == key;
        (0..self.writes.len()).rev().find(is_it)
    }

    /// Returns the value of a key in a copy with these writes.
    pub(crate) fn value(&self, writes: Writes, key: usize) -> Label {
        self.last_write(writes, key).map_or(Label::None, |n| self.writes[n].label)
    }
}

impl Data {
    /// Returns the data of a process that has just begun.
    pub(crate) fn new(lineage: Lineage) -> Self {
        Self {
            lineage,
            stream: Stream::default(),
            backlog: Vec::new(),
            writes: 0,
            master: None,
            link: Link::Down,
            is_too_old: false,
            has_joined: false,
            announcement: None,
            is_late: false,
            ids: 0,
            set_aside: 0,
            files: None,
        }
    }

    /// Returns the entries after an offset, or `None` if the backlog does not have that offset.
    pub(crate) fn entries_after(&self, offset: u64) -> Option<&[Entry]> {
        let count = usize::try_from(self.stream.offset.checked_sub(offset)?).ok()?;
        self.backlog.get(self.backlog.len().checked_sub(count)?..)
    }
}

impl Entry {
    /// Returns the write of this entry as a set, which is empty for a report.
    pub(crate) fn writes(self) -> Writes {
        match self {
            Self::Write(number) => 1 << number,
            Self::Slots(_) => 0,
        }
    }
}

impl Link {
    /// Returns the node at the other end of the connection.
    pub(crate) fn source(&self) -> Option<usize> {
        match *self {
            Self::Down => None,
            Self::Receives(source, _) | Self::Up(source) => Some(source.into()),
            Self::Loads(source, _) => source.map(usize::from),
        }
    }
}

impl World {
    pub(crate) fn shards(&self, s: &Rest) -> &Shards {
        self.store.shards.get(s.shards)
    }

    pub(crate) fn data(&self, s: &Rest, node: usize) -> &Data {
        self.store.data.get(self.shards(s).data[node])
    }

    /// Gives a state its first data.
    pub(crate) fn set_shards(&self, s: &mut Rest, data: Vec<Data>) {
        let mut shards = Shards { clock: Some(0), ..Shards::default() };
        shards.data.iter_mut().zip(data).for_each(|(number, data)| *number = self.store.data.id(data));
        s.shards = self.store.shards.id(shards);
    }

    pub(crate) fn change_shards<T>(&self, s: &mut Rest, change: impl FnOnce(&mut Shards) -> T) -> T {
        let mut shards = self.shards(s).clone();
        let result = change(&mut shards);
        s.shards = self.store.shards.id(shards);
        result
    }

    pub(crate) fn change_data<T>(&self, s: &mut Rest, node: usize, change: impl FnOnce(&mut Data) -> T) -> T {
        let mut data = self.data(s, node).clone();
        let result = change(&mut data);
        self.change_shards(s, |shards| shards.data[node] = self.store.data.id(data));
        result
    }
}

//! The data of the nodes in a world with streams. A state names all of it by one number.
//!
//! The writes of a run are numbered, so a copy of the data is a set of writes. Its value of a key is
//! that of its last write of the key. Offsets and histories are those of [`crate::shard`]. They are
//! kept apart from the sets, so that a property can compare what a node says with what it has.

use crate::check::environment::host::Keys;
use crate::check::environment::replication;
use crate::check::explore::{Interner, Mix};
use crate::check::scenario::{MAX_NODES, StreamSpec};
use crate::check::world::World;
use crate::check::world::state::{Label, Rest};
use crate::check::world::store::gates::Seen;

pub(crate) type Data = replication::Data<Labels>;
pub(crate) type Entry = replication::Entry<Labels>;

/// The keys of a world: labels in place of values.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Labels;

impl Keys for Labels {
    type Value = Value;
    type Change = Change;
    type Image = Writes;
    /// The number of a report about slots.
    type Report = u32;

    fn add(image: &mut Writes, change: Change) {
        *image |= Entry::Change(change).writes();
    }

    fn passed_on(change: Change) -> Change {
        match change {
            Change::Plain(write) => Change::Plain(Write { is_last: false, ..write }),
            numbered => numbered,
        }
    }
}

/// The value of a key. Only a linearizable world notes the writes that have made it, also for a deleted key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Value {
    pub(crate) label: Label,
    pub(crate) seen: Seen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Change {
    Plain(Write),
    /// With streams: a position in [`Shards::writes`].
    Numbered(u8),
}

/// A set of writes, as bits by their positions in [`Shards::writes`].
pub(crate) type Writes = u32;

/// A write or a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Write {
    pub(crate) key: u8,
    /// What its value is worth by now. It is [`Label::None`] for a deletion.
    pub(crate) label: Label,
    /// Whether it is the last acknowledged change of the key. Only S6m in a world with jobs needs that.
    pub(crate) is_last: bool,
    pub(crate) seen: Seen,
    /// The number of its request in a linearizable world, or 0.
    pub(crate) request: u8,
    /// Whether it only repeats the value, and stands for a read.
    pub(crate) is_read: bool,
}

impl Write {
    pub(crate) fn of(key: usize, Value { label, seen }: Value) -> Self {
        Self { key: key as u8, label, is_last: false, seen, request: 0, is_read: false }
    }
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
    /// The time of the latest history. Absent if the clocks are set back.
    pub(crate) clock: Option<u64>,
    /// Whether a step has gone beyond the greatest offset or number of writes. Such a step is cut off.
    pub(crate) is_beyond: bool,
}

/// Each different value that a search has met, with its number.
pub(crate) struct DataStore {
    pub(super) shards: Interner<Shards, Mix>,
    pub(super) data: Interner<Data, Mix>,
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

impl Entry {
    /// Returns the numbered write of this entry as a set, which is empty for any other entry.
    pub(crate) fn writes(&self) -> Writes {
        match self {
            Self::Change(Change::Numbered(number)) | Self::Mark(Some(Change::Numbered(number))) => {
                1 << number
            }
            _ => 0,
        }
    }
}

impl World {
    /// Returns the table `[streams]`.
    pub(crate) fn stream_spec(&self) -> &StreamSpec {
        self.scenario.streams.as_ref().expect("only a world with streams has data")
    }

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

    pub(crate) fn set_data(&self, s: &mut Rest, node: usize, data: Data) {
        if data != *self.data(s, node) {
            self.change_shards(s, |all| {
                all.is_beyond |= data.stream.offset > self.stream_spec().offset_capacity.into();
                all.data[node] = self.store.data.id(data);
            });
        }
    }

    /// Gives a write the next number.
    pub(crate) fn numbered(&self, s: &mut Rest, write: Write) -> Change {
        self.change_shards(s, |all| {
            all.is_beyond |= all.writes.len() == Writes::BITS as usize;
            all.writes.truncate(Writes::BITS as usize - 1);
            all.writes.push(write);
            Change::Numbered(all.writes.len() as u8 - 1)
        })
    }

    pub(crate) fn write_of(&self, s: &Rest, change: Change) -> Write {
        match change {
            Change::Plain(write) => write,
            Change::Numbered(number) => self.shards(s).writes[usize::from(number)],
        }
    }
}

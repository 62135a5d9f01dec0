//! Large values, which a snapshot hands over in parts. Clients may change them between two
//! parts, and the snapshot still gets them as they were.

use std::sync::{Arc, Mutex};

use super::SnapshotSink;
use super::rest::{Rest, lock, members};
use crate::data::containers::record::Record;
use crate::data::field_expiry::next_expiry;
use crate::data::set_aside::{SetAside, Unevictable};
use crate::data::types::list::List;
use crate::data::types::stream::{StreamPart, StreamParts};
use crate::data::types::value::{StrRef, Value, ValueRef};
use crate::data::usage::UseNote;

/// A value of more bytes than this is large.
pub(crate) const LARGE: usize = 1 << 20;

/// A long string is handed over in parts of this number of bytes.
pub(crate) const PART: usize = 64 * 1024;

/// The type of a large value, and its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outline {
    /// A string of this number of bytes.
    Str(usize),
    /// A list that comes in this number of parts.
    List(usize),
    /// A set of this number of members.
    Set(usize),
    /// A hash of this number of fields.
    Hash(usize),
    /// A sorted set of this number of members.
    Zset(usize),
    /// A stream whose entries are in this number of blocks.
    Stream(usize),
}

/// A part of a large value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ValuePart<'a> {
    /// The next bytes of a string.
    Bytes(&'a [u8]),
    /// The next elements of a list.
    Elements(&'a List),
    /// A member of a set.
    Member(&'a [u8]),
    /// A field of a hash, and its value.
    Field(&'a [u8], &'a [u8]),
    /// A member of a sorted set, and its score.
    Scored(&'a [u8], f64),
    /// The next part of a stream.
    Stream(StreamPart<'a>),
}

impl Outline {
    /// Returns the outline of a value.
    pub(crate) fn of(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Str(text) => Self::Str(text.len()),
            ValueRef::List(list) => Self::List(list.pieces()),
            ValueRef::Set(set) => Self::Set(set.len()),
            ValueRef::Hash(hash) => Self::Hash(hash.len()),
            ValueRef::Zset(zset) => Self::Zset(zset.len()),
            ValueRef::Stream(stream) => Self::Stream(stream.entries.blocks()),
        }
    }

    /// Returns the size that the outline contains.
    pub(crate) fn size(self) -> usize {
        match self {
            Self::Str(size) | Self::List(size) | Self::Set(size) => size,
            Self::Hash(size) | Self::Zset(size) | Self::Stream(size) => size,
        }
    }

    /// Returns the part for a member, with its value or with the bytes of its score.
    pub(crate) fn part<'a>(self, member: &'a [u8], value: &'a [u8]) -> ValuePart<'a> {
        match self {
            Self::Hash(_) => ValuePart::Field(member, value),
            Self::Zset(_) => {
                let score = value.first_chunk().map_or(0.0, |score| f64::from_le_bytes(*score));
                ValuePart::Scored(member, score)
            }
            Self::Set(_) | Self::List(_) | Self::Str(_) | Self::Stream(_) => ValuePart::Member(member),
        }
    }
}

impl<'a> ValuePart<'a> {
    /// Returns the member, without what belongs to it.
    pub(crate) fn member(self) -> &'a [u8] {
        match self {
            Self::Member(member) | Self::Field(member, _) | Self::Scored(member, _) => member,
            Self::Bytes(_) | Self::Elements(_) | Self::Stream(_) => &[],
        }
    }

    /// Returns the number of bytes in the part.
    pub(crate) fn size(self) -> usize {
        match self {
            Self::Bytes(bytes) | Self::Member(bytes) => bytes.len(),
            Self::Elements(list) => list.bytes(),
            Self::Field(field, value) => field.len() + value.len(),
            Self::Scored(member, score) => member.len() + size_of_val(&score),
            Self::Stream(part) => part.size(),
        }
    }
}

/// Returns the bytes of a string that is large.
pub(crate) fn long_string(value: ValueRef<'_>) -> Option<&[u8]> {
    match value {
        ValueRef::Str(StrRef::Fixed(text) | StrRef::Grown(text)) if text.len() > LARGE => Some(text),
        _ => None,
    }
}

/// Returns whether a value is handed over in parts.
fn is_large(value: ValueRef<'_>) -> bool {
    /// This number of members can be handed over at once.
    const MEMBERS: usize = 1000;
    let is_table = match value {
        ValueRef::Str(_) => return long_string(value).is_some(),
        ValueRef::List(list) => return list.bytes() > LARGE,
        ValueRef::Stream(stream) => return stream.is_larger_than(LARGE),
        ValueRef::Set(set) => set.is_table(),
        ValueRef::Hash(hash) => !hash.is_packed(),
        ValueRef::Zset(zset) => !zset.is_packed(),
    };
    let len = Outline::of(value).size();
    is_table && (len > MEMBERS || members(value, len).map(ValuePart::size).sum::<usize>() > LARGE)
}

/// A large value on its way to the receiver of a snapshot.
#[derive(Debug)]
pub(crate) struct LargeValue {
    key: Box<[u8]>,
    outline: Outline,
    expiry: Option<i64>,
    /// The earliest expiry of a field, if the value is a hash that has one.
    field_expiry: Option<i64>,
    used: Option<UseNote>,
    source: Source,
    /// The memory that a copy shares with its list or stream. Evicting that key does not free it.
    _shared: SetAside,
    /// Whether the receiver has got the start of the value.
    pub(crate) is_begun: bool,
}

#[derive(Debug)]
enum Source {
    /// A copy that shares the memory of the list.
    List(List),
    /// A copy that shares the memory of the stream.
    Stream(Box<StreamParts>),
    /// The members that are not handed over yet.
    Members(Arc<Mutex<Rest>>),
    /// The number of bytes at the end of a string that are not handed over yet. They are copied
    /// before the string changes.
    Text { left: usize, copy: Option<Vec<u8>> },
}

impl LargeValue {
    /// Begins with the value of a key, as it is now. Returns `None` if it is not large.
    pub(crate) fn new(
        record: &mut Record,
        used: Option<UseNote>,
        to: &Arc<Mutex<dyn SnapshotSink>>,
        unevictable: &Unevictable,
    ) -> Option<Self> {
        if !is_large(record.value()) {
            return None;
        }
        let (key, expiry): (Box<[u8]>, _) = (record.key().into(), record.expires());
        let (outline, field_expiry) = (Outline::of(record.value()), next_expiry(record.value()));
        let (shared, source) = match outline {
            Outline::Str(left) => (0, Source::Text { left, copy: None }),
            _ => match record.value_mut() {
                Value::List(list) => (list.bytes(), Source::List(list.share())),
                Value::Stream(stream) => (stream.shared(), Source::Stream(Box::new(stream.parts()))),
                value => (0, Source::Members(Rest::new(value.rests()?, &key, outline, to))),
            },
        };
        Some(Self {
            key,
            outline,
            expiry,
            field_expiry,
            used,
            source,
            _shared: unevictable.set_aside(shared),
            is_begun: false,
        })
    }

    /// Copies the rest of this value if it is a string that is about to change, which `text_of` returns.
    pub(crate) fn keep_string<'t>(
        &mut self,
        text_of: impl Fn(&[u8]) -> Option<&'t [u8]>,
        to: &Mutex<dyn SnapshotSink>,
    ) {
        if let Source::Text { left, copy: copy @ None } = &mut self.source
            && let Some(text) = text_of(&self.key)
        {
            let mut to = lock(to);
            to.note_kept(*left as isize);
            let rest = text.len().checked_sub(*left).filter(|_| !to.is_cut());
            *copy = Some(rest.map_or(Vec::new(), |from| text[from..].to_vec()));
        }
    }

    /// Hands over the next parts. `find` returns the collection of a key. Returns whether there are
    /// more parts, or `None` if the collection is missing.
    pub(crate) fn hand_over<'v>(
        &mut self,
        find: impl FnOnce(&[u8]) -> Option<ValueRef<'v>>,
        to: &mut dyn SnapshotSink,
    ) -> Option<bool> {
        if !std::mem::replace(&mut self.is_begun, true) {
            let Self { key, outline, expiry, used, source, .. } = self;
            if let Source::Stream(parts) = source {
                to.before_stream(key, parts);
            }
            match self.field_expiry {
                Some(earliest) => to.start_expiring_hash(key, outline.size(), earliest, *expiry, *used),
                None => to.start_value(key, *outline, *expiry, *used),
            }
        }
        let has_more = match &mut self.source {
            Source::List(list) => {
                if let Some(chunk) = list.pop_chunk() {
                    to.add_part(ValuePart::Elements(&chunk));
                }
                !list.is_empty()
            }
            Source::Stream(parts) => parts.hand_over(&mut |part| to.add_part(ValuePart::Stream(part))),
            Source::Members(rest) => lock(rest).hand_over(find, to)?,
            Source::Text { left, copy } => {
                let text = match copy {
                    Some(copy) => &copy[..],
                    None => long_string(find(&self.key)?)?,
                };
                let part = &text[text.len().checked_sub(*left)?..][..PART.min(*left)];
                to.add_part(ValuePart::Bytes(part));
                *left -= part.len();
                if let (Some(copy), 0) = (copy, *left) {
                    to.note_kept(-(copy.len() as isize));
                }
                *left > 0
            }
        };
        if !has_more {
            to.end_value();
        }
        Some(has_more)
    }

    /// Returns about how many bytes the snapshot keeps because clients have changed them.
    pub(crate) fn kept(&self) -> usize {
        match &self.source {
            Source::List(_) | Source::Stream(_) => 0,
            Source::Text { copy, .. } => copy.as_ref().map_or(0, Vec::len),
            Source::Members(rest) => lock(rest).kept(),
        }
    }

    /// Returns the key that has the collection now. Returns `None` if the snapshot does not need
    /// the collection itself.
    pub(crate) fn place(&self) -> Option<Box<[u8]>> {
        match &self.source {
            Source::List(_) | Source::Stream(_) | Source::Text { .. } => None,
            Source::Members(rest) => Some(lock(rest).key.clone()),
        }
    }
}

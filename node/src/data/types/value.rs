//! The values of keys.

use std::any::Any;
use std::borrow::Cow;
use std::convert::identity;

use super::hash::Hash;
use super::list::List;
use super::set::Set;
use super::stream::Stream;
use super::zset::Zset;
use crate::data::snapshot::rest::Rests;
use crate::memory::defrag::{self, Defrag};
use crate::resp::parse_i64;

/// The length in bytes of the longest string that OBJECT ENCODING calls `embstr`.
const EMBEDDED: usize = 44;

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A string.
    Str(Str),
    /// Fields with values.
    Hash(Hash),
    /// Elements in order.
    List(Box<List>),
    /// Members without order.
    Set(Set),
    /// Members with scores.
    Zset(Zset),
    /// Entries with ids, and groups of consumers.
    Stream(Box<Stream>),
}

/// A reference to a value. A short string is stored beside its key, so there is no [`Value`] to
/// refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueRef<'a> {
    /// A string.
    Str(StrRef<'a>),
    /// Fields with values.
    Hash(&'a Hash),
    /// Elements in order.
    List(&'a List),
    /// Members without order.
    Set(&'a Set),
    /// Members with scores.
    Zset(&'a Zset),
    /// Entries with ids, and groups of consumers.
    Stream(&'a Stream),
}

/// The limits up to which collections and HyperLogLogs keep their compact forms, the largest node
/// of a dumped list, and the largest block of a stream.
#[derive(Clone, Copy, Debug)]
pub struct EncodingLimits {
    /// The number of fields of a hash (`hash-max-listpack-entries`).
    pub hash_entries: usize,
    /// The length of a field or a value of a hash in bytes (`hash-max-listpack-value`).
    pub hash_value: usize,
    /// The number of members of a set of numbers (`set-max-intset-entries`).
    pub set_ints: usize,
    /// The number of members of a sorted set (`zset-max-listpack-entries`).
    pub zset_entries: usize,
    /// The length of a member of a sorted set in bytes (`zset-max-listpack-value`).
    pub zset_value: usize,
    /// The number of elements in a node of a list, or a size class if negative
    /// (`list-max-listpack-size`).
    pub list_size: i64,
    /// The size of a block of a stream in bytes (`stream-node-max-bytes`), or 0 for no limit.
    pub stream_bytes: usize,
    /// The number of entries in a block of a stream (`stream-node-max-entries`), or 0 for no limit.
    pub stream_entries: usize,
    /// The size of a sparse HyperLogLog in bytes (`hll-sparse-max-bytes`).
    pub hll_bytes: usize,
}

/// The defaults of Redis 7.0.
impl Default for EncodingLimits {
    fn default() -> Self {
        Self {
            hash_entries: 512,
            hash_value: 64,
            set_ints: 512,
            zset_entries: 128,
            zset_value: 64,
            list_size: -2,
            stream_bytes: 4096,
            stream_entries: 100,
            hll_bytes: 3000,
        }
    }
}

/// The error of a command that finds a value of another type than it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WrongType;

/// A collection type, for commands that accept only this type.
pub trait Typed: Default {
    /// Returns the value if it has this type.
    fn of(value: ValueRef<'_>) -> Option<&Self>;
    /// Returns the value for changes if it has this type.
    fn of_mut(value: &mut Value) -> Option<&mut Self>;
    /// Like [`Typed::of_mut`], for a collection that is not in a [`Value`].
    fn of_any(_: &mut dyn Any) -> Option<&mut Self> {
        None
    }
    /// Wraps the collection in a [`Value`].
    fn into_value(self) -> Value;
}

/// Returns a value that was found as type `T`, or an error if it has another type.
pub(crate) fn typed<T: Typed>(found: Option<ValueRef<'_>>) -> Result<Option<&T>, WrongType> {
    found.map(|value| T::of(value).ok_or(WrongType)).transpose()
}

macro_rules! typed {
    ($type:ident, $wrap:path) => {
        impl Typed for $type {
            fn of(value: ValueRef<'_>) -> Option<&Self> {
                if let ValueRef::$type(v) = value { Some(v) } else { None }
            }

            fn of_mut(value: &mut Value) -> Option<&mut Self> {
                if let Value::$type(v) = value { Some(v) } else { None }
            }

            fn of_any(value: &mut dyn Any) -> Option<&mut Self> {
                value.downcast_mut()
            }

            fn into_value(self) -> Value {
                Value::$type($wrap(self))
            }
        }
    };
}

typed!(Hash, identity);
typed!(List, Box::new);
typed!(Set, identity);
typed!(Stream, Box::new);
typed!(Zset, identity);

/// A string in one of several forms, on which the reply of OBJECT ENCODING depends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Str {
    /// An integer, which stands for its canonical decimal text.
    Int(i64),
    /// Bytes that are replaced as a whole.
    Fixed(Box<[u8]>),
    /// Bytes that have been changed in place, or that have spare room for another reason.
    Grown(Vec<u8>),
}

impl Value {
    /// Creates a string. A decimal number is stored as an integer.
    pub fn string(bytes: &[u8]) -> Self {
        Self::Str(Str::new(bytes))
    }

    /// See [`ValueRef::type_name`].
    pub fn type_name(&self) -> &'static str {
        ValueRef::from(self).type_name()
    }

    /// See `ValueRef::encoding`.
    pub fn encoding(&self) -> &'static str {
        ValueRef::from(self).encoding()
    }

    /// Returns what snapshots have not handed over yet. Only large hashes, sets and sorted sets are
    /// handed over in parts from their place in memory.
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match self {
            Self::Hash(hash) => hash.rests(),
            Self::Set(set) => set.rests(),
            Self::Zset(zset) => zset.rests(),
            Self::Str(_) | Self::List(_) | Self::Stream(_) => None,
        }
    }

    /// Returns the number of allocations that are freed one by one.
    pub(crate) fn pieces(&self) -> usize {
        match self {
            Self::Hash(hash) if !hash.is_packed() => hash.len(),
            Self::Zset(zset) if !zset.is_packed() => zset.len(),
            Self::List(list) => list.pieces(),
            Self::Set(set) if set.is_table() => set.len(),
            Self::Stream(stream) => stream.pieces(),
            _ => 1,
        }
    }
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    fn from(value: &'a Value) -> Self {
        match value {
            Value::Str(v) => Self::Str(v.into()),
            Value::Hash(v) => Self::Hash(v),
            Value::List(v) => Self::List(v),
            Value::Set(v) => Self::Set(v),
            Value::Zset(v) => Self::Zset(v),
            Value::Stream(v) => Self::Stream(v),
        }
    }
}

impl ValueRef<'_> {
    /// Returns a copy of the value.
    pub fn to_value(self) -> Value {
        match self {
            Self::Str(StrRef::Int(n)) => Value::Str(Str::Int(n)),
            Self::Str(StrRef::Fixed(b)) => Value::Str(Str::Fixed(b.into())),
            Self::Str(StrRef::Grown(b)) => Value::Str(Str::Grown(b.into())),
            Self::Hash(v) => Value::Hash(v.clone()),
            Self::List(v) => Value::List(v.clone().into()),
            Self::Set(v) => Value::Set(v.clone()),
            Self::Zset(v) => Value::Zset(v.clone()),
            Self::Stream(v) => Value::Stream(v.clone().into()),
        }
    }

    /// Returns whether the value is a collection without elements, which no key has. A stream may be
    /// empty.
    pub(crate) fn has_no_elements(self) -> bool {
        match self {
            Self::Str(_) | Self::Stream(_) => false,
            Self::Hash(v) => v.is_empty(),
            Self::List(v) => v.is_empty(),
            Self::Set(v) => v.is_empty(),
            Self::Zset(v) => v.is_empty(),
        }
    }

    /// Returns the name of the type as TYPE shows it.
    pub fn type_name(self) -> &'static str {
        match self {
            Self::Str(_) => "string",
            Self::Hash(_) => "hash",
            Self::List(_) => "list",
            Self::Set(_) => "set",
            Self::Zset(_) => "zset",
            Self::Stream(_) => "stream",
        }
    }

    /// Returns the name of the encoding as OBJECT ENCODING shows it.
    pub(crate) fn encoding(self) -> &'static str {
        match self {
            Self::Str(StrRef::Int(_)) => "int",
            Self::Str(StrRef::Fixed(b)) if b.len() <= EMBEDDED => "embstr",
            Self::Str(_) => "raw",
            Self::Hash(h) if h.is_packed() => "listpack",
            Self::Hash(_) => "hashtable",
            Self::List(_) => "quicklist",
            Self::Set(s) if s.is_ints() => "intset",
            Self::Set(_) => "hashtable",
            Self::Zset(z) if z.is_packed() => "listpack",
            Self::Zset(_) => "skiplist",
            Self::Stream(_) => "stream",
        }
    }
}

/// A reference to a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StrRef<'a> {
    /// See [`Str::Int`].
    Int(i64),
    /// See [`Str::Fixed`].
    Fixed(&'a [u8]),
    /// See [`Str::Grown`].
    Grown(&'a [u8]),
}

impl<'a> From<&'a Str> for StrRef<'a> {
    fn from(string: &'a Str) -> Self {
        match string {
            Str::Int(n) => Self::Int(*n),
            Str::Fixed(b) => Self::Fixed(b),
            Str::Grown(b) => Self::Grown(b),
        }
    }
}

impl<'a> StrRef<'a> {
    /// Returns the string as bytes.
    pub fn bytes(self) -> Cow<'a, [u8]> {
        match self {
            Self::Int(n) => Cow::Owned(itoa::Buffer::new().format(n).as_bytes().to_vec()),
            Self::Fixed(b) | Self::Grown(b) => Cow::Borrowed(b),
        }
    }

    /// Returns the number of bytes.
    pub fn len(self) -> usize {
        match self {
            Self::Int(n) => itoa::Buffer::new().format(n).len(),
            Self::Fixed(b) | Self::Grown(b) => b.len(),
        }
    }

    /// Returns whether the string is empty.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the integer that the string represents, however it is stored.
    pub(crate) fn as_int(self) -> Option<i64> {
        match self {
            Self::Int(n) => Some(n),
            Self::Fixed(b) | Self::Grown(b) => parse_i64(b),
        }
    }
}

impl Default for Str {
    fn default() -> Self {
        Self::Fixed(Box::default())
    }
}

impl Str {
    /// Creates a string from bytes. A decimal number is stored as an integer (object.c
    /// `tryObjectEncoding`).
    pub(crate) fn new(bytes: &[u8]) -> Self {
        match parse_i64(bytes) {
            Some(n) => Self::Int(n),
            None => Self::Fixed(bytes.into()),
        }
    }

    /// Returns the bytes for changes in place, with room for `len` of them.
    pub(crate) fn grow(&mut self, len: usize) -> &mut Vec<u8> {
        if !matches!(self, Self::Grown(_)) {
            *self = Self::Grown(match std::mem::replace(self, Self::Int(0)) {
                Self::Int(n) => itoa::Buffer::new().format(n).as_bytes().to_vec(),
                Self::Fixed(b) => b.into_vec(),
                Self::Grown(b) => b,
            });
        }
        match self {
            Self::Grown(bytes) => {
                crate::memory::make_room(bytes, len);
                bytes
            }
            Self::Int(_) | Self::Fixed(_) => unreachable!("made so above"),
        }
    }
}

impl Defrag for Str {
    fn defrag(&mut self, _: usize) -> bool {
        match self {
            Self::Int(_) => {}
            Self::Fixed(bytes) => defrag::bytes(bytes),
            Self::Grown(bytes) => defrag::vec(bytes),
        }
        false
    }
}

impl Defrag for Value {
    fn defrag(&mut self, part: usize) -> bool {
        match self {
            Self::Str(it) => it.defrag(part),
            Self::Hash(it) => it.defrag(part),
            Self::List(it) => it.defrag(part),
            Self::Set(it) => it.defrag(part),
            Self::Zset(it) => it.defrag(part),
            Self::Stream(it) => it.defrag(part),
        }
    }
}

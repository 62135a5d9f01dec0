//! Reads values in all formats that Redis has written since its first versions (rdb.c
//! `rdbLoadObject`).
//!
//! The size of a value decides how it is stored, not the format that it is read from. Every length
//! is checked against the bytes that are there. These are errors: a member that occurs twice, a
//! score that is not a number, an empty collection, and a value that grows beyond its budget.

use std::borrow::Cow;
use std::cell::Cell;

use super::cursor::Cursor;
use super::stream::StreamReader;
use super::{kind, lzf, opcode, ziplist};
use crate::data::containers::element::Stored;
use crate::data::containers::listpack;
use crate::data::{EncodingLimits, End, Hash, List, Set, Stream, Typed, Value, ValueRef, Zset};
use crate::resp::parse_f64;

/// The longest string in bytes. A greater length is an error.
pub(super) const MAX_STRING: u64 = 512 * 1024 * 1024;

/// The approximate memory in bytes that an element of a collection takes beside its own bytes.
pub(super) const ELEMENT: usize = 64;
/// Like [`ELEMENT`], for an element of a list, which is packed.
pub(super) const LIST_ELEMENT: usize = 4;

enum Length {
    Plain(u64),
    Encoded(u8),
}

/// Reads one value.
pub(super) struct Reader<'a> {
    pub(super) cursor: Cursor<'a>,
    limits: &'a EncodingLimits,
    /// The number of bytes that the value may still take.
    pub(super) budget: usize,
    /// Whether the error is that the value exceeds its budget, or a string [`MAX_STRING`].
    pub(super) is_too_large: bool,
    /// Whether the only error is that the value is a collection without elements.
    is_empty: Cell<bool>,
    /// The time from which the expiry of fields is counted in a hash of Redis.
    pub(super) earliest: i64,
}

/// The forms in which elements are packed into a string.
#[derive(Clone, Copy)]
enum Packing {
    Listpack,
    Ziplist,
    Zipmap,
}

/// A set or a hash with at most this number of entries is read before it is built, so it gets its form at once.
const AT_ONCE: u64 = 1024;

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8], limits: &'a EncodingLimits, budget: usize) -> Self {
        Self {
            cursor: Cursor::new(bytes),
            limits,
            budget,
            is_too_large: false,
            is_empty: Cell::new(false),
            earliest: 0,
        }
    }

    /// Returns whether a value could not be read only because it is a collection without elements.
    pub(super) fn found_nothing(&self) -> bool {
        self.is_empty.get()
    }

    /// Returns the collection, or `None` if it is empty: no key has an empty collection as its
    /// value.
    fn filled<T>(&self, collection: T, is_empty: bool) -> Option<T> {
        self.is_empty.set(is_empty);
        (!is_empty).then_some(collection)
    }

    /// Reads the type byte and the value.
    pub(super) fn value(&mut self) -> Option<Value> {
        let form = self.cursor.byte()?;
        self.value_of(form)
    }

    /// Reads the texts of libraries, up to the end.
    pub(super) fn libraries(&mut self) -> Option<Vec<Vec<u8>>> {
        let mut texts = Vec::new();
        while let Some(code) = self.cursor.byte() {
            texts.push(self.string().filter(|_| code == opcode::LIBRARY)?.into_owned());
        }
        Some(texts)
    }

    /// Reads a value whose type is known.
    pub(super) fn value_of(&mut self, form: u8) -> Option<Value> {
        Some(match form {
            kind::STRING => Value::string(&self.string()?),
            kind::LIST_ZIPLIST => self.packed_list()?.into_value(),
            kind::SET_INTSET => self.ints()?.into_value(),
            kind::SET_LISTPACK => self.packed_set()?.into_value(),
            kind::HASH_ZIPMAP => self.packed_hash(Packing::Zipmap)?.into_value(),
            kind::HASH_ZIPLIST => self.packed_hash(Packing::Ziplist)?.into_value(),
            kind::HASH_LISTPACK => self.packed_hash(Packing::Listpack)?.into_value(),
            kind::ZSET_ZIPLIST => self.packed_zset(Packing::Ziplist)?.into_value(),
            kind::ZSET_LISTPACK => self.packed_zset(Packing::Listpack)?.into_value(),
            kind::HASH_LISTPACK_EX => self.packed_expiring_hash()?.into_value(),
            _ if kind::is_stream(form) => self.stream(form)?.into_value(),
            _ => {
                if form == kind::HASH_METADATA {
                    self.earliest = self.time()?;
                }
                let count = self.plain_length()?;
                let value = self.entries(form, None, count, 0)?;
                let is_empty = ValueRef::from(&value).has_no_elements();
                self.filled(value, is_empty)?
            }
        })
    }

    fn stream(&mut self, form: u8) -> Option<Stream> {
        let mut stream = StreamReader::new(form);
        let blocks = self.plain_length()?;
        stream.read(self, blocks)?;
        while let Some((entries, _)) = stream.next_run() {
            stream.read(self, entries)?;
        }
        stream.finish()
    }

    /// Reads `count` entries of a value that consists of a number and that many entries. `before`
    /// is the value as far as it has been read, and `left` entries follow later.
    pub(super) fn entries(
        &mut self,
        form: u8,
        before: Option<Value>,
        count: u64,
        left: u64,
    ) -> Option<Value> {
        let is_whole = left == 0 && count <= AT_ONCE;
        let limits = self.limits;
        let mut value = match before {
            Some(value) => value,
            None if is_whole && form == kind::HASH => {
                return self.strings(2 * count, |items| Hash::of_items(items, limits)).map(Typed::into_value);
            }
            None if is_whole && form == kind::SET && count <= limits.set_ints as u64 => {
                return self
                    .strings(count, |members| Set::of_members(members, limits))
                    .map(Typed::into_value);
            }
            None => self.empty(form, count.saturating_add(left))?,
        };
        for _ in 0..count {
            if !self.entry(form, &mut value)? {
                return None;
            }
        }
        Some(value)
    }

    /// Reads this number of strings, and builds something of them.
    fn strings<T>(&mut self, count: u64, build: impl FnOnce(&[Stored<'_>]) -> Option<T>) -> Option<T> {
        let mut texts = Vec::with_capacity(usize::try_from(count).ok()?.min(self.cursor.rest.len()));
        for _ in 0..count {
            texts.push(self.string()?);
        }
        build(&Vec::from_iter(texts.iter().map(|text| Stored::new(text))))
    }

    /// Returns an empty collection. The announced number of entries decides how it is stored.
    fn empty(&self, form: u8, count: u64) -> Option<Value> {
        Some(match form {
            kind::LIST | kind::LIST_QUICKLIST | kind::LIST_QUICKLIST_2 => List::default().into_value(),
            kind::SET => {
                let mut set = Set::default();
                if count > self.limits.set_ints as u64 {
                    set.reserve(self.announced(count, 1));
                }
                set.into_value()
            }
            kind::HASH | kind::HASH_METADATA | kind::HASH_OF_VALKEY => {
                let mut hash = Hash::default();
                if count > self.limits.hash_entries as u64 {
                    hash.reserve(self.announced(count, 2));
                }
                hash.into_value()
            }
            kind::ZSET | kind::ZSET_2 => {
                let mut zset = Zset::default();
                if count > self.limits.zset_entries as u64 {
                    zset.convert_to_hashtable();
                }
                zset.into_value()
            }
            _ => return None,
        })
    }

    /// Reads an entry and adds it to a collection. Returns false if it must not be there.
    fn entry(&mut self, form: u8, to: &mut Value) -> Option<bool> {
        let limits = self.limits;
        Some(match to {
            Value::List(list) => self.node(form, list).map(|()| true)?,
            Value::Set(set) => set.add(&self.string()?, limits),
            Value::Hash(hash) => {
                let later = if form == kind::HASH_METADATA { self.plain_length()? } else { 0 };
                let (field, value) = (self.string()?, self.string()?);
                let expiry = match form {
                    kind::HASH_OF_VALKEY => Some(self.time()?).filter(|when| *when != -1),
                    _ if later > 0 => Some(self.earliest.checked_add_unsigned(later - 1)?),
                    _ => None,
                };
                self.add_field(hash, &field, &value, expiry)?
            }
            Value::Zset(zset) => {
                let member = self.string()?;
                let score = if form == kind::ZSET { self.old_score()? } else { self.score()? };
                !score.is_nan() && zset.insert(&member, score, limits).is_none()
            }
            Value::Str(_) | Value::Stream(_) => false,
        })
    }

    /// Adds the elements of one node to a list. In the oldest format each element stands alone.
    fn node(&mut self, form: u8, list: &mut List) -> Option<()> {
        let packing = match form {
            kind::LIST_QUICKLIST | kind::LIST_ZIPLIST => Some(Packing::Ziplist),
            kind::LIST => None,
            _ => match self.plain_length()? {
                kind::NODE_PLAIN => None,
                kind::NODE_PACKED => Some(Packing::Listpack),
                _ => return None,
            },
        };
        let Some(packing) = packing else {
            // Only a large element gets a node of its own, so Redis refuses an empty one.
            let element =
                self.element(LIST_ELEMENT).filter(|bytes| form == kind::LIST || !bytes.is_empty())?;
            list.push(End::Right, element);
            return Some(());
        };
        self.packed(packing, LIST_ELEMENT, |_, elements| {
            list.extend(elements);
            Some(())
        })
    }

    fn packed_list(&mut self) -> Option<List> {
        let mut list = List::default();
        self.node(kind::LIST_ZIPLIST, &mut list)?;
        let is_empty = list.is_empty();
        self.filled(list, is_empty)
    }

    fn packed_set(&mut self) -> Option<Set> {
        self.packed(Packing::Listpack, ELEMENT, |reader, members| {
            reader.filled(Set::of_members(members, reader.limits)?, members.is_empty())
        })
    }

    fn ints(&mut self) -> Option<Set> {
        let (ints, width) = ziplist::read_ints(&self.bytes()?)?;
        let many = ints.len() > self.limits.set_ints;
        self.charge(ints.len().checked_mul(ELEMENT)?)?;
        let mut set = Set::of_ints(&ints, width);
        if many {
            set.convert_to_hashtable();
        }
        let is_empty = set.is_empty();
        self.filled(set, is_empty)
    }

    fn packed_hash(&mut self, packing: Packing) -> Option<Hash> {
        self.packed(packing, ELEMENT, |reader, items| {
            reader.filled(Hash::of_items(items, reader.limits)?, items.is_empty())
        })
    }

    /// Adds a field to a hash. Returns false if it is there already, or if its expiry is negative.
    fn add_field(
        &mut self,
        hash: &mut Hash,
        field: &[u8],
        value: &[u8],
        expiry: Option<i64>,
    ) -> Option<bool> {
        let is_new = hash.set(field, value, self.limits);
        if expiry.is_some() {
            self.charge(field.len() + ELEMENT)?;
            hash.set_expiry(field, expiry);
        }
        Some(is_new && expiry.is_none_or(|when| when >= 0))
    }

    /// Reads the earliest expiry, and a listpack with a name, a value and an expiry for each field.
    fn packed_expiring_hash(&mut self) -> Option<Hash> {
        self.time()?;
        self.packed(Packing::Listpack, ELEMENT, |reader, items| {
            let (fields, []) = items.as_chunks::<3>() else { return None };
            let mut hash = Hash::default();
            for &[field, value, expiry] in fields {
                let Stored::Number(when) = expiry else { return None };
                let expiry = Some(when).filter(|when| *when != 0);
                let is_new = field.with_text(|field| {
                    value.with_text(|value| reader.add_field(&mut hash, field, value, expiry))
                })?;
                is_new.then_some(())?;
            }
            reader.filled(hash, fields.is_empty())
        })
    }

    fn packed_zset(&mut self, packing: Packing) -> Option<Zset> {
        self.packed(packing, ELEMENT, |reader, items| {
            let (pairs, []) = items.as_chunks::<2>() else { return None };
            let mut members = Vec::with_capacity(pairs.len());
            for &[member, score] in pairs {
                let score = match score {
                    Stored::Number(whole) => whole as f64,
                    Stored::Text(text) => parse_f64(text).filter(|score| !score.is_nan())?,
                };
                members.push((member, score));
            }
            reader.filled(Zset::of_members(&members, reader.limits)?, pairs.is_empty())
        })
    }

    fn score(&mut self) -> Option<f64> {
        self.cursor.array().map(f64::from_le_bytes)
    }

    /// Reads a score as text with its length before it. The highest lengths stand for infinities
    /// and NaN.
    fn old_score(&mut self) -> Option<f64> {
        match self.cursor.byte()? {
            255 => Some(f64::NEG_INFINITY),
            254 => Some(f64::INFINITY),
            253 => None,
            len => parse_f64(self.cursor.bytes(usize::from(len))?),
        }
    }

    fn length(&mut self) -> Option<Length> {
        let first = self.cursor.byte()?;
        Some(match first >> 6 {
            0 => Length::Plain(u64::from(first & 0x3f)),
            1 => Length::Plain(u64::from(first & 0x3f) << 8 | u64::from(self.cursor.byte()?)),
            2 if first == 0x80 => Length::Plain(u64::from(u32::from_be_bytes(self.cursor.array()?))),
            2 if first == 0x81 => Length::Plain(u64::from_be_bytes(self.cursor.array()?)),
            2 => return None,
            _ => Length::Encoded(first),
        })
    }

    pub(super) fn plain_length(&mut self) -> Option<u64> {
        match self.length()? {
            Length::Plain(n) => Some(n),
            Length::Encoded(_) => None,
        }
    }

    /// Reads elements that are packed into a string, and builds something of them. Each takes `beside` bytes of
    /// the budget in addition to its own.
    fn packed<T>(
        &mut self,
        packing: Packing,
        beside: usize,
        build: impl FnOnce(&mut Self, &[Stored<'_>]) -> Option<T>,
    ) -> Option<T> {
        let bytes = self.bytes()?;
        let texts = match packing {
            Packing::Listpack => None,
            Packing::Ziplist => Some(ziplist::read_ziplist(&bytes)?),
            Packing::Zipmap => Some(ziplist::read_zipmap(&bytes)?),
        };
        let elements = match &texts {
            Some(texts) => texts.iter().map(|text| Stored::new(text)).collect(),
            None => listpack::read(&bytes)?,
        };
        self.charge(elements.iter().map(|it| it.text_len() + beside).sum())?;
        build(self, &elements)
    }

    /// Reads a string that is part of the value.
    pub(super) fn string(&mut self) -> Option<Cow<'a, [u8]>> {
        self.element(ELEMENT)
    }

    /// Reads a string, which takes `beside` bytes of the budget in addition to its own.
    #[inline]
    fn element(&mut self, beside: usize) -> Option<Cow<'a, [u8]>> {
        let bytes = self.bytes()?;
        self.charge(bytes.len() + beside)?;
        Some(bytes)
    }

    /// Returns for how many elements to reserve memory: the announced number, but no more than the
    /// remaining bytes have room for.
    fn announced(&self, count: u64, strings: usize) -> usize {
        /// The usual size of an encoded string in bytes. The shortest string takes only one.
        const USUAL: usize = 4;
        usize::try_from(count).unwrap_or(usize::MAX).min(self.cursor.rest.len() / strings / USUAL)
    }

    pub(super) fn charge(&mut self, bytes: usize) -> Option<()> {
        self.is_too_large = bytes > self.budget;
        self.budget = self.budget.checked_sub(bytes)?;
        Some(())
    }

    /// Reads a string. A compressed string that would exceed the budget is an error.
    #[inline]
    pub(super) fn bytes(&mut self) -> Option<Cow<'a, [u8]>> {
        let number = |n: i64| Cow::Owned(listpack::text(n).into_vec());
        Some(match self.length()? {
            Length::Plain(len) => Cow::Borrowed(self.cursor.bytes(usize::try_from(len).ok()?)?),
            Length::Encoded(kind::ENCODED_INT8) => number(self.cursor.int_le(1)?),
            Length::Encoded(kind::ENCODED_INT16) => number(self.cursor.int_le(2)?),
            Length::Encoded(kind::ENCODED_INT32) => number(self.cursor.int_le(4)?),
            Length::Encoded(kind::ENCODED_LZF) => {
                let packed = self.plain_length()?;
                let most = MAX_STRING.min(self.budget as u64);
                let len = self.plain_length()?;
                if len > most {
                    self.is_too_large = true;
                    return None;
                }
                let packed = self.cursor.bytes(usize::try_from(packed).ok()?)?;
                Cow::Owned(lzf::decompress(packed, len as usize)?)
            }
            Length::Encoded(_) => return None,
        })
    }
}

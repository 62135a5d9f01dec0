//! A block: entries side by side in a listpack, as Redis has them in memory and in files (t_stream.c
//! `streamAppendItem`).
//!
//! A block begins with the number of its entries, the number of those that are deleted, and the
//! names of the fields of its first entry: how many they are, the names, and a zero. Then each entry
//! has its flags, its id as the difference from the id of the first entry, its fields with their
//! values, and the number of all these elements. An entry whose fields have the names of the first
//! one stores only its values.

use std::sync::Arc;

use super::StreamId;
use crate::data::containers::listpack::{self, HEADER, Writer};
use crate::data::{EncodingLimits, StrRef};
use crate::memory;
use crate::memory::defrag::{self, Defrag};
use crate::resp::{Args, parse_i64};

/// The flag of a deleted entry, which stays where it was.
const DELETED: u8 = 1;
/// The flag of an entry whose fields have the names of the first one.
const SAME_FIELDS: u8 = 2;
/// The largest size of a block in bytes, unless it holds a single larger entry.
pub(super) const MOST: usize = 1 << 30;

/// Some entries. A clone shares the memory of its original until one of them changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Block(Arc<Vec<u8>>);

/// An entry of a stream.
#[derive(Clone, Copy, Debug)]
pub struct StreamEntry<'a> {
    /// Its id.
    pub id: StreamId,
    pub(super) is_deleted: bool,
    /// Its offset in the block.
    pub(super) at: usize,
    /// The number of its fields.
    len: usize,
    /// The names of its fields, if they stand at the start of the block.
    names: Option<&'a [u8]>,
    /// Its fields with their values, or only the values.
    items: &'a [u8],
}

/// What stands at the start of a block.
struct Head<'a> {
    live: usize,
    deleted: usize,
    /// The number of names.
    fields: usize,
    names: &'a [u8],
    entries: &'a [u8],
}

/// The entries of a block, including deleted ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Walk<'a> {
    first: StreamId,
    fields: usize,
    names: &'a [u8],
    /// The entries that are left, and their offset in the block.
    rest: &'a [u8],
    at: usize,
}

/// Takes an element off the start of `rest`.
fn take<'a>(rest: &mut &'a [u8]) -> Option<StrRef<'a>> {
    let (element, others) = listpack::split_first(rest)?;
    *rest = others;
    Some(element)
}

/// Takes a number off the start of `rest`.
fn take_int(rest: &mut &[u8]) -> Option<i64> {
    match take(rest)? {
        StrRef::Int(n) => Some(n),
        StrRef::Fixed(_) | StrRef::Grown(_) => None,
    }
}

/// Takes a number of elements off the start of `rest`.
fn take_count(rest: &mut &[u8]) -> Option<usize> {
    usize::try_from(take_int(rest)?).ok()
}

/// Returns whether a stored element is this text.
fn is(element: StrRef<'_>, text: &[u8]) -> bool {
    match element {
        StrRef::Int(n) => parse_i64(text) == Some(n),
        StrRef::Fixed(bytes) | StrRef::Grown(bytes) => bytes == text,
    }
}

impl<'a> Head<'a> {
    fn read(block: &'a [u8]) -> Option<Self> {
        let mut rest = listpack::elements(block)?;
        let (live, deleted, fields) =
            (take_count(&mut rest)?, take_count(&mut rest)?, take_count(&mut rest)?);
        let names = rest;
        rest = listpack::skip(rest, fields)?;
        (take_int(&mut rest)? == 0).then_some(Self { live, deleted, fields, names, entries: rest })
    }
}

impl<'a> StreamEntry<'a> {
    /// Returns the number of fields.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no fields, which is never so.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the fields with their values.
    pub fn fields(&self) -> impl Iterator<Item = (StrRef<'a>, StrRef<'a>)> + use<'a> {
        let (mut names, mut items) = (self.names, self.items);
        (0..self.len).map_while(move |_| {
            let name = match &mut names {
                Some(names) => take(names)?,
                None => take(&mut items)?,
            };
            Some((name, take(&mut items)?))
        })
    }
}

impl<'a> Walk<'a> {
    /// Begins with the first entry of a block. `first` is its id.
    pub(super) fn new(first: StreamId, block: &'a [u8]) -> Self {
        let Some(Head { fields, names, entries, .. }) = Head::read(block) else { return Self::default() };
        // The last byte of a listpack is its end mark.
        Self { first, fields, names, rest: entries, at: block.len() - 1 - entries.len() }
    }

    /// Returns the entry at the start of `bytes`, which is at this offset of the block, and the
    /// bytes behind it.
    fn read(&self, bytes: &'a [u8], at: usize) -> Option<(StreamEntry<'a>, &'a [u8])> {
        let flags = *bytes.first().filter(|flags| **flags <= DELETED | SAME_FIELDS)?;
        let mut rest = bytes;
        take_int(&mut rest)?;
        let id = StreamId {
            ms: self.first.ms.wrapping_add(take_int(&mut rest)? as u64),
            seq: self.first.seq.wrapping_add(take_int(&mut rest)? as u64),
        };
        let is_same = flags & SAME_FIELDS != 0;
        let len = if is_same { self.fields } else { take_count(&mut rest)? };
        let items = rest;
        let values = if is_same { len } else { len.checked_mul(2)? };
        rest = listpack::skip(rest, values)?;
        let elements = take_count(&mut rest)?;
        let names = is_same.then_some(self.names);
        let entry = StreamEntry { id, is_deleted: flags & DELETED != 0, at, len, names, items };
        (elements == size(is_same, len)).then_some((entry, rest))
    }
}

/// Returns the number of elements of an entry with `len` fields, without the number itself.
fn size(is_same: bool, len: usize) -> usize {
    if is_same { len + 3 } else { 2 * len + 4 }
}

impl<'a> Iterator for Walk<'a> {
    type Item = StreamEntry<'a>;

    fn next(&mut self) -> Option<StreamEntry<'a>> {
        let (entry, others) = self.read(self.rest, self.at)?;
        self.at += self.rest.len() - others.len();
        self.rest = others;
        Some(entry)
    }
}

impl DoubleEndedIterator for Walk<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (count, mut others) = listpack::split_last(self.rest)?;
        for _ in 0..count.as_int()? {
            others = listpack::split_last(others)?.1;
        }
        let (entry, _) = self.read(&self.rest[others.len()..], self.at + others.len())?;
        self.rest = others;
        Some(entry)
    }
}

/// Up to this size in bytes, the buffer of a block may double when it grows.
const DOUBLING: usize = 2048;

impl Block {
    /// Creates a block without entries, for a first entry with these fields.
    pub(super) fn new(fields: Args<'_>) -> Self {
        let mut writer = Writer::new();
        [0, 0, fields.len() as i64 / 2].into_iter().for_each(|n| writer.push_int(n));
        fields.iter().step_by(2).for_each(|name| writer.push(name));
        writer.push_int(0);
        Self(Arc::new(writer.finish()))
    }

    /// Returns a block with these bytes. `first` is the id to which the ids of its entries refer,
    /// and `last` is the id of the last entry before the block. Returns `None` if the block is
    /// malformed or the ids do not grow. Deleted entries may have any ids.
    pub(super) fn checked(bytes: &[u8], first: StreamId, mut last: StreamId) -> Option<Self> {
        let head = Head::read(bytes)?;
        let (mut walk, mut live, mut deleted) = (Walk::new(first, bytes), 0, 0);
        let mut elements = 4 + head.fields;
        for entry in walk.by_ref() {
            elements += size(entry.names.is_some(), entry.len) + 1;
            if entry.is_deleted {
                deleted += 1;
            } else if entry.id > last && entry.id >= first && entry.len > 0 {
                (live, last) = (live + 1, entry.id);
            } else {
                return None;
            }
        }
        let is_whole = walk.rest.is_empty() && listpack::may_have(bytes, elements);
        (is_whole && (live, deleted) == (head.live, head.deleted)).then(|| Self(Arc::new(bytes.to_vec())))
    }

    /// Returns the entries as a listpack.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the memory that the block takes, in bytes.
    pub(super) fn memory(&self) -> usize {
        memory::of_shared(&self.0)
    }

    /// Gives the block memory of its own, if it shares any.
    pub(super) fn unshare(&mut self) {
        Arc::make_mut(&mut self.0);
    }

    /// Gives back the memory that is kept for further entries.
    pub(super) fn shrink(&mut self) {
        if let Some(bytes) = Arc::get_mut(&mut self.0) {
            bytes.shrink_to_fit();
        }
    }

    /// Returns the number of entries, and the number of deleted ones.
    fn counts(&self) -> (usize, usize) {
        let mut rest = &self.0[HEADER..];
        (take_count(&mut rest).unwrap_or(0), take_count(&mut rest).unwrap_or(0))
    }

    /// Returns the number of entries without the deleted ones.
    pub(super) fn live(&self) -> usize {
        self.counts().0
    }

    /// Returns whether another entry belongs into this block. `size` is the number of bytes in its
    /// fields and values.
    pub(super) fn takes(&self, size: usize, limits: &EncodingLimits) -> bool {
        let most = match limits.stream_bytes {
            0 => MOST,
            bytes => bytes.min(MOST),
        };
        let (live, deleted) = self.counts();
        let has_place = limits.stream_entries == 0 || live + deleted < limits.stream_entries;
        self.0.len().saturating_add(size) < most && has_place
    }

    /// Returns the entries, including deleted ones. `first` is the id of the first one.
    pub(super) fn entries(&self, first: StreamId) -> Walk<'_> {
        Walk::new(first, &self.0)
    }

    /// Adds an entry. `first` is the id of the first one.
    pub(super) fn push(&mut self, first: StreamId, id: StreamId, fields: Args<'_>) {
        let Some(Head { live, mut names, fields: known, .. }) = Head::read(&self.0) else { return };
        let len = fields.len() / 2;
        let is_same = len == known
            && fields.iter().step_by(2).all(|field| take(&mut names).is_some_and(|name| is(name, field)));
        let bytes = Arc::make_mut(&mut self.0);
        listpack::set_int(bytes, HEADER, live as i64 + 1);
        // A word takes at most 10 bytes more than its text, and so does each of five numbers.
        let most = bytes.len() + fields.iter().map(|word| word.len() + 10).sum::<usize>() + 5 * 10;
        if most > DOUBLING {
            memory::make_room(bytes, most);
        }
        let mut writer = Writer::reopen(std::mem::take(bytes));
        writer.push_int(if is_same { SAME_FIELDS.into() } else { 0 });
        writer.push_int(id.ms.wrapping_sub(first.ms) as i64);
        writer.push_int(id.seq.wrapping_sub(first.seq) as i64);
        if is_same {
            fields.from(1).iter().step_by(2).for_each(|value| writer.push(value));
        } else {
            writer.push_int(len as i64);
            fields.iter().for_each(|word| writer.push(word));
        }
        writer.push_int(size(is_same, len) as i64);
        *bytes = writer.finish();
    }

    /// Marks the entries at these offsets as deleted.
    pub(super) fn delete(&mut self, places: &[usize]) {
        let (live, deleted) = self.counts();
        let bytes = Arc::make_mut(&mut self.0);
        places.iter().for_each(|at| bytes[*at] |= DELETED);
        let next = listpack::set_int(bytes, HEADER, live.saturating_sub(places.len()) as i64);
        listpack::set_int(bytes, next, (deleted + places.len()) as i64);
    }
}

impl Defrag for Block {
    fn defrag(&mut self, _: usize) -> bool {
        defrag::shared(&mut self.0);
        false
    }
}

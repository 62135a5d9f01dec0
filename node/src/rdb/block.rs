//! A *block*: small keys of one slot, one after the other, as an RDB file has them. An atomic migration sends
//! blocks between Slotproof nodes, and the loader of a file reads its small keys in the same way.
//!
//! A block may instead have entries of a large stream: the byte [`ENTRIES`], the id to which they refer in 16 bytes,
//! and their listpack.

use std::borrow::Cow;

use super::opcode::{EXPIRY_MS, FREQUENCY, IDLE};
use super::read::Reader;
use super::support::lacking;
use super::write::Output;
use super::{Dialect, UNFOLDED, has_producers, kind};
use crate::data::containers::record::Content;
use crate::data::{EncodingLimits, HashedKey, NewKey, StreamId, UseNote, Value, ValueRef};
use crate::resp::parse_i64;

/// The greatest size of a block, in bytes.
const MAX_BLOCK: usize = 128 * 1024;
/// A block takes no further key when it has this number of bytes, and no key that has more.
pub(crate) const FULL_BLOCK: usize = MAX_BLOCK / 2;

/// No entry of a file begins with this code.
const ENTRIES: u8 = 200;

/// Returns the block with these entries of a stream, unless they are too large for one.
pub(crate) fn block_of_entries(first: StreamId, listpack: &[u8]) -> Option<Vec<u8>> {
    (listpack.len() <= FULL_BLOCK).then(|| [&[ENTRIES][..], &first.to_bytes(), listpack].concat())
}

/// Returns the id and the listpack of a block that has entries. It does not check the listpack.
pub(crate) fn entries_of_block(block: &[u8]) -> Option<(StreamId, &[u8])> {
    let (first, listpack) = block.strip_prefix(&[ENTRIES])?.split_first_chunk()?;
    (block.len() <= MAX_BLOCK).then(|| (StreamId::from_bytes(*first), listpack))
}

/// Adds a key to a block that is not full. Returns false if no block can hold the key.
pub(crate) fn add_to_block(
    block: &mut Vec<u8>,
    (key, value, expiry): (&[u8], ValueRef<'_>, Option<i64>),
    limits: &EncodingLimits,
) -> bool {
    if matches!(value, ValueRef::Str(text) if text.len() > FULL_BLOCK) || has_producers(value) {
        return false;
    }
    let start = block.len();
    let mut output = Output::new(std::mem::take(block), false, limits, Dialect::Redis);
    output.key = Some(key);
    output.before_key(expiry, None);
    output.value(value);
    *block = output.bytes;
    let fits = block.len() - start <= FULL_BLOCK;
    block.truncate(if fits { block.len() } else { start });
    fits
}

/// Returns the keys of a block, or `None` if it is empty, too large or malformed.
pub(crate) fn read_block<'a>(block: &'a [u8], limits: &'a EncodingLimits) -> Option<Vec<NewKey<'a>>> {
    if !(1..=MAX_BLOCK).contains(&block.len()) {
        return None;
    }
    let mut reader = Reader::new(block, limits, MAX_BLOCK * UNFOLDED);
    let mut keys = Vec::with_capacity(block.len() / USUAL_KEY);
    while !reader.cursor.rest.is_empty() {
        keys.push(reader.new_key(Dialect::Redis.version())?);
    }
    Some(keys)
}

/// About the number of bytes of a small key with its value.
pub(super) const USUAL_KEY: usize = 64;

impl<'a> Reader<'a> {
    /// Reads a key with all that belongs to it. Returns `None` for any other entry, and for one that is
    /// incomplete, malformed or unusual.
    #[inline]
    pub(super) fn new_key(&mut self, version: u16) -> Option<NewKey<'a>> {
        let (mut expiry, mut used) = (None, None);
        let form = loop {
            match self.cursor.byte()? {
                EXPIRY_MS => expiry = Some(i64::from_le_bytes(self.cursor.array()?)),
                IDLE => used = Some(UseNote::IdleSeconds(self.plain_length()?)),
                FREQUENCY => used = Some(UseNote::Frequency(self.cursor.byte()?)),
                form @ ..kind::STREAM_LISTPACKS_4 if lacking(form, version).is_none() => break form,
                _ => return None,
            }
        };
        let key = self.string()?;
        let content = match form {
            kind::STRING => match self.string()? {
                Cow::Borrowed(text) => parse_i64(text).map_or(Content::Bytes(text), Content::Int),
                Cow::Owned(text) => Content::Value(Value::string(&text)),
            },
            _ => Content::Value(self.value_of(form)?),
        };
        Some(NewKey { hashed: HashedKey::new(&key), key, content, expiry, used })
    }
}

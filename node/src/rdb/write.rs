//! Writes values like Redis 7.0 does (rdb.c `rdbSaveObjectType`, `rdbSaveObject`).

use std::collections::VecDeque;
use std::ops::Range;

use super::read::{ELEMENT, LIST_ELEMENT};
use super::{Dialect, UNFOLDED, kind, lzf, opcode, ziplist};
use crate::data::containers::listpack::Writer;
use crate::data::{
    EncodingLimits, Hash, List, Outline, Producers, Set, StrRef, Stream, StreamId, StreamPart, UseNote,
    ValuePart, ValueRef, Zset,
};
use crate::resp::{parse_i64, score_text};

/// Strings up to this length are never compressed.
const MIN_COMPRESSED: usize = 20;
/// Longer strings are not compressed either, because clients would wait for that.
const MAX_COMPRESSED: usize = 1 << 20;

/// Returns whether pairs of these sizes fit into a listpack. Redis does not use one for larger
/// collections, even if the configured limits allow it (listpack.c `lpSafeToAdd`).
fn fits_listpack(sizes: impl Iterator<Item = usize>) -> bool {
    const LARGEST: usize = 1 << 30;
    /// The largest number of bytes that a pair takes in addition to its own, including a score.
    const OVERHEAD: usize = 48;
    sizes.fold(0usize, |sum, size| sum.saturating_add(size + OVERHEAD)) < LARGEST
}

/// The buffer to which values are written, and the options.
pub(super) struct Output<'a> {
    pub(super) bytes: Vec<u8>,
    pub(super) compress: bool,
    pub(super) limits: &'a EncodingLimits,
    /// A key that is written after the type byte of the next value.
    pub(super) key: Option<&'a [u8]>,
    /// A value that takes at most this memory may be compressed without restriction. A larger one
    /// is compressed only as far as [`super::unfolded`] allows reading it again.
    pub(super) folded: usize,
    pub(super) dialect: Dialect,
    /// If present, nothing is compressed. This gets the places of the strings that may be compressed later.
    pub(super) later: Option<&'a mut VecDeque<Range<usize>>>,
}

impl<'a> Output<'a> {
    /// Returns an output that adds to `bytes`, and compresses without restriction if at all.
    pub(super) fn new(bytes: Vec<u8>, compress: bool, limits: &'a EncodingLimits, dialect: Dialect) -> Self {
        Self { bytes, compress, limits, key: None, folded: usize::MAX, dialect, later: None }
    }

    /// Writes the expiry and the last use of the next key.
    pub(super) fn before_key(&mut self, expiry: Option<i64>, used: Option<UseNote>) {
        if let Some(when) = expiry {
            self.bytes.push(opcode::EXPIRY_MS);
            self.bytes.extend_from_slice(&when.to_le_bytes());
        }
        match used {
            Some(UseNote::IdleSeconds(seconds)) => {
                self.bytes.push(opcode::IDLE);
                self.len(seconds as usize);
            }
            Some(UseNote::Frequency(count)) => self.bytes.extend([opcode::FREQUENCY, count]),
            None => {}
        }
    }

    fn kind(&mut self, kind: u8) {
        self.bytes.push(kind);
        if let Some(key) = self.key.take() {
            self.string(key);
        }
    }

    /// Writes a library of functions.
    pub(super) fn library(&mut self, text: &[u8]) {
        self.bytes.push(opcode::LIBRARY);
        self.string(text);
    }

    /// Writes the type byte, the key if there is one, and the value.
    pub(super) fn value(&mut self, value: ValueRef<'_>) {
        match value {
            ValueRef::Str(s) => {
                self.kind(kind::STRING);
                self.str(s);
            }
            ValueRef::Hash(hash) => self.hash(hash),
            ValueRef::List(list) => self.list(list),
            ValueRef::Set(set) => self.set(set),
            ValueRef::Zset(zset) => self.zset(zset),
            ValueRef::Stream(stream) => self.stream(stream),
        }
    }

    fn hash(&mut self, hash: &Hash) {
        let Some(earliest) = hash.next_expiry() else { return self.plain_hash(hash) };
        self.start_expiring_hash(hash.len(), earliest);
        for (field, value, expiry) in hash.iter_with_expiry() {
            self.expiring_field(&field, &value, expiry, earliest);
        }
    }

    /// Begins a hash of which some fields expire, none before `earliest`.
    pub(super) fn start_expiring_hash(&mut self, len: usize, earliest: i64) {
        match self.dialect {
            Dialect::Redis | Dialect::Redis8 => {
                self.kind(kind::HASH_METADATA);
                self.bytes.extend_from_slice(&earliest.to_le_bytes());
            }
            Dialect::Valkey => self.kind(kind::HASH_OF_VALKEY),
        }
        self.len(len);
    }

    /// Writes a field of such a hash.
    pub(super) fn expiring_field(&mut self, field: &[u8], value: &[u8], expiry: Option<i64>, earliest: i64) {
        if self.dialect != Dialect::Valkey {
            self.number(expiry.map_or(0, |when| when.abs_diff(earliest) + 1));
        }
        self.part(ValuePart::Field(field, value));
        if self.dialect == Dialect::Valkey {
            self.bytes.extend_from_slice(&expiry.unwrap_or(-1).to_le_bytes());
        }
    }

    /// Writes a hash without the expiry of its fields.
    pub(super) fn plain_hash(&mut self, hash: &Hash) {
        // A row takes at least two bytes for a pair, and at least a sixth of the length of its texts.
        let is_small = hash.memory() < 1 << 20;
        if let Some(items) = hash.packed_items()
            && (is_small || fits_listpack(hash.fields().map(|(f, v)| f.len() + v.len())))
        {
            self.kind(kind::HASH_LISTPACK);
            let (mut writer, mut charge) = (Writer::roomy(), 0);
            for item in items {
                writer.push_stored(item);
                charge += item.text_len() + ELEMENT;
            }
            return self.packed(&writer.finish(), charge, charge);
        }
        self.start(Outline::Hash(hash.len()));
        hash.fields().for_each(|(field, value)| self.part(ValuePart::Field(&field, &value)));
    }

    fn set(&mut self, set: &Set) {
        if let Some((ints, width)) = set.ints() {
            self.kind(kind::SET_INTSET);
            let charge = ints.len() * ELEMENT;
            return self.packed(&ziplist::write_ints(&ints, width), charge, charge);
        }
        self.start(Outline::Set(set.len()));
        set.iter().for_each(|member| self.part(ValuePart::Member(&member)));
    }

    /// Writes a sorted set. A large one is written from the highest score down, as in Redis, which
    /// reads this order faster.
    fn zset(&mut self, zset: &Zset) {
        if zset.is_packed() && fits_listpack(zset.members().map(|(m, _)| m.len())) {
            self.kind(kind::ZSET_LISTPACK);
            let (mut writer, mut charge) = (Writer::roomy(), 0);
            for (member, score) in zset.members() {
                let score = score_text(score);
                writer.push(&member);
                writer.push(score.as_bytes());
                charge += member.len() + score.len() + 2 * ELEMENT;
            }
            return self.packed(&writer.finish(), charge, charge);
        }
        self.start(Outline::Zset(zset.len()));
        for (member, score) in zset.members_in(0, zset.len(), true) {
            self.part(ValuePart::Scored(&member, score));
        }
    }

    /// Begins a value that follows in parts: writes the type byte, the key if there is one, and the
    /// size of the value.
    pub(super) fn start(&mut self, outline: Outline) {
        let (kind, size) = match outline {
            Outline::Str(size) => (kind::STRING, size),
            Outline::List(size) => (kind::LIST_QUICKLIST_2, size),
            Outline::Set(size) => (kind::SET, size),
            Outline::Hash(size) => (kind::HASH, size),
            Outline::Zset(size) => (kind::ZSET_2, size),
            Outline::Stream(blocks) if self.dialect == Dialect::Redis8 => (kind::STREAM_LISTPACKS_4, blocks),
            Outline::Stream(blocks) => (kind::STREAM_LISTPACKS_2, blocks),
        };
        self.kind(kind);
        self.len(size);
    }

    /// Writes a part of a value. The elements of a list become one node.
    pub(super) fn part(&mut self, part: ValuePart<'_>) {
        match part {
            ValuePart::Bytes(bytes) => self.bytes.extend_from_slice(bytes),
            ValuePart::Elements(list) => {
                let mut node = Writer::new();
                list.elements().for_each(|element| node.push(&element));
                let charge = list.elements().map(|element| element.len() + LIST_ELEMENT).sum();
                self.len(kind::NODE_PACKED as usize);
                self.packed(&node.finish(), charge, charge);
            }
            ValuePart::Member(member) => self.string(member),
            ValuePart::Field(field, value) => {
                self.string(field);
                self.string(value);
            }
            ValuePart::Scored(member, score) => {
                self.string(member);
                self.bytes.extend_from_slice(&score.to_le_bytes());
            }
            ValuePart::Stream(part) => self.stream_part(part),
        }
    }

    fn stream(&mut self, stream: &Stream) {
        self.start(Outline::Stream(stream.entries.blocks()));
        let mut parts = stream.parts();
        while parts.hand_over(&mut |part| self.stream_part(part)) {}
    }

    /// Writes a part of a stream. Its blocks have this form in memory already.
    fn stream_part(&mut self, part: StreamPart<'_>) {
        match part {
            StreamPart::Block { first, listpack } => {
                self.plain(&first.to_bytes());
                self.string(listpack);
            }
            StreamPart::Head { len, first_id, last_id, max_deleted, added, groups } => {
                self.len(len);
                [last_id, first_id, max_deleted].into_iter().for_each(|id| self.id(id));
                self.number(added as u64);
                self.len(groups);
            }
            StreamPart::Group { name, last_id, entries_read, pending } => {
                self.string(name);
                self.id(last_id);
                self.number(entries_read.unwrap_or(-1) as u64);
                self.len(pending);
            }
            StreamPart::Pending { id, delivered_ms, count, .. } => {
                self.bytes.extend_from_slice(&id.to_bytes());
                self.bytes.extend_from_slice(&delivered_ms.to_le_bytes());
                self.number(count as u64);
            }
            StreamPart::Consumers(count) => self.len(count),
            StreamPart::Consumer { name, seen_ms, pending } => {
                self.string(name);
                // The later form also says when the consumer last got an entry, which is not kept.
                for _ in 0..1 + usize::from(self.dialect == Dialect::Redis8) {
                    self.bytes.extend_from_slice(&seen_ms.to_le_bytes());
                }
                self.len(pending);
            }
            StreamPart::Owned(id) => self.bytes.extend_from_slice(&id.to_bytes()),
            StreamPart::Producers(producers) if self.dialect == Dialect::Redis8 => {
                self.producers(producers.unwrap_or(&Producers::default()));
            }
            StreamPart::Producers(_) => {}
        }
    }

    fn producers(&mut self, producers: &Producers) {
        self.number(producers.window().seconds);
        self.number(producers.window().messages);
        self.len(producers.iter().len());
        for (producer, messages) in producers.iter() {
            self.string(producer);
            self.len(messages.len());
            for (id, name) in messages {
                self.string(name);
                self.id(id);
            }
        }
        // Redis counts all messages and all duplicates for XINFO. These counts are not kept.
        self.len(producers.messages());
        self.len(0);
    }

    /// Writes an id as two numbers.
    fn id(&mut self, id: StreamId) {
        self.number(id.ms);
        self.number(id.seq);
    }

    /// Writes a list as nodes. Each node is filled as far as Redis would fill it, from the head on.
    fn list(&mut self, list: &List) {
        self.kind(kind::LIST_QUICKLIST_2);
        let mut nodes: Vec<(Vec<u8>, usize)> = Vec::new();
        let (mut node, mut charge) = (Writer::roomy(), 0);
        for element in list.elements() {
            if node.count() > 0 && !self.fits(&node, element.len()) {
                let full = std::mem::replace(&mut node, Writer::new());
                nodes.push((full.finish(), std::mem::take(&mut charge)));
            }
            node.push(&element);
            charge += element.len() + LIST_ELEMENT;
        }
        nodes.push((node.finish(), charge));
        let whole = nodes.iter().map(|(_, charge)| charge).sum();
        self.len(nodes.len());
        for (node, charge) in nodes {
            self.len(kind::NODE_PACKED as usize);
            self.packed(&node, charge, whole);
        }
    }

    /// Returns whether a node of a list has room for another element (quicklist.c
    /// `_quicklistNodeAllowInsert`).
    fn fits(&self, node: &Writer, len: usize) -> bool {
        const CLASSES: [usize; 5] = [4096, 8192, 16384, 32768, 65536];
        const SAFE: usize = 8192;
        /// The number of bytes that Redis estimates for an element in addition to its own.
        const OVERHEAD: usize = 8;
        let size = node.size() + len + OVERHEAD;
        match self.limits.list_size {
            ..0 => {
                let class = self.limits.list_size.unsigned_abs().min(5) as usize;
                size <= CLASSES[class - 1]
            }
            most => size <= SAFE && (node.count() as i64) < most.min(i64::from(i16::MAX)),
        }
    }

    /// Writes packed elements, for which the reader counts `charge` bytes. `whole` is its count for
    /// the complete value. The elements are compressed only if the reader's budget allows it.
    /// Uncompressed elements are always within the budget, because the smallest ones take two
    /// bytes.
    fn packed(&mut self, bytes: &[u8], charge: usize, whole: usize) {
        let is_free = whole <= self.folded;
        self.shrunk(bytes, |packed| is_free || charge <= packed.saturating_mul(UNFOLDED));
    }

    fn str(&mut self, s: StrRef<'_>) {
        self.string(&s.bytes());
    }

    /// Writes a string: as an integer of 1, 2 or 4 bytes if it is one, compressed if that helps, or
    /// plain.
    pub(super) fn string(&mut self, bytes: &[u8]) {
        // Only canonical decimal numbers of at most 11 characters can be 32-bit integers.
        if bytes.len() <= 11
            && let Some(n) = parse_i64(bytes)
            && let Ok(n) = i32::try_from(n)
        {
            let out = &mut self.bytes;
            if let Ok(n) = i8::try_from(n) {
                out.extend_from_slice(&[kind::ENCODED_INT8, n as u8]);
            } else if let Ok(n) = i16::try_from(n) {
                out.push(kind::ENCODED_INT16);
                out.extend_from_slice(&n.to_le_bytes());
            } else {
                out.push(kind::ENCODED_INT32);
                out.extend_from_slice(&n.to_le_bytes());
            }
            return;
        }
        self.shrunk(bytes, |_| true);
    }

    /// Writes a string. It is compressed if that is turned on and gives a shorter length that is `allowed`.
    #[inline]
    fn shrunk(&mut self, bytes: &[u8], allowed: impl FnOnce(usize) -> bool) {
        if !self.compress || !(MIN_COMPRESSED + 1..=MAX_COMPRESSED).contains(&bytes.len()) {
            return self.plain(bytes);
        }
        let start = self.bytes.len();
        if self.later.is_some() {
            self.plain(bytes);
            return self.later.iter_mut().for_each(|later| later.push_back(start..self.bytes.len()));
        }
        match lzf::compress(bytes).filter(|packed| allowed(packed.len())) {
            Some(packed) => compressed(&mut self.bytes, &packed, bytes.len()),
            None => self.plain(bytes),
        }
    }

    fn plain(&mut self, bytes: &[u8]) {
        self.len(bytes.len());
        self.bytes.extend_from_slice(bytes);
    }

    pub(super) fn len(&mut self, len: usize) {
        self.number(len as u64);
    }

    fn number(&mut self, n: u64) {
        number(&mut self.bytes, n);
    }
}

/// Writes the compressed form of a string of `len` bytes.
pub(super) fn compressed(out: &mut Vec<u8>, packed: &[u8], len: usize) {
    out.push(kind::ENCODED_LZF);
    number(out, packed.len() as u64);
    number(out, len as u64);
    out.extend_from_slice(packed);
}

/// Writes a number in 6, 14, 32 or 64 bits (rdb.c `rdbSaveLen`).
#[inline]
fn number(out: &mut Vec<u8>, n: u64) {
    if n < 1 << 6 {
        out.push(n as u8);
    } else if n < 1 << 14 {
        out.extend_from_slice(&[0x40 | (n >> 8) as u8, n as u8]);
    } else if let Ok(n) = u32::try_from(n) {
        out.push(0x80);
        out.extend_from_slice(&n.to_be_bytes());
    } else {
        out.push(0x81);
        out.extend_from_slice(&n.to_be_bytes());
    }
}

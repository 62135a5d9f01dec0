//! The map of one slot. It finds records by the hashes of their keys, and keeps the order in which
//! they were added.
//!
//! Most slots have few keys, even in a database of millions. Their records stand in the order in
//! which they were added, and the map itself holds one byte of each hash. A look-up reads those
//! bytes, then the pointer, then the record. A slot with more than [`FEW`] keys has an index, and
//! links that keep the order.
//!
//! Scans go by the hashes of the keys. The place of a key may change, its hash does not. So a scan
//! misses no key that exists all the time, even if its value is replaced meanwhile.

use super::long_index::LongIndex;
use super::ordered::Ordered;
use super::record::{Content, NEVER, Record};
use super::short_index::{PLACE_BITS, PLACES, ShortIndex};
use crate::memory::defrag::{self, Defrag};
use crate::memory::{of_array, taken};
use ahash::RandomState;

const NONE: u32 = u32::MAX;

/// A slot with at most this number of keys has no index. With this number the map takes two cache
/// lines.
const FEW: usize = 88;
/// A walk prefetches the record that comes this many places later.
const AHEAD: usize = 8;

/// The keys and values of one slot.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct SlotMap {
    records: Vec<Record>,
    many: Option<Box<Many>>,
    expiring: Option<Box<Expiring>>,
    /// One byte of the hash of each key, while there is no index.
    tags: [u8; FEW],
}

/// The index and the links of a slot with many keys. They stay until the slot is empty.
#[derive(Debug)]
struct Many {
    form: Form,
    /// The lowest [`PLACE_BITS`] of the two places of each link. Each is plus one, so that `NONE` is 0.
    links: Vec<[u8; 3]>,
    newest: u32,
}

#[derive(Debug)]
enum Form {
    /// For up to [`PLACES`] keys.
    Short(ShortIndex<u32>),
    /// Each list has four more bits of both places of each link. So links widen without being copied.
    Long(LongIndex, Vec<Vec<u8>>),
}

#[derive(Clone, Copy, Debug)]
struct Link {
    newer: u32,
    older: u32,
}

/// The keys that expire.
#[derive(Debug, Default)]
struct Expiring {
    /// The expiry and the hash of each key, the next one to expire first. If two keys ever have
    /// both in common, one of them expires only when it is looked up.
    next: Ordered<(i64, u64)>,
    /// The sum of the expiries.
    times: i128,
}

impl Default for SlotMap {
    fn default() -> Self {
        Self { records: Vec::new(), many: None, expiring: None, tags: [0; FEW] }
    }
}

fn tag(hash: u64) -> u8 {
    (hash >> 56) as u8
}

/// Returns the part of a hash that the index stores: its upper half, which begins with the tag.
fn upper(hash: u64) -> u32 {
    (hash >> 32) as u32
}

impl SlotMap {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns the number of keys that have an expiry.
    pub(crate) fn volatile_len(&self) -> usize {
        self.expiring.as_ref().map_or(0, |e| e.next.len())
    }

    /// Returns the sum of the expiries.
    pub(crate) fn times(&self) -> i128 {
        self.expiring.as_ref().map_or(0, |e| e.times)
    }

    /// Returns the share that one of the records has in the memory of this map, in bytes.
    pub(crate) fn memory_for(&self, record: &Record) -> usize {
        let tables =
            of_array::<Record>(self.records.capacity()) + self.many.as_ref().map_or(0, |it| it.memory());
        let expiring = self.expiring.as_ref().filter(|_| record.expiry() != NEVER);
        let expiry =
            expiring.map_or(0, |it| (taken(size_of::<Expiring>()) + it.next.memory()) / it.next.len());
        tables.div_ceil(self.len()) + expiry
    }

    pub(crate) fn find(&self, hash: u64, key: &[u8]) -> Option<u32> {
        self.find_by(hash, |record| record.key() == key)
    }

    /// Visits the records that may have this hash. It reads neither them nor the pointers to them.
    pub(crate) fn candidates<'a>(&'a self, hash: u64, mut visit: impl FnMut(&'a Record)) {
        self.find_by(hash, |record| {
            visit(record);
            // An index compares so many bits that its first candidate is nearly always right.
            self.many.is_some()
        });
    }

    /// Returns the place of a record with this hash for which `is_it` holds.
    fn find_by<'a>(&'a self, hash: u64, mut is_it: impl FnMut(&'a Record) -> bool) -> Option<u32> {
        match self.many.as_ref().map(|many| &many.form) {
            Some(Form::Short(index)) => index.find(upper(hash), |at| is_it(&self.records[at as usize])),
            Some(Form::Long(index, _)) => index.find(upper(hash), |at| is_it(&self.records[at as usize])),
            None => super::tags::positions(&self.tags, self.len(), tag(hash))
                .find(|&at| is_it(&self.records[at]))
                .map(|at| at as u32),
        }
    }

    /// Returns the record at a place below [`SlotMap::len`].
    pub(crate) fn record(&self, at: u32) -> Option<&Record> {
        self.records.get(at as usize)
    }

    pub(crate) fn record_mut(&mut self, at: u32) -> Option<&mut Record> {
        self.records.get_mut(at as usize)
    }

    /// Lets the processor load what a walk from the place `at` needs soon. The records of a slot are
    /// scattered, so it would wait for each.
    pub(crate) fn prefetch_from(&self, at: usize) {
        let first = if at == 0 { 0 } else { at + AHEAD };
        self.records.iter().take(at + AHEAD + 1).skip(first).for_each(Record::prefetch_with_value);
    }

    /// Visits `count` keys in the order of their hashes, and a few more if hashes are alike. `from`
    /// is the upper half of the first hash. Returns the value of `from` for the next call, or
    /// `None` at the end.
    pub(crate) fn scan(&self, from: u32, count: usize, mut visit: impl FnMut(&Record)) -> Option<u32> {
        let mut visit = |at: u32| visit(&self.records[at as usize]);
        if let Some(many) = &self.many {
            return match &many.form {
                Form::Short(index) => index.scan(from, count, visit),
                Form::Long(index, _) => index.scan(from, count, visit),
            };
        }
        let tags = self.tags[..self.len()].iter().zip(0..);
        let mut ahead: Vec<(u8, u32)> =
            tags.filter(|(tag, _)| **tag >= (from >> 24) as u8).map(|(tag, at)| (*tag, at)).collect();
        ahead.sort_unstable();
        let mut last = None;
        for (visited, (tag, at)) in ahead.into_iter().enumerate() {
            if visited >= count.max(1) && last != Some(tag) {
                return Some(u32::from(tag) << 24);
            }
            visit(at);
            last = Some(tag);
        }
        None
    }

    /// Makes room for further keys. The index of a crowded slot grows piece by piece instead.
    pub(crate) fn reserve(&mut self, more: usize, hasher: &RandomState) {
        let len = self.len() + more;
        if len > PLACES as usize {
            return;
        }
        self.records.reserve_exact(more);
        if len > FEW {
            let many = self.many.get_or_insert_with(|| Box::new(Many::new(&self.records, hasher)));
            many.links.reserve_exact(more);
            if let Form::Short(index) = &mut many.form {
                index.reserve(more as u32);
            }
        }
    }

    /// Adds a key that the slot does not contain.
    pub(crate) fn insert(&mut self, hash: u64, record: Record, hasher: &RandomState) {
        let at = self.len();
        assert!(at < NONE as usize, "a slot holds less than 2^32 keys");
        if at == FEW && self.many.is_none() {
            self.many = Some(Box::new(Many::new(&self.records, hasher)));
        }
        if let Some(many) = self.many.as_mut().filter(|_| at == PLACES as usize) {
            many.lengthen(&self.records, hasher);
        }
        self.note_expiry(hash, NEVER, record.expiry());
        push(&mut self.records, record);
        match &mut self.many {
            Some(many) => many.add(hash, &self.records),
            None => self.tags[at] = tag(hash),
        }
    }

    /// Visits the old and the new place of each record that [`SlotMap::remove`] would move.
    pub(crate) fn moves_at_removal(&self, at: u32, mut visit: impl FnMut(u32, u32)) {
        let last = self.len() as u32 - 1;
        match self.many {
            Some(_) => visit(last, at),
            None => (at..last).for_each(|to| visit(to + 1, to)),
        }
    }

    /// Removes the record at a place below [`SlotMap::len`].
    pub(crate) fn remove(&mut self, hash: u64, at: u32, hasher: &RandomState) -> Record {
        let place = at as usize;
        let record = match &mut self.many {
            Some(many) => {
                many.remove(hash, at, &self.records, hasher);
                self.records.swap_remove(place)
            }
            None => {
                self.tags.copy_within(place + 1..self.records.len(), place);
                self.records.remove(place)
            }
        };
        self.note_expiry(hash, record.expiry(), NEVER);
        if self.records.is_empty() {
            // An empty slot has no key that a running scan could miss.
            *self = Self::default();
        } else if self.records.capacity() > self.len() + self.len() / 8 + 3 {
            // Unused memory is freed early. Otherwise keys would be evicted to free memory.
            self.records.shrink_to(self.len() + spare(self.len()));
            if let Some(many) = &mut self.many {
                many.links.shrink_to(self.records.capacity());
                many.high_bits_mut().iter_mut().for_each(|bits| bits.shrink_to(self.records.capacity()));
            }
        }
        record
    }

    /// Removes any record of a map that is being freed. No key can be found in it afterwards.
    pub(crate) fn dismantle(&mut self) -> Option<Record> {
        (self.many, self.expiring) = (None, None);
        self.records.iter().nth_back(AHEAD).inspect(|later| later.prefetch_with_value());
        self.records.pop()
    }

    /// Changes the value and the expiry of the key at a place.
    #[inline]
    pub(crate) fn replace(
        &mut self,
        hash: u64,
        at: u32,
        content: Content<'_>,
        expiry: i64,
    ) -> Option<crate::data::Value> {
        let record = &mut self.records[at as usize];
        let before = record.expiry();
        let old = record.replace(content, expiry);
        self.note_expiry(hash, before, expiry);
        old
    }

    pub(crate) fn set_expiry(&mut self, hash: u64, at: u32, expiry: i64) {
        let record = &mut self.records[at as usize];
        let before = record.expiry();
        if before != expiry {
            record.set_expiry(expiry);
            self.note_expiry(hash, before, expiry);
        }
    }

    #[inline]
    fn note_expiry(&mut self, hash: u64, before: i64, after: i64) {
        if before != after {
            self.move_expiry(hash, before, after);
        }
    }

    fn move_expiry(&mut self, hash: u64, before: i64, after: i64) {
        let expiring = self.expiring.get_or_insert_default();
        if before != NEVER && expiring.next.remove(&(before, hash)) {
            expiring.times -= i128::from(before);
        }
        if after != NEVER && expiring.next.insert((after, hash)) {
            expiring.times += i128::from(after);
        }
        if expiring.next.len() == 0 {
            self.expiring = None;
        }
    }

    /// Returns the earliest expiry of a key, or `NEVER`.
    pub(crate) fn next_time(&self) -> i64 {
        self.expiring.as_ref().and_then(|e| e.next.first()).map_or(NEVER, |&(when, _)| when)
    }

    /// Returns the hash and the place of a key that has expired.
    pub(crate) fn due(&self, now: i64) -> Option<(u64, u32)> {
        self.next_to_expire().filter(|&(_, at)| self.records[at as usize].is_due(now))
    }

    /// Returns the hash and the place of the key that expires next.
    pub(crate) fn next_to_expire(&self) -> Option<(u64, u32)> {
        let &(when, hash) = self.expiring.as_ref()?.next.first()?;
        Some((hash, self.find_by(hash, |record| record.expiry() == when)?))
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Record> {
        let newest = self.many.as_ref().map_or(self.len().wrapping_sub(1) as u32, |many| many.newest);
        let older = |at: u32| match &self.many {
            Some(many) => many.link(at).older,
            None => at.wrapping_sub(1),
        };
        let place = |at: u32| self.record(at).map(|record| (at, record));
        std::iter::successors(place(newest), move |&(at, _)| place(older(at))).map(|(_, record)| record)
    }
}

impl Many {
    /// Builds the index for records that stand in the order in which they were added.
    fn new(records: &[Record], hasher: &RandomState) -> Self {
        let mut many = Self { form: Form::Short(ShortIndex::default()), links: Vec::new(), newest: NONE };
        for len in 1..=records.len() {
            many.add(hasher.hash_one(records[len - 1].key()), &records[..len]);
        }
        many
    }

    /// Converts the short form to the one for any number of keys.
    fn lengthen(&mut self, records: &[Record], hasher: &RandomState) {
        if matches!(self.form, Form::Short(..)) {
            let mut index = LongIndex::default();
            for (record, at) in records.iter().zip(0..) {
                index.insert(upper(hasher.hash_one(record.key())), at);
            }
            self.form = Form::Long(index, Vec::new());
        }
    }

    fn memory(&self) -> usize {
        taken(size_of::<Self>())
            + of_array::<[u8; 3]>(self.links.capacity())
            + match &self.form {
                Form::Short(index) => index.memory(),
                Form::Long(index, high) => index.memory() + high.iter().map(Vec::capacity).sum::<usize>(),
            }
    }

    /// Adds the last one of `records`.
    fn add(&mut self, hash: u64, records: &[Record]) {
        let at = records.len() as u32 - 1;
        match &mut self.form {
            Form::Short(index) => index.insert(upper(hash), at),
            Form::Long(index, high) => {
                index.insert(upper(hash), at);
                if (at + 1).ilog2() == PLACE_BITS + 4 * high.len() as u32 {
                    high.push(vec![0; at as usize]);
                }
                high.iter_mut().for_each(|bits| push(bits, 0));
            }
        }
        push(&mut self.links, [0; 3]);
        self.join(at, self.newest);
        self.newest = at;
    }

    /// Removes the record at a place. The caller then moves the last record to this place.
    fn remove(&mut self, hash: u64, at: u32, records: &[Record], hasher: &RandomState) {
        let Link { newer, older } = self.link(at);
        self.join(newer, older);
        let last = records.len() as u32 - 1;
        let moved = (at != last).then(|| upper(hasher.hash_one(records[last as usize].key())));
        if moved.is_some() {
            let Link { newer, older } = self.link(last);
            self.join(newer, at);
            self.join(at, older);
        }
        match &mut self.form {
            Form::Short(index) => {
                index.remove(upper(hash), at);
                if let Some(moved) = moved {
                    index.relocate(moved, last, at);
                }
            }
            Form::Long(index, high) => {
                index.remove(upper(hash), at);
                if let Some(moved) = moved {
                    index.relocate(moved, last, at);
                }
                high.iter_mut().for_each(|bits| bits.truncate(last as usize));
            }
        }
        self.links.pop();
    }

    /// Makes two places neighbours in the order. Either may be `NONE`.
    fn join(&mut self, newer: u32, older: u32) {
        match newer {
            NONE => self.newest = older,
            _ => self.set_link(newer, Link { older, ..self.link(newer) }),
        }
        if older != NONE {
            self.set_link(older, Link { newer, ..self.link(older) });
        }
    }

    fn link(&self, at: u32) -> Link {
        let [a, b, c] = self.links[at as usize];
        let both = u32::from_le_bytes([a, b, c, 0]);
        let (mut newer, mut older) = (both >> PLACE_BITS, both & PLACES);
        if let Form::Long(_, high) = &self.form {
            for (bits, shift) in high.iter().zip((PLACE_BITS..u32::BITS).step_by(4)) {
                newer |= u32::from(bits[at as usize] >> 4) << shift;
                older |= u32::from(bits[at as usize] & 0xf) << shift;
            }
        }
        Link { newer: newer.wrapping_sub(1), older: older.wrapping_sub(1) }
    }

    fn set_link(&mut self, at: u32, link: Link) {
        let (newer, older) = (link.newer.wrapping_add(1), link.older.wrapping_add(1));
        let both = (newer << PLACE_BITS) | (older & PLACES);
        self.links[at as usize].copy_from_slice(&both.to_le_bytes()[..3]);
        for (bits, shift) in self.high_bits_mut().iter_mut().zip((PLACE_BITS..u32::BITS).step_by(4)) {
            bits[at as usize] = (((newer >> shift) << 4) | ((older >> shift) & 0xf)) as u8;
        }
    }

    fn high_bits_mut(&mut self) -> &mut [Vec<u8>] {
        match &mut self.form {
            Form::Short(_) => &mut [],
            Form::Long(_, high) => high,
        }
    }
}

/// There are many slots: the usual spare room in each of them could take more memory than the keys.
fn spare(len: usize) -> usize {
    if len < PLACES as usize / 2 { len / 8 } else { len / 16 }
}

fn push<T>(all: &mut Vec<T>, item: T) {
    if all.len() == all.capacity() {
        all.reserve_exact(spare(all.len()) + 3);
    }
    all.push(item);
}

/// Moves the tables, but not the records.
impl Defrag for SlotMap {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.records);
        }
        self.many.defrag(part) | self.expiring.defrag(part)
    }
}

impl Defrag for Many {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::vec(&mut self.links);
        }
        match &mut self.form {
            Form::Short(index) => index.defrag(part),
            Form::Long(index, _) => index.defrag(part),
        }
    }
}

impl Defrag for Expiring {
    fn defrag(&mut self, part: usize) -> bool {
        self.next.defrag(part)
    }
}

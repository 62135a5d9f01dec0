//! The keys of an export. A target that has offered to take [blocks](crate::rdb::read_block) gets its small keys,
//! and the entries of large streams, in that form. All other keys become requests that Redis 7.0 and Valkey can execute:
//!
//! | value | requests |
//! |---|---|
//! | strings without an expiry | one MSET for many keys of a slot |
//! | other strings | SET with PXAT |
//! | collections | RESTORE |
//! | large values | APPEND, RPUSH, SADD, HMSET, ZADD or XADD for each part |
//! | the groups of a large stream | one RESTORE before its entries |
//! | hashes with expiring fields | HMSET, and HPEXPIREAT, which needs Redis 7.4 or Valkey 9 |
//!
//! Writes wait in memory while the keys of their slot are sent. So a hand-over copies its slots in
//! *batches*, and sends the waiting writes between them. The writes to a slot whose batch has not begun
//! are not sent at all. At the end the target has the same keys as after one snapshot and its writes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use slotproof_model::{SLOTS, Slot, SlotSet, key_slot};

use crate::data::{
    EncodingLimits, Outline, Progress, SetAside, SnapshotSink, StreamPart, StreamParts, UseNote, ValuePart,
    ValueRef,
};
use crate::engine::Server;
use crate::persistence::Requests;
use crate::rdb::{FULL_BLOCK, add_to_block, block_of_entries};
use crate::resp::{OwnedArgs, write_request, write_word};

/// A piece has about this number of bytes, and so has an MSET at most.
const PIECE: usize = 32 * 1024;
/// If more bytes than this are kept of large values that clients have changed, these come first.
const MOST_KEPT: usize = 4 * 1024 * 1024;

/// A batch has at least this share of the keys, unless it is the last one.
const BATCHES: usize = 64;

/// A snapshot of some slots that is being sent.
#[derive(Debug)]
pub(super) struct SlotSnapshot {
    slots: SlotSet,
    /// The slots whose batch has begun.
    begun: SlotSet,
    batch_keys: usize,
    /// The snapshot of the keyspace for the current batch. Absent between two batches.
    id: Option<u64>,
    encoder: Arc<Mutex<Encoder>>,
}

impl SlotSnapshot {
    pub(super) fn start(server: &mut Server<'_>, slots: SlotSet, in_batches: bool) -> Self {
        let encoder = Arc::new(Mutex::new(Encoder {
            bytes: Vec::new(),
            mset: Mset::default(),
            block: Block::default(),
            in_blocks: false,
            parts: Requests::default(),
            large_key: Vec::new(),
            limits: server.data.encoding_limits,
            kept: 0,
            most: server.control.most_for_replicas(),
            is_cut: false,
            aside: server.control.garbage.unevictable.set_aside(0),
        }));
        let keys: usize = slots.iter().map(|slot| server.data.dbs[0].slot_len(slot)).sum();
        let batch_keys = if in_batches { keys / BATCHES + 1 } else { usize::MAX };
        let mut snapshot = Self { slots, begun: SlotSet::new(SLOTS), batch_keys, id: None, encoder };
        snapshot.begin_batch(server);
        snapshot
    }

    /// The slots whose writes have to be forwarded.
    pub(super) fn begun(&self) -> &SlotSet {
        &self.begun
    }

    pub(super) fn begin_batch(&mut self, server: &mut Server<'_>) {
        let (mut batch, mut keys) = (SlotSet::new(SLOTS), 0);
        for slot in self.slots.iter_differing(&self.begun.clone()) {
            if keys >= self.batch_keys {
                break;
            }
            keys += server.data.dbs[0].slot_len(slot);
            batch.insert(slot);
            self.begun.insert(slot);
        }
        // Earlier deletions must not follow the keys.
        server.propagate_dropped();
        server.control.dumps += 1;
        let id = *self.id.insert(server.control.dumps);
        server.keyspace().start_snapshot_of(&batch, id, self.encoder.clone());
    }

    /// Returns the next requests, and whether more follow. Returns `None` between two batches.
    pub(super) fn next(&mut self, server: &mut Server<'_>, in_blocks: bool) -> Option<(Vec<u8>, Progress)> {
        self.encoder().in_blocks = in_blocks;
        let mut progress = server.keyspace().go_on_with_snapshot(self.id?);
        if progress == Progress::Done && self.begun.len() < self.slots.len() {
            (self.id, progress) = (None, Progress::More);
        }
        let is_last = self.id.is_none() || progress != Progress::More;
        Some((self.encoder().take(is_last), progress))
    }

    /// Whether clients have changed more than may wait in memory.
    pub(super) fn is_cut(&self) -> bool {
        self.encoder().is_cut
    }

    pub(super) fn end(self, server: &mut Server<'_>) {
        if let Some(id) = self.id {
            server.keyspace().end_snapshot(id);
        }
    }

    /// Only one thread uses the encoder, so this lock never waits.
    fn encoder(&self) -> MutexGuard<'_, Encoder> {
        self.encoder.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The arguments of an MSET that is not complete.
#[derive(Debug, Default)]
struct Mset {
    slot: Option<Slot>,
    words: usize,
    bytes: Vec<u8>,
}

impl Mset {
    fn add(&mut self, word: &[u8]) {
        self.words += 1;
        write_word(&mut self.bytes, word);
    }

    fn finish(&mut self, out: &mut Vec<u8>) {
        if self.words > 0 {
            out.extend_from_slice(format!("*{}\r\n$4\r\nMSET\r\n", self.words + 1).as_bytes());
            out.append(&mut self.bytes);
            self.words = 0;
        }
    }
}

/// Returns the words that carry a block.
fn request<'a>(key: &'a [u8], block: &'a [u8]) -> [&'a [u8]; 5] {
    [b"RESTORE", key, b"0", block, b"BLOCK"]
}

/// A block that is not complete.
#[derive(Debug, Default)]
struct Block {
    slot: Option<Slot>,
    /// Its first key, which names the slot.
    key: Vec<u8>,
    bytes: Vec<u8>,
}

impl Block {
    fn finish(&mut self, out: &mut Vec<u8>) {
        if !self.bytes.is_empty() {
            out.reserve(self.key.len() + self.bytes.len() + 64);
            write_request(out, request(&self.key, &self.bytes).iter());
            self.bytes.clear();
        }
    }
}

/// Writes the requests. Those of different keys may stand in any order.
#[derive(Debug)]
struct Encoder {
    bytes: Vec<u8>,
    mset: Mset,
    block: Block,
    in_blocks: bool,
    /// The requests for all other keys, and the key of the last large value.
    parts: Requests,
    large_key: Vec<u8>,
    limits: EncodingLimits,
    /// How many bytes the snapshot has copied of large values, and not handed over yet.
    kept: usize,
    most: usize,
    is_cut: bool,
    aside: SetAside,
}

impl Encoder {
    fn ready(&self) -> usize {
        self.bytes.len() + self.mset.bytes.len() + self.parts.ready()
    }

    fn weigh(&mut self) {
        let held = self.ready() + self.block.bytes.len() + self.kept;
        self.is_cut |= held > self.most;
        self.aside.resize(held);
    }

    /// Adds a key to the block of its slot. Returns false if it is too large.
    fn add_to_block(&mut self, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>) -> bool {
        let (slot, block) = (Some(key_slot(key)), &mut self.block);
        if block.slot != slot || block.bytes.len() >= FULL_BLOCK {
            block.finish(&mut self.bytes);
        }
        if block.bytes.is_empty() {
            block.slot = slot;
            key.clone_into(&mut block.key);
        }
        add_to_block(&mut block.bytes, (key, value, expiry), &self.limits)
    }

    /// Returns the requests that are ready. An open block waits for the rest of its slot, until the batch ends.
    fn take(&mut self, ends_batch: bool) -> Vec<u8> {
        self.mset.finish(&mut self.bytes);
        if ends_batch {
            self.block.finish(&mut self.bytes);
        }
        let (mut piece, parts) = (std::mem::take(&mut self.bytes), self.parts.take());
        match piece.is_empty() {
            true => piece = parts,
            false => piece.extend(parts),
        }
        self.weigh();
        piece
    }
}

impl SnapshotSink for Encoder {
    fn add_key(&mut self, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>, _: Option<UseNote>) {
        let is_in_block = self.in_blocks && self.add_to_block(key, value, expiry);
        match (value, expiry) {
            _ if is_in_block => {}
            (ValueRef::Str(text), None) => {
                let slot = Some(key_slot(key));
                if self.mset.slot != slot || self.mset.bytes.len() >= PIECE {
                    self.mset.finish(&mut self.bytes);
                    self.mset.slot = slot;
                }
                self.mset.add(key);
                self.mset.add(&text.bytes());
            }
            _ => self.parts.whole_key(key, value, expiry, &self.limits),
        }
        if self.is_full() {
            self.weigh();
        }
    }

    /// Only RESTORE gives Valkey the time of a consumer, or a pending entry that is deleted. So the groups
    /// come first, in a stream without entries.
    fn before_stream(&mut self, key: &[u8], parts: &mut StreamParts) {
        if !self.in_blocks
            && let Some(groups) = parts.take_groups()
        {
            self.parts.whole_key(key, ValueRef::Stream(&groups), None, &self.limits);
            self.weigh();
        }
    }

    fn start_value(&mut self, key: &[u8], outline: Outline, expiry: Option<i64>, _: Option<UseNote>) {
        key.clone_into(&mut self.large_key);
        self.parts.start_value(0, key, outline, expiry);
    }

    fn add_part(&mut self, part: ValuePart<'_>) {
        if let ValuePart::Stream(StreamPart::Block { first, listpack }) = part
            && let Some(block) = self.in_blocks.then(|| block_of_entries(first, listpack)).flatten()
        {
            return self.parts.request(OwnedArgs::new(request(&self.large_key, &block)).args());
        }
        self.parts.add_part(part);
    }

    fn add_expiring_field(&mut self, field: &[u8], value: &[u8], when: i64) {
        self.parts.add_field(field, value, Some(when));
    }

    fn end_value(&mut self) {
        self.parts.end_value();
    }

    fn note_kept(&mut self, more: isize) {
        self.kept = self.kept.saturating_add_signed(more);
        self.weigh();
    }

    fn wants_kept(&self) -> bool {
        self.kept > MOST_KEPT
    }

    fn is_full(&self) -> bool {
        self.ready() >= PIECE
    }

    fn is_cut(&self) -> bool {
        self.is_cut
    }
}

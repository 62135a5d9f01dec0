//! Reads the RDB file of a shard, one batch of keys at a time.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use slotproof_model::{SlotSet, key_slot};
use slotproof_node::data::{EncodingLimits, StreamPart, Value, ValueRef};
use slotproof_node::rdb::{Item, RdbReader, crc64};

use super::manifest::{Shard, at};
use super::progress::Meter;

/// The number of bytes that are read at once.
const PIECE: usize = 256 << 10;
/// A batch ends with the key that reaches one of these limits.
const BATCH_KEYS: usize = 1000;
const BATCH_BYTES: usize = 4 << 20;
/// What an element counts for in addition to its own bytes. No encoding needs more.
const ELEMENT: usize = 32;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The content of a file, which may be compressed with gzip.
pub(super) struct Source {
    content: Box<dyn Read>,
    /// It shares its position with the reader of the content.
    file: File,
    position: u64,
}

impl Source {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let (mut file, mut magic) = (File::open(path)?, [0; 2]);
        let is_gzip = file.read_exact(&mut magic).is_ok() && magic == GZIP_MAGIC;
        file.rewind()?;
        let plain = file.try_clone()?;
        let content: Box<dyn Read> =
            if is_gzip { Box::new(MultiGzDecoder::new(plain)) } else { Box::new(plain) };
        Ok(Self { content, file, position: 0 })
    }

    /// Like [`Read::read`], and reports the bytes that this has taken from the disk.
    fn read_piece(&mut self, piece: &mut [u8], meter: &mut Meter<'_>) -> io::Result<usize> {
        let len = self.read(piece)?;
        let now = self.file.stream_position()?;
        meter.advance(now.saturating_sub(std::mem::replace(&mut self.position, now)));
        Ok(len)
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.content.read(buffer)
    }
}

/// A key of a file.
pub(super) struct Entry {
    pub(super) key: Vec<u8>,
    pub(super) slot: usize,
    value: Value,
    /// When it expires, as Unix time in milliseconds.
    pub(super) expiry: Option<i64>,
    /// About the size of its value without compression, and the size of its longest element.
    pub(super) bytes: usize,
    pub(super) longest: usize,
    /// The size that it has in the file.
    pub(super) stored_bytes: u64,
}

impl Entry {
    fn new(key: Vec<u8>, value: Value, expiry: Option<i64>, stored_bytes: u64) -> Self {
        let (mut bytes, mut longest) = (0, 0);
        let mut add =
            |element: &[u8]| (bytes, longest) = (bytes + element.len() + ELEMENT, element.len().max(longest));
        add(&key);
        match ValueRef::from(&value) {
            ValueRef::Str(text) => add(&text.bytes()),
            ValueRef::List(list) => list.elements().for_each(|element| add(&element)),
            ValueRef::Set(set) => set.iter().for_each(|member| add(&member)),
            ValueRef::Hash(hash) => hash.fields().flat_map(<[_; 2]>::from).for_each(|it| add(&it)),
            ValueRef::Zset(zset) => zset.members().for_each(|(member, _)| add(&member)),
            ValueRef::Stream(stream) => {
                let mut parts = stream.parts();
                let mut add = |part: StreamPart<'_>| match part {
                    StreamPart::Block { listpack, .. } => add(listpack),
                    StreamPart::Group { name, .. } | StreamPart::Consumer { name, .. } => add(name),
                    _ => add(&[]),
                };
                while parts.hand_over(&mut add) {}
            }
        }
        Self { slot: u16::from(key_slot(&key)).into(), key, value, expiry, bytes, longest, stored_bytes }
    }

    pub(super) fn value(&self) -> ValueRef<'_> {
        (&self.value).into()
    }

    pub(super) fn has_expiring_fields(&self) -> bool {
        matches!(self.value(), ValueRef::Hash(hash) if hash.next_expiry().is_some())
    }

    /// Whether the key has expired at this time, or all its fields have.
    pub(super) fn has_expired(&self, now_ms: i64) -> bool {
        self.expiry.is_some_and(|at| at <= now_ms)
            || matches!(self.value(), ValueRef::Hash(hash) if hash.expiring().filter(|(_, at)| *at <= now_ms).count() == hash.len())
    }
}

/// What a file has besides its batches.
#[derive(Default)]
pub(super) struct Summary {
    /// The number of keys in the slots of the shard, and in other slots.
    pub(super) keys: u64,
    pub(super) misplaced: u64,
    pub(super) libraries: Vec<Vec<u8>>,
    pub(super) idempotent_streams: u64,
}

/// Takes the number of a database, and some of its keys.
pub(super) type Visit<'v> = &'v mut dyn FnMut(usize, &[Entry]) -> io::Result<()>;

/// Returns the checksum of a file without its last eight bytes, and whether these confirm it. They are
/// zero with `rdbchecksum no`. This comes before [`read`], in which a damaged length could take much memory.
pub(super) fn checksum(directory: &Path, shard: &Shard, meter: &mut Meter<'_>) -> io::Result<(String, bool)> {
    let path = directory.join(&shard.file);
    let mut file = Source::open(&path).map_err(|e| at(&path, e))?;
    let (mut piece, mut crc, mut end) = (vec![0; PIECE], 0, Vec::new());
    while let len @ 1.. =
        file.read_piece(&mut piece, meter).map_err(|e| at(&path, format!("it is damaged: {e}")))?
    {
        end.extend_from_slice(&piece[..len]);
        let body = end.len().saturating_sub(8);
        crc = crc64(crc, &end[..body]);
        end.drain(..body);
    }
    let end = end.try_into().map_err(|_| at(&path, "it is damaged: it ends too early"))?;
    let (text, stated) = (format!("{crc:016x}"), u64::from_le_bytes(end));
    if ![0, crc].contains(&stated) || shard.crc64.as_ref().is_some_and(|it| !it.eq_ignore_ascii_case(&text)) {
        return Err(at(&path, "it is damaged, or belongs to another backup: its checksum is wrong"));
    }
    Ok((text, stated == crc))
}

/// Visits the keys that are in the slots of a shard, as far as these are `wanted`.
pub(super) fn read(
    directory: &Path,
    shard: &Shard,
    wanted: &SlotSet,
    meter: &mut Meter<'_>,
    visit: Visit<'_>,
) -> io::Result<Summary> {
    let (path, slots) = (directory.join(&shard.file), shard.slot_set());
    let mut file = Source::open(&path).map_err(|e| at(&path, e))?;
    let (mut reader, mut piece) = (RdbReader::new(EncodingLimits::default(), true), vec![0; PIECE]);
    let (mut summary, mut start, mut fed) = (Summary::default(), 0, 0);
    let (mut batch, mut database, mut bytes) = (Vec::new(), 0, 0);
    loop {
        let item = reader.read_item().map_err(|bad| at(&path, format!("Slotproof cannot read it: {bad}")))?;
        let ends_batch = match &item {
            Some(Item::Key { db, .. }) => *db != database,
            Some(Item::End) => true,
            _ => false,
        };
        if ends_batch && !batch.is_empty() || batch.len() >= BATCH_KEYS || bytes >= BATCH_BYTES {
            visit(database, &batch)?;
            meter.count_keys(batch.len());
            (batch, bytes) = (Vec::new(), 0);
        }
        match item {
            None => {
                let len = file.read_piece(&mut piece, meter).map_err(|e| at(&path, e))?;
                if len == 0 {
                    return Err(at(&path, "it is damaged: it ends too early"));
                }
                reader.feed(&piece[..len]);
                fed += len as u64;
                continue;
            }
            Some(Item::Slice) => continue,
            Some(Item::Key { key, .. }) if !slots.contains(key_slot(&key)) => summary.misplaced += 1,
            Some(Item::Key { key, .. }) if !wanted.contains(key_slot(&key)) => summary.keys += 1,
            Some(Item::Key { db, key, value, expiry, .. }) => {
                let entry = Entry::new(key, value, expiry, reader.offset() - start);
                (database, bytes) = (db, bytes + entry.bytes);
                summary.keys += 1;
                batch.push(entry);
            }
            Some(Item::Library { text }) => summary.libraries.push(text),
            Some(Item::End)
                if reader.offset() != fed || file.read(&mut piece).map_err(|e| at(&path, e))? > 0 =>
            {
                return Err(at(&path, "it is damaged: bytes follow its end"));
            }
            Some(Item::End) => {
                return Ok(Summary { idempotent_streams: reader.idempotent_streams(), ..summary });
            }
            Some(Item::Field { .. } | Item::Sizes { .. } | Item::Empty { .. }) => {}
        }
        start = reader.offset();
    }
}

//! Reads the RDB file of a shard, one batch of keys at a time.

use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Read, Seek};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use slotproof_model::{SlotSet, key_slot};
use slotproof_node::data::{EncodingLimits, StreamPart, Value, ValueRef};
use slotproof_node::persistence::aof::AofReader;
use slotproof_node::rdb::{Item, RdbReader, crc64};
use slotproof_node::resp::Args;

use super::manifest::{Shard, at};
use super::memory;
use super::progress::Meter;
use crate::admin::{Error, Result};

/// The number of bytes that are read at once.
pub(super) const PIECE: usize = 256 << 10;
/// A batch ends with the key that reaches one of these limits.
const BATCH_KEYS: usize = 1000;
const BATCH_BYTES: usize = 4 << 20;
/// What an element counts for in addition to its own bytes. No encoding needs more.
const ELEMENT: usize = 32;

/// The length of the mark that `redis-cli --rdb -` leaves after a dump.
const MARK: usize = 40;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The content of a file, which may be compressed with gzip.
pub(super) struct Source {
    content: Box<dyn Read>,
    /// It shares its position with the reader of the content.
    file: File,
    position: u64,
    pub(super) is_gzip: bool,
}

impl Source {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Self::of_file(File::open(path)?)
    }

    pub(super) fn of_shard(path: &Path, shard: &Shard) -> Result<Self> {
        let file = shard.loaded.as_ref().map_or_else(|| File::open(path), |it| it.dump.try_clone());
        file.and_then(Self::of_file).map_err(|e| at(path, e))
    }

    pub(super) fn of_file(mut file: File) -> io::Result<Self> {
        let mut magic = [0; 2];
        file.rewind()?;
        let is_gzip = file.read_exact(&mut magic).is_ok() && magic == GZIP_MAGIC;
        file.rewind()?;
        let plain = file.try_clone()?;
        let content: Box<dyn Read> =
            if is_gzip { Box::new(MultiGzDecoder::new(plain)) } else { Box::new(plain) };
        Ok(Self { content, file, position: 0, is_gzip })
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

/// Returns the error of a [`Source`]. One that does not come from the system is about its compression.
pub(super) fn read_error(path: &Path, error: &io::Error) -> Error {
    at(path, format!("{}{error}", if error.raw_os_error().is_none() { "it is damaged: " } else { "" }))
}

/// Whether these bytes begin like an RDB file.
pub(super) fn has_magic(bytes: &[u8]) -> bool {
    bytes.starts_with(b"VALKEY0") || bytes.starts_with(b"REDIS0")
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

    /// Returns the size of the greatest part that one request has to carry whole.
    pub(super) fn request_bytes(&self) -> usize {
        match self.value() {
            ValueRef::Stream(_) => self.bytes,
            ValueRef::Hash(_) => self.bytes.min(2 * self.longest),
            _ => self.longest,
        }
    }

    pub(super) fn has_expiring_fields(&self) -> bool {
        matches!(self.value(), ValueRef::Hash(hash) if hash.next_expiry().is_some())
    }

    pub(super) fn has_producers(&self) -> bool {
        matches!(self.value(), ValueRef::Stream(stream) if stream.producers().is_some())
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
    /// The number of bytes after its end, which a server ignores.
    pub(super) further_bytes: u64,
}

/// Takes the number of a database, and some of its keys.
pub(super) type Visit<'v> = &'v mut dyn FnMut(usize, &[Entry]) -> Result<()>;

/// What the last eight bytes of a file say about the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Seal {
    Right,
    /// They are zero with `rdbchecksum no`.
    Absent,
    /// The file is damaged, unless [`read`] finds its end elsewhere.
    Wrong,
}

/// Returns the checksum of a file without its last eight bytes, and what these say.
pub(super) fn checksum(directory: &Path, shard: &Shard, meter: &mut Meter<'_>) -> Result<(String, Seal)> {
    let path = directory.join(&shard.file);
    let mut file = Source::of_shard(&path, shard)?;
    let (mut piece, mut crc, mut end) = (vec![0; PIECE], 0, Vec::new());
    while let len @ 1.. = file.read_piece(&mut piece, meter).map_err(|e| read_error(&path, &e))? {
        end.extend_from_slice(&piece[..len]);
        let body = end.len().saturating_sub(8 + MARK);
        crc = crc64(crc, &end[..body]);
        end.drain(..body);
    }
    if end.get(8..).is_some_and(is_mark) {
        end.truncate(8);
    }
    let (body, stated) =
        end.split_last_chunk().ok_or_else(|| at(&path, "it is damaged: it ends too early"))?;
    let crc = crc64(crc, body);
    let seal = match u64::from_le_bytes(*stated) {
        0 => Seal::Absent,
        stated if stated == crc => Seal::Right,
        _ => Seal::Wrong,
    };
    let text = format!("{crc:016x}");
    if shard.crc64.as_ref().is_some_and(|it| seal == Seal::Wrong || !it.eq_ignore_ascii_case(&text)) {
        return Err(at(&path, "it is damaged, or belongs to another backup: its checksum is wrong"));
    }
    Ok((text, seal))
}

fn is_mark(bytes: &[u8]) -> bool {
    bytes.len() == MARK && bytes.iter().all(u8::is_ascii_hexdigit)
}

/// Counts the bytes after the end of a dump and its mark. Fails if they are data, which would be left out.
fn count_rest(path: &Path, mut rest: impl Read) -> Result<u64> {
    let mut first = Vec::new();
    rest.by_ref().take(2 * MARK as u64).read_to_end(&mut first).map_err(|e| read_error(path, &e))?;
    let why =
        match first.split_at_checked(MARK).filter(|(mark, _)| is_mark(mark)).map_or(&first[..], |it| it.1) {
            [b'*' | b'#', ..] => {
                "requests follow its end. If it is an append-only file, let its name end in .aof"
            }
            next if has_magic(next) => "another dump follows its end. Give each dump a file of its own",
            next => return Ok(next.len() as u64 + io::copy(&mut rest, &mut io::sink())?),
        };
    Err(at(path, why))
}

/// Returns a number that stands for a key in a database.
pub(super) fn name_hash(database: usize, key: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((database, key))
}

/// Like [`visit_items`], for the names and expiries of the keys.
pub(super) fn visit_keys(file: &mut Source, visit: &mut impl FnMut(&[u8], Option<i64>)) -> Option<Vec<u8>> {
    visit_items(file, &mut |item| {
        if let Item::Key { key, expiry, .. } = item {
            visit(key, *expiry);
        }
    })
}

/// Visits the items of an RDB file, and returns the bytes that were read beyond its end. Returns `None`
/// if the file can't be read.
pub(super) fn visit_items(file: &mut Source, visit: &mut dyn FnMut(&Item)) -> Option<Vec<u8>> {
    let mut reader = RdbReader::new(EncodingLimits::default(), true).with_max_value(memory::max_value());
    let mut piece = vec![0; PIECE];
    loop {
        match reader.read_item().ok()? {
            Some(Item::End) => return Some(reader.rest().to_vec()),
            Some(item) => visit(&item),
            None => {
                let len = file.read(&mut piece).ok().filter(|len| *len > 0)?;
                reader.feed(&piece[..len]);
            }
        }
    }
}

/// Visits the requests of an append-only file. Returns `None` if it can't be read, or `visit` returns that.
pub(super) fn visit_requests(
    file: &mut dyn Read,
    visit: &mut dyn FnMut(Args<'_>) -> Option<()>,
) -> Option<()> {
    let most = memory::max_value() as u64;
    let (mut reader, mut piece, mut fed) = (AofReader::new(0, most.try_into().ok()?), vec![0; PIECE], 0);
    while let len @ 1.. = file.read(&mut piece).ok()? {
        reader.feed(&piece[..len]);
        fed += len as u64;
        while reader.read().ok()? {
            visit(reader.request())?;
        }
        if fed - reader.offset() > most {
            return None;
        }
    }
    Some(())
}

/// Visits the keys that are in the slots of a shard, as far as these are `wanted`. The error has the kind
/// `InvalidData` if the node's reader refuses an entry.
pub(super) fn read(
    directory: &Path,
    shard: &Shard,
    wanted: &SlotSet,
    meter: &mut Meter<'_>,
    visit: Visit<'_>,
) -> Result<Summary> {
    let (path, slots) = (directory.join(&shard.file), shard.slot_set());
    let mut file = Source::of_shard(&path, shard)?;
    let (max_value, mut piece) = (memory::max_value(), vec![0; PIECE]);
    let mut reader = RdbReader::new(EncodingLimits::default(), true).with_max_value(max_value);
    let (mut summary, mut start, mut library_bytes) = (Summary::default(), 0, 0);
    let (mut batch, mut database, mut bytes) = (Vec::new(), 0, 0);
    loop {
        let item = reader.read_item().map_err(|bad| {
            Error::Io(
                format!("{}: Slotproof cannot read it: {bad}", path.display()),
                io::ErrorKind::InvalidData,
            )
        })?;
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
                continue;
            }
            Some(Item::Slice) => continue,
            Some(Item::Key { db, key, .. })
                if !slots.contains(key_slot(&key)) && !shard.taken.contains(&name_hash(db, &key)) =>
            {
                summary.misplaced += 1;
            }
            Some(Item::Key { key, .. }) if !wanted.contains(key_slot(&key)) => summary.keys += 1,
            Some(Item::Key { db, key, mut value, expiry, .. }) => {
                if let Value::Stream(stream) = &mut value {
                    stream.forget_messages(shard.producers_at_ms);
                }
                let entry = Entry::new(key, value, expiry, reader.offset() - start);
                (database, bytes) = (db, bytes + entry.bytes);
                summary.keys += 1;
                batch.push(entry);
            }
            Some(Item::Library { text }) => {
                library_bytes += text.len() + ELEMENT;
                if library_bytes > max_value / 4 {
                    return Err(at(&path, "its functions exceed the limit of memory"));
                }
                summary.libraries.push(text);
            }
            Some(Item::End) => {
                let further_bytes = count_rest(&path, reader.rest().chain(file))?;
                return Ok(Summary { further_bytes, ..summary });
            }
            Some(Item::Field { .. } | Item::Sizes { .. } | Item::Empty { .. }) => {}
        }
        start = reader.offset();
    }
}

//! Reads an RDB file that arrives in parts, from a disk or from a master (rdb.c
//! `rdbLoadRioWithLoadingCtx`).
//!
//! Only a small part of the file stays in memory. A large value is read in slices of about
//! [`SLICE`] bytes. While a slice is incomplete, it is not read again from its start each time more
//! bytes arrive: [`Extent`] remembers which part of it is known.

use super::block::USUAL_KEY;
use super::extent::{Extent, Malformed, Part, SLICE, length, part, parts_of, text_head};
use super::stream::StreamReader;
use super::support::{VALKEY_9, describe, is_readable, lacking};
use super::{BadFile, Item};
use super::{IMPORT_FIELD, crc64, kind, lzf, opcode, read, unfolded};
use crate::data::{EncodingLimits, NewKey, Str, Typed, UseNote, Value, ValueRef};

/// The position in the structure of the file.
#[derive(Debug)]
enum Stage {
    /// The header comes next.
    Head,
    /// An entry comes next.
    Entry,
    /// A key comes next. The type of its value is known.
    Key(u8),
    /// A value or its next slice comes next.
    Value { key: Vec<u8>, form: u8, value: Option<Value>, extent: Extent },
    /// The next slice of a long string comes next.
    Text { key: Vec<u8>, text: Vec<u8>, left: u64, unpacked: Option<u64> },
    /// The next slice of a stream comes next. `read` is the number of bytes that have been read since
    /// the last [`Item::Slice`].
    Stream { key: Vec<u8>, stream: Box<StreamReader>, extent: Extent, read: usize },
    /// The checksum comes next.
    Checksum,
    /// The file has ended.
    Ended,
}

/// An RDB file that is being read.
#[derive(Debug)]
pub struct RdbReader {
    limits: EncodingLimits,
    /// Whether the checksum is verified (`rdbchecksum`).
    checks: bool,
    /// The bytes that have arrived. Those from `start` on are not read yet.
    input: Vec<u8>,
    start: usize,
    /// The number of bytes that have been read.
    offset: u64,
    /// The checksum of all that was read before the byte `summed` of the input.
    crc: u64,
    summed: usize,
    version: u16,
    stage: Stage,
    db: usize,
    expiry: Option<i64>,
    used: Option<UseNote>,
    /// The time from which the current hash counts the expiry of its fields.
    earliest: i64,
    /// The memory that a value may take, and what the current one has left of it, in bytes.
    max_value: usize,
    room: usize,
}

/// Once this number of bytes has been read, the others are moved to the front of the buffer.
const MOVED: usize = 256 * 1024;

impl RdbReader {
    /// Creates a reader for a file. `checksum` is `rdbchecksum`.
    pub fn new(limits: EncodingLimits, checksum: bool) -> Self {
        Self {
            limits,
            checks: checksum,
            input: Vec::new(),
            start: 0,
            offset: 0,
            crc: 0,
            summed: 0,
            version: 0,
            stage: Stage::Head,
            db: 0,
            expiry: None,
            used: None,
            earliest: 0,
            max_value: usize::MAX,
            room: usize::MAX,
        }
    }

    /// Makes the reader refuse a value that takes more than about this number of bytes in memory.
    #[must_use]
    pub fn with_max_value(self, bytes: usize) -> Self {
        Self { max_value: bytes, room: bytes, ..self }
    }

    /// Adds the next bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.sum();
        if self.start > 0 && (self.start == self.input.len() || self.start >= MOVED) {
            self.input.drain(..self.start);
            (self.start, self.summed) = (0, 0);
        }
        self.input.extend_from_slice(bytes);
    }

    /// Returns the number of bytes that have been read.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the bytes that arrived after the end of the file.
    pub fn rest(&self) -> &[u8] {
        &self.input[self.start..]
    }

    /// Returns whether the file has ended.
    pub fn has_ended(&self) -> bool {
        matches!(self.stage, Stage::Ended)
    }

    /// Reads the next item. Returns `None` if more bytes must arrive first, and after the end.
    pub fn read_item(&mut self) -> Result<Option<Item>, BadFile> {
        loop {
            let progress = match self.stage {
                Stage::Head => self.head(),
                Stage::Entry => self.entry(),
                Stage::Key(form) => self.key(form),
                Stage::Value { .. } => self.value(),
                Stage::Text { .. } => self.text(),
                Stage::Stream { .. } => self.stream(),
                Stage::Checksum => self.checksum(),
                Stage::Ended => return Ok(None),
            };
            match progress {
                Ok(Progress::Item(item)) => return Ok(Some(item)),
                Ok(Progress::Read) => {}
                Ok(Progress::Cut) if self.pending().len() > self.max_value => {
                    return Err(BadFile { offset: self.offset, why: too_large(self.max_value) });
                }
                Ok(Progress::Cut) => return Ok(None),
                Err(why) => return Err(BadFile { offset: self.offset, why }),
            }
        }
    }

    /// Reads the small keys that come next and have arrived whole, with fewer steps than [`Self::read_item`].
    /// Returns their database, the keys, and the number of bytes up to the end of each. The caller has to
    /// [`Self::consume`] them. Whatever is left or wrong is for [`Self::read_item`].
    pub(crate) fn small_keys(&self) -> (usize, Vec<NewKey<'_>>, Vec<usize>) {
        /// The memory that they may take together, in bytes.
        const BUDGET: usize = 32 * SLICE;
        let is_between_keys =
            matches!(self.stage, Stage::Entry) && self.expiry.is_none() && self.used.is_none();
        let len = if is_between_keys { self.pending().len().min(2 * SLICE) } else { 0 };
        let mut reader = read::Reader::new(&self.pending()[..len], &self.limits, BUDGET.min(self.max_value));
        let (mut keys, mut ends) = (Vec::with_capacity(len / USUAL_KEY), Vec::with_capacity(len / USUAL_KEY));
        while let Some(key) = reader.new_key(self.version) {
            keys.push(key);
            ends.push(len - reader.cursor.rest.len());
        }
        (self.db, keys, ends)
    }

    fn pending(&self) -> &[u8] {
        &self.input[self.start..]
    }

    /// Reads a string that is no part of a value.
    fn unpack(&self, stored: &[u8]) -> Result<Vec<u8>, String> {
        let mut reader = read::Reader::new(stored, &self.limits, unfolded(stored.len()).min(self.max_value));
        reader.bytes().map(std::borrow::Cow::into_owned).ok_or_else(|| failure(&reader, self.max_value))
    }

    /// Notes that this number of bytes has been read.
    pub(crate) fn consume(&mut self, len: usize) {
        self.start += len;
        self.offset += len as u64;
    }

    /// Adds all that has been read to the checksum.
    fn sum(&mut self) {
        if self.checks {
            self.crc = crc64(self.crc, &self.input[self.summed..self.start]);
        }
        self.summed = self.start;
    }

    fn head(&mut self) -> Result<Progress, String> {
        let pending = self.pending();
        // Valkey 9 and later write another name, and one digit less.
        let name: &[u8] = if pending.first() == Some(&b'V') { b"VALKEY" } else { b"REDIS" };
        let seen = pending.len().min(name.len());
        if pending[..seen] != name[..seen] {
            return Err("Wrong signature trying to load DB from file".to_owned());
        }
        let Some(digits) = pending.get(name.len()..9) else { return Ok(Progress::Cut) };
        let version = std::str::from_utf8(digits).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        if !is_readable(version) {
            return Err(format!("Can't handle RDB format version {}", digits.escape_ascii()));
        }
        self.version = version;
        self.stage = Stage::Entry;
        self.consume(9);
        Ok(Progress::Read)
    }

    /// Reads an entry that is not a key, or the type of a key.
    fn entry(&mut self) -> Result<Progress, String> {
        let pending = self.pending();
        let Some(&code) = pending.first() else { return Ok(Progress::Cut) };
        let parts: &[Part] = match code {
            opcode::AUX => &[Part::Text, Part::Text],
            opcode::RESIZE_DB => &[Part::Length, Part::Length],
            opcode::IDLE | opcode::SELECT_DB => &[Part::Length],
            opcode::FREQUENCY => &[Part::Bytes(1)],
            opcode::EXPIRY_MS => &[Part::Bytes(8)],
            opcode::EXPIRY_SECONDS => &[Part::Bytes(4)],
            opcode::END => &[],
            opcode::LIBRARY => &[Part::Text],
            opcode::SLOT_INFO => &[Part::Length; 3],
            opcode::SLOT_IMPORT if self.version == VALKEY_9 => return self.slot_import(),
            opcode::OLD_FUNCTION => {
                return Err("The file has functions of a release candidate of Redis 7.0".to_owned());
            }
            opcode::MODULE => return refusal("data of a module", code, None, &pending[1..]),
            form => {
                if let Some(name) = lacking(form, self.version) {
                    return self.refuse_key(name, form);
                }
                self.consume(1);
                self.stage = Stage::Key(form);
                return Ok(Progress::Read);
            }
        };
        let (mut at, mut starts) = (1, [0; 3]);
        for (start, kind) in starts.iter_mut().zip(parts) {
            let Some(len) = part(&pending[at..], *kind).map_err(|Malformed| malformed())? else {
                return Ok(Progress::Cut);
            };
            *start = at;
            at += len;
        }
        let [first, second, _] = starts;
        let number = |at: usize| match length(&pending[at..]) {
            Ok(Some((_, number))) => Ok(number),
            _ => Err(malformed()),
        };
        let text = |from: usize, to: usize| self.unpack(&pending[from..to]);
        let bytes =
            |len: usize| pending[first..first + len].iter().rev().fold(0, |n, &b| n << 8 | u64::from(b));
        let mut item = None;
        match code {
            opcode::AUX => item = Some(Item::Field { name: text(first, second)?, value: text(second, at)? }),
            opcode::RESIZE_DB => {
                item = Some(Item::Sizes { db: self.db, keys: number(first)?, expires: number(second)? })
            }
            opcode::LIBRARY => item = Some(Item::Library { text: text(first, at)? }),
            opcode::SELECT_DB => self.db = usize::try_from(number(first)?).map_err(|_| malformed())?,
            opcode::IDLE => self.used = Some(UseNote::IdleSeconds(number(first)?)),
            opcode::FREQUENCY => self.used = Some(UseNote::Frequency(bytes(1) as u8)),
            opcode::EXPIRY_MS => self.expiry = Some(bytes(8) as i64),
            opcode::EXPIRY_SECONDS => self.expiry = Some(i64::from(bytes(4) as u32 as i32) * 1000),
            opcode::SLOT_INFO => {}
            _ => self.stage = Stage::Checksum,
        }
        self.consume(at);
        Ok(item.map_or(Progress::Read, Progress::Item))
    }

    /// Refuses the entry of a type that this server lacks. The error names the key if the type has one.
    fn refuse_key(&self, name: &str, form: u8) -> Result<Progress, String> {
        let entry = &self.pending()[1..];
        let has_key = matches!(form, kind::MODULE_OLD | kind::MODULE | kind::ARRAY);
        match part(entry, Part::Text) {
            Ok(None) if has_key && entry.len() < SLICE => Ok(Progress::Cut),
            Ok(Some(len)) if has_key && len <= SLICE => {
                let key = read::Reader::new(&entry[..len], &self.limits, SLICE).bytes();
                refusal(name, form, key.as_deref(), &entry[len..])
            }
            _ => refusal(name, form, None, &[0]),
        }
    }

    /// Reads an open import of Valkey: its name, the number of its ranges, and the ends of each. It
    /// becomes the field that this server writes for an import.
    fn slot_import(&mut self) -> Result<Progress, String> {
        let pending = self.pending();
        let Some(len) = part(&pending[1..], Part::Text).map_err(|Malformed| malformed())? else {
            return Ok(Progress::Cut);
        };
        let name = self.unpack(&pending[1..=len])?;
        let mut value = [b"ESTABLISH SOURCE ", &*name, b" NAME ", &*name, b" SLOTSRANGE"].concat();
        let (mut at, mut left) = (1 + len, None);
        while left != Some(0) {
            let Some((len, number)) = length(&pending[at..]).map_err(|Malformed| malformed())? else {
                return Ok(Progress::Cut);
            };
            at += len;
            left = Some(match left {
                _ if number > u64::from(slotproof_model::SLOTS) => return Err(malformed()),
                None => 2 * number,
                Some(left) => {
                    value.extend(format!(" {number}").bytes());
                    left - 1
                }
            });
        }
        self.consume(at);
        Ok(Progress::Item(Item::Field { name: IMPORT_FIELD.into(), value }))
    }

    /// Reads a key, and the number of entries of its value.
    fn key(&mut self, form: u8) -> Result<Progress, String> {
        let pending = self.pending();
        let Some(len) = part(pending, Part::Text).map_err(|Malformed| malformed())? else {
            return Ok(Progress::Cut);
        };
        let key = self.unpack(&pending[..len])?;
        let (counted, parts) = parts_of(form);
        let (mut value, mut earliest) = (&pending[len..], 0);
        if form == kind::HASH_METADATA {
            let Some((time, rest)) = value.split_first_chunk() else { return Ok(Progress::Cut) };
            (value, earliest) = (rest, i64::from_le_bytes(*time));
        }
        let len = pending.len() - value.len();
        if form == kind::STRING {
            let Some(head) = text_head(value).map_err(|Malformed| malformed())? else {
                return Ok(Progress::Cut);
            };
            if head.unpacked.unwrap_or(head.stored) > self.room as u64
                || head.unpacked > Some(read::MAX_STRING)
            {
                return Err(too_large(self.max_value));
            }
            if head.stored > SLICE as u64 {
                let (left, unpacked) = (head.stored, head.unpacked);
                self.stage = Stage::Text { key, text: Vec::new(), left, unpacked };
                self.consume(len + head.size);
                return Ok(Progress::Read);
            }
        }
        let (head, left) = match counted {
            false => (0, 1),
            true => match length(value).map_err(|Malformed| malformed())? {
                Some(head) => head,
                None => return Ok(Progress::Cut),
            },
        };
        let extent = Extent::new(left, parts);
        self.earliest = earliest;
        self.stage = match form {
            _ if kind::is_stream(form) => {
                Stage::Stream { key, stream: Box::new(StreamReader::new(form)), extent, read: 0 }
            }
            _ => Stage::Value { key, form, value: None, extent },
        };
        self.consume(len + head);
        Ok(Progress::Read)
    }

    /// Reads a value, or the next slice of it.
    fn value(&mut self) -> Result<Progress, String> {
        let Stage::Value { form, value, extent, .. } = &mut self.stage else { return Ok(Progress::Read) };
        let pending = &self.input[self.start..];
        if !extent.reached(pending).map_err(|Malformed| malformed())? {
            return Ok(Progress::Cut);
        }
        let (len, left) = (std::mem::take(&mut extent.known), extent.left);
        let entries = std::mem::take(&mut extent.entries);
        let budget = unfolded(len).min(self.room);
        let mut reader = read::Reader::new(&pending[..len], &self.limits, budget);
        reader.earliest = self.earliest;
        let read = match parts_of(*form) {
            (true, _) => reader.entries(*form, value.take(), entries, left),
            _ => reader.value_of(*form),
        };
        if read.is_none() && !reader.found_nothing() {
            return Err(failure(&reader, self.max_value));
        }
        self.room -= budget - reader.budget;
        if left > 0 {
            *value = read;
            self.consume(len);
            return Ok(Progress::Item(Item::Slice));
        }
        self.consume(len);
        Ok(self.end_key(read.filter(|value| !ValueRef::from(value).has_no_elements())))
    }

    /// Reads the next slice of a long string.
    fn text(&mut self) -> Result<Progress, String> {
        /// A slice of compressed text can become 88 times as long.
        const PACKED_SLICE: usize = SLICE / 4;
        let Stage::Text { text, left, unpacked, .. } = &mut self.stage else { return Ok(Progress::Read) };
        let most = if unpacked.is_some() { PACKED_SLICE } else { SLICE };
        let len = usize::try_from(*left).unwrap_or(usize::MAX).min(most);
        let Some(slice) = self.input[self.start..].get(..len) else { return Ok(Progress::Cut) };
        let mut used = len;
        match *unpacked {
            None => text.extend_from_slice(slice),
            Some(whole) => {
                let (is_last, most) = (*left == len as u64, whole.min(read::MAX_STRING) as usize);
                let rest = lzf::decompress_part(slice, is_last, most, text).ok_or_else(malformed)?;
                used -= rest.len();
            }
        }
        *left -= used as u64;
        let is_whole = *left == 0;
        if is_whole && unpacked.is_some_and(|whole| whole != text.len() as u64) {
            return Err(malformed());
        }
        let text = if is_whole { std::mem::take(text) } else { Vec::new() };
        self.consume(used);
        Ok(match is_whole {
            true => self.end_key(Some(Value::Str(Str::Fixed(text.into())))),
            false => Progress::Item(Item::Slice),
        })
    }

    /// Reads the next slice of a stream.
    fn stream(&mut self) -> Result<Progress, String> {
        let Stage::Stream { stream, extent, read, .. } = &mut self.stage else { return Ok(Progress::Read) };
        let pending = &self.input[self.start..];
        if !extent.reached(pending).map_err(|Malformed| malformed())? {
            return Ok(Progress::Cut);
        }
        let (len, entries) = (std::mem::take(&mut extent.known), std::mem::take(&mut extent.entries));
        let budget = unfolded(len).min(self.room);
        let mut reader = read::Reader::new(&pending[..len], &self.limits, budget);
        stream.read(&mut reader, entries).ok_or_else(|| failure(&reader, self.max_value))?;
        self.room -= budget - reader.budget;
        *read += len;
        let is_slice = *read >= SLICE;
        if is_slice {
            *read = 0;
        }
        if extent.left == 0 {
            let Some((left, parts)) = stream.next_run() else {
                let value = stream.finish().ok_or_else(malformed)?.into_value();
                self.consume(len);
                return Ok(self.end_key(Some(value)));
            };
            *extent = Extent::new(left, parts);
        }
        self.consume(len);
        Ok(if is_slice { Progress::Item(Item::Slice) } else { Progress::Read })
    }

    /// Returns the current key with its value, or without one if the value has no elements.
    fn end_key(&mut self, value: Option<Value>) -> Progress {
        let (expiry, used) = (self.expiry.take(), self.used.take());
        self.room = self.max_value;
        match std::mem::replace(&mut self.stage, Stage::Entry) {
            Stage::Value { key, .. } | Stage::Text { key, .. } | Stage::Stream { key, .. } => {
                Progress::Item(match value {
                    Some(value) => Item::Key { db: self.db, key, value, expiry, used },
                    None => Item::Empty { key },
                })
            }
            _ => Progress::Read,
        }
    }

    fn checksum(&mut self) -> Result<Progress, String> {
        self.sum();
        // Files before version 5 have no checksum.
        if self.version >= 5 {
            let computed = self.crc;
            let Some(sum) = self.pending().first_chunk::<8>() else { return Ok(Progress::Cut) };
            let sum = u64::from_le_bytes(*sum);
            // Zero means that the file was written with `rdbchecksum no`.
            if self.checks && sum != 0 && sum != computed {
                return Err(format!(
                    "RDB CRC error: the checksum is {computed:x}, and the file says {sum:x}"
                ));
            }
            self.consume(8);
        }
        self.stage = Stage::Ended;
        Ok(Progress::Item(Item::End))
    }
}

enum Progress {
    Item(Item),
    /// Something was read that is not an item.
    Read,
    /// More bytes must arrive first.
    Cut,
}

/// Returns the error for a value that this server lacks, once the number at its start has arrived.
/// That number names the type of a module.
fn refusal(name: &str, form: u8, key: Option<&[u8]>, value: &[u8]) -> Result<Progress, String> {
    if matches!(length(value), Ok(None)) {
        return Ok(Progress::Cut);
    }
    /// The error shows this number of characters of the key.
    const SHOWN: usize = 64;
    let shown = |key: &[u8]| key.escape_ascii().take(SHOWN).map(char::from).collect::<String>();
    let place = key.map(|key| format!(" in the key '{}'", shown(key)));
    let (what, place) = (describe(name, form, value), place.unwrap_or_default());
    Err(format!("The file has {what}{place}, which this server does not know"))
}

/// Says why a reader has returned no value.
fn failure(reader: &read::Reader<'_>, max_value: usize) -> String {
    if reader.is_too_large { too_large(max_value) } else { malformed() }
}

fn too_large(max_value: usize) -> String {
    let of_value =
        if max_value == usize::MAX { String::new() } else { format!("{} MiB of memory, ", max_value >> 20) };
    format!("A value exceeds a limit ({of_value}{} MiB for a compressed string)", read::MAX_STRING >> 20)
}

fn malformed() -> String {
    "Malformed data".to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::RdbFile;
    use super::*;
    use crate::data::{End, Group, Hash, List, Set, Stream, StreamId, Zset};
    use crate::resp::OwnedArgs;

    /// Reads a file that arrives in pieces of this size.
    fn read(file: &[u8], piece: usize) -> Result<Vec<Item>, BadFile> {
        let mut reader = RdbReader::new(EncodingLimits::default(), true);
        let mut items = Vec::new();
        for piece in file.chunks(piece) {
            reader.feed(piece);
            while let Some(item) = reader.read_item()? {
                items.push(item);
            }
        }
        assert_eq!(reader.offset() as usize + reader.rest().len(), file.len());
        Ok(items)
    }

    fn values(elements: usize) -> Vec<Value> {
        let limits = EncodingLimits::default();
        let (mut hash, mut list) = (Hash::default(), List::default());
        let (mut set, mut ints, mut zset) = (Set::default(), Set::default(), Zset::default());
        let mut stream = Stream::default();
        stream.add_group(b"group", Group::default());
        for i in 0..elements {
            let text = i.to_string().repeat(9);
            hash.set(text.as_bytes(), b"v", &limits);
            list.push(End::Left, text.as_bytes());
            set.add(format!("m{i}").as_bytes(), &limits);
            ints.add(i.to_string().as_bytes(), &limits);
            zset.insert(text.as_bytes(), i as f64 / 2.0, &limits);
            let id = StreamId { ms: 7, seq: i as u64 };
            stream.entries.append(id, OwnedArgs::new(["name", &text]).args(), &limits);
            if i % 8 == 0 {
                let (_, group) = stream.group_mut(b"group").expect("the group");
                let consumer = [b'0' + (i % 3) as u8];
                group.see_consumer(&consumer, i as i64);
                group.assign(id, &consumer, i as i64, 1);
            }
        }
        let text = Value::string(b"some text");
        vec![
            text,
            Value::string(b"12"),
            hash.into_value(),
            list.into_value(),
            set.into_value(),
            ints.into_value(),
            zset.into_value(),
            stream.into_value(),
        ]
    }

    fn file(values: &[Value]) -> Vec<u8> {
        let mut file = RdbFile::new(true, true, EncodingLimits::default());
        file.field("redis-ver", b"7.0.15");
        file.sizes(0, values.len(), 1);
        for (i, value) in values.iter().enumerate() {
            let used = [None, Some(UseNote::IdleSeconds(70)), Some(UseNote::Frequency(9))][i % 3];
            file.key(i % 2, &[b'k', i as u8], value.into(), (i % 2 == 0).then_some(-5 + i as i64), used);
        }
        file.finish();
        file.take()
    }

    #[test]
    fn a_written_file_is_read_in_pieces_of_any_size() {
        for elements in [3, 700] {
            let values = values(elements);
            let file = file(&values);
            let whole = read(&file, usize::MAX).expect("a good file");
            assert_eq!(whole[0], Item::Field { name: b"redis-ver".to_vec(), value: b"7.0.15".to_vec() });
            assert_eq!(whole[1], Item::Sizes { db: 0, keys: 8, expires: 1 });
            assert_eq!(whole.last(), Some(&Item::End));
            for (i, (item, value)) in whole[2..].iter().zip(&values).enumerate() {
                let used = [None, Some(UseNote::IdleSeconds(70)), Some(UseNote::Frequency(9))][i % 3];
                let expiry = (i % 2 == 0).then_some(-5 + i as i64);
                let want =
                    Item::Key { db: i % 2, key: vec![b'k', i as u8], value: value.clone(), expiry, used };
                assert_eq!(item, &want);
            }
            assert_eq!(whole.len(), values.len() + 3);
            for piece in [1, 7, 1000] {
                assert_eq!(read(&file, piece).expect("a good file"), whole, "pieces of {piece}");
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn large_values_are_read_in_slices() {
        let lines: String = (0..60_000).map(|i| format!("line {i} ")).collect();
        let noise: Vec<u8> = (0..50_000u32).flat_map(|i| i.wrapping_mul(0x9e37_79b9).to_le_bytes()).collect();
        let values = [values(20_000), vec![Value::string(lines.as_bytes()), Value::string(&noise)]].concat();
        let file = file(&values);
        let whole = read(&file, usize::MAX).expect("a good file");
        let slices = whole.iter().filter(|item| **item == Item::Slice).count();
        assert!(slices > 40 && slices >= file.len() / SLICE / 2, "{slices} slices of {} bytes", file.len());
        let keys = whole.iter().filter_map(|item| match item {
            Item::Key { value, .. } => Some(value),
            _ => None,
        });
        assert!(keys.eq(&values));
        for piece in [777, 100_000] {
            assert!(read(&file, piece).expect("a good file") == whole, "pieces of {piece}");
        }
        let mut reader = RdbReader::new(EncodingLimits::default(), true);
        for piece in file.chunks(SLICE) {
            reader.feed(piece);
            while reader.read_item().expect("a good file").is_some() {}
            assert!(reader.rest().len() < 2 * SLICE, "a value does not wait until it is complete");
        }
    }

    /// The file `corrupt_empty_keys.rdb` of Redis's test suite has an empty collection in each
    /// format.
    #[test]
    fn a_collection_without_elements_is_no_damage() {
        let entries = b"\x02\x03set\0\x04\x04hash\0\x0a\x01l\x0b\x0b\0\0\0\x0a\0\0\0\0\0\xff\x05\x01z\0\x11\x02zl\x07\x07\0\0\0\0\0\xff\
                        \x0e\x01q\x01\x0b\x0b\0\0\0\x0a\0\0\0\0\0\xff\x00\x01s\x00\xff\0\0\0\0\0\0\0\0";
        let items = read(&[&b"REDIS0010"[..], entries].concat(), 5).expect("a good file");
        let empty = items.iter().filter(|item| matches!(item, Item::Empty { .. }));
        assert_eq!((empty.count(), items.len()), (6, 8), "an empty string is a value");
    }

    #[test]
    fn errors_name_unsupported_entries() {
        let with = |entry: &[u8]| read(&[b"REDIS0010\xfe\x00", entry].concat(), 3).expect_err("refused");
        assert_eq!(
            with(b"\x1c\x01k\x01").to_string(),
            "The file has an array (type 28) in the key 'k', which this server does not know at offset 11"
        );
        assert!(with(b"\xf6\x00").why.contains("release candidate"));
        assert!(with(b"\xf7\x00").why.contains("module"));
        assert!(with(b"\xf0\x00").why.contains("unknown type"));
        let later = read(b"REDIS0015", 9).expect_err("refused");
        assert_eq!((later.offset, later.why.as_str()), (0, "Can't handle RDB format version 0015"));
        let later = read(b"VALKEY081", 9).expect_err("refused");
        assert_eq!((later.offset, later.why.as_str()), (0, "Can't handle RDB format version 081"));
        assert!(read(b"PK", 2).is_err(), "no RDB file at all");
    }

    #[test]
    fn a_damaged_byte_is_noticed() {
        let file = file(&values(3));
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 0x10;
            // If the damage makes a length too large, the reader waits for more bytes.
            let read = read(&damaged, 64);
            assert!(read.is_err() || read.is_ok_and(|items| items.last() != Some(&Item::End)), "byte {at}");
        }
    }

    crate::seeded::quickcheck! {
        fn any_bytes_are_read_or_refused(entries: Vec<u8>, kind: u8, piece: u8) -> bool {
            let file = [b"REDIS0010", &[kind % 29, 1, b'k'][..], &entries].concat();
            let _ = read(&file, usize::from(piece) + 1);
            let _ = read(&[b"REDIS0010", &entries[..]].concat(), usize::from(piece) + 1);
            true
        }
    }
}

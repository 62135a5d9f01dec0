//! Writes an RDB file of version 10, which redis-server 7.0 can read (rdb.c `rdbSaveRio`): a
//! header, fields about the file, each database with its keys, an end mark and a checksum.
//!
//! A file that has expiring fields or idempotent producers needs the later version of a [`Dialect`].
//!
//! The file is written in parts: [`RdbFile::take`] returns what is ready, and only its checksum is
//! kept. Keys of several databases may come in any order. Each time the database changes, the file
//! says so.

use std::collections::VecDeque;
use std::ops::Range;

use super::opcode::{AUX, END, RESIZE_DB, SELECT_DB};
use super::support::header;
use super::{Dialect, Piece, Sealer, crc64, write::Output};
use crate::data::{EncodingLimits, Outline, UseNote, ValuePart, ValueRef};

/// A piece has about this number of bytes at most, because its reader needs time for it.
const MOST: usize = 1 << 20;

/// The places of the strings that a [`Sealer`] may compress.
#[derive(Debug, Default)]
struct Later {
    strings: VecDeque<Range<usize>>,
    /// Those in the keys behind a large value.
    behind: VecDeque<Range<usize>>,
    has_end: bool,
}

/// An RDB file that is being written.
#[derive(Debug)]
pub struct RdbFile {
    bytes: Vec<u8>,
    /// How many of the bytes have been taken.
    taken: usize,
    /// Keys that follow the large value. Present while that value is being written.
    behind: Option<Vec<u8>>,
    compress: bool,
    limits: EncodingLimits,
    /// The checksum of the parts that were taken. `None` if the file gets a zero instead
    /// (`rdbchecksum no`).
    crc: Option<u64>,
    /// The database that the file has selected.
    db: Option<usize>,
    dialect: Dialect,
    /// The earliest expiry of a field, while a large hash with such fields is being written.
    earliest: Option<i64>,
    /// Present if a [`Sealer`] gets the pieces.
    later: Option<Later>,
}

impl RdbFile {
    /// Starts a file. `compress` is `rdbcompression`, `checksum` is `rdbchecksum`. The file has version
    /// 10, so it has no idempotent producers, and Redis cannot read it if it gets a hash with expiring fields.
    pub fn new(compress: bool, checksum: bool, limits: EncodingLimits) -> Self {
        Self::in_dialect(None, compress, checksum, limits)
    }

    /// Like [`RdbFile::new`]. `dialect` is present if the data of the file will need it.
    pub fn in_dialect(
        dialect: Option<Dialect>,
        compress: bool,
        checksum: bool,
        limits: EncodingLimits,
    ) -> Self {
        let (bytes, crc, dialect) = (header(dialect), checksum.then_some(0), dialect.unwrap_or_default());
        Self {
            bytes,
            taken: 0,
            behind: None,
            compress,
            limits,
            crc,
            db: None,
            dialect,
            earliest: None,
            later: None,
        }
    }

    /// Leaves the compression and the checksum to the result, which has to get each [`RdbFile::take_piece`].
    pub(crate) fn seal_later(&mut self) -> Sealer {
        self.later = Some(Later::default());
        Sealer { crc: self.crc.take() }
    }

    fn write(&mut self, key: Option<&[u8]>, f: impl FnOnce(&mut Output<'_>)) {
        let bytes = std::mem::take(&mut self.bytes);
        let later = self.later.as_mut().map(|later| &mut later.strings);
        let mut output =
            Output { key, later, ..Output::new(bytes, self.compress, &self.limits, self.dialect) };
        f(&mut output);
        self.bytes = output.bytes;
    }

    /// Adds a field about the file.
    pub fn field(&mut self, name: &str, value: &[u8]) {
        self.write(None, |out| {
            out.bytes.push(AUX);
            out.string(name.as_bytes());
            out.string(value);
        });
    }

    /// Adds a library of functions.
    pub(crate) fn library(&mut self, text: &[u8]) {
        self.write(None, |out| out.library(text));
    }

    /// Adds the number of keys in a database, and the number of those that have an expiry. A reader
    /// can then reserve memory in advance.
    pub fn sizes(&mut self, db: usize, keys: usize, expires: usize) {
        self.select(db);
        self.write(None, |out| {
            out.bytes.push(RESIZE_DB);
            out.len(keys);
            out.len(expires);
        });
    }

    fn select(&mut self, db: usize) {
        if self.db != Some(db) {
            self.db = Some(db);
            self.write(None, |out| {
                out.bytes.push(SELECT_DB);
                out.len(db);
            });
        }
    }

    /// Adds a key with its value, its expiry (Unix time in milliseconds) and its last use.
    pub fn key(
        &mut self,
        db: usize,
        key: &[u8],
        value: ValueRef<'_>,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        self.swap_behind();
        self.entry(db, key, expiry, used, |out| out.value(value));
        self.swap_behind();
    }

    /// While a large value is written, lets further keys be written behind it. The second call ends
    /// this.
    fn swap_behind(&mut self) {
        if let Some(behind) = &mut self.behind {
            std::mem::swap(&mut self.bytes, behind);
            self.later.iter_mut().for_each(|later| std::mem::swap(&mut later.strings, &mut later.behind));
        }
    }

    /// Adds a key like [`RdbFile::key`]. Its value follows in parts.
    pub(crate) fn start_value(
        &mut self,
        db: usize,
        key: &[u8],
        outline: Outline,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        self.entry(db, key, expiry, used, |out| out.start(outline));
        self.behind = Some(Vec::new());
    }

    /// Adds the next part of the value.
    pub(crate) fn add_part(&mut self, part: ValuePart<'_>) {
        match part {
            ValuePart::Field(field, value) => self.add_field(field, value, None),
            _ => self.write(None, |out| out.part(part)),
        }
    }

    /// Like [`RdbFile::start_value`], for a hash of `len` fields of which some expire.
    pub(crate) fn start_expiring_hash(
        &mut self,
        db: usize,
        key: &[u8],
        (len, earliest): (usize, i64),
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        self.entry(db, key, expiry, used, |out| out.start_expiring_hash(len, earliest));
        (self.behind, self.earliest) = (Some(Vec::new()), Some(earliest));
    }

    /// Adds the next field of the hash that is being written.
    pub(crate) fn add_field(&mut self, field: &[u8], value: &[u8], expiry: Option<i64>) {
        let earliest = self.earliest;
        self.write(None, |out| match earliest {
            Some(earliest) => out.expiring_field(field, value, expiry, earliest),
            None => out.part(ValuePart::Field(field, value)),
        });
    }

    /// Notes that the value is complete.
    pub(crate) fn end_value(&mut self) {
        self.earliest = None;
        if let Some(Later { strings, behind, .. }) = &mut self.later {
            strings.extend(behind.drain(..).map(|it| it.start + self.bytes.len()..it.end + self.bytes.len()));
        }
        self.bytes.append(&mut self.behind.take().unwrap_or_default());
    }

    /// Returns whether a value is being written in parts.
    pub(crate) fn is_within_value(&self) -> bool {
        self.behind.is_some()
    }

    fn entry(
        &mut self,
        db: usize,
        key: &[u8],
        expiry: Option<i64>,
        used: Option<UseNote>,
        value: impl FnOnce(&mut Output<'_>),
    ) {
        self.select(db);
        self.write(Some(key), |out| {
            out.before_key(expiry, used);
            value(out);
        });
    }

    /// Adds the end mark and the checksum.
    pub fn finish(&mut self) {
        self.bytes.push(END);
        if let Some(later) = &mut self.later {
            later.has_end = true;
            return;
        }
        let crc = self.crc.map_or(0, |crc| crc64(crc, &self.bytes[self.taken..]));
        self.bytes.extend_from_slice(&crc.to_le_bytes());
        self.crc = None;
    }

    /// Returns the number of bytes that are ready.
    pub(crate) fn ready(&self) -> usize {
        self.bytes.len() - self.taken
    }

    /// Returns the number of bytes that are in memory. Those behind a value that is being written
    /// are not ready yet.
    pub(crate) fn held(&self) -> usize {
        self.ready() + self.behind.as_ref().map_or(0, Vec::len)
    }

    /// Returns the memory of its buffers, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.capacity() + self.behind.as_ref().map_or(0, Vec::capacity)
    }

    /// Removes and returns the bytes that are ready. Until the end mark is there, it returns 1 MiB at
    /// most, because the checksum takes time.
    pub fn take(&mut self) -> Vec<u8> {
        if self.crc.is_some() && self.ready() > MOST {
            let piece = self.bytes[self.taken..][..MOST].to_vec();
            self.taken += MOST;
            self.crc = self.crc.map(|crc| crc64(crc, &piece));
            return piece;
        }
        let mut bytes = std::mem::take(&mut self.bytes);
        bytes.drain(..std::mem::take(&mut self.taken));
        self.crc = self.crc.map(|crc| crc64(crc, &bytes));
        bytes
    }

    /// Like [`RdbFile::take`], after [`RdbFile::seal_later`]. The next piece gets room for `room` bytes.
    pub(crate) fn take_piece(&mut self, room: usize) -> Piece {
        let Some(later) = &mut self.later else { return self.take().into() };
        let start = self.taken;
        let end = if later.has_end { self.bytes.len() } else { self.bytes.len().min(start + MOST) };
        let strings = later.strings.drain(..later.strings.partition_point(|it| it.start < end));
        let strings = Vec::from_iter(strings.map(|it| it.start - start..it.end - start));
        self.taken = end.max(start + strings.last().map_or(0, |last| last.end));
        let bytes = match start == 0 && self.taken == self.bytes.len() {
            true => std::mem::take(&mut self.bytes),
            false => self.bytes[start..self.taken].to_vec(),
        };
        if self.taken >= self.bytes.len() {
            (self.bytes, self.taken) = (Vec::with_capacity(room), 0);
        }
        Piece { bytes, strings, ends_file: later.has_end }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::StrRef;

    #[test]
    fn a_small_file_has_these_bytes() {
        let file = |take_often: bool, checksum: bool| {
            let mut file = RdbFile::new(true, checksum, EncodingLimits::default());
            let mut all = Vec::new();
            let step = |file: &mut RdbFile, all: &mut Vec<u8>| {
                if take_often {
                    all.extend(file.take());
                }
            };
            file.field("redis-bits", b"64");
            step(&mut file, &mut all);
            file.sizes(0, 1, 1);
            file.key(0, b"k", ValueRef::Str(StrRef::Fixed(b"v")), Some(258), None);
            step(&mut file, &mut all);
            file.key(3, b"key", ValueRef::Str(StrRef::Int(7)), None, Some(UseNote::Frequency(9)));
            file.key(3, b"12", ValueRef::Str(StrRef::Fixed(b"")), None, Some(UseNote::IdleSeconds(70)));
            file.finish();
            all.extend(file.take());
            all
        };
        let body =
            b"REDIS0010\xfa\x0aredis-bits\xc0\x40\xfe\0\xfb\x01\x01\xfc\x02\x01\0\0\0\0\0\0\0\x01k\x01v\
            \xfe\x03\xf9\x09\0\x03key\xc0\x07\xf8\x40\x46\0\xc0\x0c\0\xff";
        let whole = [&body[..], &crc64(0, body).to_le_bytes()].concat();
        assert_eq!(file(false, true), whole);
        assert_eq!(file(true, true), whole, "in pieces");
        assert_eq!(file(true, false), [&body[..], &[0; 8]].concat(), "without a checksum");
    }

    crate::seeded::quickcheck! {
        fn a_file_that_is_sealed_later_has_the_same_bytes(steps: Vec<(u8, u16)>, checksum: bool) -> bool {
            let [mut now, mut later] = [(); 2].map(|()| RdbFile::new(true, checksum, EncodingLimits::default()));
            let (mut sealer, mut sealed) = (later.seal_later(), Vec::new());
            for (what, len) in steps.into_iter().take(24) {
                let len = usize::from(len) >> (what % 3 * 5) << (usize::from(what > 240) * 4);
                let text = Vec::from_iter((0..len).map(|at| (at % (1 + usize::from(what))) as u8));
                for file in [&mut now, &mut later] {
                    match (what % 5, file.is_within_value()) {
                        (0, false) => file.start_value(0, b"large", Outline::Set(9), None, None),
                        (0, true) => file.end_value(),
                        (1, true) => file.add_part(ValuePart::Member(&text)),
                        _ => file.key(0, &text[..len.min(40)], ValueRef::Str(StrRef::Fixed(&text)), None, None),
                    }
                }
                if what % 7 == 0 {
                    sealed.extend(sealer.seal(later.take_piece(0)));
                }
            }
            for file in [&mut now, &mut later] {
                file.end_value();
                file.finish();
            }
            sealed.extend(sealer.seal(later.take_piece(0)));
            sealed == now.take()
        }
    }

    #[test]
    fn many_bytes_are_taken_in_several_pieces() {
        let mut file = RdbFile::new(false, true, EncodingLimits::default());
        for n in 0..30u8 {
            file.key(0, &[n], ValueRef::Str(StrRef::Fixed(&[n; 100_000])), None, None);
        }
        let mut all = Vec::new();
        while file.ready() > 100 {
            let piece = file.take();
            assert!(piece.len() <= 1 << 20);
            all.extend(piece);
        }
        file.finish();
        all.extend(file.take());
        let (body, crc) = all.split_last_chunk::<8>().expect("a checksum");
        assert_eq!((body.len() / 100_000, crc64(0, body).to_le_bytes()), (30, *crc));
    }

    #[test]
    fn keys_follow_the_value_within_which_they_were_added() {
        let new = || RdbFile::new(false, true, EncodingLimits::default());
        let add = |file: &mut RdbFile, db, key: &[u8], text: &[u8]| {
            file.key(db, key, ValueRef::Str(StrRef::Fixed(text)), Some(7), None);
        };
        let (mut whole, mut parts) = (new(), new());
        add(&mut whole, 1, b"k", b"some text");
        add(&mut whole, 2, b"l", b"v");
        add(&mut whole, 1, b"m", b"w");
        parts.start_value(1, b"k", Outline::Str(9), Some(7), None);
        parts.add_part(ValuePart::Bytes(b"some "));
        add(&mut parts, 2, b"l", b"v");
        let mut file = parts.take();
        assert_eq!((parts.ready(), parts.held() > 0, parts.is_within_value()), (0, true, true));
        parts.add_part(ValuePart::Bytes(b"text"));
        parts.end_value();
        add(&mut parts, 1, b"m", b"w");
        [&mut whole, &mut parts].into_iter().for_each(RdbFile::finish);
        file.extend(parts.take());
        assert_eq!(file, whole.take());
    }
}

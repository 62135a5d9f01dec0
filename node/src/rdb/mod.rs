//! The payload of DUMP, RESTORE and MIGRATE: a value in RDB encoding, the RDB version and a
//! checksum (cluster.c `createDumpPayload`, `verifyDumpPayload`; rdb.c `rdbSaveStringObject`).
//!
//! Format: type byte, value, RDB version (2 bytes, little-endian), CRC64 of everything before it (8
//! bytes, little-endian). Values are written like Redis 7.0 writes them, and only expiring fields and
//! idempotent producers need a later version. `support.rs` says which versions and types are read.

mod block;
mod crc64;
mod cursor;
mod extent;
mod file;
mod item;
mod load;
mod lzf;
mod read;
mod seal;
mod stream;
mod support;
mod write;
mod ziplist;

use std::fmt;

use crate::data::{EncodingLimits, Hash, Typed, Value, ValueRef};
use support::is_readable;

pub(crate) use block::{FULL_BLOCK, add_to_block, block_of_entries, entries_of_block, read_block};
pub use crc64::crc64;
pub use file::RdbFile;
pub use item::{BadFile, Item};
pub use load::RdbReader;
pub(crate) use seal::{Piece, Sealer};
pub use support::Dialect;

/// The RDB version of Redis 7.0, which is written unless the data needs a later `Dialect`.
pub const RDB_VERSION: u16 = 10;

/// The field of a file that names an open import of slots, with the words of its ESTABLISH.
pub(crate) const IMPORT_FIELD: &str = "slotproof-import";
/// The field of a file that has the records of split slots.
pub(crate) const SPLITS_FIELD: &str = "slotproof-splits";
/// The field of a full copy that has the slots of the master, as it reports them in its stream.
pub(crate) const SLOTS_FIELD: &str = "slotproof-slots";

const FOOTER: usize = 10;

/// The types and encodings of values (rdb.h).
mod kind {
    pub(super) const STRING: u8 = 0;
    pub(super) const LIST: u8 = 1;
    pub(super) const SET: u8 = 2;
    pub(super) const ZSET: u8 = 3;
    pub(super) const HASH: u8 = 4;
    pub(super) const ZSET_2: u8 = 5;
    pub(super) const MODULE_OLD: u8 = 6;
    pub(super) const MODULE: u8 = 7;
    pub(super) const HASH_ZIPMAP: u8 = 9;
    pub(super) const LIST_ZIPLIST: u8 = 10;
    pub(super) const SET_INTSET: u8 = 11;
    pub(super) const ZSET_ZIPLIST: u8 = 12;
    pub(super) const HASH_ZIPLIST: u8 = 13;
    pub(super) const LIST_QUICKLIST: u8 = 14;
    pub(super) const STREAM_LISTPACKS: u8 = 15;
    pub(super) const HASH_LISTPACK: u8 = 16;
    pub(super) const ZSET_LISTPACK: u8 = 17;
    pub(super) const LIST_QUICKLIST_2: u8 = 18;
    pub(super) const STREAM_LISTPACKS_2: u8 = 19;
    pub(super) const SET_LISTPACK: u8 = 20;
    pub(super) const STREAM_LISTPACKS_3: u8 = 21;
    /// Only Valkey has this type.
    pub(super) const HASH_OF_VALKEY: u8 = 22;
    /// Only Redis has this type and the following ones.
    pub(super) const HASH_METADATA: u8 = 24;
    pub(super) const HASH_LISTPACK_EX: u8 = 25;
    pub(super) const STREAM_LISTPACKS_4: u8 = 26;
    pub(super) const STREAM_LISTPACKS_5: u8 = 27;
    pub(super) const ARRAY: u8 = 28;

    /// Whether this is a type of streams. A later format has a higher number.
    pub(super) fn is_stream(form: u8) -> bool {
        matches!(
            form,
            STREAM_LISTPACKS
                | STREAM_LISTPACKS_2
                | STREAM_LISTPACKS_3
                | STREAM_LISTPACKS_4
                | STREAM_LISTPACKS_5
        )
    }

    /// The type of a list node that is a single element.
    pub(super) const NODE_PLAIN: u64 = 1;
    /// The type of a list node that is a listpack.
    pub(super) const NODE_PACKED: u64 = 2;

    pub(super) const ENCODED_INT8: u8 = 0xc0;
    pub(super) const ENCODED_INT16: u8 = 0xc1;
    pub(super) const ENCODED_INT32: u8 = 0xc2;
    pub(super) const ENCODED_LZF: u8 = 0xc3;
}

/// The codes of entries that are not keys (rdb.h).
mod opcode {
    /// Only files of Valkey 9 and later have it.
    pub(super) const SLOT_IMPORT: u8 = 243;
    /// What the same code means in Redis.
    pub(super) const KEY_METADATA: u8 = 243;
    /// The number of keys in a slot. It is only a hint.
    pub(super) const SLOT_INFO: u8 = 244;
    pub(super) const LIBRARY: u8 = 245;
    pub(super) const OLD_FUNCTION: u8 = 246;
    pub(super) const MODULE: u8 = 247;
    pub(super) const IDLE: u8 = 248;
    pub(super) const FREQUENCY: u8 = 249;
    pub(super) const AUX: u8 = 250;
    pub(super) const RESIZE_DB: u8 = 251;
    pub(super) const EXPIRY_MS: u8 = 252;
    pub(super) const EXPIRY_SECONDS: u8 = 253;
    pub(super) const SELECT_DB: u8 = 254;
    pub(super) const END: u8 = 255;
}

/// The error of a payload that cannot be restored. RESTORE answers its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadPayload {
    /// The payload is too short, damaged, or of an unknown version.
    VersionOrChecksum,
    /// The payload does not contain a known value.
    Format,
}

impl fmt::Display for BadPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::VersionOrChecksum => "DUMP payload version or checksum are wrong",
            Self::Format => "Bad data format",
        })
    }
}

impl std::error::Error for BadPayload {}

/// Returns the payload of a value. `compress` is `rdbcompression`. The value is compressed only as
/// far as [`restore`] accepts it, so that every value can be moved.
pub fn dump<'a>(value: impl Into<ValueRef<'a>>, compress: bool, limits: &EncodingLimits) -> Vec<u8> {
    dump_in(Dialect::default(), value.into(), compress, limits, Vec::new())
}

/// Like [`dump`], with the form that a hash with expiring fields gets.
/// It uses the memory of `buffer`.
pub(crate) fn dump_in(
    dialect: Dialect,
    value: ValueRef<'_>,
    compress: bool,
    limits: &EncodingLimits,
    buffer: Vec<u8>,
) -> Vec<u8> {
    dump_folded(value, compress, limits, UNFOLDED_LEAST, dialect, buffer)
}

/// Returns the payload of a hash without the expiry of its fields, which every server reads.
pub(crate) fn dump_without_expiry(hash: &Hash, compress: bool, limits: &EncodingLimits) -> Vec<u8> {
    let mut output = write::Output::new(Vec::new(), compress, limits, Dialect::default());
    output.folded = UNFOLDED_LEAST;
    output.plain_hash(hash);
    sealed(output.bytes)
}

/// Returns whether a value is a hash with expiring fields.
pub(crate) fn has_expiring_fields(value: ValueRef<'_>) -> bool {
    Hash::of(value).is_some_and(|hash| hash.next_expiry().is_some())
}

/// Returns whether a value is a stream with idempotent producers.
pub(crate) fn has_producers(value: ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Stream(stream) if stream.producers().is_some())
}

/// Like [`dump`], with another size up to which values are compressed without restriction.
fn dump_folded(
    value: ValueRef<'_>,
    compress: bool,
    limits: &EncodingLimits,
    folded: usize,
    dialect: Dialect,
    mut bytes: Vec<u8>,
) -> Vec<u8> {
    bytes.clear();
    let later =
        has_producers(value).then_some(Dialect::Redis8).or(has_expiring_fields(value).then_some(dialect));
    let mut output =
        write::Output { folded, ..write::Output::new(bytes, compress, limits, later.unwrap_or(dialect)) };
    output.value(value);
    sealed_as(later.map_or(RDB_VERSION, Dialect::version), output.bytes)
}

/// Adds the version and the checksum to a payload.
fn sealed(payload: Vec<u8>) -> Vec<u8> {
    sealed_as(RDB_VERSION, payload)
}

fn sealed_as(version: u16, mut payload: Vec<u8>) -> Vec<u8> {
    payload.extend_from_slice(&version.to_le_bytes());
    let crc = crc64(0, &payload);
    payload.extend_from_slice(&crc.to_le_bytes());
    payload
}

/// Returns whether a payload has a version that Redis 7.0 does not read.
pub(crate) fn has_later_version(payload: &[u8]) -> bool {
    payload
        .last_chunk::<FOOTER>()
        .is_some_and(|footer| u16::from_le_bytes([footer[0], footer[1]]) > RDB_VERSION)
}

/// Returns a copy of a payload with the checksum that fits its other bytes.
pub fn with_right_checksum(payload: &[u8]) -> Vec<u8> {
    let body = &payload[..payload.len().saturating_sub(8)];
    [body, &crc64(0, body).to_le_bytes()].concat()
}

/// Returns the payload of FUNCTION DUMP for these libraries.
pub fn dump_libraries<'a>(texts: impl Iterator<Item = &'a [u8]>, compress: bool) -> Vec<u8> {
    let limits = EncodingLimits::default();
    let mut output = write::Output::new(Vec::new(), compress, &limits, Dialect::default());
    texts.for_each(|text| output.library(text));
    sealed(output.bytes)
}

/// Returns the texts of the libraries in a payload.
pub fn restore_libraries(payload: &[u8]) -> Result<Vec<Vec<u8>>, BadPayload> {
    let (limits, budget) = (EncodingLimits::default(), unfolded(payload.len()));
    read::Reader::new(verify(payload)?, &limits, budget).libraries().ok_or(BadPayload::Format)
}

/// Checks the checksum and the version of a payload. Returns the value in it, still encoded.
pub fn verify(payload: &[u8]) -> Result<&[u8], BadPayload> {
    open(payload).map(|(value, _)| value)
}

/// Like [`verify`], and also returns the version.
fn open(payload: &[u8]) -> Result<(&[u8], u16), BadPayload> {
    let Some((body, crc)) = payload.split_last_chunk::<8>() else {
        return Err(BadPayload::VersionOrChecksum);
    };
    let Some((value, version)) = body.split_last_chunk::<2>() else {
        return Err(BadPayload::VersionOrChecksum);
    };
    debug_assert_eq!(payload.len() - value.len(), FOOTER);
    let (version, crc) = (u16::from_le_bytes(*version), u64::from_le_bytes(*crc));
    // The atomic migration of Redis writes no checksums, and its target passes these payloads on.
    let is_unchecked = crc == 0 && (12..support::VALKEY_9).contains(&version);
    if !is_readable(version) || !is_unchecked && crc64(0, body) != crc {
        return Err(BadPayload::VersionOrChecksum);
    }
    Ok((value, version))
}

/// Names the type of a payload if Redis or Valkey has it and this server lacks it, for example
/// `an array (type 28)`.
pub(crate) fn lacking_type(payload: &[u8]) -> Option<String> {
    let (value, version) = open(payload).ok()?;
    let (&form, rest) = value.split_first()?;
    let name = support::lacking(form, version).filter(|name| *name != support::UNKNOWN)?;
    Some(support::describe(name, form, rest))
}

/// Returns the value of a payload. `limits` decides its encoding.
pub fn restore(payload: &[u8], limits: &EncodingLimits) -> Result<Value, BadPayload> {
    restore_within(payload, limits, usize::MAX)
}

/// Like [`restore`], for a value of at most `most` bytes. Compressed listpacks of the smallest
/// elements can grow to about 3,000 times their size. So a value never takes more than [`unfolded`]
/// allows for its payload, whatever `most` is.
pub fn restore_within(payload: &[u8], limits: &EncodingLimits, most: usize) -> Result<Value, BadPayload> {
    let (value, version) = open(payload)?;
    if value.first().is_some_and(|&form| support::lacking(form, version).is_some()) {
        return Err(BadPayload::Format);
    }
    let budget = unfolded(payload.len()).min(most);
    read::Reader::new(value, limits, budget).value().ok_or(BadPayload::Format)
}

/// Returns the largest size in bytes that a payload may have after decompression. This is 128 times
/// its size, which compressed text never exceeds, but at least 1 GiB. Redis has no such limit.
pub fn unfolded(payload: usize) -> usize {
    payload.saturating_mul(UNFOLDED).max(UNFOLDED_LEAST)
}

const UNFOLDED: usize = 128;
const UNFOLDED_LEAST: usize = 1 << 30;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::containers::listpack;
    use crate::data::{End, Group, Hash, List, Set, Stream, StreamId, Typed, Zset};
    use crate::resp::OwnedArgs;

    fn restore(payload: &[u8]) -> Result<Value, BadPayload> {
        super::restore(payload, &EncodingLimits::default())
    }

    fn dump(value: &Value, compress: bool) -> Vec<u8> {
        super::dump(value, compress, &EncodingLimits::default())
    }

    /// Returns a payload with its version and checksum.
    fn sealed(body: &[u8]) -> Vec<u8> {
        super::sealed(body.to_vec())
    }

    fn hex(text: &str) -> Vec<u8> {
        text.as_bytes()
            .chunks(2)
            .filter_map(|c| u8::from_str_radix(std::str::from_utf8(c).ok()?, 16).ok())
            .collect()
    }

    /// The payloads are the replies of redis-server 7.0.15 to DUMP.
    #[test]
    fn payloads_are_those_of_redis() {
        for (value, payload) in PAYLOADS {
            let value = Value::string(value.as_bytes());
            assert_eq!(restore(&hex(payload)), Ok(value.clone()));
            // Compressed text may differ, because this server can choose other references to
            // earlier text.
            if hex(payload)[1] != kind::ENCODED_LZF {
                assert_eq!(dump(&value, true), hex(payload));
            }
        }
    }

    const PAYLOADS: &[(&str, &str)] = &[
        ("", "00000a005d9b5c400f7fa2da"),
        ("a", "0001610a00bffeef9b8f367db4"),
        ("0", "00c0000a009840a778f8500308"),
        ("-1", "00c0ff0a000c937e2485089dc5"),
        ("127", "00c07f0a000db5eb315254c514"),
        ("128", "00c180000a00eb7ab3b510cf4b65"),
        ("-128", "00c0800a009966326d2f0c5bd9"),
        ("-129", "00c17fff0a001760822854808480"),
        ("32767", "00c1ff7f0a00495a37da17f4d52b"),
        ("32768", "00c2008000000a0045d82eedd5bda910"),
        ("-32769", "00c2ff7fffff0a00aee34c4d06c68536"),
        ("2147483647", "00c2ffffff7f0a002c74e59ee02eada1"),
        ("2147483648", "000a323134373438333634380a00e7b129a34c1d76ee"),
        ("-2147483648", "00c2000000800a00c74f873e33558187"),
        ("12345678901234567890", "001431323334353637383930313233343536373839300a00bd37243ee83df2b1"),
        ("01", "000230310a006cddc441144c7da4"),
        ("hello world", "000b68656c6c6f20776f726c640a000bfc49b9a6c7a034"),
        ("aaaaaaaaaaaaaaaaaaaa", "001461616161616161616161616161616161616161610a0083b46b5e1b11acf1"),
        ("aaaaaaaaaaaaaaaaaaaaa", "00c30615016161e00a000a00fd0cb36807413f68"),
        ("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", "00c3091e016161e011000161610a0045737cbb2b647bbb"),
        (
            "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
            "00c3094040016161e033000161610a00c3659612ce1cc46c",
        ),
        ("abcabcabcabcabcabcabcabcabc", "00c30b1b0361626361e00c020162630a0028b67f7fba109493"),
        (
            "the quick brown fox the quick brown fox jumps",
            "00c31f2d1474686520717569636b2062726f776e20666f782074e00a13046a756d70730a0083513eaf1f4db8d5",
        ),
        (
            "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
            "00c30c4190016161e0ff00e07b000161610a00a19144f5f59c255d",
        ),
        (
            "012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789",
            "00c315412c0a3031323334353637383930e0ff09e10e0d0138390a00f1e9827c1e55e49a",
        ),
    ];

    #[test]
    fn libraries_are_dumped_and_restored() {
        // The reply of redis-server 7.0.15 to FUNCTION DUMP.
        let payload = "f5404223216c7561206e616d653d610a72656469732e72656769737465725f66756e6374696f6e282766272c2066756e\
                       6374696f6e28292072657475726e203120656e64290a00e3d1b98319f4e384";
        let text = b"#!lua name=a\nredis.register_function('f', function() return 1 end)";
        assert_eq!(restore_libraries(&hex(payload)), Ok(vec![text.to_vec()]));
        assert_eq!(dump_libraries([&text[..]].into_iter(), false), hex(payload));
        let two = [&b"x".repeat(100)[..], b"y"];
        for compress in [false, true] {
            let restored = restore_libraries(&dump_libraries(two.into_iter(), compress));
            assert_eq!(restored, Ok(two.map(<[u8]>::to_vec).to_vec()));
        }
        assert_eq!(restore_libraries(&dump(&Value::string(b"a"), false)), Err(BadPayload::Format));
    }

    #[test]
    fn every_damaged_byte_and_every_cut_is_noticed() {
        let payload = dump(&Value::string(b"some value"), true);
        for i in 0..payload.len() {
            let mut damaged = payload.clone();
            damaged[i] ^= 0x10;
            assert!(restore(&damaged).is_err(), "byte {i}");
            assert_eq!(restore(&payload[..i]), Err(BadPayload::VersionOrChecksum), "cut at {i}");
        }
    }

    #[test]
    fn a_set_of_valkey_9_is_read() {
        // DUMP of a set with the members a, b and 12.
        let payload =
            b"\x14\x0f\x0f\x00\x00\x00\x03\x00\x81a\x02\x81b\x02\x0c\x01\xffP\x00u\x9c7\xd3\x1e3\xea{";
        let mut set = Set::default();
        for member in [&b"a"[..], b"b", b"12"] {
            assert!(set.add(member, &EncodingLimits::default()));
        }
        assert_eq!(restore(payload), Ok(set.into_value()));
    }

    fn add_entry(stream: &mut Stream, ms: u64, seq: u64, fields: &[&[u8]]) {
        let fields = OwnedArgs::new(fields);
        stream.entries.append(StreamId { ms, seq }, fields.args(), &EncodingLimits::default());
    }

    #[test]
    fn a_stream_of_redis_is_read_and_written() {
        // DUMP of redis-server 7.0.15.
        const PAYLOAD: &str = "130110000000000000000100000000000000014049490000001d00030101010101816602000102010001000107010401030100010101817802040100010101dfff020201816702816102816802c3e8020801020101010001dffd020401ff030201010101020401016701010101000000000000000100000000000000010068e5cf8b010000030201638ac3f799a2010000010000000000000001000000000000000101648ac3f799a2010000000a00154bcd3b94d6dc67";
        const SEEN: i64 = 1_797_879_481_226;
        let mut stream = Stream::default();
        add_entry(&mut stream, 1, 1, &[b"f", b"7"]);
        add_entry(&mut stream, 1, 2, &[b"f", b"x"]);
        add_entry(&mut stream, 2, 0, &[b"g", b"a", b"h", b"1000"]);
        add_entry(&mut stream, 2, 1, &[b"f", b"-3"]);
        stream.entries.delete(StreamId { ms: 1, seq: 2 });
        let delivered = StreamId { ms: 1, seq: 1 };
        stream.add_group(b"g", Group::new(delivered, Some(1)));
        let (_, group) = stream.group_mut(b"g").expect("the group");
        assert!(group.add_consumer(b"c", SEEN) && group.add_consumer(b"d", SEEN));
        group.assign(delivered, b"c", 1_700_000_000_000, 3);
        let value = stream.into_value();
        assert_eq!(dump(&value, false), hex(PAYLOAD));
        assert_eq!(restore(&hex(PAYLOAD)), Ok(value));
    }

    #[test]
    fn a_stream_of_redis_6_is_read() {
        // The payload is in Redis's test suite.
        const PAYLOAD: &str = "0f011000000000000000010000000000000000c3404a405716570000002300020104010101846461746105000103010020010381610204200a0001400a0062600a0002400a0063600a4022018164200a4039200a0065600a0005400a0066200a00ff02060002026731050004000000000000000100000000000000003ef783437a01000001000000000000000200000000000000003ef783437a01000001000000000000000400000000000000003ef783437a01000001000000000000000500000000000000003ef783437a0100000101036331313ef783437a01000004000000000000000100000000000000000000000000000002000000000000000000000000000000040000000000000000000000000000000500000000000000000267320000000009003d52ef6867521dfa";
        let value = restore(&hex(PAYLOAD)).expect("a stream");
        let stream = Stream::of((&value).into()).expect("a stream");
        let groups = stream.groups().map(|(name, group)| (name, group.entries_read, group.pending_len()));
        assert!(groups.eq([(&b"g1"[..], Some(1), 4), (&b"g2"[..], Some(0), 0)]));
        let entries = &stream.entries;
        let id = |ms| StreamId { ms, seq: 0 };
        assert_eq!((entries.len(), entries.added()), (2, 2));
        assert_eq!((entries.first_id(), entries.last_id(), entries.max_deleted()), (id(5), id(6), id(0)));
        assert_eq!(restore(&dump(&value, true)), Ok(value));
    }

    #[test]
    fn payloads_of_known_versions_are_read() {
        for version in [0, 1, 2, 9, 10, 11, 12, 14, 15, 79, 80, 81, u16::MAX] {
            let mut payload = vec![kind::STRING, 1, b'a'];
            payload.extend_from_slice(&version.to_le_bytes());
            let crc = crc64(0, &payload);
            payload.extend_from_slice(&crc.to_le_bytes());
            let is_known = (1..=14).contains(&version) || version == 80;
            assert_eq!(restore(&payload).is_ok(), is_known, "{version}");
        }
    }

    #[test]
    fn payloads_with_wrong_lengths_are_refused() {
        for body in [
            &[kind::STRING][..],
            &[kind::STRING, 5, b'a'],
            &[kind::STRING, 0x81, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
            &[kind::STRING, 0xc3, 1, 0x80, 0xff, 0xff, 0xff, 0xff, 0],
            &[kind::STRING, 0xc3, 0xc0, 1, 1],
            &[kind::STRING, 0xc4, 1],
            &[kind::STRING, 0x82, 1],
            &[kind::LIST_QUICKLIST_2, 1, 1, 0],
            &[99, 1, b'a'],
        ] {
            assert_eq!(restore(&sealed(body)), Err(BadPayload::Format), "{body:?}");
        }
    }

    /// Returns a compressed list with this number of nodes. Each has 4,000 equal elements.
    fn folded_list(nodes: u8) -> Vec<u8> {
        let mut writer = listpack::Writer::new();
        (0..4000).for_each(|_| writer.push(b"1"));
        let node = writer.finish();
        let packed = lzf::compress(&node).expect("it repeats");
        let len = |n: usize| [0x40 | (n >> 8) as u8, n as u8];
        let mut body = vec![kind::LIST_QUICKLIST_2, 0x40, nodes];
        for _ in 0..nodes {
            body.extend_from_slice(&[kind::NODE_PACKED as u8, kind::ENCODED_LZF]);
            body.extend_from_slice(&len(packed.len()));
            body.extend_from_slice(&len(node.len()));
            body.extend_from_slice(&packed);
        }
        sealed(&body)
    }

    #[test]
    #[ignore = "slow"]
    fn compressed_values_are_read_within_a_budget() {
        let payload = folded_list(200);
        assert!(payload.len() < 30_000, "{}", payload.len());
        let limits = EncodingLimits::default();
        let before = crate::memory::used();
        let value = restore(&payload).expect("800,000 elements");
        let held = crate::memory::used() - before;
        let counted = 800_000 * (read::LIST_ELEMENT + 1);
        assert!(held < counted, "{held} bytes of {}, counted as {counted}", payload.len());
        assert_eq!(restore_within(&payload, &limits, counted), Ok(value));
        let few = restore_within(&payload, &limits, counted - 1);
        assert_eq!(few, Err(BadPayload::Format));
        assert_eq!((unfolded(100), unfolded(1 << 30)), (1 << 30, 128 << 30));
        // A string that announces too large a size is not decompressed at all.
        let string = sealed(&[kind::STRING, kind::ENCODED_LZF, 3, 0x40, 0x50, 0, b'a', 0]);
        assert_eq!(restore_within(&string, &limits, 50), Err(BadPayload::Format));
    }

    #[test]
    #[ignore = "slow"]
    fn values_are_compressed_as_far_as_the_budget_allows() {
        let limits = EncodingLimits {
            hash_entries: 1000,
            set_ints: 1000,
            zset_entries: 1000,
            ..EncodingLimits::default()
        };
        let (mut hash, mut list) = (Hash::default(), List::default());
        let (mut set, mut zset) = (Set::default(), Zset::default());
        for i in 0..1000 {
            hash.set(i.to_string().as_bytes(), b"", &limits);
            set.add(i.to_string().as_bytes(), &limits);
            zset.insert(i.to_string().as_bytes(), 0.0, &limits);
        }
        (0..20_000).for_each(|i| list.push(End::Right, if i < 10_000 { &b"1"[..] } else { b"" }));
        let mut stream = Stream::default();
        (1..100).for_each(|seq| add_entry(&mut stream, 0, seq, &[b"f", &b"x".repeat(3000)]));
        let (hash, list, set) = (hash.into_value(), list.into_value(), set.into_value());
        for value in [hash, list, set, zset.into_value(), stream.into_value()] {
            let large = dump_folded((&value).into(), true, &limits, 0, Dialect::default(), Vec::new());
            let budget = UNFOLDED * large.len();
            assert_eq!(restore_within(&large, &limits, budget).as_ref(), Ok(&value), "{}", value.type_name());
            let small = super::dump(&value, true, &limits);
            assert!(small.len() <= large.len());
            assert_eq!(super::restore(&small, &limits), Ok(value));
        }
        // A value that is small enough is compressed without restriction.
        let mut list = List::default();
        (0..4000).for_each(|_| list.push(End::Right, &b"1"[..]));
        assert!(dump(&list.into_value(), true).len() < 200);
    }

    crate::seeded::quickcheck! {
        fn dumped_values_are_restored(bytes: Vec<u8>, times: u8, compress: bool) -> bool {
            let value = Value::string(&bytes.repeat(usize::from(times) % 20 + 1));
            restore(&dump(&value, compress)) == Ok(value)
        }

        #[ignore = "slow"]
        fn collections_are_restored(members: Vec<(Vec<u8>, i16, f32)>, many: bool, compress: bool) -> bool {
            let limits = EncodingLimits::default();
            let (mut hash, mut list) = (Hash::default(), List::default());
            let (mut set, mut ints, mut zset) = (Set::default(), Set::default(), Zset::default());
            let mut stream = Stream::default();
            stream.add_group(b"group", Group::new(StreamId { ms: 1, seq: 0 }, None));
            // Collections of more than 512 elements are not packed any more.
            for i in 0..if many { 600_usize.div_ceil(members.len().max(1)) as i32 } else { 5 } {
                for (bytes, n, score) in &members {
                    let member = [bytes, &i.to_string().into_bytes()[..]].concat();
                    let score = if score.is_nan() { 0.5 } else { f64::from(*score) + f64::from(i) };
                    hash.set(&member, &n.to_string().into_bytes(), &limits);
                    list.push(End::Left, member.as_slice());
                    set.add(&member, &limits);
                    ints.add(n.to_string().as_bytes(), &limits);
                    zset.insert(&member, score, &limits);
                    let id = stream.entries.last_id().successor().expect("an id");
                    add_entry(&mut stream, id.ms, id.seq, &[&member, bytes]);
                    let (_, group) = stream.group_mut(b"group").expect("the group");
                    group.see_consumer(bytes, i64::from(*n));
                    group.assign(id, bytes, i64::from(i), 1);
                }
            }
            let all = [
                hash.into_value(),
                list.into_value(),
                set.into_value(),
                ints.into_value(),
                zset.into_value(),
                stream.into_value(),
            ];
            members.is_empty() || all.iter().all(|value| {
                let there = restore(&dump(value, compress));
                there.as_ref().map(|there| there.encoding()) == Ok(value.encoding()) && there.as_ref() == Ok(value)
            })
        }

        /// A damaged value with a correct checksum is read as some value or refused, and has no
        /// other effect.
        fn damaged_values_are_read_or_refused(members: Vec<(String, i32)>, damage: Vec<(usize, u8)>) -> bool {
            let limits = EncodingLimits::default();
            let (mut hash, mut list, mut set, mut zset) =
                (Hash::default(), List::default(), Set::default(), Zset::default());
            let mut stream = Stream::default();
            stream.add_group(b"group", Group::default());
            for (name, n) in &members {
                hash.set(name.as_bytes(), n.to_string().as_bytes(), &limits);
                list.push(End::Left, name.as_bytes());
                set.add(n.to_string().as_bytes(), &limits);
                zset.insert(name.as_bytes(), f64::from(*n) / 8.0, &limits);
                let id = stream.entries.last_id().successor().expect("an id");
                add_entry(&mut stream, id.ms, id.seq, &[b"name", name.as_bytes()]);
                let (_, group) = stream.group_mut(b"group").expect("the group");
                group.see_consumer(name.as_bytes(), i64::from(*n));
                group.assign(id, name.as_bytes(), 1, 1);
            }
            let (hash, list, set) = (hash.into_value(), list.into_value(), set.into_value());
            [hash, list, set, zset.into_value(), stream.into_value()].iter().all(|value| {
                let mut payload = dump(value, false);
                payload.truncate(payload.len() - FOOTER);
                let len = payload.len();
                damage.iter().for_each(|(at, byte)| payload[at % len] = *byte);
                restore(&sealed(&payload)).map_or_else(|e| e == BadPayload::Format, |v| !v.encoding().is_empty())
            })
        }

        fn any_payload_is_read_or_refused(kind: u8, body: Vec<u8>, wrap: bool) -> bool {
            // A value inside a string with the correct length passes the first check.
            let len = [body.len() as u8 & 0x3f];
            let body = if wrap { [&len[..], &body].concat() } else { body };
            let payload = sealed(&[&[kind % 29][..], &body].concat());
            restore(&payload).map_or_else(|e| e == BadPayload::Format, |value| !value.encoding().is_empty())
        }
    }
}

//! Any bytes that RESTORE may get.

use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{BadPayload, RDB_VERSION, crc64, dump, restore, restore_within, unfolded, verify};

use super::blocks::block;
use super::held;

/// The most bytes of memory that one byte of a payload may take. Compressed listpacks with the
/// smallest elements come close to this.
const MOST_FOLDED: usize = 3_000;

/// Adds the right version and checksum to a value, which makes it a payload.
pub fn sealed(value: &[u8]) -> Vec<u8> {
    sealed_as(RDB_VERSION, value)
}

fn sealed_as(version: u16, value: &[u8]) -> Vec<u8> {
    let body = [value, &version.to_le_bytes()].concat();
    let crc = crc64(0, &body);
    [body, crc.to_le_bytes().to_vec()].concat()
}

/// Uses the bytes as a payload, and as the value in one, and checks that:
///
/// - A payload is refused with one of two errors, or restored.
/// - The memory of a restored value is limited by [`unfolded`], and by 3,000 times the size of the
///   payload.
/// - A restored value stays equal when it is dumped and restored again, compressed or not, and
///   keeps its encoding. With other limits of encodings it keeps its type.
///
/// It also uses them as a block of keys, and as the values of two keys in one (`blocks.rs`).
///
/// # Panics
/// If one of these does not hold.
pub fn payloads(data: &[u8]) {
    block(data);
    if let [kind, value @ ..] = data {
        block(
            &[&[*kind][..], b"\x01k", value, b"\xfc\x01\0\0\0\0\0\0\x01", &[*kind], b"\x04{k}2", value]
                .concat(),
        );
    }
    let usual = EncodingLimits::default();
    if verify(data).is_ok() {
        check(data, &usual);
    } else {
        assert_eq!(restore(data, &usual), Err(BadPayload::VersionOrChecksum));
    }
    // Only the version of Valkey 9 has type 22, its hash with expiring fields.
    let payload = if data.first() == Some(&22) { sealed_as(80, data) } else { sealed(data) };
    check(&payload, &usual);
    let tight = EncodingLimits {
        hash_entries: 2,
        hash_value: 8,
        set_ints: 2,
        zset_entries: 2,
        zset_value: 8,
        list_size: 3,
        ..usual
    };
    check(&payload, &tight);
}

fn check(payload: &[u8], packing: &EncodingLimits) {
    let (restored, more) = held(|| restore(payload, packing));
    assert!(more <= 2 * unfolded(payload.len()), "{more} bytes");
    assert!(more <= MOST_FOLDED * payload.len() + 4096, "{more} bytes for {}", payload.len());
    let Ok(value) = restored else {
        assert_eq!(restored, Err(BadPayload::Format));
        return;
    };
    for compress in [true, false] {
        let again = dump(&value, compress, packing);
        let there = restore(&again, packing).expect("its own payload");
        assert_eq!(there, value);
        assert_eq!(there.encoding(), value.encoding());
        let other = EncodingLimits { hash_entries: 1, set_ints: 1, zset_entries: 1, ..*packing };
        assert_eq!(restore(&again, &other).map(|v| v.type_name()), Ok(value.type_name()));
        let within = restore_within(&again, packing, again.len());
        assert!(within.is_err() || within == Ok(value.clone()));
    }
}

//! Claim: the optimised code finds the slot of a key as its definition does.

use slotproof_model::{SLOTS, Slot, crc16, key_slot};

/// Divides bit by bit.
fn bitwise(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, &b| bitwise_next(crc, b))
}

fn bitwise_next(crc: u16, byte: u8) -> u16 {
    let shift = |c: u16, _| if c & 0x8000 != 0 { (c << 1) ^ 0x1021 } else { c << 1 };
    (0..8).fold(crc ^ (u16::from(byte) << 8), shift)
}

/// Finds the slot by the definition, byte by byte.
fn slot_by_definition(key: &[u8]) -> Slot {
    let open = key.iter().position(|&b| b == b'{').map(|at| &key[at + 1..]);
    let tag = open.and_then(|after| after.split(|&b| b == b'}').next().filter(|tag| tag.len() < after.len()));
    Slot::new(bitwise(tag.filter(|tag| !tag.is_empty()).unwrap_or(key)) % SLOTS)
}

#[test]
#[ignore = "slow"]
fn crc16_of_all_messages_of_up_to_three_bytes() {
    assert_eq!(crc16(b""), 0);
    for a in 0..=255 {
        let crc = bitwise_next(0, a);
        assert_eq!(crc16(&[a]), crc);
        for b in 0..=255 {
            let crc = bitwise_next(crc, b);
            assert_eq!(crc16(&[a, b]), crc);
            for c in 0..=255 {
                assert_eq!(crc16(&[a, b, c]), bitwise_next(crc, c), "{a} {b} {c}");
            }
        }
    }
}

/// A CRC without an initial value is linear: the CRC of a message is the xor of those of its
/// bits. So this test covers all messages of up to 300 bytes, if `crc16` is linear too. It
/// consists of shifts and xors, and the next test tries it.
#[test]
#[ignore = "slow"]
fn crc16_of_each_bit_of_a_message() {
    for length in (1..=300).chain([383, 384, 385, 512]) {
        let mut message = vec![0; length];
        for bit in 0..8 * length {
            message[bit / 8] = 1 << (bit % 8);
            assert_eq!(crc16(&message), bitwise(&message), "bit {bit} of {length} bytes");
            message[bit / 8] = 0;
        }
    }
}

#[test]
#[ignore = "slow"]
fn slots_of_random_keys_of_each_length() {
    let mut random = 1u64;
    let mut key = Vec::new();
    for round in 0..400_000 {
        key.clear();
        for _ in 0..round % 90 {
            random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
            let byte = (random >> 56) as u8;
            // Any bytes, text without braces, and text with many.
            key.push(match round / 90 % 3 {
                0 => byte,
                1 => byte % b'{',
                _ => b"{}az\0|b\xff"[usize::from(byte % 8)],
            });
        }
        assert_eq!(crc16(&key), bitwise(&key), "{key:?}");
        assert_eq!(key_slot(&key), slot_by_definition(&key), "{key:?}");
    }
}

/// The length and the positions of the braces choose the path of the lookup. A position at the end stands
/// for a missing brace.
#[test]
fn slots_with_the_braces_at_each_position() {
    for length in (0..=42).chain([256]) {
        let positions = (0..=length).filter(|at| *at <= 42 || *at >= 246);
        for (open, close) in positions.clone().flat_map(|open| positions.clone().map(move |it| (open, it))) {
            // These bytes differ from a brace in one bit, or can carry into their neighbour.
            let mut key = Vec::from_iter(b"z|\xfb\xfd\0\xffy".iter().copied().cycle().take(length + 1));
            (key[open], key[close]) = (b'{', b'}');
            assert_eq!(key_slot(&key[..length]), slot_by_definition(&key[..length]), "{key:?}");
        }
    }
}

//! From a key to its slot: CRC16/XMODEM of the key, or of its hash tag (cluster.c `keyHashSlot`).
//!
//! The CRC is the remainder of a division of polynomials over GF(2) by `P = x^16 + x^12 + x^5 + 1`.
//! Redis divides a byte at a time, with a table. Here eight bytes are divided with a few shifts,
//! because powers of `P` have four terms as well: over GF(2), a square is the sum of the squared
//! terms. So `P^4 = x^64 + x^48 + x^20 + 1`, and a message may be divided by `P^4` first: the
//! remainder by `P` stays what it is.

use crate::types::slot::{SLOTS, Slot};

/// The slot of `key` in a cluster of 16384 slots.
#[inline]
pub fn key_slot(key: &[u8]) -> Slot {
    let crc = match untagged(key) {
        Some(message) => crc_of_word(message),
        None => crc16(hash_tag(key)),
    };
    Slot::new(crc % SLOTS)
}

/// The part of `key` that is hashed: between the first `{` and the next `}` when that is not empty,
/// else the whole key.
pub fn hash_tag(key: &[u8]) -> &[u8] {
    let rest = if key.len() > 16 { from_brace_on(key) } else { key };
    let Some(open) = find(rest, b'{') else { return key };
    let after = &rest[open + 1..];
    match find(after, b'}') {
        Some(len) if len > 0 => &after[..len],
        _ => key,
    }
}

/// A word in which each byte is 1.
const ONES: u64 = u64::MAX / 0xff;

/// Returns the first position of a byte. Looks at eight bytes at once.
fn find(bytes: &[u8], wanted: u8) -> Option<usize> {
    let (words, rest) = bytes.as_chunks();
    for (i, word) in words.iter().enumerate() {
        let differs = u64::from_le_bytes(*word) ^ (ONES * u64::from(wanted));
        // The lowest bit that is set here belongs to the first byte of `differs` that is zero.
        let equal = differs.wrapping_sub(ONES) & !differs & (ONES * 0x80);
        if equal != 0 {
            return Some(8 * i + equal.trailing_zeros() as usize / 8);
        }
    }
    rest.iter().position(|&b| b == wanted).map(|at| 8 * words.len() + at)
}

/// Skips words at the start of a long key that have no brace.
fn from_brace_on(key: &[u8]) -> &[u8] {
    let (words, _) = key.as_chunks();
    let without = words.iter().take_while(|word| !may_have_brace(u64::from_ne_bytes(**word))).count();
    &key[8 * without..]
}

/// CRC16/XMODEM: polynomial 0x1021, initial value 0, no reflection, no final xor.
pub fn crc16(bytes: &[u8]) -> u16 {
    match bytes.len() {
        0..4 => bytes.iter().fold(0, |crc, &b| (crc << 8) ^ BYTES[usize::from((crc >> 8) as u8 ^ b)]),
        4..256 => crc_of_word(shorten(bytes)),
        _ => crc_of_word(shorten_blocks(bytes)),
    }
}

/// The CRC of each byte.
static BYTES: [u16; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = crc_of_word(byte as u64);
        byte += 1;
    }
    table
};

/// Returns a key of 8 to 16 bytes as a message of one word with the same CRC, unless it may have a
/// hash tag. Most keys are such keys.
#[inline]
fn untagged(key: &[u8]) -> Option<u64> {
    if let Ok(word) = key.try_into() {
        let word = u64::from_be_bytes(word);
        return (!may_have_brace(word)).then_some(word);
    }
    if key.len() > 16 {
        return None;
    }
    // The first and the last eight bytes overlap, unless the key has 16.
    let (first, last) = (u64::from_be_bytes(*key.first_chunk()?), u64::from_be_bytes(*key.last_chunk()?));
    let plain = !may_have_brace(first) && !may_have_brace(last);
    plain.then(|| append(first >> (8 * (16 - key.len())), last))
}

/// Whether `word` may contain a `{`. It misses none, and also reports most of the greater bytes.
#[inline]
fn may_have_brace(word: u64) -> bool {
    // The sum sets the highest bit of each byte from 0x7b to 0xfa. Only greater bytes carry into
    // the next one.
    word.wrapping_add(ONES * (0x80 - b'{' as u64)) & (ONES * 0x80) != 0
}

/// Returns the remainder of a message by `P^4`.
fn shorten(bytes: &[u8]) -> u64 {
    let (head, words) = bytes.as_rchunks();
    words.iter().fold(number(head), |message, word| append(message, u64::from_be_bytes(*word)))
}

/// Returns up to seven bytes as a number.
fn number(bytes: &[u8]) -> u64 {
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        // Bytes in the middle are in both.
        let (first, last) = (u32::from_be_bytes(*first), u32::from_be_bytes(*last));
        return u64::from(first) << (8 * (bytes.len() - 4)) | u64::from(last);
    }
    bytes.iter().fold(0, |number, &b| number << 8 | u64::from(b))
}

/// Like [`shorten`], but for long messages. They are first divided by
/// `P^64 = x^1024 + x^768 + x^320 + 1`. All of its exponents are multiples of 64, so whole words
/// are added, and no word has to wait for the one before.
fn shorten_blocks(bytes: &[u8]) -> u64 {
    const BLOCK: usize = 16;
    let (head, blocks) = bytes.as_rchunks::<{ 8 * BLOCK }>();
    let mut words = [0; 2 * BLOCK];
    words[2 * BLOCK - 1] = shorten(head);
    for block in blocks {
        words.copy_within(BLOCK.., 0);
        for (word, bytes) in words[BLOCK..].iter_mut().zip(block.as_chunks().0) {
            *word = u64::from_be_bytes(*bytes);
        }
        for i in 0..BLOCK {
            let word = words[i];
            words[i + (1024 - 768) / 64] ^= word;
            words[i + (1024 - 320) / 64] ^= word;
            words[i + 1024 / 64] ^= word;
        }
    }
    words[BLOCK..].iter().fold(0, |message, word| append(message, *word))
}

/// Returns the remainder of `message * x^64 + word` by `P^4`.
///
/// The quotient is `message` divided by `1 + y` with `y = x^-16 + x^-44 + x^-64`. That is
/// `message * (1 + y) * (1 + y^2)`, because `y^4` has no term within a word.
#[inline]
const fn append(message: u64, word: u64) -> u64 {
    let q = message ^ (message >> 32);
    let q = q ^ (q >> 16) ^ (q >> 44);
    word ^ q ^ (q << 20) ^ (q << 48)
}

/// Returns the remainder of `message * x^16` by `P`, which is the CRC.
///
/// The quotient is `message` divided by `1 + y` with `y = x^-4 + x^-11 + x^-16`: see [`append`].
/// Here `y^16` is the first power without a term within a word.
#[inline]
const fn crc_of_word(message: u64) -> u16 {
    let q = message ^ (message >> 32);
    let q = q ^ (q >> 16) ^ (q >> 44);
    let q = q ^ (q >> 8) ^ (q >> 22) ^ (q >> 32);
    let q = q ^ (q >> 4) ^ (q >> 11) ^ (q >> 16);
    (q ^ (q << 5) ^ (q << 12)) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc16_has_the_check_value_of_xmodem() {
        assert_eq!(crc16(b"123456789"), 0x31c3);
        assert_eq!(key_slot(b"foo").index(), 12182);
    }

    #[test]
    fn hash_tags_are_those_of_the_specification() {
        assert_eq!(hash_tag(b"{user1000}.following"), b"user1000");
        assert_eq!(hash_tag(b"foo{}{bar}"), b"foo{}{bar}");
        assert_eq!(hash_tag(b"foo{{bar}}zap"), b"{bar");
        assert_eq!(hash_tag(b"foo{bar}{zap}"), b"bar");
        assert_eq!(hash_tag(b"foo{bar"), b"foo{bar");
    }
}

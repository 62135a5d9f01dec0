//! From a key to its slot: CRC16/XMODEM of the key, or of its hash tag (cluster.c `keyHashSlot`).
//!
//! The CRC is the remainder of a division of polynomials over GF(2) by `P = x^16 + x^12 + x^5 + 1`.
//! Redis divides a byte at a time, with a table. Here eight bytes are divided with a few shifts,
//! because powers of `P` have four terms as well: over GF(2), a square is the sum of the squared
//! terms. So `P^4 = x^64 + x^48 + x^20 + 1`, and a message may be divided by `P^4` first: the
//! remainder by `P` stays what it is.
//!
//! A few bytes are faster with a table for each, because these lookups do not wait for each other. The
//! words in which braces are searched are also those that are divided, so most keys are read once.
//! They are little-endian until they are divided. Zeros in front of a message do not change its CRC.

use crate::types::slot::{SLOTS, Slot};

/// The slot of `key` in a cluster of 16384 slots.
#[inline]
pub fn key_slot(key: &[u8]) -> Slot {
    Slot::new(crc_of_key(key) % SLOTS)
}

#[inline(always)]
fn crc_of_key(key: &[u8]) -> u16 {
    let after = match (key, key.first_chunk(), key.last_chunk()) {
        ([b'{', after @ ..], ..) => after,
        (_, Some(first), Some(last)) => {
            let (first, last) = (u64::from_le_bytes(*first), u64::from_le_bytes(*last));
            match find_in_word(first, b'{') {
                Some(open) => &key[open + 1..],
                None if key.len() == 8 => return crc_of_one(first),
                None if key.len() > 16 || matches(last, b'{') != 0 => return crc_of_long_key(key, first),
                None => return crc_of_two(prefix(first, key.len() - 8), last),
            }
        }
        _ => match key.iter().position(|&b| b == b'{') {
            Some(open) => &key[open + 1..],
            None => return crc_of_bytes(key),
        },
    };
    crc_of_tag(key, after)
}

/// Handles a key of more than eight bytes whose `first` word has no brace.
fn crc_of_long_key(key: &[u8], first: u64) -> u16 {
    if key.len() >= IN_BLOCKS {
        return crc16(hash_tag(key));
    }
    let (head, mut words) = key.as_rchunks();
    let mut message = prefix(first, head.len()).swap_bytes();
    while let [word, later @ ..] = words {
        if let Some(open) = find_in_word(u64::from_le_bytes(*word), b'{') {
            return crc_of_tag(key, &words.as_flattened()[open + 1..]);
        }
        (message, words) = (append(message, u64::from_be_bytes(*word)), later);
    }
    crc_of_word(message)
}

/// Handles a key with these bytes `after` its first `{`.
#[inline(always)]
fn crc_of_tag(key: &[u8], after: &[u8]) -> u16 {
    let first = match (after, after.first_chunk(), key.last_chunk()) {
        ([] | [_] | [b'}', ..], ..) => return crc16(key),
        (&[a, b'}', ..], ..) => return crc_of_bytes(&[a]),
        (&[a, b, b'}', ..], ..) => return crc_of_bytes(&[a, b]),
        (&[a, b, c, b'}', ..], ..) => return crc_of_bytes(&[a, b, c]),
        (_, Some(first), _) => u64::from_le_bytes(*first),
        (_, None, Some(last)) => u64::from_le_bytes(*last) >> (64 - 8 * after.len()),
        (_, None, None) => return crc_of_bytes(tag_in(key, after)),
    };
    if let Some(len) = find_in_word(first, b'}') {
        return crc_of_one(prefix(first, len));
    }
    // The second word overlaps the first one if the key ends before it.
    let near = &after[..after.len().min(16)];
    if let Some(second) = near.last_chunk()
        && let Some(close) = find_in_word(u64::from_le_bytes(*second), b'}')
        && let Some((head, last)) = near[..near.len() - 8 + close].split_last_chunk()
    {
        return crc_of_two(prefix(first, head.len()), u64::from_le_bytes(*last));
    }
    crc16(tag_in(key, after))
}

/// The part of `key` that is hashed: between the first `{` and the next `}` when that is not empty,
/// else the whole key.
pub fn hash_tag(key: &[u8]) -> &[u8] {
    find(key, b'{').map_or(key, |open| tag_in(key, &key[open + 1..]))
}

fn tag_in<'k>(key: &'k [u8], after: &'k [u8]) -> &'k [u8] {
    find(after, b'}').filter(|len| *len > 0).map_or(key, |len| &after[..len])
}

/// Returns the first position of a byte.
#[inline]
fn find(bytes: &[u8], wanted: u8) -> Option<usize> {
    let Some(last) = bytes.last_chunk() else { return bytes.iter().position(|&b| b == wanted) };
    // The compiler compares such a block with vector instructions.
    let lacks = |block: &&[u8; 32]| !block.iter().fold(false, |has, &b| has | (b == wanted));
    let skipped = 32 * bytes.as_chunks().0.iter().take_while(lacks).count();
    let find_at = |at: usize, word: &[u8; 8]| Some(at + find_in_word(u64::from_le_bytes(*word), wanted)?);
    let mut words = bytes[skipped..].as_chunks().0.iter().enumerate();
    words.find_map(|(n, word)| find_at(skipped + 8 * n, word)).or_else(|| find_at(bytes.len() - 8, last))
}

#[inline]
fn find_in_word(word: u64, wanted: u8) -> Option<usize> {
    let found = matches(word, wanted);
    (found != 0).then_some(found.trailing_zeros() as usize / 8)
}

/// Returns a word whose lowest set bit is in the first byte with this value, or 0 if there is none.
#[inline]
fn matches(word: u64, wanted: u8) -> u64 {
    const ONES: u64 = u64::MAX / 0xff;
    let differs = word ^ (ONES * u64::from(wanted));
    differs.wrapping_sub(ONES) & !differs & (ONES * 0x80)
}

/// Returns the first `len` bytes of a word, with zeros in front of them.
#[inline]
fn prefix(word: u64, len: usize) -> u64 {
    word.unbounded_shl(64u32.wrapping_sub((len as u32).wrapping_mul(8)))
}

/// A message of this length or more is divided in blocks.
const IN_BLOCKS: usize = 256;

/// CRC16/XMODEM: polynomial 0x1021, initial value 0, no reflection, no final xor.
pub fn crc16(bytes: &[u8]) -> u16 {
    match bytes.len() {
        0..4 => crc_of_bytes(bytes),
        4..IN_BLOCKS => crc_of_word(shorten(bytes)),
        _ => crc_of_word(shorten_blocks(bytes)),
    }
}

/// `TABLES[n][b]` is the CRC of the byte `b` and `n` zeros behind it.
static TABLES: [[u16; 256]; 8] = {
    let (mut tables, mut at) = ([[0; 256]; 8], 0);
    while at < 8 * 256 {
        tables[at / 256][at % 256] = crc_of_word(((at % 256) as u64) << (8 * (at / 256)));
        at += 1;
    }
    tables
};

/// Returns the CRC of up to eight bytes.
#[inline]
fn crc_of_bytes(bytes: &[u8]) -> u16 {
    bytes.iter().rev().zip(&TABLES).fold(0, |crc, (&b, table)| crc ^ table[usize::from(b)])
}

#[inline]
fn crc_of_one(word: u64) -> u16 {
    crc_of_word(word.swap_bytes())
}

#[inline]
fn crc_of_two(first: u64, second: u64) -> u16 {
    crc_of_word(append(first.swap_bytes(), second.swap_bytes()))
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

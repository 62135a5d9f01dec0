//! DEBUG DIGEST and DEBUG DIGEST-VALUE. Equal data has equal digests on this server and on Redis
//! (debug.c `computeDatasetDigest`).

use super::wrong_subcommand;
use crate::data::{StreamId, ValueRef};
use crate::engine::Call;
use crate::resp::double_text;

/// A combination of SHA-1 hashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Digest([u8; 20]);

impl Digest {
    /// Adds bytes whose order among others does not matter.
    fn add(&mut self, bytes: &[u8]) {
        self.0.iter_mut().zip(sha1(bytes)).for_each(|(sum, more)| *sum ^= more);
    }

    /// Adds bytes whose order matters.
    fn mix(&mut self, bytes: &[u8]) {
        self.add(bytes);
        self.0 = sha1(&self.0);
    }

    /// Adds a value, and the fact whether its key and each of its fields expire.
    fn value(&mut self, value: ValueRef<'_>, expires: bool) {
        let of = |parts: &[&[u8]]| {
            let mut digest = Self::default();
            parts.iter().for_each(|part| digest.mix(part));
            digest.0
        };
        // Redis identifies types by numbers.
        let kind = |number: u32| number.to_be_bytes();
        match value {
            ValueRef::Str(text) => {
                self.mix(&kind(0));
                self.mix(&text.bytes());
            }
            ValueRef::List(list) => {
                self.mix(&kind(1));
                list.elements().for_each(|element| self.mix(&element));
            }
            ValueRef::Set(set) => {
                self.mix(&kind(2));
                set.iter().for_each(|member| self.add(&member));
            }
            ValueRef::Zset(zset) => {
                self.mix(&kind(3));
                zset.members()
                    .for_each(|(member, score)| self.add(&of(&[&member, double_text(score).as_bytes()])));
            }
            ValueRef::Hash(hash) => {
                self.mix(&kind(4));
                for (field, value, expiry) in hash.iter_with_expiry() {
                    let mut one = Self(of(&[&field, &value]));
                    if expiry.is_some() {
                        one.add(b"!!hexpire!!");
                    }
                    self.add(&one.0);
                }
            }
            ValueRef::Stream(stream) => {
                self.mix(&kind(6));
                for entry in stream.entries.range(StreamId::MIN, StreamId::MAX) {
                    self.mix(format!("{}.{}", entry.id.ms, entry.id.seq).as_bytes());
                    for (field, value) in entry.fields() {
                        self.mix(&field.bytes());
                        self.mix(&value.bytes());
                    }
                }
            }
        }
        if expires {
            self.add(b"!!expire!!");
        }
    }

    fn hex(self) -> String {
        self.0.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Answers the digest of all databases.
pub(super) fn all(call: &mut Call<'_>) {
    let mut sum = Digest::default();
    for (number, db) in call.data.dbs.iter().enumerate().filter(|(_, db)| db.visible_len() > 0) {
        sum.mix(&(number as u32).to_be_bytes());
        for (key, value, expiry) in db.iter() {
            let mut one = Digest::default();
            one.mix(key);
            one.value(value, expiry.is_some());
            sum.add(&one.0);
        }
    }
    call.reply.status(&sum.hex());
}

/// Answers the digest of each value.
pub(super) fn values(call: &mut Call<'_>) {
    let (args, now) = (call.args, call.data.now_ms);
    if args.len() < 2 {
        return call.reply.error(wrong_subcommand(args));
    }
    call.reply.array(args.len() - 2);
    for key in args.from(2).iter() {
        let mut one = Digest::default();
        let db = call.data.db();
        if db.exists(key, now)
            && let Some((value, expiry)) = db.get_even_expired(key)
        {
            one.value(value, expiry.is_some());
        }
        call.reply.status(&one.hex());
    }
}

/// Computes a SHA-1 hash (FIPS 180-4). It is not used for security here.
fn sha1(bytes: &[u8]) -> [u8; 20] {
    let mut state = [0x6745_2301u32, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476, 0xc3d2_e1f0];
    let whole = bytes.len() / 64 * 64;
    let mut end = bytes[whole..].to_vec();
    end.push(0x80);
    end.resize(if end.len() > 56 { 128 } else { 64 }, 0);
    let length = end.len() - 8;
    end[length..].copy_from_slice(&(bytes.len() as u64 * 8).to_be_bytes());
    for block in bytes[..whole].as_chunks::<64>().0.iter().chain(end.as_chunks().0) {
        let mut words = [0u32; 80];
        for (word, four) in words.iter_mut().zip(block.as_chunks::<4>().0) {
            *word = four.iter().fold(0, |word, &byte| word << 8 | u32::from(byte));
        }
        for i in 16..80 {
            words[i] = (words[i - 3] ^ words[i - 8] ^ words[i - 14] ^ words[i - 16]).rotate_left(1);
        }
        let [mut a, mut b, mut c, mut d, mut e] = state;
        for (i, word) in words.into_iter().enumerate() {
            let (f, k) = match i {
                0..20 => (b & c | !b & d, 0x5a82_7999),
                20..40 => (b ^ c ^ d, 0x6ed9_eba1),
                40..60 => (b & c | b & d | c & d, 0x8f1b_bcdc),
                _ => (b ^ c ^ d, 0xca62_c1d6u32),
            };
            let next = a.rotate_left(5).wrapping_add(f).wrapping_add(e).wrapping_add(k).wrapping_add(word);
            (e, d, c, b, a) = (d, c, b.rotate_left(30), a, next);
        }
        state.iter_mut().zip([a, b, c, d, e]).for_each(|(word, more)| *word = word.wrapping_add(more));
    }
    let mut result = [0; 20];
    result
        .as_chunks_mut::<4>()
        .0
        .iter_mut()
        .zip(state)
        .for_each(|(four, word)| four.copy_from_slice(&word.to_be_bytes()));
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sha1_of_known_texts() {
        let hex = |text: &[u8]| Digest(sha1(text)).hex();
        assert_eq!(hex(b""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
        assert_eq!(hex(b"abc"), "a9993e364706816aba3e25717850c26c9cd0d89d");
        assert_eq!(hex(&[b'a'; 1_000_000]), "34aa973cd4c4daa4f61eeb2bdbad27316534016f");
        let two_blocks = b"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        assert_eq!(hex(two_blocks), "84983e441c3bd26ebaae4aa1f95129e5e54670f1");
    }
}

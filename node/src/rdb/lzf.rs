//! LZF, the compression of strings in RDB files. It consists of literals and references to the last
//! 8 KiB.
//!
//! A control byte below 32 is followed by that number of literals plus one. In any other control
//! byte, the upper three bits are the length of a reference minus two. If they are 7, the next byte
//! is added to the length. The lower five bits and one more byte are the distance minus one.

const MAX_HASH_BITS: u32 = 14;
/// The step of the search grows by one after each 2^n bytes without a match.
const SKIP_BITS: u32 = 6;
const MAX_LITERALS: usize = 32;
const MAX_DISTANCE: usize = 1 << 13;
const MAX_MATCH: usize = 264;

/// Compresses `input`. Like Redis, returns `None` if this does not save at least four bytes.
pub(super) fn compress(input: &[u8]) -> Option<Vec<u8>> {
    let mut packer = Packer::default();
    packer.compress(input).is_some().then_some(packer.out)
}

/// The memory for compressing one string after the other.
#[derive(Default)]
pub(super) struct Packer {
    /// For each hash of three bytes, the low bits of the last position that had it.
    table: Vec<u16>,
    out: Vec<u8>,
}

impl Packer {
    /// Does what [`compress`] does.
    pub(super) fn compress(&mut self, input: &[u8]) -> Option<&[u8]> {
        let limit = input.len().checked_sub(4)?;
        // A short string needs only a small table, which is cleared quickly.
        let bits = (input.len().ilog2() + 2).clamp(6, MAX_HASH_BITS);
        let Self { table, out } = self;
        table.clear();
        table.resize(1 << bits, 0);
        out.clear();
        let three = |at: usize| Some(u32::from_le_bytes(*input.get(at..)?.first_chunk()?) & 0xff_ffff);
        let hash = |three: u32| (three.wrapping_mul(0x9e37_79b1) >> (32 - bits)) as usize;
        let (mut at, mut literals) = (1, 0);
        while let Some(next) = three(at) {
            let seen = std::mem::replace(&mut table[hash(next)], at as u16);
            let distance = usize::from((at as u16).wrapping_sub(seen));
            let from = at.wrapping_sub(distance);
            if three(from) != Some(next) || !(1..=MAX_DISTANCE).contains(&distance) {
                // The longer nothing has matched, the more positions are skipped.
                at += 1 + ((at - literals) >> SKIP_BITS);
                continue;
            }
            let rest = input[from + 3..].iter().zip(&input[at + 3..]).take(MAX_MATCH - 3);
            let len = 3 + rest.take_while(|(a, b)| a == b).count();
            flush(out, &input[literals..at]);
            let (distance, code) = (distance - 1, len - 2);
            if code < 7 {
                out.extend_from_slice(&[(code << 5 | distance >> 8) as u8, distance as u8]);
            } else {
                out.extend_from_slice(&[(7 << 5 | distance >> 8) as u8, (code - 7) as u8, distance as u8]);
            }
            at += len;
            literals = at;
            // The last two positions of a match are enough to find later matches.
            for (last, three) in (at - 2..at).filter_map(|last| Some((last, three(last)?))) {
                table[hash(three)] = last as u16;
            }
        }
        if out.len() + input.len() - literals > limit {
            return None;
        }
        flush(out, &input[literals..]);
        (out.len() <= limit).then_some(out)
    }
}

/// Decompresses `input` to `len` bytes. Returns `None` if the result has any other length, or if
/// `input` is malformed.
pub(super) fn decompress(input: &[u8], len: usize) -> Option<Vec<u8>> {
    // A byte of input becomes at most 264 / 3 bytes. So a wrong length does not reserve much
    // memory.
    if len / 88 > input.len() {
        return None;
    }
    let mut out = Vec::with_capacity(len);
    decompress_part(input, true, len, &mut out)?;
    (out.len() == len).then_some(out)
}

/// Decompresses a part of a text that has `len` bytes in the end, and appends it to `out`, which
/// holds the earlier parts. Returns the rest of `input`, which belongs to the next part. Only the
/// last part has no rest. Returns `None` if `input` is malformed.
pub(super) fn decompress_part<'a>(
    mut input: &'a [u8],
    is_last: bool,
    len: usize,
    out: &mut Vec<u8>,
) -> Option<&'a [u8]> {
    // A control byte and what belongs to it take at most one byte more than this.
    let kept = if is_last { 0 } else { MAX_LITERALS };
    while input.len() > kept
        && let [control, rest @ ..] = input
    {
        if usize::from(*control) < MAX_LITERALS {
            let (literals, rest) = rest.split_at_checked(usize::from(*control) + 1)?;
            out.extend_from_slice(literals);
            input = rest;
        } else {
            let (code, rest) = match (control >> 5, rest) {
                (7, [more, rest @ ..]) => (7 + usize::from(*more), rest),
                (code, rest) => (usize::from(code), rest),
            };
            let (low, rest) = rest.split_first()?;
            let distance = usize::from(control & 0x1f) << 8 | usize::from(*low);
            let from = out.len().checked_sub(distance + 1)?;
            if out.len() + code + 2 > len {
                return None;
            }
            // A reference may reach into its own result. Then each copy doubles what there is to copy.
            let end = out.len() + code + 2;
            while out.len() < end {
                out.extend_from_within(from..out.len().min(from + end - out.len()));
            }
            input = rest;
        }
        if out.len() > len {
            return None;
        }
    }
    Some(input)
}

fn flush(out: &mut Vec<u8>, literals: &[u8]) {
    for run in literals.chunks(MAX_LITERALS) {
        out.push(run.len() as u8 - 1);
        out.extend_from_slice(run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_runs_and_far_references_are_read_back() {
        for input in [
            vec![b'a'; 100_000],
            (0..50_000u32).flat_map(|i| (i % 777).to_le_bytes()).collect::<Vec<u8>>(),
            b"abc".repeat(4000),
        ] {
            let packed = compress(&input).expect("it repeats");
            assert!(packed.len() < input.len() / 2);
            assert_eq!(decompress(&packed, input.len()), Some(input));
        }
    }

    crate::seeded::quickcheck! {
        fn compressed_text_is_read_back(bytes: Vec<u8>, times: u8) -> bool {
            let input: Vec<u8> = bytes.repeat(usize::from(times) % 9 + 1).iter().map(|b| b % 5).collect();
            compress(&input).is_none_or(|packed| decompress(&packed, input.len()) == Some(input))
        }

        fn parts_are_read_like_the_whole(bytes: Vec<u8>, times: u8, part: u8) -> bool {
            let input: Vec<u8> = bytes.repeat(usize::from(times) % 9 + 1).iter().map(|b| b % 5).collect();
            let Some(packed) = compress(&input) else { return true };
            let (mut rest, mut out) = (&packed[..], Vec::new());
            while !rest.is_empty() {
                let end = rest.len().min(usize::from(part) + MAX_LITERALS + 1);
                let left = decompress_part(&rest[..end], end == rest.len(), input.len(), &mut out);
                rest = &rest[end - left.expect("a good part").len()..];
            }
            out == input
        }

        fn any_input_is_read_or_refused(bytes: Vec<u8>, len: usize) -> bool {
            decompress(&bytes, len % 100_000).is_none_or(|out| out.len() == len % 100_000)
        }
    }
}

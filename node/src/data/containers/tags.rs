//! Finds a byte in a short array. On x86-64 no branch depends on its position.

#![allow(unsafe_code)]

/// The number of bytes that are compared at once.
#[cfg(target_arch = "x86_64")]
const GROUP: usize = 16;

/// Returns the positions below `len` at which `tags` has this byte, in rising order.
#[cfg(target_arch = "x86_64")]
#[inline]
pub(super) fn positions<const N: usize>(tags: &[u8; N], len: usize, tag: u8) -> impl Iterator<Item = usize> {
    const { assert!(GROUP <= N && N < 128) };
    let mut found = 0u128;
    for group in 0..N.div_ceil(GROUP) {
        // The last group may overlap the one before it.
        let start = (group * GROUP).min(N - GROUP);
        found |= u128::from(tags[start..].first_chunk().map_or(0, |group| matches(group, tag))) << start;
    }
    found &= (1 << len.min(N)) - 1;
    std::iter::from_fn(move || {
        let position = found.trailing_zeros() as usize;
        found &= found.checked_sub(1)?;
        Some(position)
    })
}

#[cfg(not(target_arch = "x86_64"))]
pub(super) fn positions<const N: usize>(tags: &[u8; N], len: usize, tag: u8) -> impl Iterator<Item = usize> {
    memchr::memchr_iter(tag, &tags[..len])
}

/// Returns one bit for each byte, which is set if the byte equals `tag`.
#[cfg(target_arch = "x86_64")]
#[inline]
fn matches(group: &[u8; GROUP], tag: u8) -> u16 {
    use std::arch::x86_64::{_mm_cmpeq_epi8, _mm_loadu_si128, _mm_movemask_epi8, _mm_set1_epi8};
    // SAFETY: every such processor has SSE2. The load reads the 16 bytes of `group`, with any alignment.
    unsafe {
        _mm_movemask_epi8(_mm_cmpeq_epi8(_mm_loadu_si128(group.as_ptr().cast()), _mm_set1_epi8(tag as i8)))
            as u16
    }
}

#[cfg(test)]
mod tests {
    crate::seeded::quickcheck! {
        fn all_positions_are_found(bytes: Vec<u8>, tag: u8) -> bool {
            let tags: [u8; 88] = std::array::from_fn(|i| bytes.get(i).map_or(0, |byte| byte & 0x81));
            let tag = tag & 0x81;
            (0..=88).all(|len| super::positions(&tags, len, tag).eq((0..len).filter(|i| tags[*i] == tag)))
        }
    }
}

//! CRC64 as Redis computes it (crc64.c): Jones polynomial, reflected, initial value 0, no final
//! xor.

const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

/// `TABLES[k][b]` is the CRC of byte `b` followed by `k` zero bytes.
static TABLES: [[u64; 256]; 8] = tables();

const fn tables() -> [[u64; 256]; 8] {
    let mut t = [[0u64; 256]; 8];
    let mut b = 0;
    while b < 256 {
        let mut crc = b as u64;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            bit += 1;
        }
        t[0][b] = crc;
        b += 1;
    }
    let mut k = 1;
    while k < 8 {
        let mut b = 0;
        while b < 256 {
            let prev = t[k - 1][b];
            t[k][b] = (prev >> 8) ^ t[0][(prev & 0xff) as usize];
            b += 1;
        }
        k += 1;
    }
    t
}

/// Returns the checksum of `bytes`, after earlier bytes with the checksum `crc` (0 if there are
/// none).
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if let ([first, others @ ..], rest) = bytes.as_chunks::<16>()
        && others.len() >= 3
        && is_x86_feature_detected!("pclmulqdq")
    {
        // SAFETY: the processor has the instruction.
        #[allow(unsafe_code)]
        let folded = unsafe { fold(u128::from_le_bytes(*first) ^ u128::from(crc), others) };
        return by_tables(by_tables(0, &folded.to_le_bytes()), rest);
    }
    by_tables(crc, bytes)
}

/// Returns 16 bytes that have the checksum of `first` and `others` together. Each step multiplies the two halves
/// of the sum by the powers of x that stand for a shift of 128 bits.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "pclmulqdq")]
fn fold(first: u128, others: &[[u8; 16]]) -> u128 {
    use std::arch::x86_64::{
        _mm_clmulepi64_si128, _mm_cvtsi128_si64, _mm_set_epi64x, _mm_srli_si128, _mm_xor_si128,
    };

    /// Returns the remainder of x^n. The product of two reflected numbers has one more factor x.
    const fn power(mut n: u32) -> i64 {
        let mut rest = 1 << 63;
        while n > 0 {
            (rest, n) = ((rest >> 1) ^ ((rest & 1) * POLYNOMIAL), n - 1);
        }
        rest as i64
    }
    let vector = |n: u128| _mm_set_epi64x((n >> 64) as i64, n as i64);
    let (powers, mut sum) = (_mm_set_epi64x(const { power(127) }, const { power(191) }), vector(first));
    for next in others {
        let shifted =
            _mm_xor_si128(_mm_clmulepi64_si128::<0>(sum, powers), _mm_clmulepi64_si128::<0x11>(sum, powers));
        sum = _mm_xor_si128(shifted, vector(u128::from_le_bytes(*next)));
    }
    let [low, high] = [sum, _mm_srli_si128::<8>(sum)].map(|half| u128::from(_mm_cvtsi128_si64(half) as u64));
    high << 64 | low
}

fn by_tables(mut crc: u64, bytes: &[u8]) -> u64 {
    let (chunks, rest) = bytes.as_chunks::<8>();
    for chunk in chunks {
        crc ^= u64::from_le_bytes(*chunk);
        let b = crc.to_le_bytes();
        crc = 0;
        let mut k = 0;
        while k < 8 {
            crc ^= TABLES[7 - k][b[k] as usize];
            k += 1;
        }
    }
    for &b in rest {
        crc = (crc >> 8) ^ TABLES[0][(crc as u8 ^ b) as usize];
    }
    crc
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc64_has_the_known_check_value() {
        assert_eq!(crc64(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }

    crate::seeded::quickcheck! {
        fn crc64_of_pieces_equals_crc64_byte_by_byte(a: Vec<u8>, b: Vec<u8>) -> bool {
            let b = b.repeat(1 + a.len() % 5);
            let bytewise = a.iter().chain(&b).fold(0, |crc, &b| {
                (crc >> 8) ^ TABLES[0][(crc as u8 ^ b) as usize]
            });
            crc64(crc64(0, &a), &b) == bytewise
        }
    }
}

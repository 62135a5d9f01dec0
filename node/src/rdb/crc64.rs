//! CRC64 as Redis computes it (crc64.c): Jones polynomial, reflected, initial value 0, no final
//! xor.

use crc_fast::{CrcAlgorithm, Digest};

/// Returns the checksum of `bytes`, after earlier bytes with the checksum `crc` (0 if there are
/// none).
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc64Redis, crc);
    digest.update(bytes);
    digest.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

    #[test]
    fn crc64_has_the_known_check_value() {
        assert_eq!(crc64(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }

    crate::seeded::quickcheck! {
        fn crc64_of_pieces_equals_crc64_bit_by_bit(a: Vec<u8>, b: Vec<u8>) -> bool {
            let b = b.repeat(1 + a.len() % 5);
            let bitwise = a.iter().chain(&b).fold(0, |crc, &b| {
                (0..8).fold(crc ^ u64::from(b), |crc, _| (crc >> 1) ^ ((crc & 1) * POLYNOMIAL))
            });
            crc64(crc64(0, &a), &b) == bitwise
        }
    }
}

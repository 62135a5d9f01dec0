//! The string that holds a HyperLogLog. It has the bytes that Redis gives it.
//!
//! Each element belongs to one of 16,384 registers. The register keeps the largest of the values
//! that its elements give to it (see `estimate.rs`).
//!
//! The string begins with a head of 16 bytes: `HYLL`, the form, three zeros and the last estimate.
//! The top bit of the estimate says that registers have changed since then. The registers follow in
//! one of two forms:
//!
//! - **Dense**: a register takes 6 bits, from the lowest bit of a byte on.
//! - **Sparse**: runs of equal registers (see `sparse.rs`). Most registers of a small set are zero.

use super::estimate::{Counts, count, estimate, place};
use super::sparse::{self, Place, Raised, runs};

/// The number of registers.
pub(super) const REGISTERS: usize = 1 << 14;
/// The size of the head in bytes.
pub(super) const HEAD: usize = 16;
const DENSE_SIZE: usize = HEAD + REGISTERS / 4 * 3;

/// The place of the form in the head, and the two forms.
const FORM: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
/// The place of the estimate in the head.
const ESTIMATE: usize = 8;

/// The registers, each in a byte of its own.
pub(super) type Registers = [u8; REGISTERS];

/// The error of a sparse string whose runs do not have the right number of registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Corrupt;

/// Returns a HyperLogLog without elements.
pub(super) fn empty() -> Vec<u8> {
    // One run has all registers.
    [&b"HYLL\x01"[..], &[0; 11], b"\x7f\xff"].concat()
}

/// Returns whether a string has the head of a HyperLogLog, and the size that belongs to its form.
pub(super) fn is_valid(string: &[u8]) -> bool {
    string.starts_with(b"HYLL")
        && match string.get(FORM) {
            Some(&DENSE) => string.len() == DENSE_SIZE,
            Some(&SPARSE) => string.len() >= HEAD,
            _ => false,
        }
}

pub(super) fn is_dense(string: &[u8]) -> bool {
    string[FORM] == DENSE
}

/// Returns the last estimate, if no register has changed since.
pub(super) fn last_estimate(string: &[u8]) -> Option<i64> {
    let bytes = string[ESTIMATE..].first_chunk()?;
    Some(i64::from_le_bytes(*bytes)).filter(|estimate| *estimate >= 0)
}

/// Stores an estimate in the head.
pub(super) fn keep_estimate(string: &mut [u8], estimate: i64) {
    string[ESTIMATE..HEAD].copy_from_slice(&estimate.to_le_bytes());
}

/// Notes that registers have changed since the last estimate.
pub(super) fn note_change(string: &mut [u8]) {
    string[HEAD - 1] |= 0x80;
}

/// Estimates the number of different elements.
pub(super) fn estimate_one(string: &[u8]) -> Result<i64, Corrupt> {
    if is_dense(string) {
        let groups = string[HEAD..].as_chunks::<3>().0;
        return Ok(estimate(&count(groups.iter().map(|group| unpacked(*group)))));
    }
    let (mut counts, mut left): (Counts, _) = ([0; 64], REGISTERS);
    for (run, _) in runs(string) {
        left = left.checked_sub(run.len).ok_or(Corrupt)?;
        counts[usize::from(run.value)] += run.len as u32;
    }
    if left == 0 { Ok(estimate(&counts)) } else { Err(Corrupt) }
}

/// Estimates the number of different elements that have left these registers.
pub(super) fn estimate_all(registers: &Registers) -> i64 {
    estimate(&count(registers.as_chunks::<4>().0.iter().copied()))
}

/// Raises registers to those of a string, where they are lower.
pub(super) fn merge(registers: &mut Registers, string: &[u8]) -> Result<(), Corrupt> {
    let raise = |register: &mut u8, value| *register = (*register).max(value);
    if is_dense(string) {
        let groups = string[HEAD..].as_chunks::<3>().0;
        for (group, packed) in registers.as_chunks_mut::<4>().0.iter_mut().zip(groups) {
            group.iter_mut().zip(unpacked(*packed)).for_each(|(register, value)| raise(register, value));
        }
        return Ok(());
    }
    let mut first = 0;
    for (run, _) in runs(string) {
        let equal = registers.get_mut(first..first + run.len).ok_or(Corrupt)?;
        equal.iter_mut().for_each(|register| raise(register, run.value));
        first += run.len;
    }
    if first == REGISTERS { Ok(()) } else { Err(Corrupt) }
}

/// Adds an element, and returns whether that has changed a register. If a sparse string would grow
/// beyond `most` bytes, it becomes dense.
pub(super) fn add(string: &mut Vec<u8>, element: &[u8], most: usize) -> Result<bool, Corrupt> {
    let (register, value) = place(element);
    if !is_dense(string) {
        match sparse::raise(string, &mut Place::default(), register, value, most)? {
            Raised::TooLarge => make_dense(string)?,
            raised => return Ok(raised == Raised::Yes),
        };
    }
    // Four registers share three bytes.
    let at = HEAD + register / 4 * 3;
    let Some(packed) = string[at..].first_chunk_mut() else { return Err(Corrupt) };
    let mut group = unpacked(*packed);
    let old = std::mem::replace(&mut group[register % 4], value);
    if old < value {
        *packed = pack(group);
    }
    Ok(old < value)
}

/// Raises the registers of a string to these, which must not be lower. With `dense` the string
/// becomes dense in any case, and otherwise if it would grow beyond `most` bytes.
pub(super) fn raise_to(string: &mut Vec<u8>, registers: &Registers, dense: bool, most: usize) {
    let mut from = Place::default();
    let mut values = registers.iter().enumerate().filter(|(_, value)| **value > 0);
    let fits = !dense
        && values.all(|(register, &value)| {
            let raised = sparse::raise(string, &mut from, register, value, most);
            matches!(raised, Ok(Raised::No | Raised::Yes))
        });
    if !fits {
        write_dense(string, registers);
    }
}

/// Makes a string dense. Returns false if it is so already.
pub(super) fn make_dense(string: &mut Vec<u8>) -> Result<bool, Corrupt> {
    if is_dense(string) {
        return Ok(false);
    }
    let mut registers = [0; REGISTERS];
    merge(&mut registers, string)?;
    write_dense(string, &registers);
    Ok(true)
}

fn write_dense(string: &mut Vec<u8>, registers: &Registers) {
    string[FORM] = DENSE;
    string.resize(DENSE_SIZE, 0);
    let groups = registers.as_chunks::<4>().0;
    for (packed, group) in string[HEAD..].as_chunks_mut::<3>().0.iter_mut().zip(groups) {
        *packed = pack(*group);
    }
}

/// Returns four registers of the dense form.
fn unpacked([a, b, c]: [u8; 3]) -> [u8; 4] {
    [a & 63, (a >> 6 | b << 2) & 63, (b >> 4 | c << 4) & 63, c >> 2]
}

/// Packs four registers for the dense form.
fn pack([a, b, c, d]: [u8; 4]) -> [u8; 3] {
    [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn both_forms_have_equal_registers(elements: Vec<u16>, most: u8) -> bool {
            let (mut first, mut dense) = (empty(), empty());
            assert_eq!(make_dense(&mut dense), Ok(true));
            for element in elements {
                let element = element.to_le_bytes();
                assert_eq!(add(&mut first, &element, most.into()), add(&mut dense, &element, 0));
            }
            let estimates = [estimate_one(&first), estimate_one(&dense)];
            assert!(make_dense(&mut first).is_ok());
            estimates[0] == estimates[1] && first[HEAD..] == dense[HEAD..]
        }

        fn a_union_does_not_depend_on_the_way(elements: Vec<(u16, bool)>, most: u8) -> bool {
            let (mut all, mut parts) = (empty(), [empty(), empty()]);
            for (element, part) in elements {
                let element = element.to_le_bytes();
                assert!(add(&mut all, &element, 3000).is_ok());
                assert!(add(&mut parts[usize::from(part)], &element, 3000).is_ok());
            }
            let (mut registers, [mut first, second]) = ([0; REGISTERS], parts);
            assert_eq!([&first, &second].map(|part| merge(&mut registers, part)), [Ok(()); 2]);
            raise_to(&mut first, &registers, false, most.into());
            estimate_one(&first) == estimate_one(&all) && estimate_one(&all) == Ok(estimate_all(&registers))
        }

        fn damaged_strings_do_no_harm(body: Vec<u8>, rest: bool, element: u16) -> bool {
            // In half of the cases, the last run has the registers that the others lack.
            let mut string = [&b"HYLL\x01"[..], &[0; 11], &body].concat();
            let len: usize = runs(&string).map(|(run, _)| run.len).sum();
            if let Some(more) = REGISTERS.checked_sub(len + 1).filter(|_| rest) {
                string.extend([0x40 | (more >> 8) as u8, more as u8]);
            }
            let mut registers = [0; REGISTERS];
            let merged = merge(&mut registers, &string);
            assert_eq!(estimate_one(&string), merged.map(|()| estimate_all(&registers)));
            assert_eq!(make_dense(&mut string.clone()), merged.map(|()| true));
            let added = add(&mut string, &element.to_le_bytes(), 3000);
            merged.is_err() || added.is_ok()
        }
    }
}

//! The sparse form of a HyperLogLog: runs of equal registers, one behind the other.
//!
//! | bits of a run | meaning |
//! |---|---|
//! | `00nnnnnn` | n + 1 registers are 0 |
//! | `01nnnnnn nnnnnnnn` | n + 1 registers are 0 |
//! | `1vvvvvnn` | n + 1 registers are v + 1 |
//!
//! Equal registers can have different runs, depending on the order in which they were raised. The
//! runs here are always those that Redis writes.

use super::sketch::{Corrupt, HEAD};

/// The largest value of a register in this form.
const MOST_VALUE: u8 = 32;
/// The most registers that a run with a value can have.
const MOST_LEN: usize = 4;

/// Equal registers that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) value: u8,
    pub(super) len: usize,
}

impl Run {
    /// Reads the run at an offset. Also returns its size in bytes.
    fn read(string: &[u8], at: usize) -> Option<(Self, usize)> {
        let first = *string.get(at)?;
        let run = |value, more: u8| Self { value, len: usize::from(more) + 1 };
        Some(match first >> 6 {
            0 => (run(0, first), 1),
            1 => {
                // As in Redis, a second byte that is missing counts as zero.
                let second = string.get(at + 1).copied().unwrap_or(0);
                (Self { value: 0, len: usize::from(u16::from_be_bytes([first & 0x3f, second])) + 1 }, 2)
            }
            _ => (run((first >> 2 & 0x1f) + 1, first & 3), 1),
        })
    }

    /// Appends the run to a string. A run without registers takes no bytes.
    fn write(self, string: &mut Vec<u8>) {
        let Some(more) = self.len.checked_sub(1) else { return };
        match self.value {
            0 if more < 64 => string.push(more as u8),
            0 => string.extend([0x40 | (more >> 8) as u8, more as u8]),
            value => string.push(0x80 | (value - 1) << 2 | more as u8),
        }
    }
}

/// Returns the runs of a string, each with its size in bytes.
pub(super) fn runs(string: &[u8]) -> impl Iterator<Item = (Run, usize)> {
    let mut at = HEAD;
    std::iter::from_fn(move || Run::read(string, at).inspect(|(_, size)| at += size))
}

/// The place of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// Its offset in the string.
    at: usize,
    /// Its first register.
    first: usize,
}

/// The place of the first run.
impl Default for Place {
    fn default() -> Self {
        Self { at: HEAD, first: 0 }
    }
}

/// A run that was found by one of its registers.
struct Found {
    place: Place,
    run: Run,
    /// Its size in bytes.
    size: usize,
    /// The place of the run before it, if the search has seen that run.
    before: Option<Place>,
}

/// Finds the run of a register. The search begins with the run at `from`.
fn find(string: &[u8], from: Place, register: usize) -> Result<Found, Corrupt> {
    let (mut place, mut before) = (from, None);
    loop {
        let (run, size) = Run::read(string, place.at).ok_or(Corrupt)?;
        let next = Place { at: place.at + size, first: place.first + run.len };
        if register < next.first {
            return Ok(Found { place, run, size, before });
        }
        (place, before) = (next, Some(place));
    }
}

/// What became of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Raised {
    /// It had this value already, or a larger one.
    No,
    Yes,
    /// Nothing has changed, because only the dense form has room for the value.
    TooLarge,
}

/// Raises a register to a value, unless it is as large already. The string may grow up to `most`
/// bytes.
///
/// The search begins at `from`, which must not be behind the register. This place is then moved, so
/// that a higher register is found sooner.
pub(super) fn raise(
    string: &mut Vec<u8>,
    from: &mut Place,
    register: usize,
    value: u8,
    most: usize,
) -> Result<Raised, Corrupt> {
    if value > MOST_VALUE {
        return Ok(Raised::TooLarge);
    }
    let mut found = find(string, *from, register)?;
    if found.before.is_none() && found.place != Place::default() {
        // The run before this one is needed, because both may have to be joined.
        found = find(string, Place::default(), register)?;
    }
    let Found { place, run, size, before } = found;
    if run.value >= value {
        return Ok(Raised::No);
    }
    let lower = register - place.first;
    let mut new = Vec::with_capacity(5);
    Run { len: lower, ..run }.write(&mut new);
    Run { value, len: 1 }.write(&mut new);
    Run { len: run.len - lower - 1, ..run }.write(&mut new);
    let (grows, len) = (new.len() > size, string.len() + new.len() - size);
    if grows && len > most {
        return Ok(Raised::TooLarge);
    }
    let end = string.len().min(place.at + size);
    crate::memory::make_room(string, len);
    string.splice(place.at..end, new);
    // If the run lacked its second byte, Redis cuts off another one.
    string.truncate(len);
    *from = before.unwrap_or_default();
    join(string, from.at);
    Ok(Raised::Yes)
}

/// Joins neighbouring runs with equal values, from an offset on. Like Redis, it only looks at the
/// runs that a change can concern.
fn join(string: &mut Vec<u8>, mut at: usize) {
    const STEPS: usize = 5;
    for _ in 0..STEPS {
        let Some((run, size)) = Run::read(string, at) else { return };
        match Run::read(string, at + size) {
            Some((next, _)) if run.value > 0 && next.value == run.value && run.len + next.len <= MOST_LEN => {
                // The lowest bits of the remaining run are its length.
                string.remove(at + 1);
                string[at] += next.len as u8;
            }
            _ => at += size,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::hyperloglog::sketch::{self, REGISTERS};

    /// Returns the runs of a string as PFDEBUG DECODE shows them.
    fn shown(string: &[u8]) -> String {
        let runs = runs(string).map(|(run, _)| format!("{}x{}", run.len, run.value));
        runs.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn registers_are_raised_as_in_redis() {
        let (mut string, mut from) = (sketch::empty(), Place::default());
        for (register, value, runs) in [
            (100, 3, "100x0 1x3 16283x0"),
            (102, 3, "100x0 1x3 1x0 1x3 16281x0"),
            (101, 3, "100x0 3x3 16281x0"),
            (101, 3, "100x0 3x3 16281x0"),
            (101, 4, "100x0 1x3 1x4 1x3 16281x0"),
            (103, 3, "100x0 1x3 1x4 2x3 16280x0"),
            (104, 3, "100x0 1x3 1x4 3x3 16279x0"),
            (105, 3, "100x0 1x3 1x4 4x3 16278x0"),
            (106, 3, "100x0 1x3 1x4 4x3 1x3 16277x0"),
            (16383, 32, "100x0 1x3 1x4 4x3 1x3 16276x0 1x32"),
        ] {
            // A search from the start and one that goes on find the same run.
            let mut other = string.clone();
            let raised = raise(&mut other, &mut Place::default(), register, value, 3000);
            assert_eq!(raise(&mut string, &mut from, register, value, 3000), raised);
            assert_eq!(shown(&string), runs, "register {register}");
            assert_eq!(string, other);
        }
        assert_eq!(raise(&mut string, &mut from, 16383, 33, 3000), Ok(Raised::TooLarge));
        let most = string.len();
        assert_eq!(raise(&mut string, &mut Place::default(), 5, 1, most), Ok(Raised::TooLarge));
        assert_eq!(raise(&mut string, &mut Place::default(), 5, 1, most + 2), Ok(Raised::Yes));
        assert_eq!(runs(&string).map(|(run, _)| run.len).sum::<usize>(), REGISTERS);
    }
}

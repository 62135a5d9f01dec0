//! Limits that end a search early, and what is known then.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The limits of a search. By default there are none.
#[derive(Clone, Debug, Default)]
pub struct Limits {
    /// The greatest number of states that are stored. All stored states are checked.
    pub states: Option<usize>,
    /// The greatest duration of the search.
    pub time: Option<Duration>,
    /// The greatest resident memory of the process, in bytes.
    pub memory: Option<u64>,
    /// Whether the search ends at the first violation.
    pub first_violation: bool,
    /// The search ends soon after this flag has become true.
    pub interrupted: Option<Arc<AtomicBool>>,
}

/// Which limit ended a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// [`Limits::states`].
    States,
    /// [`Limits::time`].
    Time,
    /// [`Limits::memory`].
    Memory,
    /// [`Limits::first_violation`].
    FirstViolation,
    /// [`Limits::interrupted`].
    Interrupted,
    /// Nothing but `[[reach]]` was asked, and each state was found. With a hunt, a very large search also
    /// ends if it has a run for all that was asked, and one of them is not expected.
    Answered,
}

/// What [`Limit::Answered`] is called.
pub(super) const ANSWERED: &str = "all questions are answered";

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::States => "--max-states",
            Self::Time => "--max-time",
            Self::Memory => "--max-memory",
            Self::FirstViolation => "--first",
            Self::Interrupted => "interrupted",
            Self::Answered => ANSWERED,
        })
    }
}

/// Reads a time like `500ms`, `90s`, `5m` or `2h`.
///
/// # Errors
/// A description of the expected form.
pub fn duration(text: &str) -> Result<Duration, String> {
    let seconds = scaled(text, &[("s", 1), ("m", 60), ("h", 3_600)]);
    let time =
        seconds.map(Duration::from_secs).or_else(|| scaled(text, &[("ms", 1)]).map(Duration::from_millis));
    time.ok_or_else(|| "a whole number with ms, s, m or h is expected, like 90s".into())
}

/// Reads a number of bytes like `500M` or `2G`.
///
/// # Errors
/// A description of the expected form.
pub fn size(text: &str) -> Result<u64, String> {
    let bytes = scaled(text, &[("K", 1 << 10), ("M", 1 << 20), ("G", 1 << 30)]);
    bytes.ok_or_else(|| "a number with K, M or G is expected, like 2G".into())
}

fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (number, unit) = units.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, unit)))?;
    u64::from_str(number).ok()?.checked_mul(*unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_sizes_have_units() {
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("5m"), Ok(Duration::from_secs(300)));
        assert_eq!(duration("5ms"), Ok(Duration::from_millis(5)));
        assert_eq!(size("2G"), Ok(2 << 30));
        for wrong in ["", "s", "90", "-1s", "1.5m", "5 m", "99999999999999999999s", "9999999999999999999h"] {
            assert!(duration(wrong).is_err(), "{wrong:?}");
        }
        for wrong in ["", "G", "2", "2GB", "99999999999999G"] {
            assert!(size(wrong).is_err(), "{wrong:?}");
        }
    }
}

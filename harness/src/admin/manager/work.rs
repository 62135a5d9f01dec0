//! Says how far long work has come, how fast it is, and how long the rest takes.

use std::fmt;
use std::time::Duration;

/// The progress of long work. It is displayed as one line.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Work<'a> {
    /// What is being done, such as `12 of 100 slots`.
    pub doing: &'a str,
    /// The number of keys that are done, if the work counts keys.
    pub keys: Option<u64>,
    /// The number of all keys, if it is known.
    pub all_keys: Option<u64>,
    /// The bytes that are done. For a move they are an estimate.
    pub bytes: u64,
    /// The bytes of the whole work, if they are known.
    pub all_bytes: Option<u64>,
    /// The part of the work that is done, from 0 to 1, if it is known.
    pub share: Option<f64>,
    /// The time since the work began.
    pub elapsed: Duration,
}

impl Work<'_> {
    /// Returns the time that the rest takes at the speed so far.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let share = self.share.filter(|share| *share > 0.0)?.min(1.0);
        Duration::try_from_secs_f64(self.elapsed.as_secs_f64() * (1.0 - share) / share).ok()
    }
}

impl fmt::Display for Work<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each_second = |done: u64| (done as f64 / self.elapsed.as_secs_f64().max(0.001)) as u64;
        let of = |all: Option<String>| all.map_or(String::new(), |all| format!(" of {all}"));
        // A narrow terminal cuts the end off.
        f.write_str(self.doing)?;
        if let Some(left) = self.time_left() {
            write!(f, ", {} left", duration(left))?;
        }
        match self.keys {
            Some(keys) => {
                let all = of(self.all_keys.map(|all| all.to_string()));
                write!(f, ", {} keys/s, {keys}{all} keys", each_second(keys))
            }
            None => write!(f, ", {}/s", bytes(each_second(self.bytes))),
        }?;
        write!(f, ", {}{}", bytes(self.bytes), of(self.all_bytes.map(bytes)))
    }
}

/// Returns a number of bytes for people.
pub(crate) fn bytes(n: u64) -> String {
    match n {
        0..1_000_000 => format!("{} kB", n.div_ceil(1000)),
        1_000_000..10_000_000_000 => format!("{}.{} MB", n / 1_000_000, n / 100_000 % 10),
        _ => format!("{}.{} GB", n / 1_000_000_000, n / 100_000_000 % 10),
    }
}

/// Returns a time for people, rounded up.
pub(crate) fn duration(time: Duration) -> String {
    let seconds = time.as_secs().saturating_add((time.subsec_nanos() > 0).into());
    match (seconds, seconds.div_ceil(60)) {
        (0..120, _) => format!("{seconds} s"),
        (_, minutes @ 0..120) => format!("{minutes} min"),
        (_, minutes) => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_keys_bytes_rate_and_the_time_left() {
        let begun = Work { doing: "1 of 4 slots", elapsed: Duration::from_secs(100), ..Work::default() };
        assert_eq!(
            Work { bytes: 200_000, share: Some(0.0), ..begun }.to_string(),
            "1 of 4 slots, 2 kB/s, 200 kB"
        );
        let keys = Work { keys: Some(5000), all_keys: Some(20_000), share: Some(0.25), ..begun };
        assert_eq!(
            Work { bytes: 3_000_000_000, all_bytes: Some(12_000_000_000), ..keys }.to_string(),
            "1 of 4 slots, 5 min left, 50 keys/s, 5000 of 20000 keys, 3000.0 MB of 12.0 GB"
        );
        assert_eq!(duration(Duration::from_secs(7261)), "2 h 2 min");
    }
}

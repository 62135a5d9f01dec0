//! The clock of one turn of a client.
//!
//! A reading of a clock takes a twentieth of a short request, and a request needs three: the Unix time,
//! and the start and the end of its command. In a pipeline the end of one command is the start of the next,
//! and it shows whether the Unix time can have reached another millisecond.

use std::time::{Duration, Instant};

/// How long requests of one client run before other clients are served.
pub(super) const TURN: Duration = Duration::from_millis(1);

pub(super) struct Turn {
    end: Instant,
    /// Until then the Unix time stays in the millisecond that was read last.
    next_millisecond: Instant,
}

impl Turn {
    pub(super) fn begin(now: Instant) -> Self {
        Self { end: now + TURN, next_millisecond: now }
    }

    pub(super) fn has_ended(&self, now: Instant) -> bool {
        now >= self.end
    }

    /// Calls `tick` if the millisecond may have changed. `tick` returns the Unix time in microseconds.
    #[inline]
    pub(super) fn keep_time(&mut self, now: Instant, tick: impl FnOnce() -> i64) {
        if now >= self.next_millisecond {
            // `now` was read first, so a delay between the two readings makes the next one early.
            self.next_millisecond = now + Duration::from_micros(999 - tick().rem_euclid(1000) as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_readings_keep_the_millisecond_exact() {
        let start = Instant::now();
        let (mut turn, mut known, mut readings) = (Turn::begin(start), 0, 0);
        for nanos in (0..3_000_000).step_by(300) {
            let (now, unix) = (start + Duration::from_nanos(nanos), (7_654_321 + nanos as i64) / 1000);
            turn.keep_time(now, || {
                (known, readings) = (unix / 1000, readings + 1);
                unix
            });
            assert_eq!((known, turn.has_ended(now)), (unix / 1000, nanos >= 1_000_000));
        }
        assert!(readings < 20, "{readings}");
    }
}

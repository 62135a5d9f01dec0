//! A client that writes one key again and again while slots move, and measures how long each write takes.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::LIMIT;
use crate::admin::resp::{Connection, Value};
use crate::lab::bench::median;
use crate::lab::cluster::Node;

/// The pause between two writes.
const PAUSE: Duration = Duration::from_millis(1);

/// The client. It has connections to the source and to the target, so a redirection costs one request.
pub(super) struct Probe {
    connections: [Connection; 2],
    /// The position of the node that has accepted the last write.
    at: usize,
    key: String,
    writes: u64,
}

/// The end and the duration of each write.
pub(super) struct Waits(Vec<(Instant, Duration)>);

impl Probe {
    /// Connects, and creates the key at the source.
    pub(super) fn new(source: &Node, target: &Node, key: String) -> io::Result<Self> {
        let open = |node: &Node| Connection::open(&node.address(), LIMIT);
        let mut probe = Self { connections: [open(source)?, open(target)?], at: 0, key, writes: 0 };
        probe.write()?;
        Ok(probe)
    }

    /// Writes until `is_over` is set.
    ///
    /// # Errors
    /// When a write is refused, or an earlier one is lost.
    pub(super) fn run(mut self, is_over: &AtomicBool) -> io::Result<Waits> {
        let mut waits = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            let begun = Instant::now();
            self.write()?;
            waits.push((Instant::now(), begun.elapsed()));
            std::thread::sleep(PAUSE);
        }
        Ok(Waits(waits))
    }

    /// Increments the key, so that the reply shows a lost write. Both nodes may redirect for a moment.
    fn write(&mut self) -> io::Result<()> {
        let begun = Instant::now();
        self.writes += 1;
        loop {
            match self.connections[self.at].call(&["INCR", &self.key])? {
                Value::Int(n) if u64::try_from(n) == Ok(self.writes) => return Ok(()),
                Value::Error(e) if e.starts_with("MOVED ") && begun.elapsed() < LIMIT => {
                    self.at = 1 - self.at
                }
                other => {
                    return Err(io::Error::other(format!(
                        "INCR number {} is answered with {other:?}",
                        self.writes
                    )));
                }
            }
        }
    }
}

impl Waits {
    /// Returns by how much the longest write since `begun` exceeds the median of those before.
    pub(super) fn extra_wait_ms(&self, begun: Instant) -> f64 {
        let ms: Vec<f64> = self.0.iter().map(|(_, took)| took.as_secs_f64() * 1000.0).collect();
        let (before, since) = ms.split_at(self.0.partition_point(|(end, _)| *end < begun));
        let usual = if before.is_empty() { 0.0 } else { median(before) };
        since.iter().copied().fold(usual, f64::max) - usual
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extra_wait_is_the_longest_one_less_the_usual_one() {
        let (start, seconds) = (Instant::now(), Duration::from_secs);
        let waits = Waits(
            (0..).zip([1, 9, 2, 3, 7, 1]).map(|(n, took)| (start + seconds(n), seconds(took))).collect(),
        );
        assert_eq!(waits.extra_wait_ms(start + seconds(3)), 5000.0);
        assert_eq!(waits.extra_wait_ms(start + seconds(6)), 0.0);
    }
}

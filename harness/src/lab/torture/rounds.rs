//! Runs many rounds at once, each with a cluster of its own. They share a processor, so they wait
//! with longer pauses than a single cluster does.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(150);

/// Runs `one` for each round, in this number of threads. The results are in no particular order.
pub(super) fn in_parallel<R, T: Send>(
    threads: u8,
    rounds: impl Iterator<Item = R> + Send,
    one: impl Fn(R) -> io::Result<T> + Sync,
) -> io::Result<Vec<T>> {
    let rounds = Mutex::new(rounds);
    let next = || rounds.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || std::iter::from_fn(next).map(&one).collect::<io::Result<Vec<_>>>();
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let mut results = Vec::new();
        for thread in threads {
            results.extend(thread.join().map_err(|_| io::Error::other("a round has panicked"))??);
        }
        Ok(results)
    })
}

/// Returns whether a condition has become true in time. An error counts as false.
pub(super) fn within(limit: Duration, fact: impl Fn() -> io::Result<bool>) -> bool {
    let begun = Instant::now();
    while !fact().unwrap_or(false) {
        if begun.elapsed() > limit {
            return false;
        }
        std::thread::sleep(PAUSE);
    }
    true
}

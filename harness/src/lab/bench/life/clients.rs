//! Clients that write to random keys of the data set at a fixed rate, and note how long each write waits.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::stages::LIMIT;
use crate::lab::client::{Answer, Client};
use crate::lab::dataset::{DataSet, Entry, Kind};
use crate::lab::random::Random;

/// How many writes are due in a second, at all clients together.
pub const WRITES_PER_SECOND: u32 = 2000;
/// Each client waits for the reply to a write before it sends the next one.
pub(super) const CLIENTS: u32 = 4;

/// A write that was answered.
#[derive(Clone, Copy)]
pub(super) struct Write {
    due: Instant,
    answered: Instant,
    waited: Duration,
}

/// Whether the clients leave the entry with this number as it was loaded. They change each large key.
pub(super) fn is_spared(number: usize) -> bool {
    number >= Kind::ALL.len() && number % 2 == 1
}

/// Returns a write that is valid whether its key exists or not. It does not hinder the load of that key.
fn request(Entry { key, kind, .. }: &Entry) -> Vec<String> {
    let line = match kind {
        Kind::String => format!("SETRANGE {key} 0 changed"),
        Kind::Counter => format!("INCR {key}"),
        Kind::Hash => format!("HSET {key} field:0 changed"),
        Kind::List => format!("RPUSH {key} added"),
        Kind::Set | Kind::SetOfNumbers => format!("SADD {key} 7"),
        Kind::SortedSet => format!("ZINCRBY {key} 1 added"),
        Kind::Stream => format!("XTRIM {key} MAXLEN 10000000"),
    };
    line.split(' ').map(String::from).collect()
}

/// Runs the client with this number until each write is answered that was due before `is_over` was set.
pub(super) fn run(
    seeds: &[String],
    data: DataSet,
    number: u32,
    is_over: &AtomicBool,
) -> io::Result<Vec<Write>> {
    let (mut client, mut random, mut writes) = (Client::new(seeds)?, Random::new(number.into()), Vec::new());
    let step = Duration::from_secs(1) / WRITES_PER_SECOND;
    let (mut due, mut answered) = (Instant::now() + step * number, Instant::now());
    while answered > due || !is_over.load(Ordering::Relaxed) {
        let drawn = random.below(data.0 as u64) as usize;
        let entry = data.entry(drawn - usize::from(is_spared(drawn)));
        let words = request(&entry);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        // A client that only wakes up late has not waited for the server.
        let begun = if answered > due { due } else { Instant::now() };
        loop {
            match client.call(entry.key.as_bytes(), &words) {
                Answer::Done(_) => break,
                // The master restarts.
                Answer::Unknown(_) if begun.elapsed() < LIMIT => {}
                Answer::Refused(e) if e.starts_with("LOADING") && begun.elapsed() < LIMIT => {}
                Answer::Refused(e) | Answer::Unknown(e) => {
                    return Err(io::Error::other(format!("{}: {e}", words[0])));
                }
            }
        }
        answered = Instant::now();
        writes.push(Write { due, answered, waited: answered - begun });
        due += step * CLIENTS;
    }
    Ok(writes)
}

/// Returns, of the writes that were due in this time: how many were answered in each of its seconds, and the 99th
/// percentile and the maximum of their waits in milliseconds.
pub(super) fn summary(writes: &[Write], time: &Range<Instant>) -> [f64; 3] {
    let due = Vec::from_iter(writes.iter().filter(|it| time.contains(&it.due)));
    let mut waits = Vec::from_iter(due.iter().map(|it| it.waited));
    waits.sort_unstable();
    let percentile = |percent: usize| {
        let rank = (waits.len() * percent).div_ceil(100);
        waits.get(rank.saturating_sub(1)).map_or(0.0, |wait| wait.as_secs_f64() * 1e3)
    };
    let served = due.iter().filter(|it| it.answered < time.end).count();
    [served as f64 / (time.end - time.start).as_secs_f64(), percentile(99), percentile(100)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_belongs_to_the_time_in_which_it_was_due() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let write =
            |due, waited| Write { due: at(due), answered: at(due + waited), waited: at(waited) - start };
        let mut writes = Vec::from_iter((0..198).map(|n| write(1000 + n, 1)));
        writes.extend([
            write(999, 9000),
            write(1500, 250),
            write(2999, 500),
            write(2000, 125),
            write(3000, 9000),
        ]);
        assert_eq!(summary(&writes, &(at(1000)..at(3000))), [100.0, 125.0, 500.0]);
    }
}

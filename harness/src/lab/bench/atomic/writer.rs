//! A client that overwrites the moving keys at a fixed rate, so that each server has the same load.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::{LIMIT, WRITES_PER_SECOND};
use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::Node;
use crate::lab::random::Random;

/// The number of writes in one pipeline.
const BATCH: u32 = 50;

/// Writes until `is_over` is set, at the source or the target. After a wait it makes up for the writes
/// that were due. `request` draws a write.
///
/// # Errors
/// When a write is refused, or its key is missing.
pub(super) fn run(
    masters: [&Node; 2],
    request: impl Fn(&mut Random) -> Vec<String>,
    is_over: &AtomicBool,
) -> io::Result<()> {
    let open = |node: &Node| Connection::open(&node.address(), LIMIT);
    let (mut connection, mut other) = (open(masters[0])?, open(masters[1])?);
    let (mut random, mut due) = (Random::new(1), Instant::now());
    while !is_over.load(Ordering::Relaxed) {
        (0..BATCH).for_each(|_| connection.push(&request(&mut random)));
        connection.flush()?;
        let mut has_moved = false;
        for reply in connection.read_all(BATCH as usize)? {
            match reply {
                Value::Status(_) | Value::Bulk(_) => due += Duration::from_secs(1) / WRITES_PER_SECOND,
                Value::Error(e) if e.starts_with("MOVED ") => has_moved = true,
                reply => return Err(io::Error::other(format!("a write with XX is answered with {reply:?}"))),
            }
        }
        if has_moved {
            std::mem::swap(&mut connection, &mut other);
        }
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    Ok(())
}

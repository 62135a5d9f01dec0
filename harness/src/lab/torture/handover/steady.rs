//! Steady writes: a client appends numbers to a large list while it moves. Unlike a SET, an append
//! shows if it was applied twice or out of order.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::saved::ELEMENTS;
use crate::admin::resp::Value;
use crate::lab::client::{Answer, Client};
use crate::lab::load::nanos;

const PAUSE: Duration = Duration::from_millis(1);
/// The length of an element. It is a number with zeros in front.
const BYTES: usize = 200;
/// The number of appends after which the client ends.
const MAX_APPENDS: u32 = 100_000;

/// An append that was acknowledged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    number: u32,
    pub(super) node: u16,
    pub(super) end_ns: u64,
}

/// Appends until `is_over` is set. Times are counted from `epoch`.
pub(super) fn append(mut client: Client, list: &str, epoch: Instant, is_over: &AtomicBool) -> Vec<Append> {
    let append = |number| {
        std::thread::sleep(PAUSE);
        let answer = client.call(list.as_bytes(), &["RPUSH", list, &format!("{number:0BYTES$}")]);
        matches!(answer, Answer::Done(_)).then(|| Append {
            number,
            node: client.last_node() as u16,
            end_ns: nanos(epoch),
        })
    };
    (0..MAX_APPENDS).take_while(|_| !is_over.load(Ordering::Relaxed)).filter_map(append).collect()
}

/// Returns the numbers that follow the saved elements of the list.
pub(super) fn read(client: &mut Client, list: &str) -> io::Result<Vec<u32>> {
    match client.call(list.as_bytes(), &["LRANGE", list, &ELEMENTS.to_string(), "-1"]).done()? {
        Value::Array(items) => Ok(items.iter().filter_map(|item| item.text()?.parse().ok()).collect()),
        other => Err(io::Error::other(format!("LRANGE {list}: {other:?}"))),
    }
}

/// Says what is wrong with the numbers of the list. They must ascend, and include the `safe` appends.
pub(super) fn fault(found: &[u32], safe: &[Append]) -> Option<String> {
    if let Some(pair) = found.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Some(format!("append {} follows append {} in the list", pair[1], pair[0]));
    }
    let mut lost = safe.iter().filter(|append| found.binary_search(&append.number).is_err());
    let Append { number, node, end_ns } = lost.next()?;
    let (ms, more) = (end_ns / 1_000_000, lost.count());
    Some(format!("append {number}, which node {node} acknowledged at {ms} ms, is lost with {more} others"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_are_there_once_and_in_order() {
        let safe = [1, 3].map(|number| Append { number, node: 0, end_ns: 0 });
        assert_eq!([fault(&[1, 3], &safe), fault(&[1, 2, 3], &safe)], [None, None]);
        for wrong in [&[1, 2][..], &[1, 1, 3], &[1, 3, 2]] {
            assert!(fault(wrong, &safe).is_some(), "{wrong:?}");
        }
    }
}

//! Records which nodes of a cluster are masters over time. This shows later where replicas have
//! replaced masters.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::admin::resp::{Connection, Value};
use crate::lab::history::Failovers;
use crate::lab::load::nanos;

/// The pause between two requests to a node.
const PAUSE: Duration = Duration::from_millis(50);
/// A node that does not answer within this time is asked again on a new connection.
const REPLY_LIMIT: Duration = Duration::from_millis(500);

/// The role that a node reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sighting {
    /// When it was asked.
    asked_ns: u64,
    is_master: bool,
}

/// Asks all nodes for their roles again and again, until it is finished or dropped.
#[derive(Debug)]
pub(crate) struct RoleWatch {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Sighting>>>,
}

impl RoleWatch {
    /// Starts to watch the nodes at these addresses (`host:port`). Times are counted from `epoch`.
    pub(crate) fn start(nodes: &[String], epoch: Instant) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let watch = |address: &String| {
            let (address, stop) = (address.clone(), Arc::clone(&stop));
            thread::spawn(move || watch(&address, epoch, &stop))
        };
        let threads = nodes.iter().map(watch).collect();
        Self { stop, threads }
    }

    /// Ends the watch, and returns the failovers that it has seen. Nodes are numbered in the order
    /// of their addresses.
    ///
    /// # Errors
    /// When a thread panicked.
    pub(crate) fn finish(mut self) -> io::Result<Failovers> {
        self.stop.store(true, Ordering::Relaxed);
        let mut failovers = Failovers::default();
        for (node, thread) in (0..).zip(self.threads.drain(..)) {
            let sightings = thread.join().map_err(|_| io::Error::other("a watch of roles panicked"))?;
            note(&mut failovers, node, &sightings);
        }
        Ok(failovers)
    }
}

impl Drop for RoleWatch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // An error is ignored, because the caller is failing already.
            let _ = thread.join();
        }
    }
}

fn watch(address: &str, epoch: Instant, stop: &AtomicBool) -> Vec<Sighting> {
    let (mut connection, mut sightings) = (None, Vec::<Sighting>::new());
    // The loop asks once more after it was told to stop.
    loop {
        let is_last = stop.load(Ordering::Relaxed);
        let asked_ns = nanos(epoch);
        match is_master(&mut connection, address) {
            Ok(is_master) => {
                // Of several equal answers in a row, only the first and the last are kept.
                if let [.., before, last] = sightings.as_mut_slice()
                    && before.is_master == is_master
                    && last.is_master == is_master
                {
                    last.asked_ns = asked_ns;
                } else {
                    sightings.push(Sighting { asked_ns, is_master });
                }
            }
            Err(_) => connection = None,
        }
        if is_last {
            return sightings;
        }
        thread::park_timeout(PAUSE);
    }
}

fn is_master(connection: &mut Option<Connection>, address: &str) -> io::Result<bool> {
    let connection = match connection {
        Some(open) => open,
        None => connection.insert(Connection::open(address, REPLY_LIMIT)?),
    };
    match connection.ask(&["ROLE"])? {
        Value::Array(fields) => Ok(fields.first().and_then(Value::text).as_deref() == Some("master")),
        other => Err(io::Error::other(format!("ROLE: {other:?}"))),
    }
}

fn note(failovers: &mut Failovers, node: u16, sightings: &[Sighting]) {
    for pair in sightings.windows(2) {
        match (pair[0].is_master, pair[1].is_master) {
            (true, false) => drop(failovers.replaced.insert(node)),
            (false, true) => failovers.promotions.push((node, pair[0].asked_ns)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_of_roles_are_failovers() {
        let mut failovers = Failovers::default();
        let seen = |roles: &[(u64, bool)]| -> Vec<Sighting> {
            roles.iter().map(|&(asked_ns, is_master)| Sighting { asked_ns, is_master }).collect()
        };
        note(&mut failovers, 0, &seen(&[(1, true), (9, true)]));
        note(&mut failovers, 1, &seen(&[(1, true), (5, true), (7, false)]));
        note(&mut failovers, 2, &seen(&[(1, false), (4, false), (6, true)]));
        assert_eq!((failovers.replaced, failovers.promotions), ([1].into(), vec![(2, 4)]));
    }
}

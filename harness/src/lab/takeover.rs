//! Kills a master, waits until a replica serves its slots, and measures what clients notice.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::lab::client::{Answer, Client};
use crate::lab::cluster::{Cluster, Node, wait_for};

/// The pause between two writes to the other shard.
const WRITE_PAUSE: Duration = Duration::from_millis(1);

/// What clients have noticed of the death of a master.
#[derive(Clone, Copy, Debug)]
pub struct Takeover {
    /// How long it took until another node accepted a write to one of its slots.
    pub took: Duration,
    /// The longest time in which another shard accepted no write meanwhile. The cluster is down from
    /// the moment at which the master counts as failed until its replica has won.
    pub gap_elsewhere: Duration,
}

/// Kills the master at this position (`kill -9`), and waits until a replica serves its slots.
///
/// # Errors
/// When the node or all others have no slots, or no replica takes over.
pub(crate) fn kill_master(cluster: &mut Cluster, victim: usize) -> io::Result<Takeover> {
    kill_master_when(cluster, victim, |_| Ok(()))
}

/// Like [`kill_master`]. The master is killed as soon as `cue` returns.
pub(crate) fn kill_master_when(
    cluster: &mut Cluster,
    victim: usize,
    cue: impl FnOnce(&Cluster) -> io::Result<()>,
) -> io::Result<Takeover> {
    let others = || cluster.nodes.iter().enumerate().filter(|(n, _)| *n != victim).map(|(_, node)| node);
    let seeds: Vec<String> = others().map(Node::address).collect();
    let key = probe(&cluster.nodes[victim])?;
    let elsewhere = others().find_map(|node| probe(node).ok());
    let elsewhere = elsewhere.ok_or_else(|| io::Error::other("no other master owns slots"))?;
    let (mut client, bystander) = (Client::new(&seeds)?, Client::new(&seeds)?);
    let is_over = AtomicBool::new(false);
    cue(cluster)?;
    std::thread::scope(|scope| {
        let gap = scope.spawn(|| longest_gap(bystander, &elsewhere, &is_over));
        cluster.nodes[victim].kill();
        let died = Instant::now();
        let served = wait_for("a replica serves the slots of a dead master", || {
            client.refresh()?;
            Ok(matches!(client.call(key.as_bytes(), &["SET", &key, "x"]), Answer::Done(_)))
        });
        let took = died.elapsed();
        is_over.store(true, Ordering::Relaxed);
        let gap_elsewhere =
            gap.join().map_err(|_| io::Error::other("the client of another shard has failed"))?;
        served.map(|()| Takeover { took, gap_elsewhere })
    })
}

/// Sends a write again and again, and returns the longest time without an accepted write. When the
/// failover is over, it ends with the next accepted write, or after a second without one.
fn longest_gap(mut client: Client, key: &str, is_over: &AtomicBool) -> Duration {
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    loop {
        let is_last = is_over.load(Ordering::Relaxed);
        // With XX no key is created, so the data of the cluster stays as it is.
        let is_accepted = matches!(client.call(key.as_bytes(), &["SET", key, "x", "XX"]), Answer::Done(_));
        let gap = last.elapsed();
        longest = longest.max(gap);
        if is_last && (is_accepted || gap > Duration::from_secs(1)) {
            return longest;
        }
        if is_accepted {
            last = Instant::now();
        }
        std::thread::sleep(WRITE_PAUSE);
    }
}

/// Returns a key in the last slot that a master owns.
pub(crate) fn probe(master: &Node) -> io::Result<String> {
    let id = master.id()?;
    let slots = master.view()?.into_iter().find(|n| n.id == id).map(|n| n.slots).unwrap_or_default();
    let last = slots.iter().rev().find(|range| !range.starts_with('['));
    let slot: Option<u16> = last.and_then(|range| range.split('-').next_back()?.parse().ok());
    let slot = slot.ok_or_else(|| io::Error::other("the node owns no slots"))?;
    let mut keys = (0u32..).map(|n| format!("probe:{n}"));
    let found = keys.find(|key| u16::from(slotproof_model::key_slot(key.as_bytes())) == slot);
    found.ok_or_else(|| io::Error::other("no key is in the slot"))
}

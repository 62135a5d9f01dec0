//! Measures the time, the processor time and the memory of a stage. A server that forks counts with its children.

use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::lab::cluster::{Cluster, Node};

/// Linux counts processor time in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;
/// The time between two looks at the memory of child processes. A look walks through all their pages.
const BETWEEN_CHILDREN: Duration = Duration::from_millis(500);

/// What a stage has used.
pub(super) struct Used {
    pub(super) time: Range<Instant>,
    pub(super) processor_seconds: f64,
    pub(super) peak_bytes: u64,
    pub(super) final_bytes: u64,
}

pub(super) struct Meter {
    begun: Instant,
    processor_seconds: f64,
    peak_bytes: u64,
    /// When the children were last looked at.
    children_seen: Instant,
}

impl Meter {
    pub(super) fn start(cluster: &Cluster) -> io::Result<Self> {
        let (processor_seconds, begun) = (processor_seconds(cluster)?, Instant::now());
        Ok(Self { begun, processor_seconds, peak_bytes: 0, children_seen: begun })
    }

    /// Reads the memory of the master, and returns that without its children.
    pub(super) fn look(&mut self, master: &Node) -> io::Result<u64> {
        let (own, mut of_children) = (master.resident_bytes()?, 0);
        if self.children_seen.elapsed() >= BETWEEN_CHILDREN {
            of_children = children(master.running()?).into_iter().filter_map(private_bytes).sum();
            self.children_seen = Instant::now();
        }
        self.peak_bytes = self.peak_bytes.max(own + of_children);
        Ok(own)
    }

    pub(super) fn stop(mut self, cluster: &Cluster) -> io::Result<Used> {
        let time = self.begun..Instant::now();
        let processor_seconds = processor_seconds(cluster)? - self.processor_seconds;
        let final_bytes = self.look(&cluster.nodes[0])?;
        Ok(Used { time, processor_seconds, peak_bytes: self.peak_bytes, final_bytes })
    }
}

/// Returns the processor time of all running nodes, with their threads and children that have ended.
pub(super) fn processor_seconds(cluster: &Cluster) -> io::Result<f64> {
    let mut all = 0;
    for node in cluster.live() {
        let pid = node.running()?;
        all += ticks(pid).ok_or_else(|| io::Error::other("the system does not tell a process's time"))?;
        all += children(pid).into_iter().filter_map(ticks).sum::<u64>();
    }
    Ok(all as f64 / TICKS_PER_SECOND)
}

/// Returns the fields of a process that follow the name of its program.
fn status(pid: u32) -> Option<Vec<String>> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some(text.rsplit_once(") ")?.1.split(' ').map(String::from).collect())
}

fn ticks(pid: u32) -> Option<u64> {
    /// The places of `utime`, `stime`, `cutime` and `cstime`.
    const TIMES: Range<usize> = 11..15;
    status(pid)?.get(TIMES)?.iter().map(|field| field.parse::<u64>().ok()).sum()
}

fn children(parent: u32) -> Vec<u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| status(*pid).is_some_and(|it| it.get(1) == Some(&parent.to_string()))).collect()
}

fn private_bytes(pid: u32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
    let field =
        text.lines().find_map(|line| line.strip_prefix("Private_Dirty:")?.trim().strip_suffix(" kB"))?;
    Some(field.parse::<u64>().ok()? * 1024)
}

//! An operator who moves a slot with `redis-cli` or `valkey-cli` again and again, kills the tool at a random
//! request, and runs `fix`.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::network::Fuse;
use super::rig::Rig;
use crate::admin::resp::Connection;
use crate::lab::cluster::{Process, parse_view, wait_for};
use crate::lab::random::Random;
use crate::lab::tools;

/// A tool that takes longer waits for a node that a fault has stopped.
const TIMEOUT: Duration = Duration::from_secs(2);
/// A reshard of the slot has about this number of requests that count.
const REQUESTS: u64 = 16;

/// How the runs of the tools have ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Runs {
    /// The reshards that have moved their slot.
    pub reshards: u64,
    /// The runs of `reshard` and `fix` that were killed at a request.
    pub killed: u64,
    /// The runs of `fix` that have ended by themselves.
    pub fixes: u64,
}

impl std::ops::AddAssign for Runs {
    fn add_assign(&mut self, other: Self) {
        self.reshards += other.reshards;
        self.killed += other.killed;
        self.fixes += other.fixes;
    }
}

pub(super) struct Operator<'a> {
    tools: &'a [PathBuf],
    /// The announced address of each node, behind which the fuse counts.
    nodes: Vec<String>,
    fuse: Fuse,
    random: Random,
    runs: Runs,
}

impl<'a> Operator<'a> {
    pub(super) fn new(tools: &'a [PathBuf], rig: &Rig, seed: u64) -> Self {
        let nodes = (0..rig.cluster.nodes.len())
            .map(|at| format!("127.0.0.1:{}", rig.network.ports(at)[0]))
            .collect();
        Self { tools, nodes, fuse: rig.network.fuse(), random: Random::new(seed), runs: Runs::default() }
    }

    fn pick(&mut self, count: usize) -> usize {
        self.random.below(count as u64) as usize
    }

    /// Works until `stops` is set. A tool moves the lowest slot of its source, which is slot 0.
    pub(super) fn work(mut self, stops: &AtomicBool) -> io::Result<Runs> {
        while !self.tools.is_empty() && !stops.load(Ordering::Relaxed) {
            let at = self.pick(self.nodes.len());
            let entry = self.nodes[at].clone();
            let view =
                Connection::open(&entry, TIMEOUT / 8).and_then(|mut it| it.call(&["CLUSTER", "NODES"]));
            let view = view.ok().and_then(|it| parse_view(&it.text()?).ok()).unwrap_or_default();
            let masters = view.iter().filter(|it| it.slots.first().is_some_and(|it| !it.starts_with('[')));
            let (owners, others): (Vec<_>, Vec<_>) =
                masters.partition(|it| it.slots[0].split('-').next() == Some("0"));
            let mut is_moved = false;
            if let (Some(source), false) = (owners.first(), others.is_empty()) {
                let (target, pipeline) = (&others[self.pick(others.len())].id, 1 << self.pick(6));
                let line = format!(
                    "reshard {entry} --cluster-from {} --cluster-to {target} --cluster-slots 1 --cluster-yes \
                     --cluster-pipeline {pipeline}",
                    source.id
                );
                is_moved = self.run(&line)?;
                self.runs.reshards += u64::from(is_moved);
            }
            if !is_moved {
                // Clients use the slot as the tool has left it.
                std::thread::sleep(Duration::from_millis(self.random.below(200)));
                // Without an answer to its question, `fix` covers no slot whose master it has missed.
                self.runs.fixes += u64::from(self.run(&format!("fix {entry}"))?);
            }
        }
        Ok(self.runs)
    }

    /// Runs a tool, and kills about half of these runs. Returns whether it has succeeded.
    fn run(&mut self, line: &str) -> io::Result<bool> {
        self.fuse.light(self.random.below(2 * REQUESTS), self.random.below(2) == 0);
        let tool = &self.tools[self.pick(self.tools.len())];
        let mut command = Command::new(tool);
        command.arg("--cluster").args(line.split(' '));
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let child =
            child.map_err(|e| io::Error::new(e.kind(), format!("running {}: {e}", tool.display())))?;
        let (mut child, begun) = (Process(child), Instant::now());
        while !self.fuse.has_blown_within(Duration::from_millis(2)) && begun.elapsed() < TIMEOUT {
            if let Some(status) = child.0.try_wait()? {
                return Ok(!self.fuse.put_out() && status.success());
            }
        }
        drop(child);
        self.runs.killed += u64::from(self.fuse.put_out());
        Ok(false)
    }
}

/// Runs `fix` in a cluster without faults, until `check` finds nothing.
pub(super) fn close_slots(tools: &[PathBuf], rig: &Rig) -> io::Result<()> {
    let Some(tool) = tools.first().map(|it| it.to_string_lossy()) else { return Ok(()) };
    let run = |name: &str| {
        tools::run(&tool, &["--cluster", name, &rig.node(0).address()], "yes\nyes\nyes\n", 10 * TIMEOUT)
    };
    wait_for("fix closes the slot", || {
        let is_closed = run("check")?.status.success();
        match is_closed {
            true => Ok(true),
            false => Err(io::Error::other(run("fix")?.text())),
        }
    })
}

//! Starts the atomic migration that a server has, and notices if it fails.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use crate::admin::client::{Access, Peer};
use crate::admin::manager::jobs::Phase;
use crate::lab::cluster::Node;

/// The time limit for one reply.
const PATIENCE: Duration = Duration::from_secs(600);
/// The least time between two looks at the job.
const BETWEEN_CHECKS: Duration = Duration::from_millis(500);

/// A job between two masters.
pub(super) struct Job {
    /// The master that starts and lists it, and its name.
    asked: (Peer, NodeId),
    target: NodeId,
    atomic: Atomic,
    checked: Instant,
}

impl Job {
    pub(super) fn new(source: &Node, target: &Node) -> io::Result<Self> {
        let open = |node: &Node| {
            Peer::open("127.0.0.1", node.port, &Access { patience: PATIENCE, ..Access::default() })
        };
        let id =
            |node: &Node| node.id()?.parse::<NodeId>().map_err(|_| io::Error::other("a node has no name"));
        let atomic = open(source)?.atomic()?.ok_or_else(|| io::Error::other("it has no atomic migration"))?;
        let (from, to) = (id(source)?, id(target)?);
        let asked = if atomic.asks(from, to) == from { (open(source)?, from) } else { (open(target)?, to) };
        Ok(Self { asked, target: to, atomic, checked: Instant::now() })
    }

    /// Begins to move this number of slots. They are the first ones.
    pub(super) fn start(&mut self, slots: u16) -> io::Result<()> {
        let start =
            format!("CLUSTER {}", self.atomic.start(&format!("0 {}", slots - 1), self.target.as_str()));
        self.checked = Instant::now();
        self.asked.0.call(&Vec::from_iter(start.split(' ')))?.ok().map(drop)
    }

    /// Fails if the job has failed. It asks the server only from time to time.
    pub(super) fn check(&mut self) -> io::Result<()> {
        if self.checked.elapsed() >= BETWEEN_CHECKS {
            self.protocol()?;
            self.checked = Instant::now();
        }
        Ok(())
    }

    /// Returns the migration that the job uses.
    ///
    /// # Errors
    /// When the job has failed.
    pub(super) fn protocol(&mut self) -> io::Result<Atomic> {
        let records = self.asked.0.jobs_of(self.asked.1, self.atomic)?.map_err(io::Error::other)?;
        match records.first() {
            Some(job) if job.phase <= Phase::Done => Ok(job.atomic),
            Some(job) => Err(io::Error::other(format!("the job has ended: {}", job.said()))),
            None => Err(io::Error::other("the job is not listed")),
        }
    }
}

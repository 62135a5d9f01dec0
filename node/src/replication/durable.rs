//! WAITAOF: which append-only files have the writes of a client on disk.
//!
//! A replica names its durable offset in each acknowledgement: `REPLCONF ACK offset FACK offset`.

use std::collections::VecDeque;

use crate::engine::{Control, Server};
use crate::persistence::Aof;

/// The error of a client that waits for an append-only file which is switched off.
pub(crate) const NO_AOF: &str = "WAITAOF cannot be used when numlocal is set but appendonly is disabled.";

/// A replica remembers this number of offsets that are not durable yet.
const MAX_PENDING: usize = 256;

/// What WAITAOF asks of this server's own file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileWait {
    /// The group with the last write of the client.
    pub(crate) group: u64,
    /// Whether the client waits for that group: 0 or 1.
    pub(crate) local: i64,
}

/// How much of the stream of one connection with a master is durable.
#[derive(Debug, Default)]
pub(super) struct DurableOffset {
    /// Groups of the append-only file, each with an offset that is durable with it.
    pending: VecDeque<(u64, i64)>,
    pub(super) reached: Option<i64>,
}

impl DurableOffset {
    /// Notes that the writes up to an offset are handed to the file. Returns whether the durable offset
    /// has changed.
    pub(super) fn advance(&mut self, aof: &Aof, offset: i64) -> bool {
        let (before, last, durable) = (self.reached, aof.last_group(), aof.durable());
        if self.pending.back().is_some_and(|(group, _)| *group == last) {
            self.pending.pop_back();
        } else if self.pending.len() == MAX_PENDING {
            // A forgotten offset is reported with the next one.
            self.pending = self.pending.iter().copied().skip(1).step_by(2).collect();
        }
        self.pending.push_back((last, offset));
        let count = self.pending.partition_point(|(group, _)| Some(*group) <= durable);
        let latest = self.pending.drain(..count).next_back().map(|(_, offset)| offset);
        self.reached = durable.and(latest.or(before));
        self.reached != before
    }
}

impl Control {
    /// Returns whether this server has the writes of a client on disk, and how many replicas have.
    pub(crate) fn durable_copies(&self, wait: FileWait, offset: i64) -> [i64; 2] {
        let replicas = self.replicas().filter(|(_, it)| it.is_online() && it.durable >= Some(offset));
        [(self.aof.durable() >= Some(wait.group)).into(), replicas.count() as i64]
    }
}

impl Server<'_> {
    /// Lets waiting clients and the master know how much of the append-only file is durable.
    pub(crate) fn announce_durable(&mut self) {
        self.serve_wait();
        if let Some(client) = self.control.replication.master.as_ref().and_then(|master| master.client) {
            self.control.clients[client].outbox.wake.notify_one();
        }
    }
}

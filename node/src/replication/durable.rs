//! WAITAOF: which append-only files have the writes of a client on disk.
//!
//! A replica names its durable offset in each acknowledgement: `REPLCONF ACK offset FACK offset`.

use slotproof_model::shard::commit::Progress;
use slotproof_model::shard::durability::Copies;

use crate::engine::{Control, Server};

/// The error of a client that waits for an append-only file which is switched off.
pub(crate) const NO_AOF: &str = "WAITAOF cannot be used when numlocal is set but appendonly is disabled.";

/// What WAITAOF asks of this server's own file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileWait {
    /// The group with the last write of the client.
    pub(crate) group: u64,
    /// Whether the client waits for that group.
    pub(crate) local: bool,
}

impl Control {
    /// Returns the copies that WAIT counts, or with `files` those that WAITAOF counts.
    pub(super) fn copies(&self, offset: i64, files: Option<FileWait>) -> Copies {
        let all = self.replicas().map(|(_, replica)| replica.progress());
        match files {
            Some(wait) => Copies::on_disk(&self.aof.facts(), wait.group, offset, all.map(Progress::on_disk)),
            None => Copies::in_memory(offset, all.filter_map(Progress::in_memory)),
        }
    }
}

impl Server<'_> {
    /// Lets waiting clients and the master know how much of the append-only file is durable.
    pub(crate) fn announce_durable(&mut self) {
        self.serve_wait();
        self.control.wake_master_link();
    }
}

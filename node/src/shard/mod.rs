//! What a server knows of its shard: the replication stream, its replicas and its master.
//!
//! There is one stream and one backlog of it. Each replica has a position in it, and its connection
//! sends the bytes directly from the backlog. A server that follows a master passes on the master's
//! bytes unchanged, so the offsets are the same on all servers.
//!
//! The engine holds this state and adds to the stream. `replication` talks to the other servers.

mod backlog;
mod failover;
mod joining;
mod lineage;
mod master;
mod replica;
mod report;
mod unapplied;

use std::collections::{BTreeSet, VecDeque};

use crate::config::{Config, key};
use crate::place::Place;
use joining::StaysOut;
use lineage::Driven;

pub(crate) use backlog::ADOPTED;
pub use backlog::Backlog;
pub(crate) use failover::Failover;
pub(crate) use joining::{Lender, MOST_LENDERS};
pub(crate) use lineage::seed;
pub(crate) use master::{CurrentData, Loads};
pub use master::{Link, Master};
pub(crate) use replica::{DumpContents, Replica, SharedDump, Stage};
pub(crate) use report::{NAME_CAPABILITY, Report, named_node};
pub(crate) use unapplied::{Record, Unapplied};

/// A backlog is not smaller than this, in bytes (server.h `CONFIG_REPL_BACKLOG_MIN_SIZE`).
const LEAST_BACKLOG: i64 = 16 * 1024;

/// What a server knows of its replicas and of its master.
#[derive(Debug, Default)]
pub struct Replication {
    pub(crate) lineage: Driven,
    /// The database that the stream had selected when the file was saved that this master has loaded.
    pub(crate) loaded_db: usize,
    /// The replica whose data this master wants to copy, before it joins the cluster.
    pub(crate) lender: Option<Lender>,
    /// The last part of the stream. Absent until a replica or a loaded file needs it.
    pub(crate) backlog: Option<Backlog>,
    pub(crate) blocks: Blocks,
    /// The length of the stream while there is no backlog, in bytes.
    pub(crate) position: u64,
    /// The clients that are replicas, in the order in which they came.
    pub(crate) replicas: Vec<Place>,
    /// The dump that is on its way to replicas.
    pub(crate) dump: Option<SharedDump>,
    /// The master that this server follows.
    pub(crate) master: Option<Master>,
    /// What this node tells its master with each acknowledgement.
    pub(crate) report: Report,
    /// How often the connection with a master has ended, or the role has changed.
    pub(crate) breaks: u64,
    pub(crate) failover: Option<Failover>,
    /// Whether all writes wait, because a replica takes over by CLUSTER FAILOVER.
    pub(crate) awaits_successor: bool,
    /// Whether the pause for a successor holds reads too.
    pub(crate) holds_reads: bool,
    /// Keys with an expiry that clients have written to this server although it is a replica. The
    /// master does not know of them.
    pub(crate) own_expiring: VecDeque<(usize, Box<[u8]>)>,
    /// Clients that have called WAIT or WAITAOF. For some of them the wait may have ended.
    pub(crate) waiting: BTreeSet<Place>,
    pub(crate) unapplied: Unapplied,
    /// Present while this node does not join its cluster.
    pub(crate) stays_out: Option<StaysOut>,
    /// How the last dump of a master is loaded.
    pub(crate) loads: Loads,
    /// Whether the data is dropped for a dump that is not loaded.
    pub(crate) has_dropped_data: bool,
    /// Whether the append-only file may still be that from before the last dump of a master.
    pub(crate) rewrites_aof: bool,
    /// Whether the replicas have to be asked for their offsets.
    pub(crate) asks: bool,
    /// Whether the cluster node has to report its slots again: a replica has begun to read the
    /// stream, or a client has gone whose request was to give slots to this node.
    pub(crate) joined: bool,
    /// Since when there has been no replica, as Unix time in milliseconds.
    pub(crate) alone_since_ms: i64,
    /// When the work that is due each second was last done, as Unix time in milliseconds.
    pub(crate) worked_ms: i64,
    /// How often the work that is due each second was done.
    pub(crate) rounds: i64,
}

impl Replication {
    /// Whether a client is the one that repeats the stream of the master.
    pub(crate) fn is_master_client(&self, client: Place) -> bool {
        self.master.as_ref().is_some_and(|master| master.client == Some(client))
    }

    /// Whether the cluster node has to report its slots again, since this was last asked.
    pub(crate) fn take_joined(&mut self) -> bool {
        std::mem::take(&mut self.joined)
    }

    /// Whether all writes wait, because a replica takes over by CLUSTER FAILOVER.
    pub(crate) fn awaits_successor(&self) -> bool {
        self.awaits_successor
    }

    /// Notes that this server had replicas before its start. One of them may have replaced it.
    pub(crate) fn had_replicas(&mut self, now_ms: i64) {
        self.alone_since_ms = now_ms;
    }

    /// Returns how many bytes the stream has had. This is the offset of its last byte.
    pub fn position(&self) -> u64 {
        self.backlog.as_ref().map_or(self.position, Backlog::end)
    }

    /// The part of the stream that is kept.
    pub fn backlog(&self) -> Option<&Backlog> {
        self.backlog.as_ref()
    }

    /// The master that this server follows.
    pub fn master(&self) -> Option<&Master> {
        self.master.as_ref()
    }

    /// Whether replicas take a dump.
    pub(crate) fn is_dumping(&self) -> bool {
        self.dump.is_some()
    }

    /// How many keys with an expiry clients have written to this server although it is a replica.
    pub(crate) fn own_expiring(&self) -> usize {
        self.own_expiring.len()
    }

    /// Lets these keys follow SWAPDB.
    pub(crate) fn swap_own_expiring(&mut self, first: usize, second: usize) {
        for (number, _) in self.own_expiring.iter_mut().filter(|it| [first, second].contains(&it.0)) {
            *number = if *number == first { second } else { first };
        }
    }

    /// The clients that are replicas.
    pub(crate) fn replicas(&self) -> &[Place] {
        &self.replicas
    }

    /// Returns by how many bytes the backlog exceeds its configured size. Slow replicas need that
    /// memory, and no key is evicted for it. Of the default size only Redis's default counts, so that a small
    /// `maxmemory` has as much room for keys as there.
    pub(crate) fn excess(&self, config: &Config) -> usize {
        const DEFAULT: usize = 10 << 20;
        const OF_REDIS: usize = 1 << 20;
        let (memory, size) = (self.backlog.as_ref().map_or(0, Backlog::memory), backlog_size(config));
        memory.saturating_sub(if size == DEFAULT { OF_REDIS } else { size })
    }

    /// Notes that the master has asked for the offset of this server.
    pub(crate) fn note_ack_request(&mut self) {
        if let Some(master) = &mut self.master {
            master.ack_requested = true;
        }
    }
}

/// The size of the backlog, in bytes.
pub(crate) fn backlog_size(config: &Config) -> usize {
    usize::try_from(config.int(key::REPL_BACKLOG_SIZE).max(LEAST_BACKLOG)).unwrap_or(usize::MAX)
}

/// Where the stream has blocks.
#[derive(Debug, Default)]
pub(super) struct Blocks {
    pub(crate) part: slotproof_model::shard::OwnPart,
    /// Whether the bytes that are about to be added have one.
    pub(crate) is_coming: bool,
}

impl Replication {
    /// Notes that the running request is a block, and that the stream gets it as it is.
    pub(crate) fn expect_block(&mut self) {
        self.blocks.is_coming = self.backlog.is_some();
    }
}

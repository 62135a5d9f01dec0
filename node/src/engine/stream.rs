//! Adds writes to the replication stream, and wakes the replicas that read it.

use std::borrow::Cow;

use super::{Close, Control, Server};
use crate::resp::OwnedArgs;
use crate::shard::backlog_size;

impl Control {
    /// The offset of the last byte of the stream that this server has written, or has repeated as a
    /// replica.
    pub fn replication_offset(&self) -> i64 {
        i64::try_from(self.replication.position()).unwrap_or(i64::MAX)
    }

    /// Returns the offset that this node reports to the cluster. It is 0 if its data is not complete.
    pub(crate) fn cluster_offset(&self) -> u64 {
        self.replication.lineage().announced_offset(self.replication.position())
    }
}

impl Server<'_> {
    /// Adds writes of this server to the stream, unless it follows a master.
    pub(super) fn feed_replicas(&mut self, writes: Cow<'_, [u8]>) {
        if self.control.replication.master.is_none() {
            self.extend_stream(writes);
        }
    }

    /// Adds bytes to the stream, and wakes the connections of the replicas.
    pub(crate) fn extend_stream(&mut self, bytes: Cow<'_, [u8]>) {
        let Some(backlog) = &mut self.control.replication.backlog else { return };
        let before = backlog.memory();
        backlog.append(bytes);
        let has_grown = backlog.memory() != before;
        for i in 0..self.control.replication.replicas.len() {
            let client = self.control.replication.replicas[i];
            if has_grown {
                self.check_output(client);
            }
            self.control.clients[client].outbox.wake.notify_one();
        }
        if has_grown {
            self.trim_backlog();
        }
    }

    /// Drops the oldest bytes if the backlog is larger than configured and no replica needs them.
    pub(crate) fn trim_backlog(&mut self) {
        let control = &mut *self.control;
        let (clients, replication) = (&control.clients, &mut control.replication);
        let open = replication.replicas.iter().map(|&place| &clients[place]);
        let open = open.filter(|session| session.close != Close::Now);
        let needed = open.filter_map(|session| session.replica.as_ref()?.needs()).min();
        if let Some(backlog) = &mut replication.backlog {
            backlog.trim(backlog_size(&control.config), needed.unwrap_or(u64::MAX));
        }
    }

    /// Asks the replicas for their offsets, if something waits for them. While a replica takes over
    /// by CLUSTER FAILOVER, the request waits, because it would be part of the stream.
    pub(super) fn ask_replicas(&mut self) {
        let replication = &mut self.control.replication;
        if !replication.awaits_successor && std::mem::take(&mut replication.asks) {
            self.control.propagation.add_for_replicas(OwnedArgs::new(["REPLCONF", "GETACK", "*"]).args());
        }
    }

    /// Asks the replicas for their offsets now.
    pub(crate) fn ask_for_offsets(&mut self) {
        self.control.replication.asks |= !self.control.replication.replicas.is_empty();
        self.hand_over();
    }
}

//! WAIT and WAITAOF: which replicas and append-only files have the writes of a client.
//!
//! A replica names its durable offset in each acknowledgement: `REPLCONF ACK offset FACK offset`.

use slotproof_model::shard::commit::Progress;
use slotproof_model::shard::durability::Copies;

use super::{Blocked, Control, FileWait, Place, Server, Unblocked, Waiting};
use crate::resp::Reply;

/// The error of a client that waits for an append-only file which is switched off.
pub(crate) const NO_AOF: &str = "WAITAOF cannot be used when numlocal is set but appendonly is disabled.";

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

impl Control {
    /// Whether WAIT, or with `files` WAITAOF, need not wait any longer.
    pub(crate) fn has_copies(&self, offset: i64, files: Option<FileWait>, wanted: i64) -> bool {
        self.copies(offset, files).suffice(files.is_some_and(|it| it.local), wanted)
    }

    /// Writes the reply of WAIT, or with `files` that of WAITAOF.
    pub(crate) fn count_copies(&self, offset: i64, files: Option<FileWait>, reply: &mut Reply) {
        let copies = self.copies(offset, files);
        if files.is_some() {
            reply.array(2);
            reply.int(copies.local.into());
        }
        reply.int(copies.replicas);
    }

    /// Ends a turn, before which `requests` had been propagated: the client's next WAIT asks for the stream up to
    /// `offset`. A wait itself moves nothing, or a repeated one could count fewer copies than the first.
    pub(crate) fn note_last_write(&mut self, client: Place, requests: u64, offset: i64) {
        let session = &mut self.clients[client];
        let has_only_waited = matches!(session.last_command, "wait" | "waitaof")
            && (requests == self.propagation.requests()
                || matches!(session.blocked, Some(Blocked { why: Waiting::Replicas { .. }, .. })));
        if !has_only_waited {
            session.last_write = Some(offset);
        }
    }

    /// Whether the running turn of a client has written something.
    pub(crate) fn turn_has_written(&self) -> bool {
        let propagation = &self.propagation;
        propagation.has_writes() || self.turn.is_some_and(|(_, before)| before != propagation.requests())
    }
}

impl Server<'_> {
    /// Ends the wait of clients whose WAIT or WAITAOF has enough acknowledgements.
    pub(crate) fn serve_wait(&mut self) {
        for client in std::mem::take(&mut self.control.replication.waiting) {
            let blocked = self.control.clients.get(client).and_then(|session| session.blocked.as_ref());
            let Some(&Blocked { why: Waiting::Replicas { offset, wanted }, .. }) = blocked else { continue };
            let files = self.control.clients[client].file_wait;
            if files.is_some_and(|it| it.local) && !self.control.aof.is_on() {
                self.unblock(client, Unblocked::Refused(NO_AOF));
            } else if self.control.has_copies(offset, files, wanted) {
                self.unblock(client, Unblocked::TimedOut);
            } else {
                self.control.replication.waiting.insert(client);
            }
        }
    }

    /// Makes a client wait until `wanted` replicas have acknowledged an offset.
    pub(crate) fn wait_for_replicas(
        &mut self,
        client: Place,
        wanted: i64,
        offset: i64,
        files: Option<FileWait>,
        until_ms: Option<i64>,
    ) {
        self.control.clients[client].file_wait = files;
        let why = Waiting::Replicas { offset, wanted };
        self.control.clients[client].blocked = Some(Blocked { why, until_ms });
        self.control.replication.waiting.insert(client);
        self.control.replication.asks |= wanted > 0;
    }

    /// Returns the offset after a client's last write.
    pub(crate) fn last_write(&mut self, client: Place) -> i64 {
        if self.control.turn_has_written() {
            self.hand_over();
            self.control.clients[client].last_write = None;
        }
        let now = self.control.replication_offset();
        *self.control.clients[client].last_write.get_or_insert(now)
    }
}

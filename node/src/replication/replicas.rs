//! Lets replicas join, takes their acknowledgements, and disconnects those that fall silent.

use slotproof_model::shard::{Event, FullSync, Mismatch, Outcome};

use crate::config::key;
use crate::engine::{Close, Control, Place, Server};
use crate::shard::{Replica, Report, Stage, seed};
use crate::trace::ShardEvent;

impl Control {
    /// Whether the records of hand-overs let a full or a partial synchronisation of this client begin.
    pub(crate) fn may_feed(&self, client: Place, is_full: bool) -> bool {
        match &self.cluster {
            Some(cluster) => cluster.may_feed(self.clients[client].node, is_full),
            // The hook is absent while it runs.
            None => !self.cluster_enabled(),
        }
    }
}

impl Server<'_> {
    /// Lets a replica continue the stream at an offset, if this server has the same history and
    /// still keeps the bytes. Returns how many bytes the replica gets.
    pub(crate) fn continue_replica(&mut self, client: Place, id: &[u8], offset: i64) -> Option<u64> {
        // Earlier writes are part of the stream.
        self.hand_over();
        if u64::try_from(offset).is_ok_and(|next| next > 0 && self.control.misses_block(client, next - 1)) {
            let name = self.control.clients[client].replica_name();
            self.control.log.notice(&format!(
                "Replica {name} needs a dump, because it cannot read the blocks of an import"
            ));
            return None;
        }
        let stream = self.stream();
        let result = self.control.replication.lineage().continuation(&stream, id, offset);
        self.control.trace.shard(|| {
            // An id has 40 bytes, so the start of a longer text does not match either.
            ShardEvent::Continuation { stream, id: id[..id.len().min(64)].to_vec(), from: offset, result }
        });
        let position = match result {
            Ok(position) => position,
            Err(why) => {
                self.log_full_sync(client, why, id, offset);
                return None;
            }
        };
        self.note_served(true);
        let (control, bytes) = (&mut *self.control, stream.offset - position);
        let name = control.clients[client].replica_name();
        control.clients[client].replica =
            Some(Box::new(Replica::new(Stage::Online, position, self.data.now_ms)));
        control.replication.replicas.push(client);
        control.replication.joined = true;
        control.aof.renew_mark();
        control.log.notice(&format!(
            "Partial resynchronization request from {name} accepted. Sending {bytes} bytes of backlog starting from \
             offset {offset}."
        ));
        self.note_newcomer(client);
        Some(bytes)
    }

    /// Logs why a replica that has asked for this id and offset needs a dump.
    fn log_full_sync(&self, client: Place, why: FullSync, id: &[u8], offset: i64) {
        let (log, history) = (&self.control.log, self.control.replication.lineage().history());
        let name = self.control.clients[client].replica_name();
        log.notice(&match why {
            _ if id.first() == Some(&b'?') => format!("Full resync requested by replica {name}"),
            FullSync::History(Mismatch::Id) => format!(
                "Partial resynchronization not accepted: Replication ID mismatch (Replica asked for '{}', my \
                 replication IDs are '{}' and '{}')",
                String::from_utf8_lossy(&id[..id.len().min(64)]),
                history.id(),
                history.second_id(),
            ),
            FullSync::History(Mismatch::Offset(most)) => format!(
                "Partial resynchronization not accepted: Requested offset for second ID was {offset}, but I can \
                 reply up to {most}"
            ),
            _ => format!(
                "Unable to partial resync with replica {name} for lack of backlog (Replica request was: {offset})."
            ),
        });
        if why == FullSync::Backlog && offset.saturating_sub(1) > self.control.replication_offset() {
            log.warning(&format!(
                "Warning: replica {name} tried to PSYNC with an offset that is greater than the master \
                 replication offset."
            ));
        }
    }

    /// Makes a client a replica, which gets a dump of all keys and then the stream. `is_old` says
    /// that it connected with SYNC.
    pub(crate) fn add_replica(&mut self, client: Place, is_old: bool) {
        let now = self.data.now_ms;
        self.control.stats.full_dumps += 1;
        let handshake = &self.control.clients[client].handshake;
        let (has_eof, only_dump) = (handshake.eof, handshake.rdb_only);
        let replica = Replica { is_old, only_dump, ..Replica::new(Stage::Waiting, 0, now) };
        let session = &mut self.control.clients[client];
        session.replica = Some(Box::new(replica));
        if self.control.config.yes(key::REPL_DISABLE_TCP_NODELAY)
            && let Some(stream) = &session.stream
        {
            stream.borrow().set_nodelay(false);
        }
        self.control.replication.replicas.push(client);
        self.note_newcomer(client);
        self.note_served(!only_dump);
        let (log, config) = (&self.control.log, &self.control.config);
        if self.control.replication.dump.is_some() {
            if !self.join_dump(client) {
                self.control.log.notice("Current BGSAVE has socket target. Waiting for next BGSAVE for SYNC");
            }
        } else if config.yes(key::REPL_DISKLESS_SYNC) && has_eof && self.dump_delay_seconds() > 0 {
            log.notice("Delay next BGSAVE for diskless SYNC");
            self.start_due_dump();
        } else {
            self.start_dump_for_replicas();
        }
    }

    /// Notes the offset that a replica acknowledges.
    pub(crate) fn acknowledge(&mut self, client: Place, offset: i64, durable: Option<i64>, report: Report) {
        let (now, end) = (self.data.now_ms, self.control.replication_offset());
        // It may have taken all of its dump a moment ago.
        self.end_taken_dumps();
        let session = &mut self.control.clients[client];
        let Some(replica) = &mut session.replica else { return };
        if offset > replica.acknowledged || offset >= end {
            replica.advanced_ms = now;
        }
        let counts = replica.is_online() && self.control.splits.table.counts_replica(session.reads_splits);
        let confirmation = session.node.zip(report.confirmation).filter(|_| counts);
        let lease_ms = report.lease_ms;
        (replica.report, replica.durable) = (report, durable);
        self.control.moves.wake_jobs();
        replica.acknowledged = replica.acknowledged.max(offset);
        replica.heard_ms = now;
        if replica.stage == Stage::Online {
            replica.awaits_ack = false;
            session.outbox.wake.notify_one();
        }
        if let Some((node, confirmation)) = confirmation {
            self.control.hear_confirmation(node, confirmation);
            if let Some(asked_ms) = lease_ms {
                self.control.note_lease_request(node, asked_ms);
            }
            self.send_committed();
        }
        self.serve_wait();
        self.send_answers();
    }

    /// Handles an empty line, with which a replica says that it is still there.
    pub(crate) fn handle_keepalive(&mut self, client: Place) {
        if let Some(replica) = &mut self.control.clients[client].replica {
            replica.heard_ms = self.data.now_ms;
        }
    }

    /// Sends a sign of life to replicas that wait for a dump, and disconnects replicas that have
    /// been silent for too long.
    pub(super) fn check_replicas(&mut self) {
        let limit = self.control.config.int(key::REPL_TIMEOUT).saturating_mul(1000);
        let now = self.data.now_ms;
        let is_collected = self.control.replication.dump.as_ref().is_some_and(|dump| dump.is_collected);
        let made = self.control.replication.dump.as_ref().map_or(0, |dump| dump.pieces.end());
        for i in 0..self.control.replication.replicas.len() {
            let client = self.control.replication.replicas[i];
            let session = &self.control.clients[client];
            let Some(replica) = session.replica.as_deref().filter(|_| session.close == Close::Open) else {
                continue;
            };
            let (since, kind) = match replica.stage {
                Stage::Online if replica.is_old => continue,
                Stage::Online => (replica.heard_ms, "streaming sync"),
                Stage::TakesDump if !is_collected && replica.dump_taken >= made => {
                    // It has taken all that there is, and waits for a slower replica.
                    if let Some(replica) = &mut self.control.clients[client].replica {
                        replica.taken_ms = now;
                    }
                    continue;
                }
                Stage::TakesDump if !is_collected => (replica.taken_ms, "full sync"),
                Stage::Waiting | Stage::TakesDump => {
                    self.control.clients[client].outbox.send(b"\n");
                    continue;
                }
            };
            if now - since > limit {
                let name = session.replica_name();
                self.control.log.warning(&format!("Disconnecting timedout replica ({kind}): {name}"));
                self.control.clients[client].kill();
            }
        }
    }

    /// Disconnects a replica that has sent a command with a reply, because it would take the reply
    /// for a part of the stream.
    pub(crate) fn refuse_reply(&mut self, client: Place, reply: &[u8]) {
        let (session, log) = (&self.control.clients[client], &self.control.log);
        let (command, name) = (session.last_command, session.replica_name());
        if let Some((b'-', why)) = reply.split_first() {
            self.control.stats.unexpected_errors += 1;
            let why = String::from_utf8_lossy(why);
            log.warning(&format!(
                "== CRITICAL == This master is sending an error to its replica: '{}' after processing the command \
                 '{command}'",
                why.trim_end()
            ));
        }
        log.warning(&format!("Replica generated a reply to command '{command}', disconnecting it: {name}"));
        self.control.clients[client].kill();
    }

    /// Notes that this server accepts a replica. `with_stream` is false if that wants only a dump.
    fn note_served(&mut self, with_stream: bool) {
        if self.lineage_step(Event::Serves { with_stream, seed: seed() }) != Outcome::StreamBegins {
            return;
        }
        let history = self.control.replication.lineage().history();
        self.control.log.notice(&format!(
            "Replication backlog created, my new replication IDs are '{}' and '{}'",
            history.id(),
            history.second_id()
        ));
    }
}

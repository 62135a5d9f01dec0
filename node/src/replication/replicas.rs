//! The clients that are replicas: how they join, which offsets they acknowledge, and which clients
//! wait for that.

use std::net::SocketAddr;

use slotproof_model::shard::commit::{LeastReplicas, Progress};
use slotproof_model::shard::{FullSync, Mismatch};

use super::dumps::SharedDump;
use super::{FileWait, Link, NO_AOF, Replication, Report};
use crate::config::key;
use crate::engine::{Blocked, Close, Command, Control, Flag, Place, Server, Session, Unblocked, Waiting};
use crate::replication::Backlog;
use crate::resp::Reply;
use crate::trace::ShardEvent;

/// The stage of a replica's synchronization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It waits for a dump.
    Waiting,
    /// It takes a dump. Writes that follow the dump wait in the backlog.
    TakesDump,
    /// It takes the stream.
    Online,
}

impl Stage {
    /// What INFO calls it. Redis has another word for a dump that comes from a file.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Waiting | Self::TakesDump => "wait_bgsave",
            Self::Online => "online",
        }
    }
}

/// What the server knows of a client that is a replica.
#[derive(Debug)]
pub(crate) struct Replica {
    /// The stage of its synchronization.
    pub stage: Stage,
    /// When it asked for a dump, as Unix time in milliseconds.
    pub(super) since_ms: i64,
    /// How much of the dump it has taken, in bytes.
    pub(super) dump_taken: u64,
    /// Its position in the stream.
    pub(super) position: u64,
    /// The offset that it has acknowledged.
    pub acknowledged: i64,
    /// The offset up to which its append-only file is durable.
    pub(super) durable: Option<i64>,
    /// When the server last heard from it, as Unix time in milliseconds.
    pub heard_ms: i64,
    /// When it last acknowledged more than before, or all that there is, as Unix time in milliseconds.
    pub(crate) advanced_ms: i64,
    /// What it has said with its last acknowledgement.
    pub(crate) report: Report,
    /// When it last took something, as Unix time in milliseconds.
    pub(super) taken_ms: i64,
    /// Whether it connected with SYNC. Then it need not acknowledge anything.
    pub(super) is_old: bool,
    /// Whether it wants only a dump, and no stream after it.
    pub(super) only_dump: bool,
    /// Whether it gets the stream only after it has acknowledged the dump. Some replicas find the
    /// end of a dump only if nothing follows it at once.
    pub(super) awaits_ack: bool,
}

impl Replica {
    fn new(stage: Stage, position: u64, now_ms: i64) -> Self {
        Self {
            stage,
            since_ms: now_ms,
            dump_taken: 0,
            position,
            acknowledged: 0,
            durable: None,
            heard_ms: now_ms,
            advanced_ms: now_ms,
            report: Report::default(),
            taken_ms: now_ms,
            is_old: false,
            only_dump: false,
            awaits_ack: false,
        }
    }

    /// Whether it takes the stream. A client that wants only a dump never does: it finds the end of
    /// the dump only if nothing follows, and it is no copy of later writes.
    pub(crate) fn is_online(&self) -> bool {
        self.stage == Stage::Online && !self.only_dump
    }

    /// Returns what the model judges its offsets by.
    pub(crate) fn progress(&self) -> Progress {
        Progress { is_online: self.is_online(), applied: self.acknowledged, durable: self.durable }
    }

    /// Returns the position from which it needs the stream. `None` if it does not need the stream
    /// yet, or never.
    pub(super) fn needs(&self) -> Option<u64> {
        (self.stage != Stage::Waiting && !self.only_dump).then_some(self.position)
    }
}

impl Replication {
    /// Returns the next bytes for a replica in pieces, from its dump or from the stream.
    pub(crate) fn next_for<'a>(&'a self, replica: &Replica) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let (source, position) = match replica.stage {
            Stage::TakesDump => (self.dump.as_ref().map(|dump| &dump.pieces), replica.dump_taken),
            Stage::Online if replica.is_online() && !replica.awaits_ack => {
                (self.backlog.as_ref(), replica.position)
            }
            Stage::Waiting | Stage::Online => (None, 0),
        };
        source.into_iter().flat_map(move |source| source.pieces(position))
    }

    /// Notes that a replica has taken this number of the bytes that [`Replication::next_for`]
    /// returned.
    pub(crate) fn taken(&self, replica: &mut Replica, bytes: usize, now_ms: i64) {
        replica.taken_ms = now_ms;
        if replica.stage == Stage::Online {
            replica.position += bytes as u64;
        } else if let Some(dump) = &self.dump {
            replica.dump_taken += bytes as u64;
            dump.wake.notify_one();
        }
    }

    /// How many bytes wait for a replica.
    pub(crate) fn waiting_for(&self, replica: &Replica) -> usize {
        let left = |stream: &Backlog, position: u64| stream.end().saturating_sub(position);
        let dump = self.dump.as_ref().filter(|_| replica.stage == Stage::TakesDump);
        let dump = dump.map_or(0, |dump| left(&dump.pieces, replica.dump_taken) + dump.ready() as u64);
        let stream = replica.needs().zip(self.backlog.as_ref());
        let stream = stream.map_or(0, |(position, backlog)| left(backlog, position));
        usize::try_from(dump + stream).unwrap_or(usize::MAX)
    }

    /// Whether a replica can not get all of its dump, because more of it was ready than may wait.
    pub(crate) fn is_cut(&self, replica: &Replica) -> bool {
        replica.stage == Stage::TakesDump && self.dump.as_ref().is_some_and(SharedDump::is_cut)
    }
}

impl Session {
    /// Returns the address and the port at which a replica serves clients. The port is 0 if the
    /// replica has not reported it.
    pub(crate) fn replica_address(&self) -> (String, u16) {
        let ip = match &self.handshake.ip[..] {
            "" => self
                .peer
                .parse()
                .map_or(String::new(), |peer: SocketAddr| peer.ip().to_canonical().to_string()),
            ip => ip.to_owned(),
        };
        (ip, self.handshake.port)
    }

    /// Returns the name of a replica in the log.
    pub(crate) fn replica_name(&self) -> String {
        match self.replica_address() {
            (ip, 0) => format!("{ip}:<unknown-replica-port>"),
            (ip, port) if ip.contains(':') => format!("[{ip}]:{port}"),
            (ip, port) => format!("{ip}:{port}"),
        }
    }
}

impl Control {
    /// The sessions of all replicas, in the order in which they came.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = (&Session, &Replica)> {
        let sessions = self.replication.replicas.iter().map(|&place| &self.clients[place]);
        sessions.filter_map(|session| Some((session, session.replica.as_deref()?)))
    }

    /// Whether a replica reads the stream, but so slowly that an import should wait for it. Otherwise
    /// its buffer would overflow.
    pub(crate) fn replica_falls_behind(&self, now_ms: i64) -> bool {
        const MOST_BYTES: usize = 4 << 20;
        const STALLED_MS: i64 = 1000;
        self.replicas().any(|(_, replica)| {
            replica.is_online()
                && now_ms - replica.taken_ms < STALLED_MS
                && self.replication.waiting_for(replica) > MOST_BYTES.min(self.most_for_replicas() / 2)
        })
    }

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

    /// Whether the running turn of a client has written something.
    pub(crate) fn turn_has_written(&self) -> bool {
        let propagation = &self.propagation;
        propagation.has_writes() || self.turn.is_some_and(|(_, before)| before != propagation.requests())
    }

    /// Returns how many replicas are not too far behind (`min-replicas-max-lag`), or `None` if no
    /// number is required.
    pub(crate) fn good_replicas(&self, now_ms: i64) -> Option<i64> {
        let silence = |replica: &Replica| now_ms / 1000 - replica.heard_ms / 1000;
        let gate = &self.commit.gate;
        let counts =
            |session: &Session| !gate.holds_output() || session.node.is_some_and(|id| gate.has_member(id));
        let replicas = self.replicas().filter(|(session, _)| counts(session));
        self.least_replicas().good(replicas.map(|(_, it)| (it.progress(), silence(it))))
    }

    pub(crate) fn least_replicas(&self) -> LeastReplicas {
        let (count, max_lag_s) = (self.limits.min_replicas, self.config.int(key::MIN_REPLICAS_MAX_LAG));
        LeastReplicas { count, max_lag_s }
    }
}

impl Control {
    /// Whether [`Server::replication_refusal`] may refuse commands of a client.
    #[inline]
    pub(crate) fn is_restricted(&self, client: Place) -> bool {
        self.replication.master.is_some()
            || self.limits.min_replicas > 0
            || self.clients[client].replica.is_some()
    }

    /// Whether this server has lost its master, and does not serve old data.
    pub(crate) fn is_stale(&self) -> bool {
        self.replication.master.as_ref().is_some_and(|master| master.link != Link::Connected)
            && !self.config.yes(key::REPLICA_SERVE_STALE_DATA)
    }
}

/// The error of commands that need the connection with the master.
pub(crate) const MASTERDOWN: &str =
    "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";

impl Server<'_> {
    /// Returns the error if replication does not allow a client's command now.
    pub(crate) fn replication_refusal(&self, client: Place, command: &Command) -> Option<&'static str> {
        let control = &*self.control;
        let session = &control.clients[client];
        let queue = session.multi.as_ref().filter(|_| command.has(Flag::IsExec));
        let queued = |test: &dyn Fn(&Command) -> bool| {
            queue.is_some_and(|multi| multi.queue.iter().any(|(command, _)| test(command)))
        };
        let writes = |command: &Command| command.has(Flag::Write);
        if session.replica.is_some()
            && (command.takes_keys() || writes(command) || command.has(Flag::MayPropagate))
        {
            return Some("Replica can't interact with the keyspace");
        }
        if control.replication.master.is_none() {
            let lacks = control.least_replicas().refuses(control.good_replicas(self.data.now_ms));
            return (lacks && (writes(command) || queued(&writes)))
                .then_some("-NOREPLICAS Not enough good replicas to write.");
        }
        let is_read_only = control.config.yes(key::REPLICA_READ_ONLY) || control.commit.gate.has_view();
        if (writes(command) || queued(&writes)) && is_read_only {
            return Some("-READONLY You can't write against a read only replica.");
        }
        let needs_link = |command: &Command| !command.has(Flag::Stale);
        (control.is_stale() && (needs_link(command) || queued(&needs_link))).then_some(MASTERDOWN)
    }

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
        let confirmation = session.node.zip(report.confirmation).filter(|_| replica.is_online());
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
            self.control.commit.gate.hear(node, confirmation);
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

    /// Ends the wait of clients whose WAIT or WAITAOF has enough acknowledgements.
    pub(super) fn serve_wait(&mut self) {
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

    /// Forgets a client that was a replica.
    pub(crate) fn forget_replica(&mut self, client: Place) {
        self.forget_answer(client);
        let session = &mut self.control.clients[client];
        let Some(replica) = session.replica.take() else { return };
        let name = session.replica_name();
        session.node.into_iter().for_each(|node| self.control.commit.gate.forget(node));
        let replication = &mut self.control.replication;
        replication.replicas.retain(|&other| other != client);
        if replication.replicas.is_empty() {
            replication.alone_since_ms = self.data.now_ms;
        }
        if let Some(dump) = &replication.dump {
            dump.wake.notify_one();
        }
        if !replica.only_dump {
            self.control.log.notice(&format!("Connection with replica {name} lost."));
        }
        self.trim_backlog();
        self.send_answers();
    }

    /// Ends the connections of all replicas. They connect again, and learn what has changed.
    pub(super) fn disconnect_replicas(&mut self) {
        for i in 0..self.control.replication.replicas.len() {
            let client = self.control.replication.replicas[i];
            self.control.clients[client].kill();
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
}

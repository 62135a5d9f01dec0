//! Answers and requests that wait for a replica, because they rely on the place of a key or of a
//! slot while the slot moves:
//!
//! - The answer to keys that another node has sent with MIGRATE. The source deletes its copies
//!   after it. Otherwise the only copies could be lost with this server.
//! - ASK. The client may write the key at the target after it. Otherwise an old copy could come
//!   back with the replica that replaces this server.
//! - SETSLOT NODE, if it gives slots to this server. Otherwise a replica could replace this server
//!   without these slots.
//!
//! A wait that reaches its time limit ends in an error, after which the client can try again.
//! [`slotproof_model::migrate`] decides which replicas count. Here are only the offsets and the clock.

use slotproof_model::migrate::{self, Replicas, Stream};

use super::Stage;
use crate::config::key;
use crate::engine::{Blocked, Call, Control, Place, ReplyMode, Server, Waiting};
use crate::resp::{Args, Reply};

/// The error in place of ASK.
const ASK_UNCONFIRMED: &str = "-TRYAGAIN The key has left this node, and no replica has confirmed that yet";
/// The error in place of the answer to an imported key.
const IMPORT_UNCONFIRMED: &str =
    "-NOREPLICAS No replica of this node has confirmed the imported keys in time";
/// The error of SETSLOT NODE.
const SLOT_UNCONFIRMED: &str = "-NOREPLICAS No replica of this node has confirmed the new slots in time";

/// The greatest number of streams that are remembered until the bus names their replicas.
const MAX_NEWCOMERS: usize = 64;

/// All that waits for a replica.
#[derive(Debug, Default)]
pub(super) struct Answers {
    held: Vec<HeldAnswer>,
    /// What the client whose requests run now has imported.
    imports: Imports,
    /// The offset of the last import that has failed. Until a replica has it, imports fail at once.
    overdue: Option<i64>,
    /// Clients whose MIGRATE waits until all imported keys are confirmed.
    after_imports: Vec<Place>,
    announcements: Vec<Announcement>,
    /// The replicas that have connected, and that the bus has not named yet. Each has the last time at
    /// which it was connected, as Unix time in milliseconds.
    newcomers: Vec<((String, u16), i64)>,
    /// How many reports of slots without an announcement the stream has had.
    pub(super) reports: u64,
}

/// The output of one turn of a client, which waits.
#[derive(Debug)]
struct HeldAnswer {
    /// The client, and the number of the wait in its outbox. Absent if the client has gone.
    client: Option<(Place, u64)>,
    /// Present if it answers imported keys.
    imports: Option<Imports>,
    /// The position in the stream up to which a replica must have it: after the imported keys, or
    /// after the deletion of the key that a client looks for.
    offset: i64,
    until_ms: i64,
}

/// Imported keys that are not confirmed yet.
#[derive(Debug, Default)]
struct Imports {
    /// The keys that this server did not have before, each with the version of its watch.
    new_keys: Vec<(Box<[u8]>, u64)>,
    /// The size of all payloads, in bytes.
    bytes: usize,
    /// Whether a transaction or a script has imported keys. No error can replace its reply, because
    /// its other writes stay.
    is_nested: bool,
}

/// A report to the replicas that a waiting SETSLOT NODE gives slots to this server.
#[derive(Clone, Copy, Debug)]
struct Announcement {
    client: Place,
    /// The offset after the report.
    offset: i64,
    /// The result of [`super::Replication::report_stamp`] at that time.
    stamp: (u64, bool),
    until_ms: i64,
}

/// What happens to a SETSLOT.
pub(crate) enum SetSlotStep {
    Runs,
    Waits,
    Fails(&'static str),
}

impl super::Replication {
    /// Whether no answer to an imported key waits for a replica.
    pub(crate) fn imports_are_confirmed(&self) -> bool {
        self.answers.held.iter().all(|answer| answer.imports.is_none())
    }

    /// Returns a value that changes when a replica may lack an earlier announcement: a later report
    /// has replaced it, or the replica has joined after it.
    fn report_stamp(&self) -> (u64, bool) {
        (self.answers.reports, self.joined)
    }
}

impl Control {
    /// Describes the connections that take the stream, and whether they have it up to `offset`.
    pub(crate) fn streams(&self, offset: i64) -> Vec<Stream> {
        let acknowledging = self.replicas().filter(|(_, replica)| !replica.is_old && !replica.only_dump);
        let streams = acknowledging.map(|(session, replica)| {
            let (ip, port) = session.replica_address();
            // The offset 0 is that of a replica which has acknowledged nothing.
            Stream::new(ip, port, replica.stage == Stage::Online && replica.acknowledged >= offset.max(1))
        });
        let newcomers = self.replication.answers.newcomers.iter();
        streams.chain(newcomers.map(|((ip, port), _)| Stream::new(ip.clone(), *port, false))).collect()
    }
}

impl Call<'_> {
    /// Returns the error for an imported key, if an earlier import has failed and no replica has
    /// caught up since. The source then need not stand still for another wait.
    pub(crate) fn import_refusal(&mut self) -> Option<&'static str> {
        let offset = self.control.replication.answers.overdue?;
        if self.control.replication.master.is_some() || self.server().is_known(offset) {
            self.control.replication.answers.overdue = None;
            return None;
        }
        Some(IMPORT_UNCONFIRMED)
    }

    /// Answers a key that MIGRATE has sent, in a payload of `bytes` bytes. The answer waits for a
    /// replica. `is_new` says that the key has replaced no other.
    pub(crate) fn answer_import(&mut self, key: &[u8], bytes: usize, is_new: bool) {
        let from = self.reply.pending().len();
        self.reply.ok();
        if self.session().repeats || self.server().is_known(i64::MAX) {
            return;
        }
        let (session, imports) =
            (&mut self.control.clients[self.client], &mut self.control.replication.answers.imports);
        session.has_imported = true;
        imports.bytes += bytes;
        imports.is_nested |= session.in_exec;
        if session.in_exec || session.reply_mode != ReplyMode::On {
            return;
        }
        session.outbox.note_promise(from..self.reply.pending().len(), IMPORT_UNCONFIRMED);
        if is_new {
            imports.new_keys.push((key.into(), self.data.dbs[0].watch(key)));
        }
    }
}

impl Server<'_> {
    /// Remembers a replica that has connected. If it leaves before the bus has named it, it can still be
    /// elected.
    pub(super) fn note_newcomer(&mut self, client: Place) {
        let session = &self.control.clients[client];
        let address = session.replica_address();
        // A node announces its port. Other clients that take the stream can't be elected.
        if !self.control.cluster_enabled() || address.1 == 0 || session.handshake.rdb_only {
            return;
        }
        let newcomers = &mut self.control.replication.answers.newcomers;
        newcomers.retain(|(other, _)| *other != address);
        if newcomers.len() == MAX_NEWCOMERS {
            newcomers.remove(0);
        }
        newcomers.push((address, self.data.now_ms));
    }

    /// Forgets the newcomers that the bus has named, or that have been gone for the node timeout.
    pub(super) fn forget_newcomers(&mut self) {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let cluster = control.cluster.as_ref().filter(|_| !control.replication.answers.newcomers.is_empty());
        let Some(listed) = cluster.map(|cluster| cluster.listed_replicas()) else { return };
        let connected: Vec<_> = control.replicas().map(|(session, _)| session.replica_address()).collect();
        let node_timeout = control.config.int(key::CLUSTER_NODE_TIMEOUT);
        control.replication.answers.newcomers.retain_mut(|(address, seen_ms)| {
            if connected.contains(address) {
                *seen_ms = now;
            }
            let is_listed = Stream::new(address.0.clone(), address.1, false).entry(&listed).is_some();
            !is_listed && now - *seen_ms <= node_timeout
        });
    }

    /// Writes the error `ask`, which then waits for a replica.
    pub(crate) fn answer_ask(&mut self, client: Place, reply: &mut Reply, ask: &str) {
        // A replica that answers a READONLY client knows itself that the key is gone.
        if self.control.replication.master.is_some() || self.is_known(i64::MAX) {
            return reply.error(ask);
        }
        // A running script may have deleted the key, and its writes are not in the stream yet.
        if self.control.scripts.run.is_some() {
            return reply.error(ASK_UNCONFIRMED);
        }
        let (from, session) = (reply.pending().len(), &mut self.control.clients[client]);
        reply.error(ask);
        if session.reply_mode == ReplyMode::On {
            session.is_sent_on = true;
            session.outbox.note_promise(from..reply.pending().len(), ASK_UNCONFIRMED);
        }
    }

    /// Holds back a client's output from byte `from` of its unsent output on, if its requests have
    /// imported keys or were answered with ASK, and no replica has the last writes yet. All writes
    /// have been handed over.
    pub(crate) fn hold_answer(&mut self, client: Place, from: usize) {
        let session = &mut self.control.clients[client];
        let is_import = std::mem::take(&mut session.has_imported);
        if !std::mem::take(&mut session.is_sent_on) && !is_import {
            return;
        }
        let wait = session.outbox.await_replica(from);
        let imports = is_import.then(|| std::mem::take(&mut self.control.replication.answers.imports));
        let until_ms = match &imports {
            Some(imports) => self.end_of_wait(imports.bytes),
            None => self.data.now_ms.saturating_add_unsigned(migrate::ASK_WAIT_MILLIS),
        };
        let offset = self.control.replication_offset();
        let answer = HeldAnswer { client: Some((client, wait)), imports, offset, until_ms };
        if self.is_known(offset) {
            return self.confirm(answer);
        }
        self.control.replication.answers.held.push(answer);
        self.control.replication.asks = true;
        self.hand_over();
    }

    /// Returns when a wait for a replica fails that begins now, as Unix time in milliseconds.
    fn end_of_wait(&self, imported_bytes: usize) -> i64 {
        let node_timeout = self.control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs();
        self.data.now_ms.saturating_add_unsigned(migrate::wait_millis(node_timeout, imported_bytes as u64))
    }

    /// Sends the answers that need not wait any longer. If this server follows a master by now, its
    /// keys are replaced by that master's data. Then there is no answer: the source of imported
    /// keys keeps its copies, and a client asks the new master.
    pub(super) fn send_answers(&mut self) {
        self.wake_informed();
        let is_replaced = self.control.replication.master.is_some();
        // The offsets grow, so no later answer is confirmed either.
        let mut is_stuck = false;
        for answer in std::mem::take(&mut self.control.replication.answers.held) {
            if is_replaced {
                answer.client.inspect(|(client, _)| self.control.clients[*client].kill());
                self.keep_keys(answer.imports);
                continue;
            }
            is_stuck = is_stuck || !self.is_known(answer.offset);
            if is_stuck || answer.client.is_none() {
                self.control.replication.answers.held.push(answer);
            } else {
                self.confirm(answer);
            }
        }
        if self.control.replication.imports_are_confirmed() {
            for client in std::mem::take(&mut self.control.replication.answers.after_imports) {
                // The client may have gone.
                self.control.clients.get(client).inspect(|session| session.outbox.wake.notify_one());
            }
        }
    }

    fn confirm(&mut self, answer: HeldAnswer) {
        if let Some((client, wait)) = answer.client {
            self.control.clients[client].outbox.end_replica_wait(wait);
        }
        self.keep_keys(answer.imports);
    }

    fn keep_keys(&mut self, imports: Option<Imports>) {
        imports.iter().flat_map(|it| &it.new_keys).for_each(|(key, _)| self.keyspace().unwatch(key));
    }

    /// Ends the answers with an error whose time is over. No command may be running.
    pub(super) fn fail_late_answers(&mut self) {
        let now = self.data.now_ms;
        // The error of an import leaves only when its keys are deleted.
        let may_write = self.paused().is_none() && !self.control.stopping && self.control.loading.is_none();
        let is_over = |answer: &mut HeldAnswer| {
            (answer.until_ms <= now || answer.client.is_none()) && (may_write || answer.imports.is_none())
        };
        let late: Vec<_> = self.control.replication.answers.held.extract_if(.., is_over).collect();
        for HeldAnswer { client, imports, offset, .. } in late {
            match client {
                Some((client, _)) if imports.as_ref().is_some_and(|it| it.is_nested) => {
                    self.control.clients[client].kill();
                }
                Some((client, wait)) => self.control.clients[client].outbox.fail_replica_wait(wait),
                None => {}
            }
            if let Some(imports) = imports {
                self.control.replication.answers.overdue = Some(offset);
                self.take_back(imports);
            }
        }
    }

    /// Deletes imported keys that the source keeps. Otherwise the next attempt would get BUSYKEY, and
    /// a key that a client deletes at the source would come back here. A key that has changed since
    /// the import has a value that the source lacks, so it stays.
    fn take_back(&mut self, imports: Imports) {
        let now = self.data.now_ms;
        for (key, version) in imports.new_keys {
            let db = self.keyspace();
            let is_unchanged = db.version(&key) == Some(version);
            db.unwatch(&key);
            if is_unchanged && db.delete_replaced(&key, now) {
                db.note(crate::data::EventKind::Generic, "del", &key);
                self.propagate_dropped_key(0, &key);
            }
        }
        self.publish_events();
        self.hand_over();
    }

    /// Forgets a client that may wait for a replica, because it has gone.
    pub(crate) fn forget_answer(&mut self, client: Place) {
        let (session, replication) = (&mut self.control.clients[client], &mut self.control.replication);
        for answer in &mut replication.answers.held {
            if answer.client.take_if(|(place, _)| *place == client).is_some() {
                session.kill();
            }
        }
        replication.answers.announcements.retain(|other| other.client != client);
        replication.joined |= session.has_told_slots;
    }

    /// Lets a client wait before a SETSLOT that gives slots to this server, until a replica knows of
    /// them. The request comes here again after each wait.
    pub(crate) fn set_slot_step(&mut self, client: Place, args: Args<'_>) -> SetSlotStep {
        let replication = &mut self.control.replication;
        let earlier = replication.answers.announcements.extract_if(.., |it| it.client == client).next();
        let stamp = replication.report_stamp();
        let is_known = earlier.is_some_and(|it| it.stamp == stamp && self.is_known(it.offset));
        // A queued SETSLOT can't wait. It fails when it runs, if it would have to.
        if is_known || self.control.clients[client].multi.is_some() || self.is_known(i64::MAX) {
            return SetSlotStep::Runs;
        }
        let until_ms = earlier.map_or_else(|| self.end_of_wait(0), |it| it.until_ms);
        if until_ms <= self.data.now_ms {
            // The next report takes the announcement back.
            self.control.replication.joined = true;
            return SetSlotStep::Fails(SLOT_UNCONFIRMED);
        }
        if self.with_cluster(|cluster, server| cluster.tell_new_slots(server, args)) != Some(true) {
            return SetSlotStep::Runs;
        }
        self.control.replication.answers.reports = stamp.0;
        let offset = self.last_write(client).max(self.control.replication_offset());
        self.control.replication.asks = true;
        self.hand_over();
        let session = &mut self.control.clients[client];
        session.has_told_slots = true;
        session.blocked = Some(Blocked { why: Waiting::Informed { offset }, until_ms: Some(until_ms) });
        self.control.replication.answers.announcements.push(Announcement { client, offset, stamp, until_ms });
        SetSlotStep::Waits
    }

    /// Wakes the clients whose SETSLOT may run, because a replica knows of the slots.
    fn wake_informed(&self) {
        for announcement in &self.control.replication.answers.announcements {
            if self.is_known(announcement.offset) {
                self.control.clients[announcement.client].outbox.wake.notify_one();
            }
        }
    }

    /// Lets a client wait before its MIGRATE until all imported keys are confirmed. Two servers
    /// that send each other keys would both stand still otherwise: neither answers during its own
    /// MIGRATE.
    pub(crate) fn postpones_migrate(&mut self, client: Place) -> bool {
        let waits = !self.control.replication.imports_are_confirmed();
        if waits {
            let until_ms = Some(self.end_of_wait(0));
            self.control.clients[client].blocked = Some(Blocked { why: Waiting::Imports, until_ms });
            let after = &mut self.control.replication.answers.after_imports;
            // A client can wait several times until there are no such answers.
            if !after.contains(&client) {
                after.push(client);
            }
        }
        waits
    }

    /// Whether a replica has the stream up to this offset, or there is none to wait for.
    pub(crate) fn is_known(&self, offset: i64) -> bool {
        // The hook is absent while a CLUSTER command runs.
        let Some(cluster) = &self.control.cluster else { return !self.control.cluster_enabled() };
        let replicas = Replicas::count(&cluster.listed_replicas(), &self.control.streams(offset));
        cluster.may_confirm(replicas.awaited, replicas.informed)
    }
}

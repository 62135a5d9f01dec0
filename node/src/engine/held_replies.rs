//! Replies that wait for a replica while a slot moves: the answer to imported keys, and ASK.
//! [`confirmation`] decides over them. Here are only the offsets, the clock and the texts of the errors.

use slotproof_model::shard::confirmation::{self, Phase, Replica, Stream, Subject, Verdict, Wait};
use slotproof_model::{Config, NodeId, Rules};

use super::{Call, Control, Place, Reason, ReplyMode, Server};
use crate::config::key;
use crate::resp::Reply;

/// The error in place of ASK.
const ASK_UNCONFIRMED: &str =
    "-TRYAGAIN The key has left this node, and a replica has not confirmed that yet";
/// The error in place of the answer to an imported key.
const IMPORT_UNCONFIRMED: &str =
    "-NOREPLICAS A replica of this node has not confirmed the imported keys in time";

/// The offset of a step that is not in the stream yet. No replica has it.
pub(super) const UNSENT: i64 = i64::MAX;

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
    /// The replicas that have connected, and that the bus has not named yet. Each has the last time at
    /// which it was connected, as Unix time in milliseconds.
    newcomers: Vec<((String, u16), Option<NodeId>, i64)>,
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

impl HeldAnswer {
    fn subject(&self) -> Subject {
        if self.imports.is_some() { Subject::Import } else { Subject::Ask }
    }
}

/// Imported keys that are not confirmed yet.
#[derive(Debug, Default)]
struct Imports {
    /// The keys that this server did not have before, each with the version of its watch.
    new_keys: Vec<(Box<[u8]>, u64)>,
    /// The size of all payloads, in bytes.
    bytes: usize,
    /// Whether a transaction or a script has imported keys.
    is_nested: bool,
}

impl Control {
    /// Whether a MIGRATE need not wait for the answers to imported keys.
    pub(super) fn imports_are_confirmed(&self) -> bool {
        confirmation::may_migrate(
            self.held_answers.held.iter().filter(|answer| answer.imports.is_some()).count(),
        )
    }

    /// Describes the connections that take the stream, and whether they have it up to `offset`.
    pub(crate) fn streams(&self, offset: i64) -> Vec<Stream> {
        let acknowledging = self.replicas().filter(|(_, replica)| !replica.is_old && !replica.only_dump);
        let streams = acknowledging.map(|(session, replica)| {
            let (ip, port) = session.replica_address();
            // The offset 0 is that of a replica which has acknowledged nothing.
            Stream::new(ip, port, replica.progress().has(offset.max(1))).of_node(session.node)
        });
        let newcomers = self.held_answers.newcomers.iter();
        streams
            .chain(
                newcomers.map(|((ip, port), node, _)| Stream::new(ip.clone(), *port, false).of_node(*node)),
            )
            .collect()
    }
}

impl Call<'_> {
    /// Returns the error for an imported key, if an earlier import has failed and no replica has
    /// caught up since. The source then need not stand still for another wait.
    pub(crate) fn import_refusal(&mut self) -> Option<&'static str> {
        let offset = self.control.held_answers.overdue?;
        if self.server().verdict(Subject::Import, Phase::CannotWait, offset) == Verdict::Send {
            self.control.held_answers.overdue = None;
            return None;
        }
        Some(IMPORT_UNCONFIRMED)
    }

    /// Answers a key that MIGRATE has sent, in a payload of `bytes` bytes. The answer waits for a
    /// replica. `is_new` says that the key has replaced no other.
    pub(crate) fn answer_import(&mut self, key: &[u8], bytes: usize, is_new: bool) {
        let from = self.reply.pending().len();
        self.reply.ok();
        if self.session().repeats
            || self.server().verdict(Subject::Import, Phase::Due, UNSENT) == Verdict::Send
        {
            return;
        }
        let (session, imports) =
            (&mut self.control.clients[self.client], &mut self.control.held_answers.imports);
        session.has_imported = true;
        imports.bytes += bytes;
        imports.is_nested |= session.in_exec;
        if session.in_exec || session.reply_mode != ReplyMode::On {
            return;
        }
        session.outbox.note_promise(from..self.reply.pending().len(), IMPORT_UNCONFIRMED);
        if confirmation::takes_back(!is_new, false) {
            imports.new_keys.push((key.into(), self.data.dbs[0].watch(key)));
        }
    }
}

impl Server<'_> {
    /// Remembers a replica that has connected. If it leaves before the bus has named it, it can still be
    /// elected.
    pub(crate) fn note_newcomer(&mut self, client: Place) {
        let session = &self.control.clients[client];
        let (address, node) = (session.replica_address(), session.node);
        // A node announces its port. Other clients that take the stream can't be elected.
        if !self.control.cluster_enabled() || address.1 == 0 || session.handshake.rdb_only {
            return;
        }
        let newcomers = &mut self.control.held_answers.newcomers;
        newcomers.retain(|(other, ..)| *other != address);
        if newcomers.len() == MAX_NEWCOMERS {
            newcomers.remove(0);
        }
        newcomers.push((address, node, self.data.now_ms));
    }

    /// Forgets the newcomers that the bus has named, or that have been gone for the node timeout.
    pub(crate) fn forget_newcomers(&mut self) {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let cluster = control.cluster.as_ref().filter(|_| !control.held_answers.newcomers.is_empty());
        let Some(listed) = cluster.map(|cluster| cluster.listed_replicas()) else { return };
        let connected: Vec<_> = control.replicas().map(|(session, _)| session.replica_address()).collect();
        let node_timeout = control.config.int(key::CLUSTER_NODE_TIMEOUT);
        control.held_answers.newcomers.retain_mut(|(address, node, seen_ms)| {
            if connected.contains(address) {
                *seen_ms = now;
            }
            Stream::new(address.0.clone(), address.1, false).of_node(*node).is_remembered(
                &listed,
                now - *seen_ms,
                node_timeout,
            )
        });
    }

    /// Writes the error `ask`, which then waits for a replica.
    pub(super) fn answer_ask(&mut self, client: Place, reply: &mut Reply, ask: &str) {
        let phase = if self.control.scripts.run.is_some() { Phase::CannotWait } else { Phase::Due };
        match self.verdict(Subject::Ask, phase, UNSENT) {
            Verdict::Send => return reply.error(ask),
            Verdict::Hold => {}
            _ => return reply.error(ASK_UNCONFIRMED),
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
    pub(super) fn hold_answer(&mut self, client: Place, from: usize) {
        let session = &mut self.control.clients[client];
        let is_import = std::mem::take(&mut session.has_imported);
        if !std::mem::take(&mut session.is_sent_on) && !is_import {
            return;
        }
        let wait = session.outbox.await_replica(from);
        let imports = is_import.then(|| std::mem::take(&mut self.control.held_answers.imports));
        let until_ms = match &imports {
            Some(imports) => self.end_of_wait(Subject::Import, imports.bytes),
            None => self.end_of_wait(Subject::Ask, 0),
        };
        let offset = self.control.replication_offset();
        let answer = HeldAnswer { client: Some((client, wait)), imports, offset, until_ms };
        if self.verdict(answer.subject(), Phase::Held, offset) == Verdict::Send {
            return self.execute(answer, Verdict::Send);
        }
        self.control.held_answers.held.push(answer);
        self.control.replication.asks = true;
        self.hand_over();
    }

    /// Returns when a wait for a replica fails that begins now, as Unix time in milliseconds.
    pub(crate) fn end_of_wait(&self, subject: Subject, imported_bytes: usize) -> i64 {
        let node_timeout = self.control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs();
        let limit_ms = confirmation::time_limit_ms(subject, node_timeout, imported_bytes as u64);
        self.data.now_ms.saturating_add_unsigned(limit_ms)
    }

    /// Sends the answers that need not wait any longer. A command may be running.
    pub(crate) fn send_answers(&mut self) {
        self.settle_answers(false);
    }

    /// Ends the answers with an error whose time is over. No command may be running.
    pub(crate) fn fail_late_answers(&mut self) {
        self.settle_answers(true);
    }

    /// Asks for a verdict on each held answer, and executes it. `is_idle` says that no command runs.
    /// Only then may an answer be replaced, or a key be deleted.
    fn settle_answers(&mut self, is_idle: bool) {
        self.wake_postponed_for(
            |reason| matches!(reason, Reason::Replica { offset, .. } if self.is_known(offset)),
        );
        let may_write =
            is_idle && self.paused().is_none() && !self.control.stopping && self.control.loading.is_none();
        let (mut ended, mut is_stuck) = (Vec::new(), false);
        for answer in std::mem::take(&mut self.control.held_answers.held) {
            let phase = match answer.client {
                None => Phase::Abandoned,
                Some(_) if is_idle && answer.until_ms <= self.data.now_ms => Phase::Overdue,
                Some(_) => Phase::Held,
            };
            // The offsets grow, so no answer behind one that waits is confirmed.
            let verdict = if is_stuck && phase == Phase::Held {
                Verdict::Hold
            } else {
                let mut wait = self.wait(answer.subject(), phase, answer.offset);
                wait.may_write = may_write;
                wait.is_nested = answer.imports.as_ref().is_some_and(|imports| imports.is_nested);
                self.decide(&wait)
            };
            if verdict == Verdict::Hold {
                is_stuck |= phase == Phase::Held;
                self.control.held_answers.held.push(answer);
            } else {
                ended.push((answer, verdict));
            }
        }
        ended.into_iter().for_each(|(answer, verdict)| self.execute(answer, verdict));
        if self.control.imports_are_confirmed() {
            self.wake_postponed_for(|reason| reason == Reason::Imports);
        }
    }

    /// Ends the wait of an answer.
    fn execute(&mut self, HeldAnswer { client, imports, offset, .. }: HeldAnswer, verdict: Verdict) {
        if let Some((client, wait)) = client {
            let session = &mut self.control.clients[client];
            match verdict {
                Verdict::Send => session.outbox.end_replica_wait(wait),
                Verdict::Refuse => {
                    session.outbox.fail_replica_wait(wait);
                    if self.control.commit.gate.has_view() {
                        self.control.trace.gate(|| crate::trace::GateEvent::Replaced { client: session.id });
                    }
                }
                _ => session.kill(),
            }
        }
        let Some(imports) = imports else { return };
        if matches!(verdict, Verdict::Refuse | Verdict::Abort) {
            self.control.held_answers.overdue = Some(offset);
            self.take_back(imports);
        } else {
            imports.new_keys.iter().for_each(|(key, _)| self.keyspace().unwatch(key));
        }
    }

    /// Deletes the keys of an import that has failed.
    fn take_back(&mut self, imports: Imports) {
        let now = self.data.now_ms;
        for (key, version) in imports.new_keys {
            let db = self.keyspace();
            let has_changed = db.version(&key) != Some(version);
            db.unwatch(&key);
            if confirmation::takes_back(false, has_changed) && db.delete_replaced(&key, now) {
                db.note(crate::data::EventKind::Generic, "del", &key);
                self.propagate_dropped_key(0, &key);
            }
        }
        self.publish_events();
        self.hand_over();
    }

    /// Forgets a client that may wait for a replica, because it has gone.
    pub(super) fn forget_answer(&mut self, client: Place) {
        let session = &mut self.control.clients[client];
        for answer in &mut self.control.held_answers.held {
            if answer.client.take_if(|(place, _)| *place == client).is_some() {
                session.kill();
            }
        }
        self.control.replication.joined |= session.has_told_slots;
        self.forget_request(client);
    }

    pub(super) fn verdict(&self, subject: Subject, phase: Phase, offset: i64) -> Verdict {
        self.decide(&self.wait(subject, phase, offset))
    }

    /// Describes a reply that relies on the stream up to `offset`.
    fn wait(&self, subject: Subject, phase: Phase, offset: i64) -> Wait {
        let replicas = match &self.control.cluster {
            Some(cluster) => Replica::all(&cluster.listed_replicas(), &self.control.streams(offset)),
            // The hook is absent while a CLUSTER command runs.
            None if self.control.cluster_enabled() => vec![Replica::UNKNOWN],
            None => Vec::new(),
        };
        let mut wait = Wait::new(subject, phase, replicas);
        wait.is_replica = self.control.replication.master.is_some();
        wait
    }

    fn decide(&self, wait: &Wait) -> Verdict {
        match &self.control.cluster {
            Some(cluster) => cluster.decide_reply(wait),
            None => confirmation::decide(&Config { rules: Rules::hardened(), ..Config::default() }, wait),
        }
    }
}

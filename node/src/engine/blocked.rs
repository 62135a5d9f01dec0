//! Clients whose command waits: for a key, for replicas, or for the disk.
//!
//! A command that finds nothing in its keys lets its client wait with [`Call::wait_for`]. When a
//! command creates such a key, or adds something to such a stream, the waiting clients are served
//! right after it, in the order in which they came (blocked.c `handleClientsBlockedOnKeys`). Each
//! consumer group of a stream has its own queue. A transaction counts as one command.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Instant;

use slotproof_model::shard::commit::Impact;
use slotproof_model::{NodeState, Route, key_slot};

use super::dispatch::{finish_reply, note_end, note_impact};
use super::held_parts::IN_DOUBT;
use super::waiting::{KeyWait, Serve};
use super::{Awaited, Blocked, Call, Close, Command, Flag, Place, Server, Session, Waiting};
use crate::data::Keyspace;
use crate::resp::{Args, OwnedArgs, Reply};

/// Names a queue of clients that wait for a value in a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct QueueName {
    db: usize,
    awaited: Awaited,
    key: Box<[u8]>,
    /// The consumer group of the clients. Other clients have none.
    group: Option<Box<[u8]>>,
}

/// The clients that wait for each key.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// Clients by their numbers, the first to be served in front.
    queues: BTreeMap<QueueName, BTreeMap<u64, Place>>,
    last: u64,
}

impl Queues {
    /// Whether no client waits for a key.
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Counts the keys that clients wait for, or only those that consumers of groups wait for.
    pub(crate) fn keys(&self, only_of_groups: bool) -> usize {
        let names = self.queues.keys().filter(|name| !only_of_groups || name.group.is_some());
        names.map(|name| (name.db, &name.key)).collect::<BTreeSet<_>>().len()
    }

    /// Returns the queues of a key, one for each consumer group and one for other clients.
    fn of_key(&self, db: usize, awaited: Awaited, key: &[u8]) -> Vec<QueueName> {
        let first = QueueName { db, awaited, key: key.into(), group: None };
        let names = self.queues.range(first..).map(|(name, _)| name);
        names.take_while(|name| (name.db, name.awaited, &*name.key) == (db, awaited, key)).cloned().collect()
    }

    /// Returns the first client of a queue whose number is greater than `after`.
    fn next(&self, queue: &QueueName, after: u64) -> Option<(u64, Place)> {
        let mut behind = self.queues.get(queue)?.range((Excluded(after), Unbounded));
        behind.next().map(|(&number, &place)| (number, place))
    }

    /// All clients that wait for keys.
    fn places(&self) -> BTreeSet<Place> {
        self.queues.values().flat_map(|queue| queue.values().copied()).collect()
    }
}

/// Why the wait of a client ends without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unblocked<'a> {
    /// The time for the wait is over, or CLIENT UNBLOCK has ended it.
    TimedOut,
    /// It gets this error.
    Refused(&'a str),
}

impl Session {
    /// Returns the request that waits for keys, with its command.
    pub(super) fn waiting_request(&self) -> Option<(&'static Command, OwnedArgs)> {
        let Waiting::Keys(wait) = &self.blocked.as_ref()?.why else { return None };
        Some((wait.command, wait.request.args().to_owned()))
    }

    /// Returns the request that waits for keys, and until when it waits. The client does not count
    /// as waiting any more, but stays in the queues.
    fn take_key_wait(&mut self) -> Option<(Box<KeyWait>, Option<i64>)> {
        let blocked = self.blocked.take_if(|blocked| matches!(blocked.why, Waiting::Keys(_)))?;
        let Waiting::Keys(wait) = blocked.why else { return None };
        Some((wait, blocked.until_ms))
    }
}

impl Call<'_> {
    /// Whether the command may let its client wait. Within a transaction it may not.
    pub(crate) fn may_wait(&self) -> bool {
        !self.session().in_exec && !self.session().repeats
    }

    /// Lets the client wait until one of the keys has a value of the awaited type. `serve` then
    /// gets `request` and writes the reply. Clients of one `group` share what arrives: if there is
    /// nothing for one of them, the others are not asked.
    pub(crate) fn wait_for(
        &mut self,
        request: OwnedArgs,
        keys: Args<'_>,
        (awaited, group): (Awaited, Option<&[u8]>),
        until_ms: Option<i64>,
        serve: Serve,
    ) {
        let (client, db) = (self.client, self.data.selected);
        let queues = &mut self.control.queues;
        queues.last += 1;
        let number = queues.last;
        let keys: BTreeSet<Box<[u8]>> = keys.iter().map(Into::into).collect();
        let group: Option<Box<[u8]>> = group.map(Into::into);
        let session = &mut self.control.clients[client];
        for key in &keys {
            self.data.dbs[db].add_waiting(key);
            let queue = QueueName { db, awaited, key: key.clone(), group: group.clone() };
            queues.queues.entry(queue).or_default().insert(number, client);
            session.add_name(key);
        }
        let wait = KeyWait { command: self.command, request, db, keys, awaited, group, serve, number };
        session.blocked = Some(Blocked { why: Waiting::Keys(Box::new(wait)), until_ms });
    }
}

impl Server<'_> {
    /// Serves the clients that wait for keys which the last command has created or changed.
    pub(super) fn serve_waiting(&mut self) {
        // While data is loaded, a key may not be complete.
        if self.control.loading.is_some() {
            return;
        }
        // This runs after each command, so it has to be quick if there is nothing to do.
        while self.data.dbs.iter().any(Keyspace::has_ready) {
            let of_db = |(number, db): (usize, &mut Keyspace)| {
                db.take_ready().into_iter().map(move |key| (number, key))
            };
            let ready: Vec<_> = self.data.dbs.iter_mut().enumerate().flat_map(of_db).collect();
            // Serving one client can create a key that another one waits for (BLMOVE).
            for (db, key) in ready {
                let found = self.type_of(db, &key);
                if let Some(awaited) = found {
                    self.serve_key(db, awaited, &key);
                }
                if found != Some(Awaited::Stream) {
                    self.serve_key(db, Awaited::Stream, &key);
                }
            }
            self.publish_events();
        }
    }

    /// Returns the type of a key's value. Deletes the key if it has expired.
    fn type_of(&mut self, db: usize, key: &[u8]) -> Option<Awaited> {
        self.data.dbs[db].get_or_expire(key, self.data.now_ms).and_then(Awaited::of)
    }

    /// Serves the clients that wait for a key, as long as the type of its value stays the same.
    fn serve_key(&mut self, db: usize, awaited: Awaited, key: &[u8]) {
        let before = self.type_of(db, key);
        for queue in self.control.queues.of_key(db, awaited, key) {
            let mut last = 0;
            while self.type_of(db, key) == before
                && let Some((number, client)) = self.control.queues.next(&queue, last)
            {
                last = number;
                // An element that a closing client takes would be lost.
                let is_open = self.control.clients[client].close == Close::Open;
                if is_open && !self.serve(client, key) && queue.group.is_some() {
                    break;
                }
            }
        }
    }

    /// Runs a waiting request on a key that may have something for it. Returns false if there was
    /// nothing.
    fn serve(&mut self, client: Place, key: &[u8]) -> bool {
        let Some((wait, until_ms)) = self.control.clients[client].take_key_wait() else { return true };
        let begun = Instant::now();
        let before = self.control.propagation.is_read().then(|| self.data.changes());
        let first = self.control.propagation.mark();
        // The request may write, so WAIT has to look up the offset again.
        self.control.clients[client].last_write = None;
        let requests = self.control.propagation.requests();
        let unsent = self.control.clients[client].outbox.unsent();
        let mut reply = self.control.clients[client].outbox.lend();
        let mark = reply.mark();
        self.data.selected = wait.db;
        let (command, args) = (wait.command, wait.request.args());
        let is_served = (wait.serve)(
            &mut Call { args, command, data: self.data, reply: &mut reply, control: self.control, client },
            key,
        );
        if !is_served {
            let session = &mut self.control.clients[client];
            session.outbox.take_back(reply);
            session.blocked = Some(Blocked { why: Waiting::Keys(wait), until_ms });
            return false;
        }
        self.leave_queues(client, &wait);
        self.publish_events();
        if let Some(before) = before {
            self.propagate_command(command, args, before);
            self.control.propagation.group(first);
        }
        note_impact(self, client, command, requests);
        let took = begun.elapsed();
        note_end(self, client, &mut reply, command, args, took);
        self.control.slot_loads.add(command, args, took, reply.mark().saturating_sub(mark));
        let outbox = &mut self.control.clients[client].outbox;
        outbox.answers_write |= command.has(Flag::Write);
        if self.control.standstill.holds_writes {
            outbox.doubt_writes();
        }
        self.control.clients[client].outbox.shows_data = true;
        self.give_reply(client, reply, mark, true);
        self.hold_output(client, unsent, requests);
        true
    }

    /// Hands a waiting client the reply that it has waited for, and lets it go on.
    fn give_reply(&mut self, client: Place, mut reply: Reply, mark: usize, may_be_held: bool) {
        let session = &mut self.control.clients[client];
        finish_reply(session, &mut reply, mark, may_be_held && !session.is_peer());
        session.outbox.owes_doubt = false;
        session.outbox.take_back(reply);
        session.outbox.wake.notify_one();
        self.check_output(client);
    }

    /// Ends the wait of a client for keys.
    fn end_key_wait(&mut self, client: Place) -> Option<Box<KeyWait>> {
        let (wait, _) = self.control.clients[client].take_key_wait()?;
        self.leave_queues(client, &wait);
        Some(wait)
    }

    /// Takes a client out of the queues of its keys.
    fn leave_queues(&mut self, client: Place, wait: &KeyWait) {
        let session = &mut self.control.clients[client];
        for key in &wait.keys {
            session.drop_name(key);
            if let Some(db) = self.data.dbs.get_mut(wait.db) {
                db.end_waiting(key);
            }
            let (db, awaited) = (wait.db, wait.awaited);
            let queue = QueueName { db, awaited, key: key.clone(), group: wait.group.clone() };
            if let Some(clients) = self.control.queues.queues.get_mut(&queue) {
                clients.remove(&wait.number);
                if clients.is_empty() {
                    self.control.queues.queues.remove(&queue);
                }
            }
        }
    }

    /// Forgets that a client waits: it has gone, or is reset.
    pub(super) fn forget_wait(&mut self, client: Place) {
        self.end_key_wait(client);
        self.control.resume(client);
    }

    /// Ends the wait of a client for keys or replicas. Returns false if it does not wait for them.
    pub(crate) fn unblock(&mut self, client: Place, why: Unblocked<'_>) -> bool {
        let offset = match &self.control.clients[client].blocked {
            Some(Blocked { why: Waiting::Replicas { offset, .. }, .. }) => Some(*offset),
            Some(Blocked { why: Waiting::Keys(_), .. }) => None,
            _ => return false,
        };
        let mut reply = self.control.clients[client].outbox.lend();
        let mark = reply.mark();
        match (why, offset) {
            (Unblocked::Refused(text), _) => reply.error(text),
            (Unblocked::TimedOut, Some(offset)) => {
                self.control.count_copies(offset, self.control.clients[client].file_wait, &mut reply);
            }
            (Unblocked::TimedOut, None) => reply.null_array(),
        }
        let wait = self.end_key_wait(client);
        self.control.clients[client].blocked = None;
        // It says that the keys have had nothing for the client.
        let shows_data = why == Unblocked::TimedOut && wait.is_some();
        self.control.clients[client].outbox.shows_data |= shows_data;
        if let Some(code) = reply.take_failure() {
            if let Some(wait) = wait {
                self.control.stats.of(wait.command.id).failed += 1;
            }
            self.control.stats.failed(code);
        }
        self.give_reply(client, reply, mark, shows_data);
        true
    }

    /// Ends the wait of a client for the disk or for the end of the server. The client gets the
    /// reply OK or this error.
    pub(crate) fn answer_waiting(&mut self, id: u64, result: Result<(), &str>) {
        let Some(client) = self.control.clients.find(id) else { return };
        let ignores_errors = match &self.control.clients[client].blocked {
            Some(Blocked { why: Waiting::Disk { ignores_errors }, .. }) => *ignores_errors,
            Some(Blocked { why: Waiting::Shutdown, .. }) => false,
            _ => return,
        };
        if std::mem::take(&mut self.control.clients[client].awaits_freeing) && self.waits_until_freed(client)
        {
            return;
        }
        let session = &mut self.control.clients[client];
        session.blocked = None;
        let mut reply = session.outbox.lend();
        let mark = reply.mark();
        let is_write = session.outbox.impact == Impact::Change;
        match result {
            _ if is_write && session.outbox.owes_doubt => reply.error(IN_DOUBT),
            Err(why) if !ignores_errors => reply.error(why),
            _ => reply.ok(),
        }
        if let Some(code) = reply.take_failure() {
            self.control.stats.failed(code);
        }
        self.give_reply(client, reply, mark, is_write);
    }

    /// Lets a client wait for its OK until another thread has freed what is deleted now. Returns false
    /// if there is nothing to wait for.
    pub(crate) fn waits_until_freed(&mut self, client: Place) -> bool {
        let Some(shared) = self.control.this.upgrade().filter(|_| self.control.garbage.pending() > 0) else {
            return false;
        };
        let (freed, session) = (self.control.garbage.caught_up(), &mut self.control.clients[client]);
        session.blocked = Some(Blocked { why: Waiting::Disk { ignores_errors: false }, until_ms: None });
        let id = session.id;
        tokio::task::spawn_local(async move {
            freed.await;
            shared.borrow_mut().server().answer_waiting(id, Ok(()));
        });
        true
    }

    /// Ends the wait of a client if its time is over, or if what it waits for has ended. Returns
    /// whether the client's next request may run.
    pub(crate) fn may_continue(&mut self, client: Place) -> bool {
        let Some(blocked) = &self.control.clients[client].blocked else { return true };
        let is_over = blocked.until_ms.is_some_and(|until| until <= self.data.now_ms);
        let Waiting::Postponed(reason) = blocked.why else {
            return is_over && self.unblock(client, Unblocked::TimedOut);
        };
        let has_limit = blocked.until_ms.is_some();
        let may_continue = self.may_have_ended(reason, has_limit) || is_over;
        if may_continue {
            self.control.resume(client);
        }
        may_continue
    }

    /// Redirects clients that wait for keys which this node does not serve any more (cluster.c
    /// `clusterRedirectBlockedClientIfNeeded`).
    pub(super) fn redirect_waiting(&mut self) {
        let Some(routes) = self.control.routes.clone() else { return };
        for client in self.control.queues.places() {
            let session = &self.control.clients[client];
            let Some(Blocked { why: Waiting::Keys(wait), .. }) = &session.blocked else { continue };
            let route = routes.route_blocked(
                wait.command.has(Flag::Write),
                session.readonly,
                wait.keys.iter().map(|key| &key[..]),
            );
            let is_split = self.control.commit.gate.holds_output()
                && wait.keys.first().is_some_and(|key| self.control.is_pinned(key_slot(key)));
            if is_split && matches!(route, Route::Moved(..)) {
                continue;
            }
            // The client of a held slot goes on waiting until the hand-over is decided.
            let text = routes.error_text(route, session.is_at_main_port(&self.control.config));
            if let Some(text) = text.filter(|_| route != Route::TryAgain) {
                self.unblock(client, Unblocked::Refused(&format!("-{text}")));
            }
        }
    }

    /// Serves the clients that wait for keys which a split has brought, and redirects those whose keys another shard
    /// may write now.
    pub(crate) fn redirect_waiting_of_splits(&mut self, core: &NodeState) {
        let Some(routes) = self.control.routes.clone() else { return };
        for client in self.control.queues.places() {
            let session = &self.control.clients[client];
            let Some(Blocked { why: Waiting::Keys(wait), .. }) = &session.blocked else { continue };
            let slot =
                wait.keys.first().map(|key| key_slot(key)).filter(|slot| self.control.is_pinned(*slot));
            let route = slot.and_then(|slot| {
                let keys = Vec::from_iter(wait.keys.iter().cloned());
                self.control.splits.table.route_blocked(core, &self.data.dbs[0], slot, &keys)
            });
            let is_at_main_port = session.is_at_main_port(&self.control.config);
            if let Some(text) = route.and_then(|route| routes.error_text(route, is_at_main_port)) {
                self.unblock(client, Unblocked::Refused(&format!("-{text}")));
            }
        }
        if !self.control.queues.is_empty() {
            self.serve_waiting();
            self.hand_over();
        }
    }

    /// Gives an error to all clients that wait for keys.
    pub(super) fn refuse_key_waits(&mut self, error: &str) {
        for client in self.control.queues.places() {
            self.unblock(client, Unblocked::Refused(error));
        }
    }

    /// Ends the connections of clients that wait for something that only a master can give
    /// (blocked.c `disconnectAllBlockedClients`).
    pub(crate) fn disconnect_waiting(&mut self) {
        const WHY: &str =
            "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";
        for client in self.control.clients.places() {
            if self.unblock(client, Unblocked::Refused(WHY))
                && self.control.clients[client].close != Close::Now
            {
                self.control.clients[client].close = Close::AfterReply;
            }
        }
    }
}

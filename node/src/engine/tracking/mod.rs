//! Tells clients which keys they have to drop from their caches (CLIENT TRACKING, tracking.c).
//!
//! A client is told once about each key that it has read. With BCAST it is told about all keys with its
//! prefixes instead. A message too many costs a client one read, and a missing one leaves it with a wrong
//! value. So whatever is too large to remember or to name is invalidated.
//!
//! While no client tracks, the keyspace records nothing, and all tables here are empty.

mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use slotproof_model::Slot;

use super::{Command, Flag, Place, Server};
use crate::acl::User;
use crate::config::key;
use crate::data::Cause;
use crate::resp::{Args, Protocol, Reply};
use table::{Entry, Table};

/// The memory of the table of keys in bytes, whatever `tracking-table-max-keys` says.
const MAX_TABLE_BYTES: usize = 256 << 20;
/// If the limit of the table was lowered, this number of keys is evicted at a time.
const EVICTED_AT_ONCE: usize = 1000;
/// The messages for prefixes are sent early if their keys take this number of bytes.
const MAX_GATHERED_BYTES: usize = 1 << 20;
/// The channel on which a client with RESP2 gets the messages for another client.
const CHANNEL: &str = "__redis__:invalidate";

/// Which keys a client is told about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TrackingMode {
    /// Those that it reads.
    #[default]
    Reads,
    /// Those that it reads directly after CLIENT CACHING YES.
    OptIn,
    /// Those that it reads, but not directly after CLIENT CACHING NO.
    OptOut,
    /// Those that begin with one of its prefixes.
    Broadcast,
}

/// What a client has asked for with CLIENT TRACKING ON.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    pub(crate) mode: TrackingMode,
    /// The id of the client that gets the messages instead.
    pub(crate) redirect: Option<u64>,
    /// Whether a message was lost because that client has left.
    pub(crate) is_redirect_broken: bool,
    /// Whether it is not told of its own writes.
    pub(crate) no_loop: bool,
    /// Whether CLIENT CACHING applies to its next command, transaction or script.
    pub(crate) is_excepted: bool,
    /// Whether its running script has read a key.
    pub(crate) has_script_read: bool,
    pub(crate) prefixes: BTreeSet<Box<[u8]>>,
}

/// The clients of one prefix, and the keys of its next message.
#[derive(Debug, Default)]
struct Broadcast {
    clients: BTreeSet<u64>,
    /// Each key has the id of its writer, if only one client has changed it.
    changed: BTreeMap<Box<[u8]>, Option<u64>>,
}

/// What the server keeps for all clients that track.
#[derive(Debug, Default)]
pub(crate) struct Tracking {
    clients: BTreeSet<u64>,
    table: Table,
    prefixes: BTreeMap<Box<[u8]>, Broadcast>,
    /// The approximate memory of the keys that wait in `prefixes`, in bytes.
    gathered: usize,
}

impl Tracking {
    /// Whether any client tracks.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        !self.clients.is_empty()
    }

    /// Returns the number of clients that track.
    pub(crate) fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Returns the numbers of keys, of their readers, and of prefixes.
    pub(crate) fn totals(&self) -> (usize, usize, usize) {
        (self.table.keys, self.table.readers, self.prefixes.len())
    }
}

impl Server<'_> {
    /// Turns tracking on for a client, or changes its options. Its earlier prefixes stay.
    pub(crate) fn track(&mut self, client: Place, mut tracker: Tracker) {
        let (session, tracking) = (&mut self.control.clients[client], &mut self.control.tracking);
        let mut known = session.tracker.take().map(|old| old.prefixes).unwrap_or_default();
        for prefix in tracker.prefixes.difference(&known) {
            session.add_name(prefix);
            tracking.prefixes.entry(prefix.clone()).or_default().clients.insert(session.id);
        }
        tracker.prefixes.append(&mut known);
        session.tracker = Some(Box::new(tracker));
        if !tracking.is_on() {
            self.data.dbs.iter_mut().for_each(|db| db.record_stale(true));
        }
        tracking.clients.insert(session.id);
    }

    /// Turns tracking off for a client. Its id stays in the table until its keys are invalidated.
    pub(crate) fn stop_tracking(&mut self, client: Place) {
        let (session, tracking) = (&mut self.control.clients[client], &mut self.control.tracking);
        let Some(tracker) = session.tracker.take() else { return };
        for prefix in &tracker.prefixes {
            session.drop_name(prefix);
            let Some(broadcast) = tracking.prefixes.get_mut(prefix) else { continue };
            broadcast.clients.remove(&session.id);
            if broadcast.clients.is_empty() {
                tracking.prefixes.remove(prefix);
            }
        }
        tracking.clients.remove(&session.id);
        if !tracking.is_on() {
            *tracking = Tracking::default();
            self.data.dbs.iter_mut().for_each(|db| db.record_stale(false));
        }
    }

    /// Remembers the keys of a command that has run, if it only reads and its client caches them.
    ///
    /// The commands of a script come here one by one. If one of them reads, the keys that the script has
    /// declared count as read too, because a client of Redis 7.0 may rely on that.
    pub(super) fn remember_reads(&mut self, client: Place, command: &Command, args: Args<'_>) {
        let session = &mut self.control.clients[client];
        let Some(tracker) = &mut session.tracker else { return };
        let reads = match command.has(Flag::IsScript) {
            true => std::mem::take(&mut tracker.has_script_read),
            false => command.spec.flags.contains("readonly"),
        };
        tracker.has_script_read |= reads && session.in_script;
        let caches = match tracker.mode {
            TrackingMode::Reads => true,
            TrackingMode::OptIn => tracker.is_excepted,
            TrackingMode::OptOut => !tracker.is_excepted,
            TrackingMode::Broadcast => false,
        };
        if reads && caches {
            let table = &mut self.control.tracking.table;
            let before = table.keys;
            command.keys(args).for_each(|key| table.add(key, session.id));
            let added = table.keys - before;
            self.limit_table(added);
        }
    }

    /// Invalidates keys while the table is too large. `added` is the number of keys that are new.
    fn limit_table(&mut self, added: usize) {
        let most =
            usize::try_from(self.control.config.int(key::TRACKING_TABLE_MAX_KEYS)).unwrap_or(usize::MAX);
        for evicted in 0.. {
            let table = &mut self.control.tracking.table;
            let is_over = most > 0 && table.keys > most && evicted < added + EVICTED_AT_ONCE;
            if !is_over && table.bytes() <= MAX_TABLE_BYTES {
                break;
            }
            let Some(entry) = table.evict() else { break };
            self.tell_readers(&entry, None);
        }
    }

    /// Invalidates the keys that have changed since the last call. `writer` is the client whose command
    /// has just run.
    #[inline]
    pub(super) fn invalidate(&mut self, writer: Option<Place>) {
        if self.control.tracking.is_on() {
            self.invalidate_stale(writer.map(|client| self.control.clients[client].id));
        }
    }

    fn invalidate_stale(&mut self, writer: Option<u64>) {
        let mut is_all = false;
        for db in 0..self.data.dbs.len() {
            let Some(stale) = self.data.dbs[db].take_stale() else { continue };
            is_all |= stale.is_all;
            for (key, cause) in stale.keys {
                self.invalidate_key(&key, writer.filter(|_| cause == Cause::Command));
            }
            if !stale.slots.is_empty() {
                stale.slots.into_iter().for_each(|slot| self.invalidate_slot(slot));
                // The keys of a slot leave in one go, and so they are not named.
                let prefixes = self.control.tracking.prefixes.values();
                let clients: BTreeSet<u64> = prefixes.flat_map(|it| &it.clients).copied().collect();
                clients.into_iter().for_each(|id| self.tell(id, None));
            }
        }
        if is_all {
            self.invalidate_all();
        }
    }

    /// Tells all clients to drop all keys.
    pub(super) fn invalidate_all(&mut self) {
        let tracking = &mut self.control.tracking;
        tracking.table = Table::default();
        tracking.prefixes.values_mut().for_each(|broadcast| broadcast.changed.clear());
        tracking.clients.clone().into_iter().for_each(|id| self.tell(id, None));
    }

    fn invalidate_key(&mut self, key: &[u8], writer: Option<u64>) {
        let tracking = &mut self.control.tracking;
        for (_, broadcast) in tracking.prefixes.iter_mut().filter(|(prefix, _)| key.starts_with(prefix)) {
            let only = broadcast.changed.entry(key.into()).or_insert(writer);
            *only = only.filter(|_| *only == writer);
            tracking.gathered += key.len() + size_of::<Entry>();
        }
        if let Some(entry) = tracking.table.take(key) {
            self.tell_readers(&entry, writer);
        }
        if self.control.tracking.gathered > MAX_GATHERED_BYTES {
            self.broadcast();
        }
    }

    pub(super) fn invalidate_slot(&mut self, slot: Slot) {
        while let Some(entry) = self.control.tracking.table.take_from(slot) {
            self.tell_readers(&entry, None);
        }
    }

    /// Invalidates the keys of the slots that this shard does not serve any more. This node will not see
    /// their writes, and a client may have cached that a key is missing.
    pub(super) fn invalidate_foreign_slots(&mut self) {
        let Some(routes) = &self.control.routes else { return };
        let slots = self.control.tracking.table.slots();
        let foreign: Vec<Slot> = slots.filter(|slot| !routes.serves_shard(*slot)).collect();
        foreign.into_iter().for_each(|slot| self.invalidate_slot(slot));
    }

    /// Sends all messages that are due. It is called after each batch of requests, and periodically.
    #[inline]
    pub(crate) fn finish_invalidations(&mut self) {
        if self.control.tracking.is_on() {
            self.invalidate_stale(None);
            self.limit_table(0);
            self.broadcast();
        }
    }

    /// Sends one message for each prefix whose keys have changed.
    fn broadcast(&mut self) {
        if std::mem::take(&mut self.control.tracking.gathered) == 0 {
            return;
        }
        let due = self.control.tracking.prefixes.values_mut().filter(|it| !it.changed.is_empty());
        let due: Vec<_> = due.map(|it| (it.clients.clone(), std::mem::take(&mut it.changed))).collect();
        for (clients, changed) in due {
            for id in clients {
                let Some(client) = self.control.clients.find(id) else { continue };
                let session = &self.control.clients[client];
                let no_loop = session.tracker.as_ref().is_some_and(|tracker| tracker.no_loop);
                let wanted = changed.iter().filter(|(_, writer)| !no_loop || **writer != Some(id));
                let may_know = |key: &&[u8]| session.user.as_ref().is_none_or(|user| user.may_know_key(key));
                let keys: Vec<&[u8]> = wanted.map(|(key, _)| &**key).filter(may_know).collect();
                if !keys.is_empty() {
                    self.tell(id, Some(&keys));
                }
            }
        }
    }

    /// Gives a client other rights. With BCAST it is told only of keys to which it has a right, so it
    /// must drop what it has cached under the former ones.
    pub(super) fn set_user(&mut self, client: Place, user: Rc<User>) {
        let session = &mut self.control.clients[client];
        let is_same = session.user.as_ref().is_some_and(|old| Rc::ptr_eq(old, &user));
        let may_miss_keys = !is_same && !user.has_all_rights;
        session.user = Some(user);
        if may_miss_keys && session.tracker.as_ref().is_some_and(|it| it.mode == TrackingMode::Broadcast) {
            let id = session.id;
            self.tell(id, None);
        }
    }

    fn tracker_of(&self, id: u64) -> Option<&Tracker> {
        self.control.clients[self.control.clients.find(id)?].tracker.as_deref()
    }

    fn tell_readers(&mut self, (key, readers): &Entry, writer: Option<u64>) {
        for &id in readers {
            let wants =
                |it: &Tracker| it.mode != TrackingMode::Broadcast && !(it.no_loop && writer == Some(id));
            if self.tracker_of(id).is_some_and(wants) {
                self.tell(id, Some(&[key]));
            }
        }
    }

    /// Tells a client to drop these keys, or all keys if they are `None`.
    fn tell(&mut self, id: u64, keys: Option<&[&[u8]]>) {
        let clients = &mut self.control.clients;
        let Some(client) = clients.find(id) else { return };
        let redirect = clients[client].tracker.as_ref().and_then(|tracker| tracker.redirect);
        let Some(receiver) = clients.find(redirect.unwrap_or(id)) else {
            return self.tell_broken_redirect(client);
        };
        let session = &clients[receiver];
        // These connections carry a stream of writes, which must get no other bytes.
        if session.replica.is_some() || session.repeats || session.inflow.is_some() {
            return;
        }
        let mut message = Reply::new(session.outbox.protocol());
        match message.protocol {
            Protocol::Resp3 => {
                message.push(2);
                message.bulk("invalidate");
            }
            Protocol::Resp2 if redirect.is_some() && session.in_subscriber_mode() => {
                message.push(3);
                message.bulk("message");
                message.bulk(CHANNEL);
            }
            // The client would take the message for a reply.
            Protocol::Resp2 => return,
        }
        match keys {
            Some(keys) => {
                message.array(keys.len());
                keys.iter().for_each(|key| message.bulk(key));
            }
            None => message.null(),
        }
        self.send_without_data(receiver, &message.into_bytes());
    }

    fn tell_broken_redirect(&mut self, client: Place) {
        let session = &mut self.control.clients[client];
        let Some(tracker) = &mut session.tracker else { return };
        tracker.is_redirect_broken = true;
        if session.outbox.protocol() == Protocol::Resp3 {
            let mut message = Reply::new(Protocol::Resp3);
            message.push(2);
            message.bulk("tracking-redir-broken");
            message.int(tracker.redirect_id());
            self.send_without_data(client, &message.into_bytes());
        }
    }
}

impl Tracker {
    /// Returns the id of the client that gets its messages, or 0 if it gets them itself.
    pub(crate) fn redirect_id(&self) -> i64 {
        self.redirect.and_then(|id| i64::try_from(id).ok()).unwrap_or(0)
    }
}

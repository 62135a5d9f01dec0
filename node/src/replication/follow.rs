//! Which master this server follows, and what a change of its role means for its clients and
//! replicas (replication.c `replicationSetMaster`, `replicationUnsetMaster`).
//!
//! [`Server::follow`] is all that is needed to make a server a replica or a master. The task in
//! [`super::link`] connects to the master and repeats its stream.

use slotproof_model::shard::{Event, Outcome};
use slotproof_model::{Copied, SlotSet};
use tokio::task::{AbortHandle, spawn_local};

use super::link::keep_link;
use super::seed;
use crate::config::key;
use crate::data::{Overdue, has_expired};
use crate::engine::{Command, Control, Place, Server};
use crate::resp::Args;

/// The state of a replica's connection with its master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// There is no connection.
    Connect,
    /// The connection is being opened.
    Connecting,
    /// Master and replica agree on where the stream begins.
    Handshake,
    /// A dump is received and loaded.
    Transfer,
    /// The master's stream is repeated.
    Connected,
}

impl Link {
    /// Returns the name that ROLE shows.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::Connecting => "connecting",
            Self::Handshake => "handshake",
            Self::Transfer => "sync",
            Self::Connected => "connected",
        }
    }
}

/// The master that this server follows.
#[derive(Debug)]
pub struct Master {
    /// The host of the master. Empty if the address is not known.
    pub host: String,
    /// The port of the master.
    pub port: u16,
    /// The state of the connection with it.
    pub link: Link,
    /// When something last came from it, as Unix time in milliseconds.
    pub heard_ms: i64,
    /// When its stream last brought something, as of the last end of the connection. An answer in a
    /// handshake does not count, because it brings no data, and may come from another server.
    stream_heard_ms: Option<i64>,
    /// Since when the connection has been down, as Unix time in milliseconds. Absent if it has
    /// never been up.
    pub down_since_ms: Option<i64>,
    /// The size of the dump that is received, in bytes; 0 if that is not known.
    pub dump_size: u64,
    /// How many bytes of the dump have arrived.
    pub dump_read: u64,
    /// How many bytes of the stream have arrived. All before [`super::Replication::position`] have
    /// been repeated.
    pub read: u64,
    /// The internal client that repeats the stream. Present while the connection is up.
    pub(super) client: Option<Place>,
    /// The database that the stream has selected, before any open transaction. This server may lack it.
    pub(super) db: usize,
    /// Whether the master has asked for the offset of this server.
    pub(super) ack_requested: bool,
    /// The offset that the master had when it accepted this connection. Absent if it is still starting.
    pub(super) accepted_at: Option<u64>,
    /// The slots that it has reported last, in its stream or with a dump.
    reported_slots: Option<SlotSet>,
    task: Option<AbortHandle>,
}

/// Names a time in which a server has kept its role, and no other data has replaced its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CurrentData(u64);

impl super::Replication {
    /// Notes the slots that the master of this server has reported.
    pub(crate) fn note_reported_slots(&mut self, slots: SlotSet) {
        if let Some(master) = &mut self.master {
            master.reported_slots = Some(slots);
        }
    }

    /// Returns what the stream of its master has brought this server.
    pub(crate) fn copied(&self, has_keys: bool) -> Copied<'_> {
        let reported = self.master.as_ref().and_then(|master| master.reported_slots.as_ref());
        Copied::new(self.lineage().has_data_of_shard(has_keys), reported)
    }
}

impl Master {
    /// The offset up to which the stream has been received.
    pub(crate) fn read_offset(&self) -> i64 {
        i64::try_from(self.read).unwrap_or(i64::MAX)
    }
}

impl Control {
    /// Returns the state of the connection with the master, or `None` if this server has no master.
    pub fn link(&self) -> Option<Link> {
        self.replication.master.as_ref().map(|master| master.link)
    }

    /// Whether this server repeats the stream of a master now.
    pub(crate) fn reads_stream(&self) -> bool {
        self.link() == Some(Link::Connected)
    }

    /// Returns `None` while the data may be behind what this server had before a restart: it is a replica
    /// that has not caught up with its master.
    pub(crate) fn current_data(&self) -> Option<CurrentData> {
        let replication = &self.replication;
        let has_caught_up = |master: &Master| {
            master.link == Link::Connected
                && master.accepted_at.is_some_and(|at| at <= replication.position())
        };
        replication.master.as_ref().is_none_or(has_caught_up).then_some(CurrentData(replication.breaks))
    }

    /// Returns how long ago this server last received a part of its master's stream, in milliseconds.
    /// `None` means that it has no master, and `i64::MAX` that it has never had its data.
    pub(crate) fn data_age_ms(&self, now_ms: i64) -> Option<i64> {
        let master = self.replication.master.as_ref()?;
        let heard =
            if master.link == Link::Connected { Some(master.heard_ms) } else { master.stream_heard_ms };
        Some(heard.map_or(i64::MAX, |heard| (now_ms - heard).max(0)))
    }
}

impl Server<'_> {
    /// Makes this server a replica of the master at an address, or a master. Nothing happens if it
    /// has that role already. An empty host stands for a master whose address is not known: the
    /// server is a replica then, but does not connect.
    ///
    /// A replica keeps its data until it has received the data of its master. A server that becomes
    /// a master keeps its data too, and the replicas of its former master can continue with it.
    pub fn follow(&mut self, master: Option<(String, u16)>) {
        let now = self.control.replication.master.as_ref().map(|m| (m.host.clone(), m.port));
        if now != master {
            match master {
                Some((host, port)) => self.follow_master(host, port),
                None => self.stop_following(),
            }
        }
    }

    /// Follows the master that the configuration or nodes.conf names. It is called at the start.
    pub(crate) fn follow_configured(&mut self) {
        self.take_configured_role();
        self.load_unapplied();
    }

    fn take_configured_role(&mut self) {
        if let Some(cluster) = &self.control.cluster {
            let master = cluster.master();
            return self.follow(master);
        }
        let value = self.control.config.text(key::REPLICAOF).into_owned();
        if let Some((host, port)) = value.split_once(' ')
            && let Ok(port) = port.parse()
        {
            self.follow(Some((host.to_owned(), port)));
        }
    }

    fn follow_master(&mut self, host: String, port: u16) {
        // What this server has written as a master belongs to its stream. It needs no offsets of its
        // replicas any more, and must not write a request for them.
        self.control.replication.asks = false;
        self.hand_over();
        let before = self.end_link();
        self.disconnect_waiting();
        let is_at_file = self.lineage_step(Event::Follows) == Outcome::BackAtFile;
        let log = &self.control.log;
        let (db, down_since_ms) = match &before {
            Some(old) => (old.db, old.down_since_ms),
            None => {
                log.notice(
                    "Before turning into a replica, using my own master parameters to synthesize a cached master: I \
                     may be able to synchronize with the new master with just a partial transfer.",
                );
                (if is_at_file { self.control.replication.loaded_db } else { 0 }, None)
            }
        };
        log.notice(&format!("Connecting to MASTER {host}:{port}"));
        log.role.set('S');
        // Without a known address there is no connection to open.
        let shared = self.control.this.upgrade().filter(|_| !host.is_empty() && port > 0);
        let task = shared.map(|shared| spawn_local(keep_link(shared, host.clone(), port)).abort_handle());
        if !self.control.cluster_enabled() {
            self.control.config.put(key::REPLICAOF, format!("{host} {port}").as_bytes());
        }
        self.control.replication.master = Some(Master {
            host,
            port,
            link: Link::Connect,
            heard_ms: self.data.now_ms,
            stream_heard_ms: before.as_ref().and_then(|old| old.stream_heard_ms),
            down_since_ms,
            dump_size: 0,
            dump_read: 0,
            read: self.control.replication.position(),
            client: None,
            db,
            ack_requested: false,
            accepted_at: None,
            reported_slots: None,
            task,
        });
        // From now on the stream consists of the master's bytes.
        self.propagate_to_replicas(false);
        self.refresh_overdue();
    }

    fn stop_following(&mut self) {
        self.end_link();
        self.control.log.role.set('M');
        if !self.control.cluster_enabled() {
            self.control.config.put(key::REPLICAOF, b"");
        }
        // The members of a view have each acknowledged write.
        let may_lack_writes = self.control.cluster_enabled() && !self.control.commit.gate.has_view();
        self.lineage_step(if may_lack_writes { Event::Succeeds(seed()) } else { Event::Promoted(seed()) });
        self.control.replication.alone_since_ms = self.data.now_ms;
        let history = self.control.replication.lineage().history();
        self.control.log.warning(&format!(
            "Setting secondary replication ID to {}, valid up to offset: {}. New replication ID is {}",
            history.second_id(),
            history.second_offset(),
            history.id()
        ));
        if self.control.replication.backlog.is_some() {
            self.propagate_to_replicas(true);
        }
        self.control.propagation.select_again();
        self.refresh_overdue();
    }

    /// Notes keys with an expiry that a client has written to this replica. This server has to
    /// delete them itself when they expire.
    pub(crate) fn note_own_write(&mut self, command: &Command, args: Args<'_>) {
        /// The largest number of such keys. Further ones stay until the master deletes them, or
        /// until this server is a master.
        const MOST: usize = 1 << 20;
        let (selected, own) = (self.data.selected, &mut self.control.replication.own_expiring);
        let crosses_databases = matches!(command.full_name, "move" | "copy");
        for number in if crosses_databases { 0..self.data.dbs.len() } else { selected..selected + 1 } {
            for key in command.keys(args) {
                let expires =
                    self.data.dbs[number].get_even_expired(key).is_some_and(|(_, expiry)| expiry.is_some());
                if expires && own.len() < MOST {
                    own.push_back((number, key.into()));
                }
            }
        }
    }

    /// Deletes expired keys that clients have written to this replica.
    pub(super) fn expire_own_keys(&mut self) {
        /// How many keys one call checks.
        const AT_ONCE: usize = 1000;
        let (now, own) = (self.data.now_ms, &mut self.control.replication.own_expiring);
        for _ in 0..own.len().min(AT_ONCE) {
            let Some((number, key)) = own.pop_front() else { return };
            let Some(db) = self.data.dbs.get_mut(number) else { continue };
            match db.get_even_expired(&key) {
                Some((_, Some(when))) if !has_expired(when, now) => own.push_back((number, key)),
                Some((_, Some(_))) => {
                    let before = db.set_overdue(Overdue::Dropped);
                    db.get_or_expire(&key, now);
                    db.set_overdue(before);
                }
                _ => {}
            }
        }
    }

    /// Sets what happens to expired keys. A replica leaves them to its master.
    pub(crate) fn refresh_overdue(&mut self) {
        let stay = self.control.replication.master.is_some()
            || self.control.pause.is_some()
            || self.is_paused_for_job();
        // While writes are repeated, no key expires.
        for db in self.data.dbs.iter_mut().filter(|db| db.overdue() != Overdue::Kept) {
            db.set_overdue(if stay { Overdue::Hidden } else { Overdue::Dropped });
        }
    }

    /// Ends the connection with the master, and returns the state of that master.
    fn end_link(&mut self) -> Option<Master> {
        self.link_down();
        let master = self.control.replication.master.take()?;
        if let Some(task) = &master.task {
            task.abort();
        }
        if master.link == Link::Transfer {
            self.control.end_loading();
        }
        Some(master)
    }

    /// Begins to repeat the master's stream, in which `db` is selected. Returns the internal client
    /// that repeats it.
    pub(super) fn link_up(&mut self, db: usize) -> Option<Place> {
        let peer = self.control.replication.master.as_ref().map(|m| format!("{}:{}", m.host, m.port))?;
        let client = self.register_repeater(peer);
        self.select_in_stream(client, db);
        self.lineage_step(Event::LinkUp);
        let (now, replication) = (self.data.now_ms, &mut self.control.replication);
        let position = replication.position();
        let master = replication.master.as_mut()?;
        (master.client, master.link) = (Some(client), Link::Connected);
        (master.heard_ms, master.down_since_ms) = (now, None);
        master.read = position;
        self.with_cluster(|cluster, server| cluster.link_changed(server));
        Some(client)
    }

    /// Notes that the next requests of the master's stream are for the database `db`.
    pub(super) fn select_in_stream(&mut self, client: Place, db: usize) {
        if db < self.data.dbs.len() {
            self.control.clients[client].db = db;
        }
        if let Some(master) = &mut self.control.replication.master {
            master.db = db;
        }
    }

    /// Notes that the connection with the master has ended. The stream can continue where it was.
    pub(super) fn link_down(&mut self) {
        let now = self.data.now_ms;
        self.lineage_step(Event::LinkDown);
        self.control.replication.breaks += 1;
        let Some(master) = &mut self.control.replication.master else { return };
        let Some(client) = master.client.take() else { return };
        (master.link, master.down_since_ms) = (Link::Connect, Some(now));
        master.stream_heard_ms = Some(master.heard_ms);
        self.forget(client);
        self.control.clients_memory -= self.control.clients[client].weight;
        self.control.clients.remove(client);
        self.with_cluster(|cluster, server| cluster.link_changed(server));
    }
}

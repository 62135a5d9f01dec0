//! Which master this server follows, and what a change of its role means for its clients and
//! replicas (replication.c `replicationSetMaster`, `replicationUnsetMaster`).
//!
//! [`Server::follow`] is all that is needed to make a server a replica or a master. The task in
//! [`super::link`] connects to the master and repeats its stream.

use slotproof_model::shard::{Event, Outcome};
use tokio::task::spawn_local;

use super::link::keep_link;
use crate::config::key;
use crate::engine::{Place, Server};
use crate::shard::{Link, Master, seed};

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

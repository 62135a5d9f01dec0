//! Replication: the stream of writes that replicas read, and the stream of a master that this
//! server repeats.
//!
//! There is one stream and one backlog of it. Each replica has a position in it, and its connection
//! sends the bytes directly from the backlog. A server that follows a master passes on the master's
//! bytes unchanged, so the offsets are the same on all servers.
//!
//! The sockets and the bytes are here. The decisions are in [`slotproof_model::shard`].

mod backlog;
mod blocks;
mod copy_from_replica;
mod dumps;
mod durable;
mod failover;
mod follow;
mod full_sync;
mod held_replies;
mod held_requests;
mod leaving;
mod lineage;
mod link;
mod repeater;
mod replicas;
mod report;
mod shutdown;
mod shutdown_failover;
mod unapplied;

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};

use slotproof_model::shard::{Event, FilePlace, Outcome};

use crate::config::{Config, key};
use crate::engine::{Close, Control, Pause, Place, Server, Shared};
use crate::persistence::StreamPosition;
use crate::resp::OwnedArgs;

pub use backlog::Backlog;
pub(crate) use blocks::BLOCKS_CAPABILITY;
pub(crate) use copy_from_replica::copy_from_replica;
pub(crate) use durable::{FileWait, NO_AOF};
pub(crate) use follow::CurrentData;
pub use follow::{Link, Master};
pub(crate) use leaving::leave_view;
pub(crate) use lineage::seed;
pub use repeater::Repeater;
pub(crate) use replicas::MASTERDOWN;
pub(crate) use replicas::{Replica, Stage};
pub(crate) use report::{Report, named_node};
pub(crate) use shutdown::let_replicas_catch_up;
pub(crate) use shutdown_failover::fail_over_before_shutdown;

use copy_from_replica::{Lender, StaysOut};
use dumps::SharedDump;
use failover::Failover;
use full_sync::Loads;
use held_replies::Answers;
use held_requests::Requests;
use lineage::Driven;
use unapplied::Unapplied;

/// A backlog is not smaller than this, in bytes (server.h `CONFIG_REPL_BACKLOG_MIN_SIZE`).
const LEAST_BACKLOG: i64 = 16 * 1024;

/// What a server knows of its replicas and of its master.
#[derive(Debug, Default)]
pub struct Replication {
    lineage: Driven,
    /// The database that the stream had selected when the file was saved that this master has loaded.
    loaded_db: usize,
    /// The replica whose data this master wants to copy, before it joins the cluster.
    lender: Option<Lender>,
    /// The last part of the stream. Absent until a replica or a loaded file needs it.
    backlog: Option<Backlog>,
    blocks: blocks::Blocks,
    /// The length of the stream while there is no backlog, in bytes.
    position: u64,
    /// The clients that are replicas, in the order in which they came.
    replicas: Vec<Place>,
    /// The dump that is on its way to replicas.
    dump: Option<SharedDump>,
    /// The master that this server follows.
    master: Option<Master>,
    /// What this node tells its master with each acknowledgement.
    report: Report,
    /// How often the connection with a master has ended, or the role has changed.
    breaks: u64,
    failover: Option<Failover>,
    /// Whether all writes wait, because a replica takes over by CLUSTER FAILOVER.
    awaits_successor: bool,
    /// The CLIENT PAUSE that was in force before all writes had to wait.
    pause_before: Option<Pause>,
    /// Whether the pause for a successor holds reads too.
    pub(crate) holds_reads: bool,
    /// Keys with an expiry that clients have written to this server although it is a replica. The
    /// master does not know of them.
    own_expiring: VecDeque<(usize, Box<[u8]>)>,
    /// Clients that have called WAIT or WAITAOF. For some of them the wait may have ended.
    waiting: BTreeSet<Place>,
    answers: Answers,
    requests: Requests,
    unapplied: Unapplied,
    /// Present while this node does not join its cluster.
    stays_out: Option<StaysOut>,
    /// How the last dump of a master is loaded.
    loads: Loads,
    /// Whether the data is dropped for a dump that is not loaded.
    has_dropped_data: bool,
    /// Whether the append-only file may still be that from before the last dump of a master.
    rewrites_aof: bool,
    /// Whether the replicas have to be asked for their offsets.
    asks: bool,
    /// Whether the cluster node has to report its slots again: a replica has begun to read the
    /// stream, or a client has gone whose request was to give slots to this node.
    joined: bool,
    /// Since when there has been no replica, as Unix time in milliseconds.
    alone_since_ms: i64,
    /// When the work that is due each second was last done, as Unix time in milliseconds.
    worked_ms: i64,
    /// How often the work that is due each second was done.
    rounds: i64,
}

impl Replication {
    /// Whether a client is the one that repeats the stream of the master.
    pub(crate) fn is_master_client(&self, client: Place) -> bool {
        self.master.as_ref().is_some_and(|master| master.client == Some(client))
    }

    /// Whether the cluster node has to report its slots again, since this was last asked.
    pub(crate) fn take_joined(&mut self) -> bool {
        std::mem::take(&mut self.joined)
    }

    /// Whether all writes wait, because a replica takes over by CLUSTER FAILOVER.
    pub(crate) fn awaits_successor(&self) -> bool {
        self.awaits_successor
    }

    /// Notes that this server had replicas before its start. One of them may have replaced it.
    pub(crate) fn had_replicas(&mut self, now_ms: i64) {
        self.alone_since_ms = now_ms;
    }

    /// Returns how many bytes the stream has had. This is the offset of its last byte.
    pub fn position(&self) -> u64 {
        self.backlog.as_ref().map_or(self.position, Backlog::end)
    }

    /// The part of the stream that is kept.
    pub fn backlog(&self) -> Option<&Backlog> {
        self.backlog.as_ref()
    }

    /// The master that this server follows.
    pub fn master(&self) -> Option<&Master> {
        self.master.as_ref()
    }

    /// Whether replicas take a dump.
    pub(crate) fn is_dumping(&self) -> bool {
        self.dump.is_some()
    }

    /// How many keys with an expiry clients have written to this server although it is a replica.
    pub(crate) fn own_expiring(&self) -> usize {
        self.own_expiring.len()
    }

    /// Lets these keys follow SWAPDB.
    pub(crate) fn swap_own_expiring(&mut self, first: usize, second: usize) {
        for (number, _) in self.own_expiring.iter_mut().filter(|it| [first, second].contains(&it.0)) {
            *number = if *number == first { second } else { first };
        }
    }

    /// The clients that are replicas.
    pub(crate) fn replicas(&self) -> &[Place] {
        &self.replicas
    }

    /// Returns by how many bytes the backlog exceeds its configured size. Slow replicas need that
    /// memory, and no key is evicted for it. Of the default size only Redis's default counts, so that a small
    /// `maxmemory` has as much room for keys as there.
    pub(crate) fn excess(&self, config: &Config) -> usize {
        const DEFAULT: usize = 10 << 20;
        const OF_REDIS: usize = 1 << 20;
        let (memory, size) = (self.backlog.as_ref().map_or(0, Backlog::memory), backlog_size(config));
        memory.saturating_sub(if size == DEFAULT { OF_REDIS } else { size })
    }

    /// Notes that the master has asked for the offset of this server.
    pub(crate) fn note_ack_request(&mut self) {
        if let Some(master) = &mut self.master {
            master.ack_requested = true;
        }
    }
}

/// Borrows the server for a task, and updates its clock.
fn with_server<T>(shared: &Shared, f: impl FnOnce(&mut Server<'_>) -> T) -> T {
    let mut engine = shared.borrow_mut();
    let mut server = engine.server();
    server.tick();
    f(&mut server)
}

/// The size of the backlog, in bytes.
pub(crate) fn backlog_size(config: &Config) -> usize {
    usize::try_from(config.int(key::REPL_BACKLOG_SIZE).max(LEAST_BACKLOG)).unwrap_or(usize::MAX)
}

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
    /// Notes that the data of this server belongs to another shard than its new master.
    pub(crate) fn note_other_shard(&mut self) {
        if self.lineage_step(Event::JoinedShard) != Outcome::Refused
            && let Some(master) = &mut self.control.replication.master
        {
            master.down_since_ms = None;
        }
    }

    /// Adds writes of this server to the stream, unless it follows a master.
    pub(crate) fn feed_replicas(&mut self, writes: Cow<'_, [u8]>) {
        if self.control.replication.master.is_none() {
            self.extend_stream(writes);
        }
    }

    /// Adds bytes to the stream, and wakes the connections of the replicas.
    fn extend_stream(&mut self, bytes: Cow<'_, [u8]>) {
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
    fn trim_backlog(&mut self) {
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
    pub(crate) fn ask_replicas(&mut self) {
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

    /// Continues the stream at the position that a loaded file names. A replica asks its master to
    /// continue there, and a master lets its replicas do so.
    pub(crate) fn resume_stream(&mut self, position: &StreamPosition) {
        let Ok(offset) = u64::try_from(position.offset) else { return };
        self.resume_with(Event::Loaded(FilePlace::Stream { id: position.id.clone(), offset }), position.db);
    }

    /// Handles that data is loaded after which the stream continues, with the database `db` selected.
    fn resume_with(&mut self, event: Event, db: usize) {
        if self.lineage_step(event) == Outcome::Refused {
            return;
        }
        let replication = &mut self.control.replication;
        match &mut replication.master {
            Some(master) => master.db = db,
            None => (replication.loaded_db, replication.alone_since_ms) = (db, self.data.now_ms),
        }
    }

    /// Does the work that is due each second (replication.c `replicationCron`), and more often
    /// during a failover.
    pub(crate) fn replication_cron(&mut self) {
        self.start_due_dump();
        self.expire_own_keys();
        self.forget_newcomers();
        self.send_answers();
        self.fail_late_answers();
        self.control.replication.rewrites_aof = self.control.aof_lacks_dump();
        let (now, replication) = (self.data.now_ms, &mut self.control.replication);
        let period = if replication.failover.is_some() { 100 } else { 1000 };
        if (0..period).contains(&(now - replication.worked_ms)) {
            return;
        }
        replication.worked_ms = now;
        replication.rounds += 1;
        let rounds = replication.rounds;
        self.go_on_with_failover();
        // The first failure is in the log, and the next round tries again.
        let _ = self.update_unapplied_record();
        let replication = &self.control.replication;
        let period = self.control.config.int(key::REPL_PING_REPLICA_PERIOD).max(1);
        if rounds % period == 0
            && !replication.replicas.is_empty()
            && replication.master.is_none()
            && !replication.fails_over()
            && self.control.shutdown.is_none()
        {
            self.control.propagation.add_for_replicas(OwnedArgs::new(["PING"]).args());
            // Otherwise a redis-server would seem to have newer data, because its offset counts PINGs.
            self.control.aof.renew_mark();
        }
        self.check_replicas();
        self.hand_over();
        self.trim_backlog();
        self.drop_idle_backlog();
    }

    /// Frees the backlog if there has been no replica for `repl-backlog-ttl`.
    fn drop_idle_backlog(&mut self) {
        let (now, replication) = (self.data.now_ms, &mut self.control.replication);
        let limit = self.control.config.int(key::REPL_BACKLOG_TTL);
        let is_idle = replication.replicas.is_empty()
            && replication.master.is_none()
            && (now - replication.alone_since_ms) / 1000 > limit;
        if limit == 0 || !is_idle || replication.backlog.is_none() {
            return;
        }
        self.lineage_step(Event::DropsBacklog(seed()));
        self.propagate_to_replicas(false);
        self.control
            .log
            .notice(&format!("Replication backlog freed after {limit} seconds without connected replicas."));
    }
}

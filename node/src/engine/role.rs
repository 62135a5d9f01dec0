//! Whether this server follows a master, and what that means for its data.

use super::{Command, Control, Server};
use crate::data::{Overdue, has_expired};
use crate::resp::Args;
use crate::shard::{CurrentData, Link, Loads, Master, Report};

impl Control {
    /// Returns the address of this server's master, or `None` if this server is a master.
    pub(crate) fn master(&self) -> Option<(String, u16)> {
        match &self.cluster {
            Some(cluster) => cluster.master(),
            None => self.replication.master().map(|master| (master.host.clone(), master.port)),
        }
    }

    /// Returns the state of the connection with the master, or `None` if this server has no master.
    pub fn link(&self) -> Option<Link> {
        self.replication.master.as_ref().map(|master| master.link)
    }

    /// Whether this server repeats the stream of a master now.
    pub(super) fn reads_stream(&self) -> bool {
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

    /// Whether the append-only file is still that from before the last dump of a master.
    pub(crate) fn aof_lacks_dump(&self) -> bool {
        let aof = &self.aof;
        let is_due = aof.is_rewriting() || aof.is_rewrite_scheduled() || aof.stats.last_rewrite_failed;
        self.replication.rewrites_aof && aof.is_on() && is_due
    }

    /// Whether the append-only file does not have the data in memory, because of a dump or a load.
    pub(crate) fn is_replacing_data(&self) -> bool {
        self.link() == Some(Link::Transfer) || self.replication.has_dropped_data || self.loading.is_some()
    }

    /// Whether the data that clients would see is whole, so that it may replace the RDB file.
    pub(crate) fn has_whole_data(&self) -> bool {
        let is_beside =
            matches!(self.replication.loads, Loads::Beside) && self.link() == Some(Link::Transfer);
        self.loading.is_none() || is_beside
    }

    /// Sets the report of this node. Its master hears a change at once.
    pub(crate) fn set_report(&mut self, report: Report) {
        if self.replication.report == report {
            return;
        }
        self.replication.report = report;
        self.replication.note_ack_request();
        self.wake_master_link();
    }

    /// Lets this replica look whether its master has to hear something.
    pub(crate) fn wake_master_link(&self) {
        if let Some(client) = self.replication.master.as_ref().and_then(|master| master.client) {
            self.clients[client].outbox.wake.notify_one();
        }
    }
}

impl Server<'_> {
    /// Notes keys with an expiry that a client has written to this replica. This server has to
    /// delete them itself when they expire.
    pub(super) fn note_own_write(&mut self, command: &Command, args: Args<'_>) {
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
    pub(crate) fn expire_own_keys(&mut self) {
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
}

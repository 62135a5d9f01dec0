//! Synchronises this server with its master and its replicas: the handshake, dumps in both directions, the
//! task that repeats the master's stream, and changes of the role.
//!
//! It drives the engine, and changes the state in [`crate::shard`]. The sockets and the bytes are here.
//! The decisions are in [`slotproof_model::shard`].

mod copy_from_replica;
mod dumps;
mod failover;
mod follow;
mod full_sync;
mod link;
mod repeater;
mod replicas;

use slotproof_model::shard::Event;

use crate::config::key;
use crate::engine::Server;
use crate::resp::OwnedArgs;
use crate::shard::seed;

pub(crate) use copy_from_replica::copy_from_replica;
pub(crate) use failover::REQUEST;
pub use repeater::Repeater;

impl Server<'_> {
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

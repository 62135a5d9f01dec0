//! Ends the server when SHUTDOWN or a signal asks for it (server.c `prepareForShutdown`,
//! `finishShutdown`).
//!
//! `run.rs` calls [`finish_shutdown`] then. If the data cannot be saved, the server goes on, and
//! the client that asked gets an error.

use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::shard::commit::LONGEST_HOLD_MS;

use super::{Blocked, Close, Control, Pause, Server, Shared, Waiting};
use crate::config::Key;
use crate::persistence::saving::run_save;
use crate::replication::{fail_over_before_shutdown, leave_view, let_replicas_catch_up};

/// How the server is to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShutdownRules {
    /// The data is saved, also without save points.
    pub save: bool,
    /// The data is not saved.
    pub nosave: bool,
    /// The server does not wait for its replicas.
    pub now: bool,
    /// The server ends although the data cannot be saved.
    pub force: bool,
}

impl ShutdownRules {
    /// Reads an option of SHUTDOWN or `shutdown-on-sigterm`. Returns false if there is no such
    /// option.
    pub(crate) fn add(&mut self, word: &[u8]) -> bool {
        let rule = match word.to_ascii_lowercase().as_slice() {
            b"save" => &mut self.save,
            b"nosave" => &mut self.nosave,
            b"now" => &mut self.now,
            b"force" => &mut self.force,
            _ => return false,
        };
        *rule = true;
        true
    }
}

/// The options of a shutdown that concern the cluster. Valkey has them, and Redis does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterShutdown {
    /// A master lets a replica take over first.
    pub(crate) failover: bool,
    /// A node that still owns slots does not end, unless it is forced to.
    pub(crate) safe: bool,
}

impl ClusterShutdown {
    /// Reads an option. Returns false if there is no such option.
    pub(crate) fn add(&mut self, word: &[u8]) -> bool {
        let (failover, safe) = (word.eq_ignore_ascii_case(b"failover"), word.eq_ignore_ascii_case(b"safe"));
        self.failover |= failover;
        self.safe |= safe;
        failover || safe
    }
}

impl Control {
    /// Asks for the end of the server.
    pub(crate) fn shut_down(&mut self, rules: ShutdownRules) {
        self.shut_down_node(rules, ClusterShutdown::default());
    }

    /// Asks for the end of the server, with options for the cluster.
    pub(crate) fn shut_down_node(&mut self, rules: ShutdownRules, cluster: ClusterShutdown) {
        (self.shutdown, self.cluster_shutdown) = (Some(rules), cluster);
        self.stop.notify_one();
    }

    /// Whether the server is asked to end. A replica takes nothing from its master meanwhile.
    pub(crate) fn is_ending(&self) -> bool {
        self.shutdown.is_some() || self.stopping
    }

    /// Whether the shutdown waits for the rewrite that brings a dump of the master into the
    /// append-only file. The old files lack the writes that this replica has confirmed since.
    fn awaits_rewrite(&self) -> bool {
        let may_wait = self.shutdown.is_some_and(|rules| !rules.force) && self.loading.is_none();
        may_wait && self.aof_lacks_dump() && (self.aof.is_rewriting() || !self.aof.stats.last_rewrite_failed)
    }

    /// Ends the server because of a signal. `rules` is the directive that says how it ends.
    pub(crate) fn shut_down_by_signal(&mut self, signal: &str, rules: Key<[u8]>) {
        self.log.warning(&match self.loading {
            Some(_) => "Received shutdown signal during loading, scheduling shutdown.".to_owned(),
            None => format!("Received {signal} scheduling shutdown..."),
        });
        let (mut read, mut cluster) = (ShutdownRules::default(), ClusterShutdown::default());
        self.config.bytes(rules).split(|&b| b == b' ').for_each(|word| {
            read.add(word);
            cluster.add(word);
        });
        self.shut_down_node(read, cluster);
    }
}

impl Server<'_> {
    /// Handles SHUTDOWN ABORT, which keeps the server running. Returns false if the server was not
    /// about to end.
    pub(crate) fn abort_shutdown(&mut self) -> bool {
        let was_asked = self.control.shutdown.is_some();
        if was_asked {
            self.go_on_after_shutdown();
            self.control.log.notice("Shutdown manually aborted.");
        }
        was_asked
    }

    /// Sends the last replies to writes, or errors if they still wait. After a closed connection, a client
    /// would repeat its write at the next master.
    fn answer_last_writes(&mut self) {
        for client in self.control.clients.places() {
            let session = &self.control.clients[client];
            if session.outbox.owes_reply_to_write() && session.close != Close::Now {
                self.control.release_output(client);
                self.control.give_up_output(client);
                self.send_now(client);
            }
        }
    }

    /// Cancels the end of the server, and answers the clients that wait for it.
    fn go_on_after_shutdown(&mut self) {
        (self.control.shutdown, self.control.stopping) = (None, false);
        let waits = |blocked: &Blocked| matches!(blocked.why, Waiting::Shutdown);
        let all = self.control.clients.iter();
        let waiting: Vec<u64> = all
            .filter(|session| session.blocked.as_ref().is_some_and(waits))
            .map(|session| session.id)
            .collect();
        for id in waiting {
            self.answer_waiting(id, Err("Errors trying to SHUTDOWN. Check logs."));
        }
        // Requests that came meanwhile run now.
        self.control.clients.iter().for_each(|session| session.outbox.wake.notify_one());
    }
}

/// Lets new writes wait until the replies to the earlier ones have left, for about a second at most.
async fn let_replies_leave(shared: &Shared) {
    let end = Instant::now() + Duration::from_millis(LONGEST_HOLD_MS);
    let waits = || {
        let control = &shared.borrow().control;
        let may_wait = control.shutdown.is_some_and(|rules| !rules.now) && !control.stopping;
        may_wait && Instant::now() < end && control.clients.iter().any(|it| it.outbox.owes_reply_to_write())
    };
    if !waits() {
        return;
    }
    let before = shared.borrow_mut().server().paused();
    let all = before.is_some_and(|pause| pause.all);
    shared.borrow_mut().server().set_pause(Some(Pause { until_ms: i64::MAX, all }));
    while waits() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let mut engine = shared.borrow_mut();
    engine.server().end_pause();
    engine.server().set_pause(before);
}

/// Does what has to be done before the server ends. Returns false if it goes on: the data could not
/// be saved, or SHUTDOWN ABORT came.
pub(crate) async fn finish_shutdown(shared: &Shared) -> bool {
    /// How often the cron is checked. Tests pause it, so that a signal has no effect at first.
    const LOOK: Duration = Duration::from_millis(10);
    while shared.borrow().control.is_cron_paused {
        tokio::time::sleep(LOOK).await;
    }
    if shared.borrow().control.shutdown.is_none() {
        return false;
    }
    shared.borrow().control.log.warning("User requested shutdown...");
    shared.borrow_mut().server().free_all_left_keys();
    if shared.borrow().control.cluster_shutdown.failover {
        fail_over_before_shutdown(shared).await;
    }
    leave_view(shared).await;
    let_replicas_catch_up(shared).await;
    while shared.borrow().control.awaits_rewrite() {
        tokio::time::sleep(LOOK).await;
    }
    let_replies_leave(shared).await;
    let number = {
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        let Some(rules) = server.control.shutdown else { return false };
        let log = Rc::clone(&server.control.log);
        if server.control.cluster_shutdown.safe && !rules.force && server.control.owns_slots() {
            log.warning("This node owns slots, and the option SAFE is given. Can't exit.");
            server.go_on_after_shutdown();
            return false;
        }
        // No request runs from now on, because its changes might not be saved any more.
        server.control.stopping = true;
        let wants_save = !rules.nosave && (rules.save || server.control.has_save_points());
        // Data that is only partly loaded must not replace the file from which it comes.
        let saves = wants_save && server.control.has_whole_data();
        // If the record is due and can't be written, the log has said so.
        let _ = server.update_unapplied_record();
        let lacks_writes = server.control.aof_lacks_dump() && server.control.loading.is_none();
        if lacks_writes && !rules.force || !server.end_aof(rules.force) {
            log.warning("Errors trying to shut down the server. Check the logs for more information.");
            server.go_on_after_shutdown();
            return false;
        }
        server.answer_last_writes();
        if server.control.is_saving() {
            log.warning("There is a child saving an .rdb. Killing it!");
        }
        if !saves {
            for id in server.cancel_save() {
                server.answer_waiting(id, Err("-ERR"));
            }
            server.control.wait_for_writers();
            if wants_save {
                server.keep_loading_dump();
            }
            return true;
        }
        log.notice("Saving the final RDB snapshot before exiting.");
        server.begin_save(Vec::new(), false)
    };
    let is_saved = match number {
        Some(number) => run_save(Rc::clone(shared), number).await,
        None => false,
    };
    if is_saved {
        return true;
    }
    let mut engine = shared.borrow_mut();
    let mut server = engine.server();
    let log = Rc::clone(&server.control.log);
    if server.control.shutdown.is_some_and(|rules| rules.force) {
        log.warning("Error trying to save the DB. Exit anyway.");
        return true;
    }
    log.warning("Error trying to save the DB, can't exit.");
    log.warning("Errors trying to shut down the server. Check the logs for more information.");
    server.go_on_after_shutdown();
    false
}

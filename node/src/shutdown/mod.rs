//! Ends the server when SHUTDOWN or a signal asks for it (server.c `prepareForShutdown`,
//! `finishShutdown`).
//!
//! `run.rs` calls [`finish_shutdown`] then. If the data cannot be saved, the server goes on, and
//! the client that asked gets an error.

mod failover;
mod leaving;
mod replicas;

use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::shard::commit::LONGEST_HOLD_MS;

use crate::engine::{Close, Control, Pause, Server, Shared};
use crate::storage::run_save;
use failover::fail_over_before_shutdown;
use leaving::leave_view;
use replicas::let_replicas_catch_up;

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
    // That save may have the only copy of some keys.
    while shared.borrow().control.is_saving_aside()
        && shared.borrow().control.shutdown.is_some_and(|it| !it.force)
    {
        tokio::time::sleep(LOOK).await;
    }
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

impl Control {
    /// Whether the shutdown waits for the rewrite that brings a dump of the master into the
    /// append-only file. The old files lack the writes that this replica has confirmed since.
    fn awaits_rewrite(&self) -> bool {
        let may_wait = self.shutdown.is_some_and(|rules| !rules.force) && self.loading.is_none();
        may_wait && self.aof_lacks_dump() && (self.aof.is_rewriting() || !self.aof.stats.last_rewrite_failed)
    }
}

impl Server<'_> {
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
}

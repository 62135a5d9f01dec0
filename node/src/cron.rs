//! The periodic work of a server, `hz` times a second (server.c `serverCron`).

use std::time::Duration;

use crate::config::key;
use crate::engine::{Server, Shared};
use crate::observe::Level;

pub(crate) async fn cron(shared: Shared) {
    loop {
        let hz = shared.borrow().control.config.int(key::HZ).max(1);
        tokio::time::sleep(Duration::from_millis(1000 / hz.unsigned_abs())).await;
        shared.borrow_mut().server().cron();
    }
}

impl Server<'_> {
    /// Does the periodic work, a few times a second. Among other things, it closes idle clients.
    fn cron(&mut self) {
        self.tick();
        if self.control.is_cron_paused {
            return;
        }
        self.check_saves();
        self.finish_invalidations();
        let now = self.data.now_ms;
        let stats = &self.control.stats;
        let counters = [
            stats.commands,
            stats.input_bytes,
            stats.output_bytes,
            stats.replication_input,
            stats.dump_bytes,
        ];
        self.control.rates.sample(counters, now);
        self.control.stats.peak_memory = self.control.stats.peak_memory.max(self.control.used_memory());
        let timeout = self.control.config.int(key::TIMEOUT);
        for client in self.control.clients.places() {
            let session = &mut self.control.clients[client];
            let is_linked = session.replica.is_some() || session.repeats;
            let idle = !is_linked && now - session.active_ms > timeout.saturating_mul(1000);
            // A client that waits or has subscriptions is not idle.
            let waits = session.blocked.is_some() || session.outbox.has_waits();
            if timeout > 0 && idle && !waits && session.subscriptions.is_empty() {
                self.control.log.line(Level::Verbose, "Closing idle client");
                session.kill();
            }
            session.outbox.release_spare();
            self.weigh(client);
            let session = &self.control.clients[client];
            if session.outbox.unsent() > 0 || session.replica.is_some() {
                self.check_output(client);
            }
        }
        self.control.sockets.drop_idle();
        self.aof_cron();
        crate::disk::report_unsynced(|text| self.control.log.warning(text));
        self.replication_cron();
    }
}

//! Waits for the replicas before a master ends, so that they get all writes (server.c
//! `isReadyToShutdown`).

use std::time::Duration;

use crate::config::key;
use crate::engine::{Control, Pause, Shared, with_server};

impl Control {
    /// Returns how many replicas take the stream, and how many of them have repeated all of it.
    fn replicas_in_sync(&self) -> (usize, usize) {
        let online = self.replicas().filter(|(_, replica)| replica.is_online());
        let offset = self.replication_offset();
        online.fold((0, 0), |(all, in_sync), (_, replica)| {
            (all + 1, in_sync + usize::from(replica.progress().has(offset)))
        })
    }
}

/// Waits until all replicas have the last writes, for `shutdown-timeout` at most. Clients do not
/// write meanwhile.
pub(super) async fn let_replicas_catch_up(shared: &Shared) {
    /// How often the replicas are checked.
    const LOOK: Duration = Duration::from_millis(10);
    let mut pause_before: Option<Pause> = None;
    loop {
        let goes_on = with_server(shared, |server| {
            server.hand_over();
            let (now, (all, in_sync)) = (server.data.now_ms, server.control.replicas_in_sync());
            let timeout = server.control.config.int(key::SHUTDOWN_TIMEOUT).saturating_mul(1000);
            let until = server.control.shutdown_waits_until;
            // SHUTDOWN ABORT removes these rules, which ends the wait.
            let waits = server.control.shutdown.is_some_and(|rules| !rules.now) && timeout > 0;
            if waits && in_sync < all && until.is_none_or(|until| now < until) {
                if until.is_none() {
                    server.control.log.notice("Waiting for replicas before shutting down.");
                    server.control.shutdown_waits_until = Some(now.saturating_add(timeout));
                    pause_before = server.paused();
                    server.set_pause(Some(Pause { until_ms: i64::MAX, all: false }));
                    server.control.replication.asks = true;
                    server.hand_over();
                }
                return true;
            }
            if server.control.shutdown_waits_until.take().is_some() {
                server.end_pause();
                server.set_pause(pause_before);
            }
            if all > 0 {
                server.control.log_lagging_replicas();
                let text = format!("{in_sync} of {all} replicas are in sync when shutting down.");
                server.control.log.notice(&text);
            }
            false
        });
        if !goes_on {
            return;
        }
        tokio::time::sleep(LOOK).await;
    }
}

impl Control {
    fn log_lagging_replicas(&self) {
        let offset = self.replication_offset();
        for (session, replica) in self.replicas().filter(|(_, replica)| replica.acknowledged < offset) {
            let (name, behind) = (session.replica_name(), offset - replica.acknowledged);
            self.log.notice(&format!(
                "Lagging replica {name} reported offset {behind} behind master, state={}.",
                replica.stage.name()
            ));
        }
    }
}

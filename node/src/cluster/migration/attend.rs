//! The task that fires the timers of jobs, sends their acknowledgements, and ends their waits.

use std::rc::Rc;
use std::time::Duration;

use slotproof_model::migration::{JobInput, JobName, JobTimer, Message};
use tokio::sync::Notify;

use crate::cluster::Cluster;
use crate::cluster::bus::clocks::Millis;
use crate::cluster::bus::tasks::{CRON, Node};
use crate::config::key;
use crate::engine::{Server, Shared};

/// The time between two acknowledgements. It leaves room within the shortest `repl-timeout`.
const BETWEEN_ACKS_MS: Millis = 500;
/// How often a job looks at the files while it waits.
const LOOK: Duration = Duration::from_millis(1);

pub(super) async fn run(shared: Shared, node: Node, wake: Rc<Notify>) {
    loop {
        let delay = node.borrow_mut().attend_to_jobs(&mut shared.borrow_mut().server());
        match delay {
            Some(delay) => drop(tokio::time::timeout(delay, wake.notified()).await),
            None => wake.notified().await,
        }
        // After a pause of this process, messages are read before a peer counts as silent.
        tokio::task::yield_now().await;
    }
}

impl Cluster {
    /// Does what is due. Returns when to look again, or `None` if there are no jobs.
    fn attend_to_jobs(&mut self, server: &mut Server<'_>) -> Option<Duration> {
        server.tick();
        for job in self.transfers.open.keys().copied().collect::<Vec<_>>() {
            self.end_late_pause(server, job);
            self.attend_to_wait(server, job);
            self.watch_stream(server, job);
        }
        self.transfers.open.values().map(|it| if it.waits.current.is_some() { LOOK } else { CRON }).min()
    }

    /// Notices a source that has gone or a side that is silent, and shows the other side that this one lives.
    fn watch_stream(&mut self, server: &mut Server<'_>, job: JobName) {
        let (now, client) = (self.now(), self.client_of(server, &job));
        let Some(transfer) = self.transfers.open.get_mut(&job) else { return };
        if let Some((_, seen)) = &mut transfer.client {
            let Some(client) = client else {
                return self.fail(server, JobInput::ConnectionLost(job), job, None);
            };
            let session = &server.control.clients[client];
            let arrived = [session.inflow.as_ref().map_or(0, |inflow| inflow.requests), session.queued_input];
            if std::mem::replace(seen, arrived) != arrived {
                transfer.heard = now;
            }
        }
        let limit = server.control.config.int(key::REPL_TIMEOUT).unsigned_abs().saturating_mul(1000);
        if transfer.entry.job.runs(JobTimer::Silence) && now - transfer.heard > limit {
            transfer.heard = now;
            self.job_input(server, JobInput::Timer { job, timer: JobTimer::Silence });
        } else if transfer.entry.job.sends_acks() && now - transfer.acknowledged >= BETWEEN_ACKS_MS {
            transfer.acknowledged = now;
            self.send_message(server, job, &Message::Ack);
        }
    }
}

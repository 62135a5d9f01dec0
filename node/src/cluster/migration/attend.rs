//! The task that fires the timers of jobs, sends their acknowledgements, and ends the waits of a target.

use std::rc::Rc;
use std::time::Duration;

use slotproof_model::migration::{JobInput, JobName, JobTimer, Message, Role, Wait};
use tokio::sync::Notify;

use crate::cluster::Cluster;
use crate::cluster::bus::clocks::Millis;
use crate::cluster::bus::tasks::{CRON, Node};
use crate::config::key;
use crate::engine::{Server, Shared};
use crate::persistence::Barrier;

/// The time between two acknowledgements. It leaves room within the shortest `repl-timeout`.
const BETWEEN_ACKS_MS: Millis = 500;
/// How long a target waits at most for its replicas and its file before it asks for the last writes.
const CATCH_UP_MS: Millis = 1000;
/// How often a target looks at its replicas and its file while it waits for them.
const LOOK: Duration = Duration::from_millis(1);

/// The data of a target when a wait began.
pub(super) struct Progress {
    file: Barrier,
    offset: i64,
    since: Millis,
}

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
            if self.may_proceed(server, job) {
                self.job_input(server, JobInput::Proceed(job));
            }
            self.watch_stream(server, job);
        }
        self.transfers.open.values().map(|it| if it.awaited.is_some() { LOOK } else { CRON }).min()
    }

    /// Whether a target has what it waits for.
    fn may_proceed(&mut self, server: &mut Server<'_>, name: JobName) -> bool {
        let wait =
            self.core.job(&name).filter(|job| job.role == Role::Target).and_then(|job| job.waits_for());
        let now = self.now();
        let (Some(wait @ (Wait::CaughtUp | Wait::Durable)), Some(transfer)) =
            (wait, self.transfers.open.get_mut(&name))
        else {
            return wait == Some(Wait::EndOfTurn);
        };
        let awaited = transfer.awaited.get_or_insert_with(|| {
            let file = server.aof_barrier();
            let offset = server.control.replication_offset();
            if wait == Wait::CaughtUp {
                server.ask_for_offsets();
            }
            Progress { file, offset, since: now }
        });
        let is_durable = server.reach_barrier(&mut awaited.file);
        let replicas = server.control.replicas().filter(|(_, replica)| replica.is_online()).count();
        let is_copied = server.control.acknowledgements(awaited.offset) >= replicas as i64;
        match wait {
            Wait::Durable => is_durable,
            _ => is_durable && is_copied || now - awaited.since >= CATCH_UP_MS,
        }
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

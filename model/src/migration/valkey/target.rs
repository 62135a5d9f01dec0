//! The target of Valkey's migration, and its replicas (`cluster_migrateslots.c`).

use crate::migration::copy::{DATA_REFUSED, SILENT, SOURCE_LOST, UNEXPECTED, UNKNOWN};
use crate::migration::shared::Event;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::Message;

impl NodeState {
    /// Moves an import of Valkey on. The target asks for the pause after the snapshot, and for the
    /// slots after the last write. It takes them when they are granted, however late that arrives.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `clusterCommandSyncSlots`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-clients`, `atomic-valkey-cancel`
    /// - **Seeded faults**: `TakesSlotsAfterSnapshot` (S6)
    pub(in crate::migration) fn import_event(&mut self, job: &Job, event: Event, cx: &mut StepContext<'_>) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        let failure = match (job.stage, event) {
            (Stage::WaitingForAck, Received(Message::Ack)) => {
                return self.enter(job, Stage::ReceivingSnapshot);
            }
            (Stage::ReceivingSnapshot, Received(Message::SnapshotEof)) => {
                if mutation!(cx.config, TakesSlotsAfterSnapshot) {
                    return self.enter(job, Stage::TakingOver);
                }
                return self.send_and_enter(job, Message::RequestPause, Stage::WaitingForPaused);
            }
            (Stage::WaitingForPaused, Received(Message::Paused)) => {
                return self.send_and_enter(job, Message::RequestFailover, Stage::FailoverRequested);
            }
            (Stage::FailoverRequested, Received(Message::FailoverGranted)) => {
                return self.enter(job, Stage::TakingOver);
            }
            (Stage::TakingOver, Proceed) => {
                self.take_slots(job, cx);
                return self.end_import(job, End::Success, "", cx);
            }
            (_, Proceed | Received(Message::Ack)) => return,
            (_, Received(Message::Unknown)) => UNKNOWN,
            (_, Received(_)) => UNEXPECTED,
            (_, ConnectionLost) => SOURCE_LOST,
            (_, DataRefused) => DATA_REFUSED,
            (_, Timer(_)) => SILENT,
        };
        self.end_import(job, End::Failed, failure, cx);
    }

    /// FINISH: ends a tracking job. The slots change their owner only when the bus says so.
    pub(in crate::migration) fn finish_tracking(&mut self, name: JobName, success: bool) {
        if let Some(job) = self.job(&name).filter(|job| job.role == Role::Tracking).cloned() {
            self.remove_job(&job, if success { End::Success } else { End::Failed }, "");
        }
    }
}

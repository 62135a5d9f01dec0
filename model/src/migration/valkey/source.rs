//! The source of Valkey's migration (`cluster_migrateslots.c`).

use crate::effect::job::JobEffect;
use crate::migration::copy::{DATA_REFUSED, SILENT, TARGET_LOST, UNEXPECTED, UNKNOWN};
use crate::migration::shared::Event;
use crate::state::NodeState;
use crate::types::slot::Slot;
use crate::vocabulary::job::{End, Job, JobTimer, Stage};
use crate::vocabulary::stream::Message;

impl NodeState {
    /// Moves an export of Valkey on. The source pauses all writes when the target has the snapshot,
    /// and grants the slots when the target has all writes. The pause ends at its time limit, even if
    /// the target has taken the slots by then (H03).
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `proceedWithSlotMigration`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-clients`, `atomic-valkey-pause-expires`
    pub(in crate::migration) fn export_event(&mut self, job: &Job, event: Event) {
        use Event::{ConnectionLost, DataRefused, Proceed, Received, Timer};
        let failure: &str = match (job.stage, event) {
            (Stage::Connecting, Proceed) => {
                let message = Message::Establish { job: job.name, source: self.me, slots: job.slots.clone() };
                return self.send_and_enter(job, message, Stage::Establishing);
            }
            (Stage::Establishing, Received(Message::Refused(text))) => {
                &format!("Received error during handshake to target: -ERR {text}\r\n")
            }
            (Stage::Establishing, Received(Message::Established | Message::Offered)) => {
                return self.send_and_enter(job, Message::Ack, Stage::WaitingToSnapshot);
            }
            (Stage::WaitingToSnapshot, Proceed) => return self.send_snapshot(job, Stage::Snapshotting),
            (Stage::Snapshotting, Proceed) => return self.enter(job, Stage::Replicating),
            (Stage::Snapshotting | Stage::Replicating, Received(Message::RequestPause)) => {
                return self.enter(job, Stage::WaitingToPause);
            }
            (Stage::WaitingToPause, Proceed) => {
                self.emit(JobEffect::Arm { job: job.name, timer: JobTimer::Pause });
                return self.send_and_enter(job, Message::Paused, Stage::Paused);
            }
            (Stage::Paused, Received(Message::RequestFailover)) => {
                self.emit(JobEffect::ExtendPause(job.name));
                return self.send_and_enter(job, Message::FailoverGranted, Stage::Granted);
            }
            // After the grant the target may have the slots, so the pause goes on without a connection.
            (_, Proceed | Received(Message::Ack)) | (Stage::Granted, ConnectionLost) => return,
            (Stage::Paused, Timer(JobTimer::Pause)) => "Timed out before streaming completed",
            (_, Timer(JobTimer::Pause)) => {
                "Unpaused before migration completed (migration may have succeeded with lost writes)"
            }
            (_, Timer(_)) => SILENT,
            (Stage::Connecting, ConnectionLost) => "Unable to connect to target node: Connection refused",
            (_, ConnectionLost) => TARGET_LOST,
            (_, Received(Message::Unknown)) => UNKNOWN,
            (_, Received(_)) => UNEXPECTED,
            (_, DataRefused) => DATA_REFUSED,
        };
        self.end_export(job, End::Failed, failure);
    }

    /// Whether I have granted this slot to the target of an export. Any master that claims the slot
    /// then gets it, at any epoch.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule. Valkey: `clusterSlotFailoverGranted`
    /// - **Switches**: `exports_slots`
    /// - **Worlds**: `atomic-valkey-onward`
    pub(crate) fn has_granted(&self, slot: Slot) -> bool {
        self.jobs().iter().any(|job| job.stage == Stage::Granted && job.slots.contains(slot))
    }
}

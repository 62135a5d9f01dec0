//! The target of a hand-over. Before it proposes the move, each node of its shard has the data.

use super::event::{Event, UNDONE, own_stages};
use super::master::NO_ROOM;
use crate::effect::job::JobEffect;
use crate::migration::copy::{SOURCE_LOST, UNEXPECTED};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::Epoch;
use crate::vocabulary::handover::{Outcome, Terms};
use crate::vocabulary::job::{End, Job, Role, Stage};
use crate::vocabulary::stream::{Message, Notice};

own_stages!(
    WaitingForAck,
    ReceivingSnapshot,
    CatchingUp,
    WaitingForPaused,
    Securing,
    Confirming,
    Deciding,
    Restoring
);

impl NodeState {
    /// Handles an event at the target. An error ends the job, and deletes its keys.
    pub(super) fn at_target(
        &mut self,
        job: &Job,
        event: Event<'_>,
        cx: &mut StepContext<'_>,
    ) -> Result<(), String> {
        use Event::{
            Agreed, Cancelled, Confirmed, ConnectionLost, Done, Fails, Proceed, Received, Undone, Voters,
        };
        match (At::of(job)?, event) {
            (At::WaitingForAck, Agreed) => {
                self.require_whole_shard(job)?;
                self.enter(job, Stage::ReceivingSnapshot);
            }
            (At::ReceivingSnapshot, Received(Message::SnapshotEof)) if self.is_second_copy(&job.name) => {
                self.enter(job, Stage::Restoring)
            }
            (At::Restoring, Proceed) => self.finish_second_copy(job, cx)?,
            (At::ReceivingSnapshot, Received(Message::SnapshotEof)) => {
                self.emit(JobEffect::TellReplicas(Notice::Copied(job.name)));
                match mutation!(cx.config, ProposesBeforeFiles) {
                    true => self.send_and_enter(job, Message::RequestPause, Stage::WaitingForPaused),
                    false => self.enter(job, Stage::CatchingUp),
                }
            }
            (At::CatchingUp, Proceed) => {
                self.require_whole_shard(job)?;
                self.send_and_enter(job, Message::RequestPause, Stage::WaitingForPaused);
            }
            (At::WaitingForPaused, Received(Message::Frozen { terms, epoch })) => {
                self.secure(job, &terms, epoch)?;
                if mutation!(cx.config, ProposesBeforeFiles) {
                    self.handover_event(job.name, Proceed, cx);
                }
            }
            (At::Securing, Proceed) => {
                self.enter(job, Stage::Confirming);
                self.go_on_if_confirmed(job.name, cx);
            }
            (At::Confirming, Confirmed) => self.propose_move(job, cx)?,

            (_, Done) => self.finish_import(job, cx),
            (_, Undone) => return Err(UNDONE.into()),

            // From the proposal on, only the outcome ends the job.
            (At::Deciding, Received(_) | ConnectionLost | Fails(_)) => {}

            (_, Agreed | Proceed | Voters(_) | Confirmed | Cancelled | Received(Message::Ack)) => {}
            (_, Received(_)) => return Err(UNEXPECTED.into()),
            (_, ConnectionLost) => return Err(SOURCE_LOST.into()),
            (_, Fails(why)) => return Err(why.into()),
        }
        Ok(())
    }

    /// Secures the data: the target writes the terms into its replication stream, behind the last write.
    /// It proposes the move only when its files and all its replicas have everything up to there.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-target-dies`, `handover-slow-replica`, `handover-snapshots`, `handover-journal`
    /// - **Seeded faults**: `SkipsTargetReplicas` (S10), `ProposesBeforeFiles` (S6)
    fn secure(&mut self, job: &Job, terms: &Terms, epoch: Epoch) -> Result<(), String> {
        let has_slots = terms.slots.iter().eq(job.slots.iter());
        if terms.job != job.name || !has_slots || terms.source.first() != job.peer.as_ref() {
            return Err("The terms of the hand-over are those of another job".into());
        }
        self.require_same_shard(&terms.target)?;
        self.require_whole_shard(job)?;
        self.open_record(terms, Role::Target)?;
        self.current_epoch = self.current_epoch.max(epoch);
        self.enter(job, Stage::Securing);
        Ok(())
    }

    /// Proposes the move at an epoch above all that the source and I know. A node that is handing over slots
    /// itself proposes nothing, because it would claim those at its new epoch too. It waits if its name is
    /// less than that of the source, and else gives up. So a ring of jobs cannot wait for itself.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-crossing`, `handover-ring`
    /// - **Seeded faults**: `TakesSlotsWhileFrozen` (S9)
    fn propose_move(&mut self, job: &Job, cx: &mut StepContext<'_>) -> Result<(), String> {
        // I have been replaced in this step, which turns the job into that of a replica.
        if !self.is_master() {
            return Ok(());
        }
        if self.keeps_epoch() && !mutation!(cx.config, TakesSlotsWhileFrozen) {
            let waits = Some(self.me) < job.peer;
            return waits
                .then_some(())
                .ok_or_else(|| "This node is handing over slots itself. Try again".into());
        }
        self.require_same_shard(&self.record(job.name).ok_or(NO_ROOM)?.terms.target)?;
        let epoch = self.max_epoch().next().ok_or("There is no greater epoch")?;
        self.promises_all(cx.out);
        self.enter(job, Stage::Deciding);
        self.propose(job.name, Outcome::Moved(epoch), cx);
        Ok(())
    }

    /// Proposes the moves that have waited for an export of mine.
    pub(super) fn propose_waiting_moves(&mut self, cx: &mut StepContext<'_>) {
        let waiting = self.jobs().iter().filter(|job| job.stage == Stage::Confirming);
        for name in waiting.map(|job| job.name).collect::<Vec<_>>() {
            self.go_on_if_confirmed(name, cx);
        }
    }

    /// Ends an import whose slots I have taken. The keys of slots that have moved on are deleted.
    pub(super) fn finish_import(&mut self, job: &Job, cx: &mut StepContext<'_>) {
        let has_all = self.foreign_slots(&job.slots).is_empty();
        self.end_import(job, if has_all { End::Success } else { End::Failed }, "", cx);
    }
}

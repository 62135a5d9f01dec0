//! The source of a hand-over. Before it freezes the slots, each node of its shard knows that it may
//! lose them.

use super::event::{Event, UNDONE, own_stages};
use super::master::NO_ROOM;
use super::record::MAX_WITNESSES;
use crate::migration::copy::{TARGET_LOST, UNEXPECTED};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::handover::Terms;
use crate::vocabulary::job::{End, Job, Role, Stage};
use crate::vocabulary::stream::Message;

const BEING_REPLACED: &str = "A replica is about to replace this master";

own_stages!(
    Establishing,
    WaitingToSnapshot,
    Snapshotting,
    Replicating,
    Enlisting,
    Announcing,
    WaitingToFreeze,
    Frozen,
    Withdrawing
);

impl NodeState {
    /// Handles an event at the source. An error ends the job.
    pub(super) fn at_source(
        &mut self,
        job: &Job,
        event: Event<'_>,
        cx: &mut StepContext<'_>,
    ) -> Result<(), String> {
        use Event::{
            Agreed, Cancelled, Confirmed, ConnectionLost, Done, Fails, Proceed, Received, Undone, Voters,
        };
        match (At::of(job)?, event) {
            (At::Establishing, Agreed) => {
                self.require_whole_shard(job)?;
                self.send_and_enter(job, Message::HandOver, Stage::WaitingToSnapshot);
            }
            (At::WaitingToSnapshot, Proceed) => self.send_snapshot(job, Stage::Snapshotting),
            (At::Snapshotting, Proceed) => self.enter(job, Stage::Replicating),
            (At::Snapshotting | At::Replicating, Received(Message::RequestPause)) => {
                self.enter(job, Stage::Enlisting)
            }
            (At::Snapshotting | At::Replicating, Received(Message::Decided(_)))
                if self.is_second_copy(&job.name) =>
            {
                self.end_export(job, End::Success, "")
            }
            (At::Enlisting, Voters(able)) => self.announce(job, able, cx)?,
            (At::Enlisting, Proceed) => {
                let all: Vec<NodeId> = self.peers.iter().map(|peer| peer.id).collect();
                self.announce(job, &all, cx)?;
            }
            (At::Announcing, Confirmed) => {
                self.record_mut(job.name).into_iter().for_each(|record| record.heard.clear());
                self.enter(job, Stage::WaitingToFreeze);
            }
            (At::WaitingToFreeze, Proceed) => self.freeze(job)?,

            (_, Done) => self.end_export(job, End::Success, ""),
            (At::Withdrawing, Undone) => self.end_export(job, End::Cancelled, ""),
            (_, Undone) => return Err(UNDONE.into()),

            // From the freeze on, only the outcome ends the job.
            (At::Frozen | At::Withdrawing, Received(Message::Decided(outcome))) => {
                self.learn(job.name, outcome, cx)
            }
            (At::Frozen, ConnectionLost) => self.lead(job.name, cx),
            (At::Frozen | At::Withdrawing, Cancelled) => {
                self.enter(job, Stage::Withdrawing);
                self.lead(job.name, cx);
            }
            (At::Frozen | At::Withdrawing, Received(_) | ConnectionLost | Fails(_)) => {}

            (_, Agreed | Proceed | Voters(_) | Confirmed | Received(Message::Ack)) => {}
            (_, Cancelled) => self.give_up(job, End::Cancelled, "", cx),
            (_, Received(_)) => return Err(UNEXPECTED.into()),
            (_, ConnectionLost) => return Err(TARGET_LOST.into()),
            (_, Fails(why)) => return Err(why.into()),
        }
        Ok(())
    }

    /// Announces a hand-over: the source saves its terms, and writes them into the replication stream. It
    /// freezes the slots only when all its replicas have saved them too, also those that are marked FAIL.
    /// So no node that can replace the source serves the slots without asking for the outcome.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover`, `handover-source-dies`
    /// - **Seeded faults**: `SkipsSourceReplicas` (S7), `RecordIsNotDurable` (S10),
    ///   `SkipsSuspectedReplicas` (prove), `MasterReadsTerms` (prove)
    fn announce(&mut self, job: &Job, able: &[NodeId], cx: &mut StepContext<'_>) -> Result<(), String> {
        let is_master = |id: &NodeId| self.peer(id).is_some_and(|peer| peer.is_master());
        let target = job.peer.filter(is_master).ok_or("The target is no master any more")?;
        if self.sole_owner(&job.slots).ok() != Some(self.me) {
            return Err("Slots are no longer owned by myself".into());
        }
        if self.successor().is_some() {
            return Err(BEING_REPLACED.into());
        }
        self.require_whole_shard(job)?;
        let (source, target) = (self.shard_led_by(self.me), self.shard_led_by(target));
        if let Some(id) = source.iter().chain(&target).find(|id| **id != self.me && !able.contains(id)) {
            return Err(format!("Node {id} is out of reach, or cannot take part in a hand-over"));
        }
        let others = self.peers.iter().filter(|p| p.is_voting() && !p.is_fail() && able.contains(&p.id));
        let others = others.map(|peer| peer.id).filter(|id| !source.contains(id) && !target.contains(id));
        let witnesses = others.take(MAX_WITNESSES).collect();
        let terms = Terms { job: job.name, slots: job.slots.clone(), source, target, witnesses };
        self.open_record(&terms, Role::Source)?;
        // The claim of the target must not be taken for an old one that I have to outbid.
        job.slots.iter().for_each(|slot| self.set_recent_import(slot, None));
        if !mutation!(cx.config, RecordIsNotDurable) {
            self.save_fsync();
        }
        self.enter(job, Stage::Announcing);
        self.go_on_if_confirmed(job.name, cx);
        Ok(())
    }

    /// Freezes the slots: the source holds all commands for them until it knows the outcome. It tells the
    /// target the greatest epoch that it knows.
    ///
    /// - **Source**: none, Valkey and Redis 8 pause all writes, for a limited time
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-clients`, `handover-new-epoch`
    /// - **Seeded faults**: `FreezesNothing` (S6), `FreezesFirstSlotOnly` (prove),
    ///   `ServesFrozenSlot` (prove), `ReadsFrozenSlot` (prove)
    fn freeze(&mut self, job: &Job) -> Result<(), String> {
        if self.successor().is_some() {
            return Err(BEING_REPLACED.into());
        }
        let terms = Box::new(self.record(job.name).ok_or(NO_ROOM)?.terms.clone());
        self.require_same_shard(&terms.source)?;
        self.send_and_enter(job, Message::Frozen { terms, epoch: self.max_epoch() }, Stage::Frozen);
        self.routes_changed();
        Ok(())
    }
}

//! The stages of a hand-over between the copy and the decision. They establish what makes it safe to
//! move the slots: each node of the source's shard knows that it may lose them, and each node of the
//! target's shard has all their data.

use super::call::Call;
use super::record::{MAX_WITNESSES, Outcome, Terms};
use crate::migration::shared::Event;
use crate::migration::{End, Job, JobEffect, JobName, Message, Notice, Role, Stage};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};

const NO_ROOM: &str = "This node has too many records of hand-overs, or the shards have too many nodes";
const BEING_REPLACED: &str = "A replica is about to replace this master";

impl NodeState {
    /// Handles the events in which a hand-over differs from Valkey's migration. Returns whether the event
    /// was one of them.
    pub(in crate::migration) fn handover_event(
        &mut self,
        job: &Job,
        event: &Event,
        cx: &mut StepContext<'_>,
    ) -> bool {
        use Event::{ConnectionLost, Proceed, Received};
        let done = match (job.stage, event) {
            (Stage::Establishing, Received(Message::Offered)) if cx.config.rules.hands_over => self
                .begin_handover(job)
                .map(|()| self.send_and_enter(job, Message::HandOver, Stage::WaitingToSnapshot)),
            (Stage::WaitingForAck, Received(Message::HandOver)) if cx.config.rules.hands_over => {
                self.begin_handover(job).map(|()| self.enter(job, Stage::ReceivingSnapshot))
            }
            _ if !job.is_handover => return false,
            (Stage::Snapshotting | Stage::Replicating, Received(Message::RequestPause)) => {
                self.enter(job, Stage::Enlisting);
                Ok(())
            }
            (Stage::Enlisting, Proceed) => {
                let all: Vec<NodeId> = self.peers.iter().map(|peer| peer.id).collect();
                self.announce(job, &all, cx)
            }
            (Stage::WaitingToFreeze, Proceed) => self.freeze(job),
            (Stage::Frozen, ConnectionLost) => {
                self.lead(job.name, cx);
                Ok(())
            }
            (Stage::Frozen | Stage::Withdrawing, Received(Message::Decided(outcome))) => {
                self.learn(job.name, *outcome, cx);
                Ok(())
            }
            (Stage::ReceivingSnapshot, Received(Message::SnapshotEof)) => {
                self.enter(job, Stage::CatchingUp);
                Ok(())
            }
            (Stage::CatchingUp, Proceed) => {
                self.send_and_enter(job, Message::RequestPause, Stage::WaitingForPaused);
                Ok(())
            }
            (Stage::WaitingForPaused, Received(Message::Frozen { terms, epoch })) => {
                self.secure(job, terms, *epoch)
            }
            (Stage::WaitingForPaused, Received(Message::Paused)) => {
                Err(crate::migration::export::UNEXPECTED.into())
            }
            (Stage::Securing, Proceed) => {
                self.enter(job, Stage::Confirming);
                self.go_on_if_confirmed(job.name, cx);
                Ok(())
            }
            _ => return false,
        };
        if let (Err(why), Some(job)) = (done, self.job(&job.name).cloned()) {
            self.fail_job(&job, &why, cx);
        }
        true
    }

    /// Lets the source announce a job, now that the shell has said which peers can vote.
    pub(in crate::migration) fn enlist(&mut self, name: JobName, able: &[NodeId], cx: &mut StepContext<'_>) {
        let Some(job) = self.job(&name).filter(|job| job.stage == Stage::Enlisting).cloned() else { return };
        if let Err(why) = self.announce(&job, able, cx) {
            self.fail_job(&job, &why, cx);
        }
    }

    /// Makes a job a hand-over. It fails before the copy if it would wait in vain for one of my replicas.
    fn begin_handover(&mut self, job: &Job) -> Result<(), String> {
        self.jobs.open.iter_mut().filter(|it| it.name == job.name).for_each(|it| it.is_handover = true);
        let mut replicas = self.shard_led_by(self.me).into_iter().skip(1);
        match replicas.find(|id| self.peer(id).is_some_and(|peer| peer.is_fail())) {
            Some(id) => {
                Err(format!("Replica {id} is down. A hand-over needs all replicas: start or forget it"))
            }
            None => Ok(()),
        }
    }

    /// Announces a hand-over: the source saves its terms, and writes them into the replication stream. It
    /// freezes the slots only when all its replicas have saved them too, also those that are marked FAIL.
    /// So no node that can replace the source serves the slots without asking for the outcome.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover`, `handover-source-dies`
    /// - **Seeded faults**: `SkipsSourceReplicas` (S7), `RecordIsNotDurable` (S10)
    fn announce(&mut self, job: &Job, able: &[NodeId], cx: &mut StepContext<'_>) -> Result<(), String> {
        let is_master = |id: &NodeId| self.peer(id).is_some_and(|peer| peer.is_master());
        let target = job.peer.filter(is_master).ok_or("The target is no master any more")?;
        if self.sole_owner(&job.slots).ok() != Some(self.me) {
            return Err("Slots are no longer owned by myself".into());
        }
        if self.successor().is_some() {
            return Err(BEING_REPLACED.into());
        }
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
    /// - **Seeded faults**: `FreezesNothing` (S6)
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

    /// Secures the data: the target writes the terms into its replication stream, behind the last write.
    /// It proposes the move only when its files and all its replicas have everything up to there.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-target-dies`, `handover-slow-replica`
    /// - **Seeded faults**: `SkipsTargetReplicas` (S10)
    fn secure(&mut self, job: &Job, terms: &Terms, epoch: Epoch) -> Result<(), String> {
        let has_slots = terms.slots.iter().eq(job.slots.iter());
        if terms.job != job.name || !has_slots || terms.source.first() != job.peer.as_ref() {
            return Err("The terms of the hand-over are those of another job".into());
        }
        self.require_same_shard(&terms.target)?;
        self.open_record(terms, Role::Target)?;
        self.current_epoch = self.current_epoch.max(epoch);
        self.enter(job, Stage::Securing);
        Ok(())
    }

    /// Opens the record of my own job, and tells my replicas.
    fn open_record(&mut self, terms: &Terms, side: Role) -> Result<(), String> {
        let record = self.record_for(terms).ok_or(NO_ROOM)?;
        if record.promised > 0 || record.outcome.is_some() {
            return Err("The voters have given up waiting for this job".into());
        }
        record.side = Some(side);
        self.emit(JobEffect::TellReplicas(Notice::Handover(Box::new(terms.clone()))));
        self.routes_changed();
        Ok(())
    }

    /// Opens a record at a replica, which has read it in the stream of its master, and confirms it.
    pub(in crate::migration) fn announced(&mut self, terms: &Terms) {
        let (me, master) = (self.me, self.myself().master);
        let is_mine = |side: &Role| terms.shard(*side).iter().skip(1).any(|id| *id == me);
        let Some(side) = [Role::Source, Role::Target].into_iter().find(is_mine) else { return };
        let Some(record) = self.record_for(terms).filter(|record| record.outcome.is_none()) else { return };
        record.side = Some(side);
        self.save_fsync();
        if let Some(to) = master {
            self.emit(JobEffect::Call { to, call: Call::Confirmed(terms.job) });
        }
    }

    /// Returns the answer of a replica whose master asks for the confirmation.
    pub(super) fn confirmation(&self, job: JobName) -> Option<Call> {
        let record = self.record(job)?;
        let decided = record.outcome.map(|outcome| Call::Decided { job, outcome });
        decided.or(record.side.map(|_| Call::Confirmed(job)))
    }

    pub(super) fn replica_confirmed(&mut self, job: JobName, replica: NodeId, cx: &mut StepContext<'_>) {
        if self.awaited_replicas(job).is_some_and(|awaited| awaited.contains(&replica))
            && let Some(record) = self.record_mut(job)
        {
            record.heard.insert(replica);
            self.go_on_if_confirmed(job, cx);
        }
    }

    /// Returns the replicas that have not confirmed, if my job collects their confirmations.
    pub(super) fn awaited_replicas(&self, name: JobName) -> Option<Vec<NodeId>> {
        let collects =
            |job: &&Job| matches!(job.stage, Stage::Announcing | Stage::Securing | Stage::Confirming);
        let (job, record) = (self.job(&name).filter(collects)?, self.record(name)?);
        let replicas = record.terms.shard(job.role).iter().skip(1);
        Some(replicas.filter(|id| !record.heard.contains(id)).copied().collect())
    }

    fn go_on_if_confirmed(&mut self, name: JobName, cx: &mut StepContext<'_>) {
        let (Some(job), Some(awaited)) = (self.job(&name).cloned(), self.awaited_replicas(name)) else {
            return;
        };
        match job.stage {
            Stage::Announcing if awaited.is_empty() || mutation!(cx.config, SkipsSourceReplicas) => {
                self.record_mut(name).into_iter().for_each(|record| record.heard.clear());
                self.enter(&job, Stage::WaitingToFreeze);
            }
            Stage::Confirming if awaited.is_empty() || mutation!(cx.config, SkipsTargetReplicas) => {
                if let Err(why) = self.propose_move(&job, cx) {
                    self.fail_job(&job, &why, cx);
                }
            }
            _ => {}
        }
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
        if self.keeps_epoch() && !mutation!(cx.config, TakesSlotsWhileFrozen) {
            let waits = Some(self.me) < job.peer;
            return waits
                .then_some(())
                .ok_or_else(|| "This node is handing over slots itself. Try again".into());
        }
        self.require_same_shard(&self.record(job.name).ok_or(NO_ROOM)?.terms.target)?;
        let epoch = self.max_epoch().next().ok_or("There is no greater epoch")?;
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

    /// Whether a job of mine can still end without the voters: its source has not frozen the slots, or its
    /// target has not proposed the move. No node can propose the move then.
    pub(super) fn may_give_up(&self, job: &Job) -> bool {
        job.role != Role::Tracking
            && !matches!(job.stage, Stage::Frozen | Stage::Withdrawing | Stage::Deciding)
    }

    /// Prepares the end of a job that fails or is cancelled. Returns false if the job has to stay, because
    /// the slots may move anyway. Its keys stay too then.
    pub(in crate::migration) fn releases_job(
        &mut self,
        job: &Job,
        end: End,
        cx: &mut StepContext<'_>,
    ) -> bool {
        let Some(record) = self.record(job.name).filter(|record| record.is_open()) else { return true };
        if record.outcome.is_none() && self.may_give_up(job) {
            let members = record.terms.members().collect();
            self.note_outcome(job.name, Outcome::Stayed, cx);
            self.call_unheard(members, &Call::Decided { job: job.name, outcome: Outcome::Stayed });
            return true;
        }
        if end == End::Cancelled {
            self.enter(job, Stage::Withdrawing);
            self.lead(job.name, cx);
        }
        // The keys of a replica are those of its master.
        job.role == Role::Tracking && !self.is_master()
    }

    /// Fails unless these nodes are I and all my replicas.
    fn require_same_shard(&self, nodes: &[NodeId]) -> Result<(), String> {
        match self.shard_led_by(self.me) == nodes {
            true => Ok(()),
            false => {
                Err("The replicas of this node have changed, or the source does not know them yet".into())
            }
        }
    }

    /// Returns a master, and the nodes that follow it directly or through other replicas.
    fn shard_led_by(&self, master: NodeId) -> Vec<NodeId> {
        let above = |id: &NodeId| self.peer(id).filter(|peer| peer.is_replica())?.master;
        let follows = |id: &NodeId| {
            core::iter::successors(above(id), above).take(self.peers.len()).any(|id| id == master)
        };
        let replicas = self.peers.iter().map(|peer| peer.id).filter(|id| *id != master && follows(id));
        core::iter::once(master).chain(replicas).collect()
    }
}

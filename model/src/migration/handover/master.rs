//! What source and target have in common: each opens a record, collects the confirmations of its
//! replicas, and may give up before its decisive step.

use super::event::Event;
use crate::effect::job::JobEffect;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::handover::{Call, Outcome, Terms};
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::Notice;

pub(super) const NO_ROOM: &str =
    "This node has too many records of hand-overs, or the shards have too many nodes";

impl NodeState {
    /// Opens the record of my own job, and tells my replicas.
    pub(super) fn open_record(&mut self, terms: &Terms, side: Role) -> Result<(), String> {
        self.view_allows_record(terms, side)?;
        let record = self.record_for(terms).ok_or(NO_ROOM)?;
        if record.promised > 0 || record.outcome.is_some() {
            return Err("The voters have given up waiting for this job".into());
        }
        self.take_side(terms, side);
        self.emit(JobEffect::TellReplicas(Notice::Handover(Box::new(terms.clone()))));
        self.send_terms_through_gate(terms.job);
        self.routes_changed();
        Ok(())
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

    /// Says why a job has not reached its decision in time.
    pub(super) fn cause_of_delay(&self, job: &Job) -> String {
        match self.awaited_replicas(job.name).unwrap_or_default().first() {
            _ if job.stage == Stage::Securing => {
                format!("The files of {} have not taken the data in time", self.me)
            }
            Some(id) => format!("Replica {id} has not confirmed the hand-over in time"),
            None => "Timed out before the hand-over could be decided".to_owned(),
        }
    }

    pub(crate) fn go_on_if_confirmed(&mut self, name: JobName, cx: &mut StepContext<'_>) {
        let skips = match self.job(&name).map(|job| job.role) {
            Some(Role::Source) => mutation!(cx.config, SkipsSourceReplicas),
            _ => mutation!(cx.config, SkipsTargetReplicas),
        };
        let skips_suspects = mutation!(cx.config, SkipsSuspectedReplicas);
        let is_skipped =
            |id: &NodeId| skips || skips_suspects && self.peer(id).is_some_and(|it| it.is_pfail());
        if self.awaited_replicas(name).is_some_and(|awaited| awaited.iter().all(is_skipped))
            && self.terms_have_passed_gate(name)
        {
            self.handover_event(name, Event::Confirmed, cx);
        }
    }

    /// Ends a job without a move. If it has an undecided record, the slots stay, and both shards are told.
    pub(super) fn give_up(&mut self, job: &Job, end: End, why: &str, cx: &mut StepContext<'_>) {
        if let Some(record) = self.record(job.name).filter(|it| it.is_in_doubt() && job.may_give_up()) {
            let members = record.terms.members().collect();
            self.note_outcome(job.name, Outcome::Stayed, cx);
            self.call_unheard(members, &Call::Decided { job: job.name, outcome: Outcome::Stayed });
        }
        match job.role {
            Role::Source => self.end_export(job, end, why),
            Role::Target | Role::Tracking => self.end_import(job, end, why, cx),
        }
    }

    /// Gives up my hand-overs if one of my replicas has become a master in this step. It may have given my other
    /// slots away, and no terms would name it.
    pub(in crate::migration) fn fail_if_replaced(&mut self, cx: &mut StepContext<'_>) {
        let Some(id) = self.scratch.successor.filter(|_| self.is_master()) else { return };
        let is_unannounced =
            |it: &&Job| it.is_handover && self.record(it.name).is_none() && !self.is_second_copy(&it.name);
        for job in self.jobs().iter().filter(is_unannounced).cloned().collect::<Vec<_>>() {
            self.fail_job(&job, &format!("Replica {id} has become a master"), cx);
        }
    }

    /// Fails if a job would wait in vain for one of my replicas. It also fails if a node of my shard may not
    /// have acted on an earlier move of these slots, and would not hear of this one.
    pub(super) fn require_whole_shard(&self, job: &Job) -> Result<(), String> {
        if self.is_second_copy(&job.name) {
            return Ok(());
        }
        let shard = self.shard_led_by(self.me);
        if let Some(id) = shard.iter().find(|id| self.peer(id).is_some_and(|peer| peer.is_fail())) {
            return Err(format!("Replica {id} is down. A hand-over needs all replicas: start or forget it"));
        }
        let earlier =
            self.handovers().iter().filter(|it| it.moved_at().is_some() && job.overlaps(&it.terms.slots));
        let mut former = earlier.filter_map(|it| Some(it.terms.shard(it.side?))).flatten();
        match former.find(|id| self.peer(id).is_some() && !shard.contains(id)) {
            Some(id) => Err(format!(
                "Node {id} has not finished the last hand-over of these slots: start or forget it"
            )),
            None => Ok(()),
        }
    }

    /// Fails unless these nodes are I and all my replicas.
    pub(super) fn require_same_shard(&self, nodes: &[NodeId]) -> Result<(), String> {
        match self.shard_led_by(self.me) == nodes {
            true => Ok(()),
            false => {
                Err("The replicas of this node have changed, or the source does not know them yet".into())
            }
        }
    }

    /// Returns a master, and the nodes that follow it directly or through other replicas.
    pub(super) fn shard_led_by(&self, master: NodeId) -> Vec<NodeId> {
        let above = |id: &NodeId| self.peer(id).filter(|peer| peer.is_replica())?.master;
        let follows = |id: &NodeId| {
            core::iter::successors(above(id), above).take(self.peers.len()).any(|id| id == master)
        };
        let replicas = self.peers.iter().map(|peer| peer.id).filter(|id| *id != master && follows(id));
        core::iter::once(master).chain(replicas).collect()
    }
}

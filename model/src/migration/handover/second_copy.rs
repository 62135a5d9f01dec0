//! The second copy. A node without data files loses an import when it crashes, and keeps its record. If
//! the slots move, it asks the source's shard for their keys again before it claims them.
//!
//! The second copy is a job with another name, which ends after the snapshot. No write follows, because
//! the source's shard has stopped serving the slots.

use crate::effect::job::JobEffect;
use crate::migration::copy::UNEXPECTED;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;
use crate::vocabulary::handover::Call;
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::Message;

impl NodeState {
    /// Whether a job only copies the keys of a decided hand-over again. It needs no replica, and its
    /// source does not own the slots.
    pub fn is_second_copy(&self, job: &JobName) -> bool {
        self.first_copy(job).is_some()
    }

    fn first_copy(&self, job: &JobName) -> Option<&Handover> {
        self.handovers().iter().find(|it| it.moved_at().is_some() && it.terms.job.of_second_copy() == *job)
    }

    /// Whether I have to take slots whose import is gone. Files that have the import also name its job.
    pub(super) fn lacks_data(&self, record: &Handover) -> bool {
        self.is_master() && record.is_moving(Role::Target) && self.job(&record.terms.job).is_none()
    }

    /// Whether I must not take the slots of a move yet, because I have lost their keys and the source's
    /// shard may have them. Its master also speaks for its nodes that are down.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-crash`
    /// - **Seeded faults**: `TakesSlotsWithoutData` (prove)
    pub(super) fn awaits_second_copy(&self, record: &Handover, cx: &StepContext<'_>) -> bool {
        let known = || record.terms.source.iter().filter_map(|id| self.peer(id));
        let master_has_none = known().any(|peer| peer.is_master() && record.heard.contains(&peer.id));
        let is_gone =
            known().all(|peer| record.heard.contains(&peer.id) || master_has_none && peer.is_fail());
        let is_arriving = self.job(&record.terms.job.of_second_copy()).is_some();
        // Keys without a job are those of an import that my master has finished.
        let is_empty = || !record.terms.slots.iter().any(|slot| self.has_keys(slot, cx));
        self.lacks_data(record)
            && (is_arriving || !is_gone && is_empty())
            && !mutation!(cx.config, TakesSlotsWithoutData)
    }

    /// Returns the node to ask for the second copy. A master has the latest writes of its shard.
    pub(super) fn next_holder(&self, record: &Handover) -> Option<NodeId> {
        let unheard = record.terms.source.iter().filter(|id| !record.heard.contains(id));
        let best =
            unheard.filter_map(|id| self.peer(id)).min_by_key(|peer| (peer.is_fail(), !peer.is_master()));
        best.map(|peer| peer.id).filter(|_| self.job(&record.terms.job.of_second_copy()).is_none())
    }

    /// Answers LACKS: starts the second copy, or says that I have no keys for it.
    pub(super) fn copy_again(&mut self, job: JobName, to: NodeId, cx: &StepContext<'_>) -> Option<Call> {
        let record =
            self.record(job).filter(|it| it.side == Some(Role::Source) && it.moved_at().is_some())?;
        let (name, slots) = (job.of_second_copy(), record.terms.slots.clone());
        if !record.is_open() || !slots.iter().any(|slot| self.has_keys(slot, cx)) {
            return Some(Call::Gone(job));
        }
        if record.terms.target.contains(&to) && self.job(&name).is_none() {
            self.emit(JobEffect::Connect { job: name, to });
            self.add_job(Job::new(name, Role::Source, Some(to), slots, Stage::Connecting));
        }
        None
    }

    pub(super) fn source_has_none(&mut self, job: JobName, node: NodeId) {
        if self.record(job).is_some_and(|it| self.lacks_data(it) && it.terms.source.contains(&node))
            && let Some(record) = self.record_mut(job)
        {
            record.heard.insert(node);
        }
    }

    /// Whether an ESTABLISH begins the second copy that I have asked for.
    pub(in crate::migration) fn wants_second_copy(
        &self,
        job: &JobName,
        source: &NodeId,
        slots: &SlotSet,
    ) -> bool {
        self.first_copy(job).is_some_and(|it| {
            self.lacks_data(it) && it.terms.source.contains(source) && it.terms.slots == *slots
        })
    }

    /// Lets the keys of the second copy stand for the lost import.
    pub(super) fn finish_second_copy(&mut self, job: &Job, cx: &mut StepContext<'_>) -> Result<(), String> {
        let record = self.first_copy(&job.name).ok_or(UNEXPECTED)?;
        let (first, outcome) = (record.terms.job, record.outcome.ok_or(UNEXPECTED)?);
        self.emit(JobEffect::Send { job: job.name, message: Message::Decided(outcome) });
        self.end_import(job, End::Success, "", cx);
        self.load_import(first, &job.slots);
        Ok(())
    }

    /// Lets the keys that I have stand for the import, because an operator has said so.
    pub(super) fn do_without_second_copy(&mut self, job: JobName, cx: &mut StepContext<'_>) {
        if let Some(copy) = self.job(&job.of_second_copy()).cloned() {
            self.end_import(&copy, End::Cancelled, "", cx);
        }
        if let Some(slots) =
            self.record(job).filter(|it| self.lacks_data(it)).map(|it| it.terms.slots.clone())
        {
            self.load_import(job, &slots);
        }
    }
}

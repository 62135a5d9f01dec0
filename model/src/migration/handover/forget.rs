//! When the record of a hand-over may go.
//!
//! A voter that forgets its vote could let a later ballot decide otherwise. So records stay while a node
//! of the two shards may still need the outcome. The source finds out when none does, and forgets its
//! record first. The others forget theirs when the source has none. If the source was removed from the
//! cluster, each voter asks all nodes of the two shards itself.

use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::id::NodeId;
use crate::vocabulary::handover::{Call, Outcome};
use crate::vocabulary::job::JobName;

impl NodeState {
    /// Forgets a record that no node needs, or asks whether it is needed. Nothing else forgets a record,
    /// because only the shell knows that the data files are past it. Older files would bring back the moved
    /// keys, or let a replica read the terms a second time.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-early-tidy`, `handover-snapshots`
    /// - **Seeded faults**: `ForgetsRecordEarly` (S10), `ForgetsBeforeFiles` (S7)
    pub(in crate::migration) fn tidy(&mut self, job: JobName, cx: &StepContext<'_>) {
        let Some(record) = self.record(job).filter(|record| !record.is_open()) else { return };
        // Until a heartbeat has the epoch of the move, the record keeps old claims of the source away.
        let is_claimed = record.side.is_none() || self.has_heard_claim(record);
        let is_early = record.outcome.is_some() && mutation!(cx.config, ForgetsRecordEarly);
        if is_early || is_claimed && self.keepers(record).iter().all(|id| record.heard.contains(id)) {
            return self.forget_record(job);
        }
        self.call_unheard(self.inquired_next(record, cx), &Call::Inquire { job, outcome: record.outcome });
    }

    /// Returns the nodes to ask. A replica without a record answers SETTLED, and may read the terms later.
    /// So replicas are asked only when the target cannot propose the move any more. If it has proposed it,
    /// all of them have read the terms before.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-early-tidy`
    /// - **Seeded faults**: `AsksReplicasFirst` (prove)
    fn inquired_next(&self, record: &Handover, cx: &StepContext<'_>) -> Vec<NodeId> {
        let (mut asked, target) = (self.keepers(record), record.terms.target[0]);
        let may_propose = record.moved_at().is_none() && !record.heard.contains(&target);
        if may_propose && asked.contains(&target) && !mutation!(cx.config, AsksReplicasFirst) {
            return vec![target];
        }
        // The source may be down, and the target knows the outcome too.
        asked.extend((record.outcome.is_none() && !asked.contains(&target)).then_some(target));
        asked
    }

    /// Returns the answer to an inquiry.
    pub(super) fn inquired(
        &mut self,
        job: JobName,
        known: Option<Outcome>,
        cx: &mut StepContext<'_>,
    ) -> Option<Call> {
        if let Some(outcome) = known {
            self.learn(job, outcome, cx);
        }
        // A job without a record may still get one.
        let has_job = self.job(&job).is_some_and(|own| own.may_give_up());
        let Some(record) = self.record(job) else { return (!has_job).then_some(Call::Settled(job)) };
        let is_source = record.terms.source.first() == Some(&self.me);
        match record.outcome {
            Some(outcome) if known.is_none() => Some(Call::Decided { job, outcome }),
            _ => (!record.is_open() && !is_source && !has_job).then_some(Call::Settled(job)),
        }
    }

    pub(super) fn member_settled(&mut self, job: JobName, member: NodeId, cx: &StepContext<'_>) {
        let is_asked = |it: &Handover| match it.is_open() {
            true => self.awaits_taker(it) && it.terms.target.contains(&member),
            false => self.keepers(it).contains(&member),
        };
        if self.record(job).is_some_and(is_asked)
            && let Some(record) = self.record_mut(job)
        {
            record.heard.insert(member);
            if mutation!(cx.config, ForgetsBeforeFiles) {
                self.tidy(job, cx);
            }
        }
    }

    pub(super) fn forget_record(&mut self, job: JobName) {
        self.jobs.handovers.retain(|record| record.terms.job != job);
        self.save_fsync();
    }

    /// Returns the nodes that have to say that my record is not needed.
    fn keepers(&self, record: &Handover) -> Vec<NodeId> {
        let is_other = |id: &NodeId| *id != self.me && self.peer(id).is_some();
        match record.terms.source.first().copied().filter(is_other) {
            Some(source) => vec![source],
            None => record.terms.members().filter(is_other).collect(),
        }
    }
}

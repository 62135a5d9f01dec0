//! When the record of a hand-over may go.
//!
//! A voter that forgets its vote could let a later ballot decide otherwise. So records stay while a node
//! of the two shards may still need the outcome. The source finds out when none does, and forgets its
//! record first. The others forget theirs when the source has none. If the source was removed from the
//! cluster, each voter asks all nodes of the two shards itself.

use super::call::Call;
use super::record::{Handover, Outcome};
use crate::migration::JobName;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;

impl NodeState {
    /// Asks whether my records are still needed, and forgets those that are not.
    pub(in crate::migration) fn tidy(&mut self, cx: &StepContext<'_>) {
        for record in self.handovers().iter().filter(|it| !it.is_in_doubt()).cloned().collect::<Vec<_>>() {
            let (job, outcome) = (record.terms.job, record.outcome);
            let asked =
                if outcome.is_some() { self.keepers(&record) } else { record.terms.members().collect() };
            self.forget_if_unneeded(job, cx);
            if self.record(job).is_some() {
                self.call_unheard(asked, &Call::Inquire { job, outcome });
            }
        }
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
        let is_asked = |it: &Handover| !it.is_in_doubt() && self.keepers(it).contains(&member);
        if self.record(job).is_some_and(is_asked)
            && let Some(record) = self.record_mut(job)
        {
            record.heard.insert(member);
            self.forget_if_unneeded(job, cx);
        }
    }

    /// Forgets a record that no node needs. After a move I also wait for a heartbeat with its epoch: until
    /// then the record keeps old claims of the source away.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-early-tidy`
    /// - **Seeded faults**: `ForgetsRecordEarly` (S10)
    fn forget_if_unneeded(&mut self, job: JobName, cx: &StepContext<'_>) {
        let Some(record) = self.record(job).filter(|record| !record.is_open()) else { return };
        let is_claimed = record.side.is_none() || self.has_heard_claim(record);
        let is_early = record.outcome.is_some() && mutation!(cx.config, ForgetsRecordEarly);
        if is_early || is_claimed && self.keepers(record).iter().all(|id| record.heard.contains(id)) {
            self.forget_record(job);
        }
    }

    pub(super) fn forget_record(&mut self, job: JobName) {
        self.jobs.handovers.retain(|record| record.terms.job != job);
        self.save();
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

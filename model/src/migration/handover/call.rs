//! What a node does with each call between the voters of a hand-over.
//!
//! A call may be lost, repeated, or late by any time. A node can derive all its requests from its
//! state, so it repeats them until they are answered.

use crate::effect::job::JobEffect;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::handover::{Call, Lead};
use crate::vocabulary::job::JobName;

impl NodeState {
    /// Handles a call. Only voters are heard.
    pub(in crate::migration) fn called(&mut self, from: NodeId, call: Call, cx: &mut StepContext<'_>) {
        let terms = match &call {
            Call::Prepare { terms, .. } | Call::Accept { terms, .. } => Some(&**terms),
            _ => self.record(call.job()).map(|record| &record.terms),
        };
        let is_voter = terms.is_none_or(|terms| terms.voters().any(|id| id == from));
        if !cx.config.rules.hands_over || !is_voter || from == self.me || self.peer(&from).is_none() {
            return;
        }
        let answer = match call {
            Call::Confirm(job) => self.confirmation(job, cx),
            Call::Confirmed(job) => return self.replica_confirmed(job, from, cx),
            Call::Prepare { terms, ballot } => self.vote(&terms, ballot, None, cx),
            Call::Accept { terms, ballot, outcome } => self.vote(&terms, ballot, Some(outcome), cx),
            Call::Promise { job, ballot, accepted } => return self.promised(job, from, ballot, accepted, cx),
            Call::Accepted { job, ballot } => return self.voted(job, from, ballot, cx),
            Call::Refused { job, ballot } => return self.give_way(job, ballot, cx),
            Call::Decided { job, outcome } => return self.learn(job, outcome, cx),
            Call::Inquire { job, outcome } => self.inquired(job, outcome, cx),
            Call::Settled(job) => return self.member_settled(job, from, cx),
            Call::Lacks(job) => self.copy_again(job, from, cx),
            Call::Gone(job) => return self.source_has_none(job, from),
        };
        if let Some(call) = answer {
            self.emit(JobEffect::Call { to: from, call });
        }
    }

    /// Sends what a record asks for to the nodes that have not answered.
    pub(in crate::migration) fn send_requests(&mut self, job: JobName) {
        let Some(record) = self.record(job) else { return };
        let (terms, ballot) = (Box::new(record.terms.clone()), record.promised);
        let voters = || record.terms.voters().collect();
        let (call, asked) = match (record.lead, record.accepted) {
            (Some(Lead::Preparing(_)), _) => (Call::Prepare { terms, ballot }, voters()),
            (Some(Lead::Proposing), Some((_, outcome))) => {
                (Call::Accept { terms, ballot, outcome }, voters())
            }
            _ if self.awaits_taker(record) => {
                (Call::Inquire { job, outcome: record.outcome }, record.terms.target.clone())
            }
            _ if self.lacks_data(record) => {
                (Call::Lacks(job), self.next_holder(record).into_iter().collect())
            }
            _ => (Call::Confirm(job), self.awaited_replicas(job).unwrap_or_default()),
        };
        self.call_unheard(asked, &call);
    }

    /// Sends a call to those of these nodes that have not answered its record yet.
    pub(super) fn call_unheard(&mut self, mut nodes: Vec<NodeId>, call: &Call) {
        let has_answered = |id: &NodeId| self.record(call.job()).is_some_and(|it| it.heard.contains(id));
        nodes.retain(|id| *id != self.me && self.peer(id).is_some() && !has_answered(id));
        nodes.into_iter().for_each(|to| self.emit(JobEffect::Call { to, call: call.clone() }));
    }
}

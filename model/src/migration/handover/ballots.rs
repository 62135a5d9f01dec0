//! The decision: one instance of Paxos for each hand-over, among the voters of its terms.
//!
//! Ballot 0 belongs to the target, which proposes the move in it without asking for promises. Each
//! later ballot belongs to one voter. Its leader proposes the latest proposal that a majority has told it
//! of, and else that the slots stay. So only the target can introduce the move.

use crate::paxos::Answer;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::handover::{Call, Outcome, Proposal, Terms};
use crate::vocabulary::job::{JobName, Role};

impl NodeState {
    /// Handles that the outcome of a hand-over is overdue. A job that can still end alone fails. Otherwise
    /// the node asks the voters: the time limit itself decides nothing.
    ///
    /// - **Source**: none, Valkey and Redis 8 end the pause at its time limit (H03)
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-time-limit`, `atomic-valkey-pause-expires`
    /// - **Seeded faults**: `ThawsAtTimeLimit` (S6)
    pub(in crate::migration) fn overdue(&mut self, name: JobName, cx: &mut StepContext<'_>) {
        let Some(side) = self.record(name).filter(|it| it.outcome.is_none()).and_then(|it| it.side) else {
            return;
        };
        match self.job(&name).filter(|job| job.may_give_up()).cloned() {
            Some(job) => self.fail_job(&job, &self.cause_of_delay(&job), cx),
            None if side == Role::Source && mutation!(cx.config, ThawsAtTimeLimit) => {
                self.learn(name, Outcome::Stayed, cx);
            }
            None => self.lead(name, cx),
        }
    }

    /// Begins a ballot above all that I know, unless I lead one already.
    pub(super) fn lead(&mut self, job: JobName, cx: &mut StepContext<'_>) {
        let me = self.me;
        if !self.record(job).is_some_and(|it| it.is_in_doubt() && it.lead.is_none()) {
            return;
        }
        self.promises_all(cx.out);
        let Some(record) = self.record_mut(job) else { return };
        let place = record.terms.voters().position(|id| id == me).unwrap_or(0);
        let Some(ballot) = record.ballots().begin(place) else { return };
        let accepted = record.accepted;
        self.save_fsync();
        self.promised(job, me, ballot, accepted, cx);
        self.send_requests(job);
    }

    /// Answers a leader that asks for a promise, or with `proposal` for a vote. Both are durable before the
    /// answer leaves, and neither is given below a ballot that the voter has promised.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-time-limit`, `handover-power-loss`
    /// - **Seeded faults**: `BreaksPromise` (S6), `BallotIsNotDurable` (S10), `PromiseIsNotSaved` (prove)
    pub(super) fn vote(
        &mut self,
        terms: &Terms,
        ballot: u64,
        proposal: Option<Outcome>,
        cx: &mut StepContext<'_>,
    ) -> Option<Call> {
        let job = terms.job;
        self.record_for(terms)?;
        if let Some(own) = self.job(&job).filter(|own| own.may_give_up()).cloned() {
            self.fail_job(&own, &self.cause_of_delay(&own), cx);
            self.learn(job, Outcome::Stayed, cx);
        }
        let record = self.record_mut(job)?;
        if let Some(outcome) = record.outcome {
            return Some(Call::Decided { job, outcome });
        }
        let (answer, has_changed) = record.ballots().answer(ballot, proposal, cx.config);
        if has_changed {
            if mutation!(cx.config, BallotIsNotDurable) { self.save() } else { self.save_fsync() }
        }
        Some(match answer {
            Answer::Refused(ballot) => Call::Refused { job, ballot },
            Answer::Promise(accepted) => Call::Promise { job, ballot, accepted },
            Answer::Accepted => Call::Accepted { job, ballot },
        })
    }

    /// Handles the refusal of my ballot. I promise the later one, and save that like any promise.
    pub(super) fn give_way(&mut self, job: JobName, ballot: u64, cx: &StepContext<'_>) {
        let has_promised = self.record_mut(job).is_some_and(|record| record.ballots().give_way(ballot));
        if has_promised && !mutation!(cx.config, PromiseIsNotSaved) {
            self.save_fsync();
        }
    }

    /// Counts a promise. With a majority the leader proposes the latest proposal that these voters have
    /// accepted, because that one may have been chosen.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-time-limit`, `handover-target-dies`
    /// - **Seeded faults**: `IgnoresAcceptedMove` (S6)
    pub(super) fn promised(
        &mut self,
        job: JobName,
        voter: NodeId,
        ballot: u64,
        accepted: Option<Proposal>,
        cx: &mut StepContext<'_>,
    ) {
        let Some(record) = self.record_mut(job) else { return };
        let Some(latest) = record.ballots().count_promise(voter, ballot, accepted, cx.config) else { return };
        if record.heard.len() >= record.terms.majority() {
            self.propose(job, latest.unwrap_or(Outcome::Stayed), cx);
        }
    }

    /// Proposes an outcome in my ballot, and votes for it.
    pub(super) fn propose(&mut self, job: JobName, outcome: Outcome, cx: &mut StepContext<'_>) {
        let Some(record) = self.record_mut(job) else { return };
        let ballot = record.ballots().propose(outcome);
        if let Outcome::Moved(epoch) = outcome {
            self.current_epoch = self.current_epoch.max(epoch);
        }
        self.save_fsync();
        self.voted(job, self.me, ballot, cx);
        self.send_requests(job);
    }

    /// Counts a vote. The votes of a majority in one ballot decide the hand-over.
    ///
    /// - **Source**: none, in Valkey and Redis 8 the target decides alone
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-time-limit`, `handover-source-dies`
    /// - **Seeded faults**: `TargetDecidesAlone` (S6)
    pub(super) fn voted(&mut self, job: JobName, voter: NodeId, ballot: u64, cx: &mut StepContext<'_>) {
        let Some(record) = self.record_mut(job) else { return };
        let Some(outcome) = record.ballots().count_vote(voter, ballot) else { return };
        let is_alone = ballot == 0 && mutation!(cx.config, TargetDecidesAlone);
        if record.heard.len() >= record.terms.majority() || is_alone {
            let voters = record.terms.voters().collect();
            self.learn(job, outcome, cx);
            self.call_unheard(voters, &Call::Decided { job, outcome });
        }
    }
}

//! A replica in a hand-over. It opens its record when it reads the terms in the stream of its master,
//! and closes it when that master has acted on the outcome.
//!
//! A replica of the target also has a job, which stands for the imported keys. A master has such a job
//! after a promotion or a restart.

use super::event::{Event, UNDONE, own_stages};
use crate::effect::job::JobEffect;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::vocabulary::handover::{Call, Outcome, Terms};
use crate::vocabulary::job::{Job, JobName, Role, Stage};
use crate::vocabulary::stream::Message;

own_stages!(OnPrimary, Saving, Saved);

impl NodeState {
    /// Handles an event of an import that I only track. An error ends the job, and a master deletes its keys.
    pub(super) fn at_replica(
        &mut self,
        job: &Job,
        event: Event<'_>,
        cx: &mut StepContext<'_>,
    ) -> Result<(), String> {
        use Event::{
            Agreed, Cancelled, Confirmed, ConnectionLost, Done, Fails, Proceed, Received, Undone, Voters,
        };
        let may_move = self.record(job.name).is_some_and(Handover::is_open);
        match (At::of(job)?, event) {
            (At::OnPrimary, Received(Message::SnapshotEof)) => self.enter(job, Stage::Saving),
            (At::Saving, Proceed) => {
                self.enter(job, Stage::Saved);
                self.confirm(job.name, cx);
            }

            (_, Done) => self.finish_import(job, cx),
            (_, Undone) if self.is_master() => return Err(UNDONE.into()),
            // The keys of a replica are those of its master.
            (_, Undone) => {}
            (_, Fails(_)) if self.is_master() && may_move => {}
            (_, Fails(why)) => return Err(why.into()),
            (_, Agreed | Received(_) | Proceed | Voters(_) | Confirmed | ConnectionLost | Cancelled) => {}
        }
        Ok(())
    }

    /// Opens a record at a replica, which has read it in the stream of its master, and confirms it.
    pub(in crate::migration) fn read_terms(&mut self, terms: &Terms, cx: &mut StepContext<'_>) {
        let me = self.me;
        let is_mine = |side: &Role| terms.shard(*side).iter().skip(1).any(|id| *id == me);
        let Some(side) = [Role::Source, Role::Target].into_iter().find(is_mine) else { return };
        if self.record_for(terms).is_none_or(|record| record.outcome.is_some()) {
            return;
        }
        self.take_side(terms, side);
        self.save_fsync();
        if side == Role::Target {
            // The terms stand behind the whole snapshot, whether or not I have noted its beginning and its end.
            self.load_import(terms.job, &terms.slots);
            self.handover_event(terms.job, Event::Received(Message::SnapshotEof), cx);
        }
        self.confirm(terms.job, cx);
    }

    fn confirm(&mut self, job: JobName, cx: &StepContext<'_>) {
        if let (Some(to), Some(call)) = (self.myself().master, self.confirmation(job, cx)) {
            self.emit(JobEffect::Call { to, call });
        }
    }

    /// Returns the answer of a replica whose master waits for the confirmation. A replica of the target
    /// confirms only when its own files have the snapshot.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-slow-replica`
    /// - **Seeded faults**: `ConfirmsBeforeFiles` (prove)
    pub(super) fn confirmation(&self, job: JobName, cx: &StepContext<'_>) -> Option<Call> {
        let record = self.record(job)?;
        let is_saved = self.job(&job).is_some_and(|job| job.stage == Stage::Saved)
            || mutation!(cx.config, ConfirmsBeforeFiles);
        match record.outcome {
            Some(outcome) => Some(Call::Decided { job, outcome }),
            None => (record.side? == Role::Source || is_saved).then_some(Call::Confirmed(job)),
        }
    }

    /// Notes at a replica that its master has acted on the outcome.
    pub(in crate::migration) fn master_settled(
        &mut self,
        job: JobName,
        outcome: Outcome,
        cx: &mut StepContext<'_>,
    ) {
        self.learn(job, outcome, cx);
        self.follow_outcome(job);
    }

    /// Notes that my data is a full copy of a master. That master had acted on all its records
    /// ([`Self::gives_full_copies`]).
    pub(in crate::migration) fn data_is_settled(&mut self) {
        for job in self.recorded_jobs() {
            self.follow_outcome(job);
        }
    }

    /// Notes at a start that my data is still that of the source's shard, although I follow the target's. A master
    /// that starts without data would else wait for a copy of mine.
    pub(in crate::migration) fn note_data_of_source(&mut self, cx: &mut StepContext<'_>) {
        let Some(master) = self.myself().master else { return };
        let exports = self.handovers().iter().filter(|it| it.is_open() && it.side == Some(Role::Source));
        if exports.flat_map(|it| &it.terms.target).any(|id| *id == master) {
            self.wait_for_data_of(master, cx);
        }
    }

    /// Leaves a record to my master, which has acted on it.
    fn follow_outcome(&mut self, job: JobName) {
        let Some(record) = self.record_mut(job).filter(|it| it.side.is_some() && !it.is_applied) else {
            return;
        };
        record.is_applied = true;
        record.heard.retain(|_| record.outcome.is_none());
        self.note_masters_claim(job);
        self.save_fsync();
    }

    /// Notes that my master claims the slots, if it has taken them. Its last report can be from before that,
    /// and must not keep me from taking them over.
    pub(super) fn note_masters_claim(&mut self, job: JobName) {
        let is_taken =
            |it: &&Handover| it.side == Some(Role::Target) && it.is_applied && it.moved_at().is_some();
        let Some(record) = self.record(job).filter(is_taken) else { return };
        let (terms, epoch) = (record.terms.clone(), record.moved_at());
        // A target that was replaced before it could take the slots still has them at the source.
        let successor =
            self.myself().master.filter(|_| terms.target[0] == self.me).and_then(|id| self.index(&id));
        for slot in terms.slots.iter() {
            let is_left = self.owner(slot).is_some_and(|it| {
                terms.source.contains(&it.id) && (Some(it.config_epoch) < epoch || self.unclaimed(slot))
            });
            if let Some(master) = successor.filter(|at| is_left && self.peers[*at].is_master()) {
                self.unbind(slot);
                self.bind(slot, master);
            }
            if self.owner(slot).is_some_and(|owner| Some(owner.id) == self.myself().master) {
                self.set_not_claiming(slot, false);
            }
        }
    }
}

//! Refinement: whether one step of one real node is a sequence of actions of the specification.
//!
//! A node is mapped to its `state` relations, which are read from its *disk* if they must survive a
//! crash. What it has in memory, receives and sends is mapped to facts. The step refines the
//! specification if actions of that node lead from its state and known facts to its new state, and
//! establish all that it remembers or sends. No guard stands here: they are those of `job.spec`.
//!
//! The votes of a step are explained in the view `ballots`, and the rest in a second view. Events tie
//! the two together. Epochs are numbers, which `check_epochs` compares.

mod ballots;
mod clients;
mod explain;
mod shards;
#[cfg(test)]
mod tests;

pub(super) use shards::History;

use std::collections::BTreeSet;

use crate::config::Config;
use crate::effect::Effect;
use crate::input::Input;
use crate::migration::{
    Call, Handover, Job, JobCommand, JobEffect, JobInput, JobName, Outcome, Stage, Terms,
};
use crate::protocol::own_rule::deleted_slots;
use crate::state::NodeState;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

/// What has caused a step.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Cause<'a> {
    /// The input of [`NodeState::step`].
    Input(&'a Input),
    /// The node has read its files after a crash.
    Restart,
    /// The state has reached the disk for another reason.
    Saved,
}

impl<'a> Cause<'a> {
    /// Returns the input of the jobs, if that is the cause.
    pub(super) fn job_input(self) -> Option<&'a JobInput> {
        if let Self::Input(Input::Job(input)) = self { Some(input) } else { None }
    }

    fn is_of_bus(self) -> bool {
        matches!(self, Self::Input(_)) && self.job_input().is_none()
    }

    /// Whether a step of this node may have to be checked, so that its state before is needed.
    pub fn may_concern(self, node: &NodeState, config: &Config) -> bool {
        // A rule of another crate can open a record in any step.
        let opens_none = self.is_of_bus() && node.own_rule.is_none();
        config.rules.hands_over && !(opens_none && node.handovers().is_empty())
    }
}

/// One step of a real node.
#[derive(Clone, Copy)]
pub struct RealStep<'a> {
    config: &'a Config,
    cause: Cause<'a>,
    before: &'a NodeState,
    after: &'a NodeState,
    effects: &'a [Effect],
}

impl<'a> RealStep<'a> {
    /// Describes a step by the states before and after it, and by its effects.
    pub fn new(
        config: &'a Config,
        cause: Cause<'a>,
        [before, after]: [&'a NodeState; 2],
        effects: &'a [Effect],
    ) -> Self {
        Self { config, cause, before, after, effects }
    }

    fn job_effects(self) -> impl Iterator<Item = &'a JobEffect> {
        self.effects.iter().filter_map(Effect::as_job)
    }

    pub(super) fn is_durable(&self) -> bool {
        self.effects.contains(&Effect::Persist { fsync: true })
    }

    /// Returns the slots whose keys the step deletes.
    pub(super) fn deleted(&self) -> impl Iterator<Item = Slot> {
        deleted_slots(self.effects, self.job_effects())
    }
}

/// Checks a step for each hand-over of which the node has a record. `with_keys` are the slots that had
/// keys before the step, as far as the step has asked.
///
/// It takes the state before the step to be on disk. Once the record is closed, it leaves the slots to
/// later jobs. The specification has neither FORCE nor a forgotten node, so such steps pass.
///
/// # Errors
/// What the step does that the specification does not allow.
pub fn check_step(step: &RealStep<'_>, with_keys: &[Slot]) -> Result<(), String> {
    if let Some(JobInput::Command { command: JobCommand::DecideAlone, .. }) = step.cause.job_input() {
        return Ok(());
    }
    if step.job_effects().next().is_none() && step.deleted().next().is_none() && step.before == step.after {
        return Ok(());
    }
    let new = step.after.handovers().iter().filter(|it| step.before.record(it.terms.job).is_none());
    for terms in step.before.handovers().iter().chain(new).map(Handover::terms) {
        if terms.members().any(|id| step.after.peer(&id).is_none()) {
            continue;
        }
        let deleted: BTreeSet<Slot> = step.deleted().collect();
        let mut keys = with_keys.iter().filter(|slot| terms.slots.contains(**slot)).peekable();
        let keys = [keys.peek().is_some(), keys.any(|slot| !deleted.contains(slot))];
        // What is not saved now may be saved by any later step.
        for disk in [step.after, step.before].into_iter().take(if step.is_durable() { 1 } else { 2 }) {
            Seen::new(*step, terms, [step.before, disk], keys, None).check()?;
        }
    }
    Ok(())
}

/// A node before or after a step, as far as one job is concerned.
#[derive(Clone, Copy)]
struct Moment<'a> {
    memory: &'a NodeState,
    disk: &'a NodeState,
    job: Option<&'a Job>,
    /// The record in memory, and the one on disk.
    record: Option<&'a Handover>,
    saved: Option<&'a Handover>,
    has_keys: bool,
}

/// A step, as far as one job is concerned.
pub(super) struct Seen<'a> {
    step: RealStep<'a>,
    terms: &'a Terms,
    /// The position of the node among the voters.
    me: usize,
    before: Moment<'a>,
    after: Moment<'a>,
    /// Present if all steps of the node are seen, and no other job concerns the slots.
    history: Option<History>,
}

/// A step that the specification allows.
pub(super) struct Allowed {
    pub(super) history: History,
    /// The actions of `ballots` and of `shards` that it consists of, as bits.
    pub(super) actions: [u64; 2],
}

impl<'a> Seen<'a> {
    pub(super) fn new(
        step: RealStep<'a>,
        terms: &'a Terms,
        disks: [&'a NodeState; 2],
        keys: [bool; 2],
        history: Option<History>,
    ) -> Self {
        let [before, after] = [0, 1].map(|at| {
            let (memory, disk, job) = ([step.before, step.after][at], disks[at], terms.job);
            Moment {
                memory,
                disk,
                job: memory.job(&job),
                record: memory.record(job),
                saved: disk.record(job),
                has_keys: keys[at],
            }
        });
        let me = terms.voters().position(|id| id == step.before.me()).unwrap_or(0);
        Self { step, terms, me, before, after, history }
    }

    /// Returns `None` if the invariant shows that the input cannot reach a node with this history.
    pub(super) fn check(&self) -> Result<Option<Allowed>, String> {
        let ballots = self.check_ballots();
        let shards = self.check_shards(ballots.as_ref().ok().and_then(|(chosen, _)| *chosen)).transpose();
        let Some(shards) = shards else { return Ok(None) };
        let ((_, of_ballots), (history, of_shards)) = (ballots?, shards?);
        Ok(Some(Allowed { history, actions: [of_ballots, of_shards] }))
    }

    fn position(&self, node: &NodeId) -> Option<usize> {
        self.terms.voters().position(|id| id == *node)
    }

    /// The position of the target. The source has the position 0.
    fn target(&self) -> usize {
        self.terms.source.len()
    }

    fn node_name(&self, at: usize) -> String {
        role_letter(self.terms, at)
    }

    /// Returns the call about this job that has arrived, with its sender.
    fn received(&self) -> Option<(usize, &'a Call)> {
        let JobInput::Called { from, call } = self.step.cause.job_input()? else { return None };
        (call.job() == self.terms.job).then_some((self.position(from)?, call))
    }

    /// Returns the calls about this job that leave, each with its receiver.
    fn sent(&self) -> impl Iterator<Item = (usize, &'a Call)> {
        self.step.job_effects().filter_map(|effect| match effect {
            JobEffect::Call { to, call } if call.job() == self.terms.job => Some((self.position(to)?, call)),
            _ => None,
        })
    }

    /// Returns the epoch at which the step proposes the move of an import.
    fn offer(&self, job: JobName) -> Option<Epoch> {
        self.step.before.job(&job).filter(|it| matches!(it.stage, Stage::Securing | Stage::Confirming))?;
        let record = self.step.after.record(job)?;
        record.outcome.or(record.accepted())?.epoch()
    }
}

fn happening<const N: usize>(events: [(&'static str, bool); N]) -> Vec<&'static str> {
    events.into_iter().filter_map(|(event, happens)| happens.then_some(event)).collect()
}

/// Returns the event of a leader that has counted a majority for this outcome.
fn majority_for(outcome: Outcome) -> &'static str {
    if outcome == Outcome::Stayed { "majority_to_stay" } else { "majority_to_move" }
}

/// Names a voter: the source S, the target T, their replicas R and Q, or a witness W.
pub(super) fn role_letter(terms: &Terms, at: usize) -> String {
    let (target, witnesses) = (terms.source.len(), terms.members().count());
    let firsts = [("W", witnesses), ("Q", target + 1), ("T", target), ("R", 1)];
    match firsts.into_iter().find(|(_, first)| *first <= at).unwrap_or(("S", 0)) {
        (letter, first) if first == at => letter.into(),
        (letter, first) => format!("{letter}{}", at - first + 1),
    }
}

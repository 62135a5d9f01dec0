//! What the jobs of all nodes have done in a run, as far as properties need it.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::migration::{Call, End, Handover, JobEffect, JobName, Outcome, Role, Stage};
use slotproof_model::{NodeId, NodeState, Slot};

use super::Coverage;

/// The jobs of a run.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The slots that a job of Valkey has granted to its target, each with the source.
    granted: BTreeSet<(NodeId, Slot)>,
    /// The first outcome that a node of the two shards has learned for each hand-over.
    outcomes: BTreeMap<JobName, Outcome>,
}

impl Jobs {
    /// Looks at a step that has changed the state of a node. Returns a violation if the node is one of
    /// the two shards of a hand-over, and has learned another outcome than a node before it.
    pub(super) fn step(
        &mut self,
        before: &NodeState,
        after: &NodeState,
        coverage: &mut Coverage,
    ) -> Option<String> {
        for job in after
            .jobs()
            .iter()
            .filter(|job| job.stage == Stage::Granted && before.job(&job.name) != Some(job))
        {
            self.granted.extend(job.slots.iter().map(|slot| (after.me(), slot)));
        }
        after.handovers().iter().filter(|record| record.side().is_some()).find_map(|record| {
            let (job, outcome) = (record.terms().job, record.outcome()?);
            let knew = |old: &Handover| old.terms().job == job && old.outcome() == Some(outcome);
            let first = *self.outcomes.entry(job).or_insert_with(|| {
                coverage.note(match outcome {
                    Outcome::Stayed => "hand-over: the slots stayed",
                    _ => "hand-over: the slots moved",
                });
                outcome
            });
            let differs = first != outcome && !before.handovers().iter().any(knew);
            differs.then(|| format!("hand-over {job} has two outcomes: {first}, and here {outcome}"))
        })
    }

    /// Whether a job allows this node to delete the keys of a slot, because its target has them.
    pub(super) fn allows_drop(&mut self, node: &NodeState, slot: Slot) -> bool {
        // The claim of the target may reach the node before the outcome.
        let is_decided = |record: &Handover| {
            let is_moved = matches!(self.outcomes.get(&record.terms().job), Some(Outcome::Moved(_)));
            is_moved && record.terms().source.contains(&node.me()) && record.terms().slots.contains(slot)
        };
        node.handovers().iter().any(is_decided) || self.granted.remove(&(node.me(), slot))
    }
}

impl Coverage {
    /// Counts how jobs have ended, and what their ends have needed.
    pub(super) fn job_effects(&mut self, effects: &[JobEffect]) {
        for effect in effects {
            match effect {
                JobEffect::Ended { job, end, .. } if job.role == Role::Source => self.note(match end {
                    End::Success => "job: an export succeeded",
                    End::Cancelled => "job: an export was cancelled",
                    _ => "job: an export failed",
                }),
                JobEffect::Ended { job, end: End::Success, .. } if job.role == Role::Target => {
                    self.note("job: an import succeeded");
                }
                JobEffect::DeleteKeys(_) => self.note("job: the keys of a broken import were deleted"),
                JobEffect::Call { call: Call::Promise { accepted, .. }, .. } => self.note(match accepted {
                    Some((_, Outcome::Moved(_))) => "hand-over: a promise in a later ballot named the move",
                    _ => "hand-over: a promise in a later ballot did not name the move",
                }),
                JobEffect::Call { call: Call::Refused { .. }, .. } => {
                    self.note("hand-over: a vote was refused")
                }
                _ => {}
            }
        }
    }
}

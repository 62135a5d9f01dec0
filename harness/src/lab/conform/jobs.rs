//! What the jobs of all nodes have done in a run, as far as properties need it.

use std::collections::BTreeSet;

use slotproof_model::migration::{End, JobEffect, Role, Stage};
use slotproof_model::{NodeId, NodeState, Slot};

use super::Coverage;

/// The jobs of a run.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The slots whose last write a job has sent to its target, each with the source.
    sent: BTreeSet<(NodeId, Slot)>,
}

impl Jobs {
    /// Looks at a step that has changed the state of a node. Returns what it violates.
    pub(super) fn step(&mut self, before: &NodeState, after: &NodeState, _: &mut Coverage) -> Option<String> {
        for job in after.jobs().iter().filter(|job| before.job(&job.name) != Some(job)) {
            if job.stage == Stage::Granted {
                self.sent.extend(job.slots.iter().map(|slot| (after.me(), slot)));
            }
        }
        None
    }

    /// Whether a job has allowed this node to delete the keys of a slot. It does so once.
    pub(super) fn take_sent(&mut self, node: NodeId, slot: Slot) -> bool {
        self.sent.remove(&(node, slot))
    }
}

impl Coverage {
    /// Counts how jobs have ended.
    pub(super) fn job_effects(&mut self, effects: &[JobEffect]) {
        for effect in effects {
            match effect {
                JobEffect::Ended { job, end, .. } if job.role == Role::Source => self.note(match end {
                    End::Success => "job: an export succeeded",
                    End::Cancelled => "job: an export was cancelled",
                    _ => "job: an export failed",
                }),
                JobEffect::DeleteKeys(_) => self.note("job: the keys of a broken import were deleted"),
                _ => {}
            }
        }
    }
}

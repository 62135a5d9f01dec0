//! What the jobs of all nodes have done in a run, as far as properties need it.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::migration::{Call, End, Handover, JobEffect, JobName, Outcome, Role, Stage};
use slotproof_model::{Effects, Epoch, NodeId, NodeState, Slot};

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
    /// the two shards of a hand-over, and has learned another outcome than a node before it, or has taken
    /// the slots without an outcome.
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
            let job = record.terms().job;
            let Some(outcome) = record.outcome() else {
                let mut taken = after.myself().slots.iter_beyond(&before.myself().slots);
                let slot = taken.find(|slot| record.terms().slots.contains(*slot))?;
                let is_target = record.side() == Some(Role::Target);
                return is_target.then(|| format!("hand-over {job} is undecided, and slot {slot} is taken"));
            };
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
        let is_moved = |job| self.moved_at(job).is_some();
        handing_over(node, slot).any(is_moved) || self.granted.remove(&(node.me(), slot))
    }

    /// Returns the epoch of a hand-over whose slots have moved.
    pub(super) fn moved_at(&self, job: JobName) -> Option<Epoch> {
        if let Outcome::Moved(epoch) = self.outcomes.get(&job)? { Some(*epoch) } else { None }
    }
}

/// Returns the hand-overs in which the shard of a node gives a slot away.
pub(super) fn handing_over(node: &NodeState, slot: Slot) -> impl Iterator<Item = JobName> {
    let terms = node.handovers().iter().map(Handover::terms);
    terms.filter(move |it| it.source.contains(&node.me()) && it.slots.contains(slot)).map(|it| it.job)
}

impl Coverage {
    /// Counts how jobs have ended, and what their ends have needed.
    pub(super) fn job_effects(&mut self, effects: &Effects) {
        for effect in effects.of_jobs() {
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

#[cfg(test)]
mod tests {
    use slotproof_model::{Config, nodes_conf};

    use super::*;

    #[test]
    fn a_target_may_take_slots_only_with_an_outcome() {
        let (source, me, job) = (NodeId::from_seed(1), NodeId::from_seed(2), "a".repeat(40));
        let target = |slots: &str, outcome: &str| {
            let text = format!("{me} 10.0.0.2:1@2 myself,master - 0 0 2 connected {slots}\n");
            let saved = nodes_conf::parse(text.as_bytes()).unwrap().unwrap().saved;
            let mut state = NodeState::from_saved(&saved, &Config::default());
            state.load_handovers(&format!("target/0/-/{outcome}/0/{job}/5-5/{source}/{me}/")).unwrap();
            state
        };
        let step = |after| Jobs::default().step(&target("1", "-"), &after, &mut Coverage::default());
        assert_eq!(step(target("1 5", "moved3")), None);
        assert_eq!(step(target("1 6", "-")), None);
        assert!(step(target("1 5", "-")).unwrap().ends_with("is undecided, and slot 5 is taken"));
    }
}

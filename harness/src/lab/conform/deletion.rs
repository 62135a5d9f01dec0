//! A deletion of keys whose cause may come later in the merged traces.
//!
//! The trace of a killed node may lack frames that it has sent, so the merge waits for none of its
//! frames, and only the clocks order them. A claim can then arrive ahead of the decision or the election
//! that has caused it. Its epoch shows that it is later.

use std::fmt;

use slotproof_model::check::meanings::failure_in_words;
use slotproof_model::migration::JobName;
use slotproof_model::{Epoch, Slot, SlotSet};

use super::Replay;
use super::jobs::{Jobs, handing_over};

/// What a node knew when it deleted the keys of a slot. `Display` words it as a violation of S10.
pub(super) struct Deletion {
    step: u64,
    slot: Slot,
    keys: u64,
    /// The config epochs of the node, and of the claim to which it has lost the slot.
    own: Epoch,
    claim: Epoch,
    /// Its hand-overs of the slot.
    jobs: Vec<JobName>,
}

impl Deletion {
    pub(super) fn new(replay: &Replay, slot: Slot, keys: u64) -> Self {
        let node = replay.state();
        let owner = node.owner(slot).filter(|owner| owner.id != node.me());
        let (own, claim) = (node.myself().config_epoch, owner.map_or(Epoch::ZERO, |it| it.config_epoch));
        Self { step: replay.steps(), slot, keys, own, claim, jobs: handing_over(node, slot).collect() }
    }

    /// Whether a hand-over or a takeover of the run has moved the slot at the epoch of the claim, or before.
    pub(super) fn follows_from<'a>(
        &self,
        jobs: &Jobs,
        takeovers: impl Iterator<Item = &'a (Epoch, SlotSet)>,
    ) -> bool {
        let won = takeovers.filter(|(_, slots)| slots.contains(self.slot)).map(|(epoch, _)| *epoch);
        let decided = self.jobs.iter().filter_map(|job| jobs.moved_at(*job));
        won.chain(decided).any(|epoch| self.own < epoch && epoch <= self.claim)
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, keys, slot, .. } = self;
        write!(
            f,
            "step {step}: {}: {keys} keys of slot {slot} are deleted, and its owner did not get them",
            failure_in_words("S10")
        )
    }
}

//! What a node remembers of atomic migrations: its jobs, and its records of hand-overs.

use std::collections::BTreeSet;

use super::digest::Hash;
use super::value::Digested;
use crate::effect::job::JobEffect;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::handover::{Lead, Outcome, Proposal, Terms};
use crate::vocabulary::job::{Job, JobName, Role, Task};

/// All that a node remembers of atomic migrations. It is the default value while there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Jobs {
    /// The jobs, sorted by name. Redis has at most one.
    pub(crate) open: Vec<Job>,
    /// Redis: the last job of my master, if it can lead to a trim when I am promoted.
    pub(crate) of_master: Option<Task>,
    /// Redis: the slots that are trimmed as soon as no pause is in effect.
    pub(crate) to_trim: BTreeSet<Slot>,
    /// The records of hand-overs, sorted by name.
    pub(crate) handovers: Vec<Handover>,
    /// How many commands have started hand-overs without random bits. A record can outlive its job, so a
    /// repeated job needs another name.
    pub(crate) named: u8,
}

impl Jobs {
    /// Whether there is nothing to remember.
    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
            && self.of_master.is_none()
            && self.to_trim.is_empty()
            && self.handovers.is_empty()
    }

    /// Whether all slots that are named here exist in a cluster with `count` slots.
    #[cfg(feature = "serde")]
    pub(crate) fn fits(&self, count: usize) -> bool {
        let sets =
            self.open.iter().map(|job| &job.slots).chain(self.of_master.iter().map(|task| &task.slots));
        let sets = sets.chain(self.handovers.iter().map(|record| &record.terms.slots));
        sets.flat_map(SlotSet::iter).chain(self.to_trim.iter().copied()).all(|slot| slot.index() < count)
    }
}

/// The record of one hand-over at one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Handover {
    pub(crate) terms: Terms,
    /// The shard for which this node acts. It is set only by the job or by the replication stream, so a
    /// late call can make a node vote, but never move a slot or delete a key.
    pub(crate) side: Option<Role>,
    /// This node votes in no ballot below this one. If it leads a ballot, it is this one.
    pub(crate) promised: u64,
    pub(crate) accepted: Option<Proposal>,
    pub(crate) outcome: Option<Outcome>,
    /// Whether the data and the slots of this node need nothing more from the record.
    pub(crate) is_applied: bool,
    /// A restart loses this field and the next one.
    pub(crate) lead: Option<Lead>,
    /// The nodes that have answered what this node asks at the moment.
    pub(crate) heard: BTreeSet<NodeId>,
}

/// What the current step has done that concerns jobs. It is no part of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobScratch {
    /// The effects for jobs, which the end of the step appends to the others.
    pub(crate) effects: Vec<JobEffect>,
    /// The slots that a claim has moved, ascending, each with whether it was mine.
    pub(crate) claimed: Vec<(Slot, bool)>,
    /// The slots whose keys the effects of this step delete.
    pub(crate) emptied: BTreeSet<Slot>,
}

impl Digested for Jobs {
    fn add_to(&self, h: &mut Hash) {
        let add_slots = |slots: &SlotSet, h: &mut Hash| slots.words().iter().for_each(|word| word.add_to(h));
        for job in &self.open {
            (job.name.0, job.peer).add_to(h);
            ((job.role as u8, job.stage as u8), job.is_handover).add_to(h);
            add_slots(&job.slots, h);
        }
        if let Some(task) = &self.of_master {
            (task.role as u8, task.end.map(|end| end as u8)).add_to(h);
            add_slots(&task.slots, h);
        }
        self.to_trim.add_to(h);
        self.handovers.iter().for_each(|record| record.add_to(h));
        self.named.add_to(h);
    }
}

impl Digested for JobName {
    fn add_to(&self, h: &mut Hash) {
        self.0.add_to(h);
    }
}

impl Digested for Outcome {
    fn add_to(&self, h: &mut Hash) {
        self.epoch().add_to(h);
    }
}

impl Digested for Handover {
    fn add_to(&self, h: &mut Hash) {
        let Self { terms, side, promised, accepted, outcome, is_applied, lead, heard } = self;
        terms.job.add_to(h);
        terms.slots.words().iter().for_each(|word| word.add_to(h));
        terms.voters().for_each(|id| id.add_to(h));
        ((side.map(|side| side as u8), *promised), (*accepted, *outcome)).add_to(h);
        let lead = lead.map(|lead| if let Lead::Preparing(latest) = lead { Some(latest) } else { None });
        (*is_applied, lead).add_to(h);
        heard.add_to(h);
    }
}

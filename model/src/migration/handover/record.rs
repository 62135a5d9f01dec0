//! The record of a hand-over. A node keeps it from the announcement until all nodes of both shards know
//! the outcome.

use std::collections::BTreeSet;

use crate::paxos::{self, Ballots};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::ballot::ROUND;
use crate::vocabulary::handover::{Outcome, Terms};
use crate::vocabulary::job::{JobName, Role};

/// The greatest number of voters of one hand-over.
pub const MAX_VOTERS: usize = ROUND as usize;
/// The greatest number of voters that belong to neither shard.
pub const MAX_WITNESSES: usize = 31;
/// The greatest number of records of one node. With that many it takes part in no further hand-over.
pub const MAX_RECORDS: usize = 1024;

impl Terms {
    /// Returns how many voters are a majority.
    pub fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Returns the nodes of one shard, the master first.
    pub(super) fn shard(&self, side: Role) -> &[NodeId] {
        if side == Role::Source { &self.source } else { &self.target }
    }

    /// Whether each shard has a node, no node is named twice, and some slot moves.
    pub(super) fn is_well_formed(&self) -> bool {
        let count = self.voters().count();
        !(self.source.is_empty() || self.target.is_empty() || self.slots.is_empty())
            && count <= MAX_VOTERS
            && self.voters().collect::<BTreeSet<_>>().len() == count
    }
}

impl Handover {
    pub(super) fn new(terms: Terms) -> Self {
        let (lead, heard) = (None, BTreeSet::new());
        Self { terms, side: None, promised: 0, accepted: None, outcome: None, is_applied: false, lead, heard }
    }

    /// What the hand-over is about.
    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// The outcome, if this node knows it.
    pub fn outcome(&self) -> Option<Outcome> {
        self.outcome
    }

    /// The outcome for which this node has voted last, while the hand-over is undecided.
    pub(crate) fn accepted(&self) -> Option<Outcome> {
        self.accepted.map(|(_, outcome)| outcome)
    }

    /// The shard for which this node acts, or `None` if it only votes.
    pub fn side(&self) -> Option<Role> {
        self.side
    }

    /// Whether this node still has to learn the outcome, or to act on it. A record that is not open
    /// only serves other nodes.
    pub fn is_open(&self) -> bool {
        self.side.is_some() && (self.outcome.is_none() || !self.is_applied)
    }

    /// Returns how long this node waits for the outcome before
    /// [`JobInput::Overdue`](crate::migration::JobInput::Overdue), in milliseconds. Safety does not
    /// depend on it.
    ///
    /// It doubles with each round of ballots after the first.
    pub fn patience_ms(&self, node_timeout_ms: u64) -> u64 {
        paxos::patience_ms(self.promised, node_timeout_ms)
    }

    pub(super) fn ballots(&mut self) -> Ballots<'_, Outcome> {
        let Self { promised, accepted, lead, heard, .. } = self;
        Ballots { promised, accepted, lead, heard }
    }

    /// Whether this node acts for a shard, and does not know the outcome.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.side.is_some() && self.outcome.is_none()
    }

    /// The epoch of the move, if this node knows that the slots move.
    pub(crate) fn moved_at(&self) -> Option<Epoch> {
        self.outcome?.epoch()
    }

    /// Whether the slots move, and this node still has to act on that for this side.
    pub(super) fn is_moving(&self, side: Role) -> bool {
        self.side == Some(side) && self.is_open() && self.moved_at().is_some()
    }

    /// Returns what a restart keeps of the record.
    #[cfg(feature = "check")]
    pub(crate) fn saved(&self) -> Self {
        Self { lead: None, heard: BTreeSet::new(), ..self.clone() }
    }
}

impl NodeState {
    /// The records of hand-overs, sorted by the names of their jobs.
    pub fn handovers(&self) -> &[Handover] {
        &self.jobs.handovers
    }

    pub(crate) fn recorded_jobs(&self) -> Vec<JobName> {
        self.handovers().iter().map(|record| record.terms.job).collect()
    }

    pub(crate) fn record(&self, job: JobName) -> Option<&Handover> {
        self.handovers().iter().find(|record| record.terms.job == job)
    }

    pub(super) fn record_mut(&mut self, job: JobName) -> Option<&mut Handover> {
        self.jobs.handovers.iter_mut().find(|record| record.terms.job == job)
    }

    /// Makes a record one of my shard. A successor from before the job lacks it, so I must not follow that node.
    pub(super) fn take_side(&mut self, terms: &Terms, side: Role) {
        self.record_mut(terms.job).into_iter().for_each(|record| record.side = Some(side));
        self.replaced_by.take_if(|id| !terms.shard(side).contains(id));
    }

    /// Returns the record with these terms, and creates it if there is none. Returns `None` if the terms
    /// are malformed, do not name this node or differ from the recorded ones, or if there is no room.
    pub(super) fn record_for(&mut self, terms: &Terms) -> Option<&mut Handover> {
        let terms = Terms { slots: self.own_sized(&terms.slots).ok()?, ..terms.clone() };
        let is_voter = terms.is_well_formed() && terms.voters().any(|id| id == self.me);
        let all = &mut self.jobs.handovers;
        match all.binary_search_by_key(&terms.job, |record| record.terms.job) {
            Ok(at) => Some(&mut all[at]).filter(|record| record.terms == terms),
            Err(at) if is_voter && all.len() < MAX_RECORDS => {
                all.insert(at, Handover::new(terms));
                Some(&mut all[at])
            }
            Err(_) => None,
        }
    }
}

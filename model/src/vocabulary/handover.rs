//! The terms and the outcome of a hand-over, and the calls between its voters.

use super::ballot;
use super::job::JobName;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::SlotSet;

/// What a hand-over is about, and which nodes decide it. The terms never change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Terms {
    /// The name of the job.
    pub job: JobName,
    /// The slots that move.
    pub slots: SlotSet,
    /// The source, and then its replicas.
    pub source: Vec<NodeId>,
    /// The target, and then its replicas.
    pub target: Vec<NodeId>,
    /// Other masters that vote.
    pub witnesses: Vec<NodeId>,
}

impl Terms {
    /// Returns the nodes of both shards.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.source.iter().chain(&self.target).copied()
    }

    /// Returns the nodes of both shards, and the witnesses.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members().chain(self.witnesses.iter().copied())
    }
}

/// How a hand-over ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Outcome {
    /// The slots stay in the shard of the source.
    Stayed,
    /// The slots go to the shard of the target, which claims them at this epoch or a greater one.
    Moved(Epoch),
}

impl Outcome {
    pub(crate) fn epoch(self) -> Option<Epoch> {
        if let Self::Moved(epoch) = self { Some(epoch) } else { None }
    }
}

/// A proposal with the number of its ballot.
pub(crate) type Proposal = ballot::Proposal<Outcome>;
/// A ballot that this node leads.
pub(crate) type Lead = ballot::Lead<Outcome>;

/// A message between two voters of a hand-over. It travels on the cluster bus ([`Call::body`]).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are named like what they are")]
pub enum Call {
    /// A master asks its replica whether it has read the announcement in the stream.
    Confirm(JobName),
    /// The replica has saved the record, and has all data that came before it.
    Confirmed(JobName),
    /// A leader asks for the promise to vote in no earlier ballot.
    Prepare { terms: Box<Terms>, ballot: u64 },
    /// The promise, with the last proposal that the voter has accepted.
    Promise { job: JobName, ballot: u64, accepted: Option<Proposal> },
    /// A leader proposes an outcome.
    Accept { terms: Box<Terms>, ballot: u64, outcome: Outcome },
    /// The vote for a proposal.
    Accepted { job: JobName, ballot: u64 },
    /// The voter has promised this later ballot.
    Refused { job: JobName, ballot: u64 },
    /// The outcome is certain.
    Decided { job: JobName, outcome: Outcome },
    /// The sender asks whether the receiver still needs its record, and says what it knows.
    Inquire { job: JobName, outcome: Option<Outcome> },
    /// The sender has acted on the outcome, and needs no record of another node.
    Settled(JobName),
    /// The slots have moved, and the master of the target's shard has lost their data.
    Lacks(JobName),
    /// The receiver of [`Self::Lacks`] has none of these keys.
    Gone(JobName),
}

impl Call {
    /// Returns the name of the job that the call is about.
    pub fn job(&self) -> JobName {
        match self {
            Self::Prepare { terms, .. } | Self::Accept { terms, .. } => terms.job,
            Self::Confirm(job) | Self::Confirmed(job) | Self::Settled(job) => *job,
            Self::Lacks(job) | Self::Gone(job) => *job,
            Self::Promise { job, .. } | Self::Accepted { job, .. } | Self::Refused { job, .. } => *job,
            Self::Decided { job, .. } | Self::Inquire { job, .. } => *job,
        }
    }
}

//! The answer of a check: the reasons for which nodes are not ready, or are not known to be.

use std::fmt;

use slotproof_model::NodeId;

use crate::admin::manager::counted;
use crate::admin::{Result, failed};

/// The greatest number of obstacles that an error names.
const MAX_OBSTACLES: usize = 10;

/// What a reason is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    /// A master does not answer, or has become a replica.
    NoMaster,
    /// A replica does not answer.
    Silent,
    /// A replica is dead and marked as failed, and only a hand-over needs it.
    Dead,
    /// The nodes of a hand-over do not agree on the master of a replica.
    Disputed,
    /// A node of a hand-over's target has failed to write its data files.
    Unsaved,
    /// A node has an open record of an earlier hand-over.
    Unfinished,
    /// A node is marked as failed, or is a replica without a link to its master.
    Unlinked,
    /// A replica receives or loads a full copy.
    Copying,
    /// A replica does not reach the offset of its master.
    Lagging,
    /// A node says that the cluster is down.
    Down,
    /// A node has paused its writes, or is a master that loads its data.
    Paused,
    /// A replica could not apply a write.
    Unapplied,
    /// A node refuses writes because of its disk, its memory or its number of replicas.
    Writes,
    /// INFO lacks fields that the checks read.
    Fields,
    Room,
    /// A node has no room, and would evict keys to make some.
    Eviction,
    /// The keys of a job can take more memory at its target than at its source.
    Growth,
    Users,
    Functions,
    Commands,
    /// A node cannot hold the keys as their owner does, or has old copies of them.
    Data,
    /// One node cannot reach another, or log in there.
    Route,
    /// A key blocks both masters while MIGRATE sends it.
    LargeKey,
    /// A key blocks the source while it is deleted after a job.
    SlowDeletion,
    /// The version of a node has a fault that the change can meet.
    KnownBug,
}

/// What follows from a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// The node is not ready.
    Obstacle,
    /// An answer is missing. This stops a change like an obstacle.
    Unknown,
    /// An answer is missing, and the change can go on without it. Its verdict names the condition.
    Assumed,
    /// The change can go on.
    Warning,
}

/// One result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) weight: Weight,
    pub(crate) lack: Lack,
    pub(crate) node: NodeId,
    /// A sentence without its full stop. If an answer is missing, it follows the words "it is not known".
    pub(crate) text: String,
}

/// Whether some nodes are ready. They are if no reason stops a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readiness {
    pub(crate) reasons: Vec<Reason>,
    /// What the checks have left out.
    pub(crate) not_tried: Vec<String>,
}

impl Reason {
    pub(crate) fn stops_change(&self) -> bool {
        matches!(self.weight, Weight::Obstacle | Weight::Unknown)
    }

    pub(crate) fn lacks_answer(&self) -> bool {
        matches!(self.weight, Weight::Unknown | Weight::Assumed)
    }

    /// Whether it no longer counts if the operator accepts that targets evict keys.
    pub(crate) fn is_eviction(&self) -> bool {
        matches!(self.lack, Lack::Eviction | Lack::Growth)
    }

    /// Whether it is an obstacle that can end without an operator, so that a change waits for that.
    pub(crate) fn is_transient(&self) -> bool {
        let of_node = matches!(self.lack, Lack::Unfinished | Lack::Lagging | Lack::Down | Lack::Paused);
        self.fails_hand_over() || self.weight == Weight::Obstacle && of_node
    }

    /// Whether the nodes would undo a hand-over for this reason.
    pub(crate) fn fails_hand_over(&self) -> bool {
        use Lack::{Copying, Dead, Disputed, NoMaster, Silent, Unlinked, Unsaved};
        self.weight == Weight::Obstacle
            && matches!(self.lack, NoMaster | Silent | Dead | Disputed | Unsaved | Unlinked | Copying)
    }

    /// Whether it holds for an atomic migration, or else for a move key by key.
    pub(crate) fn concerns(&self, is_atomic: bool) -> bool {
        match self.lack {
            Lack::Dead
            | Lack::Disputed
            | Lack::Unsaved
            | Lack::Unfinished
            | Lack::Growth
            | Lack::SlowDeletion => is_atomic,
            Lack::LargeKey => !is_atomic,
            _ => true,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = if self.lacks_answer() { "it is not known " } else { "" };
        write!(f, "{start}{}", self.text)
    }
}

impl Readiness {
    /// Adds a reason, unless another pair of nodes has given it already.
    pub(super) fn add(&mut self, weight: Weight, lack: Lack, node: NodeId, text: String) {
        let reason = Reason { weight, lack, node, text };
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }

    pub(super) fn refuse(&mut self, lack: Lack, node: NodeId, text: String) {
        self.add(Weight::Obstacle, lack, node, text);
    }

    pub(super) fn doubt(&mut self, lack: Lack, node: NodeId, question: String) {
        self.add(Weight::Unknown, lack, node, question);
    }

    pub(super) fn warn(&mut self, lack: Lack, node: NodeId, text: String) {
        self.add(Weight::Warning, lack, node, text);
    }

    pub(super) fn leave_out(&mut self, event: &str) {
        if !self.not_tried.iter().any(|known| known == event) {
            self.not_tried.push(event.into());
        }
    }
}

/// Returns an error with this first line, if there are obstacles.
pub(crate) fn refuse_because(headline: &str, obstacles: &[String]) -> Result<()> {
    if obstacles.is_empty() {
        return Ok(());
    }
    let mut text = headline.to_string();
    obstacles.iter().take(MAX_OBSTACLES).for_each(|obstacle| text += &format!("\n    - {obstacle}."));
    if obstacles.len() > MAX_OBSTACLES {
        text += &format!("\n    - and {}.", counted(obstacles.len() - MAX_OBSTACLES, "other obstacle"));
    }
    Err(failed(text))
}

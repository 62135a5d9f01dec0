//! What a finding means for a change, and how the checks add theirs.

use slotproof_model::NodeId;

use crate::admin::findings::{Finding, Findings, Kind, Weight};
use crate::admin::manager::counted;
use crate::admin::{Result, failed};

/// The greatest number of obstacles that an error names.
const MAX_OBSTACLES: usize = 10;

impl Finding {
    /// Whether it no longer counts if the operator accepts that targets evict keys.
    pub(crate) fn is_eviction(&self) -> bool {
        matches!(self.kind, Kind::Eviction | Kind::Growth)
    }

    /// Whether it is an obstacle that can end without an operator, so that a change waits for that.
    pub(crate) fn is_transient(&self) -> bool {
        let of_node =
            matches!(self.kind, Kind::Unfinished | Kind::ReplicaLags | Kind::ClusterDown | Kind::Paused);
        self.fails_hand_over() || self.weight == Weight::Obstacle && of_node
    }

    /// Whether the nodes would undo a hand-over for this reason.
    pub(crate) fn fails_hand_over(&self) -> bool {
        use Kind::{Copying, Dead, Disputed, NoMaster, ReplicaWithoutLink, Silent, Unsaved};
        self.weight == Weight::Obstacle
            && matches!(
                self.kind,
                NoMaster | Silent | Dead | Disputed | Unsaved | ReplicaWithoutLink | Copying
            )
    }

    /// Whether it holds for an atomic migration, or else for a move key by key.
    pub(crate) fn concerns(&self, is_atomic: bool) -> bool {
        match self.kind {
            Kind::Dead
            | Kind::Disputed
            | Kind::Unsaved
            | Kind::Unfinished
            | Kind::Growth
            | Kind::SlowDeletion => is_atomic,
            Kind::LargeKey => !is_atomic,
            _ => true,
        }
    }
}

impl Findings {
    /// Adds a finding, unless another pair of nodes has given it already.
    pub(super) fn add_new(&mut self, finding: Finding) {
        if !self.all.contains(&finding) {
            self.all.push(finding);
        }
    }

    pub(super) fn weigh(&mut self, weight: Weight, kind: Kind, node: NodeId, text: String) {
        self.add_new(Finding { weight, ..Finding::new(kind, &[node], text) });
    }

    pub(super) fn refuse(&mut self, kind: Kind, node: NodeId, text: String) {
        self.weigh(Weight::Obstacle, kind, node, text);
    }

    pub(super) fn doubt(&mut self, kind: Kind, node: NodeId, question: String) {
        self.weigh(Weight::Unknown, kind, node, question);
    }

    pub(super) fn warn(&mut self, kind: Kind, node: NodeId, text: String) {
        self.weigh(Weight::Warning, kind, node, text);
    }

    pub(super) fn leave_out(&mut self, event: &str) {
        self.add_new(Finding { weight: Weight::LeftOut, ..Finding::new(Kind::NotTried, &[], event.into()) });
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

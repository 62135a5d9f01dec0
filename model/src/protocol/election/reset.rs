//! The events after which a Valkey replica may begin another election at once.
//!
//! Valkey resets only the time of the election. Its epoch stays, and so do the votes until the next
//! election is planned. So late votes count as they do in Redis (H28).
//!
//! - **Source**: none, `failover_auth_time` in `cluster_legacy.c` of Valkey
//! - **Switches**: `new_role_resets_election`, `newer_claim_resets_election`,
//!   `manual_failover_resets_election`
//! - **Worlds**: `valkey-two-masters`, `valkey-there-and-back`, `valkey-two-replicas`

use super::Stage;
use crate::effect::Effect;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::Epoch;

impl NodeState {
    /// Ends the election, because this node has won it or follows another master.
    pub(crate) fn leave_election(&mut self, cx: &mut StepContext<'_>) {
        if !cx.config.rules.old_votes_count {
            self.end_election(cx);
        } else if cx.config.rules.new_role_resets_election {
            self.reset_election(cx);
        }
    }

    /// Gives up the last election, if a master has just announced a config epoch that is not below
    /// the epoch of the election.
    pub(crate) fn yield_to_epoch(&mut self, announced: Epoch, cx: &mut StepContext<'_>) {
        let has_asked = matches!(self.election.stage, Stage::Asking | Stage::Over);
        if cx.config.rules.newer_claim_resets_election && has_asked && announced >= self.election.epoch {
            self.reset_election(cx);
        }
    }

    /// Gives up the last election, because a manual failover has become ready.
    pub(crate) fn yield_to_manual_failover(&mut self, cx: &mut StepContext<'_>) {
        if cx.config.rules.manual_failover_resets_election {
            self.reset_election(cx);
        }
    }

    fn reset_election(&mut self, cx: &mut StepContext<'_>) {
        self.stop_asking(cx);
        if let Some(timer) = core::mem::take(&mut self.election.stage).ends_by() {
            cx.out.push(Effect::Cancel(timer));
        }
    }
}

//! The one place that sends CLUSTER RESET, REPLICATE and FAILOVER, or lets a node with a losing claim
//! join. After each of them a node deletes its keys or replaces them, so each follows a fresh
//! reading of the shard.

use std::time::Duration;

use slotproof_model::recipe::membership::{Consent, Step};
use slotproof_model::recipe::rebuild::Duplicate;

use crate::admin::manager::copies::spare_last_copy;
use crate::admin::manager::roster::Roster;
use crate::admin::manager::{Survey, meet, within};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// How long a node may refuse a step because a hand-over is being decided, or because it loads its data.
const DECISION_LIMIT: Duration = Duration::from_secs(10);

/// The options of `del-node` and `failover`. Begin with the default, and set fields.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct MemberOptions {
    /// Whether a node is emptied although it may have the only copy of its keys.
    pub discard_last_copy: bool,
}

impl MemberOptions {
    pub(super) fn consent(self) -> Consent {
        if self.discard_last_copy { Consent::Last } else { Consent::Spare }
    }
}

/// Sends a step, unless it may destroy a copy that the operator has not given up.
pub(super) fn send(survey: &mut Survey, step: Step, consent: Consent) -> Result<()> {
    let [at, other] = step.nodes();
    let command = format!("CLUSTER {}", step.command(other.as_str()).unwrap_or_default());
    let words = Vec::from_iter(command.split(' '));
    let mut sent = Ok(());
    within(DECISION_LIMIT, || {
        spare_last_copy(survey, step, consent)?;
        let peer = survey.peer(&at)?;
        sent = peer.command(&words);
        if sent.as_ref().is_err_and(|e| e.has_code("LOADING")) {
            return Ok(false);
        }
        // A Slotproof node refuses RESET while it votes on a hand-over. The others have forgotten it
        // by now, so it is better to wait than to fail.
        let is_refused = sent.is_err() && peer.is_connected() && matches!(step, Step::Reset(_));
        Ok(!is_refused || Reading::take(peer)?.has_open_handover().is_none())
    })?;
    sent
}

/// Lets a lone duplicate meet its master, to which it loses its slots and their keys. `judged` has
/// the readings from before the decision that this loses nothing.
pub(super) fn give_up_claim(survey: &mut Survey, it: &Duplicate, judged: &Roster) -> Result<()> {
    // With any other epochs, the master could be the one that deletes its keys.
    let mut is_safe = survey.masters().all(|master| (master.epoch == 0) == (master.id == it.node))
        && survey.member(&it.master).is_some_and(|master| !master.slots.is_empty());
    for id in [it.node, it.master] {
        let now = Reading::of_info(survey.peer(&id)?)?;
        is_safe &= judged.reading(&id).is_some_and(|then| {
            then.field("run_id") == now.field("run_id")
                && (id == it.master || now.unsaved_writes() <= then.unsaved_writes())
        });
    }
    if !is_safe {
        let [node, master] = [it.node, it.master].map(|id| survey.called(&id));
        return Err(failed(format!(
            "{node} or {master} has changed meanwhile, so both keep their keys. Run this command again"
        )));
    }
    meet(survey, &it.node, &it.master)
}

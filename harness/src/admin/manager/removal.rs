//! The checks that `del-node` shares with its plan.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Step, leave};

use super::copies::spare_last_copy;
use super::survey::{Survey, is_address};
use super::{jobs, locked_out, quote};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// Returns the steps that remove a node. It does not look for jobs.
///
/// # Errors
/// When the removal could delete the last copy of a key, or would not last.
pub(crate) fn removable(survey: &mut Survey, id: NodeId, consent: Consent) -> Result<Vec<Step>> {
    let address = jobs::called(survey, &id);
    has_no_slots(survey, id, &address)?;
    jobs::no_last_copy_at(survey, id)?;
    if !survey.is_saved() && survey.masters().any(|it| it.id == id) {
        let peer = survey.peer(&id)?;
        if Reading::take(peer)?.keys().map_or_else(|| peer.shown_keys(), Ok)? > 0 {
            return Err(failed(format!(
                "[ERR] Node {address} has no slots, but keys. It cannot be reset. First: slotproof cluster fix {}",
                quote(&survey.entry)
            )));
        }
    }
    let steps = leave(id, &survey.roles()).ok_or_else(|| failed("no other master is left"))?;
    let consent = locked_out::consent(survey, id, consent);
    steps.iter().try_for_each(|step| spare_last_copy(survey, *step, consent))?;
    // A node that its peers still hear would tell them about the removed node again.
    match survey.absent.iter().find(|a| a.id != id && !survey.is_suspected(&a.id)) {
        Some(other) if !survey.is_saved() => Err(failed(format!(
            "a node that should forget {address} does not answer, and no other node suspects it: {}. If it \
             has crashed, run this command again after the node timeout",
            other.why.to_string().trim_end_matches('.')
        ))),
        _ => Ok(steps),
    }
}

/// Fails if the node has slots in any view.
fn has_no_slots(survey: &Survey, id: NodeId, address: &str) -> Result<()> {
    let entry = &survey.entry;
    if survey.missed().any(|absent| absent.id == id) {
        return Err(failed(format!(
            "[ERR] Node {address} does not answer, and owns slots or was getting some. Start it, or let a \
             replica replace it: slotproof cluster info {0} says why none has. If it has no replica and has \
             failed permanently, slotproof cluster fix {0} --fix-with-unreachable-masters gives up its \
             keys. Then run this command again",
            quote(entry)
        )));
    }
    let owns = |n: &super::Seen| n.id == id && !n.slots.is_empty();
    let member = survey.member(&id);
    if member.is_some_and(|m| !m.slots.is_empty()) {
        return Err(failed(format!("[ERR] Node {address} is not empty! Reshard data away and try again.")));
    }
    if let Some(viewer) = survey.members.iter().find(|m| m.view.iter().any(owns)) {
        return Err(failed(format!(
            "[ERR] {} still believes that {address} owns slots. First: slotproof cluster fix {}",
            viewer.address(),
            quote(entry)
        )));
    }
    Ok(())
}

/// Returns the name and the address of the node with this name or address, or of the only node whose
/// name begins like this. The node need not answer.
pub(crate) fn named(survey: &Survey, text: &str) -> Result<(NodeId, String)> {
    let members = survey.members.iter().map(|m| (m.id, m.address()));
    let all: Vec<(NodeId, String)> =
        members.chain(survey.absent.iter().map(|a| (a.id, a.address.clone()))).collect();
    let lower = text.to_lowercase();
    let is_it = |(id, address): &&(NodeId, String)| {
        is_address(&lower, address) || !lower.is_empty() && id.as_str().starts_with(&lower)
    };
    match &all.iter().filter(is_it).collect::<Vec<_>>()[..] {
        [] => Err(failed(format!("[ERR] No such node ID {text}"))),
        [one] => Ok((*one).clone()),
        [first, second, ..] => {
            Err(failed(format!("[ERR] {text} stands for {} and for {}: use the whole ID", first.0, second.0)))
        }
    }
}

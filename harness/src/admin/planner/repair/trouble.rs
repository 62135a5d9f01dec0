//! Counts the keys of all slots that may have a trouble, and describes a trouble.

use slotproof_model::recipe::Trouble;
use slotproof_model::{NodeId, SLOTS};

use super::super::snapshot::{Node, Snapshot};
use crate::admin::manager::Survey;
use crate::admin::manager::troubles::Holders;
use crate::admin::{Result, failed};

/// Describes what is wrong, as a sentence without its full stop.
pub(super) fn sentence(trouble: &Trouble, snapshot: &Snapshot) -> String {
    let called = |id: &NodeId| snapshot.node(id).map_or_else(|| id.to_string(), |n: &Node| n.address.clone());
    let list = |ids: &[NodeId]| ids.iter().map(called).collect::<Vec<_>>().join(" and ");
    let mut parts = vec![match &trouble.owners[..] {
        [] => "no node owns it".to_string(),
        owners => format!("{} own{} it", list(owners), if owners.len() == 1 { "s" } else { "" }),
    }];
    parts.extend(
        trouble.migrating.iter().map(|(a, b)| format!("{} is giving it to {}", called(a), called(b))),
    );
    parts.extend(
        trouble.importing.iter().map(|(a, b)| format!("{} is importing it from {}", called(a), called(b))),
    );
    if !trouble.holders.is_empty() {
        parts.push(format!("keys are at {}", list(&trouble.holders)));
    }
    parts.extend(trouble.mistaken.iter().take(2).map(|(viewer, owner)| match owner {
        Some(owner) => format!("{} believes that {} owns it", called(viewer), called(owner)),
        None => format!("{} knows no owner", called(viewer)),
    }));
    parts.join(", ")
}

/// Counts the keys that masters hold of slots which they do not own, which are open, or which have several owners.
///
/// # Errors
/// When a master does not answer, or its answer is invalid.
pub(super) fn count_keys(survey: &mut Survey) -> Result<Holders> {
    let asked = Vec::from_iter(&survey.shared_slots() | &survey.marked_slots().into_iter().collect());
    let (members, limit) = (survey.members.len(), survey.access.patience.saturating_mul(6));
    let counted = survey.ask_each(limit, move |it| match it.is_master() {
        true => it.count_keys(&asked).and_then(|()| it.count_foreign()),
        false => Ok(()),
    });
    if counted.len() < members {
        return Err(failed("a node did not count its keys in time"));
    }
    counted.into_iter().try_for_each(|(_, counted)| counted)?;
    Ok((0..SLOTS).map(|slot| (slot, survey.holders(slot))).collect())
}

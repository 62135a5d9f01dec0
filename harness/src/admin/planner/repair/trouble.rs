//! Finds what is wrong with the slots of a cluster. Slots in an equal state form one trouble,
//! because the same commands repair all of them.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::recipe::Trouble;
use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};

use super::super::snapshot::{Node, Snapshot};
use crate::admin::manager::hidden::Hidden;
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::troubles::troubles;
use crate::admin::manager::{Member, Survey};
use crate::admin::{Result, failed};

/// For each master, the slots of which it holds keys.
pub(super) type Held = BTreeMap<NodeId, BTreeSet<u16>>;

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

/// Asks all masters of which slots they hold keys. Only slots that a master does not own, that are
/// open, or that have several owners are included.
///
/// # Errors
/// When a master does not answer, or its answer is invalid.
pub(super) fn held(survey: &mut Survey, hidden: &Hidden) -> Result<Held> {
    let open: BTreeSet<u16> =
        survey.masters().flat_map(|m| m.migrating.keys().chain(m.importing.keys()).copied()).collect();
    let shared: BTreeSet<u16> = crate::admin::manager::Health::seen(survey).shared.into_keys().collect();
    let asked: Vec<u16> = open.union(&shared).copied().collect();
    let limit = survey.access.patience.saturating_mul(6);
    let members = std::mem::take(&mut survey.members);
    let read = side_by_side(members, limit, move |mut member| {
        let held = if member.is_master() { holds(&mut member, &asked) } else { Ok(BTreeSet::new()) };
        (member, held)
    });
    let mut all = Held::new();
    for read in read {
        let (member, held) = read.ok_or_else(|| failed("a node did not count its keys in time"))?;
        let mut held = held?;
        held.extend(hidden.at(&member.id).map(|(slot, _)| slot));
        all.insert(member.id, held);
        survey.members.push(member);
    }
    Ok(all)
}

fn holds(member: &mut Member, asked: &[u16]) -> Result<BTreeSet<u16>> {
    let mut held: BTreeSet<u16> = member.peer.keys_in_slots(asked)?.into_keys().collect();
    held.extend(member.foreign_keys()?.into_keys());
    Ok(held)
}

/// Returns all kinds of trouble, each with its slots.
pub(super) fn kinds(survey: &Survey, held: &Held) -> Vec<(Trouble, SlotSet)> {
    let holders = |slot| held.iter().filter(|(_, slots)| slots.contains(&slot)).map(|(id, _)| *id).collect();
    let mut found: BTreeMap<Trouble, SlotSet> = BTreeMap::new();
    for (slot, trouble) in troubles(survey, holders) {
        found.entry(trouble).or_insert_with(|| SlotSet::new(SLOTS)).insert(Slot::new(slot));
    }
    found.into_iter().collect()
}

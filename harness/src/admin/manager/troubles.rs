//! Reads the state of each slot from a survey, as the recipes of repairs take it.

use std::collections::BTreeMap;

use slotproof_model::recipe::{Masters, Trouble};
use slotproof_model::{NodeId, SLOTS, Slot};

use super::hidden::Hidden;
use super::{Health, Member, Survey};
use crate::admin::Result;

/// For some slots, the masters that hold keys of them, with the number of keys.
pub(crate) type Holders = BTreeMap<u16, Vec<(NodeId, usize)>>;

/// Counts the keys of these slots at each master. Each slot has an entry.
///
/// # Errors
/// When a master does not answer, or its answer is invalid.
pub(crate) fn holders(survey: &mut Survey, hidden: &Hidden, slots: &[u16]) -> Result<Holders> {
    let mut all: Holders = slots.iter().map(|slot| (*slot, Vec::new())).collect();
    for member in survey.members.iter_mut().filter(|m| m.is_master()) {
        for (slot, keys) in member.peer.keys_in_slots(slots)? {
            all.entry(slot).or_default().push((member.id, keys));
        }
    }
    all.iter_mut().for_each(|(slot, holders)| hidden.add_holders(*slot, holders));
    Ok(all)
}

/// Returns the masters to which a repair can send commands.
pub(crate) fn masters(survey: &Survey, health: &Health) -> Masters {
    let mut masters = Masters::default();
    masters.running.extend(survey.masters().map(|m| m.id));
    masters.running.sort_unstable();
    masters.strangers.clone_from(&health.strangers);
    masters
}

/// Returns the slots with which something is wrong. `holders` returns the masters with keys of a slot.
pub(crate) fn troubles(survey: &Survey, holders: impl Fn(u16) -> Vec<NodeId>) -> BTreeMap<u16, Trouble> {
    let masters: Vec<&Member> = survey.masters().collect();
    let views: Vec<Vec<Option<NodeId>>> = masters.iter().map(|m| view(m)).collect();
    let trouble = |slot: u16| {
        let owners: Vec<NodeId> =
            masters.iter().filter(|m| m.slots.contains(Slot::new(slot))).map(|m| m.id).collect();
        let is_right =
            |owner: Option<NodeId>| owner.map_or(owners.is_empty(), |owner| owners.contains(&owner));
        let differs = |(m, view): (&&Member, &Vec<Option<NodeId>>)| {
            let seen = view[usize::from(slot)];
            (!owners.contains(&m.id) && !is_right(seen)).then_some((m.id, seen))
        };
        let open = |of: fn(&Member) -> &BTreeMap<u16, NodeId>| {
            masters.iter().filter_map(|m| Some((m.id, *of(m).get(&slot)?))).collect()
        };
        let mut trouble = Trouble::default();
        trouble.mistaken = masters.iter().zip(&views).filter_map(differs).collect();
        (trouble.migrating, trouble.importing) = (open(|m| &m.migrating), open(|m| &m.importing));
        (trouble.owners, trouble.holders) = (owners, holders(slot));
        (slot, trouble)
    };
    (0..SLOTS).map(trouble).filter(|(_, trouble)| !trouble.is_none()).collect()
}

/// Returns the owner of each slot in the view of a node.
fn view(node: &Member) -> Vec<Option<NodeId>> {
    let mut owners = vec![None; usize::from(SLOTS)];
    for seen in &node.view {
        seen.slots.iter().for_each(|slot| owners[slot.index()] = Some(seen.id));
    }
    owners
}

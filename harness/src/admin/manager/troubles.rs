//! Reads the state of each slot from a survey: its owners, its marks and the holders of its keys.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::recipe::{Diagnosis, Masters, Trouble};
use slotproof_model::{NodeId, SLOTS, Slot};

use super::{Member, Survey, set_of};

/// For some slots, the masters that hold keys of them, with the number of keys.
pub(crate) type Holders = BTreeMap<u16, Vec<(NodeId, usize)>>;

/// A slot that is being moved, or whose move was interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenSlot {
    /// The slot.
    pub(crate) slot: u16,
    /// The masters that own it in their own views.
    pub(crate) owners: Vec<NodeId>,
    /// The masters that have it in state MIGRATING, each with its target.
    pub(crate) migrating: Vec<(NodeId, NodeId)>,
    /// The masters that have it in state IMPORTING, each with its source.
    pub(crate) importing: Vec<(NodeId, NodeId)>,
    /// The masters that hold keys of it, with the number of keys.
    pub(crate) keys: Vec<(NodeId, usize)>,
}

impl OpenSlot {
    /// Returns what has left the slot open.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        let mut trouble = Trouble::default();
        trouble.owners.clone_from(&self.owners);
        trouble.migrating.clone_from(&self.migrating);
        trouble.importing.clone_from(&self.importing);
        trouble.holders.extend(self.keys.iter().map(|(id, _)| *id));
        trouble.diagnosis()
    }
}

impl Survey {
    /// Returns the slots that are open at masters. Replicas are left out, because a replica of Valkey repeats
    /// the marks of its master.
    pub(crate) fn marked_slots(&self) -> Vec<u16> {
        Vec::from_iter(BTreeSet::from_iter(self.masters().flat_map(Member::marks)))
    }

    /// Returns the state of these slots, with the keys that were [counted](Self::count_keys).
    pub(crate) fn open_slots(&self) -> Vec<OpenSlot> {
        let open = |slot: u16| {
            let side = |of: fn(&Member) -> &BTreeMap<u16, NodeId>| {
                self.masters().filter_map(|m| Some((m.id, *of(m).get(&slot)?))).collect()
            };
            let (migrating, importing) = (side(|m| &m.migrating), side(|m| &m.importing));
            OpenSlot { slot, owners: self.claimants(slot), migrating, importing, keys: self.holders(slot) }
        };
        self.marked_slots().into_iter().map(open).collect()
    }

    /// Returns the slots that several masters own in their own views.
    pub(crate) fn shared_slots(&self) -> BTreeSet<u16> {
        let mut claimed = set_of([]);
        let again = self.masters().flat_map(|m| m.slots.iter()).filter(|slot| !claimed.insert(*slot));
        again.map(u16::from).collect()
    }

    /// Returns the pairs of members of which the first does not know the second.
    pub(crate) fn strangers(&self) -> impl Iterator<Item = (&Member, &Member)> {
        self.viewers().flat_map(|viewer| {
            let known = BTreeSet::from_iter(viewer.view.iter().map(|it| it.id));
            self.members.iter().filter(move |it| !known.contains(&it.id)).map(move |it| (viewer, it))
        })
    }
}

/// Returns the masters to which a repair can send commands.
pub(crate) fn masters(survey: &Survey) -> Masters {
    let mut masters = Masters::default();
    masters.running.extend(survey.masters().map(|m| m.id));
    masters.running.sort_unstable();
    masters.strangers.extend(survey.strangers().map(|(viewer, node)| (viewer.id, node.id)));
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

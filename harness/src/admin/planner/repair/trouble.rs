//! Finds what is wrong with the slots of a cluster. Slots in an equal state form one trouble,
//! because the same commands repair all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};

use super::super::snapshot::{Node, Snapshot};
use crate::admin::manager::hidden::Hidden;
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{Member, Survey};

/// For each master, the slots of which it holds keys.
pub(super) type Held = BTreeMap<NodeId, BTreeSet<u16>>;

/// The state of a slot, according to all masters.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Trouble {
    /// The masters that own it, according to themselves.
    pub(super) owners: Vec<NodeId>,
    /// The masters at which it is open, each with its target or source.
    pub(super) migrating: Vec<(NodeId, NodeId)>,
    pub(super) importing: Vec<(NodeId, NodeId)>,
    /// The masters that hold keys of it.
    pub(super) holders: Vec<NodeId>,
    /// Masters that have recorded a wrong owner, or none.
    pub(super) mistaken: Vec<(NodeId, Option<NodeId>)>,
}

impl Trouble {
    fn is_none(&self) -> bool {
        let open = !self.migrating.is_empty() || !self.importing.is_empty();
        self.owners.len() == 1
            && !open
            && self.holders.iter().all(|h| self.owners.contains(h))
            && self.mistaken.is_empty()
    }

    /// Whether a node holds keys although the owner sends no client there.
    pub(super) fn has_hidden_keys(&self) -> bool {
        let is_asked =
            |id: &NodeId| self.owners.contains(id) || self.migrating.iter().any(|(_, to)| to == id);
        !self.owners.is_empty() && !self.holders.iter().all(is_asked)
    }

    /// Returns all nodes that are involved.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        let open = self.migrating.iter().chain(&self.importing).flat_map(|(a, b)| [*a, *b]);
        let mistaken = self.mistaken.iter().flat_map(|(viewer, owner)| [Some(*viewer), *owner]).flatten();
        self.owners.iter().chain(&self.holders).copied().chain(open).chain(mistaken).collect()
    }

    /// Describes what is wrong, as a sentence without its full stop.
    pub(super) fn sentence(&self, snapshot: &Snapshot) -> String {
        let called =
            |id: &NodeId| snapshot.node(id).map_or_else(|| id.to_string(), |n: &Node| n.address.clone());
        let list = |ids: &[NodeId]| ids.iter().map(called).collect::<Vec<_>>().join(" and ");
        let mut parts = vec![match &self.owners[..] {
            [] => "no node owns it".to_string(),
            owners => format!("{} own{} it", list(owners), if owners.len() == 1 { "s" } else { "" }),
        }];
        parts.extend(
            self.migrating.iter().map(|(a, b)| format!("{} is giving it to {}", called(a), called(b))),
        );
        parts.extend(
            self.importing.iter().map(|(a, b)| format!("{} is importing it from {}", called(a), called(b))),
        );
        if !self.holders.is_empty() {
            parts.push(format!("keys are at {}", list(&self.holders)));
        }
        parts.extend(self.mistaken.iter().take(2).map(|(viewer, owner)| match owner {
            Some(owner) => format!("{} believes that {} owns it", called(viewer), called(owner)),
            None => format!("{} knows no owner", called(viewer)),
        }));
        parts.join(", ")
    }
}

/// Asks all masters of which slots they hold keys. Only slots that a master does not own, that are
/// open, or that have several owners are included.
///
/// # Errors
/// When a master does not answer, or its answer is invalid.
pub(super) fn held(survey: &mut Survey, hidden: &Hidden) -> io::Result<Held> {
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
        let (member, held) = read.ok_or_else(|| io::Error::other("a node did not count its keys in time"))?;
        let mut held = held?;
        held.extend(hidden.at(&member.id).map(|(slot, _)| slot));
        all.insert(member.id, held);
        survey.members.push(member);
    }
    Ok(all)
}

fn holds(member: &mut Member, asked: &[u16]) -> io::Result<BTreeSet<u16>> {
    let mut held: BTreeSet<u16> = member.peer.keys_in_slots(asked)?.into_keys().collect();
    held.extend(member.foreign_keys()?.into_keys());
    Ok(held)
}

/// Returns all kinds of trouble, each with its slots.
pub(super) fn troubles(snapshot: &Snapshot, held: &Held) -> Vec<(Trouble, SlotSet)> {
    let masters: Vec<&Node> = snapshot.nodes.iter().filter(|n| n.is_master() && !n.is_down).collect();
    let views: Vec<Vec<Option<NodeId>>> = masters.iter().map(|m| view(m)).collect();
    let mut found: BTreeMap<Trouble, SlotSet> = BTreeMap::new();
    for slot in 0..SLOTS {
        let at = usize::from(slot);
        let own = |m: &&&Node| m.slots.contains(Slot::new(slot));
        let owners: Vec<NodeId> = masters.iter().filter(own).map(|m| m.id).collect();
        let is_right =
            |owner: Option<NodeId>| owner.map_or(owners.is_empty(), |owner| owners.contains(&owner));
        let differs = |(m, view): (&&Node, &Vec<Option<NodeId>>)| {
            (!owners.contains(&m.id) && !is_right(view[at])).then_some((m.id, view[at]))
        };
        let open = |of: fn(&Node) -> &BTreeMap<u16, NodeId>| {
            masters.iter().filter_map(|m| Some((m.id, *of(m).get(&slot)?))).collect::<Vec<_>>()
        };
        let trouble = Trouble {
            migrating: open(|m| &m.migrating),
            importing: open(|m| &m.importing),
            holders: held.iter().filter(|(_, slots)| slots.contains(&slot)).map(|(id, _)| *id).collect(),
            mistaken: masters.iter().zip(&views).filter_map(differs).collect(),
            owners: owners.clone(),
        };
        if !trouble.is_none() {
            found.entry(trouble).or_insert_with(|| SlotSet::new(SLOTS)).insert(Slot::new(slot));
        }
    }
    found.into_iter().collect()
}

/// Returns the owner of each slot in the view of a node.
fn view(node: &Node) -> Vec<Option<NodeId>> {
    let mut owners = vec![None; usize::from(SLOTS)];
    for seen in &node.view {
        seen.slots.iter().for_each(|slot| owners[slot.index()] = Some(seen.id));
    }
    owners
}

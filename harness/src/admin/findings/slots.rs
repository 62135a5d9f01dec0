//! Examines who owns each slot, whether the nodes agree on that, and which slots are open.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::recipe::Diagnosis;
use slotproof_model::{NodeId, SlotSet};

use super::finding::listed;
use super::{Findings, Kind};
use crate::admin::manager::{Member, OpenSlot, Survey, masterless, ranges_text, set_of, unnamed_node};

impl Findings {
    /// Returns what the views show about slots and their owners. The text about an open slot has the keys
    /// that were [counted](Survey::count_keys).
    pub(crate) fn of_slots(survey: &Survey) -> Self {
        let mut found = Self::default();
        for (viewer, node) in survey.strangers() {
            let text = format!("{} does not know {}", viewer.address(), node.address());
            found.add(Kind::Stranger, &[viewer.id, node.id], text);
        }
        different_owners(survey, &mut found);
        for shard in masterless::find(survey) {
            found.add(Kind::ShardWithoutMaster, &shard, masterless::links(survey, &shard));
        }
        let uncovered = survey.uncovered();
        if !uncovered.is_empty() {
            found.add(Kind::SlotWithoutOwner, &[], format!("no node owns {}", ranges_text(&uncovered)));
        }
        for slot in survey.shared_slots() {
            let owners = survey.claimants(slot);
            let text = format!(
                "{} own slot {slot}",
                listed(&Vec::from_iter(owners.iter().map(|id| survey.called(id))))
            );
            found.add(Kind::SlotWithSeveralOwners, &owners, text).slot = Some(slot);
        }
        for open in survey.open_slots() {
            let sides = Vec::from_iter(open.migrating.iter().chain(&open.importing).map(|(id, _)| *id));
            let text = format!("slot {}: {}", open.slot, story(&open, survey));
            found.add(Kind::OpenSlot, &sides, text).slot = Some(open.slot);
        }
        found
    }

    /// Whether each slot has one owner, on which all nodes agree, and no slot is open.
    pub(crate) fn is_good(&self) -> bool {
        self.is_covered() && !self.has(Kind::SlotWithSeveralOwners)
    }

    /// Like [`Self::is_good`], except that slots may have several owners.
    pub(crate) fn is_covered(&self) -> bool {
        let faults = [Kind::ShardWithoutMaster, Kind::OpenSlot, Kind::SlotWithoutOwner];
        self.agree() && !faults.into_iter().any(|kind| self.has(kind))
    }

    /// Whether all nodes know each other, and see the same owners.
    pub(crate) fn agree(&self) -> bool {
        !self.has(Kind::DifferentOwners) && !self.has(Kind::Stranger)
    }
}

fn different_owners(survey: &Survey, found: &mut Findings) {
    let mut add = |text| _ = found.add(Kind::DifferentOwners, &[], text);
    let beyond = |a: &SlotSet, b: &SlotSet| {
        let set = set_of(a.iter_beyond(b).map(u16::from));
        (!set.is_empty()).then(|| ranges_text(&set))
    };
    for viewer in survey.viewers() {
        let (at, lines) = (viewer.address(), BTreeMap::from_iter(viewer.view.iter().map(|it| (it.id, it))));
        for (master, seen) in survey.masters().filter_map(|it| Some((it, *lines.get(&it.id)?))) {
            let node = master.address();
            if let Some(slots) = beyond(&master.slots, &seen.slots) {
                add(format!("{at} does not see that {node} owns {slots}"));
            }
            if let Some(slots) = beyond(&seen.slots, &master.slots) {
                add(format!("{at} believes that {node} owns {slots}, but {node} does not claim them"));
            }
        }
    }
    // A node that does not answer can only be judged by the views of the others.
    for absent in &survey.absent {
        let belief = |viewer: &Member| {
            let seen = viewer.seen(&absent.id).filter(|it| !it.slots.is_empty());
            seen.map_or("no slots".into(), |it| ranges_text(&it.slots))
        };
        let beliefs = Vec::from_iter(survey.viewers().map(belief));
        if BTreeSet::from_iter(&beliefs).len() > 1 {
            for (viewer, slots) in survey.viewers().zip(beliefs) {
                add(format!("{} believes that {} owns {slots}", viewer.address(), absent.address));
            }
        }
    }
}

/// Describes what has happened to an open slot, as far as it can be seen.
fn story(open: &OpenSlot, survey: &Survey) -> String {
    let called = |id: &NodeId| survey.called(id);
    if survey.is_saved() {
        let called = |id: &NodeId| if *id == unnamed_node() { "another node".into() } else { called(id) };
        let gives =
            open.migrating.iter().map(|(at, to)| format!("{} is giving it to {}", called(at), called(to)));
        let takes = open
            .importing
            .iter()
            .map(|(at, from)| format!("{} is importing it from {}", called(at), called(from)));
        return Vec::from_iter(gives.chain(takes)).join(", and ")
            + ". The text does not show where its keys are";
    }
    let count = |id: &NodeId| open.keys.iter().find(|(n, _)| n == id).map_or(0, |(_, count)| *count);
    let held = open.keys.iter().map(|(id, n)| format!("{n} keys at {}", called(id))).collect::<Vec<_>>();
    let held = if held.is_empty() { "no keys anywhere".to_string() } else { held.join(", ") };
    match open.diagnosis() {
        Diagnosis::Halfway { from, to } if open.owners.contains(&to) => format!(
            "a move from {} to {} stopped after the new owner was told: it owns the slot, and {} must still close it",
            called(&from),
            called(&to),
            called(&from),
        ),
        Diagnosis::Halfway { from, to } => format!(
            "a move from {} to {} stopped halfway: {} keys are at the source, {} at the target. Clients find all of them: \
            those at the source directly, the others by ASK",
            called(&from),
            called(&to),
            count(&from),
            count(&to),
        ),
        Diagnosis::Begun { from, to } if survey.member(&to).is_none() => format!(
            "{} is giving it to {}, which does not answer. Keys that have moved are only there, and at its replicas",
            called(&from),
            called(&to),
        ),
        Diagnosis::Begun { from, to } if open.importing.is_empty() => format!(
            "{} is giving it to {}, which does not import it. No key has moved",
            called(&from),
            called(&to),
        ),
        Diagnosis::Begun { from, to } => format!(
            "{} is importing it from its owner {}, which does not give it away. A move stopped after its first step, \
            or the owner has forgotten it ({held})",
            called(&to),
            called(&from),
        ),
        _ => {
            let owners = match &open.owners[..] {
                [] => "it has no owner".to_string(),
                some => format!("{} owns it", some.iter().map(called).collect::<Vec<_>>().join(" and ")),
            };
            format!("this is not a single interrupted move: {owners}; {held}")
        }
    }
}

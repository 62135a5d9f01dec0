//! Keys in slots that their node does not own.
//!
//! Backups contain such keys, but clients cannot reach them: every command
//! for them is redirected to the owner of the slot.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{NodeId, SLOTS, Slot};

use super::health::OpenSlot;
use super::hidden::Hidden;
use super::survey::{Member, Survey, ranges_text, set_of};
use super::{Console, counted};
use crate::admin::{Result, failed};

/// The warning before misplaced keys are moved.
pub(crate) const FOUND_AGAIN: &str =
    "Clients will find these keys again, also those that they have deleted at the owner in the meantime.";

/// Keys of one slot at a master that does not own it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Misplaced {
    /// The slot.
    pub(crate) slot: u16,
    /// The master that holds them.
    pub(crate) holder: NodeId,
    /// The master that owns the slot, if there is exactly one.
    pub(crate) owner: Option<NodeId>,
    /// Their number.
    pub(crate) keys: usize,
}

impl Member {
    /// Returns the slots that this node neither owns nor imports although it holds keys of them,
    /// with the number of keys. A job of an atomic migration counts as an import.
    ///
    /// A slot may move during the search. Therefore the node is asked for its jobs, then again which
    /// slots it owns, and then for its keys.
    ///
    /// # Errors
    /// When the node does not answer, or its answer is invalid.
    pub(crate) fn foreign_keys(&mut self) -> Result<BTreeMap<u16, usize>> {
        let foreign: Vec<u16> = (0..SLOTS).filter(|s| !self.slots.contains(Slot::new(*s))).collect();
        let mut held = self.peer.keys_in_slots(&foreign)?;
        if held.is_empty() {
            return Ok(held);
        }
        let jobs = self.peer.jobs(self.id)?.map_err(|why| {
            failed(format!(
                "it is not known whether {} imports the slots of some keys: {why}",
                self.address()
            ))
        })?;
        for job in jobs.iter().filter(|job| job.is_import && job.is_live()) {
            job.slots().iter().for_each(|slot| _ = held.remove(&slot.into()));
        }
        let now = self.peer.view()?.saved;
        let own = now.nodes.iter().find(|n| n.id == now.me).map(|n| &n.slots);
        held.retain(|slot, _| {
            let slot = Slot::new(*slot);
            !own.is_some_and(|own| own.contains(slot)) && !now.importing.contains_key(&slot)
        });
        self.peer.keys_in_slots(&held.into_keys().collect::<Vec<_>>())
    }
}

/// Finds misplaced keys at all masters. Keys of open slots are left out, because they are being
/// moved.
///
/// # Errors
/// When a master does not answer, or its answer is invalid.
pub(crate) fn find(survey: &mut Survey, open: &[OpenSlot], hidden: &Hidden) -> Result<Vec<Misplaced>> {
    let mut found = Vec::new();
    for i in 0..survey.members.len() {
        if survey.members[i].is_master() {
            let mut held = survey.members[i].foreign_keys()?;
            held.extend(hidden.at(&survey.members[i].id));
            found.extend(placed(survey, open, survey.members[i].id, &held));
        }
    }
    Ok(found)
}

/// Returns the keys that a master holds of closed slots, with the owners of these slots.
pub(crate) fn placed(
    survey: &Survey,
    open: &[OpenSlot],
    holder: NodeId,
    held: &BTreeMap<u16, usize>,
) -> Vec<Misplaced> {
    let open: BTreeSet<u16> = open.iter().map(|o| o.slot).collect();
    let closed = held.iter().filter(|(slot, _)| !open.contains(slot));
    closed
        .map(|(&slot, &keys)| {
            let owner = match survey.claimants(slot)[..] {
                [owner] => Some(owner),
                _ => None,
            };
            Misplaced { slot, holder, owner, keys }
        })
        .collect()
}

/// Prints a line for each master that holds misplaced keys.
pub(crate) fn report(console: &mut dyn Console, survey: &Survey, all: &[Misplaced]) {
    for group in all.chunk_by(|a, b| a.holder == b.holder) {
        let keys = counted(group.iter().map(|m| m.keys).fold(0, usize::saturating_add), "key");
        let slots = ranges_text(&set_of(group.iter().map(|m| m.slot)));
        let holder = survey.called(&group[0].holder);
        console.warn(format_args!(
            "{holder} holds {keys} that no client finds: it does not own their slots {slots}."
        ));
    }
}

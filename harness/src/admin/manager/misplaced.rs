//! Keys in slots that their node does not own.
//!
//! Backups contain such keys, but clients cannot reach them: every command
//! for them is redirected to the owner of the slot.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;

use slotproof_model::{NodeId, SLOTS, Slot};

use super::health::OpenSlot;
use super::hidden::Hidden;
use super::moves::{operator, step};
use super::survey::{Member, Survey, ranges_text, set_of};
use super::{Console, MoveOptions, accepted, counted, failed};
use crate::admin::reshard::{Gathered, Keep, Move, MoveStep, Operator};

/// The warning before misplaced keys are moved.
pub(crate) const FOUND_AGAIN: &str =
    "Clients will find these keys again, also those that they have deleted at the owner in the meantime.";

/// The greatest number of keys with two values that are printed.
const MAX_SHOWN: usize = 10;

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
    /// with the number of keys.
    ///
    /// A slot may move during the search. Therefore the node is asked again which slots it owns,
    /// and then for its keys.
    ///
    /// # Errors
    /// When the node does not answer, or its answer is invalid.
    pub(crate) fn foreign_keys(&mut self) -> io::Result<BTreeMap<u16, usize>> {
        let foreign: Vec<u16> = (0..SLOTS).filter(|s| !self.slots.contains(Slot::new(*s))).collect();
        let mut held = self.peer.keys_in_slots(&foreign)?;
        if held.is_empty() {
            return Ok(held);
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
pub(super) fn find(survey: &mut Survey, open: &[OpenSlot], hidden: &Hidden) -> io::Result<Vec<Misplaced>> {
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
pub(super) fn report(console: &mut dyn Console, survey: &Survey, all: &[Misplaced]) {
    for group in all.chunk_by(|a, b| a.holder == b.holder) {
        let keys = counted(group.iter().map(|m| m.keys).fold(0, usize::saturating_add), "key");
        let slots = ranges_text(&set_of(group.iter().map(|m| m.slot)));
        let holder = survey.called(&group[0].holder);
        console.say(format_args!(
            "[WARNING] {holder} holds {keys} that no client finds: it does not own their slots {slots}."
        ));
    }
}

/// Moves misplaced keys to the owners of their slots. A value at the owner is replaced only if
/// `how` allows it.
///
/// # Errors
/// When some keys were not moved.
pub(super) fn bring_home(
    console: &mut dyn Console,
    survey: &mut Survey,
    all: &[Misplaced],
    how: &MoveOptions,
) -> io::Result<()> {
    report(console, survey, all);
    let keys = counted(all.iter().map(|m| m.keys).fold(0, usize::saturating_add), "key");
    // A cancelled import leaves keys that only this node has. A lost reply to MIGRATE leaves copies
    // of keys that clients may have deleted since.
    console.say(format_args!("{FOUND_AGAIN}"));
    if !accepted(console, how.yes, "Bring them to the owners of their slots? (type 'yes' to accept): ")? {
        return Err(failed(format!("not brought to the owners of their slots: {keys}")));
    }
    let mut operator = operator(survey, how)?;
    let (mut left, count) = (BTreeMap::new(), all.len());
    for (done, found) in all.iter().enumerate() {
        let (ended, mut gathered) = home(console, survey, &mut operator, found, how.keep(), (done, count))?;
        left.append(&mut gathered.left);
        let done = done + usize::from(ended.is_none_or(|last| last == MoveStep::Closed));
        if console.stopped() && done < count {
            let text = format!(
                "stopped: the keys of {done} of {count} slots are at the owners. To go on: run this command again"
            );
            return Err(io::Error::new(io::ErrorKind::Interrupted, text));
        }
    }
    self::left(&left).map_or(Ok(()), |text| Err(failed(text)))
}

/// Moves the keys of one slot to its owner. The slot is closed again at its former holder, also if
/// the move fails. Returns what was moved, and the last step if the operator was stopped.
fn home(
    console: &mut dyn Console,
    survey: &Survey,
    operator: &mut Operator,
    found: &Misplaced,
    keep: Keep,
    slots: (usize, usize),
) -> io::Result<(Option<MoveStep>, Gathered)> {
    let Some(to) = found.owner else {
        return Err(failed(format!("slot {} has lost its owner in the meantime", found.slot)));
    };
    let it = Move { slot: found.slot, from: found.holder, to };
    let mut gathered = Gathered::default();
    let ended = step(console, survey, &it, slots, &mut |observer| {
        let ended = operator.gather(&it, keep, &mut gathered, &mut *observer);
        if matches!(ended, Ok(ControlFlow::Continue(()))) {
            return operator.close(&it, observer);
        }
        let closed = operator.close(&it, &mut |_, _| ControlFlow::Continue(()));
        let ended = ended?;
        closed.map(|_| ended)
    })?;
    Ok((ended, gathered))
}

/// Returns the error message for keys that were not moved because their two values differ. Each key
/// comes with a description of both values.
pub(super) fn left(keys: &BTreeMap<Vec<u8>, String>) -> Option<String> {
    let shown = keys.values().take(MAX_SHOWN).cloned().collect::<Vec<_>>().join("\n  ");
    (!keys.is_empty()).then(|| {
        format!(
            "{} keys are at the owner of their slot and at another node with different values:\n  {shown}\nNothing was replaced. Clients get \
             the value of the owner. With --replace that value stays, and with --take-misplaced the other one",
            keys.len()
        )
    })
}

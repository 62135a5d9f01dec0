//! Brings keys in slots that their node does not own to the owners.

use std::collections::BTreeMap;

use slotproof_model::recipe::{Command, Step};

use super::slots::SlotRepairs;
use crate::admin::findings::Finding;
use crate::admin::findings::keys::FOUND_AGAIN;
use crate::admin::manager::troubles::Holders;
use crate::admin::manager::{Console, Move, Permit, Survey, counted, set_of};
use crate::admin::reshard::{Gathered, MoveStep, Transport};
use crate::admin::{Error, Result, failed};

/// The greatest number of keys with two values that are printed.
const MAX_SHOWN: usize = 10;
/// The end of a refusal to move misplaced keys.
pub(super) const CONSENT: &str = "To accept that deleted keys may come back, add --accept-misplaced";

/// Moves misplaced keys to the owners of their slots. A value at the owner is replaced only if
/// an option allows it.
///
/// # Errors
/// When some keys were not moved.
pub(super) fn bring_home(
    console: &mut dyn Console,
    survey: &mut Survey,
    slots: &mut SlotRepairs<'_>,
    all: &[Finding],
) -> Result<()> {
    let keys = counted(all.iter().filter_map(|it| it.keys).fold(0, usize::saturating_add), "key");
    // A cancelled import leaves keys that only this node has. A lost reply to MIGRATE leaves copies
    // of keys that clients may have deleted since.
    console.say(format_args!("{FOUND_AGAIN}"));
    let has_option = slots.options.accept_misplaced || slots.how.take_misplaced;
    let question = "Bring them to the owners of their slots? (type 'yes' to accept): ";
    if !(Permit { yes: slots.how.yes, has_option }).is_granted(console, question)? {
        return Err(failed(format!("not brought to the owners of their slots: {keys}. {CONSENT}")));
    }
    let (mut keys, mut moves) = (Holders::new(), BTreeMap::new());
    for (holder, slot, count) in all.iter().filter_map(|it| Some((it.ids[0], it.slot?, it.keys?))) {
        let [to] = survey.claimants(slot)[..] else {
            return Err(failed(format!("slot {slot} has lost its owner in the meantime")));
        };
        keys.entry(slot).or_default().push((holder, count));
        moves.insert(slot, Move { slot, from: holder, to });
    }
    let mut operator = slots.look(survey, keys)?;
    let (mut left, count) = (BTreeMap::new(), moves.len());
    for (done, it) in moves.values().enumerate() {
        let (repair, mut gathered) = (slots.checked(console, it.slot, it.to)?, Gathered::default());
        slots.has_room(console, survey, it.slot)?;
        let work = (it, &*repair, Transport::Migrate);
        let ended = slots.execute(console, survey, &mut operator, work, &mut gathered, (done, count));
        // The slot was not open before, so it is closed again also if keys stay behind.
        let mut closing = repair.steps.clone();
        let is_closed = matches!(ended, Ok(None | Some(MoveStep::Closed))) && gathered.left.is_empty();
        closing.retain(|step| !is_closed && matches!(step, Step::Send { command: Command::Stable, .. }));
        let closed = operator.send_commands(&set_of([it.slot]), &closing);
        let ended = ended?;
        closed?;
        left.append(&mut gathered.left);
        let done = done + usize::from(ended.is_none_or(|last| last == MoveStep::Closed));
        if console.stopped() && done < count {
            let text = format!(
                "stopped: the keys of {done} of {count} slots are at the owners. To go on: run this command again"
            );
            return Err(Error::Interrupted(text));
        }
    }
    self::left(&left).map_or(Ok(()), |text| Err(failed(text)))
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

//! Examines the keys that masters hold of slots which they do not own. Backups contain such keys, but clients
//! cannot reach them: every command for them is redirected to the owner of the slot.

use super::{Finding, Findings, Kind, Weight};
use crate::admin::manager::{Member, Survey, counted};

/// The warning before misplaced keys are moved.
pub(crate) const FOUND_AGAIN: &str =
    "Clients will find these keys again, also those that they have deleted at the owner in the meantime.";

impl Findings {
    /// Judges the foreign keys and the hidden keys that were counted. Keys of open slots are left out, because
    /// they are being moved.
    pub(crate) fn of_keys(survey: &Survey) -> Self {
        let mut found = Self::default();
        let open = survey.marked_slots();
        for master in survey.masters() {
            let mut held = master.facts.foreign.clone();
            held.extend(&master.facts.located);
            let closed = held.into_iter().filter(|(slot, _)| open.binary_search(slot).is_err());
            found.all.extend(closed.map(|(slot, keys)| misplaced(survey, master, slot, keys)));
            match &master.facts.hidden {
                None | Some(Ok(0)) => {}
                Some(Ok(keys)) => {
                    let text = format!(
                        "{} holds {} that no client finds. It does not own their slots, and does not show which slots these are",
                        master.address(),
                        counted(*keys, "key")
                    );
                    found.add(Kind::HiddenKeys, &[master.id], text).keys = Some(*keys);
                }
                Some(Err(why)) => {
                    found.add(Kind::HiddenByJob, &[master.id], why.clone()).weight = Weight::LeftOut
                }
            }
        }
        found
    }
}

fn misplaced(survey: &Survey, holder: &Member, slot: u16, keys: usize) -> Finding {
    let owner = match survey.claimants(slot)[..] {
        [owner] => format!("which {} owns", survey.called(&owner)),
        _ => "which has no single owner".into(),
    };
    let examples = holder.facts.examples.get(&slot).cloned().unwrap_or_default();
    let names = examples.iter().map(|key| format!("\"{key}\"")).collect::<Vec<_>>().join(", ");
    let more = if keys > examples.len() && !examples.is_empty() { ", ..." } else { "" };
    let names = if names.is_empty() { String::new() } else { format!(": {names}{more}") };
    let text = format!("{} holds {} of slot {slot}, {owner}{names}", holder.address(), counted(keys, "key"));
    Finding {
        slot: Some(slot),
        keys: Some(keys),
        examples,
        ..Finding::new(Kind::MisplacedKeys, &[holder.id], text)
    }
}

//! Reads back the journals that a guarded move could not deliver, for example to a restarted target.
//!
//! No value is replaced. A missing key is restored only with `--restore-kept`, because a client may
//! have deleted it. `--yes` does not decide that.

use crate::admin::client::short;
use crate::admin::manager::{Console, Survey, counted, quote};
use crate::admin::reshard::{Kept, Operator};
use crate::admin::{Error, Result, failed};

/// The greatest number of missing keys of one file that are named. A usual batch has ten.
const MAX_NAMED: usize = 10;

/// Compares the kept journals of a cluster without open slots with its keys. Returns a text for each
/// journal whose keys are still missing.
pub(super) fn read_back(console: &mut dyn Console, survey: &Survey, may_revive: bool) -> Result<Vec<String>> {
    let mut doubts = Vec::new();
    for kept in Kept::all(&|id| survey.masters().any(|master| master.id == *id)) {
        match kept {
            Ok(kept) if survey.knows_any(kept.shard()) => {
                doubts.extend(settle(console, survey, &kept, may_revive)?)
            }
            Ok(_) => {}
            Err(e) => {
                doubts.push(format!("{e}. It may have keys that this cluster lacks. Move it away to go on"))
            }
        }
    }
    Ok(doubts)
}

/// Adds to a result why keys may be lost, be stale or have come back. A success becomes a [`Error::Doubt`].
pub(super) fn with_doubts(ended: Result<()>, doubts: &[String]) -> Result<()> {
    match ended {
        _ if doubts.is_empty() => ended,
        Ok(()) => Err(Error::Doubt(doubts.join("\n"))),
        Err(e) => Err(e.and_line(doubts.join("\n"))),
    }
}

fn settle(
    console: &mut dyn Console,
    survey: &Survey,
    kept: &Kept,
    may_revive: bool,
) -> Result<Option<String>> {
    let slot = kept.slot();
    let path = &kept.path;
    let [owner] = survey.claimants(slot)[..] else {
        return Ok(Some(format!("Slot {slot} may lack the keys in {path:?}, and its owner does not answer")));
    };
    let missing = kept.read_back(&mut Operator::of_survey(survey)?, owner, may_revive);
    let missing = missing.map_err(|e| failed(format!("slot {slot} may lack the keys in {path:?}: {e}")))?;
    let owner = survey.called(&owner);
    let share = format!("{} of the {}", missing.len(), counted(kept.key_count(), "key"));
    if missing.is_empty() {
        console.step(format_args!("Slot {slot} at {owner} lacks no key of its journal."));
    } else if may_revive {
        console.step(format_args!(
            "Restored {share} in the journal of slot {slot} at {owner}. No value was replaced."
        ));
    } else {
        let name = |key: &&[u8]| format!("\"{}\"", short(&key.escape_ascii().to_string()));
        let names = Vec::from_iter(missing.iter().take(MAX_NAMED).map(name)).join(" ");
        let more = if missing.len() > MAX_NAMED { " ..." } else { "" };
        return Ok(Some(format!(
            "Slot {slot} at {owner} lacks {share} in {path:?}: {names}{more}\n\
             They were lost in a move, or clients have deleted them since. To give them up, delete that file.\n\
             To restore them: slotproof cluster fix {} --restore-kept",
            quote(&survey.entry)
        )));
    }
    console.say(format_args!(
        "The journal is now {:?}. No command reads it again, and you can delete it.",
        kept.retire()?
    ));
    Ok(None)
}

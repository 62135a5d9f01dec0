//! A part of S29: a node keeps the journal of an import for as long as a start may need it.
//!
//! Worlds with snapshots load the journals, and the properties of keys judge the result. This promise has the
//! decisions whose consequences lie outside a world: files of an unknown job, and the time of the next snapshot.

use super::observed::owner;
use super::{Kept, Observed, need};
use crate::migration::{JobName, Notice, Outcome, Role};
use crate::shard::Origin;
use crate::shard::journal;

pub(super) fn keeping(s: &Observed<'_>) -> Kept {
    if !s.has_jobs() {
        return Ok(());
    }
    let (state, records) = (s.new, s.new.handovers());
    let known = state.known_journals();
    for job in records.iter().map(|it| it.terms().job) {
        need(state.needs_journal(&job), "deletes the journal of a hand-over that it still records")?;
        need(
            known.has_cluster() && !known.is_orphan(&job),
            "would not load the journal of a recorded hand-over",
        )?;
        // Only a write behind its end makes a journal outdated.
        need(
            journal::is_lacking(job, Origin::Empty.progress(), &Origin::Empty, &[]),
            "would leave out a journal although its snapshot has no later write",
        )?;
    }
    let unknown = JobName::parse(&[b'z'; 40]);
    // A snapshot of this moment would have these imports.
    let imports = state.job_notices();
    for import in &imports {
        let (Notice::Importing { job, slots }, Some(later)) = (import, unknown) else { continue };
        need(
            !journal::is_replaced(*job, &imports),
            "lets a snapshot with an open import replace its journal",
        )?;
        let mut reopened = vec![import.clone()];
        journal::reopen(later, slots, &mut reopened);
        need(!reopened.contains(import), "lets the end of an import delete the keys of a later one")?;
    }
    need(
        unknown.is_none_or(|job| known.is_orphan(&job)),
        "would drop a journal that its nodes.conf does not explain",
    )?;
    let exports = records.iter().filter(|it| {
        it.side() == Some(Role::Source) && !it.is_open() && matches!(it.outcome(), Some(Outcome::Moved(_)))
    });
    let left = Vec::from_iter(exports.flat_map(|it| it.terms().slots.iter()));
    let is_imported = left.iter().any(|slot| state.importing.contains_key(slot));
    let is_back =
        left.iter().any(|slot| owner(state, *slot) == Some(state.myself().master.unwrap_or(s.me())));
    let is_taken_back =
        is_back && records.len() == 1 && records[0].moved_at() < Some(state.shown_epoch(state.myself()));
    match state.has_returning_slot() {
        true => need(is_imported || is_back, "saves a snapshot although no slot returns"),
        false => {
            need(!(is_imported || is_taken_back), "imports a slot whose old keys its files may still have")
        }
    }
}

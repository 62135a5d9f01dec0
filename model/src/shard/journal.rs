//! When the journal of an import completes a snapshot.
//!
//! A node with snapshots does not save all its keys for a hand-over. It writes a *journal*, which has the
//! moving slots as they are at the freeze. A start loads the snapshot, and then each journal that the snapshot
//! [lacks](is_lacking). Such data was never the data at one offset, so no stream continues behind it
//! ([`super::Event::LoadsJournal`]).

use super::lineage::{Lineage, Stream};
use super::origin::{Origin, progress};
use crate::migration::{JobName, Notice, Outcome, Role};
use crate::state::NodeState;
use crate::types::files::Progress;
use crate::types::slot::SlotSet;

impl NodeState {
    /// Returns the imports whose journals a start may load, in the order of their moves.
    pub fn journalled_imports(&self) -> Vec<(JobName, SlotSet)> {
        let imports = self.handovers().iter().filter(|it| it.side() == Some(Role::Target));
        let mut records = Vec::from_iter(imports.filter(|it| it.outcome() != Some(Outcome::Stayed)));
        records.sort_by_key(|it| match it.outcome() {
            Some(Outcome::Moved(epoch)) => (it.is_open(), epoch.0),
            _ => (it.is_open(), u64::MAX),
        });
        records.iter().map(|it| (it.terms().job, it.terms().slots.clone())).collect()
    }
}

impl Lineage {
    /// Returns the place that a journal names if it ends now. `snapshot` is how far the saved data goes.
    ///
    /// `None` means that the import needs a whole snapshot, because a start could not tell that the saved
    /// one is older.
    pub fn journal_end(&self, stream: &Stream, snapshot: Progress) -> Option<Progress> {
        let now = self.mark(stream).and_then(|(id, offset)| progress(id, offset));
        now.filter(|now| snapshot.history <= now.history)
    }
}

/// Whether loaded data needs the journal of a job. The data comes from `origin` and has these open imports.
/// Later data must not get the journal, which would undo the writes since the move.
///
/// `end` is absent for a journal of version 1, which only completes a snapshot with the open import.
pub fn is_lacking(job: JobName, end: Option<Progress>, origin: &Origin, imports: &[Notice]) -> bool {
    is_open(job, imports) || end.is_some_and(|end| origin.progress().unwrap_or_default() <= end)
}

/// Whether a new snapshot with these open imports replaces the journal of a job. The snapshot has the data of
/// this running node, or that of its master.
pub fn is_replaced(job: JobName, imports: &[Notice]) -> bool {
    !is_open(job, imports)
}

/// Notes in the open imports of loaded data that the keys of these slots are those of a journal. An earlier
/// import loses the slots, so that its end does not delete their keys.
pub fn reopen(job: JobName, slots: &SlotSet, imports: &mut Vec<Notice>) {
    imports.retain_mut(|notice| {
        let Notice::Importing { slots: earlier, .. } = notice else { return true };
        for slot in Vec::from_iter(earlier.iter().filter(|slot| slots.contains(*slot))) {
            earlier.remove(slot);
        }
        !earlier.is_empty()
    });
    Notice::Importing { job, slots: slots.clone() }.load_into(imports);
}

fn is_open(name: JobName, imports: &[Notice]) -> bool {
    imports.iter().any(|it| matches!(it, Notice::Importing { job, .. } if *job == name))
}

//! Begins and ends the [journal](crate::persistence::journal) of an import, and loads journals at a start.

mod load;

use slotproof_model::migration::JobName;
use slotproof_model::{Progress, SlotSet};

use super::DataFiles;
use crate::config::key;
use crate::engine::{Control, Server};
use crate::persistence::journal::place;

pub(crate) use load::{load_found_journals, load_journals};

impl Control {
    /// Returns the name of a journal that this start needs and has not found, and the slots of its keys.
    pub(crate) fn missing_journal(&self) -> Option<String> {
        const SHOWN: usize = 16;
        let has_snapshots = !self.aof.is_on() && self.has_snapshots();
        let job = self.saves.journals.missing(&self.moves.imports).filter(|_| has_snapshots)?;
        let slots = self.saves.journals.recorded.iter().filter(|(it, _)| *it == job);
        let ranges =
            slots.flat_map(|(_, slots)| slots.ranges()).map(|(first, last)| format!("{first}-{last}"));
        let mut ranges = Vec::from_iter(ranges.take(SHOWN + 1));
        ranges.iter_mut().skip(SHOWN).for_each(|range| *range = "...".into());
        Some(format!("{}{job} (slots {})", place(&self.config).1, ranges.join(",")))
    }
}

impl Server<'_> {
    /// Begins the journal of an import that has no key yet. An import without one waits for a snapshot.
    pub(crate) fn begin_journal(&mut self, job: JobName, slots: SlotSet) {
        if self.control.data_files() != DataFiles::Snapshot || self.journal_end().is_none() {
            return;
        }
        self.control.saves.journals.begin(job, slots, &self.control.config, &self.control.garbage);
    }

    /// Ends the journal of an import after its last write.
    pub(crate) fn finish_journal(&mut self, job: JobName) {
        self.hand_over();
        let (end, open) = (self.journal_end(), &mut self.control.saves.journals.open);
        match (open.get_mut(&job), end) {
            (Some(journal), Some(end)) => journal.finish(end),
            _ => drop(open.remove(&job)),
        }
    }

    fn journal_end(&self) -> Option<Progress> {
        self.control.replication.lineage().journal_end(&self.stream(), self.control.saves.progress)
    }

    /// Notes that this node joins its cluster although this journal is missing.
    pub(crate) fn join_without(&mut self, journal: &str) {
        if self.control.config.yes(key::CLUSTER_START_ASKS_PEERS) {
            return self.note_missing_journal(journal);
        }
        self.control.log.warning(&format!("I join the cluster without the keys of the journal {journal}"));
        // That snapshot covers the import, so the next start does not miss the journal again.
        self.control.schedule_save();
    }
}

//! The journals of imports at a node with snapshots. [`crate::shard::journal`] has their rules.

use serde::{Deserialize, Serialize};

use super::Files;
use super::files::Saving;
use crate::check::environment::host::{Host, Keys};
use crate::check::scenario::DataFiles;
use crate::migration::{JobName, Notice, Stage};
use crate::types::files::Progress;

/// The journal of an import that the node has read from its beginning.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Journal<K: Keys> {
    pub(super) job: JobName,
    /// From the freeze on: the keys of the slots, and the place that it names.
    pub(crate) whole: Option<(K::Image, Progress)>,
    pub(crate) is_durable: bool,
}

impl<K: Keys> Files<K> {
    /// Returns the journal that stands in for a snapshot in this stage of a job.
    pub(super) fn journal_for(&self, job: JobName, stage: Option<Stage>) -> Option<&Journal<K>> {
        let is_first_copy = matches!(stage?, Stage::CatchingUp | Stage::Securing | Stage::Saving);
        self.journals.iter().find(|it| it.job == job && is_first_copy)
    }

    /// Returns whether a whole journal waits for its fsync.
    pub(crate) fn has_unsynced_journal(&self) -> bool {
        self.journals.iter().any(|it| it.whole.is_some() && !it.is_durable)
    }
}

impl<K: Keys, H: Host<K>> Journalling<K> for H {}

pub(crate) trait Journalling<K: Keys>: Saving<K> {
    /// Begins or ends a journal at a notice in the stream of a node.
    fn note_in_journal(&self, s: &mut Self::State, node: usize, notice: &Notice) {
        if self.kind_of_files(s) != DataFiles::Snapshot || !self.config(s, node).rules.hands_over {
            return;
        }
        let data = self.data(s, node);
        let Some(files) = &data.files else { return };
        let end = data.lineage.journal_end(&data.stream, files.written.progress);
        let mut journals = files.journals.clone();
        match *notice {
            Notice::Importing { job, .. } => {
                journals.retain(|it| it.job != job);
                journals.extend(end.map(|_| Journal { job, whole: None, is_durable: false }));
            }
            Notice::Handover(ref terms) => {
                let keys = self.with_slots_of(s, &K::Image::default(), &data.keys, &terms.slots);
                let open = journals.iter_mut().filter(|it| it.job == terms.job && it.whole.is_none());
                open.for_each(|it| it.whole = end.map(|end| (keys.clone(), end)));
                journals.retain(|it| it.job != terms.job || it.whole.is_some());
            }
            Notice::Finished { job, .. } => journals.retain(|it| it.job != job || it.whole.is_some()),
            _ => return,
        }
        self.change_files(s, node, |files| files.journals = journals);
    }
}

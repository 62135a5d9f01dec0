//! Limits what a late replica of the source costs (H48). It still has keys that clients change at the target.
//!
//! The open slot is finished in larger batches. Then a journal without keys notes where the slot has left the
//! stream of the source, so that `fix` does not take the copies of a successor for the only ones.

use std::time::Duration;

use slotproof_model::recipe::Fate;
use slotproof_model::{NodeId, SavedNode};

use super::journal::{Journal, saved};
use super::replicas::{Position, live};
use crate::admin::manager::Move;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::{Error, Result};

const HURRIED_BATCH: usize = 200;
/// An older note is ignored, because other programs may have moved the slot since.
const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

/// What is known about the shard of the source while one slot moves.
#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) replicas: Vec<SavedNode>,
    /// The position of the source after the last batch.
    end: Option<Position>,
    is_late: bool,
}

impl Source {
    pub(super) fn new(replicas: Vec<SavedNode>) -> Self {
        Self { replicas, ..Self::default() }
    }
}

impl Operator {
    /// Returns the least number of keys for the next MIGRATE. Beside a late replica of the source, each
    /// moment in which the slot stays open adds writes that its old copies can hide.
    pub(in crate::admin::reshard) fn hurried_batch(&self) -> usize {
        if self.guard.source.is_late { HURRIED_BATCH } else { 0 }
    }

    /// Notes the position of the source after a batch, and whether its replicas have the batch before it.
    pub(in crate::admin::reshard) fn watch_source(&mut self, it: &Move, batch: &[Vec<u8>]) -> Result<()> {
        let replicas = self.guard.source.replicas.clone();
        if replicas.is_empty() {
            return Ok(());
        }
        self.guard.departed.batches.push((self.guard.database, batch.to_vec()));
        let now = Position::of_master(self.master(&it.from)?)?;
        if let (Some(before), false) = (self.guard.source.end.replace(now), self.guard.source.is_late) {
            self.guard.source.is_late = !self.have_reached(&replicas, &before);
        }
        if self.guard.source.is_late {
            self.track_old_copies();
        } else {
            self.guard.departed.batches = vec![(self.guard.database, batch.to_vec())];
        }
        Ok(())
    }

    /// Notes that all keys have left the source, and that the target owns their slot.
    pub(in crate::admin::reshard) fn note_departure(&mut self, it: &Move) {
        let Source { replicas, end: Some(end), .. } = &self.guard.source else { return };
        let shard = [it.from].into_iter().chain(replicas.iter().map(|node| node.id)).collect();
        self.guard.departure =
            Some(Journal { end: Some(end.offset), ..Journal::new(it.slot, shard, end.history.clone()) });
    }

    /// Waits until the replicas of the source have dropped the keys of a moved slot. The note is saved if
    /// they do not, or if the move `has_failed`.
    pub(in crate::admin::reshard) fn confirm_departure(
        &mut self,
        it: &Move,
        has_failed: bool,
        observer: Observer<'_>,
    ) -> Result<()> {
        let Some(&source) = self.guard.departure.as_ref().and_then(|note| note.shard.first()) else {
            return Ok(());
        };
        let waited = (!has_failed).then(|| {
            if !self.keep_only_next_slot() {
                self.ask_ahead_of_wait(source, 0);
            }
            self.wait_for_all_replicas(source, it, observer)
        });
        self.keep_only_next_slot();
        if let (Some(Ok(())), Some(note), false) =
            (&waited, &mut self.guard.departure, self.replaced.contains_key(&source))
        {
            note.clear()?;
        } else {
            self.save_journal();
        }
        self.guard.departure = None;
        waited
            .filter(|it| {
                it.as_ref().is_err_and(|e| matches!(e, Error::Interrupted(_) | Error::Unconfirmed(_)))
            })
            .unwrap_or(Ok(()))
    }

    /// Whether the sender has these keys only because it has missed that they have moved.
    pub(in crate::admin::reshard) fn has_old_copies(&mut self, it: &Move) -> Result<bool> {
        let is_about =
            |note: &Journal| note.is_departure() && note.slot == it.slot && note.shard.contains(&it.from);
        for note in saved().iter().flat_map(|path| Journal::load(path)).filter(is_about).filter(is_recent) {
            if note.fate(&Position::of_master(self.master(&it.from)?)?) == Fate::Missed {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes a note if no node of its shard can have old copies any more.
    pub(super) fn drop_if_obsolete(&mut self, mut note: Journal, master: NodeId) -> Result<()> {
        let peer = self.master(&master)?;
        let mut now = Position::of_master(peer)?;
        let is_obsolete = match note.fate(&now) {
            Fate::Missed => peer.keys_in_slot(note.slot)? == 0 && peer.hidden_keys()? == 0,
            Fate::Received => {
                let replicas = live(&peer.view()?.saved.nodes, master);
                now.offset = note.end.unwrap_or(now.offset);
                self.have_reached(&replicas, &now)
            }
            _ => true,
        };
        if is_obsolete || !is_recent(&note) { Ok(note.clear()?) } else { Ok(()) }
    }

    fn have_reached(&mut self, replicas: &[SavedNode], end: &Position) -> bool {
        replicas.iter().all(|node| {
            self.guard.watch(node, &self.access).and_then(|peer| end.is_reached_by(peer)).unwrap_or(false)
        })
    }
}

fn is_recent(note: &Journal) -> bool {
    let age = || note.file.as_ref()?.metadata().ok()?.modified().ok()?.elapsed().ok();
    age().is_some_and(|age| age < MAX_AGE)
}

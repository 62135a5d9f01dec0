//! Empties the journal: it waits for the replicas of the target, and gives a missed batch to its successor.

use std::ops::ControlFlow;

use slotproof_model::recipe::{Fate, Stage};
use slotproof_model::{NodeId, Slot};

use super::journal::{Entry, Journal, directory, now_ms, saved};
use super::replicas::{LATE, Position};
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::reshard::confirm::{RETRY_PAUSE, Retries, lacks_replica};
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::resp::Value;
use crate::admin::{Error, Result};

impl Journal {
    pub(super) fn fate(&self, master: &Position) -> Fate {
        let former = master.former.as_ref().map(|(history, lacked)| (history.as_str(), *lacked));
        Fate::of((&self.history, self.end), &master.history, former)
    }
}

impl Operator {
    /// Returns when the keys of the journal are replicated at the target, which imports their slot.
    pub(in crate::admin::reshard) fn empty_journal(
        &mut self,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        if self.guard.journal.as_ref().is_none_or(|journal| journal.entries.is_empty()) {
            return Ok(());
        }
        let now = self.master(&it.to)?.within(LATE, Position::of_master).or_else(|_| {
            self.forget_ahead();
            self.save_journal();
            Position::of_master(self.master(&it.to)?)
        })?;
        self.refuse_restarted(&[it.to])?;
        // If an error has ended the move of another slot, its file stays for `fix`.
        let Some(mut journal) = self.guard.journal.take().filter(|journal| journal.slot == it.slot) else {
            return Ok(());
        };
        let end = self.deliver(&mut journal, now, it, observer);
        self.guard.journal = Some(journal);
        let (end, replicas) = (end?, self.guard.replicas.clone());
        self.replicas_reach(&end, (it.to, &replicas), it, observer)?;
        // The replicas of a restarted target drop the batch again when they synchronise.
        self.refuse_restarted(&[it.to])?;
        self.guard.journal.as_mut().map_or(Ok(()), |journal| {
            journal.history = end.history;
            Ok(journal.clear()?)
        })
    }

    /// Like [`Self::empty_journal`], for what an earlier attempt has left. No journal is kept afterwards.
    pub(in crate::admin::reshard) fn close_journal(
        &mut self,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        self.empty_journal(it, observer).map(|()| self.guard.journal = None)?;
        let early = self.guard.early.take().filter(|early| early.slot == it.slot);
        early.map_or(Ok(()), |early| self.settle_early(early, it, observer))
    }

    /// Deletes an early file when the replicas of the target have all that may have left. If the target has
    /// restarted or was replaced, the file is kept. Only the user may restore its keys, because they may never
    /// have left, and clients may have changed them since they were read.
    fn settle_early(&mut self, mut early: Journal, it: &Move, observer: Observer<'_>) -> Result<()> {
        if early.fate(&Position::of_master(self.master(&it.to)?)?) != Fate::Received {
            return Ok(early.keep(&directory()?)?);
        }
        self.wait_for_all_replicas(it.to, it, observer)?;
        Ok(early.clear()?)
    }

    /// Restores the keys if the target has missed them. Returns a position of the target behind them.
    fn deliver(
        &mut self,
        journal: &mut Journal,
        mut now: Position,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<Position> {
        let shard = self.target_shard(it);
        let is_same_node = journal.shard.first() == Some(&it.to);
        let is_intact = is_same_node && self.guard.has_survived_restart(&it.to);
        let target = self.master(&it.to)?;
        let (address, end_before) = (target.address(), journal.end);
        let keys = format!("the last {} keys of slot {}", journal.entries.len(), it.slot);
        match journal.fate(&now) {
            Fate::Received if now.history == journal.history => {
                journal.end = journal.end.or(Some(now.offset))
            }
            Fate::Received => {}
            _ if is_intact => {}
            // A master that restarts from a snapshot shows the offsets of a successor, but it can
            // lack earlier batches too.
            Fate::Missed if !is_same_node => {
                target.in_database(journal.database, |target| {
                    restore_all(target, &journal.entries, it, observer)
                })?;
                now = Position::of_master(target)?;
                (journal.history, journal.end, journal.shard) =
                    (now.history.clone(), Some(now.offset), shard);
                self.guard
                    .warn(format!("{address} has replaced the target, and has got {keys} from the journal"));
            }
            _ => {
                let directory = directory()?;
                journal.keep(&directory)?;
                self.guard.doubts.push(format!(
                    "{address} has restarted during a move, so slot {} and the slots before it in that move may lack \
                     keys. Only the last batch was saved, in {directory:?}",
                    it.slot
                ));
            }
        }
        if journal.file.is_some() && journal.end != end_before {
            journal.save(&directory()?)?;
        }
        Ok(now)
    }

    pub(super) fn target_shard(&self, it: &Move) -> Vec<NodeId> {
        [it.to].into_iter().chain(self.guard.replicas.iter().map(|node| node.id)).collect()
    }

    /// Empties the journals that earlier runs have saved for this cluster, and opens their slots between the
    /// present masters. Returns whether there were any. With `may_lag`, a late replica is no error.
    ///
    /// # Errors
    /// When a master refuses a step, or a replica lags. The file stays then.
    pub(crate) fn resume_journals(&mut self, may_lag: bool) -> Result<bool> {
        let mut has_resumed = false;
        for path in saved() {
            // `Kept::all` reports a file that cannot be read.
            let Ok(mut journal) = Journal::load(&path) else { continue };
            let Some(&to) = journal.shard.iter().find(|id| self.masters.contains_key(id)) else { continue };
            if journal.is_departure() {
                self.drop_if_obsolete(journal, to)?;
            } else if journal.is_early() {
                let it = Move { slot: journal.slot, from: to, to };
                match self.settle_early(journal, &it, &mut |_, _| ControlFlow::Continue(())) {
                    Err(Error::Unconfirmed(_)) if may_lag => {}
                    other => other?,
                }
            } else if let Some(from) = self.source_of(&journal)? {
                let it = Move { slot: journal.slot, from, to };
                (self.guard.journal, has_resumed) = (Some(journal), true);
                match self.reopen(&it) {
                    Err(Error::Unconfirmed(_)) if may_lag => self.guard.journal = None,
                    other => other?,
                }
            } else if journal.fate(&Position::of_master(self.master(&to)?)?) == Fate::Received {
                journal.clear()?;
            } else {
                // The slot is closed, and clients may have deleted the keys since.
                journal.keep(&directory()?)?;
            }
        }
        Ok(has_resumed)
    }

    /// Returns the master that still migrates the slot of a journal to its shard.
    fn source_of(&mut self, journal: &Journal) -> Result<Option<NodeId>> {
        for (id, master) in &mut self.masters {
            let migrating = master.view()?.saved.migrating;
            if migrating.get(&Slot::new(journal.slot)).is_some_and(|to| journal.shard.contains(to)) {
                return Ok(Some(*id));
            }
        }
        Ok(None)
    }

    fn reopen(&mut self, it: &Move) -> Result<()> {
        let (recipe, group) = (self.recipe(it)?, std::slice::from_ref(it));
        let observer = &mut |_: &Move, _| ControlFlow::Continue(());
        recipe.introductions().into_iter().try_for_each(|wait| self.wait(it, wait, observer))?;
        for stage in [Stage::Importing, Stage::Migrating] {
            recipe
                .steps_of(&[stage])
                .iter()
                .try_for_each(|step| self.step(group, step, observer).map(drop))?;
            self.close_journal(it, observer)?;
        }
        Ok(())
    }
}

/// Like [`restore`], in one pipeline. Until a key is back, a client can create it again without its value.
fn restore_all(master: &mut Peer, entries: &[Entry], it: &Move, observer: Observer<'_>) -> Result<()> {
    let living = Vec::from_iter(entries.iter().filter_map(|entry| Some((entry, life(entry)?))));
    let requests = living.iter().flat_map(|(entry, life)| {
        [vec![&b"ASKING"[..]], vec![b"RESTORE", &entry.key, life.as_bytes(), &entry.payload]]
    });
    let replies = master.call_all(&Vec::from_iter(requests))?;
    for ((entry, _), reply) in living.iter().zip(replies.iter().skip(1).step_by(2)) {
        if !matches!(reply, Value::Status(_)) && !matches!(reply, Value::Error(e) if e.starts_with("BUSYKEY"))
        {
            restore(master, entry, it, observer)?;
        }
    }
    Ok(())
}

/// Returns the time to live for RESTORE, unless the key has expired.
fn life(entry: &Entry) -> Option<String> {
    match entry.expires_at_ms.map(|at| at.saturating_sub(now_ms())) {
        Some(0) => None,
        ms => Some(ms.unwrap_or(0).to_string()),
    }
}

/// Restores a key unless it has expired, or the master has it.
pub(super) fn restore(master: &mut Peer, entry: &Entry, it: &Move, observer: Observer<'_>) -> Result<()> {
    let mut retries = Retries::default();
    loop {
        let Some(life) = life(entry) else { return Ok(()) };
        match master.call_asking(&[&b"RESTORE"[..], &entry.key, life.as_bytes(), &entry.payload])? {
            Value::Error(e) if e.starts_with("BUSYKEY") => return Ok(()),
            Value::Error(e) if e.starts_with("CLUSTERDOWN") || lacks_replica(&e) => {
                retries.allow(master, "a key of the journal", &e)?;
                pause(it, observer, RETRY_PAUSE)?;
            }
            reply => return master.is_ok(&["RESTORE"], &reply),
        }
    }
}

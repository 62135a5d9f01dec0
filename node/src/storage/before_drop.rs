//! Saves the data of a master before it drops the keys of lost slots.
//!
//! A replaced master saves its data before it takes the dump of its successor. But it becomes a replica only
//! with its last slot. If slots have moved on meanwhile, it hears of them in several steps, and drops keys
//! at each step but the last.

use slotproof_model::shard::keeping::Fate;
use tokio::task::spawn_local;

use super::run_save;
use crate::engine::Server;

impl Server<'_> {
    /// Runs `drop_keys`. It first begins to save the data, unless a file has all writes of this master.
    pub(crate) fn saving_before(&mut self, drop_keys: impl FnOnce(&mut Self)) {
        self.note_own_writes();
        let is_saved = self.control.has_saved_own_writes() || self.begin_to_keep_writes().is_some();
        drop_keys(self);
        // The deletions count as writes, but no file needs them.
        self.note_own_writes();
        let lineage = &mut self.control.replication.lineage;
        lineage.saved_writes = is_saved.then_some(lineage.own_writes);
    }

    fn begin_to_keep_writes(&mut self) -> Option<()> {
        // An earlier such save has the only copy of the keys that were dropped, and the final save of a
        // shutdown has all keys. A new save would cancel them.
        if self.control.is_saving_aside() || self.control.stopping {
            return None;
        }
        let (shared, name) = (self.control.this.upgrade()?, self.control.kept_writes_name());
        self.forget_save();
        let number = self.begin_save_as(Some((&name, Fate::KeepLatest)), Vec::new(), false)?;
        spawn_local(async move {
            let is_saved = run_save(shared.clone(), number).await;
            let control = &mut shared.borrow_mut().control;
            control.note_kept_writes();
            control.replication.lineage.saved_writes.take_if(|_| !is_saved);
            let result = if is_saved { "have saved" } else { "could not save" };
            control.log.warning(&format!(
                "I have lost slots, and their owner may lack some of my writes. I {result} my data in {name}"
            ));
        });
        Some(())
    }
}

impl crate::engine::Control {
    /// Whether a save of writes that the shard may lack is under way. Nothing may cancel it.
    pub(crate) fn is_saving_aside(&self) -> bool {
        self.saves.running.as_ref().is_some_and(|save| save.is_aside)
    }

    /// Whether no client has written since [`Server::saving_before`] began a save.
    pub(crate) fn has_saved_own_writes(&self) -> bool {
        let lineage = &self.replication.lineage;
        lineage.saved_writes == Some(lineage.own_writes)
    }
}

//! Denies success if a deleted key may have come back after a MIGRATE that has broken off. Unlike the
//! other guards, this one serves each move key by key.

use std::collections::BTreeSet;

use slotproof_model::recipe::broken::{BrokenBatch, Source};

use super::Guard;
use crate::admin::Result;
use crate::admin::client::{Peer, short};
use crate::admin::manager::Move;
use crate::admin::observe::count_writes;
use crate::admin::reshard::Operator;
use crate::admin::resp::Value;

/// The greatest number of keys that a message names.
const MAX_NAMED: usize = 10;

impl Guard {
    /// Notes that both masters may have these keys.
    pub(in crate::admin::reshard) fn note_broken(&mut self, it: &Move, batch: BrokenBatch) {
        self.broken.entry(it.slot).or_default().push((self.database, batch));
    }

    pub(in crate::admin::reshard) fn is_broken(&self, it: &Move, key: &[u8]) -> bool {
        let mut batches = self.broken.get(&it.slot).into_iter().flatten();
        batches.any(|(database, batch)| *database == self.database && batch.has(key))
    }

    pub(in crate::admin::reshard) fn note_moved(&mut self, it: &Move, key: &[u8]) {
        let Some(batches) = self.broken.get_mut(&it.slot) else { return };
        batches.iter_mut().filter(|it| it.0 == self.database).for_each(|(_, batch)| batch.note_moved(key));
        batches.retain(|(_, batch)| !batch.is_settled());
    }

    pub(in crate::admin::reshard) fn forget_broken(&mut self, it: &Move) {
        self.broken.remove(&it.slot);
    }
}

impl Operator {
    /// Returns what is known of the source before a MIGRATE. The writes of a process are counted once,
    /// and only if the target may have copies already, so a planned move sends no further request.
    pub(in crate::admin::reshard) fn source_before(&mut self, it: &Move) -> Result<Source> {
        let Some(run_id) = self.master(&it.from)?.known_run_id() else { return Ok(Source::default()) };
        if !self.checked.targets_were_empty && !self.guard.writes.contains_key(&run_id) {
            let writes = count_writes(self.master(&it.from)?)?.ok();
            self.guard.writes.insert(run_id.clone(), writes);
        }
        Ok(Source { writes: self.guard.writes.get(&run_id).copied().flatten(), run_id: Some(run_id) })
    }

    /// Looks at the target for the keys that have left the source in an unknown way.
    pub(in crate::admin::reshard) fn account_for_broken(&mut self, it: &Move) -> Result<()> {
        let Some(batches) = self.guard.broken.get(&it.slot).filter(|all| !all.is_empty()).cloned() else {
            return Ok(());
        };
        let source = self.master(&it.from)?;
        let now = Source { writes: count_writes(source)?.ok(), run_id: source.run_id()? };
        let mut names = Vec::new();
        let keys =
            batches.iter().flat_map(|(database, batch)| batch.unaccounted(&now).map(|key| (*database, key)));
        for (database, key) in BTreeSet::from_iter(keys) {
            let ask = |target: &mut Peer| target.call_asking(&[&b"PTTL"[..], key]);
            if self.master(&it.to)?.in_database(database, ask)? != Value::Int(-2) {
                names.push(format!("\"{}\"", short(&key.escape_ascii().to_string())));
            }
        }
        self.guard.forget_broken(it);
        if !names.is_empty() {
            self.guard.doubts.push(format!(
                "A MIGRATE of slot {} has broken off. If a client has deleted one of these keys meanwhile, it is \
                 back: {} ({} in all)",
                it.slot,
                names[..names.len().min(MAX_NAMED)].join(", "),
                names.len()
            ));
        }
        Ok(())
    }
}

//! The saves that hand-overs need. Any save that begins after a barrier serves it, so all barriers
//! share the saves, also those of operators and of save points.
//!
//! A save that a barrier has begun costs clients nothing: SAVE and BGSAVE replace it, and its failure
//! stops no writes.

use std::time::{Duration, Instant};

use crate::engine::{Control, Server};
use crate::persistence::{Saves, Waiter};
use crate::shard::Link;

impl Control {
    /// Whether a save is under way that SAVE and BGSAVE may not replace.
    pub(crate) fn refuses_save(&self) -> bool {
        self.saves.running.as_ref().is_some_and(|running| running.waiter.is_none())
    }
}

impl Server<'_> {
    /// Returns whether the save with the number `first` or a later one is on disk, and begins one if it
    /// is due. The error says why the last one has failed, or that it has stood still for `stall`.
    pub(in crate::storage) fn reach_save(
        &mut self,
        first: u64,
        waiter: Waiter,
        stall: Duration,
    ) -> Result<bool, String> {
        let Saves { results, running, .. } = &mut self.control.saves;
        if results.saved >= first || waiter == Waiter::IdleRecord {
            return Ok(results.saved >= first);
        }
        let failure = results.failed.clone().filter(|(number, _)| *number >= first);
        let is_urgent = waiter == Waiter::Import && failure.is_none();
        let is_due = match running {
            Some(running) if running.advanced.elapsed() > stall => {
                return Err("the disk does not answer".to_owned());
            }
            Some(running) if running.number >= first => {
                running.waiter = running.waiter.map(|other| other.max(waiter));
                false
            }
            // The new save serves the records too, and no barrier replaces it.
            Some(running) => is_urgent && running.waiter == Some(Waiter::Record),
            None => is_urgent || results.pause_ends.is_none_or(|end| end <= Instant::now()),
        };
        // A replica without a connection may have dropped its data for a dump.
        let control = &*self.control;
        let has_data = control.loading.is_none() && control.link().is_none_or(|link| link == Link::Connected);
        if is_due && has_data && !control.stopping && self.spawn_save(Vec::new(), false) {
            self.control.log.notice("A hand-over of slots needs a snapshot. Saving...");
            self.control.saves.running.iter_mut().for_each(|running| running.waiter = Some(waiter));
        }
        failure.map_or(Ok(false), |(_, why)| Err(why))
    }
}

//! Returns unused memory to the system, whatever has freed it.
//!
//! The *waste* is the resident memory that is not in use. When it has grown, free pages are released.
//! If much waste is left, the data is defragmented (`activedefrag`). Clients are served between the steps of both.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{Data, Engine, Shared};
use crate::config::key;
use crate::data::DefragCursor;
use crate::memory::{self, defrag, release::Release};

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long clients wait for one turn, and the least time for which they are served after it.
const TURN: Duration = Duration::from_micros(700);
const PAUSE: Duration = Duration::from_millis(1);
/// Less waste than this is never worth any work, in bytes.
const LEAST_WASTE: usize = 1 << 20;
/// A run is followed by a rest of this many times its work, unless half of the memory in use is freed.
const REST: u32 = 10;

/// What commands know of this work.
#[derive(Debug, Default)]
pub(crate) struct Reclaiming {
    /// Notified by MEMORY PURGE.
    pub(crate) purge: Rc<Notify>,
    /// When the running defragmentation began.
    pub(crate) since: Option<Instant>,
    /// How long those that have ended took, and how many allocations have moved.
    pub(crate) took: Duration,
    pub(crate) moved: u64,
}

impl Reclaiming {
    /// Returns for how long the running defragmentation has lasted.
    pub(crate) fn running_for(&self) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn end(&mut self) {
        (self.took, self.since) = (self.took + self.running_for(), None);
    }
}

/// Watches the memory for as long as the server runs.
pub(crate) async fn reclaim(shared: Shared) {
    let purge = Rc::clone(&shared.borrow().control.reclaiming.purge);
    let (mut trigger, mut defragmented) = (Trigger::default(), true);
    loop {
        let is_asked = timeout(INTERVAL, purge.notified()).await.is_ok();
        let Some(before) = Sizes::measure(&shared) else { continue };
        let defragments = shared.borrow().control.config.yes(key::ACTIVEDEFRAG);
        if !std::mem::replace(&mut defragmented, defragments) && defragments {
            // The waste that the last run has left may go now.
            trigger = Trigger::default();
        }
        if trigger.is_due(before) || is_asked {
            let mut run = Run { shared: &shared, work: Duration::ZERO, most_used: before.used };
            if let Some(after) = run.complete().await {
                trigger = Trigger::after_run(Sizes { used: run.most_used, ..before }, after, run.work);
            }
        }
    }
}

/// The memory of the process, in bytes.
#[derive(Clone, Copy)]
struct Sizes {
    used: usize,
    waste: usize,
}

impl Sizes {
    /// Returns `None` if the program does not count its memory, or the system does not report it.
    fn measure(shared: &Shared) -> Option<Self> {
        let (used, resident) = (shared.borrow().control.used_memory(), memory::resident().anonymous);
        (used > 0 && resident > 0).then(|| Self { used, waste: resident.saturating_sub(used) })
    }

    /// Returns the waste that is not worth a run.
    fn tolerance(self) -> usize {
        LEAST_WASTE.max(self.used / 8)
    }
}

/// Decides when a run begins.
#[derive(Default)]
struct Trigger {
    /// The waste that the last run could not remove.
    floor: usize,
    /// Whether the last measurement had too much waste. A single one may lie between two long requests.
    was_high: bool,
    /// What is left of the rest after the last run, and the most memory that was in use during it.
    rest: Duration,
    used: usize,
}

impl Trigger {
    fn after_run(before: Sizes, after: Sizes, work: Duration) -> Self {
        // The run may have missed what was freed meanwhile.
        Self {
            floor: after.waste.saturating_sub(before.used.saturating_sub(after.used)).min(before.waste),
            was_high: false,
            rest: work * REST,
            used: before.used,
        }
    }

    fn is_due(&mut self, now: Sizes) -> bool {
        self.floor = self.floor.min(now.waste);
        self.rest = self.rest.saturating_sub(INTERVAL);
        let is_rested = self.rest.is_zero() || now.used < self.used / 2;
        let is_high = now.waste - self.floor > now.tolerance();
        std::mem::replace(&mut self.was_high, is_high) && is_high && is_rested
    }
}

struct Run<'a> {
    shared: &'a Shared,
    /// The time of all its turns.
    work: Duration,
    /// The most memory that was in use after a turn, in bytes.
    most_used: usize,
}

impl Run<'_> {
    /// Works until little waste is left, or until it hardly shrinks. Returns the sizes then.
    async fn complete(&mut self) -> Option<Sizes> {
        let mut sizes = self.release().await?;
        let mut pays = sizes.waste > (2 * LEAST_WASTE).max(sizes.used / 2);
        while pays && self.shared.borrow().control.config.yes(key::ACTIVEDEFRAG) {
            self.shared.borrow_mut().control.reclaiming.since = Some(Instant::now());
            // After one pass over small values, most gaps are still smaller than a page.
            for _ in 0..3 {
                self.defragment().await;
            }
            self.shared.borrow_mut().control.reclaiming.end();
            let before = std::mem::replace(&mut sizes, self.release().await?);
            pays = sizes.waste > 2 * sizes.tolerance() && sizes.waste < before.waste / 8 * 7;
        }
        Some(sizes)
    }

    async fn release(&mut self) -> Option<Sizes> {
        let mut release = Release::begin();
        self.in_turns(|| release.step()).await;
        Sizes::measure(self.shared)
    }

    async fn defragment(&mut self) {
        let (shared, mut db, mut cursor) = (self.shared, 0, DefragCursor::default());
        self.in_turns(|| {
            let Engine { data: Data { dbs, .. }, control } = &mut *shared.borrow_mut();
            if !control.config.yes(key::ACTIVEDEFRAG) {
                return false;
            }
            if !dbs[db].defrag_step(&mut cursor) {
                (db, cursor) = (db + 1, DefragCursor::default());
            }
            control.reclaiming.moved += defrag::take_moved();
            db < dbs.len()
        })
        .await;
    }

    /// Calls `step` until it returns false.
    async fn in_turns(&mut self, mut step: impl FnMut() -> bool) {
        let mut has_more = true;
        while has_more {
            let begun = Instant::now();
            while has_more && begun.elapsed() < TURN {
                has_more = step();
            }
            // A turn in which the process stood still must not prolong the rest.
            self.work += begun.elapsed().min(2 * TURN);
            self.most_used = self.most_used.max(self.shared.borrow().control.used_memory());
            sleep(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_and_lasting_waste_starts_a_run() {
        let sizes = |used: usize, waste: usize| Sizes { used: used << 20, waste: waste << 20 };
        let starts = |mut trigger: Trigger, wastes: &[usize]| {
            wastes.iter().position(|waste| trigger.is_due(sizes(80, *waste)))
        };
        assert_eq!(starts(Trigger::default(), &[10, 10, 50, 0, 11, 11]), Some(5));
        let futile = Trigger::after_run(sizes(80, 50), sizes(80, 50), Duration::ZERO);
        assert_eq!(starts(futile, &[60, 60, 20, 40, 40]), Some(4));
        let overtaken = Trigger::after_run(sizes(130, 50), sizes(80, 50), Duration::ZERO);
        assert_eq!(starts(overtaken, &[50, 50]), Some(1));
        let refilled = Trigger::after_run(sizes(80, 20), sizes(80, 50), Duration::ZERO);
        assert_eq!(starts(refilled, &[50, 50]), Some(1));
        let resting = |used| Trigger::after_run(sizes(used, 50), sizes(used, 0), INTERVAL / 2);
        assert_eq!([100, 200].map(|used| starts(resting(used), &[50; 9])), [Some(4), Some(1)]);
    }
}

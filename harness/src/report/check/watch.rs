//! Watches a running search: reports its progress, and ends it when a limit is reached.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use slotproof_model::check::explore::Progress;

use super::limits::{Limit, Limits};
use super::memory;

/// The time between two progress reports, and between two checks of the memory.
const NEWS: Duration = Duration::from_millis(200);
const MEMORY: Duration = Duration::from_millis(20);

/// What a running search reports.
#[derive(Clone, Copy, Debug)]
pub enum News<'a> {
    /// The progress so far.
    Progress {
        /// The numbers of states that were found, and of those that must still be expanded.
        at: Progress,
        /// The duration of the search so far.
        took: Duration,
        /// The resident memory of the process in bytes, or 0 if the system does not report it.
        memory: u64,
        /// How many properties are violated so far.
        violations: usize,
    },
    /// A property was found violated.
    Violation {
        /// Its name.
        property: &'a str,
        /// The number of steps of its counterexample. After a hunt, the search may report a shorter one.
        steps: usize,
    },
}

/// The state of the watch over one search.
pub(super) struct Watch<'a, F> {
    limits: &'a Limits,
    tell: RefCell<F>,
    begun: Instant,
    told: Cell<Instant>,
    looked: Cell<Instant>,
    /// The names of what was found. A search may find again what a hunt has found.
    violations: RefCell<BTreeSet<String>>,
    reached: Cell<Option<Limit>>,
    /// The number of findings after which nothing is left to be found.
    enough: Option<usize>,
}

impl<'a, F: FnMut(News<'_>)> Watch<'a, F> {
    pub(super) fn new(limits: &'a Limits, enough: Option<usize>, tell: F) -> Self {
        let begun = Instant::now();
        Self {
            limits,
            tell: RefCell::new(tell),
            begun,
            told: Cell::new(begun),
            // The first look is due at once.
            looked: Cell::new(begun.checked_sub(MEMORY).unwrap_or(begun)),
            violations: RefCell::default(),
            reached: Cell::new(None),
            enough,
        }
    }

    pub(super) fn took(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Returns the limit that ended the search, if it was time, memory or an interrupt.
    pub(super) fn reached(&self) -> Option<Limit> {
        self.reached.get()
    }

    pub(super) fn violation(&self, property: &str, steps: usize) {
        self.violations.borrow_mut().insert(property.into());
        (self.tell.borrow_mut())(News::Violation { property, steps });
    }

    pub(super) fn progress(&self, at: &Progress) -> ControlFlow<()> {
        // A frontier of 0 is always reported: the search then only checks the states at which runs
        // end.
        if passed(&self.told, NEWS) || at.frontier == 0 {
            let (took, violations) = (self.took(), self.violations.borrow().len());
            (self.tell.borrow_mut())(News::Progress { at: *at, took, memory: memory("VmRSS:"), violations });
        }
        self.reached.set(self.limit());
        if self.reached.get().is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Ends the search for a reason that the watch does not see by itself.
    pub(super) fn stop(&self, limit: Limit) -> ControlFlow<()> {
        self.reached.set(Some(limit));
        ControlFlow::Break(())
    }

    fn limit(&self) -> Option<Limit> {
        let Limits { time, memory: most, interrupted, .. } = self.limits;
        if interrupted.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            Some(Limit::Interrupted)
        } else if self.enough.is_some_and(|enough| self.violations.borrow().len() >= enough) {
            Some(Limit::Answered)
        } else if time.is_some_and(|time| self.took() >= time) {
            Some(Limit::Time)
        } else if most.is_some_and(|most| passed(&self.looked, MEMORY) && memory("VmRSS:") >= most) {
            Some(Limit::Memory)
        } else {
            None
        }
    }
}

/// Whether at least `time` has passed since `last`. If so, sets `last` to the current time.
fn passed(last: &Cell<Instant>, time: Duration) -> bool {
    let now = Instant::now();
    let passed = now - last.get() >= time;
    if passed {
        last.set(now);
    }
    passed
}

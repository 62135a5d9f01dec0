//! Reports the progress of a search of sets, and decides when it has to end.

use std::ops::ControlFlow;

use super::Unfinished;
use crate::check::explore::Progress;

/// This number of operations on diagrams takes about as long as one run of a group of steps.
const OPERATIONS_PER_RUN: u64 = 64;
/// The work between two reports.
const WORK_PER_REPORT: u64 = 1_024;

pub(super) struct Pulse<'a> {
    /// The number of states of all frames, and of the frames that wait.
    pub(super) states: u64,
    pub(super) waiting: usize,
    /// How often a group of steps was run.
    pub(super) runs: u64,
    /// An estimate of the memory of the frames and their trees.
    pub(super) other_bytes: usize,
    pub(super) max_bytes: usize,
    pub(super) unfinished: Option<Unfinished>,
    next_report: u64,
    on_progress: &'a mut dyn FnMut(&Progress) -> ControlFlow<()>,
}

impl<'a> Pulse<'a> {
    pub(super) fn new(
        max_bytes: usize,
        on_progress: &'a mut dyn FnMut(&Progress) -> ControlFlow<()>,
    ) -> Self {
        Self {
            states: 0,
            waiting: 0,
            runs: 0,
            other_bytes: 0,
            max_bytes,
            unfinished: None,
            next_report: 0,
            on_progress,
        }
    }

    #[inline]
    fn work(&self, operations: u64) -> u64 {
        self.runs + operations / OPERATIONS_PER_RUN
    }

    #[inline]
    pub(super) fn is_due(&self, operations: u64) -> bool {
        self.work(operations) >= self.next_report
    }

    pub(super) fn report(&mut self, operations: u64, bytes: usize) {
        let (generated, states) = (self.work(operations), self.states.try_into().unwrap_or(usize::MAX));
        self.next_report = generated + WORK_PER_REPORT;
        if self.unfinished.is_some() {
            return;
        }
        if bytes + self.other_bytes > self.max_bytes || states == usize::MAX {
            self.unfinished = Some(Unfinished::TooLarge);
        } else if (self.on_progress)(&Progress { states, frontier: self.waiting + 1, generated, depth: 0 })
            .is_break()
        {
            self.unfinished = Some(Unfinished::Stopped);
        }
    }
}

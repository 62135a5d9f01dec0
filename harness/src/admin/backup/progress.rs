//! Tells the operator how far a long step has come.

use std::time::{Duration, Instant};

use crate::admin::manager::{Console, Work, bytes};

/// How often a backup says how much it has received.
pub(super) const PERIOD: Duration = Duration::from_millis(200);

/// The progress of a step that reads files.
pub(super) struct Meter<'c> {
    console: &'c mut dyn Console,
    step: &'c str,
    keys: Option<u64>,
    done_bytes: u64,
    all_bytes: u64,
    begun: Instant,
}

impl<'c> Meter<'c> {
    pub(super) fn start(console: &'c mut dyn Console, step: &'c str, all_bytes: u64) -> Self {
        console.step(format_args!("{step} ({})", bytes(all_bytes)));
        Self { console, step, keys: None, done_bytes: 0, all_bytes, begun: Instant::now() }
    }

    pub(super) fn count_keys(&mut self, keys: usize) {
        *self.keys.get_or_insert(0) += keys as u64;
    }

    /// Reports that this number of further bytes was read from the disk.
    pub(super) fn advance(&mut self, read: u64) {
        self.done_bytes += read;
        self.console.advance(&Work {
            doing: self.step,
            keys: self.keys,
            all_keys: None,
            bytes: self.done_bytes,
            all_bytes: Some(self.all_bytes),
            share: Some(self.done_bytes as f64 / self.all_bytes.max(1) as f64),
            elapsed: self.begun.elapsed(),
        });
    }
}

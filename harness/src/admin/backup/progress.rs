//! Tells the operator how far a long step has come.

use std::time::{Duration, Instant};

use crate::admin::manager::Console;
use crate::admin::readiness::bytes;

/// How often the progress is printed.
pub(super) const PERIOD: Duration = Duration::from_secs(3);

/// The progress of a step that reads files.
pub(super) struct Meter<'c> {
    console: &'c mut dyn Console,
    done_bytes: u64,
    all_bytes: u64,
    told: Instant,
}

impl<'c> Meter<'c> {
    pub(super) fn start(console: &'c mut dyn Console, step: &str, all_bytes: u64) -> Self {
        console.say(format_args!(">>> {step} ({})", bytes(all_bytes)));
        Self { console, done_bytes: 0, all_bytes, told: Instant::now() }
    }

    pub(super) fn advance(&mut self, read: usize) {
        self.done_bytes += read as u64;
        if self.told.elapsed() >= PERIOD {
            let percent = self.done_bytes.saturating_mul(100) / self.all_bytes.max(1);
            self.console.say(format_args!(
                "    {percent} % ({} of {})",
                bytes(self.done_bytes),
                bytes(self.all_bytes)
            ));
            self.told = Instant::now();
        }
    }
}

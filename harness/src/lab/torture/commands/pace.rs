//! Holds new runs back while the machine is busy. On an overloaded machine programs reach their time
//! limits, and the repeated runs add to the load.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::lock;

/// This number of runs is always allowed, so that other programs cannot starve a sweep.
const LEAST_RUNS: usize = 6;
/// A core is busy if this number of threads waits for it.
const THREADS_PER_CORE: u32 = 4;
/// The least processor time of a run. Its load shows late, so a core begins no more than one in this time.
const RUN_COST: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Pace(Mutex<Arc<()>>);

impl Pace {
    /// Waits until a run may begin. The run counts until the result is dropped.
    pub(super) fn admit(&self) -> Arc<()> {
        let runs = lock(&self.0);
        let cores = std::thread::available_parallelism().map_or(1, |it| it.get() as u32);
        while Arc::strong_count(&runs) > LEAST_RUNS {
            std::thread::sleep(RUN_COST / cores);
            if runnable_threads().is_none_or(|threads| threads <= THREADS_PER_CORE * cores) {
                break;
            }
        }
        Arc::clone(&runs)
    }
}

/// Only Linux tells this.
fn runnable_threads() -> Option<u32> {
    std::fs::read_to_string("/proc/loadavg").ok()?.split([' ', '/']).nth(3)?.parse().ok()
}

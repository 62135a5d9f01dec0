//! The settings with which all benchmarks together take about five minutes.

use std::time::Duration;

use criterion::{Criterion, PlottingBackend};

/// Returns the defaults of a benchmark. Options such as `--measurement-time` override them.
pub(crate) fn settings(samples: usize, seconds: u64) -> Criterion {
    let time = Duration::from_secs(seconds);
    Criterion::default()
        .plotting_backend(PlottingBackend::Plotters)
        .sample_size(samples)
        .warm_up_time(time / 4)
        .measurement_time(time)
        .nresamples(10_000)
}

//! The servers between which keys move, and the sizes of the moves.
//!
//! The names are short, because a violin plot cuts off a label of more than 21 characters.

use criterion::measurement::WallTime;
use criterion::{AxisScale, BenchmarkGroup, Criterion, PlotConfiguration, SamplingMode, Throughput};
use slotproof::lab::cluster::Program;

/// Returns Slotproof, and the peers that are installed. The variables of `scripts/install-peers` come before
/// the search path.
pub(crate) fn installed() -> Vec<(&'static str, Program)> {
    let own = Program::Slotproof(std::env::current_exe().expect("a bench has a path"), vec!["node".into()]);
    let mut all = vec![("ours", own)];
    for (name, variable) in [("redis", "SLOTPROOF_REDIS8"), ("valkey", "SLOTPROOF_VALKEY")] {
        let path = std::env::var_os(variable).unwrap_or_else(|| format!("{name}-server").into());
        match std::process::Command::new(&path).arg("--version").output() {
            Ok(version) => {
                eprint!("{name}: {}", String::from_utf8_lossy(&version.stdout));
                all.push((name, Program::Compatible(path.into())));
            }
            Err(e) => eprintln!("{name} is left out: {}: {e}", path.display()),
        }
    }
    all
}

/// The keys of one move.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) keys: usize,
    bytes: usize,
    /// The number on the axis of its group.
    pub(crate) parameter: usize,
}

impl Load {
    /// Returns this number of keys with values of 64 bytes.
    pub(crate) fn of_small_keys(keys: usize) -> Self {
        Self { keys, bytes: 64, parameter: keys }
    }

    /// Returns a value, which has random hexadecimal digits.
    pub(crate) fn value(self) -> String {
        let digits =
            (0..self.bytes.div_ceil(40)).map(|n| slotproof_model::NodeId::from_seed(n as u128).to_string());
        digits.collect::<String>()[..self.bytes].to_owned()
    }
}

/// Runs two groups: `name` with these numbers of keys of 64 bytes, and `name_kb` with 100 keys of several
/// sizes. `measure` is told whether it is the first group.
pub(crate) fn groups(
    c: &mut Criterion,
    name: &str,
    counts: [usize; 3],
    mut measure: impl FnMut(&mut BenchmarkGroup<'_, WallTime>, Load, bool),
) {
    let by_count = counts.map(Load::of_small_keys);
    let by_size = [1, 8, 64].map(|kib| Load { keys: 100, bytes: kib << 10, parameter: kib });
    for (loads, is_first) in [(by_count, true), (by_size, false)] {
        let mut group = c.benchmark_group(if is_first { name.to_owned() } else { format!("{name}_kb") });
        group.plot_config(PlotConfiguration::default().summary_scale(AxisScale::Logarithmic));
        // A round takes much longer to prepare than it measures.
        group.sampling_mode(SamplingMode::Flat);
        for load in loads {
            group.throughput(match is_first {
                true => Throughput::Elements(load.keys as u64),
                false => Throughput::Bytes((load.keys * load.bytes) as u64),
            });
            measure(&mut group, load, is_first);
        }
        group.finish();
    }
}

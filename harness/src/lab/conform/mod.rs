//! Conformance: replays the traces of real nodes through the transitions that are model-checked.
//!
//! `Replay` replays one trace. Every effect and digest must be that of the model. The shell (the
//! part of the server around the protocol) must have done exactly what the effects say. [`conform`]
//! merges the traces of a cluster. Each received frame must be one that its peer sent, and the
//! properties are checked during the run. The decisions of the shard are replayed too: histories and
//! offsets, synchronization, admission after a start, held replies, and the gate of a linearizable shard.

mod coverage;
mod deletion;
mod earlier;
mod format_3;
mod gate;
mod jobs;
mod merge;
mod replay;
mod shard;

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

pub use coverage::{Coverage, RULES};
pub use merge::{Report, conform};
pub(crate) use replay::Replay;
pub use replay::Replayed;
pub use shard::SHARD_RULES;
use slotproof_node::trace::{Beginning, TraceReader};

/// The greatest number of traces in one run.
pub(crate) const MAX_TRACES: usize = 10_000;

/// The first place where a run differs from the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The name of the trace.
    pub trace: String,
    /// The number of the record, counted from 1. 0 is the beginning of the trace.
    pub record: u64,
    /// The number of the step of the protocol, counted from 1. 0 means before the first step.
    pub step: u64,
    /// What is wrong.
    pub problem: String,
    /// What the model says, if the difference is about that.
    pub model: Option<String>,
    /// What the trace says, if the difference is about that.
    pub trace_says: Option<String>,
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: step {} (record {}): {}", self.trace, self.step, self.record, self.problem)?;
        if let Some(text) = &self.model {
            write!(f, "\n  model: {text}")?;
        }
        if let Some(text) = &self.trace_says {
            write!(f, "\n  trace: {text}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Difference {}

/// Opens a trace, and returns its name, its beginning, and a reader for its records.
pub(crate) fn open(path: &Path) -> Result<(String, Beginning, TraceReader<BufReader<File>>), Difference> {
    let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
    let wrong = |record: u64, problem: String| Difference {
        trace: name.clone(),
        record,
        step: 0,
        problem,
        model: None,
        trace_says: None,
    };
    let file = File::open(path).map_err(|e| wrong(0, e.to_string()))?;
    let (beginning, reader) = TraceReader::new(BufReader::with_capacity(1 << 16, file))
        .map_err(|e| wrong(e.record, e.to_string()))?;
    Ok((name, beginning, reader))
}

/// Returns the traces that are named on a command line. A directory stands for all `.trace` files
/// below it, within the limits of [`crate::input`]. More than `MAX_TRACES` are refused.
pub fn find(paths: &[PathBuf]) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in paths {
        if path.is_dir() {
            let named = |e: std::io::Error| std::io::Error::new(e.kind(), format!("{}: {e}", path.display()));
            found.extend(crate::input::files_below(path, "trace").map_err(named)?);
        } else {
            found.push(path.clone());
        }
        if found.len() > MAX_TRACES {
            return Err(std::io::Error::other(format!("a run has at most {MAX_TRACES} traces")));
        }
    }
    found.sort();
    Ok(found)
}

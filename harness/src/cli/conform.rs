//! `slotproof conform`: replays traces through the model.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::out;

/// Replay the traces of real nodes through the model, and report the first difference.
#[derive(Args, Debug)]
pub(crate) struct Conform {
    /// Trace files, or directories that contain them.
    #[arg(required = true)]
    traces: Vec<PathBuf>,
}

pub(crate) fn run(args: &Conform) -> ExitCode {
    let found = match slotproof::lab::conform::find(&args.traces) {
        Ok(found) if !found.is_empty() => found,
        Ok(_) => {
            out::mistake("there is no trace");
            return ExitCode::from(2);
        }
        Err(e) => {
            out::mistake(e);
            return ExitCode::from(2);
        }
    };
    match slotproof::lab::conform::conform(&found) {
        Ok(report) => {
            out::line(&report);
            if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        // The trace could not be opened, so nothing was compared.
        Err(difference) if difference.record == 0 => {
            out::mistake(format_args!("{}: {}", difference.trace, difference.problem));
            ExitCode::from(2)
        }
        Err(difference) => {
            out::line(difference);
            ExitCode::FAILURE
        }
    }
}

//! `slotproof conform`: replays traces through the model.

use std::path::PathBuf;

use clap::Args;

use super::exit::Exit;
use super::out;

/// Replay the traces of real nodes through the model, and report the first difference.
#[derive(Args, Debug)]
pub(crate) struct Conform {
    /// Trace files, or directories that contain them.
    #[arg(required = true)]
    traces: Vec<PathBuf>,
}

pub(crate) fn run(args: &Conform) -> Exit {
    let found = match slotproof::lab::conform::find(&args.traces) {
        Ok(found) if !found.is_empty() => found,
        Ok(_) => {
            out::mistake("there is no trace");
            return Exit::Mistake;
        }
        Err(e) => {
            out::mistake(e);
            return Exit::Mistake;
        }
    };
    match slotproof::lab::conform::conform(&found) {
        Ok(report) => {
            out::line(&report);
            if report.violations.is_empty() { Exit::Success } else { Exit::Failure }
        }
        // The trace could not be opened, so nothing was compared.
        Err(difference) if difference.record == 0 => {
            out::mistake(format_args!("{}: {}", difference.trace, difference.problem));
            Exit::Mistake
        }
        Err(difference) => {
            out::line(difference);
            Exit::Failure
        }
    }
}

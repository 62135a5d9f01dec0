//! `slotproof torture commands`: runs the sweep, and prints its report.

use std::process::ExitCode;

use slotproof::lab::torture::commands::{self, Options};

use super::out;

pub(super) const STATUSES: &str = "\
Exit status:
  0  no run has failed
  1  a run has failed
  2  wrong arguments, or a server does not start
  3  no run has failed, but one has no result, or no fault has struck";

pub(super) fn run(options: &Options) -> ExitCode {
    let tell = |line: &str, stays: bool| if stays { out::aside(line) } else { out::passing(line) };
    let report = std::env::current_exe().and_then(|own| commands::run(&own, options, &tell));
    out::passed();
    match report {
        Ok(report) => {
            out::line(&report);
            ExitCode::from(report.status())
        }
        Err(e) => {
            out::mistake(e);
            ExitCode::from(2)
        }
    }
}

//! `slotproof torture commands`: runs the sweep, and prints its report.

use slotproof::lab::torture::commands::{self, Options};

use super::exit::Exit;
use super::out;

pub(super) fn run(options: &Options) -> Exit {
    let tell = |line: &str, stays: bool| if stays { out::aside(line) } else { out::passing(line) };
    let report = std::env::current_exe().and_then(|own| commands::run(&own, options, &tell));
    out::passed();
    match report {
        Ok(report) => {
            out::line(&report);
            let known = [Exit::Success, Exit::InDoubt];
            known.into_iter().find(|exit| *exit as u8 == report.status()).unwrap_or(Exit::Failure)
        }
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

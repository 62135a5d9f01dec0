//! The operator of the demo, as a separate process that can be killed.

use std::process::ExitCode;
use std::{fmt, io};

use clap::Args;
use slotproof::admin::manager::{Console, Event, EventKind, Progress, is_doubt};
use slotproof::admin::operate::move_unplanned;

use super::cluster::DATA_IN_DOUBT;
use super::out;

/// Finish open slots, then move slots to a node.
#[derive(Args, Debug)]
pub(crate) struct Reshard {
    /// A node of the cluster, `ip:port`.
    entry: String,
    /// The name of the node that gets the slots.
    #[arg(long)]
    to: String,
    /// The slots to move, as ranges: `0-99,5461-5560`.
    #[arg(long)]
    slots: String,
}

pub(crate) fn run(args: &Reshard) -> ExitCode {
    let Some(slots) = slotproof::admin::reshard::ranges(&args.slots) else {
        out::mistake(format_args!("--slots {:?} is not a list of ranges such as 0-99,200", args.slots));
        return ExitCode::from(2);
    };
    match move_unplanned(&mut Warnings, &args.entry, &args.to, &slots, |slot, keys| {
        out::line(format_args!("slot {slot} keys={keys}"))
    }) {
        Ok(moved) => {
            out::line(format_args!(
                "done resumed={} slots={} keys={}",
                moved.resumed, moved.slots, moved.keys
            ));
            ExitCode::SUCCESS
        }
        Err(e) => {
            out::mistake(&e);
            if is_doubt(&e) { ExitCode::from(DATA_IN_DOUBT) } else { ExitCode::FAILURE }
        }
    }
}

/// Keeps the standard output free for the lines that programs read.
struct Warnings;

impl Console for Warnings {
    fn say(&mut self, _: fmt::Arguments<'_>) {}

    fn event(&mut self, event: &Event) {
        if event.kind == EventKind::Warning {
            out::aside(event);
        }
    }

    fn ask(&mut self, _: &str) -> io::Result<String> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn progress(&mut self, _: &Progress<'_>) {}

    fn stopped(&mut self) -> bool {
        false
    }
}

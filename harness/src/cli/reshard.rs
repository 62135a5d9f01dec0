//! The operator of the demo, as a separate process that can be killed.

use std::io::IsTerminal;
use std::{fmt, io};

use clap::Args;
use slotproof::admin::manager::{Console, Event, EventKind, Progress, is_doubt};
use slotproof::admin::operate::move_unplanned;
use slotproof::lab::demo::IN_DEMO;

use super::console::read_answer;
use super::exit::Exit;
use super::out;

/// Finish open slots, then move slots to a node, without a plan. This is the operator of the demo. For
/// your own cluster, use `slotproof cluster reshard`.
#[derive(Args, Debug)]
pub(crate) struct Reshard {
    /// A node of the cluster, `ip:port`.
    entry: String,
    /// The name of the node that gets the slots.
    #[arg(long)]
    to: String,
    /// The slots to move, as ranges: `0-99,5461-5560`. A single number is one slot, and not a count.
    #[arg(long)]
    slots: String,
}

impl Reshard {
    /// Whether `--slots` has a value that `cluster reshard` would read as a number of slots.
    fn looks_like_count(&self) -> bool {
        !self.slots.contains(['-', ','])
    }

    /// Says what the command is about to do with `count` slots, and names the commands that plan first.
    fn warning(&self, count: usize) -> String {
        let Self { entry, to, slots } = self;
        let moved = if count == 1 { format!("slot number {slots}") } else { format!("the slots {slots}") };
        let mut text = format!(
            "[WARNING] Without the word `cluster`, reshard finishes all open slots and moves {moved}, with no plan.\n\
             With a plan: slotproof cluster reshard {entry} --to {to} --ranges {slots}"
        );
        if self.looks_like_count() {
            text += &format!(
                "\nTo move a count of {slots}: slotproof cluster reshard {entry} --from all --to {to} --slots {slots}"
            );
        }
        text
    }
}

pub(crate) fn run(args: &Reshard) -> Exit {
    let Some(slots) = slotproof::admin::reshard::ranges(&args.slots) else {
        out::mistake(format_args!("--slots {:?} is not a list of ranges such as 0-99,200", args.slots));
        return Exit::Mistake;
    };
    if std::env::var_os(IN_DEMO).is_none() {
        out::aside(args.warning(slots.len()));
    }
    if args.looks_like_count() && io::stdin().is_terminal() {
        let answer =
            read_answer(|| out::aside(format_args!("Type yes to move only slot number {}:", args.slots)));
        if !answer.is_ok_and(|answer| answer.trim() == "yes") {
            out::mistake("nothing was moved");
            return Exit::Failure;
        }
    }
    match move_unplanned(&mut Warnings, &args.entry, &args.to, &slots, |slot, keys| {
        out::line(format_args!("slot {slot} keys={keys}"))
    }) {
        Ok(moved) => {
            out::line(format_args!(
                "done resumed={} slots={} keys={}",
                moved.resumed, moved.slots, moved.keys
            ));
            Exit::Success
        }
        Err(e) => {
            out::mistake(&e);
            if is_doubt(&e) { Exit::InDoubt } else { Exit::Failure }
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

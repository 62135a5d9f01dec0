//! Surveys a cluster, and holds what its nodes have reported. The commands that change it are in
//! [`operate`](super::operate).
//!
//! Nodes may run Slotproof or Redis, and are not trusted: an invalid reply becomes an error that
//! names the node.

pub(crate) mod candidate;
pub(crate) mod choose;
pub(crate) mod copies;
mod event;
pub(crate) mod facts;
mod failover;
pub(crate) mod forgotten;
pub(crate) mod hidden;
pub(crate) mod jobs;
pub(crate) mod layout;
pub(crate) mod locked_out;
pub(crate) mod masterless;
mod members;
pub(crate) mod moved;
mod newcomer;
pub(crate) mod old_votes;
pub(crate) mod outside;
pub(crate) mod parallel;
pub(crate) mod placement;
mod plan;
pub(crate) mod removal;
mod reunion;
pub(crate) mod roster;
mod saved;
pub(crate) mod server;
pub(crate) mod settings;
pub(crate) mod shell;
pub(crate) mod sightings;
mod strangers;
mod survey;
pub(crate) mod troubles;
mod work;

use std::fmt;
use std::io;
use std::time::{Duration, Instant};

use crate::admin::Result;

pub use crate::admin::error::{WayOn, is_doubt};
pub use choose::{Rebalance, Reshard};
pub use event::{Event, EventKind, EventNode};
pub use failover::Way;
pub(crate) use failover::obstacle;
pub use members::{Add, NodeFilter, call};
pub(crate) use newcomer::{Newcomer, left_unfinished};
pub use plan::{Move, Transfer, ranges};
pub use saved::SavedViews;
pub(crate) use saved::unnamed_node;
pub use shell::quote;
pub(crate) use strangers::{bus_port, introduce, meet};
pub use survey::{Absent, Member, Seen, Survey};
pub(crate) use survey::{is_address, ranges_text, set_of};
pub(crate) use troubles::OpenSlot;
pub use work::Work;
pub(crate) use work::{bytes, duration};

/// The greatest number of slots that get a line each, in a proposal and after a job.
pub const MAX_LISTED_SLOTS: usize = 64;

/// How long nodes may take to agree before a disagreement is reported.
pub(crate) const AGREEMENT: Duration = Duration::from_secs(3);
/// How long nodes may take to learn of each other after MEET.
pub(crate) const JOINING: Duration = Duration::from_secs(60);
/// The pause between two checks of a condition.
const PAUSE: Duration = Duration::from_millis(100);

/// The operator who runs a command: reads its output and answers its questions.
pub trait Console {
    /// Prints a line, or several.
    fn say(&mut self, text: fmt::Arguments<'_>);

    /// Reports an event. By default its line goes to [`Self::say`] or [`Self::detail`].
    fn event(&mut self, event: &Event) {
        if event.is_detail { self.detail(format_args!("{event}")) } else { self.say(format_args!("{event}")) }
    }

    /// Whether the operator wants each step, and the long form of a plan.
    fn is_verbose(&self) -> bool {
        true
    }

    /// Like [`Self::say`], for a line that a short answer leaves out.
    fn detail(&mut self, text: fmt::Arguments<'_>) {
        if self.is_verbose() {
            self.say(text);
        }
    }

    /// Like [`Self::say`], for a line about long work that the next such line outdates.
    fn status(&mut self, text: fmt::Arguments<'_>) {
        self.say(text);
    }

    /// Returns the answer to a question, without its line end.
    ///
    /// # Errors
    /// When the question is not answered.
    fn ask(&mut self, question: &str) -> io::Result<String>;

    /// Reports progress of a slot that moves.
    fn progress(&mut self, at: &Progress<'_>);

    /// Reports how far the whole of long work has come, up to several hundred times a second.
    fn advance(&mut self, _: &Work<'_>) {}

    /// Reports progress of a job of an atomic migration, several times a second.
    fn job_progress(&mut self, _: &JobProgress<'_>) {}

    /// Reports the slots that a job has moved. By default [`Self::progress`] hears of each of them.
    fn job_done(&mut self, slots: &[Progress<'_>]) {
        slots.iter().for_each(|slot| self.progress(slot));
    }

    /// Whether the work shall end after the current step. From the first call on, a request to stop
    /// waits for the end of a step.
    fn stopped(&mut self) -> bool;
}

/// The progress of a move of slots.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The slot.
    pub slot: u16,
    /// The address of the node that gives it away.
    pub from: &'a str,
    /// The address of the node that takes it.
    pub to: &'a str,
    /// The number of keys of this slot that have moved so far.
    pub keys: usize,
    /// Whether the slot is done.
    pub done: bool,
    /// The number of slots that are done, and the number of all slots to move.
    pub slots: (usize, usize),
}

/// The progress of a job of an atomic migration.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct JobProgress<'a> {
    /// The address of the node that gives the slots away.
    pub from: &'a str,
    /// The address of the node that takes them.
    pub to: &'a str,
    /// What the job does at the moment, like `copying keys`.
    pub doing: &'a str,
    /// About how many keys have reached the target, and how many the slots had at the start.
    pub keys: (usize, usize),
    /// The number of slots that earlier jobs have moved, and the number of all slots to move.
    pub slots: (usize, usize),
}

/// Asks a question that must be answered with yes. Does not ask if `yes` is set.
pub(crate) fn accepted(console: &mut dyn Console, yes: bool, question: &str) -> Result<bool> {
    Ok(yes || console.ask(question)?.trim().eq_ignore_ascii_case("yes"))
}

/// What the operator has said in advance about a step that can lose data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permit {
    /// Whether no question is asked. That alone accepts no loss.
    pub(crate) yes: bool,
    /// Whether the option for this loss is given.
    pub(crate) has_option: bool,
}

impl Permit {
    /// Whether the loss is accepted: by the answer to a question that names it, or else by its option.
    pub(crate) fn is_granted(self, console: &mut dyn Console, question: &str) -> Result<bool> {
        if self.yes { Ok(self.has_option) } else { accepted(console, false, question) }
    }
}

/// Says that no model has checked a step of a repair.
pub(crate) fn not_explored(console: &mut dyn Console, what: &str) {
    console.say(format_args!("Not explored: {what}."));
}

/// Returns a number with a noun: `1 key`, `3 keys`.
pub(crate) fn counted(n: usize, thing: &str) -> String {
    format!("{n} {thing}{}", if n == 1 { "" } else { "s" })
}

/// Checks a condition again and again until it is true. Returns false if that takes longer than
/// `limit`.
pub(crate) fn within(limit: Duration, mut so: impl FnMut() -> Result<bool>) -> Result<bool> {
    let until = Instant::now() + limit;
    loop {
        if so()? {
            return Ok(true);
        }
        if Instant::now() >= until {
            return Ok(false);
        }
        std::thread::park_timeout(PAUSE);
    }
}

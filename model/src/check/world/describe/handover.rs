//! Describes the calls and the records of hand-overs in words.

use super::facts::{Fact, Topic};
use crate::check::world::World;
use crate::check::world::describe::jobs::{slots, tell_outcome};
use crate::check::world::state::Rest;
use crate::migration::{Call, Job, JobInput, MAX_VOTERS, Wait};
use crate::views;

impl World {
    /// Describes that a node gets an input of a hand-over.
    pub(crate) fn tell_given(&self, s: &Rest, node: usize, input: &JobInput, is_late: bool) -> String {
        let name = self.name(node as u8);
        match input {
            JobInput::Called { from, call } => {
                let late = if is_late { "the late call " } else { "" };
                format!("{name} hears {late}{} from {}", tell_call(call), self.named(from))
            }
            JobInput::View(input) => self.tell_view_input(node, input, is_late),
            JobInput::Overdue(job) => format!("at {name}, the outcome of the hand-over {job:?} is overdue"),
            JobInput::Proceed(job) | JobInput::Voters { job, .. } => {
                let waiting = self.jobs_at(s, node).iter().find(|it| it.name == *job);
                let why = match waiting.and_then(Job::waits_for) {
                    Some(Wait::Connected) => "is connected",
                    Some(Wait::SnapshotPossible) => "begins its snapshot",
                    Some(Wait::SnapshotSent) => "has sent its snapshot",
                    Some(Wait::OutputDrained) => "has sent nearly all writes",
                    Some(Wait::BufferApplied) => "has executed its buffer",
                    Some(Wait::Voters) => "chooses its voters",
                    Some(Wait::CaughtUp | Wait::Durable) => "has waited for the data files",
                    Some(Wait::EndOfTurn) | None => "goes on",
                };
                format!("the job of {name} {why}{}", self.which_job(s, node, *job))
            }
            JobInput::Repeat => format!("{name} repeats its requests"),
            JobInput::TidyUp(job) => format!("{name} finds out whether a node needs its record of {job:?}"),
            _ if self.shape.streams => format!("{name} finds out whether a node needs its records"),
            _ => format!("{name} forgets the records that no node needs"),
        }
    }

    /// Describes a call on its way to a node.
    pub(crate) fn tell_call_to(&self, node: usize, input: &JobInput) -> String {
        let Some((from, call)) = input.caller().zip(self.call_in_words(input)) else { return "?".into() };
        format!("{call} from {} to {}", self.named(&from), self.name(node as u8))
    }

    /// Names a call of a hand-over or about views.
    pub(crate) fn call_in_words(&self, input: &JobInput) -> Option<String> {
        match input {
            JobInput::Called { call, .. } => Some(tell_call(call)),
            JobInput::View(views::Input::Called(_, call)) => Some(self.tell_view_call(call)),
            _ => None,
        }
    }

    /// Returns a fact for each record of a node.
    pub(crate) fn record_facts(&self, s: &Rest, node: usize) -> impl Iterator<Item = Fact> {
        self.records(s, node).iter().map(|record| {
            let value = match (record.outcome(), record.accepted()) {
                (Some(outcome), _) if record.is_open() => {
                    format!("decided ({}), not applied", tell_outcome(outcome))
                }
                (Some(outcome), _) => format!("decided ({})", tell_outcome(outcome)),
                (None, Some(outcome)) => format!("undecided, has voted ({})", tell_outcome(outcome)),
                (None, None) => "undecided".into(),
            };
            Fact {
                topic: Topic::Condition,
                name: format!(
                    "record of {} from {}",
                    slots(&record.terms().slots),
                    self.named(&record.terms().source[0])
                ),
                value,
            }
        })
    }
}

fn tell_call(call: &Call) -> String {
    // A ballot is shown as its round and the position of its leader among the voters.
    let number = |ballot: &u64| match (ballot / MAX_VOTERS as u64, ballot % MAX_VOTERS as u64) {
        (0, _) => "ballot 0".to_owned(),
        (round, leader) => format!("ballot {round}.{leader}"),
    };
    let words = match call {
        Call::Confirm(_) => "CONFIRM".into(),
        Call::Confirmed(_) => "CONFIRMED".into(),
        Call::Prepare { ballot, .. } => format!("PREPARE ({})", number(ballot)),
        Call::Promise { ballot, accepted: None, .. } => format!("PROMISE ({})", number(ballot)),
        Call::Promise { ballot, accepted: Some((_, outcome)), .. } => {
            format!("PROMISE ({}, has voted: {})", number(ballot), tell_outcome(*outcome))
        }
        Call::Accept { ballot, outcome, .. } => {
            format!("ACCEPT ({}: {})", number(ballot), tell_outcome(*outcome))
        }
        Call::Accepted { ballot, .. } => format!("ACCEPTED ({})", number(ballot)),
        Call::Refused { ballot, .. } => format!("REFUSED ({})", number(ballot)),
        Call::Decided { outcome, .. } => format!("DECIDED ({})", tell_outcome(*outcome)),
        Call::Inquire { outcome: None, .. } => "INQUIRE".into(),
        Call::Inquire { outcome: Some(outcome), .. } => format!("INQUIRE ({})", tell_outcome(*outcome)),
        Call::Settled(_) => "SETTLED".into(),
        Call::Lacks(_) => "LACKS".into(),
        Call::Gone(_) => "GONE".into(),
    };
    format!("{words} of {:?}", call.job())
}

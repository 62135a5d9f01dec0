//! Tells the operator of each step of a move key by key, and of the state in which a stop leaves its slots.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::admin::manager::{Console, Move, Progress, Survey, ranges_text, set_of};
use crate::admin::reshard::MoveStep;
use crate::admin::{Error, Result};

/// A function that the operator calls after each step of a move.
type Observe<'a> = &'a mut dyn FnMut(&Move, MoveStep) -> ControlFlow<()>;

/// Does some work on a slot, and reports its steps to the console. If it was stopped, returns the
/// last step that was done.
pub(super) fn step(
    console: &mut dyn Console,
    survey: &Survey,
    it: &Move,
    slots: (usize, usize),
    work: &mut dyn FnMut(Observe<'_>) -> Result<ControlFlow<()>>,
) -> Result<Option<MoveStep>> {
    let mut told = Told::nothing();
    let is_known = |now: &&Move| survey.member(&now.from).and(survey.member(&now.to)).is_some();
    let ended = work(&mut |now, step| {
        told.hear(console, survey, Some(now).filter(is_known).unwrap_or(it), slots, step)
    })?;
    Ok(ended.is_break().then_some(told.last))
}

/// What the console was told about a slot.
pub(super) struct Told {
    /// The number of keys that have moved.
    keys: usize,
    /// The number of keys with two equal values that are not reported yet.
    equal: usize,
    /// The last step. The operator may be stopped while it waits, so a wait does not count.
    last: MoveStep,
}

impl Told {
    pub(super) fn nothing() -> Self {
        Self { keys: 0, equal: 0, last: MoveStep::Waiting }
    }

    /// Reports a step to the console. `slots` are the number of slots that were done before, and the
    /// number of all slots.
    pub(super) fn hear(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        it: &Move,
        slots: (usize, usize),
        step: MoveStep,
    ) -> ControlFlow<()> {
        let (from, to) = (survey.called(&it.from), survey.called(&it.to));
        match &step {
            MoveStep::Keys(n) => self.keys += n,
            MoveStep::Copies(equal, different) => {
                self.equal += equal;
                different.iter().for_each(|text| {
                    console.say(format_args!("Slot {}: {text}.", it.slot));
                });
            }
            MoveStep::NodeAtTarget | MoveStep::Closed if self.equal > 0 => console.detail(format_args!(
                "Slot {}: {} keys are at {from} and at {to} with equal values; one copy of each stays.",
                it.slot,
                std::mem::take(&mut self.equal)
            )),
            MoveStep::Ended(address) => console.warn(format_args!(
                "{address} does not answer. Waiting until its replica has replaced it, or until it runs again."
            )),
            _ => {}
        }
        if step != MoveStep::Waiting {
            let done = matches!(step, MoveStep::NodeAtOthers | MoveStep::Closed);
            let slots = (slots.0 + usize::from(done), slots.1);
            console.progress(&Progress { slot: it.slot, from: &from, to: &to, keys: self.keys, done, slots });
            // If the steps are repeated, some keys may have moved before the first one.
            if step != MoveStep::Importing || self.last == MoveStep::Waiting {
                self.last = step;
            }
        }
        if console.stopped() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// Returns the error of a run that was stopped after this step, which says how to continue.
pub(super) fn stopped(survey: &Survey, it: &Move, last: &MoveStep, (done, all): (usize, usize)) -> Error {
    let whole = matches!(last, MoveStep::NodeAtOthers | MoveStep::Closed);
    interrupted(survey, &state(survey, it, last), (done + usize::from(whole), all))
}

/// Returns the state of a slot after its last step, as a part of a sentence.
fn state(survey: &Survey, it: &Move, last: &MoveStep) -> String {
    let (from, to) = (survey.called(&it.from), survey.called(&it.to));
    match last {
        MoveStep::NodeAtOthers | MoveStep::Closed => "no slot is open".to_string(),
        MoveStep::Waiting => format!("slot {} is as it was", it.slot),
        MoveStep::Ended(address) => format!("slot {} is not done, and {address} does not answer", it.slot),
        MoveStep::Importing => format!("slot {} is IMPORTING at {to}, no key has moved", it.slot),
        MoveStep::Migrating | MoveStep::Keys(_) | MoveStep::Copies(..) => format!(
            "slot {} is open between {from} and {to}; clients find all its keys, at the source or by ASK",
            it.slot
        ),
        MoveStep::NodeAtTarget => format!("{to} owns slot {}, and {from} must still close it", it.slot),
        MoveStep::NodeAtSource => {
            format!("{to} owns slot {}, and the other masters will hear of it by gossip", it.slot)
        }
    }
}

/// Like [`state`], for all slots that were begun and are not done. They have one source and one
/// target.
pub(super) fn left_open(survey: &Survey, plan: &[Move], begun: &BTreeMap<u16, Told>) -> String {
    let open: Vec<&Move> = plan.iter().filter(|it| begun.contains_key(&it.slot)).collect();
    let first = match open[..] {
        [] => return "no slot is open".to_string(),
        [it] => return state(survey, it, &begun[&it.slot].last),
        [first, ..] => first,
    };
    let slots = ranges_text(&set_of(begun.keys().copied()));
    let ended = begun.values().find_map(|told| match &told.last {
        MoveStep::Ended(address) => Some(address),
        _ => None,
    });
    match ended {
        Some(address) => format!("slots {slots} are not done, and {address} does not answer"),
        None => format!(
            "slots {slots} are open between {} and {}; clients find all their keys, at the source or by ASK",
            survey.called(&first.from),
            survey.called(&first.to)
        ),
    }
}

/// Returns the error of a stopped run. `state` says which slots are open.
pub(super) fn interrupted(survey: &Survey, state: &str, (done, all): (usize, usize)) -> Error {
    Error::Interrupted(format!(
        "stopped: {done} of {all} slots are done, {state}.\nTo go on: run slotproof cluster fix {}, or this command again. \
            It finishes open slots first",
        survey.entry
    ))
}

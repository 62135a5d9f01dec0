//! Adds up the progress of single slots and jobs, and reports the [`Work`] of a whole change.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::time::Instant;

use slotproof_model::NodeId;

use crate::admin::Result;
use crate::admin::manager::{Console, Event, JobProgress, Move, Progress, Survey, Work};
use crate::admin::observe::{Checked, Reading};

/// A slot without keys takes about as long as this number of keys.
const KEYS_PER_SLOT: u64 = 500;

/// A console that also hears of the whole work.
pub(super) struct Tally<'a> {
    console: &'a mut dyn Console,
    begun: Instant,
    all_keys: u64,
    all_bytes: u64,
    /// The keys that have moved, of the slots that are done and of each other one.
    done_keys: u64,
    open: BTreeMap<u16, usize>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(
        console: &'a mut dyn Console,
        survey: &mut Survey,
        plan: &[Move],
        checked: &Checked,
    ) -> Self {
        let measured = checked.bytes.map(|bytes| (checked.keys as u64, bytes));
        let (all_keys, all_bytes) = measured.or_else(|| count(survey, plan).ok()).unwrap_or_default();
        Self { console, begun: Instant::now(), all_keys, all_bytes, done_keys: 0, open: BTreeMap::new() }
    }

    fn add(&mut self, at: &Progress<'_>) {
        self.open.insert(at.slot, at.keys);
        if at.done {
            self.done_keys += self.open.remove(&at.slot).unwrap_or(0) as u64;
        }
    }

    /// Reports the work. `copied` are the keys of a job, and `weight` is what a slot counts for.
    fn report(&mut self, (done, all): (usize, usize), copied: usize, weight: u64) {
        let keys = self.done_keys + (self.open.values().sum::<usize>() + copied) as u64;
        // Clients add and delete keys meanwhile.
        let all_keys = if done == all { keys } else { self.all_keys.max(keys) };
        let bytes_of = |keys: u64| (self.all_bytes as f64 * keys as f64 / self.all_keys.max(1) as f64) as u64;
        let units = |keys: u64, slots: usize| keys as f64 + (weight * slots as u64) as f64;
        self.console.advance(&Work {
            doing: &format!("{done} of {all} slots"),
            keys: Some(keys),
            all_keys: Some(all_keys),
            bytes: bytes_of(keys),
            all_bytes: Some(bytes_of(all_keys)),
            share: Some(units(keys, done) / units(all_keys, all).max(1.0)),
            elapsed: self.begun.elapsed(),
        });
    }
}

/// Counts the keys that move, and takes each for an average key of its source.
fn count(survey: &mut Survey, plan: &[Move]) -> Result<(u64, u64)> {
    let mut slots: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
    plan.iter().for_each(|it| slots.entry(it.from).or_default().push(it.slot));
    let (mut keys, mut bytes) = (0u64, 0u64);
    for (source, slots) in slots {
        let source = survey.peer(&source)?;
        let reading = Reading::take_sections(source, &[])?;
        let moving = source.keys_in_slots(&slots)?.into_values().fold(0, usize::saturating_add) as u64;
        let held = reading.number("used_memory_dataset").or(reading.number("used_memory"));
        let average = held.zip(reading.keys()).and_then(|(bytes, keys)| bytes.checked_div(keys as u64));
        keys = keys.saturating_add(moving);
        bytes = bytes.saturating_add(moving.saturating_mul(average.unwrap_or(0)));
    }
    Ok((keys, bytes))
}

impl Console for Tally<'_> {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        self.console.say(text);
    }

    fn event(&mut self, event: &Event) {
        self.console.event(event);
    }

    fn is_verbose(&self) -> bool {
        self.console.is_verbose()
    }

    fn detail(&mut self, text: fmt::Arguments<'_>) {
        self.console.detail(text);
    }

    fn status(&mut self, text: fmt::Arguments<'_>) {
        self.console.status(text);
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        self.console.ask(question)
    }

    fn progress(&mut self, at: &Progress<'_>) {
        self.add(at);
        self.report(at.slots, 0, KEYS_PER_SLOT);
        self.console.progress(at);
    }

    fn job_progress(&mut self, at: &JobProgress<'_>) {
        self.report(at.slots, at.keys.0, 1);
        self.console.job_progress(at);
    }

    fn job_done(&mut self, slots: &[Progress<'_>]) {
        slots.iter().for_each(|slot| self.add(slot));
        slots.last().into_iter().for_each(|last| self.report(last.slots, 0, 1));
        self.console.job_done(slots);
    }

    fn stopped(&mut self) -> bool {
        self.console.stopped()
    }
}

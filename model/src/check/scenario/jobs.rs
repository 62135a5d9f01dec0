//! Reads the lines of scripts that start or cancel an atomic migration. A scenario with such a line
//! is a *world with jobs*: its replicas read ordered streams, and its writes have a budget.

use super::{FaultKind, Options, Refusal, Scenario, ScenarioError, ScriptStep};
use crate::input::{Dice, Input};
use crate::migration::{Export, JobCommand, JobInput};
use crate::types::slot::{Slot, SlotSet};

/// The commands of atomic migrations, each with its form.
pub(super) const JOB_COMMANDS: [(&str, &str); 3] = [
    ("MIGRATESLOTS", "MIGRATESLOTS SLOTSRANGE FIRST LAST... NODE NODE, with one or more such groups"),
    ("CANCELSLOTMIGRATIONS", "CANCELSLOTMIGRATIONS"),
    ("MIGRATION", "MIGRATION IMPORT FIRST LAST... or MIGRATION CANCEL ALL"),
];

impl ScriptStep {
    /// Whether the step starts or cancels an atomic migration.
    pub(crate) fn is_job_command(&self) -> bool {
        matches!(self, Self::Command { input: Input::Job(JobInput::Command { .. }), .. })
    }
}

impl Scenario {
    /// Returns whether some script starts or cancels an atomic migration.
    pub fn has_jobs(&self) -> bool {
        self.all_steps().any(|step| step.is_job_command())
    }

    /// Returns whether some node has Redis's migration, and the world uses it.
    pub(super) fn has_redis_jobs(&self) -> bool {
        self.has_jobs() && (0..self.nodes.len()).any(|node| self.imports_slots(node))
    }

    /// Returns whether some node has the hand-over, and the world uses it.
    pub fn has_handovers(&self) -> bool {
        let hands_over =
            |node: &super::NodeSpec| self.rules_of(node.rules.as_deref()).is_ok_and(|it| it.hands_over);
        self.has_jobs() && self.nodes.iter().any(hands_over)
    }

    fn imports_slots(&self, node: usize) -> bool {
        self.rules_of(self.nodes[node].rules.as_deref()).is_ok_and(|rules| rules.imports_slots)
    }

    /// Reads a line with one of [`JOB_COMMANDS`].
    pub(super) fn job_step(
        &self,
        at: usize,
        text: &str,
        refusal: Refusal,
    ) -> Result<ScriptStep, ScenarioError> {
        let command = self.job_command(text)?;
        // A server wants the word ALL.
        let text = if command == JobCommand::Cancel(None) { "MIGRATION CANCEL ALL" } else { text };
        let input = Input::Job(JobInput::Command { command, dice: Dice::Least });
        Ok(ScriptStep::Command { at, input, text: text.into(), refusal })
    }

    /// Reads `A -> B: MOVE 1 2 ATOMIC` and `A -> B: CANCEL`, and returns `None` for other words. The
    /// step has the command of Redis if the target has Redis's migration, and else that of Valkey.
    pub(super) fn portable_job_step(
        &self,
        (from, to): (usize, usize),
        words: &[&str],
        refusal: Refusal,
    ) -> Option<Result<ScriptStep, ScenarioError>> {
        let is_redis = self.imports_slots(to);
        let text = match words {
            [word] if is(word, "CANCEL") && is_redis => "MIGRATION CANCEL ALL".to_owned(),
            [word] if is(word, "CANCEL") => "CANCELSLOTMIGRATIONS".to_owned(),
            [first, slots @ .., last] if is(first, "MOVE") && is(last, "ATOMIC") && !slots.is_empty() => {
                let ranges: Vec<String> = slots.iter().map(|slot| format!("{slot} {slot}")).collect();
                match (ranges.join(" "), &self.nodes[to].name) {
                    (ranges, _) if is_redis => format!("MIGRATION IMPORT {ranges}"),
                    (ranges, target) => format!("MIGRATESLOTS SLOTSRANGE {ranges} NODE {target}"),
                }
            }
            _ => return None,
        };
        if from == to {
            return Some(Err(ScenarioError("it moves slots from a node to itself".into())));
        }
        Some(self.job_step(if is_redis { to } else { from }, &text, refusal))
    }

    /// Reads the text of a command.
    fn job_command(&self, text: &str) -> Result<JobCommand, ScenarioError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let form = JOB_COMMANDS.iter().find(|(name, _)| words.first().is_some_and(|word| is(word, name)));
        let wrong = || ScenarioError(format!("it reads {}", form.map_or("?", |(_, form)| form)));
        match words.as_slice() {
            [word] if is(word, "CANCELSLOTMIGRATIONS") => Ok(JobCommand::CancelSlotMigrations),
            [word, groups @ ..] if is(word, "MIGRATESLOTS") && !groups.is_empty() => {
                let (mut exports, mut rest) = (Vec::new(), groups);
                while let [first, tail @ ..] = rest {
                    let end =
                        tail.iter().position(|word| is(word, "NODE")).filter(|_| is(first, "SLOTSRANGE"));
                    let Some((ranges, [_, target, more @ ..])) = end.map(|end| tail.split_at(end)) else {
                        return Err(wrong());
                    };
                    exports.push(Export::new(self.ranges(ranges, wrong)?, self.id_of(target)?));
                    rest = more;
                }
                Ok(JobCommand::MigrateSlots(exports))
            }
            [word, ..] if !is(word, "MIGRATION") => Err(wrong()),
            [_, what, ranges @ ..] if is(what, "IMPORT") => {
                Ok(JobCommand::Import(self.ranges(ranges, wrong)?))
            }
            [_, what] if is(what, "CANCEL") => Ok(JobCommand::Cancel(None)),
            [_, what, all] if is(what, "CANCEL") && is(all, "ALL") => Ok(JobCommand::Cancel(None)),
            _ => Err(wrong()),
        }
    }

    /// Reads pairs of a first and a last slot. `wrong` returns the error for words of another form.
    fn ranges(&self, words: &[&str], wrong: impl Fn() -> ScenarioError) -> Result<SlotSet, ScenarioError> {
        let numbers: Vec<u16> =
            words.iter().map(|word| word.parse().map_err(|_| wrong())).collect::<Result<_, _>>()?;
        if numbers.is_empty() {
            return Err(wrong());
        }
        let mut slots = SlotSet::new(self.slots);
        for range in numbers.chunks(2) {
            let &[first, last] = range else { return Err(wrong()) };
            if first > last {
                return Err(ScenarioError(format!("the range {first} {last} ends before it begins")));
            }
            self.slot(last)?;
            if let Some(slot) = (first..=last).find(|&slot| !slots.insert(Slot::new(slot))) {
                return Err(ScenarioError(format!("it names slot {slot} twice")));
            }
        }
        Ok(slots)
    }

    /// Refuses keys that a world with jobs cannot honour.
    pub(super) fn check_jobs(&self) -> Result<(), ScenarioError> {
        let what = match self.has_jobs() {
            true if self.streams.is_some()
                && self.options.migration_writes != Options::default().migration_writes =>
            {
                "`migration_writes = 1` in [options] beside [streams], which has the budget `writes`"
            }
            true if self.given_faults().any(|kind| kind == FaultKind::TakenAddress) => "no `taken_addresses`",
            true if self.changes_addresses() => "no `START NEW-ADDRESS`",
            true if self.nodes.iter().flat_map(|node| &node.believes).any(|it| it.address_of.is_some()) => {
                "no `address_of`"
            }
            _ => return Ok(()),
        };
        Err(ScenarioError(format!("a world with an atomic migration wants {what}")))
    }
}

fn is(word: &str, keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword)
}

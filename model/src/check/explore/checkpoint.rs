//! Writes what a search has found since its last checkpoint, and reads all of it again. States, parts
//! and contents keep their numbers, so a resumed search is the same search.

use std::iter::successors;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Explorable;
use super::expand::Failure;
use super::journal::{Identity, Journal, damaged, refused};
use super::parts::Pair;
use super::search::{STOPPED, Search};
use super::storage::{Budget, StorageError};

/// What a model keeps outside of its states: numbered contents to which the states refer, and notes
/// of what has happened.
pub(in crate::check) trait Tables {
    fn identity(&self) -> Identity;

    /// Returns the length of each table, in the order in which they have to be filled.
    fn lens(&self) -> Vec<usize>;

    fn entry(&self, table: usize, number: u32) -> postcard::Result<Vec<u8>>;

    /// Adds an entry if it is new, and returns its number.
    fn add_entry(&self, table: usize, bytes: &[u8]) -> Option<u32>;

    fn notes(&self) -> postcard::Result<Vec<u8>>;

    fn add_notes(&self, bytes: &[u8]) -> Option<()>;
}

/// The greatest number of values in a record.
const RECORD: usize = 1 << 13;
/// A long level has a checkpoint each time that this number of states is expanded.
const STATES_BETWEEN: u32 = 1 << 23;

#[derive(Serialize, Deserialize)]
enum Record {
    /// Entries of a table of the model, from a number on.
    Contents(usize, u32, Vec<Vec<u8>>),
    /// Encodings of the first or the second part, from a number on.
    Parts(usize, u32, Vec<Vec<u8>>),
    States(Vec<[u32; 2]>),
    Onward(Vec<u32>),
    Open(Vec<u32>),
    /// The next bits of the parents.
    Parents(Vec<bool>),
    Position(Position),
}

/// All of a search that does not grow with its states.
#[derive(Serialize, Deserialize)]
struct Position {
    expanded: u32,
    depth: usize,
    level_end: u32,
    level_is_whole: bool,
    complete_depth: usize,
    generated: u64,
    bounds: Vec<String>,
    failures: Vec<Option<(u32, Option<usize>)>>,
    quiescent_not_bottom: Option<(u32, usize)>,
    notes: Vec<u8>,
}

/// The lengths of all that grows.
#[derive(Default, PartialEq)]
struct Lens {
    contents: Vec<usize>,
    parts: [usize; 2],
    states: usize,
    onward: usize,
    open: usize,
    parents: usize,
}

/// The checkpoint of a running search.
pub(super) struct Checkpoint<'a> {
    journal: Journal,
    tables: &'a dyn Tables,
    written: Lens,
}

impl<M: Explorable> Search<'_, M> {
    fn identity(&self, tables: &dyn Tables) -> Identity {
        let mut identity = tables.identity();
        let names: Vec<&str> = self.properties.iter().map(|property| property.name()).collect();
        identity.options.push(format!("the properties {names:?}"));
        identity.options.push(format!("at most {} states", self.explorer.max_states));
        identity
    }

    fn lens(&self, tables: &dyn Tables) -> Lens {
        Lens {
            contents: tables.lens(),
            parts: self.parts.lens(),
            states: self.store.len(),
            onward: self.onward.len(),
            open: self.open.len(),
            parents: self.parents.bits(),
        }
    }

    pub(super) fn begin_checkpoint<'t>(
        &self,
        folder: &Path,
        tables: &'t dyn Tables,
    ) -> Result<Checkpoint<'t>, StorageError> {
        let journal = Journal::create(folder, self.identity(tables))?;
        Ok(Checkpoint { journal, tables, written: Lens::default() })
    }

    /// Returns whether a level has ended, or has been long.
    pub(super) fn is_due(&self, checkpoint: &Checkpoint<'_>) -> bool {
        self.expanded == self.level_end || self.expanded - checkpoint.written.onward as u32 >= STATES_BETWEEN
    }

    /// Writes a checkpoint. No thread may expand states meanwhile.
    pub(super) fn save(&self, checkpoint: &mut Checkpoint<'_>) -> Result<(), StorageError> {
        let Checkpoint { journal, tables, written } = checkpoint;
        let now = self.lens(*tables);
        if now == *written {
            return Ok(());
        }
        let unwritable = |e| StorageError(format!("a checkpoint cannot be written: {e}"));
        for (table, &len) in now.contents.iter().enumerate() {
            for numbers in records(written.contents.get(table).copied().unwrap_or(0)..len) {
                let entries: Result<_, _> = numbers.clone().map(|n| tables.entry(table, n as u32)).collect();
                journal.append(&Record::Contents(
                    table,
                    numbers.start as u32,
                    entries.map_err(unwritable)?,
                ))?;
            }
        }
        for part in 0..2 {
            for numbers in records(written.parts[part]..now.parts[part]) {
                let encodings = numbers.clone().map(|n| self.parts.get(part, n as u32).to_vec()).collect();
                journal.append(&Record::Parts(part, numbers.start as u32, encodings))?;
            }
        }
        for numbers in records(written.states..now.states) {
            journal.append(&Record::States(numbers.map(|n| self.store.get(n as u32).halves()).collect()))?;
        }
        for numbers in records(written.onward..now.onward) {
            journal
                .append(&Record::Onward(numbers.map(|n| self.onward.get(n as u32).halves()[0]).collect()))?;
        }
        for places in records(written.open..now.open) {
            journal.append(&Record::Open(self.open[places].to_vec()))?;
        }
        for places in records(written.parents..now.parents) {
            journal.append(&Record::Parents(places.map(|at| self.parents.bit(at)).collect()))?;
        }
        journal.append(&Record::Position(Position {
            expanded: self.expanded,
            depth: self.depth,
            level_end: self.level_end,
            level_is_whole: self.level_is_whole,
            complete_depth: self.complete_depth,
            generated: self.generated,
            bounds: self.bounds.iter().filter(|name| **name != STOPPED).map(ToString::to_string).collect(),
            failures: self.failures.iter().map(|found| found.map(|it| (it.state, it.action))).collect(),
            quiescent_not_bottom: self.quiescent_not_bottom,
            notes: tables.notes().map_err(unwritable)?,
        }))?;
        *written = now;
        journal.commit()
    }

    /// Reads a checkpoint into a search that has no states yet, and tells its violations again.
    pub(super) fn resume<'t>(
        &mut self,
        folder: &Path,
        tables: &'t dyn Tables,
        budget: &mut Budget,
    ) -> Result<Checkpoint<'t>, StorageError> {
        let misfit = || damaged(folder, "its records do not fit together");
        let mut last = None;
        let journal = Journal::resume(folder, self.identity(tables), &mut |record| {
            self.add_record(record, tables, &mut last).ok_or_else(misfit)?;
            self.make_room(budget, &mut [])
                .map_err(|why| refused(folder, format_args!("cannot be loaded: {why}")))
        })?;
        last.and_then(|position| self.go_to(position, tables)).ok_or_else(misfit)?;
        for failure in self.failures.iter().flatten() {
            let states = successors(Some(failure.state), |state| self.parents.get(*state)).count();
            let steps = states - 1 + usize::from(failure.action.is_some());
            (self.explorer.on_violation)(self.properties[failure.property].name(), steps);
        }
        Ok(Checkpoint { journal, tables, written: self.lens(tables) })
    }

    fn add_record(&mut self, record: Record, tables: &dyn Tables, last: &mut Option<Position>) -> Option<()> {
        match record {
            Record::Contents(table, first, entries) => {
                let keeps = |(number, bytes): (u32, &Vec<u8>)| tables.add_entry(table, bytes) == Some(number);
                (first..).zip(&entries).all(keeps).then_some(())?;
            }
            Record::Parts(part, first, encodings) => {
                let keeps = |(number, bytes): (u32, &Vec<u8>)| self.parts.number(part, bytes) == number;
                (part < 2 && (first..).zip(&encodings).all(keeps)).then_some(())?;
            }
            Record::States(states) => {
                states.into_iter().for_each(|[first, second]| self.store.add_new(Pair::new(first, second)));
            }
            Record::Onward(targets) => targets.into_iter().for_each(|to| self.onward.push(Pair::new(to, 0))),
            Record::Open(states) => self.open.extend(states),
            Record::Parents(bits) => {
                for is_state in bits {
                    if is_state { self.parents.add_state() } else { self.parents.end_parent() }
                }
            }
            Record::Position(position) => *last = Some(position),
        }
        Some(())
    }

    fn go_to(&mut self, position: Position, tables: &dyn Tables) -> Option<()> {
        let expanded = position.expanded as usize;
        (self.onward.len() == expanded && self.parents.bits() == self.store.len() + expanded + 1)
            .then_some(())?;
        (self.expanded, self.depth, self.level_end) = (position.expanded, position.depth, position.level_end);
        (self.level_is_whole, self.complete_depth) = (position.level_is_whole, position.complete_depth);
        (self.generated, self.quiescent_not_bottom) = (position.generated, position.quiescent_not_bottom);
        // A report has the names of bounds as constants. They are a few short words.
        self.bounds = position.bounds.into_iter().map(|name| &*name.leak()).collect();
        for (property, (failure, found)) in self.failures.iter_mut().zip(position.failures).enumerate() {
            *failure = found.map(|(state, action)| Failure { property, state, action });
        }
        tables.add_notes(&position.notes)
    }
}

/// Divides values into records.
fn records(all: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    all.clone().step_by(RECORD).map(move |start| start..all.end.min(start + RECORD))
}

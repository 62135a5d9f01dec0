//! Writes what a search has found since its last checkpoint, and reads all of it again. States keep their
//! numbers, so a resumed search is the same search. Several processes save at the same moments, and go on
//! from the last one that all have.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::codec::{Reader, Writer};
use super::found::Found;
use super::journal::{Identity, Journal, Start, build, refused};
use super::search::Search;
use super::spread::Origin;
use super::storage::Budget;
use super::{Pair, Travels};

/// The greatest number of values in a record.
const RECORD: usize = 1 << 13;
/// A long level has a checkpoint each time that this number of states is expanded for each process.
const STATES_BETWEEN: usize = 1 << 23;

#[derive(Serialize, Deserialize)]
enum Record {
    /// A new [`Writer`] has written what follows.
    Restart,
    Tables(Vec<u8>),
    States(Vec<u8>),
    Onward(Vec<[u32; 2]>),
    Open(Vec<u32>),
    /// The next bits of the parents.
    Parents(Vec<bool>),
    Origins(Vec<Origin>),
    /// All of a search that does not grow with its states.
    Position {
        level_ends: Vec<u32>,
        complete_depth: usize,
        found: Found,
        notes: Vec<u8>,
    },
}

/// The checkpoint of a running search.
pub(super) struct Checkpoint<M: Travels> {
    journal: Journal,
    run: u64,
    writer: Option<Writer<M>>,
    /// [`Search::lens`] at the last commit, and the number of states that all processes had expanded.
    written: [usize; 5],
    expanded: Option<usize>,
}

impl<M: Travels> Checkpoint<M> {
    /// Returns whether a level has ended, or has been long.
    pub(super) fn is_due(&self, Search { total, processes, .. }: &Search<'_, M>) -> bool {
        total.left_in_level == 0
            || (total.states - total.frontier - self.expanded.unwrap_or(0)) / processes >= STATES_BETWEEN
    }

    /// Writes a checkpoint. No thread may expand states meanwhile. Beyond its limit of states a search drops
    /// successors, so the last checkpoint within that limit stays the last one.
    pub(super) fn save(&mut self, search: &Search<'_, M>) -> io::Result<()> {
        let (model, total, now) = (search.explorer.model, &search.total, search.lens());
        let expanded = Some(total.states - total.frontier);
        if expanded == self.expanded || total.is_full || total.states > search.explorer.max_states {
            return Ok(());
        }
        let mut draft = self.journal.draft(self.run, search.level_ends.len() + 1)?;
        if self.writer.is_none() {
            draft.append(&Record::Restart)?;
        }
        let (writer, mut tables) = (self.writer.get_or_insert_with(Writer::new), Vec::new());
        model.write_tables(&mut writer.contents, true, &mut tables);
        draft.append(&Record::Tables(tables))?;
        let [states, onward, open, parents, origins] =
            std::array::from_fn(|n| records(self.written[n]..now[n]));
        let states = states.map(|numbers| {
            let mut bytes = Vec::new();
            numbers.for_each(|n| writer.write(model, &search.parts, search.store.get(n as u32), &mut bytes));
            Record::States(bytes)
        });
        let onward =
            onward.map(|all| Record::Onward(all.map(|n| search.onward.get(n as u32).halves()).collect()));
        let open = open.map(|all| Record::Open(search.open[all].to_vec()));
        let parents = parents.map(|all| Record::Parents(all.map(|at| search.parents.bit(at)).collect()));
        let origins = origins.map(|all| Record::Origins(search.origins[all].to_vec()));
        for record in states.chain(onward).chain(open).chain(parents).chain(origins) {
            draft.append(&record)?;
        }
        draft.append(&Record::Position {
            level_ends: search.level_ends.clone(),
            complete_depth: search.complete_depth,
            found: search.found.clone(),
            notes: model.write_notes(),
        })?;
        (self.written, self.expanded) = (now, expanded);
        draft.commit()
    }
}

impl<M: Travels> Search<'_, M> {
    /// Returns the lengths of all that grows.
    fn lens(&self) -> [usize; 5] {
        [self.store.len(), self.onward.len(), self.open.len(), self.parents.bits(), self.origins.len()]
    }

    /// Opens the checkpoint, if there is to be one, and reads it into a search that has no states yet. No
    /// file changes before all processes have read theirs.
    pub(super) fn start(
        &mut self,
        start: Start,
        folder: Option<&Path>,
        mut identity: Identity,
        budget: &mut Budget,
    ) -> io::Result<Option<Checkpoint<M>>> {
        let names: Vec<&str> = self.properties.iter().map(|property| property.name()).collect();
        identity.options.push(format!("the properties {names:?}"));
        if self.peers.is_some() {
            self.agree(&identity, (folder.is_some(), start))?;
        }
        let folder = match folder {
            None if start == Start::Resume => {
                return Err(io::Error::other("no checkpoint is named that could be resumed"));
            }
            None => return Ok(None),
            Some(folder) => folder,
        };
        let mut journal = Journal::open(folder, identity, (self.process, self.processes), start)?;
        let runs = self.gather(Vec::from_iter(journal.commits().iter().map(|it| it.run)))?;
        let commits = common_commits(&runs)?;
        journal.commits().truncate(commits);
        self.load(&journal, budget)
            .map_err(|why| refused(folder, format_args!("cannot be loaded: {why}")))?;
        let all = self.gather((RandomState::new().hash_one(()), self.store.len(), self.onward.len()))?;
        let (states, most) = (all.iter().map(|it| it.1).sum::<usize>(), self.explorer.max_states);
        if states > most {
            return Err(refused(
                folder,
                format_args!("has {states} states, and this search has at most {most} states"),
            ));
        }
        journal.write_manifest()?;
        let expanded = (commits > 0).then(|| all.iter().map(|it| it.2).sum());
        Ok(Some(Checkpoint { journal, run: all[0].0, writer: None, written: self.lens(), expanded }))
    }

    /// Checks that all processes explore the same world in the same way. The least limit of states counts.
    fn agree(&mut self, identity: &Identity, saves: (bool, Start)) -> io::Result<()> {
        let all = self.gather((build()?, identity.clone(), saves, self.explorer.max_states))?;
        for (process, (their_build, theirs, their_saves, most)) in all.into_iter().enumerate() {
            self.explorer.max_states = self.explorer.max_states.min(most);
            let what = match identity.difference(&theirs) {
                _ if their_build != build()? => "another build of the program".into(),
                Some(how) => format!("another world, or other rules: its search {how}"),
                None if their_saves != saves => "other options --checkpoint and --resume".into(),
                None => continue,
            };
            return Err(io::Error::other(format!("process {process} has {what}")));
        }
        Ok(())
    }

    fn load(&mut self, journal: &Journal, budget: &mut Budget) -> io::Result<()> {
        let (model, mut reader, mut cache) = (self.explorer.model, Reader::<M>::new(), M::Cache::default());
        journal.read(&mut |record| {
            match record {
                Record::Restart => reader = Reader::new(),
                Record::Tables(bytes) => model.read_tables(&mut reader.contents, true, &mut &bytes[..])?,
                Record::States(bytes) => {
                    let mut input = bytes.as_slice();
                    while !input.is_empty() {
                        let mut state = reader.read(model, &self.parts, &mut input)?;
                        if !M::KEEPS_REPRESENTATIVES {
                            state = model.representative(&mut cache, &self.parts, state);
                        }
                        self.store.add_new(state);
                    }
                }
                Record::Onward(all) => {
                    all.into_iter().for_each(|[to, at]| self.onward.push(Pair::new(to, at)))
                }
                Record::Open(states) => self.open.extend(states),
                Record::Parents(bits) => {
                    for is_state in bits {
                        if is_state { self.parents.add_state() } else { self.parents.end_parent() }
                    }
                }
                Record::Origins(origins) => self.origins.extend(origins),
                Record::Position { level_ends, complete_depth, found, notes } => {
                    if self.parents.bits() != self.store.len() + self.onward.len() + 1 {
                        return Err(io::Error::other("its records do not fit together"));
                    }
                    (self.level_ends, self.complete_depth, self.found) = (level_ends, complete_depth, found);
                    self.expanded = self.onward.len() as u32;
                    model.read_notes(&notes)?;
                }
            }
            self.make_room(budget).map_err(|why| io::Error::other(why.to_string()))
        })
    }
}

/// Returns the number of commits that all processes have, from the run of each commit. A process that was
/// killed may lack the last one. If it lacks more, the others would lose their work.
fn common_commits(runs: &[Vec<u64>]) -> io::Result<usize> {
    let (behind, common) = runs.iter().map(Vec::len).enumerate().min_by_key(|it| it.1).unwrap_or_default();
    if let Some(other) = runs.iter().position(|other| other[..common] != runs[0][..common]) {
        return Err(io::Error::other(format!("process {other} has the checkpoint of another search")));
    }
    if runs.iter().any(|other| other.len() > common + 1) {
        return Err(io::Error::other(format!(
            "process {behind} has an older copy of its checkpoint than the others"
        )));
    }
    Ok(common)
}

/// Divides values into records.
fn records(all: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    all.clone().step_by(RECORD).map(move |start| start..all.end.min(start + RECORD))
}

//! A search that several processes share. Each stores and expands the states that it owns.
//!
//! All processes run the same code in rounds, and each round ends with [`Mesh::exchange`]. They go
//! through the levels together, so depths and the lengths of paths are those of one process. In the
//! end each process has the whole report.
//!
//! The numbers of a state differ between processes. So its owner follows from a digest of the
//! content of its first part, and `codec` translates the numbers. The digest decides only where a
//! state is stored: the owner compares states exactly.

mod bottoms;
mod codec;
mod journal;
mod levels;
mod paths;
mod post;
mod share;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Explorable, Explorer, Pair, Parts, Report};
pub(in crate::check) use codec::{read_number, write_number};
use post::Post;
use share::Share;

/// The connections between the processes of a search.
pub trait Mesh {
    /// Returns the number of this process, from 0.
    fn process(&self) -> usize;

    /// Returns the number of all processes, which is at most 65,535.
    fn processes(&self) -> usize;

    /// Sends one parcel to each process, this one included, and waits for one from each. Both lists
    /// are in the order of the processes.
    ///
    /// # Errors
    /// If a process is lost.
    fn exchange(&mut self, parcels: Vec<Vec<u8>>) -> io::Result<Vec<Vec<u8>>>;
}

/// The settings of one process of a shared search.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Spread {
    /// The number of threads that expand states in this process. 0 counts as 1.
    pub threads: usize,
    /// The directory in which each level is saved. Processes may share it.
    pub checkpoint: Option<PathBuf>,
    /// Whether the search goes on from the last level that all processes have saved.
    pub resume: bool,
}

impl Spread {
    /// Returns a digest of the program that runs. All processes and their checkpoints must have the
    /// same one.
    ///
    /// # Errors
    /// If the program cannot be read.
    pub fn build() -> io::Result<u64> {
        let build = super::journal::build().map_err(|e| io::Error::other(e.to_string()))?;
        Ok(BuildHasherDefault::<DefaultHasher>::new().hash_one(build))
    }
}

/// How a search was divided.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Division {
    /// The work of each process.
    pub processes: Vec<Work>,
    /// The level from which the search was resumed.
    pub resumed_at: Option<usize>,
    /// The first process whose callback for progress has ended the search.
    pub stopped_by: Option<usize>,
    /// The number of times that the processes have waited for each other.
    pub rounds: u64,
    /// The number of states that were explored again in one place, to find the bottom components
    /// with several states.
    pub remainder: usize,
}

/// What one process has done.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Work {
    /// The number of its states in each level.
    pub levels: Vec<usize>,
    /// The number of bytes in its parcels to other processes.
    pub bytes_sent: u64,
}

impl Work {
    /// Returns the number of states that the process owns.
    pub fn states(&self) -> usize {
        self.levels.iter().sum()
    }
}

impl Division {
    /// Returns the sum of the largest share of each level. The processes wait for each other after
    /// a level, so a search takes as long as the expansion of this number of states.
    pub fn critical_states(&self) -> usize {
        let depth = self.processes.iter().map(|work| work.levels.len()).max().unwrap_or(0);
        let largest = |level| self.processes.iter().filter_map(|work| work.levels.get(level)).max().copied();
        (0..depth).filter_map(largest).sum()
    }
}

/// A model whose states can go to another process, although their parts contain numbers that only
/// this process knows. [`Explorer::run_together`] needs it.
pub trait Travels: Explorable + Sync {
    /// What was written for one reader so far.
    type Written: Default;
    /// What was read from one writer so far.
    type Read: Default;
    /// Answers that [`Travels::digest`] and [`Travels::representative`] remember.
    type Cache: Default;

    /// Returns a digest of everything that decides which states and steps the model has.
    fn world_digest(&self) -> io::Result<u64>;

    /// Returns a digest of a first part. It is the same in every process, and for all states that
    /// have one representative.
    fn digest(&self, cache: &mut Self::Cache, first: &[u8]) -> u64;

    /// Appends the encoding of a part, with all contents that the reader lacks.
    fn write_part(&self, written: &mut Self::Written, part: usize, bytes: &[u8], out: &mut Vec<u8>);

    /// Reads what [`Travels::write_part`] has written, and returns this process's encoding of the part.
    fn read_part(&self, read: &mut Self::Read, part: usize, input: &mut &[u8]) -> io::Result<Vec<u8>>;

    /// Returns the state that this process explores in the place of one that another process has found.
    fn representative(&self, cache: &mut Self::Cache, parts: &Parts, state: Pair) -> Pair;

    /// Returns what the model has noted during the search, apart from states.
    fn write_notes(&self) -> Vec<u8>;

    /// Adds the notes of another process, or of an earlier run.
    fn read_notes(&self, notes: &[u8]) -> io::Result<()>;
}

impl<M: Explorable> Explorer<'_, M> {
    /// Explores the model together with the other processes. An error in one process is an error
    /// in all of them. Each gets the report, whose counts, results and lengths of paths are those of
    /// [`Explorer::run`].
    ///
    /// The limit of states, a violation or the callback for progress end the search only after a
    /// round. Bottom components with several states are not judged in a search that has ended early.
    ///
    /// # Errors
    /// If a process is lost, has another model or build, or cannot use its checkpoint.
    pub fn run_together(self, mesh: &mut dyn Mesh, settings: &Spread) -> io::Result<(Report<M>, Division)>
    where
        M: Travels,
    {
        let mut share = Share::new(self, Post::new(mesh), settings.threads);
        let result = share.run(settings);
        result.map_err(|e| share.post.fail(e))
    }
}

impl<M: Travels> Share<'_, M> {
    fn run(&mut self, settings: &Spread) -> io::Result<(Report<M>, Division)> {
        let ending = self.explore(settings)?;
        let larger = if ending.bound.is_none() { self.larger_bottoms()? } else { bottoms::Larger::default() };
        let report = self.report(&ending, &larger)?;
        for notes in self.post.gather(&self.model.write_notes())? {
            self.model.read_notes(&notes)?;
        }
        let levels = (1..=self.level_ends.len()).map(|level| self.level(level).len()).collect();
        // Nothing can fail after this last round, so all processes have a report, or none has.
        let processes = self.post.gather(&Work { levels, bytes_sent: self.post.bytes_sent })?;
        let levels::Ending { resumed_at, stopped_by, .. } = ending;
        let (rounds, remainder) = (self.post.rounds, larger.remainder);
        Ok((report, Division { processes, resumed_at, stopped_by, rounds, remainder }))
    }
}

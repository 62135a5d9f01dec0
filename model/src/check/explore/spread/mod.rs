//! What a search adds if several processes share it. Each stores and expands the states that it owns.
//!
//! All processes run the same code in rounds, and each round ends with [`Mesh::exchange`]. They go
//! through the levels together, so depths and the lengths of paths are those of one process. In the
//! end each process has the whole report.
//!
//! The numbers of a state differ between processes. So its owner follows from a digest of its
//! content, and `codec` translates the numbers. The digest decides only where a
//! state is stored: the owner compares states exactly.

mod bottoms;
mod exchange;
mod peers;
mod post;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;

use serde::{Deserialize, Serialize};

use super::Explorable;
use super::search::{Search, Stop};
pub(super) use exchange::Origin;
pub(super) use peers::{CHUNK, Peers};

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

/// Returns a digest of the program that runs. All processes and their checkpoints must have the
/// same one.
///
/// # Errors
/// If the program cannot be read.
pub fn build_digest() -> io::Result<u64> {
    let build = super::journal::build()?;
    Ok(BuildHasherDefault::<DefaultHasher>::new().hash_one(build))
}

/// How a search was divided.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Division {
    /// The work of each process.
    pub processes: Vec<Work>,
    /// The level from which the search was resumed.
    pub resumed_at: Option<usize>,
    /// The first process whose callback for progress or lack of memory has ended the search.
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

impl<M: Explorable> Search<'_, M> {
    /// Ends a search: each process gets the notes of the others, and learns what they have done.
    pub(super) fn division(&mut self, resumed_at: Option<usize>) -> io::Result<Division> {
        self.peers.as_mut().map_or(Ok(()), Peers::exchange_notes)?;
        let ends = [&[0], &self.level_ends[..], &[self.store.len() as u32]].concat();
        let levels = ends.windows(2).map(|ends| (ends[1] - ends[0]) as usize).collect();
        let (bytes_sent, remainder) =
            self.peers.as_ref().map_or((0, 0), |it| (it.post.bytes_sent, it.remainder));
        // Nothing can fail after this last round, so all processes have a report, or none has.
        let (processes, remainders): (_, Vec<_>) =
            self.gather((Work { levels, bytes_sent }, remainder))?.into_iter().unzip();
        let stopped = self.stopped.as_ref().filter(|(_, why)| !matches!(why, Stop::States | Stop::Violation));
        let (stopped_by, rounds) =
            (stopped.map(|it| it.0), self.peers.as_ref().map_or(0, |it| it.post.rounds));
        Ok(Division { processes, resumed_at, stopped_by, rounds, remainder: remainders[0] })
    }
}

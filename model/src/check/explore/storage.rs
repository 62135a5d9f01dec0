//! Keeps a search within its memory: caches have a budget, and states that do not fit go to the disk.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use super::Explorable;
use super::search::{Search, Stop};

/// What a search may keep on the disk. By default it keeps nothing there.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Storage {
    /// The folder into which a checkpoint is written after each level.
    pub checkpoint: Option<PathBuf>,
    /// Whether the search goes on from the checkpoint in that folder.
    pub resume: bool,
    /// The folder for the states that do not fit into memory. The default is the folder of the
    /// checkpoint, or else that of the system for temporary files.
    pub folder: Option<PathBuf>,
    /// The greatest memory of the process in bytes, and a function that returns its memory now.
    pub memory: Option<(u64, fn() -> u64)>,
    /// The number of states in memory at which the older half goes to the disk.
    pub states_in_memory: Option<usize>,
    /// The bytes for what this process can compute again: remembered steps, and the parts of states that
    /// others own. The default is 48 for each of its states, and at least its share of 256 MB.
    pub cache_bytes: Option<usize>,
}

/// Why a search has stopped although it may use the disk.
#[derive(Debug)]
#[non_exhaustive]
pub enum Shortage {
    /// What cannot go to the disk needs more memory than the limit allows.
    Memory,
    /// This folder takes no more states.
    Disk(PathBuf, io::Error),
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory => f.write_str("what cannot go to the disk needs more memory than the limit allows"),
            Self::Disk(folder, error) => {
                write!(f, "memory is short, and states cannot be written to {}: {error}", folder.display())
            }
        }
    }
}

impl Stop {
    pub(super) fn of(shortage: &Shortage) -> Self {
        match shortage {
            Shortage::Memory => Self::Memory,
            Shortage::Disk(folder, e) => {
                Self::Disk(folder.display().to_string(), e.raw_os_error(), e.to_string())
            }
        }
    }

    pub(super) fn shortage(&self) -> Option<Shortage> {
        let Self::Disk(folder, code, text) = self else {
            return (*self == Self::Memory).then_some(Shortage::Memory);
        };
        let error = code.map_or_else(|| io::Error::other(text.clone()), io::Error::from_raw_os_error);
        Some(Shortage::Disk(folder.into(), error))
    }
}

/// Keeps a search within its memory.
///
/// An allocator may keep freed memory for later, so the memory of the process need not shrink when
/// states go to the disk. Therefore only memory that grows further counts as new pressure.
pub(super) struct Budget {
    pub(super) folder: PathBuf,
    memory: Option<(u64, fn() -> u64)>,
    /// The memory of the process at which room is made next.
    alarm: u64,
    /// The number of states in memory at which the older half goes to the disk.
    states: usize,
}

/// About this number of bytes is freed for each state that goes to the disk.
const STATE_BYTES: u64 = 16;
/// Memory is not worth a file for fewer states.
const FEW_STATES: usize = 1 << 14;
/// The default of [`Storage::cache_bytes`]: its least sum for all processes, and the bytes for each state.
const CACHE_BYTES: (usize, usize) = (256 << 20, 48);
/// The parts of other processes' states may take this memory even if no remembered step refers to them.
const FOREIGN_BYTES: usize = 4 << 20;

impl Budget {
    pub(super) fn new(storage: &Storage) -> Self {
        let folder = storage.folder.clone().or_else(|| storage.checkpoint.clone());
        Self {
            folder: folder.unwrap_or_else(std::env::temp_dir),
            memory: storage.memory,
            alarm: storage.memory.map_or(0, |(most, _)| first_alarm(most)),
            states: storage.states_in_memory.unwrap_or(usize::MAX).max(2),
        }
    }
}

/// Leaves room for what is allocated between two looks at the memory.
fn first_alarm(most: u64) -> u64 {
    most / 5 * 4
}

impl<M: Explorable> Search<'_, M> {
    /// Empties the caches of all processes if those of one exceed their budget. With several processes, only
    /// the numbers of stored states are valid afterwards.
    pub(super) fn limit_caches(&mut self) -> io::Result<()> {
        let remembered: usize = self.memories.iter().map(M::memory_bytes).sum();
        let foreign = self.peers.as_mut().map_or(0, |peers| peers.foreign_bytes(&self.parts, &self.store));
        let is_full = remembered + foreign > self.cache_budget() || foreign > FOREIGN_BYTES + 4 * remembered;
        if self.gather(is_full)?.contains(&true) {
            self.memories.iter_mut().for_each(M::forget);
            if let Some(peers) = &mut self.peers {
                peers.drop_foreign(Rc::get_mut(&mut self.parts).expect("no batch is expanded"), &self.store);
            }
        }
        Ok(())
    }

    pub(super) fn cache_budget(&self) -> usize {
        let of_states = self.store.len().saturating_mul(CACHE_BYTES.1);
        self.cache_bytes.unwrap_or(of_states.max(CACHE_BYTES.0 / self.processes))
    }

    /// Moves states to the disk if memory is short. If that frees little, the threads forget what
    /// they remember.
    pub(super) fn make_room(&mut self, budget: &mut Budget) -> Result<(), Shortage> {
        let (states, used) = (self.store.in_memory(), budget.memory.map_or(0, |(_, resident)| resident()));
        if budget.memory.is_some_and(|(most, _)| used >= most / 4) {
            // The fair steps are read only at the end, so they go first. An error loses none of them, and
            // is reported when the disk is needed.
            let _ = self.onward.spill(usize::MAX, &budget.folder);
        }
        let Some((most, resident)) = budget.memory.filter(|_| used >= budget.alarm) else {
            return if states >= budget.states { self.spill(states / 2, budget) } else { Ok(()) };
        };
        if states >= FEW_STATES {
            budget.states = budget.states.min(states / 4 * 3).max(FEW_STATES);
            self.spill(states / 2, budget)?;
        }
        if states as u64 * STATE_BYTES < most / 8 || resident() >= most {
            self.memories.fill_with(M::Memory::default);
        }
        if resident() >= most && self.store.in_memory() >= FEW_STATES {
            budget.states = FEW_STATES.max(states / 8);
            self.spill(1, budget)?;
        }
        let now = resident();
        let left = most.checked_sub(now).ok_or(Shortage::Memory)?;
        budget.alarm = first_alarm(most).max(now + left / 4 + 1);
        Ok(())
    }

    /// Moves all but the newest `keep` states to the disk.
    fn spill(&mut self, keep: usize, budget: &Budget) -> Result<(), Shortage> {
        let folder = &budget.folder;
        let onward = self.onward.spill(usize::MAX, folder);
        let all = onward.and_then(|()| self.store.spill(keep, budget.states, folder));
        all.map_err(|error| Shortage::Disk(folder.clone(), error))
    }
}

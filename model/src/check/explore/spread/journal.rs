//! The checkpoints of a shared search. Each process has a directory, with one file for each level.
//!
//! A file has the states that are new in its level, so each state is written once. It gets its name
//! only when it is complete. A search goes on from the last level that all processes have.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Travels;
use super::codec::{Reader, Writer};
use super::post::{from_bytes, to_bytes};
use super::share::{Found, Origin, Share};

/// The greatest number of states in a block of a file.
const BLOCK: usize = 1 << 16;

/// What all processes of a search, and all its checkpoints, have in common.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) build: u64,
    pub(super) world: u64,
    pub(super) properties: Vec<String>,
    pub(super) processes: usize,
}

impl Identity {
    /// Returns what the other one has instead, or `None` if both are equal.
    pub(super) fn difference(&self, other: &Self) -> Option<&'static str> {
        if self.build != other.build {
            Some("another build of the program")
        } else if (self.world, &self.properties) != (other.world, &other.properties) {
            Some("another world, or other rules")
        } else {
            (self.processes != other.processes).then_some("another number of processes")
        }
    }
}

/// The first block of a file. Blocks with its states follow, and then one with the [`Tail`].
#[derive(Serialize, Deserialize)]
struct Head {
    identity: Identity,
    process: usize,
    level: usize,
    /// A random number for each start of the processes. The files of one run share their parts.
    run: u64,
    states: usize,
}

#[derive(Serialize, Deserialize)]
struct Tail {
    origins: Vec<Origin>,
    walkers: Vec<u32>,
    found: Found,
    notes: Vec<u8>,
}

/// The directory of one process.
pub(super) struct Journal<M: Travels> {
    directory: PathBuf,
    /// The open directory. Its lock keeps other searches out.
    handle: File,
    identity: Identity,
    run: u64,
    writer: Writer<M>,
}

impl<M: Travels> Journal<M> {
    /// Opens the directory of this process. With `resume`, it fills an empty share from it.
    pub(super) fn open(
        parent: &Path,
        identity: Identity,
        resume: bool,
        share: &mut Share<'_, M>,
    ) -> io::Result<Self> {
        let directory = parent.join(format!("process-{}", share.post.process));
        let handle = lock(&directory).map_err(|e| about(&directory, &e))?;
        let run = share.post.gather(&RandomState::new().hash_one(()))?[0];
        let journal = Self { directory, handle, identity, run, writer: Writer::new() };
        let levels = (1..).take_while(|&level| journal.file(level).exists()).count();
        if resume {
            journal.resume(levels, share)?;
        } else if levels > 0 {
            let why = "it has a checkpoint already: go on with --resume, or remove it";
            return Err(about(&journal.directory, &io::Error::other(why)));
        }
        journal.remove_behind(share.level_ends.len()).map_err(|e| about(&journal.directory, &e))?;
        Ok(journal)
    }

    fn file(&self, level: usize) -> PathBuf {
        self.directory.join(format!("level-{level}"))
    }

    /// Writes the last level of a share.
    pub(super) fn save(&mut self, share: &Share<'_, M>) -> io::Result<()> {
        let (file, draft) = (self.file(share.level_ends.len()), self.directory.join("unfinished"));
        let saved = self.write(&draft, share).and_then(|()| fs::rename(&draft, &file));
        saved.and_then(|()| self.handle.sync_all()).map_err(|e| about(&file, &e))
    }

    fn write(&mut self, path: &Path, share: &Share<'_, M>) -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        let (level, process) = (share.level_ends.len(), share.post.process);
        let numbers = share.level(level);
        let head =
            Head { identity: self.identity.clone(), process, level, run: self.run, states: numbers.len() };
        write_block(&mut file, &to_bytes(&head)?)?;
        for start in numbers.clone().step_by(BLOCK) {
            let mut block = Vec::new();
            for number in (start..numbers.end).take(BLOCK) {
                self.writer.write(share.model, &share.parts, (share.store.get(number), false), &mut block);
            }
            write_block(&mut file, &block)?;
        }
        let tail = Tail {
            origins: share.origins[share.origins.partition_point(|it| it.first < numbers.start)..].to_vec(),
            walkers: share.new_walkers.clone(),
            found: share.found.clone(),
            notes: share.model.write_notes(),
        };
        write_block(&mut file, &to_bytes(&tail)?)?;
        file.into_inner()?.sync_all()
    }

    /// Reads the levels that all processes have. This one has `own` levels.
    fn resume(&self, own: usize, share: &mut Share<'_, M>) -> io::Result<()> {
        let mut runs = Vec::new();
        for level in 1..=own {
            runs.push(self.head(level, share.post.process).map_err(|e| about(&self.file(level), &e))?.0.run);
        }
        let all = share.post.gather(&runs)?;
        if let Some(process) = all.iter().position(Vec::is_empty) {
            return Err(io::Error::other(format!("process {process} has no checkpoint to resume from")));
        }
        runs.truncate(all.iter().map(Vec::len).min().unwrap_or(0));
        if let Some(process) = all.iter().position(|other| !other.starts_with(&runs)) {
            return Err(io::Error::other(format!("process {process} has the checkpoint of another search")));
        }
        for of_run in runs.chunk_by(|a, b| a == b) {
            let mut reader = Reader::new();
            for _ in of_run {
                let level = share.level_ends.len() + 1;
                self.read(level, &mut reader, share).map_err(|e| about(&self.file(level), &e))?;
            }
        }
        Ok(())
    }

    /// Opens the file of a level, and checks that it belongs to this search.
    fn head(&self, level: usize, process: usize) -> io::Result<(Head, BufReader<File>)> {
        let mut file = BufReader::new(File::open(self.file(level))?);
        let head: Head = from_bytes(&read_block(&mut file)?).map_err(|_| damaged())?;
        let misplaced =
            ((head.level, head.process) != (level, process)).then_some("another level or process");
        match self.identity.difference(&head.identity).or(misplaced) {
            Some(what) => Err(io::Error::other(format!("the checkpoint is of {what}"))),
            None => Ok((head, file)),
        }
    }

    fn read(&self, level: usize, reader: &mut Reader<M>, share: &mut Share<'_, M>) -> io::Result<()> {
        let (head, mut file) = self.head(level, share.post.process)?;
        let end = share.store.len() + head.states;
        for _ in 0..head.states.div_ceil(BLOCK) {
            let block = read_block(&mut file)?;
            let mut input = block.as_slice();
            while !input.is_empty() {
                let (state, _) = reader.read(share.model, &share.parts, &mut share.cache, &mut input)?;
                share.find_or_add(state)?;
            }
        }
        let tail: Tail = from_bytes(&read_block(&mut file)?)?;
        if share.store.len() != end {
            return Err(damaged());
        }
        share.level_ends.push(end as u32);
        share.origins.extend(tail.origins);
        for number in tail.walkers {
            share.walkers.insert(number);
        }
        share.found = tail.found;
        share.model.read_notes(&tail.notes)
    }

    /// Removes the levels that not all processes have. They would not fit the levels of this run.
    fn remove_behind(&self, last: usize) -> io::Result<()> {
        for entry in fs::read_dir(&self.directory)? {
            let name = entry?.file_name();
            let level = name.to_str().and_then(|name| name.strip_prefix("level-")?.parse::<usize>().ok());
            if level.is_some_and(|level| level > last) {
                fs::remove_file(self.directory.join(name))?;
            }
        }
        self.handle.sync_all()
    }
}

fn lock(directory: &Path) -> io::Result<File> {
    fs::create_dir_all(directory)?;
    let handle = File::open(directory)?;
    match handle.try_lock() {
        Ok(()) => Ok(handle),
        Err(fs::TryLockError::WouldBlock) => Err(io::Error::other("another search is using it")),
        Err(fs::TryLockError::Error(e)) => Err(e),
    }
}

fn about(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the checkpoint is damaged")
}

/// Writes the length of a block, its CRC-32 and its bytes.
fn write_block(file: &mut impl Write, block: &[u8]) -> io::Result<()> {
    file.write_all(&(block.len() as u64).to_le_bytes())?;
    file.write_all(&crc32fast::hash(block).to_le_bytes())?;
    file.write_all(block)
}

fn read_block(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let (mut length, mut sum, mut block) = ([0; 8], [0; 4], Vec::new());
    let read = file.read_exact(&mut length).and_then(|()| file.read_exact(&mut sum));
    read.map_err(|e| if e.kind() == io::ErrorKind::UnexpectedEof { damaged() } else { e })?;
    let length = u64::from_le_bytes(length);
    let is_whole = file.take(length).read_to_end(&mut block)? as u64 == length;
    if is_whole && crc32fast::hash(&block).to_le_bytes() == sum { Ok(block) } else { Err(damaged()) }
}

//! The copy of nodes.conf that survives a power failure, in the file `nodes.conf.durable`.
//!
//! A durable save overwrites a part of this file, which takes one write to the disk. A new file in
//! place of nodes.conf would also need changes of the directory on disk, which take five times as
//! long. The file has two halves, which are overwritten in turn. So one complete copy is there at
//! any moment.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::disk::sync_directory;
use crate::rdb::crc64;

/// The first bytes of each half. Then follow the age of the content, its length and a checksum.
const MAGIC: &[u8; 8] = b"SLOTCONF";
/// The first bytes of a half whose content begins with [`Kept::replaces`].
const MAGIC_AHEAD: &[u8; 8] = b"SLOTNEXT";
const HEADER: usize = 32;
/// The size of a half, unless the content needs more, in bytes.
const SMALLEST_HALF: usize = 8 * 1024;
/// A file that is larger than this was not written by a node.
const LARGEST_FILE: u64 = 64 * 1024 * 1024;

/// A state of nodes.conf. A later one has a greater `stamp`, which is also the time stamp of
/// nodes.conf, in nanoseconds since 1970.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Kept {
    pub(super) stamp: u64,
    pub(super) content: Vec<u8>,
    /// The checksum of a nodes.conf that is older than this state, whatever its time stamp says. A
    /// program that copies the directory may change time stamps.
    pub(super) replaces: Option<u64>,
}

/// The file with the durable copy.
#[derive(Debug)]
pub(super) struct Durable {
    path: PathBuf,
    /// Absent until the first copy is written.
    file: Option<File>,
    half: usize,
    /// Which half is overwritten next.
    next: u64,
}

impl Durable {
    /// Opens the file at the path, and returns the last copy. Whatever is damaged counts as absent.
    pub(super) fn open(path: PathBuf) -> io::Result<(Self, Option<Kept>)> {
        let mut opened = Self { path, file: None, half: 0, next: 0 };
        match opened.read() {
            Ok(kept) => Ok((opened, kept)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok((opened, None)),
            Err(e) => Err(e),
        }
    }

    fn read(&mut self) -> io::Result<Option<Kept>> {
        let file = OpenOptions::new().read(true).write(true).open(&self.path)?;
        let len = file.metadata()?.len();
        if len > LARGEST_FILE {
            return Ok(None);
        }
        let mut bytes = vec![0; usize::try_from(len).unwrap_or(0)];
        file.read_exact_at(&mut bytes, 0)?;
        let half = bytes.len() / 2;
        if half < SMALLEST_HALF {
            return Ok(None);
        }
        let copies = [decode(&bytes[..half]), decode(&bytes[half..])];
        let [first, second] = copies.each_ref().map(|copy| copy.as_ref().map(|copy| copy.stamp));
        let newest = copies.into_iter().flatten().max_by_key(|copy| copy.stamp);
        if newest.is_some() {
            (self.file, self.half, self.next) = (Some(file), half, u64::from(first > second));
        }
        Ok(newest)
    }

    /// Whether the file has a copy, and is still at its path. It is not if somebody has removed it, or
    /// if `CONFIG SET dir` has changed the directory.
    pub(super) fn has_copy(&self) -> bool {
        let there = std::fs::metadata(&self.path).map(|there| there.ino());
        let here = self.file.as_ref().and_then(|file| file.metadata().ok());
        here.is_some_and(|here| there.is_ok_and(|there| there == here.ino()))
    }

    /// Whether the file has a copy, and its path still exists. Unlike [`Self::has_copy`] this reads no
    /// time stamps, after which Linux would have to record the exact time of the next write.
    pub(super) fn is_in_place(&self) -> bool {
        self.file.is_some() && rustix::fs::access(&self.path, rustix::fs::Access::EXISTS).is_ok()
    }

    /// Makes a state durable. If this fails, the last copy is still there.
    pub(super) fn write(&mut self, stamp: u64, content: &[u8]) -> io::Result<()> {
        self.put(&encode(MAGIC, stamp, content))
    }

    /// Like [`Self::write`], while nodes.conf still has the content with the checksum `replaces`.
    pub(super) fn write_ahead(&mut self, stamp: u64, content: &[u8], replaces: u64) -> io::Result<()> {
        self.put(&encode(MAGIC_AHEAD, stamp, &[&replaces.to_le_bytes(), content].concat()))
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(file) = self.file.as_ref().filter(|_| bytes.len() <= self.half) else {
            return self.create(bytes);
        };
        file.write_all_at(bytes, self.next * self.half as u64)?;
        file.sync_data()?;
        self.next = 1 - self.next;
        Ok(())
    }

    /// Creates a file that is large enough, with its first copy. All of it is written, so that later
    /// copies need no new place on the disk.
    fn create(&mut self, copy: &[u8]) -> io::Result<()> {
        let half = copy.len().next_power_of_two().max(SMALLEST_HALF);
        let mut temporary = self.path.clone().into_os_string();
        temporary.push(".tmp");
        let created = write_new(Path::new(&temporary), copy, 2 * half).and_then(|file| {
            std::fs::rename(&temporary, &self.path)?;
            sync_directory(&self.path)?;
            Ok(file)
        });
        if created.is_err() {
            let _ = std::fs::remove_file(&temporary);
        }
        (self.file, self.half, self.next) = (Some(created?), half, 1);
        Ok(())
    }

    /// Removes the file, because its content does not count any more.
    pub(super) fn remove(&mut self) {
        let _ = std::fs::remove_file(&self.path);
        self.file = None;
    }
}

fn write_new(path: &Path, start: &[u8], len: usize) -> io::Result<File> {
    let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
    let mut bytes = start.to_vec();
    bytes.resize(len, 0);
    file.write_all(&bytes)?;
    file.sync_all()?;
    Ok(file)
}

fn encode(magic: &[u8; 8], stamp: u64, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER + content.len());
    bytes.extend(magic);
    bytes.extend(stamp.to_le_bytes());
    bytes.extend((content.len() as u64).to_le_bytes());
    bytes.extend(checksum(&bytes, content).to_le_bytes());
    bytes.extend(content);
    bytes
}

/// Reads the copy of one half, if it is complete.
fn decode(half: &[u8]) -> Option<Kept> {
    let (header, rest) = half.split_at_checked(HEADER)?;
    let number = |at: usize| header[at..at + 8].try_into().ok().map(u64::from_le_bytes);
    let content = rest.get(..usize::try_from(number(16)?).ok()?)?;
    let is_whole = number(24)? == checksum(&header[..24], content);
    let (replaces, content) = match header.first_chunk()? {
        MAGIC => (None, content),
        MAGIC_AHEAD => {
            content.split_first_chunk().map(|(sum, rest)| (Some(u64::from_le_bytes(*sum)), rest))?
        }
        _ => return None,
    };
    Some(Kept { stamp: number(8)?, content: content.to_vec(), replaces }).filter(|_| is_whole)
}

fn checksum(header: &[u8], content: &[u8]) -> u64 {
    crc64(crc64(0, header), content)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last(path: &Path) -> Option<Kept> {
        Durable::open(path.into()).expect("a file or none").1
    }

    #[test]
    fn the_last_complete_copy_counts() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("durable");
        let (mut durable, none) = Durable::open(path.clone()).expect("a file or none");
        assert_eq!((none, durable.has_copy()), (None, false));
        for stamp in 1..=5 {
            durable.write(stamp, format!("state {stamp}\n").as_bytes()).expect("written");
            let copy = Kept { stamp, content: format!("state {stamp}\n").into(), replaces: None };
            assert_eq!(last(&path), Some(copy));
        }
        // The power fails while the sixth copy is written.
        let (torn, _) = Durable::open(path.clone()).expect("a file or none");
        let file = torn.file.as_ref().expect("a file");
        file.write_all_at(&encode(MAGIC, 6, b"state 6\n")[..HEADER + 3], torn.next * torn.half as u64)
            .expect("written");
        assert_eq!(last(&path).expect("a copy").stamp, 5);
        let (mut durable, _) = Durable::open(path.clone()).expect("a file or none");
        durable.write(7, b"state 7\n").expect("written");
        assert_eq!(last(&path).expect("a copy").stamp, 7);
    }

    #[test]
    fn a_long_state_gets_a_larger_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("durable");
        let mut durable = Durable::open(path.clone()).expect("no file").0;
        let lengths = [10, SMALLEST_HALF - HEADER, SMALLEST_HALF, 5 * SMALLEST_HALF, 10];
        for (stamp, len) in (1..).zip(lengths) {
            durable.write(stamp, &vec![b'x'; len]).expect("written");
            assert_eq!(last(&path).map(|copy| copy.content.len()), Some(len));
        }
        assert_eq!(std::fs::read_dir(dir.path()).expect("a directory").count(), 1);
    }

    #[test]
    fn a_damaged_file_counts_as_absent() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("durable");
        let mut wrong = encode(MAGIC, 1, b"state\n");
        wrong[16..24].copy_from_slice(&u64::MAX.to_le_bytes());
        wrong.resize(2 * SMALLEST_HALF, 0);
        for bytes in [vec![], b"text\n".to_vec(), vec![0; 2 * SMALLEST_HALF], wrong] {
            std::fs::write(&path, bytes).expect("written");
            let (mut durable, none) = Durable::open(path.clone()).expect("a file or none");
            assert_eq!((none, durable.has_copy()), (None, false));
            durable.write(9, b"new\n").expect("written");
            assert_eq!(last(&path).expect("a copy").stamp, 9);
        }
    }
}

//! The copy of nodes.conf that survives a power failure, in the file `nodes.conf.durable`.
//!
//! A durable save overwrites a part of this file, which takes one write to the disk. A new file in
//! place of nodes.conf would also need changes of the directory on disk, which take five times as
//! long. The file has four parts. Durable saves overwrite the first two in turn, so one complete copy
//! is on the disk at any moment. The other two take saves in a burst that need not wait for the disk.
//! The last bytes of the file name its version.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::disk::{self, File, sync_directory};
use crate::persistence::version;
use crate::rdb::crc64;

/// The first bytes of each part. Then follow the age of the content, its length and a checksum.
const MAGIC: &[u8; 8] = b"SLOTCONF";
/// The first bytes of a part whose content begins with [`Kept::replaces`].
const MAGIC_AHEAD: &[u8; 8] = b"SLOTNEXT";
const HEADER: usize = 32;
/// The size of a part, unless the content needs more, in bytes.
const SMALLEST_PART: usize = 8 * 1024;
const PARTS: usize = 4;
/// This number of bytes stays free at the end of each part. In the last part they have the version.
const TRAILER: usize = 32;
/// A file that is larger than this was not written by a node.
const LARGEST_FILE: u64 = 128 * 1024 * 1024;

/// A state of nodes.conf. A later one has a greater `stamp`, which is also the time stamp of
/// nodes.conf, in nanoseconds since 1970.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Kept {
    pub(crate) stamp: u64,
    pub(crate) content: Vec<u8>,
    /// The checksum of a nodes.conf that is older than this state, whatever its time stamp says. A
    /// program that copies the directory may change time stamps.
    pub(crate) replaces: Option<u64>,
    /// Whether it was forced to the disk.
    pub(crate) is_durable: bool,
}

/// The file with the durable copy.
#[derive(Debug)]
pub(crate) struct Durable {
    path: PathBuf,
    /// Absent until the first copy is written.
    file: Option<File>,
    /// The size of a part, in bytes.
    part: usize,
    /// The part that is overwritten next: by a durable save, and by another one.
    next_durable: usize,
    next_other: usize,
}

impl Durable {
    /// Opens the file at the path, and returns the last copy. Whatever is damaged counts as absent.
    /// A file of a later version is an error.
    pub(crate) fn open(path: PathBuf) -> io::Result<(Self, Option<Kept>)> {
        let mut opened = Self { path, file: None, part: 0, next_durable: 0, next_other: 2 };
        match opened.read() {
            Ok(kept) => Ok((opened, kept)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok((opened, None)),
            Err(e) => Err(e),
        }
    }

    fn read(&mut self) -> io::Result<Option<Kept>> {
        let file = File::open_with(&self.path, OpenOptions::new().read(true).write(true))?;
        let len = file.metadata()?.len();
        if let Some(at) = len.checked_sub(TRAILER as u64) {
            let mut trailer = [0; TRAILER];
            file.read_exact_at(&mut trailer, at)?;
            let refusal = |later| io::Error::other(format!("{}: {later}", self.path.display()));
            version::check_line(&trailer).map_err(refusal)?;
        }
        if len > LARGEST_FILE {
            return Ok(None);
        }
        let mut bytes = vec![0; usize::try_from(len).unwrap_or(0)];
        file.read_exact_at(&mut bytes, 0)?;
        let part = bytes.len() / PARTS;
        if part < SMALLEST_PART {
            return Ok(None);
        }
        let copies: [_; PARTS] = std::array::from_fn(|n| decode(&bytes[n * part..][..part], n < 2));
        let stamps = copies.each_ref().map(|copy| copy.as_ref().map(|copy| copy.stamp));
        let older = |first: usize| first + usize::from(stamps[first] > stamps[first + 1]);
        let newest = copies.into_iter().flatten().max_by_key(|copy| copy.stamp);
        if newest.is_some() {
            (self.file, self.part, self.next_durable, self.next_other) =
                (Some(file), part, older(0), older(2));
        }
        Ok(newest)
    }

    /// Whether the file has a copy, and is still at its path. It is not if somebody has removed it, or
    /// if `CONFIG SET dir` has changed the directory.
    pub(crate) fn has_copy(&self) -> bool {
        let there = std::fs::metadata(&self.path).map(|there| there.ino());
        let here = self.file.as_ref().and_then(|file| file.metadata().ok());
        here.is_some_and(|here| there.is_ok_and(|there| there == here.ino()))
    }

    /// Whether the file has a copy, and its path still exists. Unlike [`Self::has_copy`] this reads no
    /// time stamps, after which Linux would have to record the exact time of the next write.
    pub(crate) fn is_in_place(&self) -> bool {
        self.file.is_some() && rustix::fs::access(&self.path, rustix::fs::Access::EXISTS).is_ok()
    }

    /// Makes a state durable. If this fails, the last copy is still there.
    pub(crate) fn write(&mut self, stamp: u64, content: &[u8]) -> io::Result<()> {
        self.put(&encode(MAGIC, stamp, content), true)
    }

    /// Saves a state while nodes.conf still has the content with the checksum `replaces`. With `fsync`
    /// the state is durable.
    pub(crate) fn write_ahead(
        &mut self,
        stamp: u64,
        content: &[u8],
        replaces: u64,
        fsync: bool,
    ) -> io::Result<()> {
        self.put(&encode(MAGIC_AHEAD, stamp, &[&replaces.to_le_bytes(), content].concat()), fsync)
    }

    fn put(&mut self, bytes: &[u8], fsync: bool) -> io::Result<()> {
        let Some(file) = self.file.as_ref().filter(|_| bytes.len() + TRAILER <= self.part) else {
            return self.create(bytes);
        };
        let next = if fsync { &mut self.next_durable } else { &mut self.next_other };
        file.write_all_at(bytes, (*next * self.part) as u64)?;
        if fsync {
            file.sync_data()?;
        }
        *next ^= 1;
        Ok(())
    }

    /// Creates a file that is large enough, with its first copy. All of it is written, so that later
    /// copies need no new place on the disk.
    fn create(&mut self, copy: &[u8]) -> io::Result<()> {
        let part = (copy.len() + TRAILER).next_power_of_two().max(SMALLEST_PART);
        let mut temporary = self.path.clone().into_os_string();
        temporary.push(".tmp");
        let created = write_new(Path::new(&temporary), copy, PARTS * part).and_then(|file| {
            disk::rename(Path::new(&temporary), &self.path)?;
            sync_directory(&self.path)?;
            Ok(file)
        });
        if created.is_err() {
            let _ = disk::remove_file(&temporary);
        }
        (self.file, self.part, self.next_durable) = (Some(created?), part, 1);
        Ok(())
    }

    /// Makes all copies durable where they are. This needs no free space.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), File::sync_data)
    }

    /// Removes the file, because its content does not count any more.
    pub(crate) fn remove(&mut self) {
        let _ = disk::remove_file(&self.path);
        self.file = None;
    }
}

fn write_new(path: &Path, start: &[u8], len: usize) -> io::Result<File> {
    let mut file = File::create(path)?;
    let mut bytes = start.to_vec();
    bytes.resize(len - TRAILER, 0);
    bytes.extend(format!("{}\n", version::line()).bytes());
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

/// Reads the copy of one part, if it is complete.
fn decode(part: &[u8], is_durable: bool) -> Option<Kept> {
    let (header, rest) = part.split_at_checked(HEADER)?;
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
    is_whole.then_some(Kept { stamp: number(8)?, content: content.to_vec(), replaces, is_durable })
}

fn checksum(header: &[u8], content: &[u8]) -> u64 {
    crc64(crc64(0, header), content)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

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
            let copy =
                Kept { stamp, content: format!("state {stamp}\n").into(), replaces: None, is_durable: true };
            assert_eq!(last(&path), Some(copy));
        }
        // The power fails while the sixth copy is written.
        let (torn, _) = Durable::open(path.clone()).expect("a file or none");
        let file = torn.file.as_ref().expect("a file");
        file.write_all_at(
            &encode(MAGIC, 6, b"state 6\n")[..HEADER + 3],
            (torn.next_durable * torn.part) as u64,
        )
        .expect("written");
        assert_eq!(last(&path).expect("a copy").stamp, 5);
        let (mut durable, _) = Durable::open(path.clone()).expect("a file or none");
        durable.write(7, b"state 7\n").expect("written");
        assert_eq!(last(&path).expect("a copy").stamp, 7);
    }

    #[test]
    fn saves_without_fsync_overwrite_no_durable_copy() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("durable");
        Durable::open(path.clone()).expect("no file").0.write(1, b"durable\n").expect("written");
        for stamp in 2..=6 {
            let mut durable = Durable::open(path.clone()).expect("a file").0;
            durable.write_ahead(stamp, b"later\n", 0, false).expect("written");
            assert_eq!(last(&path).map(|copy| (copy.stamp, copy.is_durable)), Some((stamp, false)));
        }
        // The process ends while it writes one part, and then the power fails while both are written.
        let file = OpenOptions::new().write(true).open(&path).expect("a file");
        for (part, stamp) in [(3, 6), (2, 1)] {
            file.write_all_at(b"torn", (part * SMALLEST_PART + HEADER) as u64).expect("written");
            assert_eq!(last(&path).expect("a copy").stamp, stamp);
        }
    }

    #[test]
    fn a_long_state_gets_a_larger_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("durable");
        let mut durable = Durable::open(path.clone()).expect("no file").0;
        let lengths = [10, SMALLEST_PART - HEADER, SMALLEST_PART, 5 * SMALLEST_PART, 10];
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
        wrong.resize(PARTS * SMALLEST_PART, 0);
        for bytes in [vec![], b"text\n".to_vec(), vec![0; PARTS * SMALLEST_PART], wrong] {
            std::fs::write(&path, bytes).expect("written");
            let (mut durable, none) = Durable::open(path.clone()).expect("a file or none");
            assert_eq!((none, durable.has_copy()), (None, false));
            durable.write(9, b"new\n").expect("written");
            assert_eq!(last(&path).expect("a copy").stamp, 9);
        }
    }
}

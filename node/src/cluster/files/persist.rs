//! Keeps nodes.conf on disk. The file is read once, locked while the process lives, and replaced
//! atomically.
//!
//! Nothing waits for the disk when the file is replaced: the new file takes the place of the old one
//! before its content is on disk. After a power failure it may then be empty, or have holes, or be an
//! older one. So a save that has to survive a power failure also writes its content to
//! `nodes.conf.durable`. [`choose`] says which of the two files counts at a start.
//!
//! Replacing the file takes longer than writing that copy. While an operator moves one slot after
//! another, saves therefore write only the copy, and the file follows ten times a second.

use std::fs::{OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use slotproof_model::shard::conf::{Choice, Version, choose, owner};

use super::durable::Durable;
use crate::disk::{self, File, sync_directory};
use crate::rdb::crc64;

/// A burst begins after this number of saves, if each follows the one before within [`GAP`].
const BURST: u32 = 32;
const GAP: Duration = Duration::from_millis(50);

/// A nodes.conf that belongs to this process.
#[derive(Debug)]
pub(crate) struct NodesConf {
    path: PathBuf,
    /// The current file at the path, which is locked.
    locked: File,
    /// The time stamp of the last save, in nanoseconds since 1970.
    stamp: u64,
    /// The name of the node, as the last content says.
    owner: Option<Box<[u8]>>,
    durable: Durable,
    /// Whether the last content survives a power failure.
    is_durable: bool,
    /// The number of saves that have followed each other closely, and the time of the last one.
    series: (u32, Instant),
    /// Whether only the copy has the last content.
    is_behind: bool,
    /// Whether the next save replaces the file, even in a burst.
    catches_up: bool,
    /// The checksum of the file's content, and the one that the copy may name as outdated.
    checksum: u64,
    outdated: Option<u64>,
    /// The content of the durable copy at the start, if the file counted in its place.
    pub(crate) overruled: Option<Vec<u8>>,
}

impl NodesConf {
    /// Opens and locks the file, and returns its content. A missing file is created.
    pub(crate) fn open(path: &str) -> io::Result<(Self, Vec<u8>)> {
        let path = PathBuf::from(path);
        loop {
            let is_new = !path.exists();
            let mut file = File::open_with(
                &path,
                OpenOptions::new().read(true).write(true).create(true).truncate(false),
            )?;
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => {
                    return Err(io::Error::new(io::ErrorKind::ResourceBusy, "another process uses it"));
                }
                Err(TryLockError::Error(e)) => return Err(e),
            }
            // Another process may have replaced the file between opening and locking.
            let same =
                std::fs::metadata(&path).is_ok_and(|m| file.metadata().is_ok_and(|f| f.ino() == m.ino()));
            if same {
                let mut bytes = Vec::new();
                file.read_to_end(&mut bytes)?;
                let copy = beside(&path, "durable");
                if is_new {
                    // If an operator has removed nodes.conf, a new node is wanted. This also removes a
                    // copy that can't be read.
                    let _ = disk::remove_file(&copy);
                }
                let (mut durable, mut kept) = Durable::open(copy)?;
                let (stamp, checksum) = (stamp_of(&file)?, crc64(0, &bytes));
                let choice = kept.as_ref().map(|kept| {
                    let copy = Version::copy(&kept.content, kept.stamp, kept.replaces);
                    choose(Version::file(&bytes, stamp, checksum), copy)
                });
                if choice == Some(Choice::OtherNode) {
                    durable.remove();
                    kept = None;
                }
                let mut opened = Self {
                    path,
                    locked: file,
                    stamp,
                    owner: None,
                    durable,
                    is_durable: true,
                    series: (0, Instant::now()),
                    is_behind: false,
                    catches_up: false,
                    checksum,
                    outdated: kept.as_ref().and_then(|kept| kept.replaces),
                    overruled: None,
                };
                match kept {
                    Some(kept) if choice == Some(Choice::Copy) => {
                        (opened.is_durable, opened.is_behind) = (kept.is_durable, true);
                        (opened.stamp, bytes) = (kept.stamp, kept.content);
                    }
                    kept => {
                        opened.is_durable =
                            kept.as_ref().is_some_and(|kept| kept.is_durable && kept.content == bytes);
                        opened.overruled = kept.map(|kept| kept.content);
                    }
                }
                // The last process may have ended just before an fsync. This one repeats its answers.
                opened.is_durable &= opened.durable.sync().is_ok();
                sync_directory(&opened.path)?;
                opened.owner = owner(&bytes).map(Into::into);
                return Ok((opened, bytes));
            }
        }
    }

    /// Saves a new content, so that the next start finds it. With `fsync` it survives a power
    /// failure. In a burst the file itself may stay [behind](Self::is_behind).
    pub(crate) fn save(&mut self, text: &str, fsync: bool, now: Instant) -> io::Result<()> {
        let (saves, last) = self.series;
        self.series = (if now.duration_since(last) < GAP { saves.saturating_add(1) } else { 1 }, now);
        // There is a copy only if time stamps tell which of both files is the later one.
        if !std::mem::take(&mut self.catches_up)
            && self.series.0 > BURST
            && self.owner.as_deref() == owner(text.as_bytes())
            && self.durable.is_in_place()
        {
            // If the write fails, the file gets a later stamp than what may have reached the disk.
            self.stamp = self.next_stamp();
            self.outdated = Some(self.checksum);
            if self.durable.write_ahead(self.stamp, text.as_bytes(), self.checksum, fsync).is_ok() {
                (self.is_durable, self.is_behind) = (fsync, true);
                return Ok(());
            }
        }
        self.replace(text, fsync)
    }

    /// Whether the file has an older content than the last one that was saved.
    pub(crate) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Makes sure that the next save replaces the file itself.
    pub(crate) fn catch_up(&mut self) {
        self.catches_up = true;
    }

    fn next_stamp(&self) -> u64 {
        // The clock may have been set back.
        nanos(SystemTime::now()).max(self.stamp + 1)
    }

    /// Replaces the file by a new one, which is locked before others can see it. With `fsync` the
    /// new content survives a power failure.
    fn replace(&mut self, text: &str, fsync: bool) -> io::Result<()> {
        let temporary = beside(&self.path, &format!("tmp-{}", std::process::id()));
        let checksum = crc64(0, text.as_bytes());
        // If the state returns to one that the copy calls outdated, the copy has to change too.
        let written = self.write(&temporary, text, fsync || self.outdated == Some(checksum));
        if written.is_err() {
            let _ = disk::remove_file(&temporary);
        } else {
            (self.is_behind, self.checksum) = (false, checksum);
        }
        written
    }

    fn write(&mut self, temporary: &Path, text: &str, fsync: bool) -> io::Result<()> {
        let mut file = File::create(temporary)?;
        file.lock()?;
        file.write_all(text.as_bytes())?;
        let stamp = self.next_stamp();
        // Some file systems round time stamps, or do not let every user set them. Then nothing tells
        // which file is the later one.
        let is_set = file.set_modified(UNIX_EPOCH + Duration::from_nanos(stamp)).is_ok();
        let is_exact = is_set && stamp_of(&file)? == stamp;
        let owner: Option<Box<[u8]>> = owner(text.as_bytes()).map(Into::into);
        // With a copy, the file itself need not reach the disk at once. That does not hold for a new
        // name: after a power failure, the older file would count as that of an operator.
        if is_exact && self.durable.has_copy() && self.owner == owner {
            if exchange(temporary, &self.path).is_err() {
                disk::rename(temporary, &self.path)?;
            }
            (self.locked, self.stamp, self.is_durable, self.is_behind) = (file, stamp, false, false);
            return if fsync { self.keep(text.as_bytes()) } else { Ok(()) };
        }
        file.sync_all()?;
        disk::rename(temporary, &self.path)?;
        (self.locked, self.stamp) = (file, stamp);
        sync_directory(&self.path)?;
        self.durable.remove();
        (self.owner, self.is_durable) = (owner, true);
        if fsync && is_exact {
            // With a copy, the next save takes less time.
            let _ = self.durable.write(stamp, text.as_bytes());
        }
        Ok(())
    }

    /// Makes the last content durable. This works too if the disk has no room for a copy.
    pub(crate) fn keep(&mut self, content: &[u8]) -> io::Result<()> {
        if !self.is_durable && self.durable.write(self.stamp, content).is_err() {
            if self.is_behind {
                // Only the copy has this content.
                self.durable.sync()?;
            } else {
                self.locked.sync_all()?;
                sync_directory(&self.path)?;
                // An older copy must not count if the next file is incomplete.
                self.durable.remove();
            }
        }
        self.is_durable = true;
        Ok(())
    }
}

/// Exchanges the new file and the old one, and removes the old one. A rename over the old file would
/// do this in one call, but file systems then write the new file to disk at once. Not every file
/// system supports the exchange.
fn exchange(new: &Path, old: &Path) -> io::Result<()> {
    disk::exchange(new, old)?;
    // If this fails, the next save overwrites the file.
    let _ = disk::remove_file(new);
    Ok(())
}

fn stamp_of(file: &File) -> io::Result<u64> {
    Ok(nanos(file.metadata()?.modified()?))
}

fn nanos(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_nanos()).unwrap_or(0))
}

/// Returns the path with a suffix after the name of the file.
fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(".");
    name.push(suffix);
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn nodes_conf_stays_locked_after_it_was_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let path = path.to_str().unwrap();
        let (mut mine, bytes) = NodesConf::open(path).unwrap();
        assert!(bytes.is_empty());
        assert_eq!(NodesConf::open(path).unwrap_err().to_string(), "another process uses it");
        mine.replace("first\n", true).unwrap();
        mine.replace("second\n", false).unwrap();
        assert_eq!(NodesConf::open(path).unwrap_err().to_string(), "another process uses it");
        drop(mine);
        let (mut mine, bytes) = NodesConf::open(path).unwrap();
        assert_eq!(bytes, b"second\n");
        mine.replace("third\n", true).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2, "no temporary file is left");
    }

    #[test]
    fn a_power_failure_loses_no_durable_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let path = path.to_str().unwrap();
        let open = || {
            let (mut mine, content) = NodesConf::open(path).unwrap();
            mine.keep(&content).unwrap();
            (mine, content)
        };
        // After a power failure the new file exists, but its content never reached the disk.
        let power_failure = || drop(File::create(path).unwrap());
        let (mut mine, _) = open();
        for (text, fsync) in [("old\n", true), ("durable\n", true), ("first\n", false), ("second\n", false)] {
            mine.replace(text, fsync).unwrap();
        }
        drop(mine);
        power_failure();
        assert_eq!(open().1, b"durable\n");
        let (mut mine, bytes) = open();
        assert_eq!(bytes, b"durable\n", "also if nothing was saved before the next one");
        mine.replace("third\n", false).unwrap();
        drop(mine);
        let (mut mine, bytes) = open();
        assert_eq!(bytes, b"third\n", "only the process had ended");
        mine.replace("fourth\n", false).unwrap();
        drop(mine);
        power_failure();
        assert_eq!(open().1, b"third\n", "what a node starts with is durable");
        std::fs::remove_file(path).unwrap();
        assert_eq!(open().1, b"", "somebody wants a new node");
        assert_eq!(open().1, b"");
    }

    #[test]
    fn a_burst_loses_nothing_although_the_file_is_behind() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let open = || NodesConf::open(path.to_str().unwrap()).unwrap();
        let in_file = || std::fs::read_to_string(&path).unwrap();
        let now = Instant::now();
        let burst = |mine: &mut NodesConf| {
            mine.series.0 = 0;
            (1..=BURST + 5).for_each(|n| mine.save(&format!("{n}\n"), true, now).unwrap());
            assert_eq!((in_file(), mine.is_behind()), (format!("{BURST}\n"), true));
        };
        let mut mine = open().0;
        burst(&mut mine);
        let earlier = in_file();
        mine.catch_up();
        mine.save(&earlier, false, now).unwrap();
        drop(mine);
        assert_eq!(open().1, earlier.as_bytes(), "the state has returned to that of the file");
        burst(&mut open().0);
        // An operator copies the directory, which gives the file a new time stamp.
        File::options().write(true).open(&path).unwrap().set_modified(SystemTime::now() + GAP).unwrap();
        let (mut mine, content) = open();
        assert_eq!((content, mine.is_behind()), (format!("{}\n", BURST + 5).into_bytes(), true));
        burst(&mut mine);
        mine.save("not durable\n", false, now).unwrap();
        drop(mine);
        let (mut mine, content) = open();
        assert_eq!((&content[..], mine.is_behind(), mine.is_durable), (&b"not durable\n"[..], true, false));
        for (text, fsync, time) in [("later\n", true, now + GAP), (&line('b'), true, now)] {
            burst(&mut mine);
            mine.save(text, fsync, time).unwrap();
            assert_eq!((in_file().as_str(), mine.is_behind()), (text, false));
        }
    }

    /// The name of a node, with its flags.
    fn line(name: char) -> String {
        format!("{} 127.0.0.1:7000@17000 myself,master - 0 0 1 connected\n", name.to_string().repeat(40))
    }

    #[test]
    fn an_older_file_counts_only_for_another_node() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let open = || NodesConf::open(path.to_str().unwrap()).unwrap();
        let (mut mine, _) = open();
        let (old, new, other) = (line('a'), line('a') + "vars currentEpoch 2 lastVoteEpoch 0\n", line('b'));
        mine.replace(&old, true).unwrap();
        let before = std::fs::metadata(&path).unwrap().modified().unwrap();
        mine.replace(&new, true).unwrap();
        drop(mine);
        // The power fails, and the disk still has the old file under the name.
        let put_back = |text: &str| {
            std::fs::write(&path, text).unwrap();
            File::options().write(true).open(&path).unwrap().set_modified(before).unwrap();
        };
        put_back(&old);
        assert_eq!(open().1, new.as_bytes());
        put_back(&other);
        assert_eq!(open().1, other.as_bytes());
        // An operator writes the old file again.
        std::fs::write(&path, &old).unwrap();
        assert_eq!(open().1, old.as_bytes());
    }

    #[test]
    fn a_new_name_is_durable_without_the_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (mut mine, _) = NodesConf::open(dir.path().join("nodes.conf").to_str().unwrap()).unwrap();
        // After a power failure, the file of `a` could be back, if the new one was not on disk.
        for (name, fsync, is_synced) in [
            ('a', true, true),
            ('a', false, false),
            ('b', false, true),
            ('b', true, true),
            ('b', false, false),
        ] {
            mine.replace(&line(name), fsync).unwrap();
            assert_eq!(mine.is_durable, is_synced, "{name} {fsync}");
        }
    }

    #[test]
    fn the_copy_of_another_node_never_counts_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let open = || NodesConf::open(path.to_str().unwrap()).unwrap();
        let (mut mine, _) = open();
        let before = std::fs::metadata(&path).unwrap().modified().unwrap();
        mine.replace(&line('a'), true).unwrap();
        drop(mine);
        // An operator moves the file of another node here. It keeps its time stamp.
        std::fs::write(&path, line('b')).unwrap();
        File::options().write(true).open(&path).unwrap().set_modified(before).unwrap();
        let (mut mine, content) = open();
        mine.keep(&content).unwrap();
        mine.replace(&(line('b') + "more\n"), false).unwrap();
        drop(mine);
        // The power fails.
        File::create(&path).unwrap();
        assert_eq!(open().1, line('b').as_bytes());
    }

    #[test]
    fn a_copy_that_cannot_be_written_is_not_needed() {
        let dir = tempfile::tempdir().unwrap();
        let (mut mine, _) = NodesConf::open(dir.path().join("nodes.conf").to_str().unwrap()).unwrap();
        mine.replace("old\n", true).unwrap();
        // A longer copy needs a new file, which cannot be made where a directory stands.
        std::fs::create_dir(dir.path().join("nodes.conf.durable.tmp")).unwrap();
        mine.replace(&"long\n".repeat(10_000), true).unwrap();
        assert!(mine.is_durable);
        mine.replace("new\n", false).unwrap();
        assert!(mine.is_durable, "no old copy takes its place after a power failure");
    }

    #[test]
    fn a_copy_that_somebody_removed_is_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let open = || NodesConf::open(path.to_str().unwrap()).unwrap();
        let (mut mine, _) = open();
        mine.replace("old\n", true).unwrap();
        std::fs::remove_file(dir.path().join("nodes.conf.durable")).unwrap();
        mine.replace("new\n", true).unwrap();
        drop(mine);
        // The power fails.
        File::create(&path).unwrap();
        assert_eq!(open().1, b"new\n");
    }

    #[test]
    fn a_new_node_needs_no_old_copy() {
        let dir = tempfile::tempdir().unwrap();
        // It can't be read as a file, even by the user root.
        std::os::unix::fs::symlink(".", dir.path().join("nodes.conf.durable")).unwrap();
        let path = dir.path().join("nodes.conf");
        let (mut mine, _) = NodesConf::open(path.to_str().unwrap()).unwrap();
        mine.replace("new\n", true).unwrap();
        drop(mine);
        File::create(&path).unwrap();
        assert_eq!(NodesConf::open(path.to_str().unwrap()).unwrap().1, b"new\n");
    }

    #[test]
    fn a_failed_write_leaves_the_old_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes.conf");
        let (mut mine, _) = NodesConf::open(path.to_str().unwrap()).unwrap();
        mine.replace("old\n", true).unwrap();
        // The temporary file cannot be made where a directory stands.
        std::fs::create_dir(dir.path().join(format!("nodes.conf.tmp-{}", std::process::id()))).unwrap();
        assert!(mine.replace("new\n", true).is_err());
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "old\n");
    }
}

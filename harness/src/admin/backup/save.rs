//! `backup`: takes a dump of each master, as a replica would, and then writes the manifest.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::contents::omissions;
use super::file::{self, Seal};
use super::layout::Layout;
use super::manifest::{self, MANIFEST, OF_CLI, Shard, UNFINISHED, at};
use super::progress::{Meter, PERIOD};
use crate::admin::client::{Access, Peer};
use crate::admin::findings::RESCUE;
use crate::admin::findings::replicas::last_copies;
use crate::admin::manager::{Console, Member, Survey, Work, counted};
use crate::admin::operate::fingerprint::announce_version;
use crate::admin::{Error, Result, failed};

/// The number of masters that send their dumps at the same time.
const AT_ONCE: usize = 16;
/// How long a master may be silent at least. This is the default of `repl-timeout`.
const DUMP_TIMEOUT: Duration = Duration::from_secs(60);

/// Saves the keys and functions of each master, and the map of slots, in a directory.
///
/// # Errors
/// When the directory has a backup already, a master does not give its data, or slots move. The
/// directory has no file of this run then. Also when [`restore`](super::restore) cannot read a value,
/// such as one of a module. The files stay then, because their own server can load them. They also
/// stay if a master has restarted, or seems to have lost keys that a replica still has.
pub fn backup(console: &mut dyn Console, entry: &str, access: &Access, directory: &Path) -> Result<()> {
    let mut missed = Vec::new();
    let saved = Layout::at_rest(entry, access).and_then(|(mut survey, layout)| {
        survey.read_info();
        missed.extend(last_copies(&survey).into_iter().map(|it| it.text));
        missed.iter().for_each(|text| console.warn(format_args!("The replica {text}. {RESCUE}.")));
        let manifest = claim(directory).map_err(|e| at(directory, e))?;
        let unreadable = save(console, &survey, &layout, directory, &manifest).inspect_err(|_| {
            let _ = remove_dumps(directory).and_then(|()| fs::remove_file(directory.join(UNFINISHED)));
        })?;
        missed.extend(restarts(&survey));
        let finished = fs::rename(directory.join(UNFINISHED), directory.join(MANIFEST));
        finished.and_then(|()| File::open(directory)?.sync_all()).map_err(|e| at(directory, e))?;
        Ok(unreadable)
    });
    if let Some(why) = saved.map_err(|e| failed(format!("no backup was made: {e}")))? {
        return Err(failed(format!(
            "cluster restore cannot restore this backup: {why}\nAll files are complete, and stay in {}. A server like \
             the one that has sent a file loads it as its dump.rdb",
            directory.display()
        )));
    }
    if !missed.is_empty() {
        return Err(Error::Doubt(format!(
            "the backup in {} may lack keys, so keep the earlier ones: {}",
            directory.display(),
            missed.join("; ")
        )));
    }
    console.ok(format_args!("The backup is in {}. No slot has moved meanwhile.", directory.display()));
    Ok(())
}

/// Names the masters that may have restarted since the readings of this survey, and so sent a dump
/// without their keys.
fn restarts(survey: &Survey) -> Vec<String> {
    let mut now = survey.again().ok();
    now.iter_mut().for_each(Survey::read_info);
    let has_restarted = |master: &&Member| {
        let [before, after] = [Some(survey), now.as_ref()].map(|it| it?.reading(&master.id)?.field("run_id"));
        !master.slots.is_empty() && before != after
    };
    survey
        .masters()
        .filter(has_restarted)
        .map(|it| format!("{} has crashed or restarted meanwhile", it.address()))
        .collect()
}

fn file_name(position: usize) -> String {
    format!("shard-{}.rdb", position + 1)
}

/// Returns the files that have a name of [`file_name`].
fn dumps(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let number = |path: &Path| {
        path.file_name()?.to_str()?.strip_prefix("shard-")?.strip_suffix(".rdb")?.parse::<u16>().ok()
    };
    let paths = fs::read_dir(directory)?.map(|entry| entry.map(|it| it.path()));
    paths.filter(|path| path.as_ref().map_or(true, |it| number(it).is_some())).collect()
}

fn remove_dumps(directory: &Path) -> io::Result<()> {
    dumps(directory)?.iter().try_for_each(fs::remove_file)
}

/// Returns the unfinished manifest, whose lock keeps other runs out. Removes what an interrupted run has left.
fn claim(directory: &Path) -> Result<File> {
    fs::create_dir_all(directory)?;
    let has = |name| directory.join(name).exists();
    let taken = || failed("it has the files of a backup. Name another directory");
    if has(MANIFEST) || has(OF_CLI) || !has(UNFINISHED) && !dumps(directory)?.is_empty() {
        return Err(taken());
    }
    let manifest =
        OpenOptions::new().write(true).create(true).truncate(false).open(directory.join(UNFINISHED))?;
    // Some file systems have no locks.
    if let Err(TryLockError::WouldBlock) = manifest.try_lock() {
        return Err(failed("another backup is being written there"));
    }
    // Another run may have finished just before the lock was taken.
    if has(MANIFEST) {
        return Err(taken());
    }
    remove_dumps(directory)?;
    manifest.set_len(0)?;
    Ok(manifest)
}

/// Writes all files, and returns the result of [`read_back`].
fn save(
    console: &mut dyn Console,
    survey: &Survey,
    layout: &Layout,
    directory: &Path,
    mut manifest: &File,
) -> Result<Option<Error>> {
    let created = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut masters: Vec<&Member> = survey.masters().filter(|master| !master.slots.is_empty()).collect();
    masters.sort_by_key(|master| master.slots.iter().next());
    receive_all(console, &masters, &survey.access, directory)?;
    layout.is_unchanged(survey)?;
    let shard = |(position, master): (usize, &&Member)| {
        let (file, node, address) = (file_name(position), master.id.to_string(), master.address());
        let slots = master.slots.ranges().map(|(first, last)| (first.into(), last.into())).collect();
        let bytes = directory.join(&file).metadata()?.len();
        Ok(Shard::new(file, (node, address), slots, bytes))
    };
    let mut shards = masters.iter().enumerate().map(shard).collect::<Result<Vec<_>>>()?;
    let unreadable = read_back(console, directory, &mut shards)?;
    let text = manifest::text(created.as_secs(), shards)?;
    manifest.write_all(text.as_bytes()).and_then(|()| manifest.sync_all()).map_err(|e| at(directory, e))?;
    Ok(unreadable)
}

/// Writes the dump of each master to its file. The first error ends all transfers.
fn receive_all(
    console: &mut dyn Console,
    masters: &[&Member],
    access: &Access,
    directory: &Path,
) -> Result<()> {
    let all = masters.len();
    console.step(format_args!("Asking {} for their data", counted(all, "master")));
    let access = Access { patience: access.patience.max(DUMP_TIMEOUT), ..access.clone() };
    let places: Vec<_> = masters.iter().map(|it| (it.peer.host.as_str(), it.peer.port, it.id)).collect();
    let (next, done, received, error) =
        (AtomicUsize::new(0), AtomicUsize::new(0), AtomicU64::new(0), OnceLock::new());
    let receive = |position: usize| {
        let ((host, port, id), path) = (places[position], directory.join(file_name(position)));
        let mut peer = Peer::open(host, port, &access)?;
        if peer.view()?.saved.me != id {
            return Err(failed(format!("another node answers at {}", peer.address())));
        }
        ask_as_replica(&mut peer)?;
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .map_err(|e| at(&path, e))?;
        peer.dump(&mut |piece| {
            received.fetch_add(piece.len() as u64, Ordering::Relaxed);
            error.get().map_or(Ok(()), |_| Err(failed("another transfer has failed")))?;
            Ok(file.write_all(piece).map_err(|e| at(&path, e))?)
        })?;
        done.fetch_add(1, Ordering::Relaxed);
        file.sync_all().map_err(|e| at(&path, e))
    };
    let work = || {
        let positions = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let result = positions.take_while(|it| *it < all && error.get().is_none()).try_for_each(receive);
        result.unwrap_or_else(|e| drop(error.set(e)));
    };
    let begun = Instant::now();
    std::thread::scope(|scope| {
        // The channel closes when the last thread has ended.
        let (running, ended) = mpsc::channel::<()>();
        for running in std::iter::repeat_n(running, all.min(AT_ONCE)) {
            let spawned = std::thread::Builder::new().spawn_scoped(scope, move || {
                work();
                drop(running);
            });
            spawned.map(drop).unwrap_or_else(|e| drop(error.set(e.into())));
        }
        while ended.recv_timeout(PERIOD) == Err(mpsc::RecvTimeoutError::Timeout) {
            let (bytes, done) = (received.load(Ordering::Relaxed), done.load(Ordering::Relaxed));
            let doing = match bytes {
                0 => "The masters prepare their dumps, or wait for repl-diskless-sync-delay".into(),
                _ => format!("{done} of {all} files"),
            };
            let share = (done > 0).then(|| done as f64 / all as f64);
            console.advance(&Work {
                doing: &doing,
                bytes,
                share,
                elapsed: begun.elapsed(),
                ..Work::default()
            });
        }
    });
    error.into_inner().map_or(Ok(()), Err)
}

fn ask_as_replica(peer: &mut Peer) -> Result<()> {
    announce_version(peer)?;
    peer.command(&["REPLCONF", "capa", "eof", "rdb-only", "1"])
}

/// Adds the checksum and the number of keys to each shard. Returns why a whole file cannot be read, if
/// there is one.
fn read_back(console: &mut dyn Console, directory: &Path, shards: &mut [Shard]) -> Result<Option<Error>> {
    let (size, mut warnings, mut unreadable) = (manifest::size(shards), Vec::new(), None);
    let mut meter = Meter::start(console, "Checking the checksums", size);
    let sums =
        shards.iter().map(|it| file::checksum(directory, it, &mut meter)).collect::<Result<Vec<_>>>()?;
    let mut meter = Meter::start(console, "Reading the keys", size);
    for (shard, (sum, seal)) in shards.iter_mut().zip(sums) {
        if seal == Seal::Wrong {
            return Err(at(&directory.join(&shard.file), "it is damaged: its checksum is wrong"));
        }
        shard.crc64 = Some(sum);
        match file::read(directory, shard, &shard.slot_set(), &mut meter, &mut |_, _| Ok(())) {
            Ok(summary) => {
                shard.keys = Some(summary.keys);
                warnings.extend(omissions(shard, &summary));
            }
            // The file is what the server has sent, and has something that Slotproof lacks.
            Err(e) if seal == Seal::Right => unreadable = unreadable.or(Some(e)),
            Err(e) => return Err(e),
        }
    }
    warnings.iter().for_each(|text| console.warn(format_args!("{text}.")));
    if let Some(keys) = shards.iter().map(|shard| shard.keys).sum::<Option<u64>>() {
        console.say(format_args!(
            "Saved {} of {}.",
            counted(keys as usize, "key"),
            counted(shards.len(), "shard")
        ));
    }
    Ok(unreadable)
}

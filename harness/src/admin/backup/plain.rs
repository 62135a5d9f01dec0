//! Dumps without a manifest: copies of the `dump.rdb` of each master, or of a single server.
//!
//! Nothing says which slots such a file should have. So its keys have to show whether a file is there
//! twice, or one is missing.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::path::Path;

use slotproof_model::migration::JobName;
use slotproof_model::{SLOTS, Slot, SlotSet};

use super::file;
use super::manifest::{self, Shard, at};
use super::progress::Meter;
use crate::admin::manager::limits::MAX_NODES;
use crate::admin::manager::{Console, failed};
use crate::admin::readiness::key_name;
use crate::input::all_files_below;

/// The greatest number of keys that are remembered in the search for a key in two files.
const MAX_COMPARED: usize = 10_000_000;
/// A range of slots without keys stands for a missing file if chance explains it less often than this.
const CHANCE: f64 = 1e-6;

/// Returns the dump at this path, or the dumps below it. Each counts as a shard with all slots.
pub(super) fn find(path: &Path, warnings: &mut Vec<String>) -> io::Result<Vec<Shard>> {
    let mut files = vec![path.to_path_buf()];
    if path.is_dir() {
        files = all_files_below(path).map_err(|e| at(path, e))?;
        // The base of an append-only file lacks the later writes, and a server has not finished the others.
        let is_part = |name: &str| name.contains(".base.rdb") || name.starts_with("temp-");
        files.retain(|file| {
            !is_part(&file.file_name().unwrap_or_default().to_string_lossy()) && is_dump(file)
        });
    }
    match files.len() {
        0 => return Err(at(path, "there is no manifest and no dump, so this is no backup")),
        1..=MAX_NODES => {}
        _ => return Err(at(path, format!("it has more than {MAX_NODES} dumps, which is the limit"))),
    }
    let mut shard = |file: &Path| {
        let about = file.metadata().map_err(|e| at(file, e))?;
        require_no_journal(file, warnings)?;
        let name = file
            .strip_prefix(manifest::directory_of(path))
            .unwrap_or(file)
            .to_str()
            .filter(|_| about.is_file());
        Ok(Shard {
            file: name.ok_or_else(|| at(file, "it is no ordinary file with a name in UTF-8"))?.into(),
            node: String::new(),
            address: String::new(),
            slots: vec![(0, SLOTS - 1)],
            bytes: about.len(),
            crc64: None,
            keys: None,
        })
    };
    files.iter().map(|file| shard(file)).collect()
}

/// Fails if a Slotproof node has left the journal of an import in the folder of a dump.
fn require_no_journal(dump: &Path, warnings: &mut Vec<String>) -> io::Result<()> {
    let is_journal = |name: &str| {
        let job = name.trim_end_matches(".gz").rsplit_once(".import-");
        job.is_some_and(|(_, job)| JobName::parse(job.as_bytes()).is_some())
    };
    let beside: io::Result<Vec<_>> = std::fs::read_dir(dump.with_file_name(".")).and_then(Iterator::collect);
    if let Err(e) = &beside {
        let why =
            format!("its folder can't be listed ({e}), so a journal with further keys would go unnoticed");
        warnings.push(at(dump, why).to_string());
    }
    match beside.iter().flatten().find(|it| is_journal(&it.file_name().to_string_lossy())) {
        Some(journal) => Err(at(
            &dump.with_file_name(journal.file_name()),
            "it has keys of a hand-over that the dump may lack. Send SAVE to its node, and copy the dump \
             again. To restore without these keys, move this file away",
        )),
        None => Ok(()),
    }
}

/// Whether a file has the name or the first bytes of a dump. A damaged one must not be passed over.
fn is_dump(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut magic = [0; 6];
    let begins = file::Source::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok();
    let has_magic = begins && (&magic == b"VALKEY" || magic.starts_with(b"REDIS0"));
    name.ends_with(".rdb") || name.ends_with(".rdb.gz") || has_magic && !name.contains(".aof")
}

/// Fails if two files have one key. Only the keys of these slots can be such.
pub(super) fn require_distinct_keys(
    console: &mut dyn Console,
    directory: &Path,
    shards: &[Shard],
    shared: &SlotSet,
) -> io::Result<()> {
    let mut meter = Meter::start(console, "Looking for keys that are in two files", manifest::size(shards));
    let (mut holders, hasher) = (HashMap::new(), RandomState::new());
    for (position, shard) in shards.iter().enumerate() {
        file::read(directory, shard, shared, &mut meter, &mut |database, batch| {
            for entry in batch {
                let first = *holders.entry(hasher.hash_one((database, &entry.key))).or_insert(position);
                if first != position {
                    return Err(failed(format!(
                        "{} and {} both have the key {}. Keep one dump of each shard, and none of its replicas",
                        shards[first].file,
                        shard.file,
                        key_name(&entry.key)
                    )));
                }
            }
            match holders.len() > MAX_COMPARED {
                true => Err(failed(format!(
                    "more than {MAX_COMPARED} keys are in slots that several files have. Keep one dump of each shard"
                ))),
                false => Ok(()),
            }
        })?;
    }
    Ok(())
}

/// Returns the ends of the longest run of wanted slots without keys, if the keys of one master seem
/// to be missing there.
pub(super) fn find_gap(wanted: &SlotSet, used: &SlotSet) -> Option<(Slot, Slot)> {
    let slots = Vec::from_iter(wanted.iter());
    let gap = slots.split(|slot| used.contains(*slot)).max_by_key(|run| run.len())?;
    let (others, outside) = (used.len() as f64, 1.0 - gap.len() as f64 / slots.len() as f64);
    let is_unlikely = (others + 1.0) * outside.powf(others) < CHANCE;
    gap.first().copied().zip(gap.last().copied()).filter(|_| is_unlikely)
}

#[cfg(test)]
mod tests {
    use slotproof_model::key_slot;

    use super::*;
    use crate::admin::manager::set_of;

    #[test]
    fn a_folder_that_cannot_be_listed_gets_a_warning() -> io::Result<()> {
        let folder = tempfile::TempDir::new()?;
        for (dump, count) in [("dump.rdb", 0), ("absent/dump.rdb", 1)] {
            let mut warnings = Vec::new();
            require_no_journal(&folder.path().join(dump), &mut warnings)?;
            assert_eq!(warnings.len(), count, "{warnings:?}");
        }
        Ok(())
    }

    #[test]
    fn a_missing_third_is_noticed_and_few_keys_are_not_taken_for_that() {
        for keys in [0, 1, 5, 300, 20_000, 200_000] {
            let slots = || (0..keys).map(|n| u16::from(key_slot(format!("user:{n}").as_bytes())));
            assert_eq!(find_gap(&set_of(0..SLOTS), &set_of(slots())), None, "{keys}");
            let gap = find_gap(&set_of(0..SLOTS), &set_of(slots().filter(|slot| *slot > 5460)));
            assert_eq!(gap.is_some(), keys >= 300, "{keys}");
        }
    }
}

//! Checks all files of a backup, and finds out what they need of a cluster.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use slotproof_model::{SLOTS, Slot, SlotSet};
use slotproof_node::rdb::crc64;

use super::file::{self, Entry, Seal, Summary, Visit};
use super::manifest::{self, Shard, at};
use super::owners::Owners;
use super::progress::Meter;
use super::{RestoreOptions, folders, load, memory, misplaced, plain};
use crate::admin::manager::{Console, bytes, counted, ranges_text, set_of};
use crate::admin::readiness::key_name;
use crate::admin::{Error, Result, failed};

/// A backup whose files are whole.
pub(super) struct Contents<'d> {
    directory: &'d Path,
    shards: Vec<Shard>,
    /// The slots that are restored.
    pub(super) slots: SlotSet,
    /// A number that tells it from other backups.
    pub(super) identity: u64,
    pub(super) needs: Needs,
    /// The libraries of functions, by name.
    pub(super) libraries: BTreeMap<String, Vec<u8>>,
    /// Why it may lack data, each as a sentence.
    pub(super) doubts: Vec<String>,
}

/// What a reading of the files has to tell, each as a sentence without its full stop.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) warnings: Vec<String>,
    /// These name data that may be left out, or a check that could not be made. They prevent success.
    pub(super) doubts: Vec<String>,
}

/// What the keys that have not expired need of a cluster.
#[derive(Default)]
pub(super) struct Needs {
    pub(super) last_database: usize,
    pub(super) has_expiring_fields: bool,
    pub(super) has_producers: bool,
    /// The size of the longest string or element.
    pub(super) longest: usize,
    /// The size of each slot in the files. It needs more than this in memory.
    pub(super) slot_bytes: Vec<u64>,
}

impl Needs {
    fn add(&mut self, database: usize, entry: &Entry) {
        self.last_database = self.last_database.max(database);
        self.has_expiring_fields |= entry.has_expiring_fields();
        self.has_producers |= entry.has_producers();
        self.longest = self.longest.max(entry.longest);
        self.slot_bytes[entry.slot] += entry.stored_bytes;
    }
}

/// Returns the name of a library, which its first line gives.
pub(super) fn library_name(text: &[u8]) -> String {
    let line = String::from_utf8_lossy(text.split(|byte| *byte == b'\n').next().unwrap_or_default());
    let name = line.split_whitespace().filter_map(|word| word.split_once('=')).map(|(_, name)| name).next();
    name.unwrap_or(&line).trim_matches(['"', '\'']).to_owned()
}

/// Says what a restore leaves out of a file.
pub(super) fn omissions(shard: &Shard, summary: &Summary) -> Vec<String> {
    let misplaced =
        (summary.misplaced, "key", "of slots that its master did not own. The copy of a slot's owner counts");
    let further = (summary.further_bytes, "byte", "after its end. A restore ignores that, as a server does");
    let found = [misplaced, further].into_iter().filter(|(count, ..)| *count > 0);
    found
        .map(|(count, thing, rest)| format!("{} has {} {rest}", shard.file, counted(count as usize, thing)))
        .collect()
}

impl<'d> Contents<'d> {
    /// Reads all files to their ends. With `only`, the keys of other slots are left out.
    pub(super) fn check(
        console: &mut dyn Console,
        path: &'d Path,
        only: Option<SlotSet>,
        options: &RestoreOptions,
    ) -> Result<Self> {
        let (is_whole, slots) = (only.is_none(), only.unwrap_or_else(|| set_of(0..SLOTS)));
        let (directory, listed) = (manifest::directory_of(path), manifest::read(path, &slots)?);
        let is_plain = listed.is_none();
        let (mut identity, mut notes) = (0, Notes::default());
        let (mut shards, owners) = match listed {
            Some(shards) => (shards, Owners::default()),
            None => {
                let servers = folders::find(console, path, options.appendonly, &mut notes)?;
                let owners = Owners::of(&servers);
                let load =
                    |(server, kept)| load::shard(console, directory, server, kept, &mut notes.warnings);
                (servers.iter().zip(owners.kept_ranges()).map(load).collect::<Result<_>>()?, owners)
            }
        };
        let Notes { mut warnings, mut doubts } = notes;
        // What was left out may explain a refusal below.
        warnings.drain(..).for_each(|text| console.warn(format_args!("{text}.")));
        let mut meter = Meter::start(console, "Checking the checksums", manifest::size(&shards));
        let mut seals = Vec::new();
        for shard in &shards {
            let (sum, seal) = match &shard.loaded {
                Some(loaded) => (loaded.source_bytes.to_string(), Seal::Right),
                None => file::checksum(directory, shard, &mut meter)?,
            };
            identity = crc64(identity, sum.as_bytes());
            seals.push(seal);
        }
        let (max_value, max_request) = (memory::max_value(), memory::max_request());
        let mut needs = Needs { slot_bytes: vec![0; SLOTS.into()], ..Needs::default() };
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        shards.iter_mut().for_each(|it| it.producers_at_ms = (!options.skip_producers).then_some(now_ms));
        let mut libraries = BTreeMap::new();
        let mut meter = Meter::start(console, "Reading the keys", manifest::size(&shards));
        // The slots of which a file has keys, and those of which several have.
        let (mut used, mut shared) = (set_of([]), set_of([]));
        let mut holders = Vec::new();
        let mut count = |slots: &mut SlotSet, database, batch: &[Entry]| {
            batch.iter().for_each(|it| _ = slots.insert(Slot::new(it.slot as u16)));
            batch.iter().filter(|it| !it.has_expired(now_ms)).for_each(|it| needs.add(database, it));
            batch.iter().try_for_each(|it| fits_into_memory(it, max_value, max_request))
        };
        for (position, (shard, seal)) in shards.iter().zip(seals).enumerate() {
            let mut own = set_of([]);
            let summary = file::read(directory, shard, &slots, &mut meter, &mut |database, batch| {
                count(&mut own, database, batch)
            });
            let summary = summary.map_err(|e| match (&e, seal) {
                (Error::Io(_, io::ErrorKind::InvalidData), Seal::Wrong) => {
                    at(&directory.join(&shard.file), "it is damaged: its checksum is wrong")
                }
                _ => e,
            })?;
            if seal != Seal::Right && shard.crc64.is_none() && summary.further_bytes == 0 {
                doubts.push(format!("{} has no checksum, so a changed value would go unnoticed", shard.file));
            }
            own.iter().filter(|slot| !used.insert(*slot)).for_each(|slot| _ = shared.insert(slot));
            has_its_keys(shard, &summary, options.skip_misplaced || options.take_misplaced || is_plain)
                .map_err(|why| at(&directory.join(&shard.file), why))?;
            warnings.extend(omissions(shard, &summary));
            holders.extend((summary.misplaced > 0 && !options.skip_misplaced).then_some(position));
            for text in summary.libraries {
                let name = library_name(&text);
                if *libraries.entry(name.clone()).or_insert_with(|| text.clone()) != text {
                    let file = &shard.file;
                    doubts.push(format!(
                        "{file} has another version of the library {name}. That of the first file is restored"
                    ));
                }
            }
        }
        if let Some(slot) = shared.iter().next() {
            plain::require_distinct_keys(console, directory, &shards, &shared, &owners.open)?;
            // The files of separate servers share most of their slots. Those of one cluster share none.
            let list = if shared.len() * 2 > used.len() { &mut warnings } else { &mut doubts };
            list.push(format!(
                "Several files have keys of {}, such as {slot}. If slots have moved during the backup, it may lack \
                 keys or have old ones",
                counted(shared.len(), "slot")
            ));
        }
        misplaced::settle(console, directory, (&mut shards, &holders), (&slots, now_ms), options)?;
        for shard in shards.iter().filter(|it| !it.taken.is_empty()) {
            let foreign = set_of(slots.iter_beyond(&shard.slot_set()).map(u16::from));
            let mut meter = Meter::start(console, "Reading the misplaced keys", shard.bytes);
            file::read(directory, shard, &foreign, &mut meter, &mut |database, batch| {
                count(&mut used, database, batch)
            })?;
            let keys = counted(shard.taken.len(), "misplaced key");
            warnings.push(format!("The restore takes {keys} from {}, which no other file has", shard.file));
        }
        if is_plain {
            if let Some(slot) = owners.open.iter().find(|slot| slots.contains(**slot)) {
                doubts.push(format!(
                    "Slot {slot} was being moved, so the files may lack its keys or have old ones"
                ));
            }
            warnings.extend(completeness(&shards, &owners, &slots, &used, is_whole)?);
        }
        warnings.iter().for_each(|text| console.warn(format_args!("{text}.")));
        let doubts = doubts.into_iter().map(|text| text + ".").collect();
        Ok(Self { directory, shards, slots, identity, needs, libraries, doubts })
    }

    /// Visits all keys, and shows that as a step with this name.
    pub(super) fn visit(&self, console: &mut dyn Console, step: &str, visit: Visit<'_>) -> Result<()> {
        let mut meter = Meter::start(console, step, manifest::size(&self.shards));
        self.shards
            .iter()
            .try_for_each(|shard| file::read(self.directory, shard, &self.slots, &mut meter, visit).map(drop))
    }
}

/// Fails if the tool could read a value, but could not write and compare it.
fn fits_into_memory(entry: &Entry, max_value: usize, max_request: usize) -> Result<()> {
    let needs = [(entry.bytes, "", max_value), (entry.request_bytes(), " in one piece", max_request)];
    let Some((size, how, limit)) = needs.into_iter().find(|(size, _, limit)| size > limit) else {
        return Ok(());
    };
    Err(failed(format!(
        "the key {} takes {}{how}. That exceeds a limit of {}, which grows with the memory that this process may use",
        key_name(&entry.key),
        bytes(size as u64),
        bytes(limit as u64)
    )))
}

/// Returns the warning about files without a manifest, if they need one. They have keys in the
/// slots `used`.
///
/// # Errors
/// If a file seems to be missing, unless the operator has named the slots.
fn completeness(
    shards: &[Shard],
    owners: &Owners,
    wanted: &SlotSet,
    used: &SlotSet,
    is_whole: bool,
) -> Result<Option<String>> {
    let (files, named) = (counted(shards.len(), "file"), owners.gap(wanted, used));
    let is_covered = named.is_none() && owners.cover(wanted);
    // The keys count even if each master is there, because it may have saved before it had its
    // slots.
    let gap = named.or_else(|| {
        plain::find_gap(wanted, used)
            .map(|(first, last)| format!("no file has a key of the slots {first}-{last}"))
    });
    match gap {
        Some(gap) if is_whole && is_covered => Err(failed(format!(
            "{gap}, so their master seems to have saved before it had their keys. Add a later dump. If these slots \
             were empty, add --ranges 0-16383"
        ))),
        Some(gap) if is_whole => Err(failed(format!(
            "{gap}, so the dump of a master seems to be missing. Add it, or name the slots to restore with --ranges. \
             If no dump is missing, add --ranges 0-16383"
        ))),
        _ if used.is_empty() && !is_whole => {
            Err(failed(format!("no file has a key of {}", ranges_text(wanted))))
        }
        Some(gap) => Ok(Some(format!("There is no manifest, and {gap}"))),
        None if is_covered => Ok(None),
        None => Ok(Some(format!(
            "The backup has {files} and no manifest, so it is not known to be whole. It has keys in {} of {} slots",
            used.len(),
            wanted.len()
        ))),
    }
}

/// Checks that a file fits its slots. Only a backup that has counted its keys has watched for moves.
fn has_its_keys(shard: &Shard, summary: &Summary, skip_misplaced: bool) -> Result<(), String> {
    match shard.keys {
        Some(keys) if keys != summary.keys => {
            Err(format!("it has {} keys in its slots, and {} lists {keys}", summary.keys, manifest::MANIFEST))
        }
        None if summary.misplaced > 0 && !skip_misplaced => Err(format!(
            "it has {} of slots that {} did not own. If slots have moved during the backup, it is incomplete. \
             --skip-misplaced restores it without such keys, and --take-misplaced with those that no other file has",
            counted(summary.misplaced as usize, "key"),
            shard.address
        )),
        _ => Ok(()),
    }
}

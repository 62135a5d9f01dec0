//! The list of a backup's files: `backup.json` of this tool, or `nodes.json` of `redis-cli --cluster backup`.

use std::collections::BTreeMap;
use std::collections::HashSet;
use std::fmt;
use std::fs::File;
use std::path::Path;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use slotproof_model::{SLOTS, SlotSet};

use super::kinds::or_gzipped;
use crate::admin::client::limits::MAX_NODES;
use crate::admin::manager::set_of;
use crate::admin::{Error, Result, failed};
use crate::input::{MAX_ENTRIES, read_text};

pub(super) const MANIFEST: &str = "backup.json";
/// The name of the manifest until the backup is complete.
pub(super) const UNFINISHED: &str = "backup.json.part";
pub(super) const OF_CLI: &str = "nodes.json";
const VERSION: u64 = 1;
const MAX_BYTES: usize = 8 << 20;

/// The content of `backup.json`.
#[derive(Serialize, Deserialize)]
struct Manifest {
    version: u64,
    #[serde(default)]
    created_unix: u64,
    shards: Vec<Shard>,
}

/// The file of one master.
#[derive(Serialize, Deserialize)]
pub(super) struct Shard {
    pub(super) file: String,
    /// The name and the address of the master.
    pub(super) node: String,
    pub(super) address: String,
    /// The first and the last slot of each range.
    pub(super) slots: Vec<(u16, u16)>,
    pub(super) bytes: u64,
    /// The checksum of the file without its last eight bytes. `redis-cli` does not list it.
    pub(super) crc64: Option<String>,
    /// The number of keys in these slots, if it was counted.
    pub(super) keys: Option<u64>,
    /// What is read in place of the file.
    #[serde(skip)]
    pub(super) loaded: Option<Loaded>,
    /// The keys of other slots that count too, by [`name_hash`](super::file::name_hash).
    #[serde(skip)]
    pub(super) taken: HashSet<u64>,
    /// The messages of idempotent producers that are recent at this time are read. Without a time none is.
    #[serde(skip)]
    pub(super) producers_at_ms: Option<i64>,
}

/// What the node's loader has made of a server's files.
pub(super) struct Loaded {
    /// A temporary file without a name. Its order of keys differs in each run.
    pub(super) dump: File,
    pub(super) source_bytes: u64,
}

impl Shard {
    /// Describes a file that has not been read yet. Its master comes with its name and its address.
    pub(super) fn new(file: String, master: (String, String), slots: Vec<(u16, u16)>, bytes: u64) -> Self {
        let (node, address) = master;
        Self {
            file,
            node,
            address,
            slots,
            bytes,
            crc64: None,
            keys: None,
            loaded: None,
            taken: HashSet::new(),
            producers_at_ms: None,
        }
    }

    pub(super) fn slot_set(&self) -> SlotSet {
        set_of(self.slots.iter().flat_map(|&(first, last)| first..=last))
    }
}

/// Returns the size of all files, in bytes.
pub(super) fn size(shards: &[Shard]) -> u64 {
    shards.iter().map(|shard| shard.bytes).fold(0, u64::saturating_add)
}

/// Returns an error that names a file.
pub(super) fn at(path: &Path, problem: impl fmt::Display) -> Error {
    failed(format!("{}: {problem}", path.display()))
}

/// Returns the content of `backup.json`.
pub(super) fn text(created_unix: u64, shards: Vec<Shard>) -> Result<String> {
    Ok(serde_json::to_string_pretty(&Manifest { version: VERSION, created_unix, shards }).map_err(failed)?
        + "\n")
}

/// Returns the directory that the names of a backup's files start from. `path` may be a single dump.
pub(super) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|_| !path.is_dir()).unwrap_or(path)
}

/// Reads the list in a directory, if there is one, and returns the shards with `wanted` slots. Each slot
/// is in exactly one shard, and each of their files has its size.
pub(super) fn read(directory: &Path, wanted: &SlotSet) -> Result<Option<Vec<Shard>>> {
    directory.metadata().map_err(|e| at(directory, e))?;
    let name = [MANIFEST, UNFINISHED, OF_CLI].into_iter().find(|name| directory.join(name).is_file());
    let path = directory.join(name.unwrap_or_default());
    let mut shards = match name {
        Some(MANIFEST) => read_own(&path)?,
        Some(OF_CLI) => read_of_cli(directory, &path)?,
        Some(_) => return Err(at(directory, "this backup was not finished")),
        None => return Ok(None),
    };
    covers_slots(&shards).map_err(|why| at(&path, why))?;
    shards
        .retain(|shard| shard.slots.is_empty() || shard.slot_set().iter().any(|slot| wanted.contains(slot)));
    for shard in &mut shards {
        if shard.file.contains('/') {
            return Err(at(&path, format!("{:?} is not the name of a file in this directory", shard.file)));
        }
        let file = or_gzipped(directory.join(&shard.file));
        let about = file.metadata().map_err(|e| at(&file, e))?;
        if !file.ends_with(&shard.file) {
            // Its checksum still shows whether it is the listed file.
            (shard.file, shard.bytes) = (format!("{}.gz", shard.file), about.len());
        }
        if !about.is_file() || about.len() != shard.bytes {
            return Err(at(
                &file,
                format!("it is damaged: it has {} bytes, and had {}", about.len(), shard.bytes),
            ));
        }
    }
    Ok(Some(shards))
}

fn parse<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let text = read_text(path, MAX_BYTES).map_err(|e| at(path, e))?;
    serde_json::from_str(&text).map_err(|e| at(path, format!("it is not the JSON of a backup: {e}")))
}

fn read_own(path: &Path) -> Result<Vec<Shard>> {
    #[derive(Deserialize)]
    struct Head {
        version: u64,
    }
    match parse::<Head>(path)?.version {
        VERSION => Ok(parse::<Manifest>(path)?.shards),
        other => Err(at(path, format!("it has version {other}, and this program reads version {VERSION}"))),
    }
}

/// An entry of `nodes.json`.
#[derive(Deserialize)]
struct CliNode {
    name: String,
    host: String,
    port: u16,
    replicate: Option<String>,
    /// A range of one slot has one number.
    slots: Vec<Vec<u16>>,
    #[serde(default)]
    migrating: BTreeMap<String, IgnoredAny>,
    #[serde(default)]
    importing: BTreeMap<String, IgnoredAny>,
}

fn read_of_cli(directory: &Path, path: &Path) -> Result<Vec<Shard>> {
    // The name of a file begins with that of the product, and ends with that of its node.
    let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for entry in std::fs::read_dir(directory)?.take(MAX_ENTRIES) {
        let file = entry?.file_name().to_string_lossy().into_owned();
        let unpacked = file.strip_suffix(".gz").filter(|name| !directory.join(name).exists());
        let stem = unpacked.unwrap_or(&file).strip_suffix(".rdb").filter(|stem| !stem.starts_with('.'));
        if let Some((_, node)) = stem.and_then(|stem| stem.rsplit_once('-')) {
            files.entry(node.to_owned()).or_default().push(file);
        }
    }
    let shard = |node: CliNode| {
        let address = format!("{}:{}", node.host, node.port);
        if let Some(slot) = node.migrating.keys().chain(node.importing.keys()).next() {
            return Err(at(
                path,
                format!("slot {slot} of {address} was being moved, so the files may lack its keys"),
            ));
        }
        let file = match files.get(&node.name).map(Vec::as_slice) {
            Some([file]) => file.clone(),
            Some(_) => {
                return Err(at(directory, format!("the names of several files end in -{}.rdb", node.name)));
            }
            None => {
                return Err(at(directory, format!("the file of {address} is missing: *-{}.rdb", node.name)));
            }
        };
        let range = |ends: &Vec<u16>| match ends[..] {
            [slot] => Ok((slot, slot)),
            [first, last] => Ok((first, last)),
            _ => Err(at(path, format!("a range of {address} has {} numbers", ends.len()))),
        };
        let slots = node.slots.iter().map(range).collect::<Result<_>>()?;
        let bytes = directory.join(&file).metadata().map_err(|e| at(&directory.join(&file), e))?.len();
        Ok(Shard::new(file, (node.name, address), slots, bytes))
    };
    parse::<Vec<CliNode>>(path)?.into_iter().filter(|node| node.replicate.is_none()).map(shard).collect()
}

fn covers_slots(shards: &[Shard]) -> Result<(), String> {
    if shards.len() > MAX_NODES {
        return Err(format!("it has more than {MAX_NODES} shards, which is the limit"));
    }
    let mut is_listed = vec![false; SLOTS.into()];
    for &(first, last) in shards.iter().flat_map(|shard| &shard.slots) {
        if first > last || last >= SLOTS {
            return Err(format!("{first}-{last} is not a range of slots"));
        }
        if let Some(slot) =
            (first..=last).find(|slot| std::mem::replace(&mut is_listed[usize::from(*slot)], true))
        {
            return Err(format!("slot {slot} is listed twice"));
        }
    }
    let missing = is_listed.iter().position(|is_listed| !is_listed);
    missing.map_or(Ok(()), |slot| Err(format!("no shard has slot {slot}, so the backup is incomplete")))
}

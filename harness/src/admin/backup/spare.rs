//! Finds spare files: data files that lie beside those of a server, and that it would not load.
//!
//! A folder may also hold the dumps of several shards under any names. So a file is spare only if
//! its name says so, or if its folder is the data directory of one server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use slotproof_model::{SlotSet, key_slot};

use super::file::{Source, visit_keys};
use super::folders::read_conf;
use super::kinds::{Kind, created_unix, digits, name_of, or_gzipped};
use super::manifest::at;
use super::owners::Conf;
use crate::admin::Result;
use crate::admin::client::limits::MAX_NODES;
use crate::admin::manager::set_of;

/// The words with which people name a copy.
const COPY_WORDS: [&str; 9] = ["bak", "bk", "bkp", "backup", "copy", "old", "orig", "prev", "previous"];
/// The greatest number of spare files that the warning names.
const MAX_NAMED: usize = 5;

/// Removes the spare files from the files below `directory`, and names them in a warning.
pub(super) fn leave_out(
    directory: &Path,
    files: &mut Vec<(PathBuf, Kind)>,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let data = files.iter().filter(|(_, kind)| *kind != Kind::Other);
    let originals = BTreeSet::from_iter(data.flat_map(|(path, _)| path.ancestors()).map(unpacked));
    let is_copy = |(path, _): &mut (PathBuf, Kind)| {
        path.ancestors().take_while(|it| *it != directory).any(|it| is_named_as_copy(it, &originals))
    };
    let mut spare = Vec::from_iter(files.extract_if(.., is_copy));
    let confs = files.iter().filter_map(|(path, _)| Some((path.clone(), read_conf(path)?)));
    let confs = BTreeMap::from_iter(confs);
    let dumps = files.iter().filter(|(path, _)| name_of(path) == "dump.rdb").map(|(path, _)| path);
    let folders = dumps.chain(confs.keys()).filter_map(|path| Some(path.parent()?.to_owned()));
    for folder in BTreeSet::from_iter(folders).into_iter().take(2 * MAX_NODES) {
        let found = in_data_directory(&folder, files, &confs)?;
        spare.extend(files.extract_if(.., |(path, _)| found.contains(path)));
    }
    require_other_shards(files)?;
    spare.retain(|(_, kind)| matches!(kind, Kind::Dump | Kind::Manifest | Kind::SingleLog));
    let mut names = Vec::from_iter(spare.iter().take(MAX_NAMED).map(|(path, _)| path.display().to_string()));
    if spare.len() > MAX_NAMED {
        names.push(format!("and {} more", spare.len() - MAX_NAMED));
    }
    if !names.is_empty() {
        warnings.push(format!(
            "These files are left out, because a server loads others beside them: {}. To restore one, name it",
            names.join(", ")
        ));
    }
    Ok(())
}

/// Whether a name is that of a data file or folder beside it with a word such as `bak`.
fn is_named_as_copy(path: &Path, originals: &BTreeSet<PathBuf>) -> bool {
    let name = name_of(path);
    let has_word = |rest: &str| {
        let mut words = rest.split(|letter: char| !letter.is_ascii_alphabetic());
        rest.ends_with('~') || words.any(|word| COPY_WORDS.contains(&&*word.to_ascii_lowercase()))
    };
    beginnings(&name).filter(|start| has_word(&name[start.len()..])).any(|start| {
        let fits =
            |original: &String| *original != name && originals.contains(&path.with_file_name(original));
        [start.to_owned(), format!("{start}.rdb")].iter().any(fits)
    })
}

/// Returns the spare files in a folder and below it, if it is the data directory of one server.
/// That needs files with the default names, among them a nodes.conf or append-only files.
fn in_data_directory(
    folder: &Path,
    files: &[(PathBuf, Kind)],
    confs: &BTreeMap<PathBuf, Conf>,
) -> Result<BTreeSet<PathBuf>> {
    let [dump, conf, manifest, single] =
        ["dump.rdb", "nodes.conf", "appendonlydir/appendonly.aof.manifest", "appendonly.aof"]
            .map(|name| or_gzipped(folder.join(name)));
    let (conf, has_dump, has_log) = (confs.get(&conf), dump.exists(), manifest.exists() || single.exists());
    let is_of_other_node =
        |(path, it): (&PathBuf, &Conf)| path.starts_with(folder) && conf.is_none_or(|own| own.id != it.id);
    if conf.is_none() && !has_log || confs.iter().any(is_of_other_node) {
        return Ok(BTreeSet::new());
    }
    let is_spare = |(path, kind): &&(PathBuf, Kind)| {
        let is_beside = path.parent() == Some(folder);
        let is_unused = match kind {
            Kind::Other => false,
            Kind::Dump => *path != dump && (has_dump || has_log && !is_beside),
            Kind::Journal(_, name) => has_dump && !(is_beside && name == "dump.rdb"),
            _ => has_log && *path != single && path.parent() != manifest.parent(),
        };
        // Without a nodes.conf, a number or a folder may stand for another server.
        is_unused && path.starts_with(folder) && (conf.is_some() || is_beside && digits(path).is_none())
    };
    let spare = Vec::from_iter(files.iter().filter(is_spare));
    let dumps = Vec::from_iter(spare.iter().filter(|(_, kind)| *kind == Kind::Dump).map(|(path, _)| path));
    if !dumps.is_empty()
        && let Some(own) = conf.map(Conf::slots).filter(|it| !it.is_empty()).or_else(|| slots_of(&dump))
        && dumps.iter().filter_map(|path| slots_of(path)).any(|its| !its.is_empty() && !overlap(&its, &own))
    {
        // One of them is the dump of another shard, so the folder is a collection.
        return Ok(BTreeSet::new());
    }
    let is_later = |path: &&&PathBuf| {
        path.parent() == Some(folder)
            && created_unix(path).zip(created_unix(&dump)).is_some_and(|(a, b)| a > b)
    };
    match dumps.iter().find(is_later) {
        Some(later) => Err(at(
            later,
            "it is newer than the dump.rdb beside it, and nothing shows which of them the server loads. Move the \
             other one away",
        )),
        None => Ok(spare.into_iter().map(|(path, _)| path.clone()).collect()),
    }
}

/// Fails if a dump such as `dump.rdb.1` has slots of the dump whose name it extends. It may be an
/// old copy.
fn require_other_shards(files: &[(PathBuf, Kind)]) -> Result<()> {
    let dumps = files.iter().filter(|(_, kind)| *kind == Kind::Dump);
    let dumps = BTreeMap::from_iter(dumps.map(|(path, _)| (unpacked(path), path)));
    let mut slots = BTreeMap::new();
    for path in dumps.values() {
        let name = name_of(path);
        let first = |start: &str| dumps.get(&path.with_file_name(start)).filter(|_| start.ends_with(".rdb"));
        if let Some(first) = beginnings(&name).find_map(first)
            && let Some(own) = slots.entry(first).or_insert_with(|| slots_of(first))
            && slots_of(path).is_some_and(|its| overlap(&its, own))
        {
            return Err(at(
                path,
                format!(
                    "it seems to be a copy of {}, because both have keys of one slot. Move one of them away. If it \
                     is the dump of another server, give it a folder of its own",
                    name_of(first)
                ),
            ));
        }
    }
    Ok(())
}

/// Returns each beginning of a name that a sign such as a dot follows.
fn beginnings(name: &str) -> impl Iterator<Item = &str> {
    let signs = name.match_indices(|letter: char| !letter.is_alphanumeric());
    signs.map(|(position, _)| &name[..position]).filter(|start| !start.is_empty())
}

fn unpacked(path: &Path) -> PathBuf {
    path.with_file_name(name_of(path))
}

/// Returns the slots in which a dump has keys, if it can be read.
fn slots_of(dump: &Path) -> Option<SlotSet> {
    let mut slots = set_of([]);
    visit_keys(&mut Source::open(dump).ok()?, &mut |key, _| _ = slots.insert(key_slot(key)))?;
    Some(slots)
}

fn overlap(some: &SlotSet, others: &SlotSet) -> bool {
    some.iter().any(|slot| others.contains(slot))
}

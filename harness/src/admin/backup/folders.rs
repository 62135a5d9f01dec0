//! Finds the files that each server would load, among copies of data directories and single files.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use slotproof_model::migration::JobName;
use slotproof_node::persistence::aof::Manifest;

use super::contents::Notes;
use super::file::Source;
use super::kinds::{Kind, digits, name_of, or_gzipped};
use super::manifest::at;
use super::newer::{Newer, newer};
use super::owners::Conf;
use super::{replicas, spare};
use crate::admin::client::limits::MAX_NODES;
use crate::admin::manager::{Console, counted};
use crate::admin::{Error, Result, failed};
use crate::input::{MAX_ENTRIES, all_files_below};

/// The greatest size of a manifest or a nodes.conf.
const MAX_TEXT_BYTES: u64 = 8 << 20;

/// The files of one server.
pub(super) struct Server {
    /// The dump, the manifest or the single append-only file. A dump with journals need not exist.
    pub(super) path: PathBuf,
    pub(super) data: Data,
    pub(super) conf: Option<Conf>,
}

pub(super) enum Data {
    Snapshot { journals: BTreeMap<JobName, PathBuf> },
    Log { parts: Vec<PathBuf>, has_base: bool },
}

/// Returns the servers whose files are at this path or below it. `appendonly` is their directive, if it is known.
pub(super) fn find(
    console: &mut dyn Console,
    path: &Path,
    appendonly: Option<bool>,
    notes: &mut Notes,
) -> Result<Vec<Server>> {
    if !path.is_dir() {
        return Ok(vec![of_file(path, notes)?]);
    }
    let mut files = files_in_use(path, notes)?;
    spare::leave_out(path, &mut files, &mut notes.warnings)?;
    let mut servers = if appendonly == Some(false) { Vec::new() } else { logs(&files)? };
    if appendonly != Some(true) {
        servers.extend(snapshots(&files));
    }
    if servers.len() > 2 * MAX_NODES {
        return Err(at(
            path,
            format!("it has the files of more than {MAX_NODES} servers, which is the limit"),
        ));
    }
    let undecided = choose_forms(&mut servers, notes);
    add_confs(&mut servers, &files);
    replicas::keep_newest(console, path, &mut servers, notes);
    if let Some(server) = servers.iter().find(|it| undecided.contains(&it.path)) {
        return Err(at(
            &server.path,
            "these append-only files and the dump beside them each seem to have writes that the other lacks. Give \
             the server's own setting: --appendonly yes restores these files, and --appendonly no the dump",
        ));
    }
    let lacking = match appendonly {
        _ if !servers.is_empty() => return Ok(servers),
        Some(true) => "no append-only file",
        Some(false) => "no dump",
        None => "no dump and no append-only file",
    };
    Err(at(path, format!("there is {lacking}, so this is no backup. If it has archives, unpack them")))
}

/// Returns the server of a file that the operator has named.
fn of_file(path: &Path, notes: &mut Notes) -> Result<Server> {
    if !path.is_file() {
        return Err(at(path, "it is no ordinary file"));
    }
    let beside = files_beside(path, &mut notes.doubts);
    let is_log = |(file, kind): &(PathBuf, Kind)| {
        matches!(kind, Kind::Manifest | Kind::SingleLog) || name_of(file) == "appendonlydir"
    };
    match Kind::of(path) {
        kind @ (Kind::Manifest | Kind::SingleLog) => return Server::log(path, &kind),
        Kind::Base if name_of(path).contains(".rdb") => {}
        Kind::Dump => {}
        Kind::Other => {
            Source::open(path).map_err(|e| at(path, e))?;
            return Err(at(path, "it is no dump and no append-only file. If it is an archive, unpack it"));
        }
        _ => return Err(at(path, "it has only a part of a server's data. Name its directory")),
    }
    // The append-only files lack exactly the writes for which such a dump was kept.
    if beside.iter().any(is_log) && !name_of(path).contains(".before-sync") {
        let why =
            "the append-only files beside it may have later writes. To restore those, name the directory";
        notes.warnings.push(at(path, why).to_string());
    }
    // The dump may have been renamed, so each journal without another dump may be its own.
    let is_own = |it: &Server| name_of(&it.path) == name_of(path) || !it.path.exists();
    let mut journals = BTreeMap::new();
    for server in snapshots(&beside).into_iter().filter(is_own) {
        if let Data::Snapshot { journals: found } = server.data {
            journals.extend(found);
        }
    }
    let confs = if journals.is_empty() { &[] } else { &beside[..] };
    let mut server = Server { path: path.into(), data: Data::Snapshot { journals }, conf: None };
    add_confs(std::slice::from_mut(&mut server), confs);
    Ok(server)
}

fn files_beside(path: &Path, doubts: &mut Vec<String>) -> Vec<(PathBuf, Kind)> {
    let listed: io::Result<Vec<_>> =
        std::fs::read_dir(path.with_file_name(".")).and_then(|all| all.take(MAX_ENTRIES).collect());
    if let Err(e) = &listed {
        let why =
            format!("its folder can't be listed ({e}), so a journal with further keys would go unnoticed");
        doubts.push(at(path, why).to_string());
    }
    let files = listed.iter().flatten().map(|entry| path.with_file_name(entry.file_name()));
    // Opening a named pipe may block for ever.
    files.map(|file| (file.clone(), if file.is_file() { Kind::of(&file) } else { Kind::Other })).collect()
}

/// Returns the files below a directory, without those that a server has not finished or has set aside.
fn files_in_use(directory: &Path, notes: &mut Notes) -> Result<Vec<(PathBuf, Kind)>> {
    let mut files = all_files_below(directory).map_err(|e| at(directory, e))?;
    let has =
        |file: &Path, label| file.strip_prefix(directory).unwrap_or(file).to_string_lossy().contains(label);
    if let Some(kept) = files.iter().find(|file| has(file, ".kept-")) {
        notes
            .warnings
            .push(format!("No server loads kept files such as {}, so they are left out", kept.display()));
    }
    for kept in files.extract_if(.., |file| has(file, ".before-sync")) {
        let why = "it is left out, and has writes that a master had lost. To restore it, name it";
        notes.doubts.push(at(&kept, why).to_string());
    }
    // macOS stores the attributes of a file under `._NAME`.
    let is_no_data = |name: String| name.starts_with("temp-") || name.starts_with("._");
    files.retain(|file| !has(file, ".kept-") && !has(file, ".superseded-") && !is_no_data(name_of(file)));
    Ok(files.into_iter().map(|file| (file.clone(), Kind::of(&file))).collect())
}

fn logs(files: &[(PathBuf, Kind)]) -> Result<Vec<Server>> {
    let manifests = || files.iter().filter(|(_, kind)| *kind == Kind::Manifest).map(|(path, _)| path);
    let folders = BTreeSet::from_iter(manifests().map(|path| path.parent()));
    // A single file is the base of a manifest with its name, or a server ignores it for that manifest.
    let replaced = BTreeSet::from_iter(manifests().flat_map(|path| {
        path.ancestors().skip(1).take(2).map(|folder| folder.join(name_of(path)).with_extension(""))
    }));
    let mut servers = Vec::new();
    for (path, kind) in files {
        match kind {
            Kind::SingleLog if replaced.contains(&path.with_file_name(name_of(path))) => {}
            Kind::Manifest | Kind::SingleLog => servers.push(Server::log(path, kind)?),
            Kind::Base | Kind::Incremental if !folders.contains(&path.parent()) => {
                return Err(unusable_log(
                    path,
                    "it is a part of an append-only file whose manifest is missing",
                ));
            }
            _ => {}
        }
    }
    Ok(servers)
}

/// Returns the error for append-only files that can't be loaded.
pub(super) fn unusable_log(path: &Path, why: impl std::fmt::Display) -> Error {
    at(
        path,
        format!(
            "{why}\nIf the backup also has dumps, --appendonly no restores these, without the later writes"
        ),
    )
}

fn snapshots(files: &[(PathBuf, Kind)]) -> Vec<Server> {
    let mut dumps: BTreeMap<PathBuf, BTreeMap<JobName, PathBuf>> = BTreeMap::new();
    for (path, kind) in files {
        match kind {
            Kind::Dump => _ = dumps.entry(path.clone()).or_default(),
            Kind::Journal(job, dump) => {
                dumps.entry(or_gzipped(path.with_file_name(dump))).or_default().insert(*job, path.clone());
            }
            _ => {}
        }
    }
    dumps
        .into_iter()
        .map(|(path, journals)| Server { path, data: Data::Snapshot { journals }, conf: None })
        .collect()
}

/// Leaves one of the two forms to each server that has both a snapshot and append-only files.
/// Returns the append-only files that stay although nothing has decided for them.
fn choose_forms(servers: &mut Vec<Server>, notes: &mut Notes) -> BTreeSet<PathBuf> {
    let (logs, dumps): (Vec<&Server>, Vec<&Server>) = servers.iter().partition(|it| it.is_log());
    let paths = Vec::from_iter(dumps.iter().map(|it| it.path.as_path()));
    let (mut unused, mut undecided) = (BTreeMap::<Newer, Vec<PathBuf>>::new(), BTreeSet::new());
    for (log, dump) in logs.iter().zip(partners(&logs, &paths)) {
        let (Data::Log { parts, has_base }, Some(dump)) = (&log.data, dump) else { continue };
        let newer = newer(dump, parts, *has_base);
        if newer == Newer::Undecided {
            undecided.insert(log.path.clone());
        }
        let older =
            if matches!(newer, Newer::Log | Newer::Unproven | Newer::Undecided) { dump } else { &log.path };
        unused.entry(newer).or_default().push(older.into());
    }
    for (newer, older) in &unused {
        servers.retain(|it| !older.contains(&it.path));
        let (why, other) = match newer {
            Newer::Log => ("a server with appendonly yes loads the append-only files beside it", "no"),
            Newer::Unproven => (
                "it differs from the append-only files beside it, and nothing shows that it is older. If the server \
                 had appendonly yes, nothing is missing, and --appendonly yes says so",
                "no",
            ),
            Newer::DumpByTime => {
                ("the dump beside it was saved after the last write of these append-only files", "yes")
            }
            Newer::DumpByKeys => (
                "the dump beside it has each key of these append-only files, and values that they never got",
                "yes",
            ),
            Newer::Undecided => continue,
        };
        let more = match older.len() - 1 {
            0 => String::new(),
            others => format!(", like that of {}", counted(others, "other server")),
        };
        let list = if *newer == Newer::Unproven { &mut notes.doubts } else { &mut notes.warnings };
        list.push(format!(
            "{} is left out{more}: {why}. To restore it instead, add --appendonly {other}",
            older[0].display()
        ));
    }
    undecided
}

fn add_confs(servers: &mut [Server], files: &[(PathBuf, Kind)]) {
    let confs =
        Vec::from_iter(files.iter().map(|(path, _)| path.as_path()).filter(|it| read_conf(it).is_some()));
    let found = partners(&Vec::from_iter(&*servers), &confs);
    servers.iter_mut().zip(found).for_each(|(server, path)| server.conf = path.and_then(read_conf));
}

/// Returns for each server the one of these files that is its own. Servers that share a directory have
/// numbers in their names, such as their ports.
fn partners<'f>(servers: &[&Server], files: &[&'f Path]) -> Vec<Option<&'f Path>> {
    let mut by_folder: BTreeMap<_, Vec<_>> = BTreeMap::new();
    files.iter().for_each(|file| by_folder.entry(file.parent()).or_default().push((*file, digits(file))));
    let partner = |server: &&Server| {
        let is_manifest = name_of(&server.path).ends_with(".manifest");
        let folder = server.path.parent()?;
        let (near, own) = match (by_folder.get(&Some(folder)), digits(&server.path)) {
            (None, own) if is_manifest => (by_folder.get(&folder.parent())?, own.or_else(|| digits(folder))),
            (near, own) => (near?, own),
        };
        let fits = |its: &Option<String>| *its == own || near.len() == 1 && (its.is_none() || own.is_none());
        let mut fitting = near.iter().filter(|(_, its)| fits(its)).map(|(file, _)| *file);
        fitting.next().filter(|_| fitting.next().is_none())
    };
    let (found, mut claims) = (Vec::from_iter(servers.iter().map(partner)), BTreeMap::new());
    found.iter().flatten().for_each(|file| *claims.entry(*file).or_insert(0) += 1);
    found.into_iter().map(|file| file.filter(|file| claims[file] == 1)).collect()
}

impl Server {
    fn log(path: &Path, kind: &Kind) -> Result<Self> {
        let (mut parts, mut has_base) = (vec![path.to_owned()], true);
        if *kind == Kind::Manifest {
            let text = read_small(path).map_err(|e| unusable_log(path, e))?;
            let manifest =
                Manifest::parse(&text).map_err(|e| unusable_log(path, format!("it is damaged: {e}")))?;
            parts = manifest
                .parts()
                .map(|it| or_gzipped(path.with_file_name(OsStr::from_bytes(&it.name))))
                .collect();
            has_base = manifest.base.is_some();
        }
        match parts.iter().find(|part| !part.is_file()) {
            Some(part) => {
                Err(unusable_log(part, "this part is missing, as in a copy that was made during a rewrite"))
            }
            None => Ok(Self { path: path.into(), data: Data::Log { parts, has_base }, conf: None }),
        }
    }

    pub(super) fn is_log(&self) -> bool {
        matches!(self.data, Data::Log { .. })
    }
}

/// Reads a file if it is a nodes.conf.
pub(super) fn read_conf(path: &Path) -> Option<Conf> {
    let is_conf = name_of(path).ends_with(".conf") && path.is_file();
    Conf::parse(is_conf.then(|| read_small(path))?.ok()?)
}

fn read_small(path: &Path) -> Result<Vec<u8>> {
    let mut text = Vec::new();
    match Source::open(path)?.take(MAX_TEXT_BYTES + 1).read_to_end(&mut text)? as u64 {
        0..=MAX_TEXT_BYTES => Ok(text),
        _ => Err(failed(format!("such a file has at most {MAX_TEXT_BYTES} bytes"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_cannot_be_listed_causes_a_doubt() -> Result<()> {
        let folder = tempfile::TempDir::new()?;
        for (dump, count) in [("dump.rdb", 0), ("absent/dump.rdb", 1)] {
            let mut doubts = Vec::new();
            files_beside(&folder.path().join(dump), &mut doubts);
            assert_eq!(doubts.len(), count, "{doubts:?}");
        }
        Ok(())
    }

    #[test]
    fn a_dump_belongs_to_the_append_only_files_of_its_own_server() {
        for (logs, dumps, wanted) in [
            ("a/dir/x.manifest b/x.aof c/x.aof", "a/d.rdb b/d.rdb d.rdb", "a/d.rdb b/d.rdb -"),
            ("dir-1/x.manifest dir/x-2.manifest", "d-2.rdb d-1.rdb", "d-1.rdb d-2.rdb"),
            ("dir/x.manifest", "d-7000.rdb", "d-7000.rdb"),
            ("shard-1.aof", "shard-2.rdb", "-"),
            ("a/x.manifest b/x.manifest", "c.rdb", "- -"),
        ] {
            let log = |path: &str| Server {
                path: path.into(),
                data: Data::Log { parts: Vec::new(), has_base: true },
                conf: None,
            };
            let logs = Vec::from_iter(logs.split(' ').map(log));
            let found = partners(&Vec::from_iter(&logs), &Vec::from_iter(dumps.split(' ').map(Path::new)));
            let names = Vec::from_iter(found.iter().map(|it| it.and_then(Path::to_str).unwrap_or("-")));
            assert_eq!(names.join(" "), wanted);
        }
    }
}

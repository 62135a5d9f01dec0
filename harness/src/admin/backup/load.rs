//! Turns the files of a server into one dump. Unless they are that already, the node's loader reads them.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use slotproof_model::nodes_conf;
use slotproof_node::offline::{Files, write_dump};
use tempfile::TempDir;

use super::file::{Source, read_error};
use super::folders::{Data, Server, unusable_log};
use super::kinds::name_of;
use super::manifest::{Loaded, Shard, at};
use super::memory;
use super::progress::Meter;
use crate::admin::manager::Console;
use crate::admin::{Error, Result};

/// Returns the data of a server as a shard with these slots. Its name starts from `directory`.
pub(super) fn shard(
    console: &mut dyn Console,
    directory: &Path,
    server: &Server,
    slots: Vec<(u16, u16)>,
    warnings: &mut Vec<String>,
) -> Result<Shard> {
    let path = &server.path;
    let name = path.strip_prefix(directory).unwrap_or(path).to_str();
    let name = name.ok_or_else(|| at(path, "its name is not in UTF-8"))?;
    let conf = server.conf.as_ref().map_or(&[][..], |conf| &conf.text);
    let loaded = match &server.data {
        Data::Snapshot { journals } if journals.is_empty() && nodes_conf::handovers(conf).is_empty() => None,
        _ => Some(load(console, server, name, conf, warnings)?),
    };
    let about = loaded.as_ref().map_or_else(|| path.metadata(), |it| it.dump.metadata());
    let bytes = about.map_err(|e| at(path, e))?.len();
    Ok(Shard { loaded, ..Shard::new(name.into(), Default::default(), slots, bytes) })
}

fn load(
    console: &mut dyn Console,
    server: &Server,
    name: &str,
    conf: &[u8],
    warnings: &mut Vec<String>,
) -> Result<Loaded> {
    let mut inputs = Inputs::default();
    let files = match &server.data {
        Data::Log { parts, has_base } => inputs.add_log(parts, *has_base)?,
        Data::Snapshot { journals } => Files::Snapshot {
            dump: server.path.symlink_metadata().is_ok().then(|| inputs.add(&server.path)).transpose()?,
            journals: journals
                .iter()
                .map(|(job, path)| Ok((*job, inputs.add(path)?)))
                .collect::<Result<_>>()?,
        },
    };
    let (step, mut dump) = (format!("Loading {name}"), tempfile::tempfile().map_err(no_room)?);
    let (mut meter, mut done) = (Meter::start(console, &step, inputs.bytes), 0);
    let mut progress = |now: u64| meter.advance(now.saturating_sub(std::mem::replace(&mut done, now)));
    let omissions =
        write_dump(&files, conf, memory::max_loaded(), &mut dump, &mut progress).map_err(|why| {
            if server.is_log() { unusable_log(&server.path, why) } else { at(&server.path, why) }
        })?;
    warnings.extend(
        omissions
            .iter()
            .map(|what| format!("Like a node that starts from {name}, the restore leaves out {what}")),
    );
    Ok(Loaded { dump, source_bytes: inputs.bytes })
}

/// Returns a temporary dump of all data in append-only files, if a server can load them.
pub(super) fn dump_of_log(parts: &[PathBuf], has_base: bool) -> Option<File> {
    let (mut inputs, mut dump) = (Inputs::default(), tempfile::tempfile().ok()?);
    let files = inputs.add_log(parts, has_base).ok()?;
    write_dump(&files, &[], memory::max_loaded(), &mut dump, &mut |_| ()).ok().map(|_| dump)
}

/// Returns a dump of all data of a server.
pub(super) fn dump_of(console: &mut dyn Console, directory: &Path, server: &Server) -> Result<File> {
    let loaded = shard(console, directory, server, Vec::new(), &mut Vec::new())?.loaded;
    Ok(loaded.map_or_else(|| File::open(&server.path), |it| Ok(it.dump))?)
}

/// The files that the loader gets.
#[derive(Default)]
struct Inputs {
    unpacked: Vec<TempDir>,
    bytes: u64,
}

impl Inputs {
    fn add_log(&mut self, parts: &[PathBuf], has_base: bool) -> Result<Files> {
        let parts = parts.iter().map(|part| self.add(part)).collect::<Result<_>>()?;
        Ok(Files::AppendOnly { parts, has_base })
    }

    /// Returns the path of a file, or that of a temporary copy if it is compressed.
    fn add(&mut self, path: &Path) -> Result<PathBuf> {
        let mut source = Source::open(path).map_err(|e| at(path, e))?;
        if !source.is_gzip {
            self.bytes += path.metadata()?.len();
            return Ok(path.into());
        }
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let folder = tempfile::Builder::new().permissions(private).tempdir().map_err(no_room)?;
        let copy = folder.path().join(name_of(path));
        self.unpacked.push(folder);
        let copied = io::copy(&mut source, &mut File::create(&copy).map_err(no_room)?);
        self.bytes += copied.map_err(|e| {
            if e.kind() == io::ErrorKind::StorageFull { no_room(e) } else { read_error(path, &e) }
        })?;
        Ok(copy)
    }
}

fn no_room(error: io::Error) -> Error {
    at(
        &std::env::temp_dir(),
        format!("a temporary file can't be written: {error}. Set TMPDIR to another directory"),
    )
}

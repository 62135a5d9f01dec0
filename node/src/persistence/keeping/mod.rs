//! What a server knows of its data files, and how a new file takes the place of one that has to be kept.
//!
//! A file that is kept gets a second name before a save, a dump or a rewrite replaces it. If that fails, it is
//! not replaced.

pub(crate) mod names;
pub(crate) mod register;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use slotproof_model::shard::keeping::{Content, Fate, Source, fate};

use super::aof::reason;
use crate::disk;
use register::{Known, Register, Stamp, has_content};

/// What a server knows of its data files.
#[derive(Debug, Default)]
pub(crate) struct Keeper {
    pub(crate) shared: Arc<Mutex<State>>,
    /// The file that was loaded at the start, under its current name.
    pub(crate) loaded: Option<Known>,
    /// Whether that file is known to be a restored backup.
    pub(crate) is_backup: bool,
    /// Whether the server has given the content of that file up.
    pub(crate) has_dropped_loaded: bool,
    /// Whether the start has found an append-only file.
    pub(crate) has_log: bool,
    /// Whether the server has loaded any keys.
    pub(crate) had_keys: bool,
    /// A restored backup whose keys this master does not serve.
    pub(crate) unused: Option<Known>,
    /// The files and directories that were kept before the start or since. Some may be gone.
    pub(crate) kept_names: BTreeSet<PathBuf>,
}

/// What the threads that write files use too.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) register: Register,
    /// The old and the new name of each kept file that is not in the log yet.
    pub(crate) kept: Vec<(PathBuf, PathBuf, Fate)>,
}

pub(crate) fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn not_kept(path: &Path, error: &io::Error) -> String {
    format!(
        "{} has data that I do not use, and I can't keep it under another name: {}",
        path.display(),
        reason(error)
    )
}

/// Puts a new snapshot or base in its place.
pub(crate) struct Installer {
    pub(crate) state: Arc<Mutex<State>>,
    /// Absent if the new file is never to be replaced.
    pub(crate) source: Option<Source>,
    pub(crate) covers: Option<Stamp>,
    pub(crate) follows: Option<Stamp>,
    pub(crate) stores: bool,
    /// What happens to the file that has the name, unless the register decides that.
    pub(crate) earlier: Option<Fate>,
}

impl Installer {
    /// Makes the new file one that is kept in its turn, and gives the file before it this fate.
    pub(crate) fn for_keeping(self, earlier: Fate) -> Self {
        Self { source: None, earlier: Some(earlier), ..self }
    }

    /// Renames `new` to `path`, and keeps the file that has this name unless it is replaceable.
    pub(crate) fn rename(&self, new: &Path, path: &Path) -> io::Result<()> {
        let path = std::path::absolute(path)?;
        let fate = self.earlier.unwrap_or_else(|| lock(&self.state).register.fate(&path));
        if has_content(&path) && fate != Fate::Replace {
            let kept = names::keep_file(&path, &path, fate)
                .map_err(|e| io::Error::new(e.kind(), not_kept(&path, &e)))?;
            lock(&self.state).kept.push((path.clone(), kept, fate));
        }
        // After a crash at any moment the register has the file that is in place.
        if let Some(stored) = self.note(new) {
            let _ = stored.sync_data();
        }
        disk::rename(new, &path)?;
        self.note(&path);
        Ok(())
    }

    /// Notes that this server has written a file. Returns the stored register.
    pub(crate) fn note(&self, path: &Path) -> Option<disk::File> {
        let (stamp, source, register) = (Stamp::of(path)?, self.source?, &mut lock(&self.state).register);
        let fate = fate(Some(source), Content::InUse);
        register.note(Known {
            path: path.to_owned(),
            stamp,
            source,
            fate,
            covers: self.covers,
            follows: self.follows,
        });
        self.stores.then(|| register.store().ok())?
    }
}

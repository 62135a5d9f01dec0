//! Which files a server locks, so that no other server writes them.
//!
//! A server with save points locks `dbfilename` from its start, and any other server from its first
//! save. A cluster node also locks the name of its nodes.conf, because that file follows CONFIG SET dir.

use std::path::{Path, PathBuf};

use crate::config::key;
use crate::engine::Control;
use crate::persistence::InUse;
use crate::storage::leftovers;

fn in_use(path: &Path, directive: &str) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    format!("Another server uses the file {}. Give each server its own dir or {directive}", path.display())
}

impl Control {
    pub(in crate::storage) fn snapshot_path(&self) -> PathBuf {
        self.config.text(key::DBFILENAME).into_owned().into()
    }

    fn nodes_conf_path(&self) -> PathBuf {
        self.config.text(key::CLUSTER_CONFIG_FILE).into_owned().into()
    }

    /// Locks all files before any of them is loaded. An error ends the start.
    pub(crate) fn lock_files_at_start(&mut self) -> Result<(), String> {
        if self.config.yes(key::APPENDONLY) {
            self.lock_aof()?;
            return self.lock_files();
        }
        self.lock_files()?;
        let path = self.snapshot_path();
        if path.exists() && self.saves.locks.is_in_use(&path) {
            // A cluster node would take the keys of another node for its own.
            if self.config.yes(key::CLUSTER_ENABLED) {
                return Err(in_use(&path, key::DBFILENAME.name));
            }
            self.log.warning(&format!(
                "WARNING: another server writes {}. I load it, and can't save.",
                path.display()
            ));
        }
        Ok(())
    }

    /// Locks the files in `dir` that this server writes without being asked.
    pub(crate) fn lock_files(&mut self) -> Result<(), String> {
        // A server in another container may have this process id too. Its lock protects the files then.
        let _ = self.saves.locks.lock(&leftovers::mark(std::process::id()));
        if self.config.yes(key::CLUSTER_ENABLED) {
            let path = self.nodes_conf_path();
            self.saves.locks.lock(&path).map_err(|InUse| in_use(&path, key::CLUSTER_CONFIG_FILE.name))?;
        }
        if self.has_save_points() {
            self.lock_snapshot(&self.snapshot_path())?;
        }
        Ok(())
    }

    /// Locks an RDB file that is about to be written.
    pub(super) fn lock_snapshot(&mut self, path: &Path) -> Result<(), String> {
        self.saves.locks.lock(path).map_err(|InUse| in_use(path, key::DBFILENAME.name))
    }

    /// Unlocks the files that the directives no longer name. A running save may still write one of them,
    /// so it calls this function again at its end.
    pub(crate) fn unlock_former_files(&mut self) {
        if !self.is_saving() {
            let (snapshot, nodes_conf) = (self.snapshot_path(), self.nodes_conf_path());
            self.saves.locks.keep_only(&[&snapshot, &nodes_conf, &leftovers::mark(std::process::id())]);
        }
    }
}

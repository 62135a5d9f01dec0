//! Compares a kept journal with the owner of its slot. A journal is kept when no replication offset
//! shows whether its keys have arrived, so a missing key may also be one that a client has deleted.

use std::cmp::Reverse;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;

use slotproof_model::NodeId;
use slotproof_model::recipe::restart::KeptKey;

use super::journal::{Journal, KEPT, files, now_ms, saved};
use super::recovery::restore;
use super::tracking::ask_when_up;
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// A batch of keys in a file.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) path: PathBuf,
    journal: Journal,
}

impl Kept {
    /// Returns the kept journals of all clusters, and the other ones that cannot be read or whose shard has no master.
    /// The latest comes first, so that its value of a key wins.
    pub(crate) fn all(is_master: &dyn Fn(&NodeId) -> bool) -> Vec<Result<Self>> {
        let is_orphan = |it: Journal| !it.is_departure() && !it.shard.iter().any(is_master);
        let mut paths = files(KEPT);
        paths.extend(saved().into_iter().filter(|path| Journal::load(path).ok().is_none_or(is_orphan)));
        // A name has the slot, and then the time.
        paths.sort_by_key(|path| Reverse(path.clone()));
        let load = |path: PathBuf| match Journal::load(&path) {
            Ok(journal) => Some(Ok(Self { path, journal })),
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            Err(e) => Some(Err(failed(format!("The journal {path:?} cannot be read: {e}")))),
        };
        paths.into_iter().filter_map(load).collect()
    }

    pub(crate) fn slot(&self) -> u16 {
        self.journal.slot
    }

    /// Returns the target of the move, and its replicas.
    pub(crate) fn shard(&self) -> &[NodeId] {
        &self.journal.shard
    }

    pub(crate) fn key_count(&self) -> usize {
        self.journal.entries.len()
    }

    /// Returns the keys that the owner of the closed slot lacks. With `may_revive` they are restored,
    /// and its replicas have them on return.
    pub(crate) fn read_back(
        &self,
        operator: &mut Operator,
        owner: NodeId,
        may_revive: bool,
    ) -> Result<Vec<&[u8]>> {
        let it = Move { slot: self.slot(), from: owner, to: owner };
        let observer = &mut |_: &Move, _| ControlFlow::Continue(());
        let compare = |master: &mut Peer| self.compare(master, may_revive, &it, observer);
        let missing = operator.master(&owner)?.in_database(self.journal.database, compare)?;
        if may_revive {
            operator.wait_for_all_replicas(owner, &it, observer)?;
        }
        Ok(missing)
    }

    fn compare(
        &self,
        master: &mut Peer,
        may_revive: bool,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<Vec<&[u8]>> {
        let mut missing = Vec::new();
        for entry in &self.journal.entries {
            let is_at_owner = match ask_when_up(master, [b"PTTL", &entry.key], it, observer)? {
                Value::Int(life) => life >= -1,
                other => return Err(master.unexpected(&["PTTL"], &other)),
            };
            let has_expired = entry.expires_at_ms.is_some_and(|at| at <= now_ms());
            match KeptKey::of(is_at_owner, has_expired, may_revive) {
                KeptKey::Leave => continue,
                KeptKey::Restore => restore(master, entry, it, observer)?,
                _ => {}
            }
            missing.push(&entry.key[..]);
        }
        Ok(missing)
    }

    /// Renames the file, so that no later run brings back a key that is deleted from now on. The file
    /// stays, because it has the only old value of a key that a client has created again.
    pub(crate) fn retire(&self) -> Result<PathBuf> {
        let done = self.path.with_extension("done");
        std::fs::rename(&self.path, &done)?;
        Ok(done)
    }
}

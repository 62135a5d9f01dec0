//! The file that tells later runs of a target that may have been replaced while it took a slot. No view
//! of the cluster shows that afterwards. The file has the format of a journal without keys.

use std::io;

use slotproof_model::NodeId;

use super::journal::{Journal, directory, files};

const EXTENSION: &str = "claim";

/// A target that was told to take a slot, and whose replicas may not know the result.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) target: NodeId,
    journal: Journal,
}

impl Claim {
    /// `shard` has the target, and then its replicas.
    pub(super) fn save(target: NodeId, slot: u16, shard: Vec<NodeId>) -> io::Result<Self> {
        let (directory, mut journal) = (directory()?, Journal::new(slot, shard, String::new()));
        journal.file = Some(directory.join(format!("target-{target}.{EXTENSION}")));
        journal.save(&directory).map(|()| Self { target, journal })
    }

    /// Returns the claims that earlier runs have left, of any cluster.
    pub(crate) fn all() -> Vec<Self> {
        let journals = files(EXTENSION).into_iter().filter_map(|path| Journal::load(&path).ok());
        journals.filter_map(|journal| Some(Self { target: *journal.shard.first()?, journal })).collect()
    }

    pub(crate) fn replicas(&self) -> &[NodeId] {
        &self.journal.shard[1..]
    }

    /// Deletes the file. If that fails, the next run finds it obsolete again.
    pub(crate) fn discard(mut self) {
        let _ = self.journal.clear();
    }

    /// Returns what to do about such a target, as sentences without the last full stop.
    pub(crate) fn warning(target: NodeId, address: &str, entry: &str) -> String {
        format!(
            "{address} was replaced while it took a slot. If it starts again, it can take its shard back with \
             old data. Unless it is a replica by now, delete its nodes.conf, and run slotproof cluster del-node {entry} {target}"
        )
    }
}

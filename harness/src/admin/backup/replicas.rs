//! Chooses one copy of each shard, where a backup has the files of a master and of its replicas.
//!
//! Each node writes its files at its own moments, so those of a replica may have later writes.

use std::cmp::Ordering;
use std::hash::RandomState;
use std::path::Path;

use slotproof_model::recipe::rebuild::order_of_copies;

use super::contents::Notes;
use super::file::{Source, visit_items};
use super::folders::{Data, Server};
use super::kinds::{place_of_dump, place_of_log};
use super::load;
use crate::admin::Result;
use crate::admin::manager::{Console, counted};
use crate::admin::operate::fingerprint::{hash_of, horizon_ms};

/// Leaves the newest copy of each shard whose master is there. A copy that differs from the chosen one, and
/// is not known to be older, causes a doubt.
pub(super) fn keep_newest(
    console: &mut dyn Console,
    directory: &Path,
    servers: &mut Vec<Server>,
    notes: &mut Notes,
) {
    let is_master = |it: &&Server| it.conf.as_ref().is_some_and(|conf| conf.master.is_none());
    let masters =
        Vec::from_iter(servers.iter().filter(is_master).filter_map(|it| Some(it.conf.as_ref()?.id)));
    let master_of = |it: &Server| it.conf.as_ref()?.master.filter(|id| masters.contains(id));
    let mut older = Vec::new();
    for mut replica in Vec::from_iter(servers.extract_if(.., |it| master_of(it).is_some())) {
        let master = master_of(&replica);
        let Some(chosen) = servers.iter_mut().find(|it| it.conf.as_ref().map(|conf| conf.id) == master)
        else {
            continue;
        };
        let places = place(&replica).zip(place(chosen));
        match places.and_then(|(own, its)| order_of_copies((&own.0, own.1), (&its.0, its.1))) {
            // A journal has writes beyond the place of its dump.
            Some(Ordering::Greater) if !has_journals(chosen) && !has_journals(&replica) => {
                notes.warnings.push(format!(
                    "{} is restored in place of {}, because it is the later copy of their shard",
                    replica.path.display(),
                    chosen.path.display()
                ));
                // The master's nodes.conf stays, because only it has the open slots and the hand-overs.
                std::mem::swap(&mut chosen.path, &mut replica.path);
                std::mem::swap(&mut chosen.data, &mut replica.data);
            }
            Some(Ordering::Less | Ordering::Equal) => older.push(replica.path),
            _ => match are_equal(console, directory, [chosen, &replica]) {
                Some(true) => older.push(replica.path),
                compared => notes.doubts.push(format!(
                    "The replica's copy {} is left out, and may have writes that {} lacks: {}, and nothing shows which \
                     is the later one. To restore the replica's copy, move the master's files away",
                    replica.path.display(),
                    chosen.path.display(),
                    if compared.is_some() { "they differ" } else { "they cannot be compared" }
                )),
            },
        }
    }
    if let Some(first) = older.first() {
        let (replicas, first) = (counted(older.len(), "replica"), first.display());
        notes.warnings.push(format!(
            "The files of {replicas} are left out, because they have no later writes, such as {first}"
        ));
    }
}

fn has_journals(server: &Server) -> bool {
    matches!(&server.data, Data::Snapshot { journals } if !journals.is_empty())
}

/// Returns the replication ID and the offset up to which the files of a server go, if they name them.
fn place(server: &Server) -> Option<(String, u64)> {
    match &server.data {
        Data::Log { parts, .. } => place_of_log(parts),
        Data::Snapshot { .. } => place_of_dump(&server.path),
    }
}

/// Whether two servers would load equal data. Returns `None` if one of them can't be read.
fn are_equal(console: &mut dyn Console, directory: &Path, servers: [&Server; 2]) -> Option<bool> {
    let (horizon_ms, hasher) = (horizon_ms(), RandomState::new());
    let [one, other] = servers.map(|server| {
        let dump: Result<_> =
            load::dump_of(console, directory, server).and_then(|it| Ok(Source::of_file(it)?));
        let mut sum = 0u64;
        visit_items(&mut dump.ok()?, &mut |item| sum = sum.wrapping_add(hash_of(item, horizon_ms, &hasher)))?;
        Some(sum)
    });
    Some(one? == other?)
}

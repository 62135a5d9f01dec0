//! Checks of a move that concern only nodes of Redis and Valkey. Each result is a sentence without its
//! full stop.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{NodeId, key_slot};

use super::snapshot::Snapshot;
use crate::admin::Result;
use crate::admin::manager::{Move, Survey, counted, quote};
use crate::admin::observe::{Checked, Reading};
use crate::admin::reshard::Claim;

/// Returns a warning if clients read at a replica of a source. With each method, such a replica deletes
/// a moved key before it redirects its readers.
///
/// # Errors
/// When a replica stops answering.
pub(super) fn reads_at_replicas(
    survey: &mut Survey,
    cluster: &Snapshot,
    moves: &[Move],
) -> Result<Option<String>> {
    let sources = BTreeSet::from_iter(moves.iter().map(|it| it.from));
    let replicas = cluster.nodes.iter().filter(|node| node.master.is_some_and(|id| sources.contains(&id)));
    let mut read = Vec::new();
    for replica in replicas.filter(|node| !node.is_down && !node.server.is_slotproof()) {
        let info = Reading::take_sections(survey.peer(&replica.id)?, &["commandstats", "stats"])?.info;
        // After CONFIG RESETSTAT, only the lookups show a client that has sent READONLY before.
        let has_no_reader =
            info.is_ok_and(|it| it.calls("readonly").is_none() && it.number("keyspace_hits") == Some(0));
        if !has_no_reader {
            read.push(&replica.address);
        }
    }
    let named = match read[..] {
        [] => return Ok(None),
        [one] => format!("the replica {one}"),
        ref several => counted(several.len(), "replica"),
    };
    Ok(Some(format!("Reads at {named} can miss moved keys. Read at masters meanwhile")))
}

/// Returns an obstacle for each source with a value that the journal of a guarded move cannot get.
///
/// # Errors
/// When a source does not answer.
pub(super) fn oversized_values(
    survey: &mut Survey,
    moves: &[Move],
    checked: &Checked,
) -> Result<Vec<String>> {
    // Only a target with a replica needs a journal.
    let targets = BTreeSet::from_iter(moves.iter().map(|it| it.to));
    let followed = BTreeSet::from_iter(targets.into_iter().filter(|id| survey.replicas_of(id) > 0));
    let journaled = moves.iter().filter(|it| followed.contains(&it.to));
    let sources = BTreeMap::from_iter(journaled.map(|it| (it.slot, it.from)));
    let mut large: BTreeMap<NodeId, Vec<Vec<u8>>> = BTreeMap::new();
    for key in checked.large_keys.lock().iter() {
        if let Some(source) = sources.get(&key_slot(key).into()) {
            large.entry(*source).or_default().push(key.clone());
        }
    }
    let mut obstacles = Vec::new();
    for (source, keys) in large {
        obstacles.extend(survey.peer(&source)?.find_oversized(&keys)?);
    }
    Ok(obstacles)
}

/// Returns a warning for each absent master that an earlier run has left while it took a slot, and
/// that has been replaced. Forgets the nodes that are back as replicas.
pub(crate) fn replaced_targets(survey: &Survey) -> Vec<String> {
    let mut warnings = Vec::new();
    for claim in Claim::all() {
        if let Some(absent) = survey.absent.iter().find(|it| it.id == claim.target && it.is_master) {
            let warning = || Claim::warning(absent.id, &absent.address, &quote(&survey.entry));
            warnings.extend((!absent.has_slots).then(warning));
        } else if survey.member(&claim.target).is_some_and(|it| !it.is_master()) {
            claim.discard();
        }
    }
    warnings
}

//! Finds the nodes of the shards that take part in a move.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{Flags, NodeId};

use super::called;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Member, Survey};
use crate::admin::observe::Reading;

/// Returns the master that a node follows in this view, directly or through other replicas. For a master
/// it returns that master.
pub(crate) fn leader(viewer: &Member, id: NodeId) -> NodeId {
    let above = |id: &NodeId| viewer.seen(id).filter(|seen| seen.flags.any(Flags::REPLICA))?.master;
    std::iter::successors(Some(id), above).take(viewer.view.len()).last().unwrap_or(id)
}

/// Returns a master, and then the nodes that answer and follow it by their own word.
pub(crate) fn shard(survey: &Survey, master: NodeId) -> Vec<NodeId> {
    let replicas = survey.members.iter().filter(|m| m.id != master && leader(m, m.id) == master);
    std::iter::once(master).chain(replicas.map(|m| m.id)).collect()
}

/// Returns the [`shard`] of each master that answers.
pub(crate) fn all_shards(survey: &Survey) -> BTreeMap<NodeId, Vec<NodeId>> {
    let mut all = BTreeMap::from_iter(survey.masters().map(|master| (master.id, vec![master.id])));
    for member in &survey.members {
        let shard = all.get_mut(&leader(member, member.id)).filter(|shard| shard[0] != member.id);
        shard.into_iter().for_each(|shard| shard.push(member.id));
    }
    all
}

/// Sends INFO to the nodes of these masters' shards. Returns the replies of those that give one.
pub(crate) fn readings(survey: &mut Survey, masters: &[NodeId]) -> BTreeMap<NodeId, Reading> {
    let nodes: Vec<NodeId> = masters.iter().flat_map(|master| shard(survey, *master)).collect();
    nodes.into_iter().filter_map(|id| Some((id, survey.peer(&id).and_then(Reading::of_info).ok()?))).collect()
}

/// Like [`shard`], with the nodes that follow this master only in the view of the source or the target, and those
/// that do not answer and follow it in any view.
pub(crate) fn supposed_shard(survey: &Survey, pair: [NodeId; 2], master: NodeId) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::from_iter(shard(survey, master));
    for viewer in pair.iter().filter_map(|id| survey.member(id)) {
        nodes.extend(viewer.view.iter().map(|seen| seen.id).filter(|id| leader(viewer, *id) == master));
    }
    let absent = survey.absent.iter().map(|absent| absent.id);
    nodes.extend(absent.filter(|id| survey.members.iter().any(|m| leader(m, *id) == master)));
    nodes
}

/// Says that a replica does not answer, and what to do.
pub(crate) fn silent_replica(survey: &Survey, replica: NodeId, master: NodeId) -> String {
    format!(
        "the replica {} of {} does not answer. Start it again, or remove it: slotproof cluster del-node {} {replica}",
        called(survey, &replica),
        called(survey, &master),
        quote(&survey.entry)
    )
}

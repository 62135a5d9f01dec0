//! Names what the nodes have not reported, and replicas that cannot replace their masters. Where an
//! answer is missing, the plan assumes the case in which more can be lost.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;

use super::exposure::Exposure;
use super::notes::Notes;
use super::snapshot::Snapshot;
use super::words::several;
use crate::admin::findings::{Findings, Kind};
use crate::admin::manager::Survey;

/// Returns the warnings that hold for any change of a cluster with [these findings](Findings::of_setup).
pub(super) fn notes(snapshot: &Snapshot, survey: &Survey, found: &Findings) -> Notes {
    let mut notes = Notes { exposure: Exposure::of(snapshot, survey, found), ..Notes::default() };
    let named = |kind| {
        let ids = found.subjects(kind);
        several(snapshot.nodes.iter().filter(|n| !n.is_down && ids.contains(&n.id)))
    };
    notes.warnings.extend(found.of(Kind::ReplicaLacksWrite).map(|it| it.text.clone()));
    let why = found.of(Kind::JobsUnlisted).min_by_key(|it| &it.ids).and_then(|it| it.detail.as_ref());
    if let Some((nodes, why)) = named(Kind::JobsUnlisted).zip(why) {
        notes.unchecked.push(format!("whether an atomic migration is under way at {nodes} ({why})"));
    }
    // Each world begins with nodes that remember no election.
    if let Some(nodes) = named(Kind::OldVotes) {
        notes.conditions.push(format!("no election has begun at {nodes} in the last two node timeouts"));
        notes.not_tried.push("a promotion by the votes of an election before this plan".into());
    }
    let mut assume = |kind, what: &str, assumed: &str| {
        let warning = |nodes| format!("{what} of {nodes} is not known. The plan assumes {assumed}");
        notes.warnings.extend(named(kind).map(warning));
    };
    assume(
        Kind::RulesUnshown,
        "The directive cluster-rules",
        "redis_7_0. Allow CONFIG GET to plan with the real value",
    );
    assume(Kind::EpochUnshown, "The current epoch", "that it equals the config epoch");
    if let Some(nodes) = named(Kind::DirectiveUnshown) {
        let unknown =
            BTreeSet::from_iter(found.of(Kind::DirectiveUnshown).filter_map(|it| it.detail.as_deref()));
        notes.warnings.push(format!(
            "CONFIG GET at {nodes} does not show {}. Where that can matter, the plan explores the default and the \
             opposite value. Allow CONFIG GET to plan with the real values",
            unknown.into_iter().collect::<Vec<_>>().join(", ")
        ));
        notes
            .not_tried
            .push("nodes that differ from each other in a directive which they do not show".into());
    }
    notes
}

/// Names the masters that do not answer, because no world has their keys. `gone` is the node that the
/// change replaces or removes.
pub(super) fn name_silent_masters(snapshot: &Snapshot, found: &Findings, gone: NodeId, notes: &mut Notes) {
    let named = |kind| {
        let ids = found.subjects(kind);
        several(snapshot.nodes.iter().filter(|n| ids.contains(&n.id) && n.is_master() && n.id != gone))
    };
    if let Some(nodes) = named(Kind::MissedMaster) {
        notes.conditions.push(format!("the keys of {nodes} are not lost already"));
        notes.warnings.push(format!(
            "There is no answer from {nodes}. The plan does not cover the keys of a master that does not answer"
        ));
    }
    if let Some(nodes) = named(Kind::Unsuspected) {
        notes.unchecked.push(format!("what {nodes} will do: a master that no node suspects may still run"));
    }
}

/// Takes replicas for running that do not answer this tool, unless the cluster has marked them as
/// failed. Such a replica may still replace its master.
pub(super) fn assume_silent_replicas_run(snapshot: &mut Snapshot, found: &Findings, notes: &mut Notes) {
    let of_master = |ids: &[NodeId]| Some((ids[0], snapshot.node(&ids[1])?.server.clone()));
    let mut servers = BTreeMap::from_iter(found.of(Kind::ReplicaMayRun).filter_map(|it| of_master(&it.ids)));
    let nodes = several(snapshot.nodes.iter().filter(|n| servers.contains_key(&n.id)));
    notes.warnings.extend(nodes.map(|nodes| {
        format!(
            "There is no answer from {nodes}. The plan assumes that a replica which is not marked as failed runs, \
             with the program of its master"
        )
    }));
    for replica in &mut snapshot.nodes {
        if let Some(server) = servers.remove(&replica.id) {
            (replica.is_down, replica.no_failover, replica.server) = (false, false, server);
        }
    }
}

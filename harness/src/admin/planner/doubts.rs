//! Names what the nodes have not reported, and replicas that cannot replace their masters. Where an
//! answer is missing, the plan assumes the case in which more can be lost.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;

use super::exposure::Exposure;
use super::notes::Notes;
use super::snapshot::{Node, Snapshot};
use super::words::several;
use crate::admin::findings::replicas::lacks_write;
use crate::admin::manager::{Survey, old_votes};

/// Returns the warnings that hold for any change of this cluster.
pub(super) fn notes(snapshot: &Snapshot, survey: &Survey) -> Notes {
    let mut notes = Notes { exposure: Exposure::of(snapshot, &survey.access), ..Notes::default() };
    let running = || snapshot.nodes.iter().filter(|n| !n.is_down);
    notes.warnings.extend(survey.members.iter().filter_map(|it| Some(lacks_write(survey, it)?.text)));
    let unlisted =
        BTreeMap::from_iter(survey.members.iter().filter_map(|it| Some((it.id, it.unlisted_jobs()?))));
    let nodes = several(running().filter(|n| unlisted.contains_key(&n.id)));
    if let Some((nodes, why)) = nodes.zip(unlisted.values().next()) {
        notes.unchecked.push(format!("whether an atomic migration is under way at {nodes} ({why})"));
    }
    // Each world begins with nodes that remember no election. A master counts, because it can become a replica.
    let has_asked = |n: &&Node| n.field(old_votes::REQUESTS).is_some();
    let keeps_votes = |n: &&Node| old_votes::are_kept(&n.server.all_rules());
    if let Some(nodes) = several(running().filter(has_asked).filter(keeps_votes)) {
        notes.conditions.push(format!("no election has begun at {nodes} in the last two node timeouts"));
        notes.not_tried.push("a promotion by the votes of an election before this plan".into());
    }
    let mut assume = |is_unknown: &dyn Fn(&Node) -> bool, what: &str, assumed: &str| {
        let nodes = several(running().filter(|n| is_unknown(n)));
        notes
            .warnings
            .extend(nodes.map(|nodes| format!("{what} of {nodes} is not known. The plan assumes {assumed}")));
    };
    assume(
        &|n| n.server.hides_rules(),
        "The directive cluster-rules",
        "redis_7_0. Allow CONFIG GET to plan with the real value",
    );
    assume(
        &|n| n.field("cluster_current_epoch").is_none(),
        "The current epoch",
        "that it equals the config epoch",
    );
    let unknown: BTreeSet<&str> = running().flat_map(|n| n.effective_settings().unknown()).collect();
    if let Some(nodes) = several(running().filter(|n| n.effective_settings().unknown().next().is_some())) {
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
pub(super) fn name_silent_masters(snapshot: &Snapshot, survey: &Survey, gone: NodeId, notes: &mut Notes) {
    let silent = || snapshot.nodes.iter().filter(|n| n.is_down && n.is_master() && n.id != gone);
    let missed = BTreeSet::from_iter(survey.missed().map(|absent| absent.id));
    if let Some(nodes) = several(silent().filter(|n| missed.contains(&n.id))) {
        notes.conditions.push(format!("the keys of {nodes} are not lost already"));
        notes.warnings.push(format!(
            "There is no answer from {nodes}. The plan does not cover the keys of a master that does not answer"
        ));
    }
    if let Some(nodes) = several(silent().filter(|n| !survey.is_suspected(&n.id))) {
        notes.unchecked.push(format!("what {nodes} will do: a master that no node suspects may still run"));
    }
}

/// Takes replicas for running that do not answer this tool, unless the cluster has marked them as
/// failed. Such a replica may still replace its master.
pub(super) fn assume_silent_replicas_run(snapshot: &mut Snapshot, notes: &mut Notes) {
    let silent = Vec::from_iter(snapshot.silent_replicas().map(|(n, master)| (n, master.server.clone())));
    let nodes = several(silent.iter().map(|(n, _)| &snapshot.nodes[*n]));
    notes.warnings.extend(nodes.map(|nodes| {
        format!(
            "There is no answer from {nodes}. The plan assumes that a replica which is not marked as failed runs, \
             with the program of its master"
        )
    }));
    for (n, server) in silent {
        let replica = &mut snapshot.nodes[n];
        (replica.is_down, replica.no_failover, replica.server) = (false, false, server);
    }
}

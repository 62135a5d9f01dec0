//! Plans hand-overs without a search. Their theorem holds for any number of nodes and faults, so a plan
//! checks its assumptions on the live cluster (`assumptions`). It also counts the nodes whose end does a
//! harm that the theorem does not exclude (`risks`).

mod assumptions;
mod job;
mod risks;

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{Flags, NodeId};

use super::Faults;
use super::notes::Notes;
use super::snapshot::{Node, Snapshot};
use crate::admin::Result;
use crate::admin::findings::Findings;
use crate::admin::manager::{Move, Survey, jobs};
use job::Job;

/// Whether these masters agree on the hand-over when one gives the other slots by atomic migration.
pub(super) fn is_between(cluster: &Snapshot, masters: [NodeId; 2]) -> bool {
    masters.iter().all(|id| cluster.node(id).is_some_and(|n| n.server.hands_over()))
}

/// Judges those of these atomic moves that are hand-overs, and adds the results to `notes`.
///
/// # Errors
/// When a node does not answer.
pub(super) fn check(
    survey: &mut Survey,
    (cluster, readiness): (&Snapshot, &Findings),
    moves: &[Move],
    faults: Faults,
    notes: &mut Notes,
) -> Result<()> {
    let jobs = jobs_of(survey, cluster, moves, notes);
    if !jobs.is_empty() {
        match survey.is_saved() {
            true => notes.theorem = Some(assumptions::unread()),
            false => assumptions::check(survey, readiness, &jobs, notes),
        }
        risks::check(survey, cluster, &jobs, faults, notes)?;
        let members = jobs.iter().flat_map(Job::members);
        notes.rules.extend(members.map(|n| n.server.judged_with(n.effective_settings())));
    }
    // Several jobs can have a node in common.
    for texts in [&mut notes.warnings, &mut notes.not_tried, &mut notes.conditions] {
        let mut seen = BTreeSet::new();
        texts.retain(|text| seen.insert(text.clone()));
    }
    let mut seen = BTreeSet::new();
    notes.losses.retain(|it| seen.insert((it.fault.clone(), it.cause as u8)));
    Ok(())
}

/// Returns the hand-overs in the order in which they run. Warns of pairs in which only one master has it.
fn jobs_of<'a>(survey: &Survey, cluster: &'a Snapshot, moves: &[Move], notes: &mut Notes) -> Vec<Job<'a>> {
    if !cluster.nodes.iter().any(|n| n.server.hands_over()) {
        return Vec::new();
    }
    let (shards, mut counts) = (jobs::all_shards(survey), BTreeMap::<[NodeId; 2], usize>::new());
    moves.iter().for_each(|it| *counts.entry([it.from, it.to]).or_default() += 1);
    let mut owned: BTreeMap<NodeId, usize> = cluster.voters().map(|n| (n.id, n.slots.len())).collect();
    let (mut joined, mut drained, mut all) = (BTreeMap::<NodeId, usize>::new(), Vec::new(), Vec::new());
    for ([from, to], slots) in moves.iter().filter_map(|it| counts.remove_entry(&[it.from, it.to])) {
        let [source, target]: [Vec<&Node>; 2] = [from, to]
            .map(|id| shards.get(&id).into_iter().flatten().filter_map(|id| cluster.node(id)).collect());
        let viewer = survey.member(&from);
        let can_vote = |n: &&Node| {
            let seen = viewer.and_then(|viewer| viewer.seen(&n.id));
            n.server.hands_over() && seen.is_some_and(|it| !it.flags.any(Flags::FAIL.with(Flags::PFAIL)))
        };
        let others =
            cluster.nodes.iter().filter(|n| owned.contains_key(&n.id) && ![from, to].contains(&n.id));
        let witnesses = others.filter(can_vote).collect();
        let (before, newcomers) = (owned.len(), [from, to].iter().filter_map(|id| joined.get(id)).sum());
        *owned.entry(to).or_default() += slots;
        match owned.remove(&from).unwrap_or(0).saturating_sub(slots) {
            0 => {
                *joined.entry(to).or_default() += source.len();
                if !is_between(cluster, [from, to]) {
                    drained.push((to, source.clone()));
                }
            }
            left => _ = owned.insert(from, left),
        }
        if is_between(cluster, [from, to]) {
            all.push(Job {
                source,
                target,
                witnesses,
                joined: newcomers,
                strangers: Vec::new(),
                masters: [before, owned.len()],
            });
        } else if source.first().into_iter().chain(target.first()).any(|n| n.server.hands_over()) {
            notes.warnings.push(format!(
                "{} and {} use the protocol of Valkey, in which no majority decides. The promise of the hand-over does \
                 not hold for them",
                cluster.address(&from),
                cluster.address(&to)
            ));
        }
    }
    for job in &mut all {
        let joins = drained.iter().filter(|(to, _)| *to == job.target[0].id).flat_map(|(_, nodes)| nodes);
        job.strangers = joins.copied().filter(|n| !n.server.hands_over()).collect();
    }
    all
}

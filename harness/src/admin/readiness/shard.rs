//! Checks a shard at rest: its master accepts writes, and each replica could serve in its place.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;

use super::context::Check;
use super::nodes::Nodes;
use super::room::has_free;
use crate::admin::findings::{Finding, Findings, Kind, Weight};
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{AGREEMENT, Member, Survey};
use crate::admin::{Result, failed};

/// Checks all shards at the same time, by the last readings of their nodes.
pub(crate) fn of_shards(survey: &Survey, found: &mut Findings) {
    let mut shards: BTreeMap<NodeId, Vec<&Member>> = BTreeMap::new();
    survey.members.iter().for_each(|it| shards.entry(it.master.unwrap_or(it.id)).or_default().push(it));
    let alone = |shard: &Vec<&Member>| {
        Survey::of_members(&survey.entry, &survey.access, shard.iter().copied().cloned().collect())
    };
    let limit = survey.access.patience.saturating_mul(6).saturating_add(AGREEMENT);
    let answers = side_by_side(shards.values().map(alone).collect(), limit, |mut shard| of_shard(&mut shard));
    for (shard, answer) in shards.values().zip(answers) {
        match answer.unwrap_or_else(|| Err(failed("no reply in time"))) {
            Ok(answer) => found.all.extend(answer.all.into_iter().map(|it| with_master(survey, it))),
            Err(e) => {
                let text =
                    format!("it is not known whether the shard of {} is ready: {e}", shard[0].address());
                found.add(Kind::RefusedRequest, &Vec::from_iter(shard.iter().map(|it| it.id)), text);
            }
        }
    }
}

/// Adds the other end to a finding about the link of a replica.
fn with_master(survey: &Survey, mut finding: Finding) -> Finding {
    if matches!(finding.kind, Kind::ReplicaWithoutLink | Kind::Copying | Kind::ReplicaLags) {
        finding.ids.extend(survey.member(&finding.ids[0]).and_then(|replica| replica.master));
    }
    finding
}

/// Checks the members of a survey that has only the nodes of one shard.
fn of_shard(survey: &mut Survey) -> Result<Findings> {
    let ids = BTreeSet::from_iter(survey.members.iter().map(|member| member.id));
    let nodes = Nodes::of(&survey.members);
    let mut check = Check::new(survey, &nodes);
    for id in &ids {
        let node = nodes.needed(check.survey, id)?;
        check.serves(node);
        check.saves(node)?;
        if node.is_master() {
            check.is_not_full(node);
            check.has_enough_replicas(node, None)?;
        } else if let Some(master) = node.master.and_then(|id| nodes.get(&id)).filter(|it| it.is_master()) {
            check.follows(node, master);
            check.serves_clients(master, node, Weight::Obstacle)?;
            // The replica of a cache that is always full is full too.
            if master.reading.memory().is_some_and(|memory| has_free(&master.reading, memory.used / 10)) {
                check.has_room(node, Some(0), true);
            }
        } else {
            check.applies_writes(node);
        }
    }
    Ok(check.answer)
}

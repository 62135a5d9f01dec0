//! Checks a shard at rest: its master accepts writes, and each replica could serve in its place.

use super::answer::{Readiness, Weight};
use super::context::Check;
use super::nodes::Nodes;
use super::room::has_free;
use crate::admin::Result;
use crate::admin::manager::Survey;

/// Checks the members of a survey that has only the nodes of one shard.
///
/// # Errors
/// When one of them does not answer.
pub(crate) fn of_shard(survey: &mut Survey) -> Result<Readiness> {
    let ids = survey.members.iter().map(|member| member.id).collect();
    let nodes = Nodes::read(survey, &ids);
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

//! Waits until a removed node may join again. Valkey, and Redis since 7.2, spread their blacklists: a MEET
//! gets past one, and the next heartbeat removes the node again.

use std::time::Duration;

use slotproof_model::NodeId;

use crate::admin::manager::{Console, Survey, within};
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// How long a node may stay on a blacklist: the default of a minute, and a margin.
pub(super) const BLACKLISTED: Duration = Duration::from_secs(75);

/// What a member says about a node that it does not know. The greatest answer stands for the cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Answer {
    NotListed,
    Denied,
    Listed,
}

/// Waits until no member spreads a blacklist with this empty node. Returns the first answer.
pub(super) fn wait_for_blacklists(
    console: &mut dyn Console,
    survey: &mut Survey,
    id: NodeId,
    node: &str,
) -> Result<Answer> {
    let mut answer = ask(survey, id)?;
    if answer == Some(Answer::Denied) {
        console.warn(format_args!(
            "CLUSTER FORGET is denied, so no blacklist can be seen. If {node} was removed in the last minute, \
             the cluster drops it again, and this command fails."
        ));
    }
    if answer != Some(Answer::Listed) {
        return Ok(answer.unwrap_or(Answer::NotListed));
    }
    console.step(format_args!("{node} was just removed. Waiting up to a minute, until it may join."));
    // That all members know the node does not end the wait: they do so for a moment after each MEET.
    within(BLACKLISTED, || {
        answer = ask(survey, id)?;
        Ok(matches!(answer, Some(Answer::NotListed | Answer::Denied)))
    })?;
    if answer == Some(Answer::Listed) {
        return Err(failed(format!(
            "the cluster still ignores {node} after {BLACKLISTED:?}, as it does after del-node or CLUSTER FORGET. Run this \
             command again when cluster-blacklist-ttl has passed"
        )));
    }
    Ok(Answer::Listed)
}

/// Asks the members that do not know the node. Only FORGET shows a blacklist: for an unknown node it
/// changes nothing, and answers OK if the node is listed. A member that learns of the node at this moment
/// does forget it, so the node must be empty.
fn ask(survey: &mut Survey, id: NodeId) -> Result<Option<Answer>> {
    let mut greatest = None;
    for member in &mut survey.members {
        if member.peer.view()?.saved.nodes.iter().all(|seen| seen.id != id) {
            let answer = match member.peer.call(&["CLUSTER", "FORGET", id.as_str()])? {
                Value::Status(_) => return Ok(Some(Answer::Listed)),
                reply if reply.is_denied() => Answer::Denied,
                _ => Answer::NotListed,
            };
            greatest = greatest.max(Some(answer));
        }
    }
    Ok(greatest)
}

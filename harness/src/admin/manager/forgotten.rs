//! Notices a node that runs although all others have forgotten it. No view shows such a node, but it
//! still sends a heartbeat each second, so the members receive more heartbeats than they send.

use std::io;
use std::time::Duration;

use slotproof_model::recipe::sighting::hears_stranger;

use super::{Survey, failed, within};
use crate::admin::observe::Reading;

/// How long the heartbeats are counted.
const WINDOW: Duration = Duration::from_secs(4);

/// The risk that remains when slots without an owner are assigned.
pub(crate) const UNSEEN: &str = "If the cluster has forgotten a master of these slots (CLUSTER FORGET), its keys will be \
    lost. To keep them, start that master, wait a minute, and run fix with its address.";

/// Fails if a forgotten node runs. It may have the only copy of the slots without an owner, and
/// deletes their keys when it hears of a new one.
pub(crate) fn none_runs(survey: &mut Survey) -> io::Result<()> {
    // The sent heartbeats are counted over a longer time than the received ones, so the members'
    // own heartbeats make no surplus.
    let sent = heartbeats(survey, "sent")?;
    let received = heartbeats(survey, "received")?;
    let has_surplus = || {
        let received = heartbeats(survey, "received")?.saturating_sub(received);
        Ok(hears_stranger(heartbeats(survey, "sent")?.saturating_sub(sent), received))
    };
    match within(WINDOW, has_surplus)? {
        false => Ok(()),
        true => Err(failed(
            "a node that this tool does not see sends heartbeats to the cluster. It may be a forgotten master with \
             the only copy of the slots without an owner, so they are not assigned.\nTo keep its keys, run slotproof \
             cluster fix with the address of that master, a minute after CLUSTER FORGET. To give them up, use \
             --fix-with-unreachable-masters",
        )),
    }
}

fn heartbeats(survey: &mut Survey, direction: &str) -> io::Result<u64> {
    let mut sum = 0u64;
    for member in &mut survey.members {
        let reading = Reading::take(&mut member.peer)?;
        for kind in ["ping", "meet"] {
            sum = sum.saturating_add(
                reading.number(&format!("cluster_stats_messages_{kind}_{direction}")).unwrap_or(0),
            );
        }
    }
    Ok(sum)
}

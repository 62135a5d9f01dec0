//! Finds out from outside whether a replica may still remember its last election.
//!
//! Redis keeps the votes of an election that it has won. If they promote the replica again, it takes
//! the slots at an old epoch, and then loses them with the writes that it has confirmed
//! (`docs/findings/old-votes`). No command shows these votes.

use std::io;
use std::time::Duration;

use slotproof_model::{Delay, Rules};

use super::info::{Info, directive};
use crate::admin::reshard::{Peer, USUAL_NODE_TIMEOUT};

/// Returns the longest time until a replica with these replies to CLUSTER INFO and INFO can begin a new
/// election, or `None` if it is known to have no old votes. An unknown node timeout counts as the default.
///
/// # Errors
/// When the connection fails.
pub(crate) fn time_left(
    peer: &mut Peer,
    rules: &Rules,
    [cluster, info]: &[Info; 2],
) -> io::Result<Option<Duration>> {
    let keeps_votes = rules.old_votes_count && !rules.new_role_resets_election;
    // A count of zero is left out. CONFIG RESETSTAT keeps the count under these rules.
    let has = |name| cluster.field(name).is_some();
    let never_had_votes = has("cluster_current_epoch") && !has("cluster_stats_messages_auth-ack_received");
    if !keeps_votes || never_had_votes || info.field("role") != Some("slave") {
        return Ok(None);
    }
    let node_timeout = directive(peer, "cluster-node-timeout")?.ok().and_then(|ms| ms.parse().ok());
    let usual = USUAL_NODE_TIMEOUT.as_millis() as u64;
    // The votes count for one such time, and no election begins in the next one.
    let retry = Delay::ElectionTimeout.millis(node_timeout.unwrap_or(usual)).saturating_mul(2);
    let left = Duration::from_millis(retry).saturating_sub(least_time_as_replica(peer, info)?);
    Ok((node_timeout.is_none() || !left.is_zero()).then_some(left))
}

/// Returns the age of the link to the master, or of its loss. A promotion ends both.
fn least_time_as_replica(peer: &mut Peer, info: &Info) -> io::Result<Duration> {
    let mut seconds = info.number("master_link_up_since_seconds");
    if info.field("master_link_status") != Some("up") {
        seconds = info.number("master_link_down_since_seconds");
    } else if seconds.is_none() {
        let master = peer.call(&["CLIENT", "LIST", "TYPE", "master"])?.text().unwrap_or_default();
        seconds = master.split(' ').find_map(|field| field.strip_prefix("age=")?.parse().ok());
    }
    // Servers subtract whole seconds, which can give one too many.
    Ok(Duration::from_secs(seconds.unwrap_or(0).saturating_sub(1)))
}

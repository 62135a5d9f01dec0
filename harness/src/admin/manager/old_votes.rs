//! Keeps a replica from being promoted by the votes of its last election.
//!
//! Redis counts them for two node timeouts, whether it has won that election or the votes came too late.
//! If the master has a newer epoch by then, they give the replica the slots only for a moment, and the
//! writes that it confirms are lost (`docs/findings/old-votes`). No command shows these votes or their age.

use std::time::Duration;

use slotproof_model::{Delay, Rules};

use super::{Console, within};
use crate::admin::client::Peer;
use crate::admin::client::info::{Info, Told, directive};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// The field of CLUSTER INFO that counts a node's requests for votes. It is missing until the first one.
/// No server that keeps votes resets it.
pub(crate) const REQUESTS: &str = "cluster_stats_messages_auth-req_sent";

/// Whether a node with these rules can win a second election with the votes of the first.
pub(crate) fn are_kept(rules: &Rules) -> bool {
    rules.old_votes_count && !rules.new_role_resets_election
}

/// Whether a node may have old votes, as far as it tells.
pub(crate) fn are_possible(peer: &mut Peer) -> Result<bool> {
    let rules = Reading::take_sections(peer, &[])?.rules(peer)?;
    Ok(rules.is_none_or(|rules| are_kept(&rules)) && requests(peer)? != Ok(None))
}

/// Waits until a replica has forgotten each election that has begun until now.
///
/// # Errors
/// When its node timeout is not known or grows, the operator stops the wait, or the replica begins another election.
pub(crate) fn outwait(console: &mut dyn Console, peer: &mut Peer) -> Result<()> {
    let (at, before) = (peer.address(), requests(peer)?);
    let node_timeout = node_timeout_of(peer)?;
    // The votes count for one such time, and no election begins in the next one.
    let time = Duration::from_millis(Delay::ElectionTimeout.millis(node_timeout).saturating_mul(2));
    console.say(format_args!(
        "{at} may still have the votes of its last election, and could lose writes. Waiting {} s.",
        time.as_secs()
    ));
    let has_asked_again = within(time, || match console.stopped() {
        true => Err(Error::Interrupted("stopped: the failover has not begun".into())),
        false => Ok(requests(peer)? != before),
    })?;
    let change = match has_asked_again {
        true => "has begun an election",
        // The node measures the age of its votes by the present timeout.
        false if node_timeout_of(peer)? > node_timeout => "has got a longer node timeout",
        false => return Ok(()),
    };
    Err(failed(format!("{at} {change} meanwhile, so no failover was requested")))
}

fn node_timeout_of(peer: &mut Peer) -> Result<u64> {
    let number = |text: String| text.parse().map_err(|_| "it is not a number".to_string());
    directive(peer, "cluster-node-timeout")?.and_then(number).map_err(|why| {
        failed(format!(
            "{} may still have the votes of its last election, and its node timeout is not known ({why}). \
             Allow CONFIG GET, or send CLUSTER FAILOVER yourself when there was no election for four node \
             timeouts",
            peer.address()
        ))
    })
}

fn requests(peer: &mut Peer) -> Result<Told<Option<u64>>> {
    Ok(Info::ask(peer, &["CLUSTER", "INFO"])?.map(|info| info.number(REQUESTS)))
}

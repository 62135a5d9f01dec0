//! Safety properties of one step of one node.

use std::collections::BTreeSet;

use crate::effect::Effect;
use crate::input::{Input, Timer};
use crate::message::Body;
use crate::types::id::NodeId;

use super::{Cluster, Copy, NodeStep, Violation};

/// S4 EpochMonotone: the config epoch that a node has recorded of a master never decreases while
/// the master stays in its table. This includes the node's own config epoch, and also holds over a
/// restart. After RESET HARD the node has a new name, and nothing is compared.
pub fn s4_epoch_monotone(s: &NodeStep<'_>) -> Violation {
    if s.before.me() != s.after.me() {
        return None;
    }
    s.before.peers().iter().filter(|p| p.is_master()).find_map(|old| {
        let new = s.after.peer(&old.id).filter(|p| p.is_master() && p.config_epoch < old.config_epoch)?;
        let who = if new.id == s.after.me() { "its own".to_string() } else { format!("{}'s", new.id) };
        Some(format!("{}: {who} config epoch goes from {} to {}", s.name, old.config_epoch, new.config_epoch))
    })
}

/// S5 FailQuorum: a node that turns PFAIL into FAIL by its own count has reports of a majority of
/// the voting masters. The node counts itself if it votes.
///
/// `voters` are the masters that own slots, by the states of all nodes ([`Cluster::voters`]). The
/// node's own `size` is not used: the rule under test has computed it, and it is wrong for two
/// seconds after a restart. `expired` says whether a report (subject, reporter) is too old by the
/// clock of the node.
pub fn s5_fail_quorum(
    s: &NodeStep<'_>,
    voters: &BTreeSet<NodeId>,
    mut expired: impl FnMut(&NodeId, &NodeId) -> bool,
) -> Violation {
    if let Some((subject, _)) = kept_report(s) {
        return Some(format!("{} keeps a report about {} that has expired", s.name, subject));
    }
    failed_by_count(s).find_map(|subject| {
        let fresh = speaker(s, &subject);
        let known = s.before.peer(&subject).map_or(&[][..], |p| &p.reports);
        let old = known.iter().map(|r| r.reporter).filter(|r| Some(*r) != fresh && !expired(&subject, r));
        let word = fresh.into_iter().chain(old).chain([s.after.me()]);
        let given = word.filter(|id| voters.contains(id)).count();
        let needed = voters.len() / 2 + 1;
        (given < needed).then(|| {
            format!(
                "{} marks {} FAIL on the word of {given} of {} voting masters; a majority is {needed}",
                s.name,
                subject,
                voters.len()
            )
        })
    })
}

/// Returns whether S5 has something to judge in this step. Only then are the states of all nodes
/// needed.
pub fn s5_applies(s: &NodeStep<'_>) -> bool {
    kept_report(s).is_some() || failed_by_count(s).next().is_some()
}

/// Returns the nodes that this step marks FAIL by the node's own count. A FAIL message or a restart
/// is not such a count.
fn failed_by_count<'a>(s: &'a NodeStep<'_>) -> impl Iterator<Item = NodeId> + 'a {
    let counts = match s.input {
        None => false,
        Some(Input::Receive { message, .. }) => !matches!(message.body, Body::Fail(_)),
        Some(_) => true,
    };
    let fails = s.after.peers().iter().filter(move |p| counts && p.is_fail());
    fails.map(|p| p.id).filter(|id| s.before.peer(id).is_some_and(|p| !p.is_fail()))
}

/// Returns the subject and the reporter of a report that has expired in this step, but was not
/// removed.
fn kept_report(s: &NodeStep<'_>) -> Option<(NodeId, NodeId)> {
    let Some(Input::Timer(Timer::ReportExpires { subject, reporter })) = s.input else { return None };
    let kept = s.after.peer(subject)?.reports.iter().any(|r| r.reporter == *reporter);
    kept.then_some((*subject, *reporter))
}

/// Returns the sender of the message that arrives in this step, if it reports `subject` as failing.
fn speaker(s: &NodeStep<'_>, subject: &NodeId) -> Option<NodeId> {
    let Some(Input::Receive { message, link, .. }) = s.input else { return None };
    let Body::Heartbeat { gossip, .. } = &message.body else { return None };
    let down = crate::Flags::PFAIL.with(crate::Flags::FAIL);
    let sender = match link {
        crate::Link::Outbound(id) | crate::Link::Inbound(Some(id)) => *id,
        crate::Link::Inbound(None) => message.header.sender,
    };
    gossip.iter().any(|e| e.node == *subject && e.flags.any(down)).then_some(sender)
}

/// S9 NoStaleOwnerServe: a node takes a slot from another node only with a greater config epoch
/// than it has recorded of the other node.
pub fn s9_no_stale_owner_serve(s: &NodeStep<'_>) -> Violation {
    let me = s.after.me();
    if s.before.me() != me {
        return None;
    }
    let (old, new) = (&s.before.myself().slots, &s.after.myself().slots);
    new.iter_beyond(old).find_map(|slot| {
        let other = s.before.owner(slot)?;
        let theirs =
            s.after.peer(&other.id).map_or(other.config_epoch, |p| p.config_epoch.max(other.config_epoch));
        let mine = s.after.myself().config_epoch;
        (mine <= theirs).then(|| {
            format!(
                "{} takes slot {slot} at epoch {mine} from {}, which has epoch {theirs}",
                s.name, other.id
            )
        })
    })
}

/// S10 DeleteOnlyIfHandedOver: when a node deletes the keys of a slot that it has lost, it deletes
/// no latest value that is needed. The latest value must be at the node that is legitimate for the
/// slot, or at the node to which the legitimate node redirects with ASK. `before` and `after` are
/// the cluster before and after the step, and `at` is the position of the node.
pub(crate) fn s10_delete_only_if_handed_over(
    s: &NodeStep<'_>,
    before: &Cluster<'_>,
    after: &Cluster<'_>,
    at: usize,
) -> Violation {
    s.effects.0.iter().find_map(|e| {
        let Effect::DropKeys(slot) = e else { return None };
        let lost = before.keys.iter().zip(&after.keys).filter(|(k, _)| k.slot == *slot && k.written);
        lost.filter(|(k, _)| k.copies[at] == Some(Copy::Latest)).find_map(|(_, now)| {
            let owner = after.legitimate(*slot);
            let asked = owner.and_then(|o| {
                let to = after.nodes[o].state.migrating().get(slot)?;
                after.position(to)
            });
            let kept = owner.into_iter().chain(asked).any(|i| now.copies[i] == Some(Copy::Latest));
            (!kept).then(|| {
                format!(
                    "{} deletes {}, whose latest value is not where slot {slot} is served",
                    s.name, now.name
                )
            })
        })
    })
}

/// S15 PromiseKept: a master that starts again owns each slot that it owned when it ended. Its own
/// config epoch is not lower, and the epoch of its last vote is not lower. It may have lost what it
/// had learned of other nodes.
pub(crate) fn s15_promise_kept(s: &NodeStep<'_>) -> Violation {
    let (old, new) = (s.before.myself(), s.after.myself());
    if s.input.is_some() || !old.is_master() {
        return None;
    }
    if new.config_epoch < old.config_epoch {
        let (was, is) = (old.config_epoch, new.config_epoch);
        return Some(format!("{} had config epoch {was}, and starts again with {is}", s.name));
    }
    if s.after.last_vote_epoch() < s.before.last_vote_epoch() {
        return Some(format!("{} starts again, and has forgotten its last vote", s.name));
    }
    let lost = old.slots.iter_beyond(&new.slots).next()?;
    Some(format!("{} owned slot {lost}, and starts again without it", s.name))
}

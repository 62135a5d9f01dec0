//! S30 and S31: when a peer becomes PFAIL and FAIL, and when it stops being so.

use super::observed::DOWN;
use super::{Kept, Observed, need};
use crate::input::{Link, Timer};
use crate::message::{Body, Heartbeat};
use crate::state::Peer;
use crate::types::address::Flags;
use crate::types::id::NodeId;

pub(super) fn suspicion(s: &Observed<'_>) -> Kept {
    need(!s.new.myself().flags.any(DOWN), "suspects itself")?;
    let pong =
        s.heard().filter(|(it, by)| it.kind == Some(Heartbeat::Pong) && it.link == Link::Outbound(by.id));
    for (old, new) in s.pairs() {
        need(!(new.is_pfail() && new.is_fail()), "marks a peer both PFAIL and FAIL")?;
        if let Some((packet, _)) = pong.as_ref().filter(|(_, by)| by.id == old.id) {
            need(!new.is_pfail(), "still suspects a peer that has answered")?;
            let is_held = old.is_fail() && old.is_voting() && !packet.receipt.fail_expired;
            need(new.is_fail() || !is_held, "clears the FAIL of a master before a replica could replace it")?;
            need(!new.is_fail() || is_held, "keeps the FAIL of a peer that has answered")?;
        } else if old.flags.any(DOWN) {
            need(
                new.is_fail() || new.is_pfail() && old.is_pfail(),
                "trusts a peer again that has not answered",
            )?;
        } else if s.fires(Timer::PongOverdue(old.id))
            && (!old.no_address() || s.rules().peers_without_address_fail)
        {
            need(new.flags.any(DOWN), "does not suspect a peer whose answer is overdue")?;
        } else {
            need(!new.is_pfail(), "suspects a peer whose answer is not overdue")?;
        }
    }
    Ok(())
}

fn may_report(s: &Observed<'_>, id: NodeId) -> bool {
    s.new.peer(&id).is_some_and(|p| p.is_voting() || p.is_master() && s.rules().slotless_masters_report)
}

/// Returns the sender of the gossip that names a node, and whether it calls that node down.
fn word_about(s: &Observed<'_>, subject: NodeId) -> Option<(NodeId, bool)> {
    let (packet, sender) = s.heard()?;
    let entry = packet.gossip.iter().find(|it| it.node == subject && !it.flags.any(Flags::HANDSHAKE))?;
    Some((sender.id, entry.flags.any(DOWN)))
}

pub(super) fn reports(s: &Observed<'_>) -> Kept {
    let has = |peer: &Peer, reporter: NodeId| peer.reports.iter().any(|it| it.reporter == reporter);
    for (old, new) in s.pairs() {
        let word = word_about(s, old.id);
        for report in new.reports.iter().filter(|it| !has(old, it.reporter)) {
            let is_given = word == Some((report.reporter, true)) && may_report(s, report.reporter);
            need(is_given, "notes a failure report that no master has made")?;
        }
        // A master stays FAIL for as long as a report lasts, so the reports that led to it have expired.
        let is_cleared = old.is_fail() && !new.is_fail();
        for report in &old.reports {
            let reporter = report.reporter;
            let has_expired = s.fires(Timer::ReportExpires { subject: old.id, reporter })
                || is_cleared && old.is_voting() && report.before_fail;
            let may_end = word == Some((reporter, false)) || s.new.peer(&reporter).is_none();
            need(
                has(new, reporter) != has_expired || may_end,
                "does not keep a failure report exactly until it expires",
            )?;
        }
        if old.is_fail() != new.is_fail() {
            need(
                new.reports.iter().all(|it| it.before_fail == new.is_fail()),
                "misjudges the age of a failure report",
            )?;
        }
        if let Some((reporter, is_down)) = word.filter(|(id, _)| s.beat().is_some() && may_report(s, *id)) {
            let is_needless = is_down && old.is_fail() && !s.rules().failed_nodes_get_reports;
            need(
                is_needless || has(new, reporter) == is_down,
                "ignores what a master says of a peer's health",
            )?;
        }
    }
    Ok(())
}

pub(super) fn agreement(s: &Observed<'_>) -> Kept {
    let rules = s.rules();
    for (old, new) in s.pairs().filter(|(old, _)| !old.is_fail()) {
        if s.heard().is_some_and(|(it, _)| *it.body == Body::Fail(old.id)) {
            need(new.is_fail(), "ignores a FAIL message")?;
            continue;
        }
        let is_overdue = s.fires(Timer::PongOverdue(old.id)) && !old.is_pfail();
        let own = usize::from(may_report(s, s.me()));
        if rules.wrong_name_fails_at_once && s.displaced() == Some(old.id) {
            need(new.is_fail(), "does not mark a peer FAIL whose address another node has")?;
        } else if new.is_fail() {
            need(old.is_pfail() || is_overdue, "marks a peer FAIL that it does not suspect itself")?;
            let is_agreed = s.majority().is_none_or(|needed| new.reports.len() + own >= needed);
            need(is_agreed, "marks a peer FAIL without a majority of the masters that it knows")?;
        } else if new.is_pfail() {
            let counts = is_overdue && own == 1 && rules.suspicion_counts_reports
                || s.beat()
                    .and(word_about(s, old.id))
                    .is_some_and(|(by, is_down)| is_down && (may_report(s, by) || rules.any_gossip_recounts));
            let given = new.reports.iter().filter(|it| may_report(s, it.reporter)).count() + own;
            need(
                !counts || s.majority().is_none_or(|needed| given < needed),
                "does not mark a peer FAIL that a majority suspects",
            )?;
        }
        let is_told =
            |(p, _): (&Peer, _)| p.id == old.id || s.sends(p.id, &|it| it.body == Body::Fail(old.id));
        need(!new.is_fail() || s.pairs().all(is_told), "marks a peer FAIL, and does not tell all nodes")?;
    }
    Ok(())
}

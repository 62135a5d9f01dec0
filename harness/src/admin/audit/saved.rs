//! Audits saved views, with those checks that need no answer of a node.

use slotproof_model::{Flags, SLOTS};

use super::report::Report;
use crate::admin::Result;
use crate::admin::findings::{Kind, addresses};
use crate::admin::manager::{Member, SavedViews, Seen, counted, set_of};

/// Audits a cluster without a connection. [`Report::cannot_tell`] says what that leaves open.
///
/// # Errors
/// When there is no view, or the views name too many nodes.
pub fn audit_saved(saved: &SavedViews) -> Result<Report> {
    let mut survey = saved.survey(None)?;
    // A finding must hold for each server, because the text does not name one.
    survey.members.iter_mut().for_each(|it| it.facts.candidate.replaces_slotless = true);
    let mut findings = super::examine(&survey);
    addresses::compare(&survey, &mut findings);
    let (has_disagreement, silent) = saved.found_by_check();
    if has_disagreement && findings.agree() {
        let text = "the check has found that the nodes do not agree, and does not say about which slots";
        findings.add(Kind::DifferentOwners, &[], text.into());
    }
    for address in silent.filter(|address| survey.absent.iter().all(|it| it.address != **address)) {
        let text = format!("the check could not connect to {address}");
        findings.add(Kind::UnreachableNode, &[], text).nodes = vec![address.clone()];
    }
    for viewer in survey.viewers().chain(survey.members.first().filter(|_| saved.views().is_empty())) {
        let address = viewer.address();
        if let Some(why) = why_down(viewer, saved.views().is_empty()) {
            findings.add(Kind::ClusterDown, &[viewer.id], format!("in the view of {address}, {why}"));
        }
    }
    let mut cannot_tell = saved.gaps(&survey);
    cannot_tell
        .push("settings, versions and their known bugs, and whether clients reach the addresses".into());
    Ok(Report { cannot_tell, ..Report::new(&survey, findings) })
}

/// Says why a node with this view refuses its clients. A view `is_of_check` has no flags, and a master
/// without an address stands for those that the check has left out.
fn why_down(viewer: &Member, is_of_check: bool) -> Option<String> {
    let masters =
        Vec::from_iter(viewer.view.iter().filter(|it| it.flags.any(Flags::MASTER) && !it.slots.is_empty()));
    let failed = if is_of_check { Flags::NOADDR } else { Flags::FAIL };
    let without = |flags: Flags| masters.iter().copied().filter(move |it: &&Seen| !it.flags.any(flags));
    let (all, left) = (masters.len(), without(failed.with(Flags::PFAIL)).count());
    if all > 0 && left <= all / 2 {
        return Some(format!(
            "only {left} of {all} masters are reachable. That is no majority, so the cluster is down and no replica is \
             elected. Start the masters, or run slotproof cluster failover REPLICA --takeover"
        ));
    }
    let served = set_of(without(failed).flat_map(|it| it.slots.iter().map(u16::from))).len();
    (served < SLOTS.into()).then(|| {
        let slots = counted(usize::from(SLOTS) - served, "slot");
        format!(
            "no running master serves {slots}. The cluster is down unless cluster-require-full-coverage is no"
        )
    })
}

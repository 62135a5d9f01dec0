//! Audits saved views, with those checks that need no answer of a node.

use slotproof_model::{Flags, SLOTS};

use super::facts::{AllFacts, Facts};
use super::kind::Kind;
use super::migrations::Audit;
use super::report::{Detail, Findings, Report};
use super::{addresses, shards, slots, views};
use crate::admin::Result;
use crate::admin::manager::{Health, Member, SavedViews, Seen, counted, set_of};

/// Audits a cluster without a connection. [`Audit::cannot_tell`] says what that leaves open.
///
/// # Errors
/// When there is no view, or the views name too many nodes.
pub fn audit_saved(saved: &SavedViews) -> Result<Audit> {
    let survey = saved.survey(None)?;
    let mut facts = AllFacts::from_iter(survey.members.iter().map(|it| (it.id, Facts::default())));
    // A finding must hold for each server, because the text does not name one.
    facts.values_mut().for_each(|it| it.candidate.replaces_slotless = true);
    let (health, mut findings) = (Health::seen(&survey), Findings::default());
    views::examine(&survey, &health, &mut findings);
    slots::examine(&survey, &health, &facts, &mut findings);
    shards::examine(&survey, &health, &facts, &mut findings);
    addresses::compare(&survey, &mut findings);
    for absent in &survey.absent {
        findings.add(Kind::UnreachableNode, Detail::at(&[&absent.address], absent.why.to_string()));
    }
    let (has_disagreement, silent) = saved.found_by_check();
    if has_disagreement && health.agree() {
        let text = "the check has found that the nodes do not agree, and does not say about which slots";
        findings.add(Kind::DifferentOwners, Detail::at(&[], text.into()));
    }
    for address in silent.filter(|address| survey.absent.iter().all(|it| it.address != **address)) {
        findings.add(
            Kind::UnreachableNode,
            Detail::at(&[address], format!("the check could not connect to {address}")),
        );
    }
    for viewer in survey.viewers().chain(survey.members.first().filter(|_| saved.views().is_empty())) {
        let address = viewer.address();
        if let Some(why) = why_down(viewer, saved.views().is_empty()) {
            findings
                .add(Kind::ClusterDown, Detail::at(&[&address], format!("in the view of {address}, {why}")));
        }
    }
    let mut cannot_tell = saved.gaps(&survey);
    cannot_tell
        .push("settings, versions and their known bugs, and whether clients reach the addresses".into());
    let report = Report::new(&survey, &facts, findings);
    Ok(Audit { report, migrations: Vec::new(), not_checked: Vec::new(), unanswered: Vec::new(), cannot_tell })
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

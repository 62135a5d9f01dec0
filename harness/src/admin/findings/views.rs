//! Finds differences between the views of nodes: members, epochs and failures.

use std::collections::BTreeMap;

use slotproof_model::{Flags, NodeId};

use super::finding::listed;
use super::{Findings, Kind};
use crate::admin::client::Origin;
use crate::admin::manager::{Member, Survey};

/// Compares the views of all nodes. Each of these differences may be normal for a moment.
pub(crate) fn examine(survey: &Survey, findings: &mut Findings) {
    half_known(survey, findings);
    let members: BTreeMap<_, _> = survey.members.iter().map(|m| (m.id, m)).collect();
    for viewer in survey.viewers() {
        for seen in &viewer.view {
            if let Some(node) = members.get(&seen.id).filter(|node| node.id != viewer.id) {
                compare(viewer, node, seen.epoch, seen.flags, findings);
            }
        }
    }
    equal_epochs(survey, findings);
}

/// Finds nodes that do not answer and that only some of the other nodes know.
fn half_known(survey: &Survey, findings: &mut Findings) {
    for absent in &survey.absent {
        let knows = |m: &&Member| m.seen(&absent.id).is_some();
        let (know, others): (Vec<_>, Vec<_>) = survey.viewers().partition(knows);
        if let [first, ..] = &others[..] {
            let text = format!(
                "{} of {} nodes know {} ({}), which does not answer; {} does not know it",
                know.len(),
                know.len() + others.len(),
                absent.id,
                absent.address,
                first.address()
            );
            findings.add(Kind::UnknownNode, &[absent.id], text);
        }
    }
}

/// Compares what `viewer` has recorded about `node` with the facts. `node` answers.
fn compare(viewer: &Member, node: &Member, epoch: u64, flags: Flags, findings: &mut Findings) {
    let (at, of) = (viewer.address(), node.address());
    if node.is_master() && epoch != node.epoch {
        let text = format!("{at} has recorded epoch {epoch} for {of}, which has epoch {}", node.epoch);
        findings.add(Kind::DifferentEpochs, &[viewer.id, node.id], text);
    }
    if flags.any(Flags::PFAIL.with(Flags::FAIL)) {
        let what = if flags.any(Flags::FAIL) { "has marked" } else { "suspects" };
        let failed = if flags.any(Flags::FAIL) { " as failed" } else { "" };
        let answers = if node.peer.origin == Origin::Live { ", which answers" } else { "" };
        let text = format!("{at} {what} {of}{failed}{answers}");
        findings.add(Kind::SuspectedNode, &[viewer.id, node.id], text);
    }
}

fn equal_epochs(survey: &Survey, findings: &mut Findings) {
    let mut epochs: BTreeMap<u64, Vec<NodeId>> = BTreeMap::new();
    survey.masters().for_each(|master| epochs.entry(master.epoch).or_default().push(master.id));
    for (epoch, masters) in epochs.into_iter().filter(|(_, masters)| masters.len() > 1) {
        let names = listed(&Vec::from_iter(masters.iter().map(|id| survey.called(id))));
        findings.add(Kind::EqualEpochs, &masters, format!("{names} have epoch {epoch}"));
    }
}

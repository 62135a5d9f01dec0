//! Examines masters and their replicas: would each shard survive the loss of a node or a host?

use std::collections::BTreeSet;

use slotproof_model::NodeId;

use super::replicas::stale_marks;
use super::{Findings, Kind, spread};
use crate::admin::manager::candidate::Start;
use crate::admin::manager::jobs::called;
use crate::admin::manager::placement::Placement;
use crate::admin::manager::{Member, Survey, counted};
use crate::admin::observe::{Link, Reading};

/// Judges the roles, and what [`Survey::read_all`] has read. `findings` has those about slots already.
pub(crate) fn examine(survey: &Survey, findings: &mut Findings) {
    let masterless = BTreeSet::from_iter(findings.of(Kind::ShardWithoutMaster).flat_map(|it| it.ids.clone()));
    for member in &survey.members {
        if member.is_master() && member.slots.is_empty() {
            without_slots(survey, member, findings);
        }
        if !member.is_master() && !masterless.contains(&member.id) {
            replica(survey, member, findings);
        }
    }
    let answering = survey.masters().filter(|m| !m.slots.is_empty()).map(|m| m.id);
    for id in answering.chain(survey.missed().map(|absent| absent.id)) {
        successors(survey, id, findings);
    }
    findings.all.extend(stale_marks(survey));
    let idle = survey.members.iter().filter(|it| survey.is_idle(it) && it.facts.keys.unwrap_or(0) == 0);
    let (idle, seats) = (Vec::from_iter(idle.map(|it| it.id)), survey.seats());
    findings.all.extend(spread::findings(&Placement::new(&seats, survey.silent_owners()), &idle));
}

fn replica(survey: &Survey, replica: &Member, findings: &mut Findings) {
    let address = replica.address();
    let master = replica.master.and_then(|id| survey.member(&id));
    let wrong = match (replica.master, master) {
        (None, _) => Some("follows no node".to_string()),
        (Some(id), _) if id == replica.id => Some("follows itself".into()),
        (Some(_), Some(node)) if !node.is_master() => {
            Some(format!("follows {}, which is a replica itself", node.address()))
        }
        // A master that does not answer is reported as an unreachable node.
        _ => None,
    };
    if let Some(wrong) = wrong {
        let text = format!("{address} {wrong}");
        findings.add(Kind::ReplicaWithoutMaster, &[replica.id], text);
        return;
    }
    let Some(master) = master else { return };
    let syncs = replica.reading().and_then(Reading::link) == Some(Link::Copying);
    let state = if syncs { "; a synchronisation is in progress" } else { "" };
    if let (Some(0), Some(n @ 1..)) = (replica.facts.keys, master.facts.keys) {
        let text = format!("{address} has no keys, and its master {} has {n}{state}", master.address());
        findings.add(Kind::ReplicaWithoutData, &[replica.id, master.id], text);
    }
}

/// Reports a master if it has replicas, and something prevents the election of each of them.
fn successors(survey: &Survey, master: NodeId, findings: &mut Findings) {
    let (address, mut nodes, mut reasons) = (called(survey, &master), vec![master], Vec::new());
    for replica in survey.members.iter().filter(|m| m.master == Some(master)) {
        let Some(why) = replica.facts.candidate.obstacle(survey, replica, Start::Failure) else { return };
        reasons.push(format!("{} would not replace {address}: {why}", replica.address()));
        nodes.push(replica.id);
    }
    if !reasons.is_empty() {
        findings.add(Kind::MasterNotReplaceable, &nodes, reasons.join("; "));
    }
}

/// Reports a master without slots that has keys or is about to get some, unless a replica would replace it.
fn without_slots(survey: &Survey, master: &Member, findings: &mut Findings) {
    // The source of an atomic migration keeps its keys until the target owns the slots.
    let has_copies = master.facts.jobs.iter().flatten().flatten().any(|job| job.is_import && job.is_live());
    let what = match (master.facts.keys.filter(|_| !has_copies), master.importing.len()) {
        (Some(keys @ 1..), _) => format!("holds {}", counted(keys, "key")),
        (_, 0) => return,
        (_, slots) => format!("imports {}", counted(slots, "slot")),
    };
    let address = master.address();
    let mut replicas = survey.members.iter().filter(|m| m.master == Some(master.id));
    if replicas.any(|m| m.facts.candidate.replaces_slotless) {
        return successors(survey, master.id, findings);
    }
    let text = format!(
        "{address} {what} and owns no slot. It has no replica that is elected in place of a master without slots"
    );
    findings.add(Kind::MasterNotReplaceable, &[master.id], text);
}

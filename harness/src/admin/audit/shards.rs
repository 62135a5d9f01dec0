//! Examines masters and their replicas: would each shard survive the loss of a node or a host?

use slotproof_model::NodeId;

use super::facts::AllFacts;
use super::kind::{Further, Kind};
use super::report::{Detail, Findings};
use super::spread;
use crate::admin::manager::candidate::Start;
use crate::admin::manager::placement::Placement;
use crate::admin::manager::{Health, Member, Survey, counted, masterless, replicas};
use crate::admin::observe::Link;

pub(super) fn examine(survey: &Survey, health: &Health, facts: &AllFacts, findings: &mut Findings) {
    for shard in &health.masterless {
        let nodes = shard.iter().map(|id| survey.called(id)).collect();
        let text = masterless::links(survey, shard);
        findings.add(Kind::ShardWithoutMaster, Detail { nodes, text, ..Detail::default() });
    }
    for member in &survey.members {
        let Some(told) = facts.get(&member.id) else { continue };
        let address = member.address();
        for refused in &told.refused {
            let text = format!("{address}: {refused}");
            findings.add(Kind::RefusedRequest, Detail::at(&[&address], text));
        }
        if let Some(path) = told.reading.sentence("kept_writes_file") {
            let text = format!("{address} has writes in {path} that its shard may lack");
            findings.add(Further::KeptWrites, Detail::at(&[&address], text));
        }
        if member.is_master() && member.slots.is_empty() {
            without_slots(survey, facts, member, told, findings);
        }
        if !member.is_master() && !health.masterless.iter().flatten().any(|id| *id == member.id) {
            replica(survey, facts, member, findings);
        }
    }
    let answering = survey.masters().filter(|m| !m.slots.is_empty()).map(|m| (m.id, m.address()));
    for (id, address) in answering.chain(survey.missed().map(|absent| (absent.id, absent.address.clone()))) {
        successors(survey, facts, &id, &address, findings);
    }
    for marks in replicas::stale_marks(survey) {
        let detail = Detail::at(&[&survey.called(&marks.replica)], marks.text);
        findings.add(Kind::OpenSlot, Detail { slot: marks.slots.first().copied(), ..detail });
    }
    let is_empty = |id: &NodeId| facts.get(id).is_none_or(|it| it.keys.unwrap_or(0) == 0);
    let idle = survey.members.iter().filter(|it| survey.is_idle(it)).map(|it| it.id).filter(is_empty);
    let seats = survey.seats();
    for (kind, detail) in
        spread::findings(&Placement::new(&seats, survey.silent_owners()), &Vec::from_iter(idle))
    {
        findings.add(kind, detail);
    }
}

fn replica(survey: &Survey, facts: &AllFacts, replica: &Member, findings: &mut Findings) {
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
        findings.add(Kind::ReplicaWithoutMaster, Detail::at(&[&address], text));
        return;
    }
    let Some(master) = master else { return };
    let (own, its) = (facts.get(&replica.id), facts.get(&master.id));
    let syncs = own.is_some_and(|facts| facts.reading.link() == Some(Link::Copying));
    let state = if syncs { "; a synchronisation is in progress" } else { "" };
    let keys = |facts: Option<&super::Facts>| facts.and_then(|facts| facts.keys);
    if let (Some(0), Some(n @ 1..)) = (keys(own), keys(its)) {
        let text = format!("{address} has no keys, and its master {} has {n}{state}", master.address());
        findings.add(Kind::ReplicaWithoutData, Detail::at(&[&address, &master.address()], text));
    }
}

/// Reports a master if it has replicas, and something prevents the election of each of them.
fn successors(survey: &Survey, facts: &AllFacts, master: &NodeId, address: &str, findings: &mut Findings) {
    let (mut nodes, mut reasons) = (vec![address.to_string()], Vec::new());
    for replica in survey.members.iter().filter(|m| m.master == Some(*master)) {
        let obstacle =
            facts.get(&replica.id).and_then(|it| it.candidate.obstacle(survey, replica, Start::Failure));
        let Some(why) = obstacle else { return };
        reasons.push(format!("{} would not replace {address}: {why}", replica.address()));
        nodes.push(replica.address());
    }
    if !reasons.is_empty() {
        findings.add(
            Further::MasterNotReplaceable,
            Detail { nodes, text: reasons.join("; "), ..Detail::default() },
        );
    }
}

/// Reports a master without slots that has keys or is about to get some, unless a replica would replace it.
fn without_slots(
    survey: &Survey,
    all: &AllFacts,
    master: &Member,
    facts: &super::Facts,
    findings: &mut Findings,
) {
    // The source of an atomic migration keeps its keys until the target owns the slots.
    let has_copies = facts.jobs.iter().flatten().any(|job| job.is_import && job.is_live());
    let what = match (facts.keys.filter(|_| !has_copies), master.importing.len()) {
        (Some(keys @ 1..), _) => format!("holds {}", counted(keys, "key")),
        (_, 0) => return,
        (_, slots) => format!("imports {}", counted(slots, "slot")),
    };
    let address = master.address();
    let mut replicas = survey.members.iter().filter(|m| m.master == Some(master.id));
    if replicas.any(|m| all.get(&m.id).is_some_and(|it| it.candidate.replaces_slotless)) {
        return successors(survey, all, &master.id, &address, findings);
    }
    let text = format!(
        "{address} {what} and owns no slot. It has no replica that is elected in place of a master without slots"
    );
    findings.add(Further::MasterNotReplaceable, Detail::at(&[&address], text));
}

//! Examines single nodes: those that do not answer, refuse requests, or keep writes apart.

use slotproof_model::{Flags, NodeId};

use super::{Findings, Kind};
use crate::admin::Error;
use crate::admin::manager::{Absent, Member, Survey};

/// Judges the silent nodes, and what [`Survey::read_all`] has read of the others.
pub(crate) fn examine(survey: &Survey, found: &mut Findings) {
    for absent in survey.missed() {
        let text = format!("the silent master {} may have keys that no other master has", absent.address);
        found.note(Kind::MissedMaster, &[absent.id], text);
    }
    for absent in &survey.absent {
        let is_suspected = survey.is_suspected(&absent.id);
        let (kind, text) = match &absent.why {
            Error::StaysOut(why, _) => (Kind::NodeStaysOut, why.clone()),
            why if survey.is_saved() => (Kind::UnreachableNode, why.to_string()),
            _ => (Kind::UnreachableNode, silence(absent, is_suspected)),
        };
        found.add(kind, &[absent.id], text);
        if !is_suspected {
            found.note(Kind::Unsuspected, &[absent.id], format!("no node suspects {}", absent.address));
        }
        if let Some(master) = master_if_not_failed(survey, &absent.id) {
            let text = format!("the silent replica {} is not marked as failed", absent.address);
            found.note(Kind::ReplicaMayRun, &[absent.id, master], text);
        }
    }
    for member in &survey.members {
        let address = member.address();
        for refused in &member.facts.refused {
            found.add(Kind::RefusedRequest, &[member.id], format!("{address}: {refused}"));
        }
        if let Some(why) = member.unlisted_jobs() {
            let text = format!("{address} does not list its jobs: {why}");
            found.note(Kind::JobsUnlisted, &[member.id], text).detail = Some(why.clone());
        }
        if let Some(path) = member.reading().and_then(|it| it.sentence("kept_writes_file")) {
            let text = format!("{address} has writes in {path} that its shard may lack");
            found.add(Kind::KeptWrites, &[member.id], text);
        }
    }
}

/// Returns the master of a silent replica, unless that master has marked it as failed. If the master does
/// not answer either, the other nodes decide.
fn master_if_not_failed(survey: &Survey, replica: &NodeId) -> Option<NodeId> {
    let master = survey.witness(replica)?.1.master?;
    let trusts = |judge: &Member| judge.seen(replica).is_some_and(|seen| !seen.flags.any(Flags::FAIL));
    let may_run = match survey.member(&master) {
        Some(master) => trusts(master),
        None => survey.absent.iter().any(|it| it.id == master) && survey.members.iter().any(trusts),
    };
    may_run.then_some(master)
}

fn silence(absent: &Absent, is_suspected: bool) -> String {
    let role = if absent.is_master { "master" } else { "replica" };
    let cause = match () {
        () if ["WRONGPASS", "NOAUTH"].iter().any(|code| absent.why.has_code(code)) => {
            ". It runs, and refuses this login: give each node the same user and password"
        }
        () if is_suspected => "",
        () => {
            ". No node suspects it. Unless it has only just crashed, it runs and clients are sent to an \
             address that does not answer: see its cluster-announce-ip and cluster-announce-port"
        }
    };
    format!(
        "the {role} {} does not answer: {}{cause}",
        absent.id,
        absent.why.to_string().trim_end_matches('.')
    )
}

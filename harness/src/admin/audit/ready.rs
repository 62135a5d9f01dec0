//! Turns the answer of [`readiness`] for each shard into findings.

use std::collections::BTreeMap;

use slotproof_model::NodeId;

use super::kind::{About, Further, Kind};
use super::report::{Detail, Findings};
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{AGREEMENT, Member, Survey};
use crate::admin::readiness::{self, Lack, Reason, Weight};
use crate::admin::{Result, failed};

/// Checks all shards in parallel. Returns a sentence for each kind of check that has no result and is no finding.
pub(super) fn examine(survey: &Survey, findings: &mut Findings) -> Vec<String> {
    let mut shards: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
    survey.members.iter().for_each(|m| shards.entry(m.master.unwrap_or(m.id)).or_default().push(m.address()));
    let (entry, access) = (survey.entry.clone(), survey.access.clone());
    let limit = access.patience.saturating_mul(6).saturating_add(AGREEMENT);
    let answers = side_by_side(shards.values().cloned().collect(), limit, move |addresses: Vec<String>| {
        let members = addresses.iter().map(|address| Member::at(address, &access)).collect::<Result<_>>()?;
        readiness::of_shard(&mut Survey {
            entry: entry.clone(),
            access: access.clone(),
            members,
            absent: Vec::new(),
        })
    });
    let mut open: Vec<(Reason, usize)> = Vec::new();
    for (nodes, answer) in shards.into_values().zip(answers) {
        let answer = answer.unwrap_or_else(|| Err(failed("no reply in time")));
        let answer = answer.unwrap_or_else(|e| {
            let text = format!("it is not known whether the shard of {} is ready: {e}", nodes[0]);
            findings.add(Kind::RefusedRequest, Detail { nodes, text, ..Detail::default() });
            Default::default()
        });
        for reason in answer.reasons.into_iter().filter(|reason| reason.weight != Weight::Warning) {
            match (kind(&reason), open.iter_mut().find(|(first, _)| first.lack == reason.lack)) {
                (Some(kind), _) => findings.add(kind, detail(survey, &reason)),
                (None, Some((_, others))) => *others += 1,
                (None, None) => open.push((reason, 0)),
            }
        }
    }
    let sentence = |(first, others): (Reason, usize)| match others {
        0 => first.text,
        _ => format!("{}, and {others} more like this", first.text),
    };
    open.into_iter().map(sentence).collect()
}

/// The user of a monitor need not see the users of the nodes, so most open questions are no findings.
fn kind(reason: &Reason) -> Option<About> {
    if reason.lacks_answer() {
        return (reason.lack == Lack::Writes).then(|| Kind::RefusedRequest.into());
    }
    Some(match reason.lack {
        Lack::Down => Kind::ClusterDown.into(),
        Lack::Unlinked | Lack::Copying | Lack::NoMaster => Kind::ReplicaWithoutLink.into(),
        Lack::Lagging => Further::ReplicaLags.into(),
        Lack::Unapplied => Further::ReplicaLacksWrite.into(),
        Lack::Writes | Lack::Paused => Further::RefusedWrites.into(),
        _ => Further::ReplicaNotReady.into(),
    })
}

fn detail(survey: &Survey, reason: &Reason) -> Detail {
    let is_of_link = matches!(reason.lack, Lack::Unlinked | Lack::Copying | Lack::Lagging);
    let master = survey.member(&reason.node).and_then(|node| node.master).filter(|_| is_of_link);
    let nodes = [reason.node].iter().chain(&master).map(|id| survey.called(id)).collect();
    Detail { nodes, text: reason.to_string(), ..Detail::default() }
}

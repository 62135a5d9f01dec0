//! Examines the shards of a cluster with `cluster-linearizable`: does each serve, and has it the guarantee?

use std::collections::BTreeMap;

use slotproof_model::NodeId;

use super::{Findings, Kind};
use crate::admin::manager::{Member, Survey};
use crate::admin::observe::{Link, Reading};

/// Judges the readings.
pub(crate) fn examine(survey: &Survey, findings: &mut Findings) {
    let readings = || survey.members.iter().filter_map(|it| Some((it, it.reading()?)));
    if !readings().any(|(_, it)| it.field("cluster_linearizable").is_some_and(|state| state != "off")) {
        return;
    }
    let insists =
        |it: &Reading| it.says("cluster_view_is_wanted", "1") && !it.says("cluster_view_is_auto", "1");
    let ordinary =
        if readings().any(|(_, it)| insists(it)) { Kind::NotLinearizable } else { Kind::WithoutGuarantee };
    let mut stops = BTreeMap::<String, Vec<NodeId>>::new();
    for (member, reading) in readings() {
        let address = member.address();
        let mut add = |kind, text| _ = findings.add(kind, &[member.id], with_addresses(survey, text));
        let awaited = reading.view_waits_for().map(|what| format!("waits for {what}"));
        if let Some(count) = reading.field("cluster_view_losses") {
            let text = format!(
                "the shard of {address} may have lost acknowledged writes (accepted losses: {count})"
            );
            add(Kind::AcceptedLoss, text);
        }
        if let Some(why) = reading.sentence("cluster_view_stop_reason") {
            stops.entry(with_addresses(survey, why)).or_default().push(member.id);
        } else if member.is_master() && reading.lacks_linearizable() {
            add(ordinary, format!("the master {address} lacks the setting, which other nodes have"));
        } else if let Some(awaited) =
            awaited.as_ref().filter(|_| member.is_master() && !member.slots.is_empty())
        {
            add(ordinary, format!("the shard of {address} {awaited}"));
        } else if is_late_replica(survey, member, reading) {
            let why = awaited.or_else(|| reading.lacks_linearizable().then(|| "lacks the setting".into()));
            let why = why.map(|why| format!(", and {why}")).unwrap_or_default();
            add(Kind::ReplicaNotMember, format!("{address} is no member of its shard{why}"));
        }
    }
    for (why, nodes) in stops {
        findings.add(Kind::ShardStopped, &nodes, format!("{} says: {why}", survey.called(&nodes[0])));
    }
}

/// A replica without a link is a finding of its own.
fn is_late_replica(survey: &Survey, member: &Member, reading: &Reading) -> bool {
    let has_view = member.master.and_then(|id| survey.reading(&id)).is_some_and(Reading::is_linearizable);
    has_view && reading.link() == Some(Link::Up) && !reading.says("cluster_view_is_member", "1")
}

fn with_addresses(survey: &Survey, text: String) -> String {
    let absent = survey.absent.iter().map(|it| (it.id, it.address.clone()));
    let all = survey.members.iter().map(|it| (it.id, it.address())).chain(absent);
    all.fold(text, |text, (id, address)| text.replace(id.as_str(), &address))
}

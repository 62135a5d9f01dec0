//! Examines the shards of a cluster with `cluster-linearizable`: does each serve, and has it the guarantee?

use std::collections::BTreeMap;

use super::facts::AllFacts;
use super::kind::Further;
use super::report::{Detail, Findings};
use crate::admin::manager::{Member, Survey};
use crate::admin::observe::{Link, Reading};

pub(super) fn examine(survey: &Survey, facts: &AllFacts, findings: &mut Findings) {
    let readings = || survey.members.iter().filter_map(|it| Some((it, &facts.get(&it.id)?.reading)));
    if !readings().any(|(_, it)| it.field("cluster_linearizable").is_some_and(|state| state != "off")) {
        return;
    }
    let mut stops = BTreeMap::<String, Vec<String>>::new();
    for (member, reading) in readings() {
        let address = member.address();
        let mut add = |kind, text| findings.add(kind, Detail::at(&[&address], with_addresses(survey, text)));
        let awaited = reading.view_waits_for().map(|what| format!("waits for {what}"));
        if let Some(why) = reading.sentence("cluster_view_stop_reason") {
            stops.entry(with_addresses(survey, why)).or_default().push(address);
        } else if member.is_master() && reading.lacks_linearizable() {
            add(
                Further::NotLinearizable,
                format!("the master {address} lacks the setting, which other nodes have"),
            );
        } else if let Some(awaited) =
            awaited.as_ref().filter(|_| member.is_master() && !member.slots.is_empty())
        {
            add(Further::NotLinearizable, format!("the shard of {address} {awaited}"));
        } else if is_late_replica(member, reading, facts) {
            let why = awaited.or_else(|| reading.lacks_linearizable().then(|| "lacks the setting".into()));
            let why = why.map(|why| format!(", and {why}")).unwrap_or_default();
            add(Further::ReplicaNotMember, format!("{address} is no member of its shard{why}"));
        }
    }
    for (why, nodes) in stops {
        let text = format!("{} says: {why}", nodes[0]);
        findings.add(Further::ShardStopped, Detail { nodes, text, ..Detail::default() });
    }
}

/// A replica without a link is a finding of its own.
fn is_late_replica(member: &Member, reading: &Reading, facts: &AllFacts) -> bool {
    let has_view = member.master.and_then(|id| facts.get(&id)).is_some_and(|it| it.reading.is_linearizable());
    has_view && reading.link() == Some(Link::Up) && !reading.says("cluster_view_is_member", "1")
}

fn with_addresses(survey: &Survey, text: String) -> String {
    let absent = survey.absent.iter().map(|it| (it.id, it.address.clone()));
    let all = survey.members.iter().map(|it| (it.id, it.address())).chain(absent);
    all.fold(text, |text, (id, address)| text.replace(id.as_str(), &address))
}

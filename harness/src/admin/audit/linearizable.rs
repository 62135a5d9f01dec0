//! Examines the shards of a cluster with `cluster-linearizable`: does each serve, and has it the guarantee?

use super::facts::AllFacts;
use super::kind::Further;
use super::report::{Detail, Findings};
use crate::admin::manager::{Member, Survey};
use crate::admin::observe::{Link, Reading};

pub(super) fn examine(survey: &Survey, facts: &AllFacts, findings: &mut Findings) {
    let readings = || survey.members.iter().filter_map(|it| Some((it, &facts.get(&it.id)?.reading)));
    let is_wanted =
        readings().any(|(_, it)| it.field("cluster_linearizable").is_some_and(|state| state != "off"));
    for (member, reading) in readings().filter(|_| is_wanted) {
        let address = member.address();
        let mut add = |kind, text: String| findings.add(kind, Detail::at(&[&address], text));
        if let Some(why) = reading.sentence("cluster_view_stop_reason") {
            add(Further::ShardStopped, format!("{address} says: {}", with_addresses(survey, why)));
        } else if let Some(why) = lack_of_guarantee(member, reading) {
            add(Further::NotLinearizable, format!("the shard of {address} {}", with_addresses(survey, why)));
        } else if is_late_replica(member, reading, facts) {
            add(Further::ReplicaNotMember, format!("{address} is no member of its shard"));
        }
    }
}

fn lack_of_guarantee(member: &Member, reading: &Reading) -> Option<String> {
    let lacks = member.is_master()
        && !member.slots.is_empty()
        && reading.cluster.is_ok()
        && !reading.is_linearizable();
    lacks.then(|| match reading.sentence("cluster_view_waits_for") {
        Some(what) => format!("waits for {what}"),
        None => "lacks the setting, which other nodes have".into(),
    })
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

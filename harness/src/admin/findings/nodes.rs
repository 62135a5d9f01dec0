//! Examines single nodes: those that do not answer, refuse requests, or keep writes apart.

use super::{Findings, Kind};
use crate::admin::Error;
use crate::admin::manager::{Absent, Survey};

/// Judges the silent nodes, and what [`Survey::read_all`] has read of the others.
pub(crate) fn examine(survey: &Survey, found: &mut Findings) {
    for absent in &survey.absent {
        let (kind, text) = match &absent.why {
            Error::StaysOut(why, _) => (Kind::NodeStaysOut, why.clone()),
            why if survey.is_saved() => (Kind::UnreachableNode, why.to_string()),
            _ => (Kind::UnreachableNode, silence(survey, absent)),
        };
        found.add(kind, &[absent.id], text);
    }
    for member in &survey.members {
        let address = member.address();
        for refused in &member.facts.refused {
            found.add(Kind::RefusedRequest, &[member.id], format!("{address}: {refused}"));
        }
        if let Some(path) = member.reading().and_then(|it| it.sentence("kept_writes_file")) {
            let text = format!("{address} has writes in {path} that its shard may lack");
            found.add(Kind::KeptWrites, &[member.id], text);
        }
    }
}

fn silence(survey: &Survey, absent: &Absent) -> String {
    let role = if absent.is_master { "master" } else { "replica" };
    let cause = match () {
        () if ["WRONGPASS", "NOAUTH"].iter().any(|code| absent.why.has_code(code)) => {
            ". It runs, and refuses this login: give each node the same user and password"
        }
        () if survey.is_suspected(&absent.id) => "",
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

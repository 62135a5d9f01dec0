//! Examines the rules that each node follows, and what it does not show of the protocol's inputs.

use super::{Findings, Kind};
use crate::admin::manager::{Survey, old_votes};

/// Judges the servers, and the settings of the members that have a reading.
pub(super) fn examine(survey: &Survey, found: &mut Findings) {
    for (member, server) in survey.members.iter().filter_map(|it| Some((it, it.facts.server.as_ref()?))) {
        let (address, rules) = (member.address(), server.all_rules());
        let mut note = |kind, what: &str| _ = found.note(kind, &[member.id], format!("{address} {what}"));
        if server.rules != "hardened" {
            note(Kind::NotHardened, "is not known to follow the hardened rules");
        }
        if server.can_be_hardened() {
            note(Kind::ImitatesBugs, "imitates the bugs of another server");
        }
        if server.hides_rules() {
            note(Kind::RulesUnshown, "does not show cluster-rules");
        }
        let Some(reading) = member.reading() else { continue };
        // A master counts, because it can become a replica.
        if reading.field(old_votes::REQUESTS).is_some() && old_votes::are_kept(&rules) {
            note(Kind::OldVotes, "may still have the votes of its last election");
        }
        if reading.field("cluster_current_epoch").is_none() {
            note(Kind::EpochUnshown, "does not show its current epoch");
        }
        for name in member.facts.settings.under(&rules).unknown() {
            let text = format!("{address} does not show {name}");
            found.note(Kind::DirectiveUnshown, &[member.id], text).detail = Some(name.into());
        }
    }
}

//! Examines what protects a shard if its master fails: a replica, a majority that elects it, and a view. It
//! also notes a cache that evicts keys without any failure.

use std::collections::BTreeSet;

use super::{Findings, Kind};
use crate::admin::manager::Survey;
use crate::admin::manager::placement::Placement;
use crate::admin::observe::Reading;

/// With fewer masters, no majority is left to elect the replica of one that has failed.
const ENOUGH_MASTERS: usize = 3;

/// Judges the roles, the readings and the settings. `found` has the findings about nodes and rules already.
pub(super) fn examine(survey: &Survey, found: &mut Findings) {
    let with_silent_replica = BTreeSet::from_iter(found.of(Kind::ReplicaMayRun).map(|it| it.ids[1]));
    let (not_hardened, seats) = (found.subjects(Kind::NotHardened), survey.seats());
    let has_replicas = Placement::new(&seats, survey.silent_owners()).has_replicas();
    for (member, has_replica) in survey.members.iter().zip(has_replicas) {
        let has_replica = has_replica || with_silent_replica.contains(&member.id);
        let mut note =
            |kind, what: &str| _ = found.note(kind, &[member.id], format!("{} {what}", member.address()));
        if !has_replica && member.role().master.is_none() {
            note(Kind::Unprotected, "has no replica that may run");
        }
        if has_replica && !not_hardened.contains(&member.id) && member.facts.settings.start_asks_peers() {
            note(Kind::Refilled, "gets from its replica at a start what its files lack");
        }
        if member.reading().is_some_and(Reading::is_linearizable) {
            note(Kind::HasView, "belongs to a linearizable shard");
        }
        if member.reading().is_some_and(Reading::insists_on_view) {
            note(Kind::InsistsOnView, "has cluster-linearizable yes");
        }
        if member.reading().is_some_and(Reading::is_full_cache) {
            note(Kind::FullCache, "is nearly full");
        }
        if has_replica && member.reading().is_some_and(Reading::is_sole_member) {
            note(Kind::SoleMember, "has no member among its replicas");
        }
    }
    if seats.iter().filter(|it| it.role.master.is_none() && it.slots > 0).count() < ENOUGH_MASTERS {
        found.note(Kind::TooFewMasters, &[], "fewer than three masters with slots answer".into());
    }
}

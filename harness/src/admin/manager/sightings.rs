//! Turns the readings of nodes into the sightings that the model judges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::Role;
use slotproof_model::recipe::sighting::{Sighting, Sightings, is_ahead_of_master};

use super::parallel::side_by_side;
use super::survey::Pool;
use super::{Member, Survey, old_votes, set_of};
use crate::admin::Error;
use crate::admin::client::{Access, Peer};
use crate::admin::observe::Reading;

/// A replica that has received fewer bytes has only had the newlines that precede a full copy.
const SMALLEST_DUMP: u64 = 100;

/// The nodes to ask, each with its `host:port`.
pub(crate) type Addresses = BTreeMap<NodeId, String>;

/// Asks these nodes at the same time, on new connections. It leaves out those that do not answer.
pub(crate) fn take(nodes: &Addresses, access: &Access) -> Sightings {
    let limit = access.patience.saturating_mul(3);
    let access = access.clone();
    let pool = Pool::default();
    let answers = side_by_side(nodes.values().cloned().collect(), limit, move |address: String| {
        let mut member = Member::read(Peer::at(&address, &access)?, &pool)?;
        let reading = Reading::take(&mut member.peer)?;
        let is_durable = reading.is_durable(&mut member.peer)?;
        Ok::<_, Error>((member.id, (member, reading, is_durable)))
    });
    let answers = answers.into_iter().flatten().flatten();
    let answers = BTreeMap::from_iter(answers.filter(|(id, _)| nodes.contains_key(id)));
    let sight = |(member, reading, is_durable): &(Member, Reading, bool)| {
        let master = member.master.and_then(|id| answers.get(&id)).map(|(_, reading, _)| reading);
        let mut sighting = describe(member, reading, master);
        sighting.is_durable = *is_durable;
        (member.id, sighting)
    };
    answers.values().map(sight).collect()
}

/// Describes a node. `master` is the reading of the node that it follows.
pub(crate) fn describe(member: &Member, reading: &Reading, master: Option<&Reading>) -> Sighting {
    let mut it = Sighting::default();
    it.holding = reading.holding(member.role().master, master);
    // A replica deletes its keys before it loads a full copy.
    if reading.is_loading() == Some(true) && reading.says("master_sync_in_progress", "1") {
        it.holding.keys = Some(0);
    }
    it.slots = member.slots.clone();
    it.open = set_of(member.marks());
    it.view = member.view.iter().map(|seen| (seen.id, Arc::clone(&seen.slots))).collect();
    it.run_id = reading.field("run_id").map(String::from);
    it.uptime_s = reading.number("uptime_in_seconds");
    it.unlinked_s = reading.unlinked_seconds().filter(|seconds| *seconds != u64::MAX);
    it.fork = reading.field("master_replid2").map(String::from).zip(reading.number("second_repl_offset"));
    it.volatile_keys = reading.volatile_keys();
    it.expired_keys = reading.number("expired_keys").and_then(|it| it.try_into().ok()).unwrap_or(0);
    (it.member_of, it.has_stopped) = (reading.member_of(), reading.field("cluster_view_stop").is_some());
    it.vote_requests = reading.number(old_votes::REQUESTS).unwrap_or(0);
    it.was_never_linked = reading.unlinked_seconds() == Some(u64::MAX);
    let [received, copied] =
        ["total_net_repl_input_bytes", "master_sync_read_bytes"].map(|it| reading.number(it).unwrap_or(0));
    it.is_from_snapshot = it.was_never_linked
        && reading.is_unwritten()
        && reading.offset() > Some(0)
        && received.saturating_sub(copied) < SMALLEST_DUMP;
    it
}

impl Member {
    pub(crate) fn role(&self) -> Role {
        Role {
            id: self.id,
            master: self.master.filter(|_| !self.is_master()),
            has_slots: !self.slots.is_empty(),
        }
    }
}

impl Survey {
    pub(crate) fn roles(&self) -> Vec<Role> {
        self.members.iter().map(Member::role).collect()
    }

    pub(crate) fn addresses(&self) -> Addresses {
        self.members.iter().map(|member| (member.id, member.address())).collect()
    }

    /// Whether one of these nodes is a member, or in the view of one.
    pub(crate) fn knows_any(&self, nodes: &[NodeId]) -> bool {
        nodes.iter().any(|id| self.members.iter().any(|it| it.id == *id || it.seen(id).is_some()))
    }

    /// Returns the members that are in a shard with one of these nodes, which need not answer.
    pub(crate) fn shards_of(&self, nodes: &[NodeId]) -> Addresses {
        let links = Vec::from_iter(self.roles().into_iter().filter_map(|it| Some([it.id, it.master?])));
        let mut found = BTreeSet::from_iter(nodes.iter().copied());
        while let Some(link) = links.iter().find(|[one, other]| found.contains(one) != found.contains(other))
        {
            found.extend(link);
        }
        self.addresses().into_iter().filter(|(id, _)| found.contains(id)).collect()
    }

    /// Asks the shards of these nodes again.
    pub(crate) fn sight(&self, nodes: &[NodeId]) -> Sightings {
        if !self.is_saved() {
            let asked = self.shards_of(nodes);
            let seen = take(&asked, &self.access);
            // A node may have joined another shard since the survey. Its master would seem to be down.
            let masters = seen.values().filter_map(|it| it.holding.master);
            let all = self.shards_of(&Vec::from_iter(masters.chain(nodes.iter().copied())));
            let mut seen = if all == asked { seen } else { take(&all, &self.access) };
            // What looks like a last copy may be a copy of another shard, which only its master shows.
            if seen.keys().any(|id| is_ahead_of_master(*id, &seen)) {
                let others = self.masters().filter(|it| !it.slots.is_empty() && !all.contains_key(&it.id));
                let mut others = take(&others.map(|it| (it.id, it.address())).collect(), &self.access);
                others.retain(|_, it| it.holding.master.is_none());
                seen.extend(others);
            }
            return seen;
        }
        // Saved views show neither keys nor links. Their plan says so, and is never SAFE.
        let assumed = |member: &Member| {
            let mut sighting = describe(member, &Reading::default(), None);
            sighting.holding.is_linked = true;
            (member.id, sighting)
        };
        self.members.iter().map(assumed).collect()
    }
}

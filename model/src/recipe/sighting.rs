//! What the nodes of a cluster say at one moment, and which of them may have a last copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Holding, LastCopy};
use crate::compact::Gather;
use crate::vocabulary::view::Stamp;
use crate::{NodeId, SLOTS, SlotSet};

/// The default `repl-timeout`. A replica may take this long to notice that its master has crashed.
const LINK_TIMEOUT_S: u64 = 60;

/// What a node says about its role and its data. `None` stands for a fact that it does not tell.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Sighting {
    /// Its master, its keys and its place in the replication stream.
    pub holding: Holding,
    /// The slots that it owns.
    pub slots: SlotSet,
    /// The slots that it migrates or imports.
    pub open: SlotSet,
    /// The nodes that it knows, with their slots.
    pub view: BTreeMap<NodeId, Arc<SlotSet>>,
    /// The name of its process, which each restart changes.
    pub run_id: Option<String>,
    /// The age of that process.
    pub uptime_s: Option<u64>,
    /// For how long a replica has had no link, if it has had one before.
    pub unlinked_s: Option<u64>,
    /// The stream that its own continues, and the first offset that the two do not share. A full
    /// synchronisation clears it.
    pub fork: Option<(String, u64)>,
    /// How many requests for votes it has sent.
    pub vote_requests: u64,
    /// Whether it is a replica that has had no link since it started or joined its shard.
    pub was_never_linked: bool,
    /// Whether it has only the data of the snapshot from which it started, with its replication ID.
    pub is_from_snapshot: bool,
    /// Whether each write is on its disk before the reply.
    pub is_durable: bool,
    /// How many of its keys have a time to live.
    pub volatile_keys: usize,
    /// How many keys it has deleted since its start, because they had expired.
    pub expired_keys: usize,
    /// The latest view that it knows of its shard, if it is a member.
    pub member_of: Option<Stamp>,
    /// Whether a linearizable shard has stopped.
    pub has_stopped: bool,
}

/// The nodes that answer.
pub type Sightings = BTreeMap<NodeId, Sighting>;

impl Default for Sighting {
    fn default() -> Self {
        Self {
            holding: Holding::default(),
            slots: SlotSet::new(SLOTS),
            open: SlotSet::new(SLOTS),
            view: BTreeMap::new(),
            run_id: None,
            uptime_s: None,
            unlinked_s: None,
            fork: None,
            vote_requests: 0,
            was_never_linked: false,
            is_from_snapshot: false,
            is_durable: false,
            volatile_keys: 0,
            expired_keys: 0,
            member_of: None,
            has_stopped: false,
        }
    }
}

impl Sighting {
    pub(super) fn is_master(&self) -> bool {
        self.holding.master.is_none()
    }

    pub(super) fn may_have_keys(&self) -> bool {
        self.holding.keys != Some(0)
    }

    /// Whether it is a replica that has only the data of the append-only file from which it started.
    fn is_from_append_only_file(&self) -> bool {
        self.was_never_linked && !self.is_from_snapshot
    }

    /// Returns the keys of a master that compare with those of a replica. Both load expired keys from
    /// append-only files, and only the master deletes them.
    fn keys_beside(&self, replica: &Self) -> Option<usize> {
        // A master that has deleted far more than that has served for long, and those keys were new ones.
        let is_comparable =
            replica.is_from_append_only_file() && self.expired_keys / 2 <= replica.volatile_keys;
        let still_held = if is_comparable { self.expired_keys.min(replica.volatile_keys) } else { 0 };
        Some(self.holding.keys?.saturating_add(still_held))
    }

    /// Clients may have deleted some keys since a replica lost its link, but hardly most of them.
    fn has_most_keys_of(&self, replica: &Self) -> bool {
        self.keys_beside(replica) > replica.holding.keys.map(|keys| keys / 2)
    }

    /// Returns its replication ID.
    pub(super) fn stream(&self) -> Option<&String> {
        self.holding.position.as_ref().map(|(id, _)| id)
    }

    pub(super) fn offset(&self) -> Option<u64> {
        self.holding.position.as_ref().map(|(_, offset)| *offset)
    }

    /// Whether its stream has branched off that of `other`, at whichever offset.
    pub(super) fn descends_from(&self, other: &Self) -> bool {
        self.fork.as_ref().is_some_and(|(former, _)| Some(former) == other.stream())
    }

    /// Whether its stream began with each write of `other`, as after a promotion without a loss or
    /// a restart from a complete snapshot.
    pub(super) fn continues(&self, other: &Self) -> bool {
        self.descends_from(other) && self.fork.as_ref().map(|(_, end)| *end) > other.offset()
    }
}

/// Returns a node, its master, the master of that one, and so on. The last one may not answer.
fn chain(node: NodeId, nodes: &Sightings) -> impl Iterator<Item = NodeId> {
    std::iter::successors(Some(node), |id| nodes.get(id)?.holding.master).take(nodes.len() + 1)
}

/// Returns the master that a node follows, directly or through other replicas, or else the node.
pub fn leader(node: NodeId, nodes: &Sightings) -> NodeId {
    chain(node, nodes).last().unwrap_or(node)
}

/// Returns the nodes of a node's shard that answer.
pub fn shard(node: NodeId, nodes: &Sightings) -> impl Iterator<Item = NodeId> {
    let master = leader(node, nodes);
    nodes.keys().copied().filter(move |id| chain(*id, nodes).any(|above| above == master))
}

/// Returns the sign that a replica may have writes which its master lacks.
pub fn last_copy(replica: NodeId, nodes: &Sightings) -> Option<LastCopy> {
    let (own, master) = (nodes.get(&replica)?, nodes.get(&leader(replica, nodes)));
    let holding = |id: NodeId| {
        let node = nodes.get(&id)?;
        let mut holding = node.holding.clone();
        if node.is_master() {
            holding.keys = node.keys_beside(own);
        }
        holding.is_linked |= master.is_some_and(|master| master.continues(node));
        Some((id, holding))
    };
    let (_, sign) = LastCopy::lost_with(replica, &chain(replica, nodes).filter_map(holding).into_map())?;
    own.may_have_keys().then_some(sign)
}

/// Whether a master that answers seems to have lost writes which this replica still has. The next
/// synchronisation destroys them, so no command may wait for it. Of several such replicas only the
/// newest count, because the operator will promote the one that is named.
pub fn is_ahead_of_master(replica: NodeId, nodes: &Sightings) -> bool {
    let is_ahead = |id: &NodeId| {
        let has_sign = match last_copy(*id, nodes) {
            // A restart from an append-only file gives a new replication ID, and loses nothing.
            Some(LastCopy::OtherHistory) => !nodes.get(&leader(*id, nodes)).is_some_and(|it| it.is_durable),
            sign => sign == Some(LastCopy::FewerKeys),
        };
        has_sign
            && nodes[id].holding.keys.is_some()
            && !awaits_first_copy(*id, nodes)
            && !has_foreign_copy(*id, nodes)
    };
    // Offsets keep growing across failovers, and are 0 after a start from an append-only file.
    is_ahead(&replica)
        && shard(replica, nodes).filter(is_ahead).all(|id| nodes[&id].offset() <= nodes[&replica].offset())
}

/// Whether only the values can show that a replica has no write which its master lacks. An append-only
/// file of Redis or Valkey has no history, and a master that has lost changes has as many keys as before.
pub fn needs_comparison(replica: NodeId, nodes: &Sightings) -> bool {
    // A master that has won an election got its data from its predecessor, and not from its files.
    let may_lack_writes = |master: &Sighting| !master.is_durable && master.vote_requests == 0;
    matches!(last_copy(replica, nodes), Some(LastCopy::OtherHistory | LastCopy::FewerKeys))
        && nodes.get(&leader(replica, nodes)).is_some_and(may_lack_writes)
        && !has_foreign_copy(replica, nodes)
}

/// Whether a takeover is the first choice for a replica that [is ahead](is_ahead_of_master). It loses the
/// writes that the master has accepted since its restart.
pub fn should_take_over(replica: NodeId, nodes: &Sightings) -> bool {
    let (Some(own), Some(master)) = (nodes.get(&replica), nodes.get(&leader(replica, nodes))) else {
        return true;
    };
    // An append-only file keeps no history, so each key that the master deletes looks like a lost one.
    last_copy(replica, nodes) == Some(LastCopy::FewerKeys)
        && !(own.is_from_append_only_file() && master.has_most_keys_of(own))
}

/// Whether `before` shows the same processes as `now` in the same roles, and no replica among them
/// that is ahead. The keys that their master has lost since then were deleted on purpose.
pub fn had_none_ahead(before: &Sightings, now: &Sightings) -> bool {
    now.iter().all(|(id, it)| {
        before.get(id).is_some_and(|was| {
            let is_whole = was.run_id.is_some() && was.holding.keys.is_some();
            let is_same = was.run_id == it.run_id && was.holding.master == it.holding.master;
            is_whole && is_same && !is_ahead_of_master(*id, before)
        })
    })
}

/// Whether a replica has the data of another shard's master, as when that one has taken the address
/// of its own master. It has no last copy, and its election would empty its shard.
pub fn has_foreign_copy(replica: NodeId, nodes: &Sightings) -> bool {
    let (Some(own), Some(master)) = (nodes.get(&replica), nodes.get(&leader(replica, nodes))) else {
        return false;
    };
    let is_foreign =
        |it: &Sighting| !it.slots.is_empty() && it.slots.iter_beyond(&master.slots).count() == it.slots.len();
    own.stream().is_some()
        && own.stream() != master.stream()
        && !master.slots.is_empty()
        && nodes.values().any(|it| it.is_master() && it.stream() == own.stream() && is_foreign(it))
}

/// Whether a replica has another history only because it has restarted or come from another shard,
/// as in a rolling update or after its last slot has moved. A command may wait for its link.
pub fn awaits_first_copy(replica: NodeId, nodes: &Sightings) -> bool {
    // A replica may still follow a former master, which has joined the shard and lacks the link.
    let unlinked = chain(replica, nodes).filter_map(|id| nodes.get(&id)).find(|it| !it.holding.is_linked);
    let (Some(own), Some(master)) = (unlinked, nodes.get(&leader(replica, nodes))) else {
        return false;
    };
    // A master that ran before the link ended has not lost the replica's writes in a restart.
    let alone_s = if own.was_never_linked { own.uptime_s } else { own.unlinked_s };
    let lead_s = master.uptime_s.zip(alone_s).map_or(0, |(uptime, alone)| uptime.saturating_sub(alone));
    // A master that has won an election got its data from its predecessor, and not from its files.
    let was_elected = master.vote_requests > 0;
    let is_steady = was_elected || lead_s > LINK_TIMEOUT_S;
    // Both times are rounded to seconds.
    let has_lead = lead_s > 1;
    match last_copy(replica, nodes) {
        None | Some(LastCopy::NoMaster) => false,
        _ if !master.has_most_keys_of(own) => false,
        // Both have started from snapshots of one stream, and that of the replica is the later one.
        _ if own.is_from_snapshot && master.descends_from(own) => was_elected,
        _ if own.is_from_snapshot => is_steady,
        Some(LastCopy::OtherHistory) => is_steady || own.was_never_linked || has_lead,
        _ => is_steady || own.was_never_linked && has_lead,
    }
}

/// Whether a node that no member knows sends heartbeats. It may be a forgotten master with a last
/// copy. The numbers are sums over all members, and `sent` is counted over the longer time.
pub fn hears_stranger(sent: u64, received: u64) -> bool {
    // One heartbeat may have been on its way when the count began.
    received.saturating_sub(sent) > 1
}

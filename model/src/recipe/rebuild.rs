//! Decides the places of nodes that have started with their keys and without `nodes.conf`.
//!
//! Each such *lone* node is a master that knows no other node, whichever role it had. Only its keys
//! show its slots, and only its replication history shows which copy of a shard is the newest.

use std::cmp::{Ordering, Reverse};

use super::sighting::Sighting;
use crate::compact::Gather;
use crate::{NodeId, SLOTS, Slot, SlotSet};

/// A shorter range without keys is never taken for a missing shard, because similar names of keys
/// leave such gaps.
const SMALLEST_SHARD: usize = 256;
/// A gap counts as a missing shard if evenly spread keys leave it in fewer than one of so many cases.
const RARITY: u128 = 100_000;

/// A lone node, or a master of the cluster.
#[derive(Clone, Debug)]
pub struct Holder {
    /// Its name.
    pub id: NodeId,
    /// Its data. The slots are those that it owns or has keys of.
    pub data: Sighting,
    /// The number of slots of which it has keys.
    pub used_slots: usize,
    /// Its config epoch. That of a lone node is 0 until it is chosen as a master.
    pub epoch: u64,
    /// Whether no client has written there since it loaded its snapshot.
    pub is_unwritten: bool,
}

/// The place of each lone node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebuild {
    /// The nodes that stay masters, with all slots that they are to own.
    pub masters: Vec<(NodeId, SlotSet)>,
    /// The nodes that become replicas.
    pub duplicates: Vec<Duplicate>,
}

/// A lone node with another copy of a shard. As a replica it loses that copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Duplicate {
    /// The lone node.
    pub node: NodeId,
    /// The master of its shard.
    pub master: NodeId,
    /// Whether the histories show that the master has had each of its writes. Otherwise the node
    /// may join only if both have equal values, or if the operator gives its copy up.
    pub is_superseded: bool,
}

/// Why the lone nodes get no places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The lone node shares slots with the second node, and is no copy of its shard.
    SharedSlots(NodeId, NodeId),
    /// A shard seems to be missing at this slot. Clients would be told that its keys do not exist.
    MissingShard(Slot),
}

/// Places the lone nodes beside the masters of their cluster, of which there may be none. `orphaned`
/// has the slots of each master that has gone without a successor.
///
/// # Errors
/// When a key could be lost or hidden. With `gives_up_shards`, a missing shard is no obstacle.
pub fn rebuild(
    members: &[Holder],
    lone: &[Holder],
    orphaned: &[SlotSet],
    gives_up_shards: bool,
) -> Result<Rebuild, Obstacle> {
    // The newest copy of a shard comes first. An interrupted run has chosen those with an epoch.
    let rank = |it: &Holder| (it.epoch > 0, it.data.fork.as_ref().map(|fork| fork.1), it.data.holding.keys);
    let ranked = lone.iter().enumerate().map(|(n, it)| ((Reverse(rank(it)), n), it)).into_map();
    let (mut chosen, mut duplicates): (Vec<&Holder>, _) = (Vec::new(), Vec::new());
    for node in ranked.into_values() {
        let shared = |other: &Holder| overlap(&node.data.slots, &other.data.slots);
        let rivals = members.iter().chain(chosen.iter().copied()).filter(|it| shared(it) > 0);
        // Two snapshots of one shard need not have a slot in common.
        let newer = chosen.iter().copied().find(|it| it.supersedes(node));
        let Some(master) = newer.or_else(|| rivals.max_by_key(|it| (it.supersedes(node), shared(it)))) else {
            chosen.push(node);
            continue;
        };
        let is_superseded = master.supersedes(node);
        // With an epoch it could win the slots, and the master would delete its keys.
        if node.epoch > 0 || !is_superseded && shared(master) * 2 <= node.data.slots.len() {
            return Err(Obstacle::SharedSlots(node.id, master.id));
        }
        duplicates.push(Duplicate { node: node.id, master: master.id, is_superseded });
    }
    let owners = Vec::from_iter(members.iter().chain(chosen.iter().copied()));
    let is_unclaimed = |slots: &&SlotSet| chosen.iter().all(|it| overlap(slots, &it.data.slots) == 0);
    let missing = orphaned.iter().filter(is_unclaimed).find_map(|slots| slots.iter().next());
    match missing.or_else(|| missing_shard(&owners)) {
        Some(slot) if !gives_up_shards && !chosen.is_empty() => Err(Obstacle::MissingShard(slot)),
        _ => Ok(Rebuild { masters: share_gaps(&chosen, &free_slots(&owners)), duplicates }),
    }
}

/// Returns a slot in the longest range that none of these nodes has, if chance hardly explains that
/// range. Keys are spread evenly over the slots, so another shard must have had it.
pub fn missing_shard(owners: &[&Holder]) -> Option<Slot> {
    let all = usize::from(SLOTS);
    let free = free_slots(owners);
    let gaps = free.ranges().map(|(first, last)| (last.index() - first.index() + 1, first.index()));
    let mut gaps = Vec::from_iter(gaps);
    // The shards at both ends count as one gap, so that the one in the middle is not taken for all.
    if let [(front, 0), .., (back, first)] = gaps[..]
        && first + back == all
    {
        gaps.push((front + back, first));
    }
    let (length, first) = gaps.into_iter().max()?;
    let used: usize = owners.iter().map(|it| it.used_slots).sum();
    // One of `used` slots is followed by such a gap with a chance of at most
    // used * (1 - length / all) ^ (used - 1).
    let certain = 1u128 << 64;
    let chance = (1..used).fold(certain * used as u128, |it, _| it * (all - length) as u128 / all as u128);
    // A few keys prove nothing, but a cluster seldom has only one shard.
    let is_lopsided = owners.len() == 1 && length > all / 2;
    (is_lopsided || length >= SMALLEST_SHARD && chance < certain / RARITY).then(|| Slot::new(first as u16))
}

/// Returns a master and the rival to which it would lose writes if they met. The claim with the
/// greater epoch wins, and the other master deletes its keys.
///
/// With `needs_proof`, the histories must show that the rival has had each write. Otherwise a rival
/// with at least as many keys passes too.
pub fn outbid(masters: &[Holder], needs_proof: bool) -> Option<[&Holder; 2]> {
    let mut pairs = masters.iter().flat_map(|it| masters.iter().map(move |rival| [it, rival]));
    pairs.find(|[it, rival]| {
        it.id != rival.id
            && it.epoch <= rival.epoch
            && overlap(&it.data.slots, &rival.data.slots) > 0
            && it.data.may_have_keys()
            && !rival.supersedes(it)
            && (needs_proof || it.data.holding.keys > rival.data.holding.keys)
    })
}

/// Orders two copies of a shard by their replication IDs and offsets. The greater one has each write of
/// the other. Returns `None` if the places do not show that. An ID may have only its first digits.
pub fn order_of_copies((id, offset): (&str, u64), (other_id, other_offset): (&str, u64)) -> Option<Ordering> {
    // A master without a backlog does not count its writes, so its offset 0 says nothing.
    let is_one_stream = id.starts_with(other_id) || other_id.starts_with(id);
    (is_one_stream && offset > 0 && other_offset > 0).then(|| offset.cmp(&other_offset))
}

impl Holder {
    /// Whether this node has had each write of the other one.
    fn supersedes(&self, other: &Self) -> bool {
        let has = |stream: &String, offset: u64| {
            self.data.holding.position.as_ref().is_some_and(|(own, end)| own == stream && *end >= offset)
                || self.data.fork.as_ref().is_some_and(|(former, next)| former == stream && *next > offset)
        };
        let Some((stream, offset)) = &other.data.holding.position else { return false };
        // Keys that expire lengthen a stream too.
        let snapshot = other.data.fork.as_ref().filter(|(_, next)| other.is_unwritten || next > offset);
        // A master without a backlog does not count its writes, so its offset 0 says nothing.
        *offset > 0 && has(stream, *offset)
            || snapshot.is_some_and(|(former, next)| *next > 1 && has(former, next - 1))
    }
}

fn overlap(one: &SlotSet, other: &SlotSet) -> usize {
    one.words().iter().zip(other.words()).map(|(a, b)| (a & b).count_ones() as usize).sum()
}

fn free_slots(owners: &[&Holder]) -> SlotSet {
    let mut free = SlotSet::new(SLOTS);
    for slot in
        (0..SLOTS).map(Slot::new).filter(|slot| owners.iter().all(|it| !it.data.slots.contains(*slot)))
    {
        free.insert(slot);
    }
    free
}

/// Gives each free slot to the master with the nearest slot, which restores whole ranges.
fn share_gaps(masters: &[&Holder], free: &SlotSet) -> Vec<(NodeId, SlotSet)> {
    let mut shares = Vec::from_iter(masters.iter().map(|it| (it.id, it.data.slots.clone())));
    let owners = masters.iter().enumerate().flat_map(|(n, it)| it.data.slots.iter().map(move |s| (s, n)));
    let owners = owners.into_map();
    for slot in free.iter() {
        let neighbours = owners.range(..slot).next_back().into_iter().chain(owners.range(slot..).next());
        if let Some((_, n)) = neighbours.min_by_key(|(other, _)| other.index().abs_diff(slot.index())) {
            shares[*n].1.insert(slot);
        }
    }
    shares
}

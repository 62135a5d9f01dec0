//! Properties that must hold when the cluster has come to rest. The checker judges them in every
//! state in which the world can come to rest.

use std::collections::BTreeMap;

use crate::compact::Gather;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

use super::{Cluster, Violation};

/// L1 SlotEventuallyOwned: every slot is claimed by exactly one running master. A slot whose owner
/// is down for good is excused. If no node claims a slot for itself, the slot has no owner, and is
/// not excused.
pub(crate) fn l1_slot_owned(c: &Cluster<'_>) -> Violation {
    let slots = c.nodes.first().map_or(0, |n| n.state.slot_count());
    let lost = |slot: &Slot| c.owner(*slot).is_some_and(|i| c.dead.contains(&c.nodes[i].state.me()));
    (0..slots).map(Slot::new).filter(|slot| !lost(slot)).find_map(|slot| {
        let owners: Vec<&str> = c
            .live()
            .filter(|n| {
                n.state.owner(slot).is_some_and(|p| p.id == n.state.me()) && n.state.myself().is_master()
            })
            .map(|n| n.name)
            .collect();
        match owners.as_slice() {
            [_] => None,
            [] => Some(format!("no node claims slot {slot}")),
            several => Some(format!("slot {slot} is claimed by {}", several.join(" and "))),
        }
    })
}

/// L2 ViewConvergence: all running nodes agree on the owner of each slot and on the config epoch of
/// each master.
pub(crate) fn l2_views_converge(c: &Cluster<'_>) -> Violation {
    let first = c.live().next()?;
    c.live().find_map(|other| {
        let slots = (0..first.state.slot_count()).map(Slot::new);
        let owner = |n: &super::NodeView<'_>, s| n.state.owner(s).map(|p| p.id);
        if let Some(slot) = slots.into_iter().find(|&s| owner(first, s) != owner(other, s)) {
            let named = |n: &super::NodeView<'_>| match owner(n, slot).map(|id| c.position(&id)) {
                Some(Some(i)) => c.nodes[i].name.to_string(),
                Some(None) => "an unknown node".to_string(),
                None => "no node".to_string(),
            };
            let (a, b) = (named(first), named(other));
            return Some(format!(
                "slot {slot} belongs to {a} in the view of {}, and to {b} in the view of {}",
                first.name, other.name
            ));
        }
        let (mine, theirs) = (epochs(c, first), epochs(c, other));
        (mine != theirs).then(|| {
            let id = mine
                .iter()
                .chain(&theirs)
                .find(|(id, _)| mine.get(*id) != theirs.get(*id))
                .map(|(id, _)| *id);
            let name = id.and_then(|id| c.position(&id)).map_or("an unknown node", |i| c.nodes[i].name);
            format!("{} and {} disagree about the epoch of {name}", first.name, other.name)
        })
    })
}

/// L3 EpochsDistinct: all masters have different config epochs.
pub(crate) fn l3_epochs_distinct(c: &Cluster<'_>) -> Violation {
    let mut seen: BTreeMap<Epoch, &str> = BTreeMap::new();
    c.live().filter(|n| n.state.myself().is_master()).find_map(|n| {
        let epoch = n.state.myself().config_epoch;
        seen.insert(epoch, n.name).map(|other| format!("{other} and {} both have epoch {epoch}", n.name))
    })
}

/// L4 FailoverCompletes: no running replica follows a master with slots that is down for good. This
/// is required only while a majority of the voting masters runs.
pub(crate) fn l4_failover_completes(c: &Cluster<'_>) -> Violation {
    let voters = c.voters();
    if !c.has_majority() {
        return None;
    }
    c.live().find_map(|replica| {
        let me = replica.state.myself();
        let master = me.master.filter(|id| me.is_replica() && c.dead.contains(id) && voters.contains(id))?;
        let name = c.nodes[c.position(&master)?].name;
        Some(format!("{} still follows {name}, which has failed permanently", replica.name))
    })
}

/// L5 MigrationStateClears: if exactly one running node claims a slot, the slot is not open at any
/// node. What other nodes believe of the owner does not count: a node that never ends its import
/// may believe in a wrong owner forever.
pub(crate) fn l5_migration_clears(c: &Cluster<'_>) -> Violation {
    c.live().find_map(|n| {
        let has_one_claimer = |slot: Slot| {
            c.live().filter(|m| m.state.owner(slot).is_some_and(|p| p.id == m.state.me())).count() == 1
        };
        let open = n.state.migrating().keys().chain(n.state.importing().keys());
        open.copied()
            .find(|&slot| has_one_claimer(slot))
            .map(|slot| format!("slot {slot} is still open at {}, and one node alone claims it", n.name))
    })
}

/// L6 FailClears: no running node marks another running node PFAIL or FAIL.
pub(crate) fn l6_fail_clears(c: &Cluster<'_>) -> Violation {
    c.live().find_map(|n| {
        let down =
            n.state.peers().iter().find(|p| {
                (p.is_fail() || p.is_pfail()) && c.position(&p.id).is_some_and(|i| c.nodes[i].live)
            })?;
        let flag = if down.is_fail() { "FAIL" } else { "PFAIL" };
        let name = c.nodes[c.position(&down.id)?].name;
        Some(format!("{name} runs, and is {flag} for {}", n.name))
    })
}

/// L7 ForgottenStaysOut: no other running node knows a node that operators have removed from every
/// table.
pub(crate) fn l7_forgotten_stays_out(c: &Cluster<'_>) -> Violation {
    c.live().find_map(|n| {
        let gone = c.forgotten.iter().find(|id| **id != n.state.me() && n.state.peer(id).is_some())?;
        let name = c.position(gone).map_or("a node", |i| c.nodes[i].name);
        Some(format!("{} knows {name}, which was to be forgotten", n.name))
    })
}

/// Returns the config epochs of the masters that a node knows. Masters that are down for good are
/// left out, because they tell no node of a change. Replicas are left out too: a node records for a
/// replica the config epoch of its master, as the last header said.
fn epochs(c: &Cluster<'_>, n: &super::NodeView<'_>) -> BTreeMap<NodeId, Epoch> {
    let is_told = |p: &&crate::Peer| !p.in_handshake() && p.is_master() && !c.dead.contains(&p.id);
    let known = n.state.peers().iter().filter(is_told);
    known.map(|p| (p.id, p.config_epoch)).into_map()
}

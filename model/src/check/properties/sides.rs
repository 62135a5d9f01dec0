//! What the nodes that reach each other do in the end. Each side of a permanent partition is judged by
//! itself, and the nodes of the other sides count as failed.

use super::{Cluster, NodeView, Violation};
use crate::route::{RequestKind, Route};
use crate::types::slot::Slot;

pub(crate) const CODES: [&str; 4] = ["L9", "L10", "L11", "L12"];

fn slots(node: &NodeView<'_>) -> impl Iterator<Item = Slot> + use<> {
    (0..node.state.slot_count()).map(Slot::new)
}

fn answer_to_write(node: &NodeView<'_>, slot: Slot) -> Route {
    node.routes.route(RequestKind { write: true, ..RequestKind::default() }, [()], |()| slot, |()| true)
}

/// L9 MinorityStops: nodes that reach at most half of the masters with slots accept no write.
pub(crate) fn l9_minority_stops(c: &Cluster<'_>) -> Violation {
    c.live().filter(|_| !c.has_majority()).find_map(|node| {
        let slot = slots(node).find(|slot| answer_to_write(node, *slot) == Route::Serve)?;
        Some(format!("{} reaches no majority of the masters, and accepts writes for slot {slot}", node.name))
    })
}

/// L10 FailureDetected: each node suspects a failed peer, and marks it FAIL if it reaches a majority.
pub(crate) fn l10_failure_detected(c: &Cluster<'_>) -> Violation {
    let has_majority = c.has_majority();
    c.live().find_map(|node| {
        let mut failed = c.dead.iter().filter_map(|id| node.state.peer(id));
        let missed = failed.find(|p| !p.is_fail() && (has_majority || !p.is_pfail()))?;
        let (name, flag) =
            (c.nodes[c.position(&missed.id)?].name, if has_majority { "FAIL" } else { "PFAIL" });
        Some(format!("{} cannot reach {name}, and never marks it {flag}", node.name))
    })
}

/// L11 MajorityServes: if the owner of each slot runs, it accepts writes, and all other nodes send clients to it.
pub(crate) fn l11_majority_serves(c: &Cluster<'_>) -> Violation {
    let owners =
        slots(c.nodes.first()?).map(|slot| c.owner(slot).map(|at| &c.nodes[at]).filter(|it| it.live));
    let owners = owners.collect::<Option<Vec<_>>>()?;
    c.live().find_map(|node| {
        slots(node).zip(&owners).find_map(|(slot, owner)| {
            let (id, name) = (owner.state.me(), owner.name);
            let wanted = if id == node.state.me() { Route::Serve } else { Route::Moved(slot, id) };
            (answer_to_write(node, slot) != wanted).then(|| {
                format!(
                    "all owners run, and a write for slot {slot} at {} is not served by {name}",
                    node.name
                )
            })
        })
    })
}

/// L12 RolesConverge: all running nodes know each other, with their real roles and addresses, and have the same
/// current epoch. Nodes with shard ids record the id that the peer has itself.
pub(crate) fn l12_roles_converge(c: &Cluster<'_>) -> Violation {
    let members = || c.live().filter(|it| !c.forgotten.contains(&it.state.me()));
    members().find_map(|node| {
        members().find_map(|peer| {
            let (real, states) = (peer.state.myself(), [node.state, peer.state]);
            let wrong = match node.state.peer(&real.id) {
                None => "the name",
                Some(it) if (it.is_master(), it.master) != (real.is_master(), real.master) => "the role",
                Some(it) if it.address != real.address => "the address",
                _ if node.state.current_epoch() < peer.state.current_epoch() => "the current epoch",
                _ if states.iter().all(|it| !it.shards.is_empty())
                    && node.state.shard_of(&real.id) != peer.state.shard_of(&real.id) =>
                {
                    "the shard id"
                }
                _ => return None,
            };
            Some(format!("{} never learns {wrong} of {}", node.name, peer.name))
        })
    })
}

//! Checks before the first slot opens what the worlds know nothing of: the real keys, the memory of
//! the targets, and the network between the masters.
//!
//! **No check changes data, and none blocks a node for a time that grows with its data.** A request
//! that a node refuses makes the result unknown, and never lets a check pass.

mod context;
mod formats;
mod keys;
mod large;
mod reach;
mod room;
mod successor;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use super::notes::Notes;
use super::snapshot::{Facts, Node, Snapshot};
use super::{doubts, words};
use crate::admin::manager::{Survey, counted, set_of};
use crate::admin::reshard::{Checked, Move};
pub(super) use context::ByWay;
use context::{Preflight, Transfer, refuse_because};
pub(super) use keys::{BRIEF, Effort, THOROUGH};
use keys::{Budget, Keys};
pub(super) use successor::replacement;

/// Checks these moves, and adds the results to `notes`. Those that depend on the way in which slots move
/// go to `by_way`.
///
/// # Errors
/// When a node does not answer.
pub(super) fn check(
    survey: &mut Survey,
    snapshot: &Snapshot,
    facts: &Facts,
    (moves, effort): (&[Move], Effort),
    notes: &mut Notes,
    by_way: &mut ByWay,
) -> io::Result<Checked> {
    let mut slots: BTreeMap<(NodeId, NodeId), Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry((it.to, it.from)).or_default().push(it.slot));
    let mut preflight = Preflight { survey, snapshot, facts, notes, versions: BTreeMap::new() };
    preflight.replicas_follow(&moves.iter().flat_map(|it| [it.from, it.to]).collect());
    let (mut budget, mut transfers) = (Budget::new(slots.len(), effort), Vec::new());
    for ((to, from), slots) in &slots {
        let node = |id| snapshot.node(id).ok_or_else(|| io::Error::other(format!("{id} does not answer")));
        let (source, target) = (node(from)?, node(to)?);
        let peer = preflight.survey.peer(from)?;
        let node_timeout = peer.directive("cluster-node-timeout")?.and_then(|ms| ms.parse().ok());
        let keys = Keys::examine(peer, source.server.is_slotproof(), slots, &mut budget)?;
        transfers.push(Transfer {
            source,
            target,
            keys,
            node_timeout: node_timeout.map(Duration::from_millis),
        });
    }
    for transfer in &transfers {
        preflight.source_reaches_target(transfer)?;
        preflight.target_reads_keys(transfer)?;
        preflight.keys_are_small(transfer, by_way);
    }
    for incoming in transfers.chunk_by(|a, b| a.target.id == b.target.id) {
        preflight.target_has_room(incoming);
    }
    let sum =
        |count: fn(&Keys) -> usize| transfers.iter().map(|it| count(&it.keys)).fold(0, usize::saturating_add);
    let (all, listed) = (sum(|keys| keys.count), sum(|keys| keys.listed));
    if listed < all {
        notes.not_tried.push(format!("the size of {} of the {all} keys that move", all - listed));
    }
    notes.not_tried.push("keys that clients write after this plan".into());
    let large_keys = transfers.into_iter().flat_map(|it| it.keys.large).map(|(_, key)| key).collect();
    Ok(Checked { targets_were_empty: true, large_keys })
}

impl Preflight<'_> {
    /// Refuses a move if a replica of one of its masters could not apply a write. The steps that wait
    /// for this replica would never end.
    fn replicas_follow(&mut self, masters: &BTreeSet<NodeId>) {
        let takes_part = |n: &&Node| n.master.is_some_and(|master| masters.contains(&master));
        for replica in self.snapshot.nodes.iter().filter(takes_part) {
            if let Some(write) = doubts::unapplied(self.facts, &replica.id) {
                self.notes.obstacles.push(format!(
                    "{}. Remove it with slotproof cluster del-node {} {}, and add a replica that runs the program of its master",
                    doubts::broken_replica(self.snapshot, replica, write),
                    self.survey.entry,
                    replica.id
                ));
            }
        }
    }
}

/// Returns an error that names the obstacles, if there are any.
pub(super) fn refuse(obstacles: &[String]) -> io::Result<()> {
    refuse_because("these slots cannot be moved safely:", obstacles)
}

/// Returns an obstacle for each target that has keys of a slot before the slot moves there. The worlds
/// of a move begin without such keys.
///
/// # Errors
/// When a target does not answer.
pub(super) fn keys_at_targets(survey: &mut Survey, moves: &[Move]) -> io::Result<Vec<String>> {
    let mut slots: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry(it.to).or_default().push(it.slot));
    let mut obstacles = Vec::new();
    for (target, slots) in slots {
        let (name, entry) = (survey.called(&target), survey.entry.clone());
        let peer = survey.peer(&target)?;
        let held = peer.keys_in_slots(&slots)?;
        if !held.is_empty() {
            obstacles.push(format!(
                "{name} holds {} of slots that it is to get: {}. After the move clients would find these old keys, also \
                 those that they have deleted. First: slotproof plan {entry} fix",
                counted(held.values().copied().fold(0, usize::saturating_add), "key"),
                words::shown(&set_of(held.into_keys())),
            ));
        } else if let hidden @ 1.. = peer.hidden_keys()? {
            obstacles.push(format!(
                "{name} hides {} of slots that it does not own, and does not show which slots these are. If it gets \
                 such a slot, clients find these old keys. First: slotproof cluster fix {entry}",
                counted(hidden, "key")
            ));
        }
    }
    Ok(obstacles)
}

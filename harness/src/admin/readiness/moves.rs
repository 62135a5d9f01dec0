//! Checks moves of slots: all of them for a plan, and the next ones directly before they begin.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use super::answer::{Lack, Readiness, Weight};
use super::context::{Check, Transfer};
use super::keys::{AGAIN, Budget, Effort, Keys};
use super::nodes::{Node, Nodes};
use super::room::{Filling, has_free};
use crate::admin::manager::{Survey, counted, followers, jobs, ranges_text, set_of};
use crate::admin::reshard::{Checked, Move, short};

/// The number of slots whose keys are measured again while a source and a target are at work.
const NEXT_SLOTS: usize = 64;

/// Checks all moves of a change, and their keys.
///
/// # Errors
/// When a node does not answer.
pub(crate) fn of_moves(
    survey: &mut Survey,
    moves: &[Move],
    effort: Effort,
) -> io::Result<(Readiness, Checked)> {
    let mut slots: BTreeMap<(NodeId, NodeId), Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry((it.to, it.from)).or_default().push(it.slot));
    let pairs: BTreeSet<[NodeId; 2]> = slots.keys().map(|&(to, from)| [from, to]).collect();
    let nodes = Nodes::of_shards(survey, pairs.iter().flatten().copied());
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(&pairs);
    check.targets_are_empty(moves)?;
    for master in BTreeSet::from_iter(pairs.iter().flatten()).into_iter().filter_map(|id| nodes.get(id)) {
        for follower in followers::find(check.survey, master.id, &master.reading) {
            let text = format!(
                "{}. Stop such a node: it prevents a hand-over, and confirms writes although it cannot be elected",
                follower.text
            );
            check.answer.warn(Lack::Data, master.id, text);
        }
    }
    let (mut budget, mut transfers) = (Budget::new(slots.len(), effort), Vec::new());
    for ((to, from), slots) in &slots {
        let (source, target) = (nodes.needed(check.survey, from)?, nodes.needed(check.survey, to)?);
        let peer = check.survey.peer(from)?;
        let node_timeout = peer.directive("cluster-node-timeout")?.and_then(|ms| ms.parse().ok());
        let keys = Keys::examine(peer, source.is_slotproof(), slots, &mut budget)?;
        transfers.push(Transfer {
            source,
            target,
            keys,
            node_timeout: node_timeout.map(Duration::from_millis),
        });
    }
    for transfer in &transfers {
        check.takes_clients(transfer.source, transfer.target)?;
        check.source_reaches_target(transfer)?;
        check.target_reads_keys(transfer)?;
        check.keys_are_small(transfer);
    }
    for incoming in transfers.chunk_by(|a, b| a.target.id == b.target.id) {
        check.holds_no_write(incoming[0].target)?;
        check.target_has_room(incoming);
        check.keys_keep_their_size(incoming)?;
    }
    let sum =
        |count: fn(&Keys) -> usize| transfers.iter().map(|it| count(&it.keys)).fold(0, usize::saturating_add);
    let (all, listed) = (sum(|keys| keys.count), sum(|keys| keys.listed));
    if listed < all {
        check.answer.leave_out(&format!("the size of {} of the {all} keys that move", all - listed));
    }
    check.answer.leave_out("keys that clients write after this plan");
    let bytes = transfers.iter().try_fold(0u64, |sum, it| Some(sum.saturating_add(it.keys.bytes()?)));
    let large_keys = transfers.into_iter().flat_map(|it| it.keys.large).map(|(_, key)| key).collect();
    Ok((check.answer, Checked { targets_were_empty: true, large_keys, keys: all, bytes }))
}

/// Checks a source and a target directly before slots move. `slots` are all that are left for this pair, and
/// `is_first` says that the pair has not begun. Also returns the memory of the target's shard.
///
/// # Errors
/// When a node stops answering during the check.
pub(crate) fn of_next_move(
    survey: &mut Survey,
    pair: [NodeId; 2],
    slots: &[u16],
    is_first: bool,
) -> io::Result<(Readiness, Filling)> {
    let nodes = Nodes::of_shards(survey, pair);
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(&[pair].into());
    if let [Some(source), Some(target)] = pair.map(|id| nodes.get(&id).filter(|node| node.is_master())) {
        check.takes_clients(source, target)?;
        if is_first {
            check.holds_no_write(target)?;
        }
        // No key has to be measured if all data of the source would fit.
        let all = source.reading.number("used_memory");
        if !all.is_some_and(|all| nodes.shard(target.id).all(|node| has_free(&node.reading, all))) {
            let slots = if is_first { slots } else { &slots[..slots.len().min(NEXT_SLOTS)] };
            let (peer, mut budget) = (check.survey.peer(&source.id)?, Budget::new(1, AGAIN));
            let keys = Keys::examine(peer, source.is_slotproof(), slots, &mut budget)?;
            check.target_has_room(&[Transfer { source, target, keys, node_timeout: None }]);
        }
    }
    Ok((check.answer, Filling::of(pair, slots, nodes.shard(pair[1]).map(|node| (node.id, &node.reading)))))
}

/// Checks only that the shards of these sources and targets are whole, serve, and are in sync.
pub(crate) fn of_pairs(survey: &mut Survey, pairs: &BTreeSet<[NodeId; 2]>) -> Readiness {
    let nodes = Nodes::of_shards(survey, pairs.iter().flatten().copied());
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(pairs);
    check.answer
}

impl Check<'_> {
    fn shards_serve(&mut self, pairs: &BTreeSet<[NodeId; 2]>) {
        let nodes = self.nodes;
        pairs.iter().for_each(|pair| self.shards_are_whole(*pair));
        for master in BTreeSet::from_iter(pairs.iter().flatten()).into_iter().filter_map(|id| nodes.get(id)) {
            for node in jobs::shard(self.survey, master.id).iter().filter_map(|id| nodes.get(id)) {
                if node.id != master.id {
                    self.follows(node, master);
                }
                self.serves(node);
            }
        }
    }

    /// Checks that both masters accept writes, and that the target's shard can serve the clients of the source.
    /// A source that is full can still give keys away.
    fn takes_clients(&mut self, source: &Node, target: &Node) -> io::Result<()> {
        self.owner_stays = true;
        self.saves(source)?;
        self.has_enough_replicas(source, None)?;
        self.has_enough_replicas(target, None)?;
        self.is_not_full(target);
        for node in self.nodes.shard(target.id) {
            self.saves(node)?;
            // Users can be added at a replica before it serves any client.
            self.serves_clients(
                source,
                node,
                if node.is_master() { Weight::Obstacle } else { Weight::Warning },
            )?;
        }
        self.has_functions(source, target)
    }

    /// Checks that no target has keys of a slot before the slot moves there. The worlds of a move begin without
    /// such keys.
    fn targets_are_empty(&mut self, moves: &[Move]) -> io::Result<()> {
        let mut slots: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
        moves.iter().for_each(|it| slots.entry(it.to).or_default().push(it.slot));

        for (target, slots) in slots {
            let (name, entry) = (self.survey.called(&target), self.survey.entry.clone());
            let peer = self.survey.peer(&target)?;
            let held = peer.keys_in_slots(&slots)?;
            if !held.is_empty() {
                self.answer.refuse(Lack::Data, target, format!(
                "{name} holds {} of slots that it is to get: {}. After the move clients would find these old keys, also \
                 those that they have deleted. First: slotproof cluster fix {entry}",
                counted(held.values().copied().fold(0, usize::saturating_add), "key"),
                short(&ranges_text(&set_of(held.into_keys()))),
            ));
            } else if let hidden @ 1.. = peer.hidden_keys()? {
                self.answer.refuse(Lack::Data, target, format!(
                "{name} hides {} of slots that it does not own, and does not show which slots these are. If it gets \
                 such a slot, clients find these old keys. First: slotproof cluster fix {entry}",
                counted(hidden, "key")
            ));
            }
        }
        Ok(())
    }
}

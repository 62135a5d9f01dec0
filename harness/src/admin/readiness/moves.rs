//! Checks moves of slots: all of them for a plan, and the next ones directly before they begin.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use slotproof_model::NodeId;

use super::context::{Check, Transfer};
use super::keys::{ALL, Budget, Effort, FIRST, Keys, THOROUGH};
use super::nodes::{Node, Nodes};
use super::room::Filling;
use crate::admin::Result;
use crate::admin::client::short;
use crate::admin::findings::replicas::followers;
use crate::admin::findings::{Findings, Kind, Weight};
use crate::admin::manager::{Move, Survey, counted, jobs, ranges_text, set_of};
use crate::admin::observe::{Checked, LargeKeys};

/// The greatest numbers of slots and keys that one check clears for a move key by key. They cover a
/// group of the operator, even if clients add some keys.
const NEXT_SLOTS: usize = 64;
const NEXT_KEYS: usize = 12_000;
/// Up to this number of keys, a plan measures all of them if the room is in question.
const FEW_KEYS: usize = 100_000;

/// The next step of a source and a target.
#[derive(Clone, Copy)]
pub(crate) struct NextMove<'a> {
    pub(crate) pair: [NodeId; 2],
    /// All slots that are left for this pair.
    pub(crate) slots: &'a [u16],
    /// Whether the pair has not begun.
    pub(crate) is_first: bool,
    pub(crate) is_atomic: bool,
    /// The set that gets the large keys of the next slots, if the plan has not found them all.
    pub(crate) large_keys: Option<&'a LargeKeys>,
}

/// Checks all moves of a change, and their keys.
///
/// # Errors
/// When a node does not answer.
pub(crate) fn of_moves(survey: &mut Survey, moves: &[Move], effort: Effort) -> Result<(Findings, Checked)> {
    let mut slots: BTreeMap<(NodeId, NodeId), Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry((it.to, it.from)).or_default().push(it.slot));
    let pairs: BTreeSet<[NodeId; 2]> = slots.keys().map(|&(to, from)| [from, to]).collect();
    let nodes = Nodes::of_shards(survey, pairs.iter().flatten().copied());
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(&pairs);
    check.targets_are_empty(moves)?;
    for master in BTreeSet::from_iter(pairs.iter().flatten()).into_iter().filter_map(|id| nodes.get(id)) {
        for follower in followers(check.survey, master.id, &master.reading) {
            let text = format!(
                "{}. Stop such a node: it prevents a hand-over, and confirms writes although it cannot be elected",
                follower.text
            );
            check.answer.warn(Kind::Data, master.id, text);
        }
    }
    let (mut budget, mut transfers) = (Budget::new(slots.len(), FIRST), Vec::new());
    for ((to, from), slots) in &slots {
        let (source, target) = (nodes.needed(check.survey, from)?, nodes.needed(check.survey, to)?);
        transfers.push(check.transfer([source, target], slots, &mut budget)?);
    }
    let mut budget = Budget::new(slots.len(), effort);
    for incoming in transfers.chunk_by_mut(|a, b| a.target.id == b.target.id) {
        let room = check.room_in_question(incoming);
        for it in incoming.iter_mut().filter(|it| it.keys.is_sample()) {
            let (pair, slots) = ([it.source, it.target], &slots[&(it.target.id, it.source.id)]);
            if let Some(room) = room {
                *it = check.transfer(pair, slots, &mut Budget::up_to(room))?;
            }
            if it.keys.is_sample() && it.may_hide_large_key() {
                let wider = check.transfer(pair, slots, &mut budget)?;
                if wider.keys.listed > it.keys.listed {
                    *it = wider;
                }
            }
        }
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
    let large_keys = LargeKeys::default();
    large_keys.lock().extend(transfers.into_iter().flat_map(|it| it.keys.large).map(|(_, key)| key));
    Ok((
        check.answer,
        Checked { targets_were_empty: true, large_keys, is_sample: listed < all, keys: all, bytes },
    ))
}

/// Checks a source and a target directly before slots move. Also returns the memory of the
/// target's shard, and how many of the slots may open before the next check.
///
/// # Errors
/// When a node stops answering during the check.
pub(crate) fn of_next_move(survey: &mut Survey, next: NextMove<'_>) -> Result<(Findings, Filling, usize)> {
    let NextMove { pair, slots, is_first, .. } = next;
    let mut cleared = 0;
    let nodes = Nodes::of_shards(survey, pair);
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(&[pair].into());
    if let [Some(source), Some(target)] = pair.map(|id| nodes.get(&id).filter(|node| node.is_master())) {
        check.takes_clients(source, target)?;
        if is_first {
            check.holds_no_write(target)?;
        }
        cleared = check.next_keys(source, target, next)?;
    }
    let filling = Filling::of(pair, slots, nodes.shard(pair[1]).map(|node| (node.id, &*node.reading)));
    Ok((check.answer, filling, cleared))
}

/// Checks only that the shards of these sources and targets are whole, serve, and are in sync.
pub(crate) fn of_pairs(survey: &mut Survey, pairs: &BTreeSet<[NodeId; 2]>) -> Findings {
    let nodes = Nodes::of_shards(survey, pairs.iter().flatten().copied());
    let mut check = Check::new(survey, &nodes);
    check.shards_serve(pairs);
    check.answer
}

impl Check<'_> {
    /// Measures the keys of these slots at the source.
    fn transfer<'a>(
        &mut self,
        [source, target]: [&'a Node; 2],
        slots: &[u16],
        budget: &mut Budget,
    ) -> Result<Transfer<'a>> {
        let peer = self.survey.peer(&source.id)?;
        let node_timeout = peer.directive("cluster-node-timeout")?.and_then(|ms| ms.parse().ok());
        let keys = Keys::examine(peer, source.is_slotproof(), slots, budget)?;
        Ok(Transfer { source, target, keys, node_timeout: node_timeout.map(Duration::from_millis) })
    }

    /// Returns the room of a target if its plan measures all keys: that is quick, or a sample would
    /// refuse the move.
    fn room_in_question(&self, incoming: &[Transfer<'_>]) -> Option<u64> {
        let target = incoming.first()?.target;
        let room = self.room_of(target);
        let count = incoming.iter().map(|it| it.keys.count).fold(0, usize::saturating_add);
        let bytes = incoming.iter().try_fold(0u64, |sum, it| Some(sum.saturating_add(it.keys.bytes()?)))?;
        let is_open = !self.takes_all(incoming.iter().map(|it| it.source), target);
        (is_open && (count <= FEW_KEYS || bytes > room)).then_some(room)
    }

    /// Checks the keys of a job, or of the next slots key by key. Returns the number of these slots.
    fn next_keys(&mut self, source: &Node, target: &Node, next: NextMove<'_>) -> Result<usize> {
        let (pair, has_room) = ([source, target], self.takes_all([source], target));
        if next.is_atomic {
            if !has_room {
                let mut job = self.transfer(pair, next.slots, &mut Budget::new(1, FIRST))?;
                let room = self.room_of(target);
                let is_left_to_nodes = self.undoes_overflow(source, target) && job.keys.bytes() <= Some(room);
                if job.keys.is_sample() && !is_left_to_nodes {
                    job = self.transfer(pair, next.slots, &mut Budget::up_to(room))?;
                }
                self.target_has_room(&[job]);
            }
            return Ok(next.slots.len());
        }
        let slots = &next.slots[..next.slots.len().min(NEXT_SLOTS)];
        if has_room && next.large_keys.is_none() {
            return Ok(slots.len());
        }
        let (held, mut sum) = (self.survey.peer(&source.id)?.keys_in_slots(slots)?, 0usize);
        let fitting = slots.iter().take_while(|slot| {
            sum = sum.saturating_add(held.get(*slot).copied().unwrap_or(0));
            sum <= NEXT_KEYS
        });
        let slots = &slots[..fitting.count().max(1).min(slots.len())];
        let transfer =
            self.transfer(pair, slots, &mut Budget::new(1, if has_room { THOROUGH } else { ALL }))?;
        if let Some(large_keys) = next.large_keys {
            self.keys_are_small(&transfer);
            *large_keys.lock() = transfer.keys.large.iter().map(|(_, key)| key.clone()).collect();
        }
        self.target_has_room(&[transfer]);
        Ok(slots.len())
    }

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
    fn takes_clients(&mut self, source: &Node, target: &Node) -> Result<()> {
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
    fn targets_are_empty(&mut self, moves: &[Move]) -> Result<()> {
        let mut slots: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
        moves.iter().for_each(|it| slots.entry(it.to).or_default().push(it.slot));

        for (target, slots) in slots {
            let (name, entry) = (self.survey.called(&target), self.survey.entry.clone());
            let peer = self.survey.peer(&target)?;
            let held = peer.keys_in_slots(&slots)?;
            if !held.is_empty() {
                self.answer.refuse(Kind::Data, target, format!(
                "{name} holds {} of slots that it is to get: {}. After the move clients would find these old keys, also \
                 those that they have deleted. First: slotproof cluster fix {entry}",
                counted(held.values().copied().fold(0, usize::saturating_add), "key"),
                short(&ranges_text(&set_of(held.into_keys()))),
            ));
            } else if let hidden @ 1.. = peer.hidden_keys()? {
                self.answer.refuse(Kind::Data, target, format!(
                "{name} hides {} of slots that it does not own, and does not show which slots these are. If it gets \
                 such a slot, clients find these old keys. First: slotproof cluster fix {entry}",
                counted(hidden, "key")
            ));
            }
        }
        Ok(())
    }
}

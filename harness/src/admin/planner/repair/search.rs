//! Searches for the shortest list of commands that repairs a slot, whatever happens meanwhile.
//!
//! For each master that could own the slot, a complete list of useful commands is known. Parts of
//! these lists are explored, the shortest first, until one repairs the slot in every order of
//! events.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use slotproof_model::{NodeId, Slot, SlotSet};

use super::super::cast::{Cast, LEFT_OUT};
use super::super::draft::{Draft, Key};
use super::super::snapshot::{Node, Snapshot};
use super::super::trial::{Harm, Laboratory, Trial};
use super::command::{Command, Verb};
use super::trouble::Trouble;

/// The greatest number of nodes in a small world.
const MAX_NODES: usize = 5;
/// The mark of the slots to repair.
const BROKEN: u8 = 1;
/// The names of the keys. There is one key at each node that holds some.
const KEYS: [&str; 4] = ["key", "key2", "key3", "key4"];

/// Commands that repair some slots.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) commands: Vec<Command>,
    /// The number of states that were explored with these commands.
    pub(super) states: usize,
    /// Whether both values of a key may stay where they are, if a client writes the key before it
    /// has moved. Nothing is lost in that case.
    pub(super) may_stop: bool,
}

/// How many more commands are accepted for a repair that never stops in the middle, compared with
/// one that may.
const DETOUR: usize = 2;

/// One kind of trouble, with the small world in which repairs are explored.
pub(super) struct Patient<'a> {
    snapshot: &'a Snapshot,
    trouble: &'a Trouble,
    cast: Cast<'a>,
    /// Groups of masters that can be treated alike. The first master of a group is in the small
    /// world, and stands for the group.
    alike: Vec<(NodeId, Vec<NodeId>)>,
}

impl<'a> Patient<'a> {
    /// `broken` contains the slots with any trouble.
    pub(super) fn new(
        snapshot: &'a Snapshot,
        trouble: &'a Trouble,
        slots: &SlotSet,
        broken: &SlotSet,
    ) -> Self {
        let about: BTreeSet<NodeId> = trouble.owners.iter().chain(&trouble.holders).copied().collect();
        let open = trouble.migrating.iter().chain(&trouble.importing).flat_map(|(a, b)| [*a, *b]);
        // A node refuses ADDSLOTS if it has recorded an owner, so this owner has to be in the world.
        let recorded = trouble.mistaken.iter().filter_map(|(_, owner)| *owner);
        let mut ids: Vec<NodeId> = about.into_iter().collect();
        open.chain(recorded).for_each(|id| {
            if !ids.contains(&id) {
                ids.push(id);
            }
        });
        // The other masters differ only in the owner that they have recorded.
        let mut alike: Vec<(Option<NodeId>, Vec<NodeId>)> = Vec::new();
        for node in snapshot.nodes.iter().filter(|n| n.is_master() && !n.is_down && !ids.contains(&n.id)) {
            let believes =
                trouble.mistaken.iter().find(|(id, _)| *id == node.id).and_then(|(_, owner)| *owner);
            match alike.iter_mut().find(|(other, _)| *other == believes) {
                Some((_, nodes)) => nodes.push(node.id),
                None => alike.push((believes, vec![node.id])),
            }
        }
        let alike: Vec<(NodeId, Vec<NodeId>)> =
            alike.into_iter().map(|(_, nodes)| (nodes[0], nodes)).collect();
        ids.extend(alike.iter().map(|(first, _)| *first));
        ids.truncate(MAX_NODES);
        let cast = Cast::new(snapshot, &ids, |slot| match Slot::new(slot) {
            slot if slots.contains(slot) => BROKEN,
            slot if broken.contains(slot) => LEFT_OUT,
            _ => 0,
        });
        Self { snapshot, trouble, cast, alike }
    }

    /// Returns the shortest repair, if one is found in time. Keeps the time `keep` for later.
    ///
    /// # Errors
    /// As [`Laboratory::one`].
    pub(super) fn repair(&self, laboratory: &mut Laboratory, keep: Duration) -> io::Result<Option<Found>> {
        let plans: Vec<Vec<Command>> =
            self.possible_owners().iter().map(|owner| self.complete(owner)).collect();
        let longest = plans.iter().map(Vec::len).max().unwrap_or(0);
        let mut second_best: Option<Found> = None;
        // After a repair that may stop, as many lists again are explored to find one that never does.
        let (mut explored, mut enough) = (0usize, usize::MAX);
        for length in 1..=longest {
            if second_best.as_ref().is_some_and(|found| length > found.commands.len() + DETOUR) {
                break;
            }
            for plan in &plans {
                for chosen in (0u32..1 << plan.len()).filter(|set| set.count_ones() as usize == length) {
                    let commands =
                        || plan.iter().enumerate().filter(|(n, _)| chosen >> n & 1 == 1).map(|(_, c)| c);
                    // Two kinds of commands are always needed: those that move keys, and those that
                    // remove a mark which the small world cannot contain.
                    let is_needed =
                        |c: &&Command| matches!(c.verb, Verb::Move(_)) || self.forgets_lost_slot(c);
                    if commands().filter(is_needed).count() < plan.iter().filter(is_needed).count() {
                        continue;
                    }
                    let commands: Vec<Command> = commands().cloned().collect();
                    explored += 1;
                    match self.heals(laboratory, keep, commands)? {
                        Some(found) if !found.may_stop => return Ok(Some(found)),
                        Some(found) if second_best.is_none() => {
                            second_best = Some(found);
                            enough = 2 * explored;
                        }
                        _ => {}
                    }
                    if explored >= enough || laboratory.left() <= keep {
                        return Ok(second_best);
                    }
                }
            }
        }
        Ok(second_best)
    }

    /// Whether a command removes a MIGRATING mark from a node that does not own the slot any more.
    fn forgets_lost_slot(&self, command: &Command) -> bool {
        let t = self.trouble;
        let has_lost = |id: &NodeId| t.migrating.iter().any(|(at, _)| at == id) && !t.owners.contains(id);
        command.verb == Verb::Stable && command.at.iter().any(has_lost)
    }

    fn possible_owners(&self) -> Vec<NodeId> {
        let masters = |n: &&&Node| n.is_master() && !n.is_down;
        let about = self.trouble.nodes();
        let involved: Vec<&&Node> = self.cast.nodes.iter().filter(masters).collect();
        let some: Vec<NodeId> = involved.iter().map(|n| n.id).filter(|id| about.contains(id)).collect();
        if !some.is_empty() {
            return some;
        }
        involved.iter().min_by_key(|n| n.slots.len()).map(|n| n.id).into_iter().collect()
    }

    /// Returns all commands that can help to make this node the only owner, with all keys.
    fn complete(&self, owner: &NodeId) -> Vec<Command> {
        let is_live = |id: &NodeId| self.snapshot.node(id).is_some_and(|n| n.is_master() && !n.is_down);
        let others: Vec<NodeId> =
            self.cast.nodes.iter().map(|n| n.id).filter(|id| id != owner && is_live(id)).collect();
        let t = self.trouble;
        let has_mark = |id: &NodeId| t.migrating.iter().chain(&t.importing).any(|(at, _)| at == id);
        let mut plan = Vec::new();
        if has_mark(owner) {
            plan.push(Command::new(*owner, Verb::Stable));
        }
        for giver in t.owners.iter().filter(|id| *id != owner) {
            plan.push(Command::new(*owner, Verb::Importing(*giver)));
            plan.push(Command::new(*giver, Verb::Migrating(*owner)));
        }
        for holder in t.holders.iter().filter(|id| *id != owner && is_live(id)) {
            // A node refuses MIGRATE while it knows no owner of the slot, or only a dead one.
            let knows_none = |other: &Option<NodeId>| other.as_ref().is_none_or(|other| !is_live(other));
            if t.mistaken.iter().any(|(id, other)| id == holder && knows_none(other)) {
                plan.push(Command::new(*holder, Verb::Node(*owner)));
            }
            if !t.owners.contains(holder) {
                plan.push(Command::new(*holder, Verb::Importing(*owner)));
            }
            plan.push(Command::new(*holder, Verb::Move(*owner)));
        }
        if t.owners != [*owner] {
            let has_recorded_one = t.mistaken.iter().any(|(id, other)| id == owner && other.is_some());
            let is_free = t.owners.is_empty() && !has_recorded_one;
            plan.push(Command::new(*owner, if is_free { Verb::Add } else { Verb::Node(*owner) }));
        }
        plan.push(Command::new(*owner, Verb::Bump));
        for other in &others {
            let stands_for =
                self.alike.iter().find(|(first, _)| first == other).map(|(_, nodes)| nodes.clone());
            plan.push(Command { at: stands_for.unwrap_or_else(|| vec![*other]), verb: Verb::Node(*owner) });
        }
        for other in others.iter().filter(|id| has_mark(id) || t.holders.contains(id)) {
            plan.push(Command::new(*other, Verb::Stable));
        }
        plan
    }

    /// Returns these commands if they repair the slot and lose nothing, whatever happens meanwhile.
    fn heals(
        &self,
        laboratory: &mut Laboratory,
        keep: Duration,
        commands: Vec<Command>,
    ) -> io::Result<Option<Found>> {
        let slot = self.cast.marked(BROKEN).unwrap_or(0);
        let mut keys: Vec<Key> = Vec::new();
        for (holder, name) in self.trouble.holders.iter().zip(KEYS) {
            keys.push(Key { name, slot, at: self.cast.name(holder), exists: true });
        }
        if keys.is_empty() {
            // A client may write a key.
            let at = self.cast.nodes.first().map(|n| self.cast.name(&n.id)).unwrap_or_default();
            keys.push(Key { name: KEYS[0], slot, at, exists: false });
        }
        let quiet = Draft {
            script: commands.iter().map(|c| c.line(&self.cast, slot)).collect(),
            keys,
            properties: vec!["S6", "S7", "L1", "L2", "L5"],
            never: vec![("a command is refused", "operator(1).stopped")],
            ..Draft::new(&self.cast, "A slot is repaired.")
        };
        let mut explore = |clients, keys: &[Key]| {
            let trial = Trial::new("", &Draft { clients, keys: keys.to_vec(), ..quiet.clone() });
            laboratory.one(&trial, laboratory.left().saturating_sub(keep).min(LIMIT))
        };
        // Most unsuitable repairs already fail without clients, which is faster to explore.
        let alone = explore(0, &quiet.keys)?;
        if !alone.complete || alone.harm() > Harm::None {
            return Ok(None);
        }
        // If MIGRATE refuses one misplaced key, the commands end, and other misplaced keys stay as
        // hidden as they were. That is no loss, so each key is explored by itself. This needs a slot
        // that keeps its owner all the time.
        let only_gathers = self.trouble.owners.len() == 1
            && self.trouble.migrating.is_empty()
            && commands.iter().all(|c| matches!(c.verb, Verb::Importing(_) | Verb::Move(_) | Verb::Stable));
        let mut found = Found { commands, states: 0, may_stop: false };
        for keys in quiet.keys.chunks(if only_gathers { 1 } else { KEYS.len() }) {
            let tried = explore(1, keys)?;
            if !tried.complete || tried.harm() > Harm::Untidy {
                return Ok(None);
            }
            found.states += tried.states;
            found.may_stop |= tried.harm() > Harm::None;
        }
        Ok(Some(found))
    }
}

/// The time limit of the search for one list of commands.
const LIMIT: Duration = Duration::from_secs(10);

//! Explores a repair of a slot, and searches for another one if it does harm.
//!
//! The recipe lists all steps that can help to give the slot to its owner. Parts of this list are
//! explored, the shortest first, until one repairs the slot in every order of events.

use std::collections::BTreeSet;
use std::time::Duration;

use slotproof_model::check::scenario::Evidence;
use slotproof_model::recipe::{Attempt, Command, Masters, Need, Script, Step, Trouble, Wait};
use slotproof_model::{NodeId, Slot, SlotSet};

use super::super::cast::{Cast, LEFT_OUT};
use super::super::draft::{Draft, Key};
use super::super::evidence::Conditions;
use super::super::laboratory::Laboratory;
use super::super::trial::Trial;
use super::super::tried::{Harm, Tried, Violation};
use crate::admin::Result;
use crate::admin::planner::snapshot::Snapshot;

/// The greatest number of nodes in a small world.
const MAX_NODES: usize = 5;
/// The mark of the slots to repair.
const BROKEN: u8 = 1;
/// The names of the keys. There is one key at each node that holds some.
const KEYS: [&str; MAX_NODES] = ["key", "key2", "key3", "key4", "key5"];
/// How many more commands are accepted for a repair that never stops in the middle, compared with
/// one that may.
const DETOUR: usize = 2;
/// The greatest number of steps of which a search chooses some.
const MAX_OPTIONAL: usize = 20;
/// The time limit of a search for one list of steps.
const LIMIT: Duration = Duration::from_secs(10);

/// The evidence that a repair needs. It promises something of all orders, so a sample is not enough.
pub(super) const NEEDED: Evidence = Evidence::Explored;

/// Steps that repair some slots.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    pub(super) steps: Vec<Step>,
    /// The number of states that were explored with these steps.
    pub(super) states: usize,
    /// Whether both values of a key may stay where they are, if a client writes the key before it
    /// has moved. Nothing is lost in that case.
    pub(super) may_stop: bool,
    pub(super) conditions: Conditions,
}

/// The result of exploring some steps.
pub(super) enum Explored {
    /// They repair the slot and lose nothing.
    Heals(Found),
    /// The worst that they can do.
    Harms(Violation),
    /// Nothing was found, but not all states were explored.
    Incomplete,
}

/// One kind of trouble, with the small world in which repairs are explored.
pub(super) struct Patient<'a> {
    masters: &'a Masters,
    trouble: &'a Trouble,
    /// The master that is to own the slots.
    owner: NodeId,
    cast: Cast<'a>,
    /// Groups of masters that can be treated alike. The first master of a group is in the small
    /// world, and stands for the group.
    alike: Vec<Vec<NodeId>>,
    /// Whether the world has each master that is involved, or one that stands for it.
    pub(super) is_whole: bool,
}

impl<'a> Patient<'a> {
    /// `slots` have this trouble. `broken` contains the slots with any trouble.
    pub(super) fn new(
        snapshot: &'a Snapshot,
        masters: &'a Masters,
        trouble: &'a Trouble,
        (slots, broken): (&SlotSet, &SlotSet),
        owner: NodeId,
    ) -> Self {
        let mut about: BTreeSet<NodeId> = trouble.owners.iter().chain(&trouble.holders).copied().collect();
        about.insert(owner);
        let open = trouble.migrating.iter().chain(&trouble.importing).flat_map(|(a, b)| [*a, *b]);
        // A node refuses ADDSLOTS if it has recorded an owner, so this owner has to be in the world.
        let recorded = trouble.mistaken.iter().filter_map(|(_, owner)| *owner);
        let mut ids: Vec<NodeId> = about.into_iter().collect();
        open.chain(recorded).for_each(|id| {
            if !ids.contains(&id) {
                ids.push(id);
            }
        });
        // The other masters differ only in the owner that they have recorded, their rules and their settings.
        let belief =
            |id: &NodeId| trouble.mistaken.iter().find(|(viewer, _)| viewer == id).map(|(_, seen)| *seen);
        let mut alike: Vec<Vec<NodeId>> = Vec::new();
        for node in snapshot.nodes.iter().filter(|n| masters.running.contains(&n.id) && !ids.contains(&n.id))
        {
            let kind = |id: &NodeId| (belief(id), snapshot.node(id).map(|n| n.kind()));
            match alike.iter_mut().find(|group| kind(&group[0]) == kind(&node.id)) {
                Some(group) => group.push(node.id),
                None => alike.push(vec![node.id]),
            }
        }
        ids.extend(alike.iter().map(|group| group[0]));
        let is_whole = ids.len() <= MAX_NODES;
        ids.truncate(MAX_NODES);
        let cast = Cast::new(snapshot, &ids, |slot| match Slot::new(slot) {
            slot if slots.contains(slot) => BROKEN,
            slot if broken.contains(slot) => LEFT_OUT,
            _ => 0,
        });
        Self { masters, trouble, owner, cast, alike, is_whole }
    }

    /// Returns the shortest repair, if one is found in time. Keeps the time `keep` for later.
    ///
    /// # Errors
    /// As [`Laboratory::one`].
    pub(super) fn search(&self, laboratory: &mut Laboratory<'_>, keep: Duration) -> Result<Option<Found>> {
        let mut plan = self.trouble.candidates(self.owner, self.masters);
        plan.retain(|(step, _)| self.is_in_world(step));
        let mut second_best: Option<(usize, Found)> = None;
        // After a repair that may stop, as many lists again are explored to find one that never does.
        let (mut explored, mut enough) = (0usize, usize::MAX);
        'search: for length in 1..=plan.len() {
            if second_best.as_ref().is_some_and(|(shortest, _)| length > shortest + DETOUR) {
                break;
            }
            for steps in parts(&plan, length) {
                explored += 1;
                let steps: Vec<Step> = steps.iter().flat_map(|step| self.for_all_alike(step)).collect();
                let time = laboratory.left().saturating_sub(keep).min(LIMIT);
                match self.explore(laboratory, time, steps, Attempt::Strict)? {
                    Explored::Heals(found) if !found.may_stop => return Ok(Some(found)),
                    Explored::Heals(found) if second_best.is_none() => {
                        second_best = Some((length, found));
                        enough = 2 * explored;
                    }
                    _ => {}
                }
                if explored >= enough || laboratory.left() <= keep {
                    break 'search;
                }
            }
        }
        Ok(second_best.map(|(_, found)| found))
    }

    /// Whether a step is in the script. Steps that move keys always are, so a world without their nodes
    /// is refused.
    fn is_in_world(&self, step: &Step) -> bool {
        match step {
            Step::Send { at, .. } | Step::Wait(Wait::Up(at)) => self.cast.nodes.iter().any(|n| n.id == *at),
            _ => true,
        }
    }

    /// Returns a step that names the owner for each master for which its receiver stands.
    fn for_all_alike(&self, step: &Step) -> Vec<Step> {
        let Step::Send { at, command: command @ Command::Node(owner), tolerated } = *step else {
            return vec![*step];
        };
        let Some(group) = self.alike.iter().find(|group| group[0] == at && at != owner) else {
            return vec![*step];
        };
        let knows_owner = |id: &&NodeId| !self.masters.strangers.contains(&(**id, owner));
        group.iter().filter(knows_owner).map(|at| Step::Send { at: *at, command, tolerated }).collect()
    }

    /// Explores whether these steps repair the slot and lose nothing, whatever happens meanwhile.
    ///
    /// # Errors
    /// As [`Laboratory::one`].
    pub(super) fn explore(
        &self,
        laboratory: &mut Laboratory<'_>,
        time: Duration,
        steps: Vec<Step>,
        attempt: Attempt,
    ) -> Result<Explored> {
        self.explore_beyond(laboratory, time, (steps, attempt), |harm, has_clients| {
            harm > if has_clients { Harm::Untidy } else { Harm::None }
        })
    }

    /// Like [`Self::explore`], and goes on after each harm that does not count. `counts` also gets whether
    /// the world has a client.
    pub(super) fn explore_beyond(
        &self,
        laboratory: &mut Laboratory<'_>,
        time: Duration,
        (steps, attempt): (Vec<Step>, Attempt),
        counts: fn(Harm, bool) -> bool,
    ) -> Result<Explored> {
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
        let in_world: Vec<Step> = steps.iter().copied().filter(|step| self.is_in_world(step)).collect();
        let quiet = Draft {
            script: Script::new(slot, &|id| self.cast.name(id), attempt).lines(&in_world),
            keys,
            properties: vec!["S6", "S7", "L1", "L2", "L5"],
            never: vec![("a command is refused, or a wait never ends", "!operator(1).done")],
            unbinds_slots: true,
            ..Draft::new(&self.cast, "A slot is repaired.")
        };
        let later = laboratory.left().saturating_sub(time);
        let mut explore = |clients, keys: &[Key]| {
            let trial = Trial::new("", &Draft { clients, keys: keys.to_vec(), ..quiet.clone() });
            laboratory.one(&trial, laboratory.left().saturating_sub(later))
        };
        let failure = |tried: &Tried, has_clients: bool| match tried.findings.first() {
            Some(worst) if counts(worst.harm, has_clients) => Some(Explored::Harms(worst.clone())),
            _ => (!tried.complete || tried.evidence != Some(NEEDED)).then_some(Explored::Incomplete),
        };
        // Most unsuitable repairs already fail without clients, which is faster to explore.
        if let Some(failure) = failure(&explore(0, &quiet.keys)?, false) {
            return Ok(failure);
        }
        let together = if self.keys_are_independent() { 1 } else { KEYS.len() };
        let mut found = Found { steps, ..Found::default() };
        for keys in quiet.keys.chunks(together) {
            let tried = explore(1, keys)?;
            if let Some(failure) = failure(&tried, true) {
                return Ok(failure);
            }
            found.states += tried.states;
            found.conditions.add(&tried.conditions);
            found.may_stop |= tried.harm() > Harm::None;
        }
        if self.trouble.owners.is_empty() {
            found
                .conditions
                .assumes
                .push("no forgotten master still has keys of a slot without an owner".into());
        }
        Ok(Explored::Heals(found))
    }

    /// Whether it does no harm to other keys if MIGRATE refuses one. Then each key is explored by itself.
    /// This needs a slot that no master loses, because the tool gathers the other keys anyway.
    fn keys_are_independent(&self) -> bool {
        self.trouble.owners.iter().all(|id| *id == self.owner)
    }
}

/// Returns the lists of `length` of these steps that have all those which are always needed.
fn parts(plan: &[(Step, Need)], length: usize) -> impl Iterator<Item = Vec<Step>> {
    let optional = plan.iter().filter(|(_, need)| *need != Need::Always).count();
    let wanted = length.checked_sub(plan.len() - optional).filter(|_| optional <= MAX_OPTIONAL);
    let sets = 0..wanted.map_or(0u32, |_| 1 << optional);
    sets.filter(move |set| Some(set.count_ones() as usize) == wanted).map(move |set| {
        let mut chosen = (0..optional).map(|n| set >> n & 1 == 1);
        let steps = plan.iter().filter(|(_, need)| *need == Need::Always || chosen.next() == Some(true));
        steps.map(|(step, _)| *step).collect()
    })
}

//! The repair of a slot: which master keeps it, and the steps that give this master all its keys.
//!
//! **No master gives a slot up before its keys have left**, because a node deletes the keys of a slot
//! that it loses (H15). The steps are a proposal. A tool explores them from the state of the real
//! cluster, and searches among the other [candidates](Trouble::candidates) if they do harm there.

use std::collections::{BTreeMap, BTreeSet};

use super::slot_move::tell_owner;
use super::{Command, SlotMove, Stage, Step, Wait};
use crate::types::id::NodeId;

/// The state of a slot, according to all masters that answer. Begin with the default, and set fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Trouble {
    /// The masters that own it, according to themselves.
    pub owners: Vec<NodeId>,
    /// The masters that have it in state MIGRATING, each with its target.
    pub migrating: Vec<(NodeId, NodeId)>,
    /// The masters that have it in state IMPORTING, each with its source.
    pub importing: Vec<(NodeId, NodeId)>,
    /// The masters that hold keys of it.
    pub holders: Vec<NodeId>,
    /// The masters that have recorded a wrong owner or none, each with that owner.
    pub mistaken: Vec<(NodeId, Option<NodeId>)>,
}

/// What has left a slot open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Diagnosis {
    /// A move has stopped in the middle, and can be finished.
    Halfway {
        /// Its source.
        from: NodeId,
        /// Its target.
        to: NodeId,
    },
    /// A move has begun, and only one of its masters has the slot open.
    Begun {
        /// Its source.
        from: NodeId,
        /// Its target.
        to: NodeId,
    },
    /// The source of a finished move still marks the slot, and has keys of it. A replica is left like
    /// this if it has missed the end of the move, and has then replaced the source. Its keys are old
    /// copies, and it refuses to migrate them.
    StaleSource(NodeId),
    /// No single move explains the state.
    Other,
}

/// How much a repair needs a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// A search keeps it. It moves keys, waits, or corrects what a world cannot show.
    Always,
    /// The usual repair has it, and a search may leave it out.
    Usual,
    /// Only a search adds it.
    Spare,
}

/// The masters to which a repair can send commands.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Masters {
    /// The masters that answer.
    pub running: Vec<NodeId>,
    /// Pairs of nodes of which the first does not know the second.
    pub strangers: Vec<(NodeId, NodeId)>,
}

impl Trouble {
    /// Whether nothing is wrong with the slot.
    pub fn is_none(&self) -> bool {
        self.owners.len() == 1
            && !self.is_open()
            && self.holders.iter().all(|holder| self.owners.contains(holder))
            && self.mistaken.is_empty()
    }

    /// Whether a master has the slot in state MIGRATING or IMPORTING.
    pub fn is_open(&self) -> bool {
        !self.migrating.is_empty() || !self.importing.is_empty()
    }

    /// Whether a master holds keys although the owner sends no client there.
    pub fn has_misplaced_keys(&self) -> bool {
        let is_asked =
            |id: &NodeId| self.owners.contains(id) || self.migrating.iter().any(|(_, to)| to == id);
        !self.owners.is_empty() && !self.holders.iter().all(is_asked)
    }

    /// Returns all nodes that are involved.
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        let open = self.migrating.iter().chain(&self.importing).flat_map(|(a, b)| [*a, *b]);
        let mistaken = self.mistaken.iter().flat_map(|(viewer, owner)| [Some(*viewer), *owner]).flatten();
        self.owners.iter().chain(&self.holders).copied().chain(open).chain(mistaken).collect()
    }

    /// Returns what has left the slot open.
    pub fn diagnosis(&self) -> Diagnosis {
        let only_at = |allowed: &[NodeId]| self.holders.iter().all(|id| allowed.contains(id));
        match (&self.migrating[..], &self.importing[..], &self.owners[..]) {
            (&[(from, to)], &[import], &[owner])
                if owner == from && import == (to, from) && only_at(&[from, to]) =>
            {
                Diagnosis::Halfway { from, to }
            }
            (&[(from, to)], [], &[owner]) if owner == to && from != to && self.holders.contains(&from) => {
                Diagnosis::StaleSource(from)
            }
            (&[(from, to)], [], owners)
                if from != to
                    && owners.contains(&to)
                    && owners.iter().all(|owner| [from, to].contains(owner))
                    && only_at(&[from, to]) =>
            {
                Diagnosis::Halfway { from, to }
            }
            (&[(from, to)], [], &[owner]) if owner == from && from != to && only_at(&[from]) => {
                Diagnosis::Begun { from, to }
            }
            ([], &[(to, from)], &[owner]) if owner == from && only_at(&[from, to]) => {
                Diagnosis::Begun { from, to }
            }
            _ => Diagnosis::Other,
        }
    }

    /// Chooses the master that owns the slot after the repair. `weight` returns how many keys of the
    /// slot a master holds, and its config epoch.
    ///
    /// A move that has stopped halfway is finished. Otherwise the owner with the most keys stays. A slot
    /// without an owner goes to the master with the most keys, or else to one at which it is open.
    /// `None` means that any master will do: see [`share_out`].
    pub fn keeper(&self, weight: impl Fn(&NodeId) -> (usize, u64)) -> Option<NodeId> {
        if let Diagnosis::Halfway { to, .. } = self.diagnosis() {
            return Some(to);
        }
        let heaviest = |ids: &[NodeId]| ids.iter().copied().max_by_key(&weight);
        let marked = self.migrating.iter().chain(&self.importing).map(|(at, _)| *at).next();
        heaviest(&self.owners).or_else(|| heaviest(&self.holders)).or(marked)
    }

    /// Returns the steps with which `slotproof cluster fix` makes `owner` the only owner, with all keys.
    /// It only closes the slot at a stale source, whose keys are misplaced keys then.
    pub fn usual(&self, owner: NodeId, masters: &Masters) -> Vec<Step> {
        match self.diagnosis() {
            Diagnosis::Halfway { from, to } if to == owner => {
                let others = masters.running.iter().copied().filter(|id| ![from, to].contains(id));
                let recipe = SlotMove::new(from, to).with_others(others);
                [self.corrections(masters), recipe.steps()].concat()
            }
            Diagnosis::StaleSource(source) => vec![Step::send(source, Command::Stable)],
            _ => {
                let all = self.candidates(owner, masters).into_iter();
                all.filter(|(_, need)| *need != Need::Spare).map(|(step, _)| step).collect()
            }
        }
    }

    /// Returns the first steps of each repair of a slot with one owner. A master that knows no owner, or
    /// only a dead one, considers the cluster down and moves no keys. So it is told the owner.
    pub fn corrections(&self, masters: &Masters) -> Vec<Step> {
        let [owner] = self.owners[..] else { return Vec::new() };
        let is_blind = |seen: &Option<NodeId>| seen.is_none_or(|seen| !masters.running.contains(&seen));
        let blind = || self.mistaken.iter().filter(|(_, seen)| is_blind(seen)).map(|(id, _)| *id);
        let told = blind().map(|id| tell_owner(id, owner));
        told.chain(blind().map(|id| Step::Wait(Wait::Up(id)))).collect()
    }

    /// Returns all steps that can help to make `owner` the only owner with all keys, in their order.
    pub fn candidates(&self, owner: NodeId, masters: &Masters) -> Vec<(Step, Need)> {
        let mut all: Vec<(Step, Need)> = Vec::new();
        let mut add = |need, steps: &[Step]| {
            let need_of = |step: &Step| if matches!(step, Step::Wait(_)) { Need::Always } else { need };
            all.extend(steps.iter().map(|step| (*step, need_of(step))));
        };
        let (send, corrections) = (Step::send, self.corrections(masters));
        let others: Vec<NodeId> = masters.running.iter().copied().filter(|id| *id != owner).collect();
        let (rivals, strays): (Vec<NodeId>, Vec<NodeId>) = others
            .iter()
            .filter(|id| self.owners.contains(id) || self.may_hold(id))
            .partition(|id| self.owners.contains(id));
        let for_keys = |id: &NodeId| if self.may_hold(id) { Need::Always } else { Need::Usual };
        let knows_owner = |id: &&NodeId| !masters.strangers.contains(&(**id, owner));

        add(Need::Always, &corrections);
        // A node moves keys of a foreign slot only while it imports the slot. If the operator dies, the
        // mark also shows the next one where keys are.
        for stray in &strays {
            if self.has_lost_while_migrating(stray) {
                add(Need::Always, &[send(*stray, Command::Stable)]);
            }
            add(Need::Usual, &[send(*stray, Command::Importing(owner))]);
        }
        // A node that migrates a slot refuses the keys that it lacks.
        if self.has_mark(&owner) {
            add(Need::Usual, &[send(owner, Command::Stable)]);
        }
        if self.owners.is_empty() {
            // The cluster is down until the slot has an owner, so the keys come last.
            let has_recorded_one = self.mistaken.iter().any(|(id, _)| *id == owner);
            let claim = if has_recorded_one { Command::Node(owner) } else { Command::Add };
            add(Need::Usual, &[send(owner, claim), send(owner, Command::Bump)]);
            others.iter().filter(knows_owner).for_each(|id| add(Need::Usual, &[tell_owner(*id, owner)]));
            strays.iter().chain([&owner]).for_each(|id| add(Need::Always, &[Step::Wait(Wait::Up(*id))]));
            strays.iter().for_each(|id| add(for_keys(id), &[Step::GatherKeys { from: *id, to: owner }]));
        } else if self.owners.contains(&owner) {
            rivals.iter().for_each(|id| add(Need::Spare, &[send(*id, Command::Migrating(owner))]));
            for id in rivals.iter().chain(&strays) {
                add(for_keys(id), &[Step::GatherKeys { from: *id, to: owner }]);
            }
            // A rival that does not know the owner can still give the slot up.
            rivals.iter().for_each(|id| add(Need::Usual, &[send(*id, Command::Delete)]));
        } else {
            rivals.iter().for_each(|id| add(Need::Usual, &SlotMove::new(*id, owner).opening()));
            for id in rivals.iter().chain(&strays) {
                add(for_keys(id), &SlotMove::new(*id, owner).steps_of(&[Stage::Keys]));
            }
            for id in rivals.iter().take(1) {
                add(Need::Usual, &SlotMove::new(*id, owner).steps_of(&[Stage::NodeAtTarget]));
            }
        }
        if !self.owners.is_empty() {
            let usual_if = |is_usual| if is_usual { Need::Usual } else { Need::Spare };
            add(usual_if(self.owners.len() > 1), &[send(owner, Command::Bump)]);
            for id in others.iter().filter(knows_owner) {
                let is_mistaken = self.mistaken.iter().any(|(viewer, _)| viewer == id);
                if !corrections.contains(&tell_owner(*id, owner)) {
                    add(usual_if(is_mistaken || !rivals.is_empty()), &[tell_owner(*id, owner)]);
                }
            }
        }
        for id in others.iter().filter(|id| self.has_mark(id) || strays.contains(id)) {
            let is_needed = self.has_lost_while_migrating(id) && !strays.contains(id);
            add(if is_needed { Need::Always } else { Need::Usual }, &[send(*id, Command::Stable)]);
        }
        all
    }

    fn has_mark(&self, id: &NodeId) -> bool {
        self.migrating.iter().chain(&self.importing).any(|(at, _)| at == id)
    }

    /// Whether a master holds keys, or may get some from clients that follow an ASK.
    fn may_hold(&self, id: &NodeId) -> bool {
        let imports = self.importing.iter().any(|(at, _)| at == id);
        self.holders.contains(id) || imports && self.migrating.iter().any(|(_, to)| to == id)
    }

    /// Whether a master migrates the slot without owning it. A world cannot start with such a mark.
    fn has_lost_while_migrating(&self, id: &NodeId) -> bool {
        self.migrating.iter().any(|(at, _)| at == id) && !self.owners.contains(id)
    }
}

/// Splits a repair at its waits until the cluster is up, and leaves these out.
///
/// Other slots may keep the cluster down too. So a tool does the first part for all slots, waits, and
/// then does the second part for one slot after the other.
pub fn split_at_recovery(steps: &[Step]) -> (&[Step], &[Step]) {
    let is_wait = |step: &Step| matches!(step, Step::Wait(Wait::Up(_)));
    match steps.iter().position(is_wait).zip(steps.iter().rposition(is_wait)) {
        Some((first, last)) => (&steps[..first], &steps[last + 1..]),
        None => (&[], steps),
    }
}

/// Chooses owners for `count` slots without keys, each time the master with the fewest slots. `sizes`
/// has the number of slots of each master, and is updated. The result is sorted, so that each owner gets
/// neighbouring slots.
pub fn share_out(sizes: &mut BTreeMap<NodeId, usize>, count: usize) -> Vec<NodeId> {
    let mut owners = Vec::with_capacity(count);
    for _ in 0..count {
        if let Some((id, size)) = sizes.iter_mut().min_by_key(|(_, size)| **size) {
            *size += 1;
            owners.push(*id);
        }
    }
    owners.sort_unstable();
    owners
}
